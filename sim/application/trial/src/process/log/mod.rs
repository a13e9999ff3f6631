//! The output of a command.

mod long_line;
mod omitted;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Read};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use seedlog_clock::Clock;
use seedlog_run::delivery::counted;

use self::omitted::OmittedErrors;
use super::{InputErrors, lock};
use crate::history::ErrorCounts;
use crate::logged_error::{application_error, count_error};
use crate::secrets::{LineRedactor, Redacted, Secrets};

/// A log keeps its start, which shows the configuration, and its end, which shows the failure.
const FIRST_LINES: usize = 200;
const LAST_LINES: usize = 2_000;
/// Errors matter at the first inputs, so they are not counted after this many lines.
const MAX_EXAMINED: u64 = 5_200;
/// The bytes of a line that are kept.
const MAX_LINE: usize = 1_000;
/// The bytes beyond a cut that are searched for secrets, so that no part of one remains.
const SECRET_MARGIN: usize = 7_192;
/// A longer line is examined only in this many bytes at each of its ends.
const MAX_READ: usize = 1 << 20;
/// At most this many lines are read in [`BURST_TIME`], which slows down a flood.
const BURST_LINES: u32 = 1_000;
/// The same in bytes.
const BURST_BYTES: usize = 8 << 20;
const BURST_TIME: Duration = Duration::from_millis(50);
/// A JVM prints this because of the options that the trial has set.
const JAVA_NOTICES: [&[u8]; 2] = [b"Picked up JAVA_TOOL_OPTIONS:", b"Picked up _JAVA_OPTIONS:"];
const ESCAPE: char = '\x1b';

struct Line {
    /// The number of lines before it.
    number: u64,
    at: Instant,
    text: Redacted,
}

#[derive(Default)]
struct Lines {
    first: Vec<Line>,
    errors: ErrorCounts,
    /// The errors that may have a token, also those among the omitted lines.
    input_errors: InputErrors,
    count: u64,
    omitted: OmittedErrors,
    last: VecDeque<Line>,
}

/// The first and the last lines of a command, and the errors between them, with their times.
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
        let mut reader = Reader::new(BufReader::new(from), &self.clock);
        let mut redactor = LineRedactor::default();
        while let Some(bytes) = reader.next_part() {
            if JAVA_NOTICES.iter().any(|notice| bytes.starts_with(notice)) {
                continue;
            }
            let text = String::from_utf8_lossy(&bytes);
            let start = plain(&text[..text.floor_char_boundary(MAX_LINE + SECRET_MARGIN)]);
            let is_long = start.len() > MAX_LINE;
            let start = redactor.redact(start, secrets).shortened(MAX_LINE);
            if bytes.len() == MAX_READ && !bytes.ends_with(b"\n") {
                // The line may never end.
                self.add(start.clone(), &start);
                self.add_evidence(&reader.finish_line(bytes, secrets), &start, secrets);
            } else if !is_long || !self.add_evidence(&text, &start, secrets) {
                self.add(start.clone(), &start);
            }
        }
    }

    /// Adds the error in a long line. Returns whether it has one.
    fn add_evidence(&self, line: &str, start: &str, secrets: &Secrets) -> bool {
        let Some(lines) = long_line::evidence(line, secrets) else { return false };
        lines.into_iter().for_each(|line| self.add(secrets.redact(line), start));
        true
    }

    /// Adds a message of the test that quotes nothing.
    pub(super) fn push(&self, message: String) {
        self.add(Secrets::default().redact(message), "");
    }

    /// `printed` is the start of the original line, which `--ignore-error` refers to.
    fn add(&self, text: Redacted, printed: &str) {
        let mut lines = lock(&self.lines);
        let line = Line { number: lines.count, at: self.clock.now(), text };
        lines.count += 1;
        if line.number < MAX_EXAMINED {
            count_error(&mut lines.errors, &line.text);
        }
        lines.input_errors.add_shortened(&line.text, printed);
        if lines.first.len() < FIRST_LINES {
            lines.first.push(line);
            return;
        }
        lines.last.push_back(line);
        if lines.last.len() > LAST_LINES
            && let Some(oldest) = lines.last.pop_front()
        {
            lines.omitted.add(oldest);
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
        let mut all = Vec::new();
        let mut expected = 0;
        for line in lines.first.iter().chain(lines.omitted.lines()).chain(&lines.last) {
            if line.number > expected {
                // A line without indentation would end a stack trace.
                let indentation = if line.text.starts_with(' ') { " " } else { "" };
                let count = counted(line.number - expected, "line");
                all.push((line.at, format!("{indentation}({count} omitted)")));
            }
            all.push((line.at, line.text.to_string()));
            expected = line.number + 1;
        }
        all
    }
}

/// Reads lines at a limited rate.
struct Reader<'a, R> {
    from: R,
    clock: &'a Clock,
    burst_start: Instant,
    lines: u32,
    bytes: usize,
}

impl<'a, R: BufRead> Reader<'a, R> {
    fn new(from: R, clock: &'a Clock) -> Self {
        Reader { from, clock, burst_start: clock.now(), lines: 0, bytes: 0 }
    }

    /// Returns the next line, or [`MAX_READ`] bytes of it.
    fn next_part(&mut self) -> Option<Vec<u8>> {
        if self.lines >= BURST_LINES || self.bytes >= BURST_BYTES {
            let _hold = self.clock.hold();
            thread::sleep(BURST_TIME.saturating_sub(self.clock.now() - self.burst_start));
            self.burst_start = self.clock.now();
            self.lines = 0;
            self.bytes = 0;
        }
        let mut bytes = Vec::new();
        let limit = u64::try_from(MAX_READ).ok()?;
        self.bytes += (&mut self.from).take(limit).read_until(b'\n', &mut bytes).ok()?;
        self.lines += 1;
        (!bytes.is_empty()).then_some(bytes)
    }

    /// Reads the rest of a line. Returns the line, without its middle if it is very long.
    fn finish_line(&mut self, start: Vec<u8>, secrets: &Secrets) -> String {
        /// A cut between two frames leaves valid JSON.
        const BETWEEN_OBJECTS: &str = "},{";
        let mut end = Vec::new();
        let mut is_cut = false;
        while !end.ends_with(b"\n")
            && let Some(part) = self.next_part()
        {
            end.extend_from_slice(&part);
            is_cut |= end.len() > MAX_READ;
            end = end.split_off(end.len().saturating_sub(MAX_READ));
        }
        if !is_cut {
            return String::from_utf8_lossy(&[start, end].concat()).into();
        }
        let [start, end] =
            [start, end].map(|bytes| secrets.redact(String::from_utf8_lossy(&bytes).into_owned()));
        let start = &start[..start.floor_char_boundary(start.len().saturating_sub(SECRET_MARGIN))];
        let end = &end[end.floor_char_boundary(SECRET_MARGIN)..];
        match start.rfind(BETWEEN_OBJECTS).zip(end.find(BETWEEN_OBJECTS)) {
            Some((before, after)) => [&start[..before], &end[after..]].concat(),
            None => format!("{} ... {end}", start.trim_end_matches('\\')),
        }
    }
}

/// Removes the escape sequences of ECMA-48, and all other control characters.
fn plain(line: &str) -> String {
    let line = line.trim_end_matches('\n');
    let mut rest = line.as_bytes();
    while let [b' '..=b'~', next @ ..] = rest {
        rest = next;
    }
    if rest.is_empty() {
        return line.into();
    }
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
