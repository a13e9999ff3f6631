//! The application timeline: what applications did before a violation.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::event::{
    ApplicationNote, AppliedChange, Event, OffsetNote, TransactionNote, UnsentNote, WorkedNote,
};
use seedlog::ids::{Offset, PartitionId};
use seedlog::machine::{Effect, Input};
use seedlog::op::{Outcome, SendRecord};
use seedlog_cluster::cluster::Process;
use seedlog_cluster::scenario::script::{ProcessName, Role};
use seedlog_invariants::{Property, RecordId, Subject};
use seedlog_world::{Lifecycle, ProcessId, World};

use super::Finding;
use super::line::{Line, Moment};
use super::response_error::refused;
use super::timeline::{Part, moved, offset_committed};
use crate::workload::error_of;

/// The maximum number of lines of each kind. The newest lines are kept.
const RECORDS: usize = 16;
const LIFECYCLES: usize = 12;
const MOVES: usize = 8;
const COMMITS: usize = 8;
const ERRORS: usize = 6;

/// How long before and after a violated claim lines are shown.
const AROUND_MS: (i64, i64) = (3_000, 10_000);

/// How long before a lack of progress client errors are shown.
const RECENT_MS: i64 = 30_000;

/// Records a line for each action of the applications and for related broker events.
#[derive(Clone, Debug)]
pub struct AppTimeline {
    /// The consumer groups of the applications.
    groups: Vec<Arc<str>>,
    entries: Vec<Entry>,
}

/// A line, with the data that decides whether it is shown.
#[derive(Clone, Debug)]
struct Entry {
    line: Line,
    kind: Kind,
}

#[derive(Clone, Debug)]
enum Kind {
    /// An application processed a record or a request. `keys` holds the keys of the input and
    /// output records.
    Record { input: Work, keys: Vec<Bytes> },
    /// A process started, stopped, paused or resumed.
    Lifecycle,
    /// Partition ownership or a consumer's position changed.
    Move,
    /// A partition has a new leader.
    Leader,
    /// A transaction was committed or aborted, or a group committed an offset. For an offset
    /// commit, `past` holds the partition and the offset.
    Commit { past: Option<(String, Offset)> },
    /// A client received an error at this simulated time.
    Error { ms: i64, text: String },
}

/// The input that an application processed.
#[derive(Clone, Debug)]
enum Work {
    /// The record at this partition and offset.
    Record(String, Offset),
    /// The request with this ID.
    Request(Arc<str>),
}

impl Work {
    fn is_in(&self, subject: &Subject) -> bool {
        match self {
            Work::Record(partition, offset) => {
                subject.positions.iter().any(|(name, at)| (name, at) == (partition, offset))
            }
            Work::Request(id) => subject.has_token(id),
        }
    }
}

impl Entry {
    /// Returns the line and its role. `is_named` is whether the finding concerns its record.
    fn shown(&self, is_named: bool) -> (Line, Part) {
        let part = match self.kind {
            Kind::Record { .. } if is_named => Part::Record,
            Kind::Error { .. } => Part::Record,
            Kind::Record { .. } => Part::Work,
            Kind::Move => Part::Owner,
            Kind::Lifecycle | Kind::Leader | Kind::Commit { .. } => Part::Known,
        };
        (self.line.clone(), part)
    }
}

/// Returns the verb phrase for a lifecycle change.
pub(super) fn verb(change: Lifecycle) -> &'static str {
    match change {
        Lifecycle::Started => "starts",
        Lifecycle::Crashed => "crashes",
        Lifecycle::PowerLost => "loses power",
        Lifecycle::Halted => "halts",
        Lifecycle::Paused => "is paused",
        Lifecycle::Resumed => "resumes",
        Lifecycle::Wiped => "has an empty disk",
    }
}

impl AppTimeline {
    #[must_use]
    pub fn new(groups: Vec<Arc<str>>) -> Self {
        AppTimeline { groups, entries: Vec::new() }
    }

    fn push(&mut self, world: &World<Process>, process: ProcessId, text: &str, kind: Kind) {
        let name = world.name(process).to_string();
        let line = Line { at: Moment::of(world), who: name, what: text.to_owned(), fault: None };
        self.entries.push(Entry { line, kind });
    }

    pub fn lifecycle(&mut self, world: &World<Process>, process: ProcessId, change: Lifecycle) {
        self.push(world, process, verb(change), Kind::Lifecycle);
    }

