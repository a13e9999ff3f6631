//! Picks the application's own error from its log, in any language and also from JSON.

pub mod frames;
pub mod json;
pub mod symptom;

use seedlog_judge::tokens::may_have_token;
use serde_json::Value;

use self::frames::TRACEBACK;
use self::symptom::Symptom;
use crate::history::ErrorCounts;
use crate::rules::fields::EMPTY_VALUES;

const MAX_LENGTH: usize = 300;
/// The level of a line is among this many words at its start.
const LEVEL_WORDS: usize = 8;
const FAILURE_WORDS: &str = "error exception fail failed failure invalid missing cannot can't \
    couldn't unable refused denied malformed unexpected required rejected exceeded";
const FAILURE_PHRASES: [&str; 7] =
    ["not found", "not set", "must be", "could not", "no such", "already in use", "without a"];
/// Lines that mention an error and do not say what it is, or that working applications print.
const NOISE: [&str; 16] = [
    "traceback (most recent",
    "the above exception",
    "application failed to start",
    "error starting applicationcontext",
    "npm err",
    "elifecycle",
    "command failed with exit code",
    "slf4j",
    "deprecat",
    "leader_not_available",
    "memberidrequired",
    "coordinator is not available",
    "failed to export",
    "failed to acquire idempotence pid",
    "error=<nil>",
    "error: none",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Info,
    Warning,
    Error,
    Fatal,
}

impl Level {
    pub const fn name(self) -> &'static str {
        match self {
            Level::Info => "INFO",
            Level::Warning => "WARN",
            Level::Error => "ERROR",
            Level::Fatal => "FATAL",
        }
    }

    fn parse(word: &str) -> Option<Level> {
        match word.to_ascii_lowercase().as_str() {
            "trace" | "debug" | "dbug" | "dbg" | "info" | "inf" | "information" => {
                Some(Level::Info)
            }
            "warn" | "warning" | "wrn" => Some(Level::Warning),
            "error" | "erro" | "err" | "fail" | "severe" => Some(Level::Error),
            "fatal" | "fata" | "ftl" | "panic" | "crit" | "critical" => Some(Level::Fatal),
            _ => None,
        }
    }

    fn of_text(text: &str) -> Option<Level> {
        let words = text.split(|character: char| !character.is_alphabetic());
        words.filter(|word| !word.is_empty()).take(LEVEL_WORDS).find_map(Level::parse)
    }

    /// The numbers are those of pino and Bunyan.
    fn of_json(value: &Value) -> Option<Level> {
        match value.as_u64() {
            Some(60..) => Some(Level::Fatal),
            Some(50..) => Some(Level::Error),
            Some(40..) => Some(Level::Warning),
            Some(_) => Some(Level::Info),
            None => Level::parse(value.as_str()?),
        }
    }
}

#[derive(Clone, Debug)]
pub struct LoggedError {
    level: Level,
    pub text: String,
    pub symptom: Option<Symptom>,
}

impl LoggedError {
    pub fn parse(line: &str) -> Option<LoggedError> {
        if let Some(object) = json::parse(line) {
            return LoggedError::new(json::level(&object), &json::text(&object));
        }
        // The frames of a stack trace, and the settings that Java clients print, are indented.
        let text = cause(line).unwrap_or(line);
        if cause(line).is_some() || starts_with_exception(text) {
            LoggedError::new(Some(Level::Error), text)
        } else if text.starts_with(' ') {
            None
        } else {
            LoggedError::new(Level::of_text(text), text)
        }
    }

    fn new(level: Option<Level>, text: &str) -> Option<LoggedError> {
        let lower = text.to_lowercase();
        let level = match level {
            None if reports_failure(&lower) => Level::Error,
            // Some applications report a skipped input as ordinary information.
            None | Some(Level::Info) => reports_rejection(&lower).then_some(Level::Info)?,
            Some(level) => level,
        };
        if text.is_empty() || NOISE.iter().any(|noise| lower.contains(noise)) {
            return None;
        }
        let text = text.trim().replace(char::is_control, " ");
        Some(LoggedError { level, symptom: Symptom::of(&text), text })
    }

    /// Returns the text, without its middle if it is long. A chain of errors ends with the cause.
    pub fn quotation(&self) -> String {
        let text = &self.text;
        if text.len() <= MAX_LENGTH {
            return text.clone();
        }
        let start = &text[..text.floor_char_boundary(MAX_LENGTH / 2)];
        format!("{start} ... {}", &text[text.floor_char_boundary(text.len() - MAX_LENGTH / 2)..])
    }
}

