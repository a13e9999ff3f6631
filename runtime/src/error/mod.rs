//! The errors of settings, storage and nodes.

mod node;
mod security;
mod setting;
mod storage;

pub use node::NodeError;
pub use security::{ListenerError, SaslError, TlsError};
pub use setting::SettingError;
pub use storage::StorageError;
