//! Derives the cases that change the records of the input, or its topics and offsets.

use std::ops::Range;
use std::time::Duration;

use seedlog::rng::Rng;

use super::{Case, Plan, Planner, Position};
use crate::baseline::Baseline;
use crate::fault::Action::{self, *};
use crate::fault::records::MALFORMED;
use crate::fault::{Defect, Effect, Fault, RecordFault};
use crate::number;

/// Each has an essential case. The most frequent come first.
const ACTIONS: [Action; 12] = [
    MalformedRecord,
    NullRecord,
    LargeRecord,
    EmptyRecord,
    SkewedTimestamps,
    AbortedTransactions,
    CompactedInput,
    RepeatedInput,
    AddPartitions,
    ExpireOffsets,
    Retention,
    ElectionInBacklog,
];
/// These also meet a restart, after which an instance begins next to a bad record or in a gap.
const BEFORE_RESTART: [Action; 3] = [MalformedRecord, CompactedInput, AbortedTransactions];
/// The sizes of a flood exceed the usual limits of 1,000 and 1,024 for a pool or for descriptors.
const FLOOD_SIZES: Range<u64> = 1_500..4_000;
const MIN_FLOOD: u64 = 100;
/// The good inputs wait behind a flood, and ten minutes of that would count as a stall.
const MAX_FLOOD_TIME: Duration = Duration::from_mins(8);

/// Why a fault cannot apply to an application.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    #[error("no input is in a topic")]
    NoTopic,
    #[error("the right totals would be unknown")]
    Totals,
    #[error("the inputs are a fixed sequence")]
    FixedSequence,
    #[error("the topics of a join need the same partitions")]
    Join,
    #[error("a join would rightly drop the inputs after a record from the future")]
    EventTime,
    #[error("the application has no group with committed offsets")]
    NoOffsets,
    #[error("a metadata refresh takes minutes on the real clock")]
    RealClock,
    #[error("it would change what the steps of an entity mean")]
    Steps,
    #[error("the outputs may still depend on the deleted inputs")]
    OldInputs,
    #[error("the outputs may depend on the timestamps of the inputs")]
    Timestamps,
}

impl Obstacle {
    pub fn find(baseline: &Baseline, fault: RecordFault) -> Option<Obstacle> {
        let Baseline { history, content, .. } = baseline;
        let first = history.inputs().first()?;
        if fault.needs_topic() && first.submission.is_some() {
            return Some(Obstacle::NoTopic);
        }
        let mut topics = history.inputs().iter().map(|trace| &trace.partition.topic);
        let may_join =
            topics.any(|topic| *topic != first.partition.topic) || !history.preloaded.is_empty();
        match fault {
            RecordFault::Flood(_) => Obstacle::find(baseline, RecordFault::BadRecords(MALFORMED)),
            RecordFault::AddPartitions(_)
            | RecordFault::AbortedTransactions
            | RecordFault::SkewedKeys
                if history.steps.exist() =>
            {
                Some(Obstacle::Steps)
            }
            // The test changes only the steps that are records.
            RecordFault::BadRecords(_) | RecordFault::RepeatedInput
                if history.steps.exist() && first.submission.is_some() =>
            {
                Some(Obstacle::NoTopic)
            }
            RecordFault::BadRecords(defects) if history.steps.exist() => {
                defects.iter().copied().all(Defect::has_valid_value).then_some(Obstacle::Steps)
            }
            RecordFault::BadRecords(defects)
                if defects.contains(&Defect::FutureTime) && may_join =>
            {
                Some(Obstacle::EventTime)
            }
            RecordFault::BadRecords(defects) => {
                let has_totals =
                    content.is_stateful() || content.has_aggregates() || baseline.has_windows();
                let are_valid = defects.iter().copied().all(Defect::has_valid_value);
                (has_totals || (are_valid && baseline.is_check_only())).then_some(Obstacle::Totals)
            }
            RecordFault::AddPartitions(_)
            | RecordFault::AbortedTransactions
            | RecordFault::SkewedKeys
                if !baseline.can_repeat =>
            {
                Some(Obstacle::FixedSequence)
            }
            RecordFault::AddPartitions(_) | RecordFault::SkewedKeys => {
                may_join.then_some(Obstacle::Join)
            }
            RecordFault::ExpireOffsets | RecordFault::RepeatedInput
                if history.is_fixed && baseline.scope.intent.allows_repeated_inputs =>
            {
                Some(Obstacle::Totals)
            }
            RecordFault::ExpireOffsets => {
                baseline.stable_groups.is_empty().then_some(Obstacle::NoOffsets)
            }
            RecordFault::Retention => {
                (baseline.buffers || history.is_fixed).then_some(Obstacle::OldInputs)
            }
            RecordFault::Setting(LogAppendTime) => {
                let has_own_times = history.is_fixed || history.steps.exist();
                (has_own_times || may_join || baseline.has_windows())
                    .then_some(Obstacle::Timestamps)
            }
            RecordFault::Setting(_)
            | RecordFault::ElectionInBacklog
            | RecordFault::LargeBatches
            | RecordFault::SmallBatches
            | RecordFault::RepeatedHeaders
            | RecordFault::Compression
            | RecordFault::EmptyHeader
            | RecordFault::CommittedTransactions
            | RecordFault::CompactedInput
            | RecordFault::AbortedTransactions
            | RecordFault::RepeatedInput => None,
        }
    }
}

