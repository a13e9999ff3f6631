//! The catalog of causes and fixes for all commands.
//!
//! A simulation knows its scenario. So its [`Reason`](crate::delivery::Reason) has the settings and
//! times in its text, and adds the changes to that scenario which `sim check` can verify.

pub use seedlog_catalog::cause::{Cause, Culprit, Software};
