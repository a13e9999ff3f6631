//! Draws the inputs of a chain: their number, their size, their batches and their partitions.

use std::collections::BTreeSet;
use std::time::Duration;

use seedlog::rng::Rng;

use super::scaled;
use crate::fault::Action::{self, *};
use crate::fault::{Class, Fault, MAX_PADDED_BYTES};
use crate::number;
use crate::pace::BacklogLimits;
use crate::plan::Planner;

const FORMATS: [Action; 7] = [
    Compression,
    EmptyHeader,
    RepeatedHeaders,
    LargeBatches,
    SmallBatches,
    CommittedTransactions,
    CompactedInput,
];
/// The number of random sets of formats from which a chain takes the least familiar.
const FORMAT_CANDIDATES: usize = 8;
/// All are above the default, which an application may rely on.
const PARTITIONS: [i32; 4] = [5, 8, 8, 16];
const MIN_RECORD_BYTES: u64 = 100;
/// More than one fetch returns for each of the default partitions.
const MAX_BACKLOG_BYTES: u64 = 5_000_000;
const MAX_STEADY_SECONDS: u64 = 20;
/// For a slow handler, this outlasts the usual timeouts of sessions and rebalances, but not
/// `max.poll.interval.ms`.
const SLOW_BACKLOG: BacklogLimits =
    BacklogLimits { work: Duration::from_mins(4), ..BacklogLimits::SMALL };

pub struct Shapes {
    /// Whether the class `load` is chosen.
    pub are_tested_alone: bool,
    formats: Vec<Fault>,
    earlier_formats: BTreeSet<BTreeSet<Action>>,
    skew: Option<Fault>,
    steady_input: Option<Fault>,
    backlog: Option<Fault>,
    /// Every round has about this many inputs, even without a backlog.
    min_inputs: u64,
    max_inputs: u64,
    /// The most that an instance can finish after SIGTERM.
    max_inputs_at_shutdown: u64,
    can_pad: bool,
    accepts_partitions: bool,
}

impl Shapes {
    pub fn new(planner: &Planner<'_>) -> Shapes {
        let format = |action: Action| {
            let is_chosen = planner.scope.classes.contains(&action.class());
            planner
                .at_receiver(action)
                .filter(|fault| is_chosen && planner.obstacle(fault).is_none())
        };
        let is_only_class = planner.scope.classes == [Class::Load];
        let small = number(BacklogLimits::SMALL.size(planner.baseline));
        // A recovery includes the work on the backlog.
        let limits_recovery = planner.baseline.scope.max_recovery.is_some();
        let slow =
            if limits_recovery { small } else { number(SLOW_BACKLOG.size(planner.baseline)) };
        Shapes {
            are_tested_alone: planner.scope.classes.contains(&Class::Load),
            formats: FORMATS.into_iter().filter_map(format).collect(),
            earlier_formats: BTreeSet::new(),
            skew: format(SkewedKeys),
            steady_input: planner.at_receiver(SteadyInput),
            backlog: planner.at_receiver(Backlog),
            min_inputs: number(planner.pace.middle()),
            max_inputs: if is_only_class { slow.max(small * 8) } else { slow },
            max_inputs_at_shutdown: small,
            can_pad: planner.has_input_topics(),
            accepts_partitions: planner.accepts_partitions(),
        }
    }

    /// `links` are the faults that follow.
    pub fn draw(&mut self, rng: &mut Rng, begins_trial: bool, links: &[Fault]) -> Vec<Fault> {
        let has_faults = !links.is_empty();
        let mut faults = Vec::new();
        if rng.chance(1, 2) || !has_faults {
            faults.extend(self.draw_formats(rng));
        }
        if faults.iter().any(|fault| fault.action == LargeBatches) {
            faults.retain(|fault| fault.action != SmallBatches);
        }
        let chooses_partitions = begins_trial && self.accepts_partitions && rng.chance(1, 4);
        if chooses_partitions && rng.chance(1, 3) {
            faults.extend(self.skew.clone());
        }
        // A format needs enough inputs to fill its batches.
        let needs_backlog = chooses_partitions || !has_faults || !faults.is_empty();
        if needs_backlog || rng.chance(1, 3) {
            let has_shutdown = links
                .iter()
                .any(|link| matches!(link.action, Terminate | RollingReplacement | ScaleOutAndIn));
            let max_inputs =
                if has_shutdown { self.max_inputs_at_shutdown } else { self.max_inputs };
            faults.extend(self.draw_backlog(rng, max_inputs, chooses_partitions));
        } else if let Some(steady) = self.steady_input.clone().filter(|_| rng.chance(1, 4)) {
            faults.push(Fault { seconds: Some(scaled(rng, 1, MAX_STEADY_SECONDS)), ..steady });
        }
        faults
    }

    /// Returns how many pairs in a set of formats no earlier chain had. Compression hides how a
    /// batch is laid out, so each pair counts once with it and once without.
    fn new_pairs(&self, formats: &BTreeSet<Action>) -> usize {
        let is_compressed = formats.contains(&Compression);
        let is_new = |pair: &[&Action; 2]| {
            !self.earlier_formats.iter().any(|earlier| {
                earlier.contains(&Compression) == is_compressed
                    && pair.iter().all(|format| earlier.contains(format))
            })
        };
        let pairs = formats.iter().flat_map(|one| formats.range(one..).map(move |it| [one, it]));
        pairs.filter(is_new).count()
    }

    /// Returns formats that have many new pairs, or else differ much from those of earlier chains.
    fn draw_formats(&mut self, rng: &mut Rng) -> Vec<Fault> {
        let candidates = (0..FORMAT_CANDIDATES).map(|_| {
            let actions = self.formats.iter().map(|format| format.action);
            BTreeSet::from_iter(actions.filter(|_| rng.chance(1, 2)))
        });
        let chosen = candidates.max_by_key(|candidate| {
            let earlier = self.earlier_formats.iter();
            let distances = earlier.map(|formats| formats.symmetric_difference(candidate).count());
            (self.new_pairs(candidate), distances.min())
        });
        let chosen = chosen.unwrap_or_default();
        let mut faults = self.formats.clone();
        faults.retain(|format| chosen.contains(&format.action));
        self.earlier_formats.insert(chosen);
        faults
    }

    fn draw_backlog(
        &self,
        rng: &mut Rng,
        max_inputs: u64,
        chooses_partitions: bool,
    ) -> Option<Fault> {
        let inputs = scaled(rng, self.min_inputs, max_inputs);
        let max_bytes = (MAX_BACKLOG_BYTES / inputs).min(number(MAX_PADDED_BYTES));
        let bytes =
            (self.can_pad && rng.chance(1, 3)).then(|| scaled(rng, MIN_RECORD_BYTES, max_bytes));
        Some(Fault {
            inputs: inputs.try_into().ok(),
            record_bytes: bytes.and_then(|bytes| bytes.try_into().ok()),
            partitions: chooses_partitions.then(|| rng.pick(&PARTITIONS)),
            ..self.backlog.clone()?
        })
    }
}
