//! Derives the faults from the requests of the baseline, the most promising first.

use seedlog::message::Api;
use seedlog::rng::Rng;
use strum::VariantArray as _;

use crate::baseline::Baseline;
use crate::fault::Action::{self, *};
use crate::fault::{Fault, When};

use crate::spec::Test;

/// The requests that move records or offsets.
const DATA: [Api; 5] =
    [Api::OffsetCommit, Api::EndTxn, Api::Produce, Api::Fetch, Api::TxnOffsetCommit];
const OTHERS: [Api; 11] = [
    Api::AddOffsetsToTxn,
    Api::AddPartitionsToTxn,
    Api::SyncGroup,
    Api::JoinGroup,
    Api::ConsumerGroupHeartbeat,
    Api::OffsetFetch,
    Api::InitProducerId,
    Api::Heartbeat,
    Api::ListOffsets,
    Api::FindCoordinator,
    Api::Metadata,
];
/// The faults that find most bugs.
const FIRST: [(Action, When, &str); 13] = [
    (Kill, When::After, "OffsetCommit"),
    (FatalError, When::Before, "Produce"),
    (LoseResponse, When::After, "Produce"),
    (Kill, When::Before, "OffsetCommit"),
    (Kill, When::After, "EndTxn"),
    (Kill, When::Before, "EndTxn"),
    (Pause, When::After, "Fetch"),
    (Terminate, When::After, "Fetch"),
    (ServerError, When::Before, "Produce"),
    (BrokerCrash, When::Before, "Produce"),
    (Overtake, When::Before, "Produce"),
    (FatalError, When::Before, "EndTxn"),
    (Rebalance, When::Before, "OffsetCommit"),
];

/// The trials of a search. After the planned ones, it draws pairs without end.
pub struct Plan {
    /// The single faults, and the combinations of held output and a kill.
    pub planned: Vec<Vec<Fault>>,
    /// How many of them, from the front, a test must finish to hold.
    pub essential: usize,
    /// What the search leaves out, and why.
    pub omitted: Vec<String>,
    singles: Vec<Fault>,
    rng: Rng,
}

impl Plan {
    pub fn new(test: &Test, baseline: &Baseline) -> Plan {
        let (history, count) = (&baseline.history, baseline.history.traces.len());
        let middle = (count * 2 / 5).max(1);
        let (mut ranked, mut omitted) = (Vec::new(), Vec::new());
        // Holding all output is tried only together with a kill.
        let mut actions: Vec<Action> =
            Action::VARIANTS.iter().copied().filter(|it| *it != HoldAll).collect();
        if !baseline.can_coexist || test.spec.port.is_some() {
            actions.retain(|action| !matches!(action, Pause | Join));
            omitted.push("zombies and joining instances, because only one instance can run".into());
        }
        if !test.is_replicated {
            actions.retain(|action| !matches!(action, BrokerCrash | Failover));
            omitted
                .push("broker failures, because the cluster has fewer than three brokers".into());
        }
        for ((process, api, topic), last) in &history.requests {
            let Some(rank) = DATA.iter().chain(&OTHERS).position(|it| it == api) else { continue };

            let is_steady = *last >= baseline.halfway;
            if topic.as_ref().is_some_and(|topic| !history.has_tokens(topic))
                || (*api == Api::Fetch && !is_steady)
            {
                continue;
            }
            // A trial starts with committed offsets, which the baseline had to look up.
            if *api == Api::ListOffsets && !is_steady && !history.groups.is_empty() {
                continue;
            }
            let is_data = rank < DATA.len();
            let positions = if is_data {
                vec![middle, 1, count]
            } else {
                vec![usize::from(is_steady) * middle]
            };
            for (round, after_inputs) in positions.into_iter().enumerate() {
                for (action, when) in
                    actions.iter().flat_map(|it| [(*it, When::Before), (*it, When::After)])
                {
                    // Without a group, two instances would both read everything.
                    if action == Join && !history.joins(process) {
                        continue;
                    }
                    let (process, request) = (process.clone(), api.name().to_owned());
                    let topic = topic.as_ref().map(ToString::to_string);
                    let fault = Fault { action, process, when, request, topic, after_inputs };
                    let first = FIRST.iter().position(|it| *it == (action, when, api.name()));
                    let tier = match (first, round) {
                        (Some(index), 0) => (1, index),
                        (None, 0) if is_data => (3, 0),
                        (Some(index), _) => (4, index),
                        (None, 0) => (5, 0),
                        (None, _) => (6, round),
                    };
                    ranked.extend(fault.effect().map(|_| ((tier, action, rank), vec![fault])));
                }
            }
        }
        let singles = ranked.iter().flat_map(|(_, faults)| faults.clone()).collect();
        for (tier, faults) in early_commits(baseline, middle) {
            ranked.push((((tier, faults.len()), Kill, 0), faults));
        }
        ranked.sort();
        ranked.dedup_by(|one, other| one.1 == other.1);
        let essential = ranked.iter().filter(|(((tier, _), ..), _)| *tier <= 2).count();
        let planned = ranked.into_iter().map(|(_, faults)| faults).collect();
        Plan {
            planned,
            essential,
            omitted,
            singles,
            rng: Rng::from_number(test.spec.seed.unwrap_or(1).into()),
        }
    }

