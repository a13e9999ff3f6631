//! The catalog of causes and fixes for all commands.
//!
//! A simulation knows its scenario. So its [`Reason`](crate::delivery::Reason) has the settings and
//! times in its text, and adds the changes to that scenario which `sim check` can verify.

mod catalog;
mod software;

pub use catalog::Cause;
pub use software::{Culprit, Software};

impl From<Cause> for &'static str {
    fn from(cause: Cause) -> &'static str {
        cause.id()
    }
}
