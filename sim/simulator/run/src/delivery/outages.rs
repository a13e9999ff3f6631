//! Tracks when processes were unavailable. The delivery report names these outages as causes.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::Arc;

use seedlog::collections::CompactSort as _;
use seedlog::time::{Duration, Instant};
use seedlog_world::{Lifecycle, ProcessId};

use super::{Period, push_bounded};

/// Why a process was unavailable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutageCause {
    Crashed,
    PowerLost,
    Stopped,
    Paused,
    CutOff,
    Wiped,
}

impl OutageCause {
    /// Returns the kind of outage that a lifecycle change starts, if any.
    #[must_use]
    pub const fn of(change: Lifecycle) -> Option<Self> {
        match change {
            Lifecycle::Crashed => Some(OutageCause::Crashed),
            Lifecycle::PowerLost => Some(OutageCause::PowerLost),
            Lifecycle::Halted => Some(OutageCause::Stopped),
            Lifecycle::Paused => Some(OutageCause::Paused),
            Lifecycle::Wiped => Some(OutageCause::Wiped),
            Lifecycle::Started | Lifecycle::Resumed => None,
        }
    }

    /// Returns the verb phrase that follows the process name.
    const fn words(self, has_ephemeral_storage: bool) -> &'static str {
        match self {
            OutageCause::Crashed => "crashed",
            OutageCause::PowerLost => "lost power",
            OutageCause::Stopped => "was stopped",
            OutageCause::Paused => "was paused",
            OutageCause::Wiped if has_ephemeral_storage => "lost its ephemeral storage",
            OutageCause::Wiped => "lost its disk",
            OutageCause::CutOff => "was partitioned from the network",
        }
    }
}

/// One outage of a process.
#[derive(Clone, Debug)]
pub struct Outage {
    pub process: ProcessId,
    name: Arc<str>,
    pub cause: OutageCause,
    /// The cause as a verb phrase.
    words: &'static str,
    pub from: Instant,
    /// `None` while the outage lasts.
    pub to: Option<Instant>,
}

impl Outage {
    /// Returns whether the outage lasts at any time in the interval.
    fn overlaps(&self, period: Period) -> bool {
        self.from <= period.to && self.to.is_none_or(|end| end > period.from)
    }

    /// Returns how much of the outage overlaps the interval.
    #[must_use]
    pub fn within(&self, period: Period) -> Duration {
        period.overlap(self.from, self.to)
    }

    /// Describes the outage, such as `b2 lost power at 12.3 s`.
    #[must_use]
    pub fn describe(&self) -> String {
        format!("{} {} at {}", self.name, self.words, super::at(self.from))
    }
}

/// Describes several outages.
pub fn describe_all(outages: &[&Outage]) -> String {
    let reported: Vec<String> = outages.iter().map(|outage| outage.describe()).collect();
    reported.join(", ")
}

/// The most recent outages, in order of their start.
#[derive(Clone, Debug)]
pub struct Outages {
    recent: VecDeque<Outage>,
    has_ephemeral_storage: bool,
}

const MAX_OUTAGES: usize = 1 << 12;

/// An outage that starts within this time of the start of a wait counts as its cause.
const CAUSE_WINDOW: Duration = Duration::from_secs(1);

impl Outages {
    pub const fn new(has_ephemeral_storage: bool) -> Self {
        Outages { recent: VecDeque::new(), has_ephemeral_storage }
    }

    pub fn begin(&mut self, process: ProcessId, name: &Arc<str>, cause: OutageCause, now: Instant) {
        // A process crashes in order to have its disk wiped.
        self.recent.pop_back_if(|last| {
            cause == OutageCause::Wiped && (last.process, last.from) == (process, now)
        });
        let words = cause.words(self.has_ephemeral_storage);
        let outage = Outage { process, name: Arc::clone(name), cause, words, from: now, to: None };
        push_bounded(&mut self.recent, outage, MAX_OUTAGES);
    }

    /// Ends a process's network isolation if `was_cut_off` is set, and its other outages otherwise.
    pub fn end(&mut self, process: ProcessId, was_cut_off: bool, now: Instant) {
        for outage in self.recent.iter_mut().rev().filter(|outage| outage.process == process) {
            if outage.to.is_none() && (outage.cause == OutageCause::CutOff) == was_cut_off {
                outage.to = Some(now);
            }
        }
    }

    /// Ends all network isolations.
    pub fn end_isolations(&mut self, now: Instant) {
        for outage in &mut self.recent {
            if outage.cause == OutageCause::CutOff && outage.to.is_none() {
                outage.to = Some(now);
            }
        }
    }

    /// Returns the outage that overlaps the interval most, among the processes that `accept`
    /// selects.
    pub fn during(&self, period: Period, accept: impl Fn(ProcessId) -> bool) -> Option<&Outage> {
        let matching = self.recent.iter().filter(|it| it.overlaps(period) && accept(it.process));
        matching.max_by_key(|outage| outage.within(period))
    }

    /// Returns up to three outages that explain a wait, in order of their start. Prefers outages
    /// that started with the wait over those that only cover at least an eighth of it.
    pub fn all_during(&self, during: Period, accept: impl Fn(ProcessId) -> bool) -> Vec<&Outage> {
        let min = during.length() / 8;
        let begins = |outage: &Outage| {
            outage.from <= during.from + CAUSE_WINDOW && outage.from + CAUSE_WINDOW >= during.from
        };
        let counts = |outage: &&Outage| {
            accept(outage.process) && (begins(outage) || outage.within(during) >= min)
        };
        let mut found: Vec<&Outage> = self.recent.iter().filter(counts).collect();
        found.compact_sort_by_key(|outage| Reverse((begins(outage), outage.within(during))));
        found.truncate(3);
        found.compact_sort_by_key(|outage| outage.from);
        found
    }

    /// Returns the longest outage of the named process that covers at least a quarter of the
    /// interval.
    pub fn of(&self, name: &str, during: Period) -> Option<&Outage> {
        let min = during.length() / 4;
        let matching =
            self.recent.iter().filter(|it| *it.name == *name && it.within(during) >= min);
        matching.max_by_key(|outage| outage.within(during))
    }

    /// Counts how often the selected processes crashed, lost power or were stopped during the
    /// interval or just before it.
    pub fn count_stops(&self, during: Period, accept: impl Fn(ProcessId) -> bool) -> usize {
        let counts = |outage: &&Outage| {
            let in_time = outage.from + CAUSE_WINDOW >= during.from && outage.from <= during.to;
            let is_end = !matches!(outage.cause, OutageCause::Paused | OutageCause::CutOff);
            in_time && is_end && accept(outage.process)
        };
        self.recent.iter().filter(counts).count()
    }

    /// Returns up to three power losses and wipes of the selected processes at or after `from`.
    pub fn data_losses(&self, from: Instant, accept: impl Fn(ProcessId) -> bool) -> Vec<&Outage> {
        let loses = |it: &&Outage| matches!(it.cause, OutageCause::PowerLost | OutageCause::Wiped);
        let losses = self.recent.iter().filter(loses);
        losses.filter(|it| it.from >= from && accept(it.process)).take(3).collect()
    }

    /// Returns the first outage of a process that overlaps the interval.
    pub fn first(&self, period: Period, process: ProcessId) -> Option<&Outage> {
        self.recent.iter().find(|outage| outage.process == process && outage.overlaps(period))
    }

    /// Returns the last outage of a process that started at or before `now`.
    pub fn before(&self, now: Instant, process: ProcessId) -> Option<&Outage> {
        self.recent.iter().rev().find(|outage| outage.process == process && outage.from <= now)
    }
}
