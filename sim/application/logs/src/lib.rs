//! The text that the commands of `sim test` get and write.
//!
//! `secrets` hides passwords in it, `logged_error` picks the error from a log, and `shell` quotes
//! and fills commands. Each line of a log passes through this crate, so it is optimized.
//!
//! This crate is internal. Use the `sim` command.
#![expect(clippy::disallowed_methods, reason = "it reads the environment")]

pub mod logged_error;
pub mod secrets;
pub mod shell;

use seedlog_judge::{history, rules, text};
