//! Derives faults from the Kafka and registry requests of the baseline.

use std::collections::BTreeSet;

use seedlog::message::Api;
use seedlog::message::produce::Acks;

use super::order::{Rank, Ranked, Tier};
use super::traffic::{is_repeated_lookup, is_single_job, is_steady, two_phase_timeout};
use super::{Case, Planner, Position, early_kill, fault_at};
use crate::fault::Action::{self, *};
use crate::fault::When::{self, After, Before};
use crate::fault::{DATA_APIS, Fault, LOOKUP_APIS, OTHER_APIS, Target};
use crate::history::{Destination, RequestKind};
use crate::rules::Rule;

/// The faults that find most bugs. A test holds only if they have had their effect.
const ESSENTIAL: [(Action, When, Api); 23] = [
    (Kill, After, Api::OffsetCommit),
    (FatalError, Before, Api::Produce),
    (LoseResponse, After, Api::Produce),
    (Kill, Before, Api::OffsetCommit),
    (Kill, After, Api::EndTxn),
    (Kill, Before, Api::EndTxn),
    (ServerError, Before, Api::Produce),
    (Pause, After, Api::Fetch),
    (Terminate, After, Api::Fetch),
    (BrokerCrash, Before, Api::Produce),
    (Overtake, Before, Api::Produce),
    (Fence, Before, Api::TxnOffsetCommit),
    (Rebalance, Before, Api::OffsetCommit),
    (LoseResponse, After, Api::EndTxn),
    (RepeatedError, Before, Api::Produce),
    (Pause, Before, Api::TxnOffsetCommit),
    (Join, After, Api::Fetch),
    (FatalError, Before, Api::EndTxn),
    (RetriableError, Before, Api::OffsetCommit),
    (ServerError, Before, Api::ListOffsets),
    (Outage, Before, Api::ListOffsets),
    (ServerError, Before, Api::OffsetFetch),
    (Failover, Before, Api::Fetch),
];

/// The further essential faults of a process that commits no offsets, or takes inputs on a port.
const ESSENTIAL_WITHOUT_COMMITS: [(Action, When, Api); 5] = [
    (Kill, Before, Api::Produce),
    (Kill, After, Api::Fetch),
    (Kill, After, Api::Produce),
    (HoldAndKill, Before, Api::Produce),
    (Terminate, Before, Api::Produce),
];
/// The faults at the writes to a framework's own topics, such as Kafka Connect's offsets.
const AT_BOOKKEEPING: [(Action, When); 3] = [(Kill, After), (Kill, Before), (ServerError, Before)];
/// The most requests to the schema registry at which an outage begins.
const REGISTRY_OUTAGES: u64 = 6;

