//! What the applications of a run did before a promise of theirs was broken, in a few lines.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::event::{
    ApplicationNote, AppliedChange, Event, OffsetNote, TransactionNote, UnsentNote, WorkedNote,
};
use seedlog::ids::{Offset, PartitionId};
use seedlog::machine::{Effect, Input};
use seedlog::op::{Outcome, SendRecord};
use seedlog_sim_check::RecordId;
use seedlog_sim_cluster::cluster::Process;
use seedlog_sim_cluster::scenario::script::{Role, Who};
use seedlog_sim_world::{Lifecycle, ProcessId, World};

use super::Finding;
use super::chronicle::{Part, moved};
use super::line::{Line, Moment, mentions};
use super::refused::refused;

/// How many lines of each kind are printed at most: the newest.
const RECORDS: usize = 16;
const LIVES: usize = 12;
const MOVES: usize = 8;
const COMMITS: usize = 8;
const REFUSALS: usize = 6;

/// For a broken claim, lines from this long before until this long after it are printed.
const AROUND_MS: (i64, i64) = (3_000, 10_000);

/// For a lack of progress, errors that clients got within this time before it are printed.
const RECENT_MS: i64 = 30_000;

/// Keeps a line for everything that applications and the brokers around them did.
#[derive(Clone, Debug)]
pub struct Story {
    /// The groups of applications.
    groups: Vec<Arc<str>>,
    entries: Vec<Entry>,
}

/// A line, and what decides whether it is told.
#[derive(Clone, Debug)]
struct Entry {
    line: Line,
    about: About,
}

#[derive(Clone, Debug)]
enum About {
    /// Work on a record or a request: the text that names it, and the keys of the records that came
    /// in and went out.
    Record { words: Vec<String>, keys: Vec<Bytes> },
    /// A process began, or ended.
    Lifecycle,
    /// Partitions have other owners.
    Move,
    /// A partition has another leader.
    Leader,
    /// A transaction was committed or aborted, or a group committed an offset: then `past` has the
    /// partition and that offset.
    Commit { past: Option<(String, i64)> },
    /// A client's request was answered by an error, at that simulated time.
    Refusal { ms: i64, what: String },
}

impl Entry {
    /// `is_named`: whether the finding names its record.
    fn told(&self, is_named: bool) -> (Line, Part) {
        let part = match self.about {
            About::Record { .. } if is_named => Part::Record,
            About::Refusal { .. } => Part::Record,
            About::Record { .. } => Part::Work,
            About::Move => Part::Owner,
            About::Lifecycle | About::Leader | About::Commit { .. } => Part::Known,
        };
        (self.line.clone(), part)
    }
}

/// What a process does.
pub(super) fn verb(change: Lifecycle) -> &'static str {
    match change {
        Lifecycle::Started => "starts",
        Lifecycle::Crashed => "crashes",
        Lifecycle::PowerLost => "loses its power",
        Lifecycle::Halted => "stops itself",
        Lifecycle::Paused => "stands still",
        Lifecycle::Resumed => "goes on",
        Lifecycle::Wiped => "has an empty disk",
    }
}

impl Story {
    #[must_use]
    pub fn new(groups: Vec<Arc<str>>) -> Self {
        Story { groups, entries: Vec::new() }
    }

    fn tell(&mut self, world: &World<Process>, process: ProcessId, what: &str, about: About) {
        let who = world.name(process).to_string();
        let line = Line { at: Moment::of(world), who, what: what.to_owned(), fault: None };
        self.entries.push(Entry { line, about });
    }

    pub fn lifecycle(&mut self, world: &World<Process>, process: ProcessId, change: Lifecycle) {
        self.tell(world, process, verb(change), About::Lifecycle);
    }

    pub fn delivered(
        &mut self,
        world: &World<Process>,
        process: ProcessId,
        who: Who,
        input: &Input,
    ) {
        let Input::Response { response, .. } = input else { return };
        if who.role != Role::App && who.role != Role::Feed {
            return;
        }
        let Some(error) = refused(response) else { return };
        let told = format!("is answered {error} to its {}", response.api().name());
        let what = format!("{} {told}", world.name(process));
        self.tell(world, process, &told, About::Refusal { ms: Moment::of(world).ms(), what });
    }

