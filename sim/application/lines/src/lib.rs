//! Relates the lines that ran in a trial to the source of the application.
//!
//! The files in `probes/` run inside Python, Node.js and the JVM, and the scheduler sets
//! breakpoints in Go. All write the same `log`. An `outline` has the functions, branches and calls
//! of a file, and a [`Program`] has those of all files. From these come the code for `handling`
//! inputs, the `reach` of a test in it, the `event_types` that it tells apart, and the `places` of
//! a failure. This crate has no I/O.
//!
//! This crate is internal. Use the `sim` command.

mod event_types;
mod handling;
pub mod log;
mod outline;
mod places;
mod program;
mod reach;
#[cfg(test)]
mod tests;

use std::fmt::{self, Display, Formatter};
use std::path::PathBuf;

pub use event_types::{EventType, Field};
pub use handling::HandlingCode;
pub use outline::Outline;
pub use places::place_of_setting;
pub use program::Program;
pub use reach::{Item, Reach, ReachedFile};
use serde::{Deserialize, Serialize};

/// The files that a runtime loads, with their names.
pub const PROBE_FILES: [(&str, &[u8]); 4] = [
    ("seedlog_lines.py", include_bytes!("../probes/seedlog_lines.py")),
    (NODE_PROBES, include_bytes!("../probes/lines.cjs")),
    ("instrument.cjs", include_bytes!("../probes/instrument.cjs")),
    (JAVA_AGENT, include_bytes!("../probes/agent.jar")),
];
pub const NODE_PROBES: &str = "lines.cjs";
pub const JAVA_AGENT: &str = "agent.jar";
/// The name of the directories that probes write to. Their files are not the application's.
pub const PROBE_DIRECTORY: &str = "seedlog-lines";

/// Tells the probes which code is the application's own.
#[derive(Clone, Default)]
pub struct Probes {
    pub project: PathBuf,
    /// The top-level packages, which may have been installed among the libraries.
    pub python_packages: Vec<String>,
    /// As directories, such as `com/example/`. Without any, a JVM gets no agent.
    pub jvm_packages: Vec<String>,
}

/// A line of the user's project. Its path starts at the root of the repository.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct Place {
    pub file: String,
    pub line: u32,
}

impl Display for Place {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}
