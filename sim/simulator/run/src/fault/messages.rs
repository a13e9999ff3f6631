//! Plans faults that delay or drop the messages of one API, while other messages flow normally.

use seedlog::message::Api;
use seedlog_cluster::scenario::script::{Action, MessageHold, ProcessSet};
use seedlog_cluster::scenario::{FaultKind, Scenario, Target};
use seedlog_world::MessageKind;

use super::{PlannedFault, Source, Survivors};

const QUORUM_APIS: &[Api] = &[
    Api::Vote,
    Api::BeginQuorumEpoch,
    Api::QuorumFetch,
    Api::FetchSnapshot,
    Api::BrokerRegistration,
    Api::BrokerHeartbeat,
    Api::AlterPartition,
    Api::AllocateProducerIds,
];
const PARTITION_APIS: &[Api] = &[
    Api::Produce,
    Api::Fetch,
    Api::Metadata,
    Api::ListOffsets,
    Api::OffsetForLeaderEpoch,
    Api::InitProducerId,
];
const GROUP_APIS: &[Api] = &[
    Api::FindCoordinator,
    Api::JoinGroup,
    Api::SyncGroup,
    Api::Heartbeat,
    Api::LeaveGroup,
    Api::ConsumerGroupHeartbeat,
    Api::OffsetCommit,
    Api::OffsetFetch,
];
const TRANSACTION_APIS: &[Api] =
    &[Api::AddPartitionsToTxn, Api::TxnOffsetCommit, Api::EndTxn, Api::WriteTxnMarkers];

/// Returns the APIs that the processes of a scenario use.
fn apis_in_use(scenario: &Scenario) -> Vec<Api> {
    let has_groups = scenario.group.is_some() || !scenario.apps.is_empty();
    let transacts =
        scenario.transactions.is_some() || scenario.apps.iter().any(|app| app.is_exactly_once());
    let lists = [
        (true, QUORUM_APIS),
        (true, PARTITION_APIS),
        (has_groups, GROUP_APIS),
        (transacts, TRANSACTION_APIS),
    ];
    lists.iter().filter(|(is_used, _)| *is_used).flat_map(|(_, apis)| *apis).copied().collect()
}

impl Survivors<'_> {
    /// Plans to hold the next few requests or responses of one API, and the messages behind them on
    /// their connections. For `lose`, drops only the matching messages.
    pub(super) fn hold(&self, number: usize, source: &mut Source) -> Option<PlannedFault> {
        let is_anywhere = source.settings.target == Target::Anyone && source.coordinator.is_none();
        let end = match is_anywhere {
            true => ProcessSet::Everybody,
            false => self.view.cluster.only(self.target(source)?),
        };
        let Source { settings, rng, .. } = source;
        let apis = if settings.apis.is_empty() {
            &apis_in_use(self.view.scenario)
        } else {
            &settings.apis
        };
        let api = Some(rng.pick(apis));
        let kind = if rng.chance(1, 2) { MessageKind::Request } else { MessageKind::Response };
        let name = format!("late{number}");
        let count = 1 + rng.below(3);
        let in_order = settings.kind == FaultKind::Hold;
        let hold = |from, to| {
            Action::Hold(MessageHold {
                name: name.clone(),
                api,
                kind,
                from,
                to,
                nth: 1,
                count,
                in_order,
            })
        };
        let mut begin = vec![hold(end.clone(), ProcessSet::Everybody)];
        if !is_anywhere {
            begin.push(hold(ProcessSet::Everybody, end));
        }
        let end = if in_order { Action::Release(name, 0) } else { Action::Drop(name) };
        Some(PlannedFault { begin, end: vec![end], ..PlannedFault::default() })
    }
}