    pub fn effects(
        &mut self,
        world: &World<Process>,
        process: ProcessId,
        who: Who,
        effects: &[Effect],
    ) {
        let is_app = who.role == Role::App || who.role == Role::Store;
        for effect in effects {
            let Effect::Note(event) = effect else { continue };
            if let Event::LeaderStarted { partition, .. } = event {
                self.leads(world, process, *partition);
            }
            if let Event::Application(note) = event {
                self.noted(world, process, note);
            } else if let Event::OffsetCommitted(note) = event {
                self.committed(world, process, note);
            } else if let Event::Transaction(note) = event {
                self.decided(world, process, note);
            } else if let Event::Reset(note) = event
                && is_app
                && note.offset != Offset::NONE
            {
                let (topic, partition) = (&note.topic, note.partition);
                let what =
                    format!("has no place in {topic}-{partition}: begins at {}", note.offset);
                self.tell(world, process, &what, About::Move);
            }
        }
    }

    fn leads(&mut self, world: &World<Process>, process: ProcessId, id: PartitionId) {
        let broker = world.node(process).and_then(Process::broker);
        let Some(topic) = broker.and_then(|broker| broker.image().topics.get(&id.topic)) else {
            return;
        };
        let what = format!("leads {}-{}", topic.name, id.partition);
        self.tell(world, process, &what, About::Leader);
    }

    fn decided(&mut self, world: &World<Process>, process: ProcessId, note: &TransactionNote) {
        if let Some(commit) = note.to.decision().filter(|_| note.committed) {
            let what = if commit { "committed" } else { "aborted" };
            let id = &note.transactional_id;
            let what = format!("decides that the transaction of {id} is {what}");
            self.tell(world, process, &what, About::Commit { past: None });
        }
    }

    fn committed(&mut self, world: &World<Process>, process: ProcessId, note: &OffsetNote) {
        if !self.groups.contains(&note.group) {
            return;
        }
        let OffsetNote { group, topic, partition, offset, .. } = note;
        let what = format!("has group {group} at {topic}-{partition} offset {offset}");
        let past = Some((format!("{topic}-{partition} offset "), offset.0));
        self.tell(world, process, &what, About::Commit { past });
    }

    fn noted(&mut self, world: &World<Process>, process: ProcessId, note: &ApplicationNote) {
        let named = |id: &Arc<str>| About::Record { words: vec![id.to_string()], keys: Vec::new() };
        let (what, about) = match note {
            ApplicationNote::Worked(note) => (worked(note), about(note)),
            ApplicationNote::Unsent(note) => {
                let what = format!("{} {} {}", world.name(process), note.to, why(&note.outcome));
                (unsent(note), About::Refusal { ms: Moment::of(world).ms(), what })
            }
            ApplicationNote::Rebalanced { change, .. } => (moved(change), About::Move),
            ApplicationNote::Applied(note) => {
                let (by, id) = (&note.by, &note.id);
                (format!("does request {id} for {by}: {}", changes(&note.changes)), named(id))
            }
            ApplicationNote::Retried { id, attempt, .. } => {
                (format!("will try {id} again, for the {attempt}. time"), named(id))
            }
            ApplicationNote::DeadLettered { id, .. } => (format!("gives {id} up"), named(id)),
            ApplicationNote::Duplicate { id, .. } => {
                (format!("knows {id} already: does nothing"), named(id))
            }
            ApplicationNote::Restored(note) => {
                let (changelog, partition, upto) = (&note.changelog, note.partition, note.upto);
                let what = format!("has read its state from {changelog}-{partition} up to {upto}");
                (what, About::Move)
            }
            ApplicationNote::Processed { .. }
            | ApplicationNote::Malformed(_)
            | ApplicationNote::Astray(_)
            | ApplicationNote::Counters { .. } => return,
        };
        self.tell(world, process, &what, about);
    }

    /// The lines that explain a finding. `key` is the key of the record that it is about.
    #[must_use]
    pub fn lines_about(&self, finding: &Finding, key: Option<&Bytes>) -> Vec<String> {
        self.about(finding, key).iter().map(|(line, _)| line.print()).collect()
    }

