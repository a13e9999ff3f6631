//! The errors that a test injects or recognizes.

use seedlog_proxy::ErrorKind;

use super::wire::response::ServerError;

pub const UNKNOWN_DATABASE: u16 = 1049;
pub const UNKNOWN_TABLE: u16 = 1146;
pub const MISSING_PRIVILEGE: u16 = 1227;
/// The code that drivers give to a connection that closes during a query.
pub const LOST_CONNECTION: u16 = 2013;

/// Returns an error as the server words it, because some applications match the message.
pub fn injected(kind: ErrorKind, code: Option<&str>) -> ServerError {
    if code == Some("1317") {
        ServerError::new(1317, "70100", "Query execution was interrupted")
    } else if code == Some("1836") {
        ServerError::new(1836, "HY000", "Running in read-only mode")
    } else if kind == ErrorKind::ReadOnly {
        let message = "The MySQL server is running with the --read-only option so it cannot \
            execute this statement";
        ServerError::new(1290, "HY000", message)
    } else if kind == ErrorKind::LockTimeout {
        ServerError::new(1205, "HY000", "Lock wait timeout exceeded; try restarting transaction")
    } else {
        let message = "Deadlock found when trying to get lock; try restarting transaction";
        ServerError::new(1213, "40001", message)
    }
}
