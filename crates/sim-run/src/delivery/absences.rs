//! Tracks when processes were unavailable. The delivery report names these outages as causes.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::Arc;

use seedlog::time::{Duration, Instant};
use seedlog_sim_world::{Lifecycle, ProcessId};

use super::{Period, push_bounded};

/// Why a process was unavailable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AbsenceCause {
    Crashed,
    PowerLost,
    Stopped,
    Paused,
    CutOff,
    Wiped,
}

impl AbsenceCause {
    /// Returns the kind of outage that a lifecycle change starts, if any.
    #[must_use]
    pub const fn of(change: Lifecycle) -> Option<Self> {
        match change {
            Lifecycle::Crashed => Some(AbsenceCause::Crashed),
            Lifecycle::PowerLost => Some(AbsenceCause::PowerLost),
            Lifecycle::Halted => Some(AbsenceCause::Stopped),
            Lifecycle::Paused => Some(AbsenceCause::Paused),
            Lifecycle::Wiped => Some(AbsenceCause::Wiped),
            Lifecycle::Started | Lifecycle::Resumed => None,
        }
    }

    /// Returns the verb phrase that follows the process name.
    pub(super) const fn words(self) -> &'static str {
        match self {
            AbsenceCause::Crashed => "crashed",
            AbsenceCause::PowerLost => "lost power",
            AbsenceCause::Stopped => "was stopped",
            AbsenceCause::Paused => "was paused",
            AbsenceCause::Wiped => "lost its disk",
            AbsenceCause::CutOff => "was partitioned from the network",
        }
    }
}

/// One outage of a process.
#[derive(Clone, Debug)]
pub struct Absence {
    pub process: ProcessId,
    name: Arc<str>,
    pub how: AbsenceCause,
    pub from: Instant,
    /// `None` while the outage lasts.
    pub to: Option<Instant>,
}

impl Absence {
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
        format!("{} {} at {}", self.name, self.how.words(), super::at(self.from))
    }
}

/// Describes several outages.
pub fn describe_all(outages: &[&Absence]) -> String {
    let reported: Vec<String> = outages.iter().map(|absence| absence.describe()).collect();
    reported.join(", ")
}

/// The most recent outages, in order of their start.
#[derive(Clone, Debug, Default)]
pub struct Absences(VecDeque<Absence>);

const REMEMBERED: usize = 1 << 12;

/// An outage that starts within this time of the start of a wait counts as its cause.
const MOMENT: Duration = Duration::from_secs(1);

impl Absences {
    pub fn begins(&mut self, process: ProcessId, name: &Arc<str>, how: AbsenceCause, now: Instant) {
        // A process crashes in order to have its disk wiped.
        self.0.pop_back_if(|last| {
            how == AbsenceCause::Wiped && (last.process, last.from) == (process, now)
        });
        let absence = Absence { process, name: Arc::clone(name), how, from: now, to: None };
        push_bounded(&mut self.0, absence, REMEMBERED);
    }

    /// Ends a process's network isolation if `was_cut_off` is set, and its other outages otherwise.
    pub fn ends(&mut self, process: ProcessId, was_cut_off: bool, now: Instant) {
        for absence in self.0.iter_mut().rev().filter(|absence| absence.process == process) {
            if absence.to.is_none() && (absence.how == AbsenceCause::CutOff) == was_cut_off {
                absence.to = Some(now);
            }
        }
    }

    /// Ends all network isolations.
    pub fn all_connected(&mut self, now: Instant) {
        for absence in &mut self.0 {
            if absence.how == AbsenceCause::CutOff && absence.to.is_none() {
                absence.to = Some(now);
            }
        }
    }

    /// Returns the outage that overlaps the interval most, among the processes that `accept`
    /// selects.
    pub fn during(&self, period: Period, accept: impl Fn(ProcessId) -> bool) -> Option<&Absence> {
        let matching = self.0.iter().filter(|it| it.overlaps(period) && accept(it.process));
        matching.max_by_key(|absence| absence.within(period))
    }

    /// Returns up to three outages that explain a wait, in order of their start. Prefers outages
    /// that started with the wait over those that only cover at least an eighth of it.
    pub fn all_during(&self, during: Period, accept: impl Fn(ProcessId) -> bool) -> Vec<&Absence> {
        let least = during.length() / 8;
        let begins = |absence: &Absence| {
            absence.from <= during.from + MOMENT && absence.from + MOMENT >= during.from
        };
        let counts = |absence: &&Absence| {
            accept(absence.process) && (begins(absence) || absence.within(during) >= least)
        };
        let mut found: Vec<&Absence> = self.0.iter().filter(counts).collect();
        found.sort_by_key(|absence| Reverse((begins(absence), absence.within(during))));
        found.truncate(3);
        found.sort_by_key(|absence| absence.from);
        found
    }

    /// Returns the longest outage of the named process that covers at least a quarter of the
    /// interval.
    pub fn of(&self, name: &str, during: Period) -> Option<&Absence> {
        let least = during.length() / 4;
        let mine = self.0.iter().filter(|it| *it.name == *name && it.within(during) >= least);
        mine.max_by_key(|absence| absence.within(during))
    }

    /// Counts how often the selected processes crashed, lost power or were stopped during the
    /// interval or just before it.
    pub fn ended(&self, during: Period, accept: impl Fn(ProcessId) -> bool) -> usize {
        let counts = |absence: &&Absence| {
            let in_time = absence.from + MOMENT >= during.from && absence.from <= during.to;
            let is_end = !matches!(absence.how, AbsenceCause::Paused | AbsenceCause::CutOff);
            in_time && is_end && accept(absence.process)
        };
        self.0.iter().filter(counts).count()
    }

    /// Returns up to three power losses and wipes of the selected processes at or after `from`.
    pub fn data_losses(&self, from: Instant, accept: impl Fn(ProcessId) -> bool) -> Vec<&Absence> {
        let loses = |it: &&Absence| matches!(it.how, AbsenceCause::PowerLost | AbsenceCause::Wiped);
        let losses = self.0.iter().filter(loses);
        losses.filter(|it| it.from >= from && accept(it.process)).take(3).collect()
    }

    /// Returns the first outage of a process that overlaps the interval.
    pub fn first(&self, period: Period, process: ProcessId) -> Option<&Absence> {
        self.0.iter().find(|absence| absence.process == process && absence.overlaps(period))
    }

    /// Returns the last outage of a process that started at or before `now`.
    pub fn before(&self, now: Instant, process: ProcessId) -> Option<&Absence> {
        self.0.iter().rev().find(|absence| absence.process == process && absence.from <= now)
    }
}
