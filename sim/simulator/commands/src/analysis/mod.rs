//! Shrinks and explains a failed run, for the command line and for tests.

pub mod budget;
pub mod explain;
pub mod parallel;
pub mod progress;
pub mod shrink;
pub mod sweep;
pub mod verify;

use seedlog_run::execute::{self, execute};
use seedlog_run::print;
