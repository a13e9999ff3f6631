//! User-defined invariants.

use std::fmt;
use std::sync::Arc;

use seedlog::event::Event;
use seedlog::time::Instant;

use super::super::checks::{Check, CheckResults};
use super::Visible;
use crate::panics::attribute_panic;

/// A user-defined invariant of an application. It observes committed records as they become visible
/// and the events of processes, and may keep its own state.
pub trait Invariant: Send + Sync {
    /// Returns a short name for reports.
    fn name(&self) -> &str;

    /// Returns the check that this invariant is reported under. The default is U1.
    #[doc(hidden)]
    fn reported_as(&self) -> Check {
        Check::UserInvariant
    }

    /// Called when a record becomes visible to `read_committed` consumers. The records of a
    /// partition arrive once each, in offset order.
    ///
    /// # Errors
    /// Returns a description of the violation, which fails the run.
    fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String>;

    /// Called when a process reports an event, with the simulated time.
    ///
    /// # Errors
    /// Returns a description of the violation.
    #[doc(hidden)]
    fn noted(&mut self, _event: &Event, _at: Instant) -> Result<(), String> {
        Ok(())
    }

    /// Returns whether [`Self::noted`] needs high watermark and applied-metadata events, which are
    /// half of all events. They are skipped if no invariant of the run needs them. Called once.
    #[doc(hidden)]
    fn follows_replication(&self) -> bool {
        true
    }

    /// Called at a consistent cut, when no transaction is partially visible across the last stable
    /// offsets. Check here what must hold between transactions.
    ///
    /// # Errors
    /// Returns a description of the violation.
    fn cut(&mut self) -> Result<(), String> {
        Ok(())
    }

    /// Called at the end of the run, after faults are healed and all processes have had time to
    /// catch up.
    ///
    /// # Errors
    /// Returns a description of the violation.
    fn ended(&mut self) -> Result<(), String> {
        Ok(())
    }

    /// Returns how often the invariant has been evaluated. `None` counts one evaluation for each
    /// visible record.
    fn judged(&self) -> Option<u64> {
        None
    }

    fn clone_box(&self) -> Box<dyn Invariant>;
}

impl Clone for Box<dyn Invariant> {
    fn clone(&self) -> Self {
        self.clone_box()
    }
}

impl fmt::Debug for dyn Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// An invariant, with cached values that would otherwise be queried for every event.
struct Entry {
    invariant: Box<dyn Invariant>,
    name: Arc<str>,
    check: Check,
    judged: Option<u64>,
}

impl Clone for Entry {
    fn clone(&self) -> Self {
        Entry { invariant: self.invariant.clone_box(), name: Arc::clone(&self.name), ..*self }
    }
}

/// All invariants of a run.
#[derive(Clone, Default)]
pub struct Invariants {
    all: Vec<Entry>,
    /// Whether the run lost more data than the protocol tolerates. No invariant is checked after
    /// that, because an application cannot stay correct without its offsets or state.
    is_lost: bool,
    /// Whether any invariant [needs replication events](Invariant::follows_replication).
    follows_replication: bool,
}

impl fmt::Debug for Invariants {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.all.iter().map(|it| &it.name)).finish()
    }
}

impl Invariants {
    pub fn add(&mut self, invariant: Box<dyn Invariant>) {
        let name = invariant.name().into();
        let check = invariant.reported_as();
        self.follows_replication |= invariant.follows_replication();
        self.all.push(Entry { name, check, judged: invariant.judged(), invariant });
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Records whether the run lost more data than the protocol tolerates.
    pub fn lost(&mut self, is_lost: bool) {
        self.is_lost |= is_lost;
    }

    /// Calls `eval` on each invariant. `default_count` is the evaluation count for invariants that
    /// do not report their own.
    fn each(
        &mut self,
        checks: &mut CheckResults,
        default_count: u64,
        mut eval: impl FnMut(&mut dyn Invariant) -> Result<(), String>,
    ) {
        if self.is_lost {
            return;
        }
        for Entry { invariant, name, check, judged } in &mut self.all {
            let result =
                attribute_panic(|| format!("the invariant {name}"), || eval(&mut **invariant));
            let before = std::mem::replace(judged, invariant.judged());
            match (result, before.zip(*judged)) {
                (Ok(()), Some((before, now))) => checks.held(*check, now - before),
                (Ok(()), None) => checks.held(*check, default_count),
                (Err(error), _) => {
                    checks.expect(*check, false, || format!("{name}: {error}").into())
                }
            }
        }
    }

    pub fn visible(&mut self, visible: &Visible<'_>, checks: &mut CheckResults) {
        self.each(checks, 1, |invariant| invariant.visible(visible));
    }

    pub fn noted(&mut self, event: &Event, checks: &mut CheckResults) {
        let is_replication = matches!(
            event,
            Event::HighWatermark { .. }
                | Event::QuorumHighWatermark { .. }
                | Event::MetadataApplied { .. }
                | Event::StateApplied { .. }
        );
        if is_replication && !self.follows_replication {
            return;
        }
        let now = checks.now();
        self.each(checks, 0, |invariant| invariant.noted(event, now));
    }

    pub fn cut(&mut self, checks: &mut CheckResults) {
        self.each(checks, 0, |invariant| invariant.cut());
    }

    pub fn ended(&mut self, checks: &mut CheckResults) {
        self.each(checks, 0, |invariant| invariant.ended());
    }
}