    /// The same, each with its part in the story.
    pub(super) fn about(&self, finding: &Finding, key: Option<&Bytes>) -> Vec<(Line, Part)> {
        if finding.is_of_claims() {
            return self.lines_around(finding.at_ms);
        }
        let (named, others) = self.records(&finding.detail, key);
        let is_stuck = finding.code == "L0";
        let mut told: Vec<&Entry> = Vec::new();
        if is_stuck {
            // The record that it is stuck on, and the next ones.
            told.extend(newest(&named, RECORDS / 4));
            told.extend(self.beyond(&finding.detail, RECORDS - told.len()));
        } else {
            told.extend(newest(&named, RECORDS / 2));
            told.extend(newest(&others, RECORDS - told.len()));
        }
        let events = || told.iter().map(|line| line.line.at.event);
        let last = events().max().unwrap_or(u64::MAX);
        let within = (events().min().unwrap_or(0), last);
        told.extend(self.around(within, LIVES, |about| matches!(about, About::Lifecycle)));
        told.extend(self.around(within, MOVES, |about| matches!(about, About::Move)));
        told.extend(self.around(within, COMMITS, |about| matches!(about, About::Commit { .. })));
        if is_stuck {
            told.extend(self.refusals(finding.at_ms));
        }
        // Lines are stored in order of time, so their addresses sort them by time.
        told.sort_by_key(|line| std::ptr::from_ref::<Entry>(line));
        told.dedup_by(|a, b| std::ptr::eq(*a, *b));
        let is_named = |entry: &Entry| named.iter().any(|it| std::ptr::eq(*it, entry));
        told.into_iter().map(|entry| entry.told(is_named(entry))).collect()
    }

    /// Starts, stops, new leaders, rebalances and errors around a time.
    fn lines_around(&self, ms: i64) -> Vec<(Line, Part)> {
        let times = ms - AROUND_MS.0..=ms + AROUND_MS.1;
        let lines = self.entries.iter().filter(|line| times.contains(&line.line.at.ms()));
        let lines = lines.filter(|line| {
            matches!(
                line.about,
                About::Lifecycle | About::Leader | About::Move | About::Refusal { .. }
            )
        });
        lines.take(LIVES + MOVES).map(|entry| entry.told(false)).collect()
    }

    /// The lines about records that a finding names, and those about other records with the same
    /// keys.
    fn records(&self, detail: &str, key: Option<&Bytes>) -> (Vec<&Entry>, Vec<&Entry>) {
        let mut sought: BTreeSet<&Bytes> = key.into_iter().collect();
        let (mut named, mut others) = (Vec::new(), Vec::new());
        let mut passed = BTreeSet::new();
        for line in &self.entries {
            match &line.about {
                About::Record { words, keys } => {
                    let is_named = words.iter().any(|word| mentions(detail, word));
                    let quoted = |key: &&Bytes| key.len() > 1 && detail.contains(&quote(key));
                    sought.extend(keys.iter().filter(|key| is_named || quoted(key)));
                    if is_named {
                        named.push(line);
                    } else {
                        others.push((line, keys));
                    }
                }
                // The first commit past the offset that the finding names.
                About::Commit { past: Some((place, offset)) } => {
                    let at = number_after(detail, place);
                    if at.is_some_and(|at| at < *offset) && passed.insert(place) {
                        named.push(line);
                    }
                }
                About::Commit { past: None }
                | About::Lifecycle
                | About::Move
                | About::Leader
                | About::Refusal { .. } => {}
            }
        }
        let concerns = |keys: &[Bytes]| keys.iter().any(|key| sought.contains(key));
        others.retain(|(_, keys)| concerns(keys));
        (named, others.into_iter().map(|(line, _)| line).collect())
    }

    /// The latest line about each record after the offset that `detail` names, nearest first.
    fn beyond(&self, detail: &str, most: usize) -> Vec<&Entry> {
        let mut last: BTreeMap<i64, &Entry> = BTreeMap::new();
        for line in &self.entries {
            let About::Record { words, .. } = &line.about else { continue };
            for (place, offset) in words.iter().filter_map(|word| word.rsplit_once(' ')) {
                let at = number_after(detail, &format!("{place} "));
                if let Some(offset) = at.and_then(|at| offset.parse().ok().filter(|o| *o > at)) {
                    last.insert(offset, line);
                }
            }
        }
        last.into_values().take(most).collect()
    }

    /// The latest errors that clients got before a finding, each kind once. Of several in one event
    /// the first is kept: it is the cause.
    fn refusals(&self, found_ms: i64) -> Vec<&Entry> {
        let mut last: BTreeMap<&str, &Entry> = BTreeMap::new();
        for line in &self.entries {
            let About::Refusal { ms, what } = &line.about else { continue };
            let is_other =
                last.get(&**what).is_none_or(|before| before.line.at.event != line.line.at.event);
            if *ms >= found_ms - RECENT_MS && is_other {
                last.insert(what, line);
            }
        }
        let mut newest: Vec<&Entry> = last.into_values().collect();
        newest.sort_by_key(|line| Reverse(line.line.at.event));
        newest.truncate(REFUSALS);
        newest
    }

