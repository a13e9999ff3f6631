//! The output of a command.

use std::collections::VecDeque;
use std::io::{BufRead as _, BufReader, Read};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use seedlog_clock::Clock;

use super::{InputErrors, lock};
use crate::history::ErrorCounts;
use crate::logged_error::{application_error, count_error};
use crate::secrets::{Redacted, Secrets};

/// A log keeps its start, which shows the configuration, and its end, which shows the failure.
const FIRST_LINES: usize = 200;
const LAST_LINES: usize = 2_000;
/// Errors matter at the first inputs, so they are not counted after this many omitted lines.
const MAX_EXAMINED: u64 = 3_000;
/// The bytes of a line that are kept.
const MAX_LINE: usize = 1_000;
/// The bytes of a line that are read, so that a secret is hidden before the line is cut.
const MAX_READ: u64 = 8_192;
/// At most this many lines are read in [`BURST_TIME`], which slows down a flood.
const BURST_LINES: u32 = 1_000;
const BURST_TIME: Duration = Duration::from_millis(50);
/// A JVM prints this because of the options that the trial has set.
const JAVA_NOTICES: [&[u8]; 2] = [b"Picked up JAVA_TOOL_OPTIONS:", b"Picked up _JAVA_OPTIONS:"];
const ESCAPE: char = '\x1b';

struct Line {
    at: Instant,
    text: Redacted,
}

#[derive(Default)]
struct Lines {
    first: Vec<Line>,
    errors: ErrorCounts,
    /// The errors that may have a token, also those among the omitted lines.
    input_errors: InputErrors,
    omitted: u64,
    last: VecDeque<Line>,
}

/// The first and the last lines that a command printed, with their times.
#[derive(Clone, Default)]
pub struct Log {
    lines: Arc<Mutex<Lines>>,
    clock: Clock,
}

impl Log {
    pub(super) fn new(clock: Clock) -> Log {
        Log { lines: Arc::default(), clock }
    }

    pub(super) fn read(&self, from: impl Read, secrets: &Secrets) {
        let mut from = BufReader::new(from);
        let mut bytes = Vec::new();
        let mut is_line_start = true;
        loop {
            let started = self.clock.now();
            for _ in 0..BURST_LINES {
                bytes.clear();
                if !matches!((&mut from).take(MAX_READ).read_until(b'\n', &mut bytes), Ok(1..)) {
                    return;
                }
                if is_line_start && !JAVA_NOTICES.iter().any(|notice| bytes.starts_with(notice)) {
                    let text = plain(&String::from_utf8_lossy(&bytes));
                    self.add(secrets.redact(text).shortened(MAX_LINE));
                }
                is_line_start = bytes.ends_with(b"\n");
            }
            let _hold = self.clock.hold();
            thread::sleep(BURST_TIME.saturating_sub(self.clock.now() - started));
        }
    }

    /// Adds a message of the test that quotes nothing.
    pub(super) fn push(&self, message: String) {
        self.add(Secrets::default().redact(message));
    }

    fn add(&self, text: Redacted) {
        let line = Line { at: self.clock.now(), text };
        let mut lines = lock(&self.lines);
        if lines.omitted < MAX_EXAMINED {
            count_error(&mut lines.errors, &line.text);
        }
        lines.input_errors.add_line(&line.text);
        if lines.first.len() < FIRST_LINES {
            lines.first.push(line);
            return;
        }
        lines.last.push_back(line);
        if lines.last.len() > LAST_LINES {
            lines.last.pop_front();
            lines.omitted += 1;
        }
    }

    pub fn input_errors(&self) -> InputErrors {
        lock(&self.lines).input_errors.clone()
    }

    pub fn errors(&self) -> ErrorCounts {
        lock(&self.lines).errors
    }

    /// Returns the last line as the end of an error message.
    pub fn error_suffix(&self) -> String {
        self.lines().pop().map(|(_, line)| format!(": {line}")).unwrap_or_default()
    }

    /// Does the same with its main error, if it has logged any.
    pub fn cause_suffix(&self) -> String {
        let lines = self.lines();
        let error = application_error(&Vec::from_iter(lines.iter().map(|(_, line)| line.as_str())));
        error.map_or_else(|| self.error_suffix(), |error| format!(": {error}"))
    }

    pub fn lines(&self) -> Vec<(Instant, String)> {
        let lines = lock(&self.lines);
        let entry = |line: &Line| (line.at, line.text.to_string());
        let mut all = Vec::from_iter(lines.first.iter().map(entry));
        if lines.omitted > 0 {
            let text = format!("({} lines omitted)", lines.omitted);
            all.push((lines.last[0].at, text));
        }
        all.extend(lines.last.iter().map(entry));
        all
    }
}

/// Removes the escape sequences of ECMA-48, and all other control characters.
fn plain(line: &str) -> String {
    let mut text = String::with_capacity(line.len());
    let mut chars = line.chars().peekable();
    while let Some(next) = chars.next() {
        if next == '\t' {
            text.push(' ');
        } else if !next.is_control() {
            text.push(next);
        } else if next != ESCAPE {
            continue;
        } else if chars.next_if_eq(&'[').is_some() {
            // A control sequence, such as a color, has parameters and one final character.
            while chars.next_if(|it| matches!(it, ' '..='?')).is_some() {}
            chars.next_if(|it| matches!(it, '@'..='~'));
        } else if chars.next_if(|it| matches!(it, ']' | 'P' | 'X' | '^' | '_')).is_some() {
            // A control string, such as a link, ends with BEL or with another escape sequence.
            while chars.next_if(|it| !matches!(*it, '\x07' | ESCAPE)).is_some() {}
        } else {
            while chars.next_if(|it| matches!(it, ' '..='/')).is_some() {}
            chars.next_if(|it| matches!(it, '0'..='~'));
        }
    }
    text
}