impl Plan {
    /// Returns a flood of malformed records, if the recovery from a few was quick. What each of
    /// them leaks or leaves behind shows only in such numbers.
    pub fn flood_after(
        &self,
        baseline: &Baseline,
        case: &Case,
        recovery: Duration,
    ) -> Option<Case> {
        let [fault @ Fault { action: MalformedRecord, attempts: None, .. }] = &case.faults[..]
        else {
            return None;
        };
        let time_for_each = recovery.as_micros() / u128::from(number(MALFORMED.len()));
        let most = u64::try_from(MAX_FLOOD_TIME.as_micros() / time_for_each.max(1)).ok()?;
        let mut rng = Rng::from_number(self.scope.seed);
        let count = most.min(FLOOD_SIZES.start + rng.below(FLOOD_SIZES.end - FLOOD_SIZES.start));
        let flood = Fault { attempts: Some(count), ..fault.clone() };
        let is_essential = case.is_essential && !baseline.has_slow_start();
        let is_possible = baseline.history.clock.is_simulated()
            && Obstacle::find(baseline, RecordFault::Flood(0)).is_none();
        (is_possible && count >= MIN_FLOOD)
            .then(|| Case::new(vec![flood], Position::Middle, is_essential))
    }
}

impl Planner<'_> {
    pub(super) fn record_cases(&self, omitted: &mut Vec<String>) -> Vec<Case> {
        let mut essential = Vec::new();
        let mut further = Vec::new();
        for action in
            ACTIONS.into_iter().filter(|action| self.scope.classes.contains(&action.class()))
        {
            let Some(fault) = self.at_receiver(action) else { continue };
            let fault = Fault { after_inputs: self.pace.burst, ..fault };
            if let Some(obstacle) = self.obstacle(&fault) {
                // The plan already says if no input is in a topic.
                if action != ElectionInBacklog {
                    omitted.push(format!("{}, because {obstacle}", action.name()));
                }
                continue;
            }
            if BEFORE_RESTART.contains(&action)
                && let Some(restart) = self.at_receiver(Terminate)
            {
                let restart = Fault { after_inputs: self.pace.middle(), ..restart };
                further.push(Case::new(vec![fault.clone(), restart], Position::Middle, false));
            }
            essential.push(Case::new(vec![fault], Position::Middle, true));
        }
        [essential, further].concat()
    }

    pub(super) fn obstacle(&self, fault: &Fault) -> Option<Obstacle> {
        let Effect::Records(parsed) = fault.parse().ok()?.effect else { return None };
        let is_too_slow =
            fault.action == AddPartitions && !self.baseline.history.clock.is_simulated();
        Obstacle::find(self.baseline, parsed).or(is_too_slow.then_some(Obstacle::RealClock))
    }
}
