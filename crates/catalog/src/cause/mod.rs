//! The causes and fixes for all commands.

mod catalog;
mod software;

pub use catalog::Cause;
pub use software::{Culprit, Software};

impl From<Cause> for &'static str {
    fn from(cause: Cause) -> &'static str {
        cause.id()
    }
}
