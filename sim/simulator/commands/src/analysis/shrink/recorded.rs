//! Shrinks a recorded run by removing decisions for as long as it has the same failure.

use std::sync::{Arc, Mutex, MutexGuard};

use seedlog::time::{Duration, Instant};

use super::draft::unmatched_ends;
use super::effort::Effort;
use super::failure::Failure;
use super::parts::{Kind, Part, ended_delay, only, parts};
use super::search::remove_parts;
use crate::analysis::execute;
use crate::analysis::parallel::until;
use crate::cluster::Cluster;
use crate::run::{Recording, Run};
use crate::scenario::script::{Action, MessageHold, ProcessAct};
use crate::world::{Chance, DecisionId, Subject};

/// The maximum number of delay seeds that `fix_delays` tries, and the maximum total of their
/// events.
const DELAYS: (u64, u64) = (200, 1_000_000);
/// The approximate event budget of one pass. It determines how many parts are removed at a time.
const EVENTS_PER_PASS: u64 = 1_000_000;
/// With at most this many message faults left, each is converted to a script action if possible.
const FEW_MESSAGES: usize = 12;
/// The number of forks that are kept of one run, and the fewest events between two of them.
const FORKS: (u64, u64) = (12, 1_000);
/// How long before the end of a delay the records that it puts at risk are sent.
const AT_RISK: Duration = Duration::from_millis(500);
const NANOSECOND: Duration = Duration::from_nanos(1);

/// Returns the smallest subset of a recorded run that was found to reproduce the violation.
pub fn smallest(whole: &Recording, failure: &Failure, effort: &Effort) -> Recording {
    let has_defect = whole.scenario().is_ok_and(|it| it.defects.iter().next().is_some());
    let is_robust = !has_defect && fails_with_other_delays(whole, failure, effort);
    let small = whole.clone();
    let cluster = whole.cluster();
    let forks = Mutex::default();
    let mut shrinker = Shrinker { small, cluster, failure, effort, is_robust, forks };
    shrinker.keep_records_at_risk();
    shrinker.fix_delays();
    if shrinker.small.delays.is_none() {
        // This run provides the first forks.
        shrinker.reproduces(shrinker.small.clone());
    }
    let mut before = usize::MAX;
    // Removing operations can make faults unnecessary, and vice versa.
    while parts(&shrinker.small).len() < before - before / 10 && !effort.is_spent() {
        before = parts(&shrinker.small).len();
        for kind in Kind::ALL {
            shrinker.remove_parts(kind, true);
            shrinker.remove_parts(kind, false);
            if kind == Kind::Message {
                shrinker.hold_messages();
            }
        }
    }
    shrinker.small
}

/// Returns whether a run also has the failure with two other sets of delays. If it does not, the
/// failure depends on a race.
pub fn fails_with_other_delays(recording: &Recording, failure: &Failure, effort: &Effort) -> bool {
    (1..=2).all(|delays| {
        let run = Run::replaying(recording.clone(), Some(delays));
        run.is_ok_and(|mut run| effort.reproduces(&mut run, failure, |_| true))
    })
}

struct Shrinker<'a> {
    small: Recording,
    cluster: Cluster,
    failure: &'a Failure,
    effort: &'a Effort,
    /// Whether the run must keep failing with other delays. This stops the search from replacing
    /// the faults that caused the failure with a rare race.
    is_robust: bool,
    /// Forks of the last run that had the failure, oldest first. An attempt starts from the last
    /// fork before its first removal.
    forks: Mutex<Vec<Run>>,
}