    /// Lines of one kind: the last few before a range of events, those within it, then those after
    /// it.
    fn around(
        &self,
        (first, last): (u64, u64),
        most: usize,
        is: impl Fn(&About) -> bool,
    ) -> Vec<&Entry> {
        const LED: usize = 3;
        let lines: Vec<&Entry> = self.entries.iter().filter(|line| is(&line.about)).collect();
        let from = lines.partition_point(|line| line.line.at.event < first).saturating_sub(LED);
        let to = lines.partition_point(|line| line.line.at.event <= last);
        let between = newest(&lines[from..to], most);
        let after = lines[to..].iter().take(most - between.len());
        between.iter().chain(after).copied().collect()
    }
}

/// The last lines, `most` at most.
fn newest<'l, 's>(lines: &'s [&'l Entry], most: usize) -> &'s [&'l Entry] {
    &lines[lines.len().saturating_sub(most)..]
}

/// The number that follows a word in a text.
fn number_after(text: &str, word: &str) -> Option<i64> {
    let (_, rest) = text.split_once(word)?;
    let digits = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
    rest[..digits].parse().ok()
}

/// Bytes as quoted text, cut if they are long.
fn quote(bytes: &Bytes) -> String {
    const LONGEST: usize = 60;
    let text = format!("{bytes:?}");
    let text = text.strip_prefix('b').unwrap_or(&text);
    if text.len() <= LONGEST {
        return text.to_owned();
    }
    // `Bytes` prints only ASCII, so that the cut is never inside a character.
    format!("{}..\" ({} bytes)", &text[..LONGEST], bytes.len())
}

fn text_of(bytes: Option<&Bytes>) -> String {
    let text =
        |bytes: &Bytes| RecordId::of(bytes).map_or_else(|| quote(bytes), |id| id.to_string());
    bytes.map_or("none".into(), text)
}

fn worked(note: &WorkedNote) -> String {
    let WorkedNote { topic, partition, offset, key, attempt, emitted, again_after, .. } = note;
    let mut text =
        format!("works on {topic}-{partition} offset {offset} ({})", text_of(key.as_ref()));
    if *attempt > 1 {
        let _ = write!(text, " for the {attempt}. time");
    }
    let sent = |record: &SendRecord| {
        let (key, value) = (record.key.as_ref(), record.value.as_ref());
        format!("{} {} = {}", record.topic, text_of(key), text_of(value))
    };
    match (again_after, &emitted[..]) {
        (Some(delay), _) => {
            let _ = write!(text, ": again in {delay:?}");
        }
        (None, []) => text.push_str(": emits nothing"),
        (None, emitted) => {
            let all: Vec<String> = emitted.iter().map(sent).collect();
            let _ = write!(text, ": emits {}", all.join(", "));
        }
    }
    text
}

/// `balance:account-0 +100 (is 300)`
fn changes(changes: &[AppliedChange]) -> String {
    let one = |AppliedChange { key, delta, balance }: &AppliedChange| {
        format!("{key} {delta:+} (is {balance})")
    };
    changes.iter().map(one).collect::<Vec<String>>().join(", ")
}

fn unsent(note: &UnsentNote) -> String {
    let UnsentNote { topic, partition, offset, to, outcome } = note;
    let why = why(outcome);
    format!("cannot send to {to} what it emits for {topic}-{partition} offset {offset}: {why}")
}

fn why(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Failed(error) | Outcome::Unknown(error) => error.to_string(),
        Outcome::Done
        | Outcome::Sent { .. }
        | Outcome::Polled(_)
        | Outcome::Rebalanced(_)
        | Outcome::Committed(_)
        | Outcome::Answered(_) => format!("{outcome:?}"),
    }
}

