//! The error type of commands.

/// Why a command failed. The variant determines the exit code.
pub enum Error {
    /// The arguments or settings are invalid. Printed with the usage line; the exit code is 2.
    Usage(String),
    /// The command failed while running. The exit code is 1.
    Failed(String),
}

impl From<String> for Error {
    fn from(message: String) -> Self {
        Error::Failed(message)
    }
}
