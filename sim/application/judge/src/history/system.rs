//! What a trial has seen outside its cluster and its proxies: checks, files and other servers.

use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

use crate::rules::{Rule, checks};

/// One run of the check command.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Check {
    pub started: Instant,
    pub ended: Instant,
    /// The number of inputs that had been written.
    pub inputs: usize,
    /// How it failed, with its last line.
    pub failure: Option<String>,
    /// `None` after a signal.
    pub exit_code: Option<i32>,
    /// The last lines on stderr, if it failed.
    pub errors: Vec<String>,
}

impl Check {
    /// Returns whether it failed for lack of a program or a server, whatever the data is.
    pub fn is_unavailable(&self) -> bool {
        matches!(self.exit_code, Some(126 | 127))
            || self.errors.iter().any(|line| checks::reports_unavailable(line))
    }

    /// Returns whether its failure may say nothing about the data.
    pub fn may_be_broken(&self) -> bool {
        self.is_unavailable()
            || self.exit_code.is_none()
            || self.errors.iter().any(|line| checks::reports_mistake(line))
    }
}

/// The content of a file, or of several with generated names.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub struct WrittenFile {
    pub has_tokens: bool,
    /// The number of its lines of text with a token.
    pub lines: usize,
    /// How many of those have a log level, and how many are JSON objects.
    pub lines_with_level: usize,
    pub json_lines: usize,
}

impl WrittenFile {
    pub fn is_log(&self, path: &str) -> bool {
        2 * self.lines_with_level > self.lines
            || (Rule::LogFile.matches(path) && self.lines > 2 * self.json_lines)
    }

    pub fn may_be_output(&self, path: &str) -> bool {
        self.has_tokens && !self.is_log(path)
    }
}

/// Why the application could connect to a server without a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum DirectServer {
    Waived,
    /// `--check` connects to it too. Only older recordings have this.
    Checked,
    /// It is a container engine, in which the application may run. The same applies.
    Containers,
}
