//! The decisions of a run, as they are recorded and carried out again.
//!
//! Each fault and each workload operation is a script action with its time; random choices about
//! single messages, disks and records are kept by the world. A replay uses both instead of drawing
//! them, so it reproduces a failure even after the seed has come to mean another run.

use std::sync::Arc;

use seedlog::ids::TopicName;
use seedlog::time::Instant;
use seedlog_sim_cluster::scenario::script::{Action, NodeExpr, Role, Who};

use super::Recording;

/// What was decided so far, or what is to be carried out.
#[derive(Clone, Debug, Default)]
pub struct Decisions {
    /// None: not recorded.
    log: Option<Vec<(Instant, Action)>>,
    replay: Option<Arc<Recording>>,
    next: usize,
}

impl Decisions {
    #[must_use]
    pub fn is_replaying(&self) -> bool {
        self.replay.is_some()
    }

    /// Whether the time of the last recorded decision is past. At that very time the timer that
    /// made it fires once more.
    pub(super) fn have_ended(&self, now: Instant) -> bool {
        let last = self.replay.as_ref().and_then(|recording| recording.decisions.last());
        last.is_none_or(|(at, _)| *at < now)
    }

    /// The recorded decisions that are still to be carried out.
    pub(super) fn left(&self) -> impl Iterator<Item = &Action> {
        let recorded = self.replay.iter().flat_map(|recording| &recording.decisions[self.next..]);
        recorded.map(|(_, action)| action)
    }

    /// What was recorded.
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
            let number = u32::try_from(producer + 1).expect("few producers");
            let node = NodeExpr::Who(Who { role: Role::Producer, number });
            self.note(at, &Action::Send(node, topic.clone(), None, 1));
        }
    }

    /// Starts to record.
    pub(super) fn record(&mut self) {
        self.log = Some(Vec::new());
    }

    /// Carries out that recording's decisions from now on.
    pub(super) fn replay(&mut self, recording: Recording) {
        self.replay = Some(Arc::new(recording));
    }

    /// The next recorded decision whose time has come.
    pub(super) fn due(&self, now: Instant) -> Option<Action> {
        let (at, action) = self.replay.as_ref()?.decisions.get(self.next)?;
        (*at <= now).then(|| action.clone())
    }

    /// Goes on to the decision after the one that was due.
    pub(super) fn advance(&mut self) {
        self.next += 1;
    }

    /// How many recorded decisions have been carried out.
    pub(super) fn replayed(&self) -> u64 {
        u64::try_from(self.next).expect("a count fits")
    }
}
