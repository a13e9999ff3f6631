//! The report of a command, and its writers for text, JSON, JUnit XML and HTML.

mod blocks;
mod file;
mod junit;
mod kind;

use std::io::Write as _;
use std::path::Path;

use serde_json::Value;

pub use self::blocks::{Block, Cell, Labeled, html};
pub use self::file::{FileError, OutputFile, check_files};
pub use self::junit::{Case, Suite};
pub use self::kind::FileKind;
use super::print;
use crate::run::Verdict;

/// The content of every output format.
#[derive(Default)]
pub struct CommandReport {
    /// `None` if nothing was claimed.
    pub verdict: Option<Verdict>,
    pub blocks: Vec<Block>,
    pub suites: Vec<Suite>,
    /// `Null` if the command has no JSON, or prints an object for each run.
    pub json: Value,
    /// An interactive page, which replaces the HTML of the blocks.
    pub page: Option<String>,
}

impl CommandReport {
    pub fn new(verdict: Verdict, text: String, json: Value) -> CommandReport {
        let blocks = vec![Block::Text(text)];
        CommandReport { verdict: Some(verdict), blocks, json, ..CommandReport::default() }
    }
}

/// The formats that the user has chosen.
#[derive(Default)]
pub struct Output<'a> {
    pub json: bool,
    pub junit: Option<&'a Path>,
    pub html: Option<&'a Path>,
}

impl Output<'_> {
    pub fn files(&self) -> impl Iterator<Item = OutputFile> {
        FileKind::Junit.at_option(self.junit).into_iter().chain(FileKind::Html.at_option(self.html))
    }

    /// Checks its files before the long work begins.
    pub fn check(&self, inputs: &[impl AsRef<Path>]) -> Result<(), FileError> {
        check_files(self.files(), inputs)
    }

    /// Prints a report, also if one of its files cannot be written. Returns the exit code.
    pub fn write(&self, report: CommandReport) -> Result<u8, FileError> {
        let CommandReport { verdict, blocks, suites, json, page } = report;
        // Write the files first, because the process exits if it cannot print.
        let junit = self.junit.map(|path| FileKind::Junit.at(path).write(&junit::print(&suites)));
        let page = || page.unwrap_or_else(|| html(&blocks));
        let html = self.html.map(|path| FileKind::Html.at(path).write(&page()).map(|()| path));
        if !self.json {
            print::out(&blocks::text(&blocks));
        } else if !json.is_null() {
            print::out(&format!("{json}\n"));
        }
        junit.transpose()?;
        if let Some(path) = html.transpose()? {
            warn(&format!("open {} in a browser", path.display()));
        }
        Ok(verdict.map_or(0, Verdict::exit_code))
    }
}

/// Prints a line to stderr, which is gone after SIGHUP.
pub fn warn(line: &str) {
    let _ = writeln!(std::io::stderr(), "{line}");
}