    pub fn delivered(
        &mut self,
        world: &World<Process>,
        process: ProcessId,
        name: ProcessName,
        input: &Input,
    ) {
        let Input::Response { response, .. } = input else { return };
        if name.role != Role::App && name.role != Role::Feed {
            return;
        }
        let Some(error) = refused(response) else { return };
        let shown = format!("receives {error} for its {} request", response.api().name());
        let text = format!("{} {shown}", world.name(process));
        self.push(world, process, &shown, Kind::Error { ms: Moment::of(world).ms(), text });
    }

    pub fn effects(
        &mut self,
        world: &World<Process>,
        process: ProcessId,
        name: ProcessName,
        effects: &[Effect],
    ) {
        let is_app = name.role == Role::App || name.role == Role::Store;
        for effect in effects {
            let Effect::Note(event) = effect else { continue };
            if let Event::LeaderStarted { partition, .. } = event {
                self.leads(world, process, *partition);
            }
            if let Event::Application(note) = event {
                self.on_event(world, process, note);
            } else if let Event::OffsetCommitted(note) = event {
                self.committed(world, process, note);
            } else if let Event::Transaction(note) = event {
                self.decided(world, process, note);
            } else if let Event::Reset(note) = event
                && is_app
                && note.offset != Offset::NONE
            {
                let topic = &note.topic;
                let partition = note.partition;
                let text =
                    format!("has no position in {topic}-{partition} and starts at {}", note.offset);
                self.push(world, process, &text, Kind::Move);
            }
        }
    }

    fn leads(&mut self, world: &World<Process>, process: ProcessId, id: PartitionId) {
        let broker = world.node(process).and_then(Process::broker);
        let Some(topic) = broker.and_then(|broker| broker.image().topics.get(&id.topic)) else {
            return;
        };
        let text = format!("leads {}-{}", topic.name, id.partition);
        self.push(world, process, &text, Kind::Leader);
    }

    fn decided(&mut self, world: &World<Process>, process: ProcessId, note: &TransactionNote) {
        if let Some(commit) = note.to.decision()
            && note.committed
        {
            let text = if commit { "committed" } else { "aborted" };
            let id = &note.transactional_id;
            let text = format!("records the transaction of {id} as {text}");
            self.push(world, process, &text, Kind::Commit { past: None });
        }
    }

    fn committed(&mut self, world: &World<Process>, process: ProcessId, note: &OffsetNote) {
        if !self.groups.contains(&note.group) {
            return;
        }
        let past = Some((format!("{}-{}", note.topic, note.partition), note.offset));
        self.push(world, process, &offset_committed(note), Kind::Commit { past });
    }

    fn on_event(&mut self, world: &World<Process>, process: ProcessId, note: &ApplicationNote) {
        let named =
            |id: &Arc<str>| Kind::Record { input: Work::Request(Arc::clone(id)), keys: Vec::new() };
        let (text, kind) = match note {
            ApplicationNote::Worked(note) => (describe_work(note), entry_kind(note)),
            ApplicationNote::Unsent(note) => {
                let text =
                    format!("{} {} {}", world.name(process), note.to, failure(&note.outcome));
                (unsent(note), Kind::Error { ms: Moment::of(world).ms(), text })
            }
            ApplicationNote::Rebalanced { change, .. } => (moved(change), Kind::Move),
            ApplicationNote::Applied(note) => {
                let by = &note.by;
                let id = &note.id;
                (format!("applies request {id} for {by}: {}", changes(&note.changes)), named(id))
            }
            ApplicationNote::Retried { id, attempt, .. } => {
                (format!("schedules a retry of {id} (attempt {attempt})"), named(id))
            }
            ApplicationNote::DeadLettered { id, .. } => {
                (format!("sends {id} to the dead letter topic"), named(id))
            }
            ApplicationNote::Duplicate { id, .. } => {
                (format!("skips {id} as a duplicate"), named(id))
            }
            ApplicationNote::Restored(note) => {
                let changelog = &note.changelog;
                let partition = note.partition;
                let end = note.upto;
                let text = format!("restores its state from {changelog}-{partition} up to {end}");
                (text, Kind::Move)
            }
            ApplicationNote::Processed { .. }
            | ApplicationNote::Malformed(_)
            | ApplicationNote::Astray(_)
            | ApplicationNote::Counters { .. } => return,
        };
        self.push(world, process, &text, kind);
    }

    /// Returns the lines that explain a finding. `key` is the key of the affected record.
    #[must_use]
    pub fn lines_about(&self, finding: &Finding, key: Option<&Bytes>) -> Vec<String> {
        self.select(finding, key).iter().map(|(line, _)| line.print()).collect()
    }

