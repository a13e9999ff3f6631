//! Invariants that users write.

use std::fmt;
use std::sync::Arc;

use seedlog::event::Event;
use seedlog::time::Instant;

use super::super::tally::{Check, Tally};
use super::Visible;
use crate::panics::blaming;

/// What a user claims of their own application. An invariant sees committed records as they become
/// visible, and what processes note, and may keep a state of its own.
pub trait Invariant: Send + Sync {
    /// A short name, for reports.
    fn name(&self) -> &str;

    /// The check that it counts for: the same one for all invariants of users.
    fn promise(&self) -> Check {
        Check::UserInvariant
    }

    /// A record has become visible to readers of committed data. Along a partition they come in the
    /// order of offsets, each once.
    ///
    /// # Errors
    /// What is wrong, in words: the run is violated then.
    fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String>;

    /// A process has noted something, at that simulated time.
    ///
    /// # Errors
    /// What is wrong, in words.
    fn noted(&mut self, _event: &Event, _at: Instant) -> Result<(), String> {
        Ok(())
    }

    /// Whether [`Self::noted`] needs high watermarks and applied metadata, too: half of all notes.
    /// They are left out if no invariant of the run does. It is asked once.
    fn follows_replication(&self) -> bool {
        true
    }

    /// No transaction is visible in part now (a vector of last stable offsets that is closed under
    /// transactions): what has to hold between transactions can be checked here.
    ///
    /// # Errors
    /// What is wrong, in words.
    fn cut(&mut self) -> Result<(), String> {
        Ok(())
    }

    /// The run is over: faults are healed, and everybody had time to catch up.
    ///
    /// # Errors
    /// What is wrong, in words.
    fn ended(&mut self) -> Result<(), String> {
        Ok(())
    }

    /// How often its claim was put to the test. None: with each record that it is shown.
    fn judged(&self) -> Option<u64> {
        None
    }

    fn clone_box(&self) -> Box<dyn Invariant>;
}

/// An invariant, with its answers to what would be asked of it at every note.
struct Watched {
    invariant: Box<dyn Invariant>,
    name: Arc<str>,
    promise: Check,
    judged: Option<u64>,
}

impl Clone for Watched {
    fn clone(&self) -> Self {
        Watched { invariant: self.invariant.clone_box(), name: Arc::clone(&self.name), ..*self }
    }
}

/// All invariants of a run.
#[derive(Clone, Default)]
pub struct Invariants {
    all: Vec<Watched>,
    /// More was lost than the protocol promises to survive: none is checked any more. An
    /// application whose offsets or state are gone cannot keep its promises.
    is_lost: bool,
    /// Whether any of them [does](Invariant::follows_replication).
    follows_replication: bool,
}

impl fmt::Debug for Invariants {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.all.iter().map(|it| &it.name)).finish()
    }
}

impl Invariants {
    pub fn add(&mut self, invariant: Box<dyn Invariant>) {
        let (name, promise) = (invariant.name().into(), invariant.promise());
        self.follows_replication |= invariant.follows_replication();
        self.all.push(Watched { name, promise, judged: invariant.judged(), invariant });
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Notes whether more was lost than the protocol promises to survive.
    pub fn lost(&mut self, is_lost: bool) {
        self.is_lost |= is_lost;
    }

    /// `unless_told`: how many checks this counts as, for invariants that do not count theirs.
    fn each(
        &mut self,
        tally: &mut Tally,
        unless_told: u64,
        mut look: impl FnMut(&mut dyn Invariant) -> Result<(), String>,
    ) {
        if self.is_lost {
            return;
        }
        for Watched { invariant, name, promise, judged } in &mut self.all {
            let result = blaming(|| format!("the invariant {name}"), || look(&mut **invariant));
            let before = std::mem::replace(judged, invariant.judged());
            match (result, before.zip(*judged)) {
                (Ok(()), Some((before, now))) => tally.held(*promise, now - before),
                (Ok(()), None) => tally.held(*promise, unless_told),
                (Err(wrong), _) => tally.expect(*promise, false, || format!("{name}: {wrong}")),
            }
        }
    }

    pub fn visible(&mut self, visible: &Visible<'_>, tally: &mut Tally) {
        self.each(tally, 1, |invariant| invariant.visible(visible));
    }

    pub fn noted(&mut self, event: &Event, tally: &mut Tally) {
        let is_of_replication = matches!(
            event,
            Event::HighWatermark { .. }
                | Event::QuorumHighWatermark { .. }
                | Event::MetadataApplied { .. }
                | Event::StateApplied { .. }
        );
        if is_of_replication && !self.follows_replication {
            return;
        }
        let now = tally.now();
        self.each(tally, 0, |invariant| invariant.noted(event, now));
    }

    pub fn cut(&mut self, tally: &mut Tally) {
        self.each(tally, 0, |invariant| invariant.cut());
    }

    pub fn ended(&mut self, tally: &mut Tally) {
        self.each(tally, 0, |invariant| invariant.ended());
    }
}