    /// Draws two faults. The second fires as soon as it can after the first.
    pub fn pair(&mut self) -> Option<Vec<Fault>> {
        let is_data = |fault: &&Fault| DATA.iter().any(|api| api.name() == fault.request);
        let firsts: Vec<&Fault> = self.singles.iter().filter(is_data).collect();
        let first = (!firsts.is_empty()).then(|| self.rng.pick(&firsts).clone())?;
        // Only a new instance repeats the requests of the start, and only later inputs give data.
        let restarts = matches!(first.action, Kill | Terminate | Pause | Join);
        let seconds =
            self.singles.iter().filter(|it| is_data(it) || restarts || it.after_inputs > 0);
        let second = self.rng.pick(&seconds.collect::<Vec<&Fault>>()).clone();
        Some(vec![first, Fault { after_inputs: 0, ..second }])
    }
}

/// Checks a fault of a replay file.
pub fn validate(test: &Test, fault: &Fault) -> Result<(), String> {
    let Fault { process, request, .. } = fault;
    if !test.processes.iter().any(|it| it.name == *process) {
        Err(format!("test.fault: there is no process {process:?}"))
    } else if !DATA.iter().chain(&OTHERS).any(|api| api.name() == request)
        || fault.effect().is_none()
    {
        Err(format!("test.fault: this action cannot fire at the request {request:?}"))
    } else {
        Ok(())
    }
}

/// Returns the trials that kill a process when it has committed too early, with their tiers.
/// Holding its output makes that likely.
fn early_commits(baseline: &Baseline, middle: usize) -> Vec<(usize, Vec<Fault>)> {
    let (requests, mut trials) = (&baseline.history.requests, Vec::new());
    for (process, api, topic) in requests.keys() {
        if *api != Api::Produce
            || !topic.as_ref().is_some_and(|topic| baseline.history.has_tokens(topic))
            || !requests.contains_key(&(process.clone(), Api::OffsetCommit, None))
        {
            continue;
        }
        let (process, request) = (process.clone(), "OffsetCommit".into());
        let kill = Fault {
            action: Kill,
            process,
            when: When::EarlyCommit,
            request,
            topic: None,
            after_inputs: 1,
        };
        let hold = |action| Fault {
            action,
            when: When::Before,
            request: "Produce".into(),
            topic: topic.as_ref().map(ToString::to_string),
            after_inputs: middle,
            ..kill.clone()
        };
        trials
            .extend([(0, vec![hold(HoldAll), kill.clone()]), (2, vec![hold(Hold), kill.clone()])]);
        trials.push((0, vec![kill]));
    }
    trials
}