    /// Like [`Self::lines_about`], but returns each line with its role in the timeline.
    pub(super) fn select(&self, finding: &Finding, key: Option<&Bytes>) -> Vec<(Line, Part)> {
        if finding.is_of_claims() {
            return self.lines_around(finding.at_ms);
        }
        let (named, others) = self.records(&finding.subject, key);
        let is_stuck = finding.property == Property::Progress;
        let mut shown: Vec<&Entry> = Vec::new();
        if is_stuck {
            // Show the record that blocks progress, and the records after it.
            shown.extend(newest(&named, RECORDS / 4));
            shown.extend(self.later_records(&finding.subject, RECORDS - shown.len()));
        } else {
            shown.extend(newest(&named, RECORDS / 2));
            shown.extend(newest(&others, RECORDS - shown.len()));
        }
        let events = || shown.iter().map(|line| line.line.at.event);
        let last = events().max().unwrap_or(u64::MAX);
        let first = events().min().unwrap_or(0);
        shown.extend(self.around(first, last, LIFECYCLES, |kind| matches!(kind, Kind::Lifecycle)));
        shown.extend(self.around(first, last, MOVES, |kind| matches!(kind, Kind::Move)));
        shown.extend(self.around(first, last, COMMITS, |kind| matches!(kind, Kind::Commit { .. })));
        if is_stuck {
            shown.extend(self.errors(finding.at_ms));
        }
        // Lines are stored in order of time, so their addresses sort them by time.
        shown.compact_sort_by_key(|line| std::ptr::from_ref::<Entry>(line));
        shown.dedup_by(|a, b| std::ptr::eq(*a, *b));
        let is_named = |entry: &Entry| named.iter().any(|it| std::ptr::eq(*it, entry));
        shown.into_iter().map(|entry| entry.shown(is_named(entry))).collect()
    }

    /// Returns the lifecycle changes, leader changes, rebalances and errors around a time.
    fn lines_around(&self, ms: i64) -> Vec<(Line, Part)> {
        let times = ms - AROUND_MS.0..=ms + AROUND_MS.1;
        let lines = self.entries.iter().filter(|line| times.contains(&line.line.at.ms()));
        let lines = lines.filter(|line| {
            matches!(line.kind, Kind::Lifecycle | Kind::Leader | Kind::Move | Kind::Error { .. })
        });
        lines.take(LIFECYCLES + MOVES).map(|entry| entry.shown(false)).collect()
    }

    /// Returns the lines about the subject's records, and the lines about other records with the
    /// same keys.
    fn records(&self, subject: &Subject, key: Option<&Bytes>) -> (Vec<&Entry>, Vec<&Entry>) {
        let mut needles: BTreeSet<&Bytes> = key.into_iter().collect_tree();
        let mut named = Vec::new();
        let mut others = Vec::new();
        let mut passed = BTreeSet::new();
        for line in &self.entries {
            match &line.kind {
                Kind::Record { input, keys } => {
                    let is_named = input.is_in(subject);
                    let has_key = |key: &&Bytes| key.len() > 1 && subject.has_key(key);
                    needles.extend(keys.iter().filter(|key| is_named || has_key(key)));
                    if is_named {
                        named.push(line);
                    } else {
                        others.push((line, keys));
                    }
                }
                // Include the first commit past the subject's offset.
                Kind::Commit { past: Some((tp, offset)) } => {
                    let at = subject.offset_in(tp);
                    if at.is_some_and(|at| at < *offset) && passed.insert(tp) {
                        named.push(line);
                    }
                }
                Kind::Commit { past: None }
                | Kind::Lifecycle
                | Kind::Move
                | Kind::Leader
                | Kind::Error { .. } => {}
            }
        }
        let concerns = |keys: &[Bytes]| keys.iter().any(|key| needles.contains(key));
        others.retain(|(_, keys)| concerns(keys));
        (named, others.into_iter().map(|(line, _)| line).collect())
    }

    /// Returns the latest line about each record after the subject's offset, nearest first.
    fn later_records(&self, subject: &Subject, max: usize) -> Vec<&Entry> {
        let mut last: BTreeMap<Offset, &Entry> = BTreeMap::new();
        for line in &self.entries {
            if let Kind::Record { input: Work::Record(partition, offset), .. } = &line.kind
                && subject.offset_in(partition).is_some_and(|at| at < *offset)
            {
                last.insert(*offset, line);
            }
        }
        last.into_values().take(max).collect()
    }

