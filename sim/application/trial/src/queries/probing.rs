//! Decides when the probes of the invariants run.
//!
//! A row may exist only briefly, so a required probe runs in every state until it has a value. That
//! usually takes a few commits without faults, and the trials with faults then skip it.

use seedlog_stores::QueryError;

use super::{Checker, Occasion, Systems};
use crate::history::History;
use crate::probes::Probe;

impl Checker<'_> {
    fn is_awaited(&self, probe: &Probe, history: &History) -> bool {
        probe.is_required
            && !self.normal.has_value(probe.id)
            && !history.evaluations.has_value(probe.id)
    }

    /// Returns whether an invariant has not yet had all data that it requires.
    pub(super) fn awaits_data(&self, index: usize, history: &History) -> bool {
        self.test.queries[index].probes.iter().any(|probe| self.is_awaited(probe, history))
    }

    /// A probe that fails shows nothing, and does not affect its invariant.
    fn run_probe(&mut self, index: usize, probe: &Probe, systems: &mut Systems<'_, '_>) {
        if self.slow_probes.contains(&probe.id) {
            return;
        }
        match probe.run(|sql| self.select(index, sql, Probe::MAX_ROWS, systems)) {
            Ok(sample) => {
                systems
                    .history
                    .observed
                    .evaluations
                    .samples
                    .entry(probe.id)
                    .or_default()
                    .absorb(&sample);
            }
            Err(QueryError::Timeout) => _ = self.slow_probes.insert(probe.id),
            Err(_) => {}
        }
    }

    /// Runs the probes of an invariant that are due. They all are when its query returns its first
    /// row, because they may explain that.
    pub(super) fn run_probes(
        &mut self,
        index: usize,
        occasion: Occasion,
        has_row: bool,
        systems: &mut Systems<'_, '_>,
    ) {
        let is_first_row = has_row && self.with_rows.insert(index);
        let (awaited, others): (Vec<&Probe>, Vec<&Probe>) = self.test.queries[index]
            .probes
            .iter()
            .partition(|probe| self.is_awaited(probe, systems.history));
        for probe in &awaited {
            self.run_probe(index, probe, systems);
        }
        let has_new_data = awaited.iter().any(|probe| !self.is_awaited(probe, systems.history));
        let is_due = has_new_data || occasion == Occasion::Rest;
        for probe in others {
            if is_first_row || (is_due && !self.normal.has_value(probe.id)) {
                self.run_probe(index, probe, systems);
            }
        }
    }
}
