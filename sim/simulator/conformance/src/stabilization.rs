//! Conformance check D10: after the last fault ends, the cluster stabilizes and works as if there
//! had been no faults.

use seedlog::error::ErrorCode;
use seedlog::event::Event;
use seedlog::machine::Effect;
use seedlog::message::{Api, Response};
use seedlog::op::Outcome;
use seedlog_cluster::cluster::View;

use super::context::Step;

/// Requests that are sent only after a change or a failure.
const RECOVERY_APIS: [Api; 11] = [
    Api::FindCoordinator,
    Api::JoinGroup,
    Api::SyncGroup,
    Api::LeaveGroup,
    Api::InitProducerId,
    Api::OffsetForLeaderEpoch,
    Api::BrokerRegistration,
    Api::AlterPartition,
    Api::Vote,
    Api::BeginQuorumEpoch,
    Api::EndQuorumEpoch,
];

/// Describes what the step did that no process does in a stable cluster, if anything.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other effects occur in a stable cluster")]
pub fn instability(step: &Step<'_>) -> Option<String> {
    if step.longest_call > step.scenario.phases.stabilization / 2 {
        return Some(format!("took {:?} to complete a call", step.longest_call));
    }
    step.effects.iter().find_map(|effect| match effect {
        Effect::Send { request, .. } if RECOVERY_APIS.contains(&request.api()) => {
            Some(format!("sent {}", request.api().name()))
        }
        Effect::Respond { response, .. } => {
            // These errors occur without faults: the previous transaction's markers or a producer
            // id allocation may be in progress, and a short retention may overtake a consumer.
            let benign = [
                ErrorCode::ConcurrentTransactions,
                ErrorCode::CoordinatorLoadInProgress,
                ErrorCode::OffsetOutOfRange,
            ];
            let error = error_of(response).filter(|it| !benign.contains(it))?;
            Some(format!("rejected {} with {error:?}", response.api().name()))
        }
        Effect::Return { outcome: Outcome::Failed(error) | Outcome::Unknown(error), .. }
            if *error != ErrorCode::TransactionAbortable =>
        {
            Some(format!("returned {error:?} to its application"))
        }
        Effect::Close { .. } => Some("closed a connection".into()),
        Effect::Truncate { .. } => Some("truncated a log".into()),
        Effect::Note(Event::LeaderStarted { .. } | Event::RoleChanged { .. }) => {
            Some("changed its role".into())
        }
        Effect::Note(Event::Group(note)) => Some(format!("changed group {}", note.group)),
        _ => None,
    })
}

/// Describes a partition whose metadata has not recovered from the faults, if there is one.
#[must_use]
pub fn unsettled(view: View<'_>) -> Option<String> {
    let config = &view.scenario.controller;
    let prefers = config.auto_leader_rebalance
        && config.leader_imbalance_check_interval <= view.scenario.phases.stabilization;
    // A leaderless partition may need an operator. Check L0 covers that case.
    let mut led = view.image.partitions().filter(|(_, state)| view.process(state.leader).is_some());
    led.find_map(|(id, state)| {
        let problems = [
            (state.isr.len() < state.replicas.len(), "has replicas outside its ISR"),
            (state.is_reassigning(), "is still being reassigned"),
            (prefers && state.leader != state.replicas[0], "is not led by its preferred leader"),
        ];
        problems.iter().find(|(applies, _)| *applies).map(|(_, problem)| format!("{id} {problem}"))
    })
}

/// Returns the first error in a response.
#[expect(clippy::wildcard_enum_match_arm, reason = "no check needs the errors of other responses")]
pub fn error_of(response: &Response) -> Option<ErrorCode> {
    fn first<T>(top_level: ErrorCode, parts: &[T], error: impl Fn(&T) -> ErrorCode) -> ErrorCode {
        [top_level]
            .into_iter()
            .chain(parts.iter().map(error))
            .find(|it| !it.is_ok())
            .unwrap_or_default()
    }
    let none = ErrorCode::None;
    let error = match response {
        Response::Fetch(it) => first(it.error, &it.partitions, |it| it.error),
        Response::Produce(it) => first(none, &it.partitions, |it| it.error),
        Response::ListOffsets(it) => first(none, &it.partitions, |it| it.error),
        Response::OffsetCommit(it) => first(none, &it.partitions, |it| it.2),
        Response::TxnOffsetCommit(it) => first(none, &it.partitions, |it| it.2),
        Response::OffsetFetch(it) => first(none, &it.groups, |it| it.error),
        Response::AddPartitionsToTxn(it) => {
            first(it.error, &it.transactions, |it| first(none, &it.1, |it| it.2))
        }
        Response::WriteTxnMarkers(it) => {
            first(none, &it.markers, |it| first(none, &it.partitions, |it| it.2))
        }
        Response::CreateTopics(it) => first(none, &it.topics, |it| it.error),
        Response::DeleteTopics(it) => first(none, &it.topics, |it| it.error),
        Response::CreatePartitions(it) => first(none, &it.topics, |it| it.1),
        Response::IncrementalAlterConfigs(it) => first(none, &it.resources, |it| it.1),
        Response::AlterPartitionReassignments(it) => first(it.error, &it.partitions, |it| it.2),
        Response::ElectLeaders(it) => first(it.error, &it.partitions, |it| it.2),
        Response::FindCoordinator(it) => first(none, &it.coordinators, |it| it.error),
        Response::InitProducerId(it) => it.error,
        Response::JoinGroup(it) => it.error,
        Response::SyncGroup(it) => it.error,
        Response::Heartbeat(it) => it.error,
        Response::ConsumerGroupHeartbeat(it) => it.error,
        Response::AddOffsetsToTxn(it) => it.error,
        Response::EndTxn(it) => it.error,
        Response::BrokerHeartbeat(it) => it.error,
        Response::QuorumFetch(it) => it.error,
        Response::FetchSnapshot(it) => it.error,
        _ => none,
    };
    (!error.is_ok()).then_some(error)
}