    /// Returns the latest client errors before a finding, one of each kind. Of several errors in
    /// one event, keeps the first, because it caused the others.
    fn errors(&self, found_ms: i64) -> Vec<&Entry> {
        let mut last: BTreeMap<&str, &Entry> = BTreeMap::new();
        for line in &self.entries {
            let Kind::Error { ms, text } = &line.kind else { continue };
            let is_other =
                last.get(&**text).is_none_or(|before| before.line.at.event != line.line.at.event);
            if *ms >= found_ms - RECENT_MS && is_other {
                last.insert(text, line);
            }
        }
        let mut newest: Vec<&Entry> = last.into_values().collect();
        newest.compact_sort_by_key(|line| Reverse(line.line.at.event));
        newest.truncate(ERRORS);
        newest
    }

    /// Returns lines of one kind: the last few before a range of events, those within it, and then
    /// those after it.
    fn around(&self, first: u64, last: u64, max: usize, is: impl Fn(&Kind) -> bool) -> Vec<&Entry> {
        const LEADER_LINES: usize = 3;
        let lines: Vec<&Entry> = self.entries.iter().filter(|line| is(&line.kind)).collect();
        let from =
            lines.partition_point(|line| line.line.at.event < first).saturating_sub(LEADER_LINES);
        let to = lines.partition_point(|line| line.line.at.event <= last);
        let between = newest(&lines[from..to], max);
        let after = lines[to..].iter().take(max - between.len());
        between.iter().chain(after).copied().collect()
    }
}

/// Returns at most the last `max` lines.
fn newest<'l, 's>(lines: &'s [&'l Entry], max: usize) -> &'s [&'l Entry] {
    &lines[lines.len().saturating_sub(max)..]
}

/// Returns the bytes as quoted text, shortened if they are long.
fn quote(bytes: &Bytes) -> String {
    const MAX_LENGTH: usize = 60;
    let text = format!("{bytes:?}");
    let text = text.strip_prefix('b').unwrap_or(&text);
    if text.len() <= MAX_LENGTH {
        return text.to_owned();
    }
    // `Bytes` prints only ASCII, so the cut is never inside a character.
    format!("{}..\" ({} bytes)", &text[..MAX_LENGTH], bytes.len())
}

fn text_of(bytes: Option<&Bytes>) -> String {
    let text =
        |bytes: &Bytes| RecordId::of(bytes).map_or_else(|| quote(bytes), |id| id.to_string());
    bytes.map_or("none".into(), text)
}

fn describe_work(note: &WorkedNote) -> String {
    let WorkedNote { topic, partition, offset, key, attempt, emitted, again_after, .. } = note;
    let mut text =
        format!("processes {topic}-{partition} offset {offset} ({})", text_of(key.as_ref()));
    if *attempt > 1 {
        let _ = write!(text, " on attempt {attempt}");
    }
    let sent = |record: &SendRecord| {
        let key = record.key.as_ref();
        let value = record.value.as_ref();
        format!("{} {} = {}", record.topic, text_of(key), text_of(value))
    };
    match (again_after, &emitted[..]) {
        (Some(delay), _) => {
            let _ = write!(text, ": retries in {delay:?}");
        }
        (None, []) => text.push_str(": emits nothing"),
        (None, emitted) => {
            let all: Vec<String> = emitted.iter().map(sent).collect();
            let _ = write!(text, ": emits {}", all.join(", "));
        }
    }
    text
}

/// Formats balance changes, such as `balance:account-0 +100 (now 300)`.
fn changes(changes: &[AppliedChange]) -> String {
    let one = |AppliedChange { key, delta, balance }: &AppliedChange| {
        format!("{key} {delta:+} (now {balance})")
    };
    changes.iter().map(one).collect::<Vec<String>>().join(", ")
}

fn unsent(note: &UnsentNote) -> String {
    let UnsentNote { topic, partition, offset, to, outcome } = note;
    let reason = failure(outcome);
    format!("cannot send the output for {topic}-{partition} offset {offset} to {to}: {reason}")
}

fn failure(outcome: &Outcome) -> String {
    error_of(outcome).map_or_else(|| format!("{outcome:?}"), |error| error.to_string())
}

fn entry_kind(note: &WorkedNote) -> Kind {
    let WorkedNote { topic, partition, offset, key, emitted, .. } = note;
    let keys = key.iter().chain(emitted.iter().filter_map(|record| record.key.as_ref()));
    let input = Work::Record(format!("{topic}-{partition}"), *offset);
    Kind::Record { input, keys: keys.cloned().collect() }
}

#[cfg(test)]
mod tests {
    use seedlog_invariants::Check;

    use super::*;
    use crate::run::mentions;

