//! The thread for the sockets of a cluster and a schema registry.

use std::io;

use tokio::runtime::{Builder, EnterGuard, Handle};
use tokio::sync::oneshot;

/// It serves them until it is dropped.
pub struct SocketThread {
    runtime: Handle,
    _stop: oneshot::Sender<()>,
}

impl SocketThread {
    pub fn start() -> io::Result<SocketThread> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let thread = SocketThread { runtime: runtime.handle().clone(), _stop: stop };
        std::thread::spawn(move || runtime.block_on(stopped));
        Ok(thread)
    }

    /// Gives it the sockets that this thread creates meanwhile.
    pub fn enter(&self) -> EnterGuard<'_> {
        self.runtime.enter()
    }
}
