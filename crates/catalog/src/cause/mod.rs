//! The causes and fixes for all commands.

mod catalog;
mod generated;
mod software;

pub use catalog::Cause;
pub use software::{Culprit, Software};

struct Wording {
    text: &'static str,
    fix: &'static str,
}

impl Wording {
    const fn new(text: &'static str, fix: &'static str) -> Wording {
        Wording { text, fix }
    }
}

impl From<Cause> for &'static str {
    fn from(cause: Cause) -> &'static str {
        cause.id()
    }
}