fn about(note: &WorkedNote) -> About {
    let WorkedNote { topic, partition, offset, key, emitted, .. } = note;
    let keys = key.iter().chain(emitted.iter().filter_map(|record| record.key.as_ref()));
    let words = vec![format!("{topic}-{partition} offset {offset}")];
    About::Record { words, keys: keys.cloned().collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(event: u64, about: About) -> Entry {
        let line = Line {
            at: Moment { event, ..Moment::START },
            who: String::new(),
            what: event.to_string(),
            fault: None,
        };
        Entry { line, about }
    }

    fn words(lines: &[String]) -> String {
        lines.iter().filter_map(|line| line.rsplit(' ').next()).collect::<Vec<&str>>().join(" ")
    }

    fn work(offset: u64, key: &'static str) -> About {
        About::Record { words: vec![format!("in-0 offset {offset}")], keys: vec![key.into()] }
    }

    fn finding(detail: &str) -> Finding {
        Finding {
            code: "U1".into(),
            name: String::new(),
            claim: String::new(),
            at_ms: 0,
            event: 90,
            detail: detail.into(),
        }
    }

    #[test]
    fn a_story_is_of_what_a_finding_names_and_of_whoever_was_about() {
        let past = |offset| About::Commit { past: Some(("in-0 offset ".into(), offset)) };
        let lines = vec![
            entry(1, About::Lifecycle),
            entry(2, About::Move),
            entry(10, work(1, "other")),
            entry(20, work(2, "seat 2")),
            entry(21, past(2)),
            entry(22, past(3)),
            entry(23, past(4)),
            entry(30, About::Lifecycle),
            entry(40, work(12, "other")),
            entry(50, work(13, "seat 2")),
        ];
        let story = Story { groups: Vec::new(), entries: lines };
        let lines_about =
            |detail: &str, key: Option<&Bytes>| words(&story.lines_about(&finding(detail), key));
        let all = "1 2 20 21 22 23 30 50";
        assert_eq!(lines_about("in-0 offset 2 was dropped", None), all);
        assert_eq!(lines_about("b\"seat 2\" was sold", None), all);
        assert_eq!(lines_about("twice", Some(&"seat 2".into())), all);
        assert_eq!(
            lines_about("in-0 offset 3 was dropped", None),
            "1 2 21 22 23 30",
            "it was never given"
        );
    }

    #[test]
    fn what_makes_no_progress_is_told_with_what_it_was_refused_last() {
        let refusal = |ms, what: &str| About::Refusal { ms, what: what.into() };
        let lines = vec![
            entry(10, refusal(69_999, "long ago")),
            entry(20, work(3, "k")),
            entry(21, work(2, "k")),
            entry(22, work(4, "other")),
            entry(23, work(4, "other")),
            entry(30, refusal(80_000, "too large")),
            entry(40, refusal(90_000, "moved")),
            entry(50, refusal(99_000, "too large")),
        ];
        let story = Story { groups: Vec::new(), entries: lines };
        let lines_about = |code: &str| {
            let detail = "group g of the app has come to in-0 offset 3 and no further";
            story.lines_about(
                &Finding { code: code.into(), at_ms: 100_000, ..finding(detail) },
                None,
            )
        };
        assert_eq!(words(&lines_about("L0")), "20 23 40 50");
        assert_eq!(words(&lines_about("U1")), "20 21");
    }

    #[test]
    fn a_broken_claim_is_told_with_who_went_and_led_around_it() {
        let at = |event, ms, about| {
            let Entry { line, about } = entry(event, about);
            let time = line.at.time + seedlog::time::Duration::from_millis(ms);
            Entry { line: Line { at: Moment { event, time }, ..line }, about }
        };
        let lines = vec![
            at(1, 1_000, About::Lifecycle),
            at(2, 48_000, About::Lifecycle),
            at(3, 50_000, About::Leader),
            at(4, 50_001, work(1, "k")),
            at(5, 60_000, About::Move),
            at(6, 60_001, About::Leader),
        ];
        let story = Story { groups: Vec::new(), entries: lines };
        let found = Finding { code: "S2".into(), at_ms: 50_000, ..finding("5 records are gone") };
        assert_eq!(words(&story.lines_about(&found, None)), "2 3 5");
    }

    #[test]
    fn a_story_is_short() {
        let lines = (0..1_000).flat_map(|event| {
            [work(event, "k"), About::Lifecycle, About::Move, About::Commit { past: None }]
                .map(|about| entry(event, about))
        });
        let story = Story { groups: Vec::new(), entries: lines.collect() };
        let told = story.lines_about(&finding("in-0 offset 7"), Some(&"k".into()));
        assert_eq!(told.len(), RECORDS + LIVES + MOVES + COMMITS);
        assert!(mentions(&words(&told), "7"), "{told:?}");
    }
}