impl Planner<'_> {
    pub(super) fn at_bookkeeping(&self, kind: &RequestKind) -> Vec<Ranked> {
        let mut ranked = Vec::new();
        if kind.api != Api::Produce || self.has_ceased(kind) {
            return ranked;
        }
        let position = Position::Middle;
        for (order, (action, when)) in AT_BOOKKEEPING.into_iter().enumerate() {
            if self.actions.contains(&action) {
                let faults = vec![self.at_position(fault_at(kind, action, when), position)];
                ranked.push(Ranked::new(Tier::Data, order, Case::optional(faults)));
            }
        }
        ranked
    }

    /// Returns whether a case tests how a producer treats a leader of a changelog or a repartition
    /// topic, although the same case tests that producer at an output. That does not hold for
    /// errors, which each send may handle differently.
    pub(super) fn repeats_output(&self, case: &Case) -> bool {
        let Fault { action, process, request, topic: Some(topic), .. } = &case.faults[0] else {
            return false;
        };
        if !matches!(action, BrokerCrash | SlowBroker)
            || *request != Api::Produce
            || !Rule::StateTopic.matches(topic)
        {
            return false;
        }
        let producers = |topic: &str| {
            let batches = self.baseline.history.batches.iter();
            let own = batches.filter(|it| it.by.process() == process && *it.to.topic == *topic);
            // Only an idempotent producer has an ID.
            BTreeSet::from_iter(own.map(|batch| batch.sequence.map(|it| it.producer)))
        };
        let writers = producers(topic);
        let main = self.steady_requests(process, Api::Produce).into_iter().next();
        main.and_then(|kind| kind.topic.as_deref()).is_some_and(|output| {
            !writers.contains(&None)
                && !Rule::StateTopic.matches(output)
                && self.baseline.judged.contains(&Destination::Topic(output.into()))
                && producers(output) == writers
        })
    }

    pub(super) fn positions(&self, kind: &RequestKind) -> &'static [Position] {
        let history = &self.baseline.history;
        match (kind.api, is_steady(history, kind)) {
            _ if self.has_ceased(kind) => &[Position::Startup],
            (api, true) if DATA_APIS.contains(&api) => {
                &[Position::Middle, Position::Last, Position::First]
            }
            (_, true) => &[Position::Middle],
            _ if is_repeated_lookup(history, kind) => &[Position::Middle, Position::Startup],
            (Api::Fetch | Api::OffsetCommit | Api::TxnOffsetCommit, false) => &[],
            // A trial starts with committed offsets, which the baseline had to look up.
            (Api::ListOffsets, false) if self.baseline.commits(&kind.process) => &[],
            (_, false) => &[Position::Startup],
        }
    }

    /// Returns whether an action adds something to the others for a kind of request.
    fn applies(&self, kind: &RequestKind, action: Action, position: Position) -> bool {
        let history = &self.baseline.history;
        let is_middle = position == Position::Middle;
        match (action, kind.api) {
            // These have a few cases of their own.
            (
                LongOutage | KafkaOutage | Silence | KafkaSilence | Downtime | QuietPeriod
                | DelayedFailover | RollingReplacement | ScaleOutAndIn | Lag | Slow,
                _,
            ) => false,
            (_, api) if is_middle && LOOKUP_APIS.contains(&api) => {
                matches!(action, ServerError | RetriableError | Outage | LoseResponse)
            }
            (Throttle | StaleBroker, api) => is_middle && DATA_APIS.contains(&api),
            (ServerError, api) => is_middle || api == Api::Produce,
            // These are tried together with a kill.
            (HoldAll | SlowBroker, _) | (Outage, Api::Produce) => false,
            (LongPause, _) | (FatalError, Api::EndTxn)
                if two_phase_timeout(history, &kind.process).is_some() =>
            {
                false
            }
            (Pause, _) => !is_single_job(history, &kind.process),
            (RepeatedError | Outage, _) => is_middle,
            (HoldAndKill, _) => is_middle && self.works_without_commits(&kind.process),
            (LongPause, api) => {
                is_middle && api != Api::Fetch && history.has_sent(&kind.process, Api::EndTxn)
            }
            // Without a group, two instances would both read everything.
            (Join | Rebalance, _) | (FatalError, Api::OffsetCommit | Api::TxnOffsetCommit) => {
                history.is_member(&kind.process)
            }
            _ => true,
        }
    }

    pub(super) fn at_registry(&self, action: Action) -> Option<Fault> {
        let history = &self.baseline.history;
        let process = history.events.first()?.instance.process();
        (history.registry_requests > 0 && self.actions.contains(&RegistryOutage))
            .then(|| Fault::new(action, process, Before, Target::Registry))
    }

    /// Clients cache schemas, so each outage begins at one of the first requests of a trial.
    pub(super) fn registry_outages(&self) -> Vec<Ranked> {
        let history = &self.baseline.history;
        let Some(fault) = self.at_registry(RegistryOutage) else { return Vec::new() };
        let position = Position::Startup;
        let case = |requests| {
            let faults = vec![Fault { after_requests: Some(requests), ..fault.clone() }];
            // Threads may race for a schema, so the later requests need not come in every trial.
            let is_essential = requests < 3;
            let tier = if is_essential { Tier::Essential } else { Tier::Data };
            Ranked::new(tier, 0, Case { faults, position, is_essential })
        };
        (0..history.registry_requests.min(REGISTRY_OUTAGES)).map(case).collect()
    }

    pub(super) fn singles(&self, kind: &RequestKind, positions: &[Position]) -> Vec<Ranked> {
        let Some(api_order) = DATA_APIS.iter().chain(&OTHER_APIS).position(|api| *api == kind.api)
        else {
            return Vec::new();
        };
        let mut ranked = Vec::new();
        let mut essentials = ESSENTIAL.to_vec();
        if self.works_without_commits(&kind.process) {
            essentials.splice(..0, ESSENTIAL_WITHOUT_COMMITS);
        }
        if !kind.topic.as_ref().is_some_and(|topic| self.is_replicated(topic)) {
            essentials.retain(|(action, ..)| *action != Failover);
        }
        let mut batches = self.baseline.history.batches.iter().filter(|batch| {
            batch.by.process() == kind.process && Some(&batch.to.topic) == kind.topic.as_ref()
        });
        let has_no_response = kind.api == Api::Produce
            && batches.clone().next().is_some()
            && batches.all(|batch| batch.acks == Acks::None);
        let timings: &[When] = if has_no_response { &[Before] } else { &[Before, After] };
        for &position in positions {
            for (action_order, &action) in self.actions.iter().enumerate() {
                for &when in timings {
                    let fault = self.at_position(fault_at(kind, action, when), position);
                    if fault.parse().is_err() || !self.applies(kind, action, position) {
                        continue;
                    }
                    let essential = essentials
                        .iter()
                        .position(|essential| *essential == (action, when, kind.api));
                    // A broker accepts any sequence number in the first batch of a producer. After
                    // the last batch, no other can fail and thereby hide an ignored error.
                    let is_key_position = matches!(
                        (action, position),
                        (_, Position::Middle)
                            | (Overtake, Position::First)
                            | (ServerError, Position::Last)
                    );
                    let essential = if is_key_position { essential } else { None };
                    let tier = match essential {
                        Some(_) => Tier::Essential,
                        None if api_order < DATA_APIS.len() => Tier::Data,
                        None => Tier::Other,
                    };
                    let is_essential = essential.is_some();
                    let case = Case { faults: vec![fault], position, is_essential };
                    let is_expensive = !is_essential
                        && self.baseline.has_slow_start()
                        && (action.starts_instance() || case.needs_new_trial());
                    let tier = if is_expensive { Tier::Other } else { tier };
                    let order = essential.unwrap_or(action_order * 100 + api_order);
                    let rank = Rank { tier, is_expensive, position, order };
                    // The crash of the coordinator also fails the commit, which hides a lost write.
                    if is_essential && action == BrokerCrash {
                        for partition in self.one_partition_per_leader(kind) {
                            let mut case = case.clone();
                            case.faults[0].partition = Some(partition);
                            ranked.push(Ranked { rank, case });
                        }
                    } else {
                        ranked.push(Ranked { rank, case });
                    }
                }
            }
        }
        ranked
    }

    /// Returns a partition of a request's topic for each broker that leads one with records.
    fn one_partition_per_leader(&self, kind: &RequestKind) -> Vec<i32> {
        let mut leaders = BTreeSet::new();
        let mut partitions = Vec::new();
        for (partition, log) in &self.baseline.history.logs {
            if Some(&partition.topic) == kind.topic.as_ref()
                && log.end > 0
                && leaders.insert(log.leader)
            {
                partitions.push(partition.index);
            }
        }
        partitions
    }

    /// Returns the cases that delay the output of a process, and kill it if it commits meanwhile.
    pub(super) fn delayed_outputs(&self, kind: &RequestKind) -> Vec<Ranked> {
        let history = &self.baseline.history;
        if !is_steady(history, kind) || self.has_ceased(kind) || self.is_bookkeeping(kind) {
            return Vec::new();
        }
        let can_commit_early = self.can_commit_early(&kind.process);
        let delay = |action| self.at_position(fault_at(kind, action, Before), Position::Middle);
        let mut delays = vec![(Tier::First, delay(HoldAll))];
        for partition in self.one_partition_per_leader(kind) {
            let fault = Fault { partition: Some(partition), ..delay(SlowBroker) };
            delays.push((Tier::EssentialPair, fault));
        }
        delays.extend([(Tier::EssentialPair, delay(Hold)), (Tier::EssentialPair, delay(Outage))]);
        delays.retain(|(_, fault)| self.actions.contains(&fault.action));
        let mut all: Vec<(Tier, Vec<Fault>)> = Vec::new();
        // A relay may confirm only once a minute, and the cases with a delay wait for that.
        let only_confirms =
            history.reads_changes(&kind.process) && !self.baseline.commits(&kind.process);
        if can_commit_early
            && !only_confirms
            && history.has_tokens(kind.topic.as_deref().unwrap_or_default())
        {
            all.push((Tier::First, vec![early_kill(&kind.process)]));
        }
        for (tier, fault) in delays {
            if can_commit_early {
                all.push((tier, vec![fault, early_kill(&kind.process)]));
            } else if fault.action != Hold {
                all.push((Tier::EssentialPair, vec![fault]));
            }
        }
        let position = Position::Middle;
        let ranked = all.into_iter().enumerate().map(|(order, (tier, faults))| {
            Ranked::new(tier, order, Case { faults, position, is_essential: true })
        });
        ranked.collect()
    }
}