fn reports_rejection(lower: &str) -> bool {
    let words = ["error", "fail", "invalid", "missing", "cannot", "unable", "without", " no "];
    words.iter().any(|word| lower.contains(word))
        && Symptom::of(lower).is_some_and(Symptom::is_about_input)
}

fn reports_failure(lower: &str) -> bool {
    let mut words = lower.split(|character: char| !character.is_alphabetic() && character != '\'');
    FAILURE_PHRASES.iter().any(|phrase| lower.contains(phrase))
        || words.any(|word| FAILURE_WORDS.split(' ').any(|failure| word.ends_with(failure)))
}

/// Returns the inner exception that Java, .NET or Node.js prints after the outer one.
fn cause(line: &str) -> Option<&str> {
    ["Caused by: ", "---> ", "[cause]: "].iter().find_map(|start| line.trim().strip_prefix(start))
}

fn starts_with_exception(line: &str) -> bool {
    let text = line.trim_start();
    let name = text.split([':', ' ']).next().unwrap_or_default();
    let is_type = ["Error", "Exception"].iter().any(|end| name.ends_with(end));
    is_type && text.contains(": ") && !name.starts_with(['"', '\''])
}

/// Parses a line together with those around it.
fn error_at(lines: &[&str], index: usize) -> Option<LoggedError> {
    let line = lines[index];
    let before = &lines[index.saturating_sub(3)..index];
    let is_after_traceback = !line.starts_with(' ')
        && before.last().is_some_and(|last| last.starts_with(' '))
        && before.iter().any(|frame| frame.starts_with("  File \""));
    let mut following = lines[index + 1..].iter().map(|next| next.trim());
    if line == "Description:" {
        // Spring Boot's analysis of a failed start.
        return LoggedError::new(Some(Level::Fatal), following.find(|next| !next.is_empty())?);
    } else if ["fail: ", "crit: ", "warn: "].iter().any(|level| line.starts_with(level))
        && line.ends_with(']')
    {
        // .NET's console logger prints the category, and then the message.
        return LoggedError::new(Level::of_text(line), following.next()?);
    } else if line.contains("validation error") && line.contains(" for ") {
        // Pydantic prints a field and its problem on the next lines.
        let details = Vec::from_iter(following.take(2)).join(": ");
        let details = details.split(" [type=").next()?;
        return LoggedError::new(Some(Level::Error), &format!("{line}: {details}"));
    } else if !is_after_traceback {
        return LoggedError::parse(line);
    }
    let mut error = LoggedError::new(Some(Level::Error), line)?;
    // Python prints the failed statement just before the error.
    if before.iter().any(|code| code.starts_with("    ") && code.contains("headers")) {
        error.symptom = Some(Symptom::Header);
    }
    Some(error)
}

/// Returns the errors in a log. Each has the text of its innermost cause.
pub fn errors(lines: &[&str]) -> Vec<LoggedError> {
    let mut all: Vec<LoggedError> = Vec::new();
    let mut last_index = 0;
    for (index, line) in lines.iter().enumerate() {
        let Some(mut error) = error_at(lines, index) else { continue };
        let is_detail = cause(line).is_some()
            || (starts_with_exception(line)
                && lines[last_index..index].iter().skip(1).all(|between| is_in_trace(between)));
        if let Some(outer) = all.pop_if(|outer| is_detail && outer.text != error.text) {
            // An exception may also follow a line that has nothing to do with it.
            let inherited =
                outer.symptom.filter(|_| cause(line).is_some() || error.symptom.is_none());
            error.symptom = error.symptom.into_iter().chain(inherited).min();
        }
        last_index = index;
        all.push(error);
    }
    all
}

fn is_in_trace(line: &str) -> bool {
    line.is_empty() || line.starts_with(' ') || line.starts_with("Traceback")
}

/// Returns the error that says most: the last of the highest level, if possible a recognized one.
pub fn main_error(errors: &[LoggedError]) -> Option<LoggedError> {
    let relevant = errors.iter().filter(|error| {
        error.level > Level::Warning
            || error.symptom.is_some()
            || reports_failure(&error.text.to_lowercase())
    });
    let last = relevant.max_by_key(|error| (error.level, error.symptom.is_some()))?;
    // Each input repeats its error, and the log may end before the cause of the last one.
    let rejections = errors.iter().filter(|error| {
        error.level == last.level
            && error.symptom.is_some_and(Symptom::is_about_input)
            && error.symptom < last.symptom
    });
    Some(rejections.min_by_key(|error| error.symptom).unwrap_or(last).clone())
}

