//! Shutdown signals.

use tokio::signal::unix::{SignalKind, signal};

use crate::error::NodeError;

/// Waits for SIGTERM or Ctrl-C.
pub async fn shutdown_signal() -> Result<(), NodeError> {
    let mut terminate = signal(SignalKind::terminate()).map_err(NodeError::Signal)?;
    tokio::select! {
        _ = tokio::signal::ctrl_c() => {}
        _ = terminate.recv() => {}
    }
    Ok(())
}
