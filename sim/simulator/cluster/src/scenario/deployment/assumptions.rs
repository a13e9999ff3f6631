//! What a user states about lines whose effect is not known, in options or in comments.
//!
//! - `settings` lists the settings that can be stated.
//! - `apply` changes the configuration accordingly.
//! - `question` words the assumption that would settle an unknown line.

mod apply;
mod question;
mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};
use std::path::{Path, PathBuf};

use seedlog::collections::CompactSort as _;
use seedlog_config_files::MAX_BYTES;

pub use self::question::Question;
use self::settings::{SETTINGS, Setting};
use super::Place;
use super::survey::normalized;
use crate::scenario::text::read_bytes;

const MARKER: &str = "seedlog: assume";
const NO_EFFECT: &str = "no-effect";
const SEQUENTIAL_SENDS: &str = "sequential-sends";
const COMMENT_STARTS: [&str; 8] = ["#", "//", "/*", "*", ";", "!", "--", "<!--"];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Statement {
    Value {
        setting: &'static Setting,
        value: String,
    },
    /// The line does not affect delivery in production.
    NoEffect,
    /// Each send of a producer has ended before the next begins.
    SequentialSends,
}

/// One statement about a line, or about all unknown lines of a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Assumption {
    pub place: Place,
    statement: Statement,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AssumptionError {
    #[error("expected FILE:LINE:SETTING=VALUE, as the report prints it")]
    NoPlace,
    #[error(
        "expected {NO_EFFECT}, {SEQUENTIAL_SENDS}, or SETTING=VALUE with one of these settings: {}",
        Vec::from_iter(SETTINGS.iter().map(|setting| setting.name)).join(", ")
    )]
    UnknownStatement,
    #[error("{setting}: expected {expected}")]
    InvalidValue { setting: &'static str, expected: String },
}

impl Statement {
    fn parse(text: &str) -> Result<Statement, AssumptionError> {
        match text.trim() {
            NO_EFFECT => return Ok(Statement::NoEffect),
            SEQUENTIAL_SENDS => return Ok(Statement::SequentialSends),
            _ => {}
        }
        let (name, value) = text.split_once('=').ok_or(AssumptionError::UnknownStatement)?;
        let setting = Setting::named(name.trim()).ok_or(AssumptionError::UnknownStatement)?;
        let value = setting.validated(value.trim().trim_matches(['"', '\''])).ok_or_else(|| {
            AssumptionError::InvalidValue { setting: setting.name, expected: setting.expected() }
        })?;
        Ok(Statement::Value { setting, value })
    }
}

impl Display for Statement {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Statement::Value { setting, value } => write!(f, "{}={value}", setting.name),
            Statement::NoEffect => f.write_str(NO_EFFECT),
            Statement::SequentialSends => f.write_str(SEQUENTIAL_SENDS),
        }
    }
}

impl Assumption {
    /// Returns what follows its place.
    #[must_use]
    pub fn statement(&self) -> String {
        self.statement.to_string()
    }
}

impl Display for Assumption {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.place, self.statement)
    }
}

fn parse_list(place: &Place, list: &str) -> Result<Vec<Assumption>, AssumptionError> {
    let statements = list.split(',').map(Statement::parse);
    statements
        .map(|statement| Ok(Assumption { place: place.clone(), statement: statement? }))
        .collect()
}

fn absolute(file: &str) -> PathBuf {
    normalized(&std::path::absolute(file).unwrap_or_else(|_| file.into()))
}

/// The assumptions of a check, and which of them were needed.
#[derive(Clone, Default)]
pub struct Assumptions {
    options: Vec<Assumption>,
    /// The lines of the files that have an unknown line. They may hold passwords.
    files: BTreeMap<String, Vec<String>>,
    used: BTreeSet<Assumption>,
    invalid: BTreeMap<Place, AssumptionError>,
}

impl Assumptions {
    /// Adds the value of an option, such as `app.js:3:acks=all,retries=5` or `app.js:no-effect`.
    ///
    /// # Errors
    /// If it has no file, or an unknown setting or value.
    pub fn add(&mut self, text: &str) -> Result<(), AssumptionError> {
        let (place, list) = text.rsplit_once(':').ok_or(AssumptionError::NoPlace)?;
        self.options.extend(parse_list(&Place::parse(place), list)?);
        Ok(())
    }

    /// Returns the options and comments on which a result depends.
    pub fn used(&self) -> impl Iterator<Item = &Assumption> {
        self.used.iter()
    }

    /// Returns the options that matched nothing.
    pub fn unused(&self) -> impl Iterator<Item = &Assumption> {
        self.options.iter().filter(|option| !self.used.contains(option))
    }

    /// Returns the comments that cannot be read.
    pub fn invalid(&self) -> impl Iterator<Item = (&Place, &AssumptionError)> {
        self.invalid.iter()
    }

    /// Returns the assumptions about a place that are relevant, and records that they were used.
    fn take(
        &mut self,
        place: &Place,
        is_relevant: impl Fn(&Assumption) -> bool,
    ) -> Vec<Assumption> {
        let mut all = self.comments(place);
        let matching = self.options.iter().filter(|option| {
            option.place.line.is_none_or(|line| place.line == Some(line))
                && absolute(&option.place.file) == absolute(&place.file)
        });
        all.extend(matching.cloned());
        all.retain(is_relevant);
        // The most specific statement about a setting is the last.
        all.compact_sort_by_key(|assumption| assumption.place.line.is_some());
        self.used.extend(all.iter().cloned());
        all
    }

    fn load(&mut self, place: &Place) {
        self.files.entry(place.file.clone()).or_insert_with(|| read_lines(place.file.as_ref()));
    }

    /// Returns the lines of a file from one line on.
    fn lines_from(&self, place: &Place) -> &[String] {
        let index = place.line.and_then(|line| usize::try_from(line.checked_sub(1)?).ok());
        let lines = self.files.get(&place.file).zip(index);
        lines.and_then(|(lines, index)| lines.get(index..)).unwrap_or_default()
    }

    /// Reads the comment at the end of a line, and the lines of comments directly above it.
    fn comments(&mut self, place: &Place) -> Vec<Assumption> {
        self.load(place);
        let mut all = Vec::new();
        for line in (1..=place.line.unwrap_or(0)).rev() {
            let at = Place { file: place.file.clone(), line: Some(line) };
            let text = self.lines_from(&at).first().map_or("", |text| text.trim());
            // A command that continues on the next line cannot have a comment between its lines.
            let is_continued = text.ends_with('\\');
            if at != *place
                && !is_continued
                && !COMMENT_STARTS.iter().any(|start| text.starts_with(start))
            {
                break;
            }
            let Some((_, list)) = text.split_once(MARKER) else { continue };
            match parse_list(place, list.trim_end_matches("-->").trim_end_matches("*/")) {
                Ok(assumptions) => all.extend(assumptions),
                Err(error) => {
                    self.invalid.insert(at, error);
                }
            }
        }
        all
    }
}

fn read_lines(path: &Path) -> Vec<String> {
    let bytes = path.is_file().then(|| read_bytes(path, MAX_BYTES, "").ok()).flatten();
    let bytes = bytes.unwrap_or_default();
    let text = seedlog_text::decode_lossy(&bytes);
    let text = if text.contains('\n') { text } else { text.replace('\r', "\n") };
    text.lines().map(String::from).collect()
}