/// Returns the error that best explains a failure, from the lines that an application printed.
#[must_use]
pub fn application_error(lines: &[&str]) -> Option<String> {
    main_error(&errors(lines)).as_ref().map(LoggedError::quotation)
}

/// Counts the error in a line of the application's log, if it has one.
pub fn count_error(counts: &mut ErrorCounts, line: &str) {
    let error = LoggedError::parse(line).filter(|error| error.level > Level::Info);
    let Some(symptom) = error.and_then(|error| error.symptom) else {
        return;
    };
    counts.rejected_inputs += usize::from(symptom.is_about_input());
    counts.unreachable_brokers += usize::from(symptom == Symptom::UnreachableBroker);
}

/// Removes the fields such as `failed=0` and `"error": null` from a line.
fn without_unset_fields(line: &str) -> String {
    let joined = line.replace("\": ", "=").replace("\":", "=").replace("': ", "=");
    let words = joined.split_inclusive([' ', ',']).filter(|word| {
        let value = word
            .rsplit_once('=')
            .map(|(_, value)| value.trim_matches([' ', ',', ';', '"', '\'', '}', ')']));
        !value.is_some_and(|value| EMPTY_VALUES.contains(&value.to_ascii_lowercase().as_str()))
    });
    words.collect()
}

/// Returns whether one line of a log reports an error.
pub fn reports_error(line: &str) -> bool {
    application_error(&[line]).is_some()
        && (json::parse(line).is_some()
            || application_error(&[&without_unset_fields(line)]).is_some())
}

/// Returns whether a line has a log level. Data may have a word such as `error` too, so in plain
/// text it must be in capitals or follow `level=`.
pub fn has_log_level(line: &str) -> bool {
    if let Some(object) = json::parse(line) {
        return json::level(&object).is_some() && !json::text(&object).is_empty();
    }
    let words =
        line.split(|character: char| !character.is_alphabetic()).filter(|word| !word.is_empty());
    words.take(LEVEL_WORDS).any(|word| {
        Level::parse(word).is_some()
            && (!word.contains(char::is_lowercase) || line.contains(&format!("level={word}")))
    })
}

/// Returns whether a line may be the first of an error. It is much faster than [`reports_error`].
pub fn may_report_error(line: &str) -> bool {
    if let Some(level) = json::parse(line).and_then(|object| json::level(&object)) {
        return level > Level::Info;
    } else if line.starts_with(TRACEBACK) || cause(line).is_some() || starts_with_exception(line) {
        return true;
    } else if let Some(level) = Level::of_text(line) {
        return level > Level::Info;
    }
    let lower = line.to_lowercase();
    FAILURE_WORDS.split(' ').chain(FAILURE_PHRASES).any(|word| lower.contains(word))
}

/// Removes the words that differ between the repetitions of an error, such as times and IDs.
pub fn without_numbers(text: &str) -> String {
    let is_status = |word: &str| {
        let number = word.trim_end_matches([':', ',', '.']).parse::<u16>();
        number.is_ok_and(|number| (400..600).contains(&number))
    };
    let words = text.split([' ', '"']);
    words
        .filter(|word| !word.bytes().any(|byte| byte.is_ascii_digit()) || is_status(word))
        .collect()
}

/// Tells whether a line belongs to the error in the lines before it.
#[derive(Default)]
pub struct Continuation {
    follows_frame: bool,
    has_traceback: bool,
    follows_colon: bool,
}

impl Continuation {
    pub fn add(&mut self, line: &str) {
        self.follows_frame = line.starts_with(' ');
        self.has_traceback |= line.starts_with(TRACEBACK);
        if !line.is_empty() {
            self.follows_colon = line.ends_with(':');
        }
    }

    pub fn accepts(&self, line: &str) -> bool {
        // Python introduces the traceback of a chained exception with a colon.
        let is_next_traceback =
            line.starts_with(TRACEBACK) && self.has_traceback && !self.follows_colon;
        let is_new = !line.starts_with(' ')
            && (has_log_level(line) || (!self.follows_frame && may_have_token(line)));
        !is_new && !is_next_traceback
    }
}