impl Shrinker<'_> {
    /// Tries to remove all sends that are far from the delays of an aimed run. That makes every
    /// later attempt several times shorter.
    fn keep_records_at_risk(&mut self) {
        let decisions = &self.small.decisions;
        let ends = decisions.iter().filter(|(_, action)| ended_delay(action).is_some());
        let ends: Vec<Instant> = ends.map(|(at, _)| *at).collect();
        let mut kept = parts(&self.small);
        kept.retain(|part| {
            let Part::Decision(index) = part else { return true };
            let (at, action) = &decisions[*index];
            !matches!(action, Action::Send(..))
                || ends.iter().any(|end| (*at..*at + AT_RISK).contains(end))
        });
        let smaller = only(&self.small, &self.cluster, &kept);
        if !ends.is_empty() && self.reproduces(smaller.clone()) {
            self.small = smaller;
        }
    }

    /// Searches for a seed of time-based delays with which the run also fails. Many failures depend
    /// on milliseconds, and with normal delays, removing one message changes all later delays.
    fn fix_delays(&mut self) {
        if self.small.delays.is_some() {
            return;
        }
        let seeds: Vec<u64> = (0..DELAYS.0.min(DELAYS.1 / self.small.events.max(1))).collect();
        let with = |at: usize| {
            let delays = Some(seeds[at]);
            self.reproduces(Recording { delays, ..self.small.clone() }).then_some(seeds[at])
        };
        self.small.delays =
            until(self.effort.threads, seeds.len(), with, Option::is_some).pop().flatten();
    }

    fn remove_parts(&mut self, kind: Kind, by_family: bool) {
        let small = &self.small;
        let (mut of_kind, others): (Vec<Part>, Vec<Part>) =
            parts(small).iter().partition(|part| part.kind(small) == kind);
        self.effort.set_status(format!("{} decisions remain", of_kind.len() + others.len()));
        let mut groups: Vec<Vec<Part>> = if by_family {
            of_kind.sort_by_cached_key(|part| part.family(small));
            of_kind.chunk_by(|a, b| a.family(small) == b.family(small)).map(<[_]>::to_vec).collect()
        } else {
            let max = usize::try_from(EVENTS_PER_PASS / small.events.max(1)).unwrap_or(0).max(8);
            of_kind.chunks(of_kind.len().div_ceil(max).max(1)).map(<[_]>::to_vec).collect()
        };
        let with = |some: &[Part]| only(small, &self.cluster, &[some, &others].concat());
        remove_parts(self.effort.threads, &mut groups, |some| {
            !self.effort.is_spent() && self.reproduces(with(some))
        });
        self.small = with(&groups.concat());
        self.cut_tail();
    }

    /// Removes the decisions after the violation.
    fn cut_tail(&mut self) {
        let mut run = replay(self.small.clone());
        if self.effort.reproduces(&mut run, self.failure, |_| true) {
            self.small.decisions.retain(|(at, _)| *at <= run.world.now());
            self.small.events = run.world.events();
        }
    }

    /// Converts message faults to actions. A message fault is identified by the message's number,
    /// so nothing before it can be removed. An action is identified by its time, and a script can
    /// express it.
    fn hold_messages(&mut self) {
        let all = self.small.chances.keys().filter(|it| matches!(it.subject, Subject::Message(..)));
        let mut waiting: Vec<DecisionId> = all.copied().collect();
        if waiting.is_empty() || waiting.len() > FEW_MESSAGES {
            return;
        }
        let mut seen = Vec::new();
        let _ = execute::advance(&mut replay(self.small.clone()), |run| {
            let now = waiting.extract_if(.., |id| run.world.has_met(*id));
            seen.extend(now.map(|id| (id, run.world.now())));
            !waiting.is_empty()
        });
        // Go backwards, because a held message no longer has a number.
        for (id, at) in seen.into_iter().rev() {
            if let Some(held) = self.held(id, at).filter(|held| self.reproduces(held.clone())) {
                self.small = held;
            }
        }
    }

    /// Returns the recording with a message fault replaced by a hold at time `at`, or `None` if no
    /// hold has the same effect.
    fn held(&self, id: DecisionId, at: Instant) -> Option<Recording> {
        let mut held = self.small.clone();
        let chance = Arc::make_mut(&mut held.chances).remove(&id)?;
        let (Subject::Message(from, to, api, kind), Chance::MessageFaults(faults)) =
            (id.subject, chance)
        else {
            return None;
        };
        let name = format!("{}{}", api.name().to_lowercase(), id.number);
        let from = self.cluster.only(from);
        let to = self.cluster.only(to);
        let later = at + Duration::from_nanos(faults.late) + NANOSECOND;
        if faults.copy_after.is_some() {
            return None;
        } else if faults.resets {
            held.decisions.push((later, Action::Process(ProcessAct::Reset, to.clone())));
        } else if faults.late > 0 {
            held.decisions.push((later, Action::Release(name.clone(), 0)));
        }
        let in_order = faults.breaks.is_some() || (faults.is_delayed && !faults.is_loose);
        let hold = MessageHold { name, api: Some(api), kind, from, to, nth: 1, count: 1, in_order };
        held.decisions.push((Instant::from_nanos(at.as_nanos() - 1), Action::Hold(hold)));
        held.decisions.sort_by_key(|(at, _)| *at);
        Some(held)
    }

    fn reproduces(&self, recording: Recording) -> bool {
        let unmatched = |of: &Recording| {
            let acts = of.decisions.iter().filter(|(_, act)| matches!(act, Action::Transact(..)));
            unmatched_ends(&acts.map(|(_, act)| act.to_string()).collect::<Vec<String>>())
        };
        if unmatched(&recording) > unmatched(&self.small) {
            return false;
        }
        // A violation much later than the original one would be a different failure.
        let found = Duration::from_millis(self.failure.finding.at_ms.unsigned_abs());
        let end = Instant::ZERO + found + Duration::from_secs(5);
        let fork = self.forks().iter().rev().find_map(|fork| fork.continued_with(&recording));
        let mut run = fork.unwrap_or_else(|| replay(recording.clone()));
        let first = run.world.events();
        let interval = (self.small.events / FORKS.0).max(FORKS.1);
        let mut forks = Vec::new();
        let mut next = first + interval;
        let fails = self.effort.reproduces(&mut run, self.failure, |run| {
            if run.world.events() >= next {
                forks.push(run.clone());
                next += interval;
            }
            run.world.now() < end
        });
        let fails = fails
            && (!self.is_robust || fails_with_other_delays(&recording, self.failure, self.effort));
        if fails {
            let mut kept = self.forks();
            kept.retain(|fork| fork.world.events() <= first);
            kept.append(&mut forks);
        }
        fails
    }

    fn forks(&self) -> MutexGuard<'_, Vec<Run>> {
        self.forks.lock().expect("the lock is not poisoned")
    }
}

/// Creates a run that replays a recording.
///
/// # Panics
/// Panics if the recorded scenario cannot be parsed.
pub fn replay(recording: Recording) -> Run {
    Run::replaying(recording, None).expect("the scenario was parsed before")
}