    fn entry(event: u64, kind: Kind) -> Entry {
        let line = Line {
            at: Moment { event, ..Moment::START },
            who: String::new(),
            what: event.to_string(),
            fault: None,
        };
        Entry { line, kind }
    }

    fn words(lines: &[String]) -> String {
        lines.iter().filter_map(|line| line.rsplit(' ').next()).collect::<Vec<&str>>().join(" ")
    }

    fn work(offset: u64, key: &'static str) -> Kind {
        Kind::Record {
            input: Work::Record("in-0".into(), Offset(offset.cast_signed())),
            keys: vec![key.into()],
        }
    }

    fn finding(detail: &str) -> Finding {
        Finding::new(Property::Check(Check::UserInvariant), 0, 90, detail.into())
    }

    #[test]
    fn timeline_shows_the_subject_records_and_surrounding_events() {
        let past = |offset| Kind::Commit { past: Some(("in-0".into(), Offset(offset))) };
        let lines = vec![
            entry(1, Kind::Lifecycle),
            entry(2, Kind::Move),
            entry(10, work(1, "other")),
            entry(20, work(2, "seat 2")),
            entry(21, past(2)),
            entry(22, past(3)),
            entry(23, past(4)),
            entry(30, Kind::Lifecycle),
            entry(40, work(12, "other")),
            entry(50, work(13, "seat 2")),
        ];
        let timeline = AppTimeline { groups: Vec::new(), entries: lines };
        let lines_for =
            |detail: &str, key: Option<&Bytes>| words(&timeline.lines_about(&finding(detail), key));
        let all = "1 2 20 21 22 23 30 50";
        assert_eq!(lines_for("in-0 offset 2 was dropped", None), all);
        assert_eq!(lines_for("b\"seat 2\" was sold", None), all);
        assert_eq!(lines_for("twice", Some(&"seat 2".into())), all);
        assert_eq!(
            lines_for("in-0 offset 3 was dropped", None),
            "1 2 21 22 23 30",
            "the record was never processed"
        );
    }

    #[test]
    fn lack_of_progress_shows_the_latest_errors() {
        let error = |ms, text: &str| Kind::Error { ms, text: text.into() };
        let lines = vec![
            entry(10, error(69_999, "long ago")),
            entry(20, work(3, "k")),
            entry(21, work(2, "k")),
            entry(22, work(4, "other")),
            entry(23, work(4, "other")),
            entry(30, error(80_000, "too large")),
            entry(40, error(90_000, "moved")),
            entry(50, error(99_000, "too large")),
        ];
        let timeline = AppTimeline { groups: Vec::new(), entries: lines };
        let lines_for = |property| {
            let detail = "group g of the app has come to in-0 offset 3 and no further";
            timeline.lines_about(&Finding { property, at_ms: 100_000, ..finding(detail) }, None)
        };
        assert_eq!(words(&lines_for(Property::Progress)), "20 23 40 50");
        assert_eq!(words(&lines_for(Property::Check(Check::UserInvariant))), "20 21");
    }

    #[test]
    fn violated_claim_shows_nearby_lifecycle_and_leader_changes() {
        let at = |event, ms, kind| {
            let Entry { line, kind } = entry(event, kind);
            let time = line.at.time + seedlog::time::Duration::from_millis(ms);
            Entry { line: Line { at: Moment { event, time }, ..line }, kind }
        };
        let lines = vec![
            at(1, 1_000, Kind::Lifecycle),
            at(2, 48_000, Kind::Lifecycle),
            at(3, 50_000, Kind::Leader),
            at(4, 50_001, work(1, "k")),
            at(5, 60_000, Kind::Move),
            at(6, 60_001, Kind::Leader),
        ];
        let timeline = AppTimeline { groups: Vec::new(), entries: lines };
        let found =
            Finding { property: Property::Claims, at_ms: 50_000, ..finding("5 records are gone") };
        assert_eq!(words(&timeline.lines_about(&found, None)), "2 3 5");
    }

    #[test]
    fn timeline_length_is_bounded() {
        let lines = (0..1_000).flat_map(|event| {
            [work(event, "k"), Kind::Lifecycle, Kind::Move, Kind::Commit { past: None }]
                .map(|kind| entry(event, kind))
        });
        let timeline = AppTimeline { groups: Vec::new(), entries: lines.collect() };
        let shown = timeline.lines_about(&finding("in-0 offset 7"), Some(&"k".into()));
        assert_eq!(shown.len(), RECORDS + LIFECYCLES + MOVES + COMMITS);
        assert!(mentions(&words(&shown), "7"), "{shown:?}");
    }
}
