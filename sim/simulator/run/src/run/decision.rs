//! Records and replays the decisions of a run.
//!
//! Each fault and each workload operation is a script action with a time. The world records the
//! random outcomes for single messages, disks and records. A replay uses both instead of drawing
//! new ones, so it reproduces a failure even after a code change has altered what the seed
//! generates.

use std::sync::Arc;

use seedlog::ids::TopicName;
use seedlog::time::Instant;
use seedlog_cluster::scenario::script::{Action, NodeExpr, ProcessName, Role};

use super::Recording;

/// The decisions recorded so far, or the decisions to replay.
#[derive(Clone, Debug, Default)]
pub struct Decisions {
    /// `None` if the run is not being recorded.
    log: Option<Vec<(Instant, Action)>>,
    replay: Option<Arc<Recording>>,
    next: usize,
}

impl Decisions {
    #[must_use]
    pub fn is_replaying(&self) -> bool {
        self.replay.is_some()
    }

    /// Returns whether `now` is strictly after the last recorded decision. At the time of that
    /// decision, the timer that made it still fires.
    pub(super) fn is_exhausted(&self, now: Instant) -> bool {
        let last = self.replay.as_ref().and_then(|recording| recording.decisions.last());
        last.is_none_or(|(at, _)| *at < now)
    }

    /// Returns the recorded decisions that have not been replayed yet.
    pub(super) fn left(&self) -> impl Iterator<Item = &Action> {
        let recorded = self.replay.iter().flat_map(|recording| &recording.decisions[self.next..]);
        recorded.map(|(_, action)| action)
    }

    /// Returns the decisions recorded so far.
    #[must_use]
    pub fn log(&self) -> &[(Instant, Action)] {
        self.log.as_deref().unwrap_or(&[])
    }

    pub(super) fn note(&mut self, at: Instant, action: &Action) {
        if let Some(log) = &mut self.log {
            log.push((at, action.clone()));
        }
    }

    pub(super) fn note_send(&mut self, at: Instant, producer: usize, topic: &TopicName) {
        if self.log.is_some() {
            let number = u32::try_from(producer + 1).expect("the producer number fits u32");
            let node = NodeExpr::Who(ProcessName { role: Role::Producer, number });
            self.note(at, &Action::Send(node, topic.clone(), None, 1));
        }
    }

    /// Starts recording.
    pub(super) fn record(&mut self) {
        self.log = Some(Vec::new());
    }

    /// Starts replaying a recording.
    pub(super) fn replay(&mut self, recording: Recording) {
        self.replay = Some(Arc::new(recording));
    }

    /// Returns whether `other` differs from the replayed recording only by omitting decisions after
    /// the next one. Random outcomes are not compared.
    pub(super) fn may_continue_with(&self, other: &Recording) -> bool {
        let Some(replay) = &self.replay else { return false };
        let mut later = replay.decisions.iter().skip(self.next);
        (replay.seed, replay.delays, &replay.text, &replay.overrides, &replay.drawn)
            == (other.seed, other.delays, &other.text, &other.overrides, &other.drawn)
            && self.next < replay.decisions.len()
            && replay.decisions.get(..=self.next) == other.decisions.get(..=self.next)
            && other.decisions[self.next..].iter().all(|one| later.any(|it| it == one))
    }

    /// Returns the next recorded decision if it is due.
    pub(super) fn next_action(&self, now: Instant) -> Option<Action> {
        let (at, action) = self.replay.as_ref()?.decisions.get(self.next)?;
        (*at <= now).then(|| action.clone())
    }

    /// Advances to the next recorded decision.
    pub(super) fn advance(&mut self) {
        self.next += 1;
    }

    /// Returns the number of decisions replayed so far.
    pub(super) fn replayed(&self) -> u64 {
        u64::try_from(self.next).expect("a count fits")
    }
}
