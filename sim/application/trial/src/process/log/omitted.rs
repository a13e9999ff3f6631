//! Keeps the errors among the lines that a long log omits, with their stack traces.

use std::collections::{BTreeMap, VecDeque};
use std::hash::BuildHasher as _;

use rustc_hash::FxBuildHasher;
use seedlog::collections::CompactSort as _;
use seedlog_judge::tokens::may_have_token;

use super::Line;
use crate::logged_error::frames::{self, MAX_TRACE_LINES};
use crate::logged_error::{Continuation, may_report_error, without_numbers};

const MAX_BYTES: usize = 1 << 20;
/// The number of distinct stack traces, and also of distinct messages, that are told apart.
const MAX_KINDS: usize = 100;
/// A stack trace has fewer lines in a row that are not indented.
const MAX_MESSAGE_LINES: usize = 12;

/// What the repetitions of an error have in common.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    has_frames: bool,
    has_token: bool,
    /// The hash of the frames, or else of the message. `None` stands for all further errors.
    hash: Option<u64>,
}

impl Kind {
    fn of(lines: &[Line]) -> Kind {
        let frames = Vec::from_iter(lines.iter().flat_map(|line| frames::in_text(&line.text)));
        let hash = if frames.is_empty() {
            FxBuildHasher.hash_one(without_numbers(&lines[0].text))
        } else {
            FxBuildHasher.hash_one(&frames)
        };
        let has_token = may_have_token(&lines[0].text);
        Kind { has_frames: !frames.is_empty(), has_token, hash: Some(hash) }
    }
}

#[derive(Default)]
struct Repetitions {
    errors: VecDeque<Vec<Line>>,
    bytes: usize,
}

fn bytes_of(lines: &[Line]) -> usize {
    lines.iter().map(|line| size_of::<Line>() + line.text.len()).sum()
}

/// A frequent error displaces only its own repetitions, so that a rare one stays.
#[derive(Default)]
pub struct OmittedErrors {
    by_kind: BTreeMap<Kind, Repetitions>,
    bytes: usize,
    /// The lines of the error that is being printed.
    current: Vec<Line>,
    continuation: Continuation,
}

impl OmittedErrors {
    pub fn add(&mut self, line: Line) {
        if !self.continues_with(&line.text) {
            // The message of a stack trace may be among the first lines of the log.
            let is_frame = line.text.starts_with(' ') && frames::is_in_trace(&line.text);
            if !is_frame && !may_report_error(&line.text) {
                // This line keeps a later stack trace from looking like a part of the error.
                return self.end_error(Some(line));
            }
            self.end_error(None);
        }
        self.continuation.add(&line.text);
        self.current.push(line);
        if self.current.len() > 2 * MAX_TRACE_LINES {
            frames::shorten_trace(&mut self.current, |line| &line.text);
        }
    }

    fn continues_with(&self, text: &str) -> bool {
        let message = self.current.iter().rev().take_while(|line| !line.text.starts_with(' '));
        !self.current.is_empty()
            && (text.starts_with(' ') || message.count() < MAX_MESSAGE_LINES)
            && self.continuation.accepts(text)
    }

    fn end_error(&mut self, next: Option<Line>) {
        if self.current.is_empty() {
            return;
        }
        self.continuation = Continuation::default();
        let mut lines = std::mem::take(&mut self.current);
        let mut kind = Kind::of(&lines);
        let alike = self.by_kind.keys().filter(|other| other.has_frames == kind.has_frames);
        if !self.by_kind.contains_key(&kind) && alike.count() >= MAX_KINDS {
            kind.hash = None;
        }
        frames::shorten_trace(&mut lines, |line| &line.text);
        lines.extend(next);
        lines.shrink_to_fit();
        let repetitions = self.by_kind.entry(kind).or_default();
        repetitions.bytes += bytes_of(&lines);
        self.bytes += bytes_of(&lines);
        repetitions.errors.push_back(lines);
        self.enforce_limit();
    }

    /// Keeps the first and the last repetitions of each error.
    fn enforce_limit(&mut self) {
        while self.bytes > MAX_BYTES
            && let Some(largest) =
                self.by_kind.values_mut().max_by_key(|kind| (kind.errors.len() > 1, kind.bytes))
            && let Some(lines) = largest.errors.remove(largest.errors.len() / 2)
        {
            largest.bytes -= bytes_of(&lines);
            self.bytes -= bytes_of(&lines);
        }
    }

    /// Returns the lines in their original order.
    pub fn lines(&self) -> Vec<&Line> {
        let errors = self.by_kind.values().flat_map(|kind| &kind.errors);
        let mut lines = Vec::from_iter(errors.flatten().chain(&self.current));
        lines.compact_sort_by_key(|line| line.number);
        lines
    }
}
