//! Broker heartbeats, which determine whether a broker is fenced, active or shutting down (KIP-631,
//! KIP-841).

use alloc::vec::Vec;

use crate::controller::election::{elect_leaderless, leave};
use crate::controller::recovery::{elect_longest_logs, exclude_incomplete};
use crate::controller::rules::{Draft, Rules};
use crate::controller::session::Sessions;
use crate::error::ErrorCode;
use crate::ids::{BrokerEpoch, NodeId, Offset};
use crate::message::cluster::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use crate::metadata::{BrokerImage, Image, MetadataRecord};
use crate::time::Instant;

/// The controller's view of a broker's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum BrokerState {
    Fenced,
    Unfenced,
    ControlledShutdown,
    ShutdownNow,
}

/// The inputs that determine a broker's next state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TransitionInput {
    pub fence: bool,
    pub shutdown: bool,
    /// The broker has applied its own registration.
    pub caught_up: bool,
    /// The broker leads at least one partition.
    pub leads: bool,
    /// All active brokers have applied the records that moved its leaderships away.
    pub known: bool,
}

/// Returns the state after a heartbeat (Kafka's `calculateNextBrokerState`).
pub(super) fn next_state(state: BrokerState, input: TransitionInput) -> BrokerState {
    match state {
        BrokerState::Fenced if input.shutdown => BrokerState::ShutdownNow,
        BrokerState::Fenced if !input.fence && input.caught_up => BrokerState::Unfenced,
        BrokerState::Fenced => BrokerState::Fenced,
        BrokerState::Unfenced => match (input.fence, input.shutdown) {
            (true, true) => BrokerState::ShutdownNow,
            (true, false) => BrokerState::Fenced,
            (false, true) if input.leads => BrokerState::ControlledShutdown,
            (false, true) => BrokerState::ShutdownNow,
            (false, false) => BrokerState::Unfenced,
        },
        BrokerState::ControlledShutdown if !input.leads && input.known => BrokerState::ShutdownNow,
        BrokerState::ControlledShutdown => BrokerState::ControlledShutdown,
        BrokerState::ShutdownNow => BrokerState::ShutdownNow,
    }
}

/// Returns the registered broker, or STALE_BROKER_EPOCH if `epoch` is not its current epoch.
pub(super) fn check_epoch(
    image: &Image,
    node: NodeId,
    epoch: BrokerEpoch,
) -> Result<&BrokerImage, ErrorCode> {
    let broker = image.brokers.get(&node).filter(|broker| broker.epoch == epoch);
    broker.ok_or(ErrorCode::StaleBrokerEpoch)
}

/// Renews a broker's session and determines its next state.
pub(super) fn heartbeat(
    draft: &mut Draft<'_>,
    rules: Rules<'_>,
    sessions: &mut Sessions,
    now: Instant,
    request: &BrokerHeartbeatRequest,
) -> BrokerHeartbeatResponse {
    let BrokerHeartbeatRequest { node, epoch, metadata_offset, want_fence, want_shutdown, .. } =
        *request;
    let state = match check_epoch(draft.state(), node, epoch) {
        Ok(broker) => state_of(broker),
        Err(error) => {
            return BrokerHeartbeatResponse {
                error,
                caught_up: false,
                fenced: true,
                should_shutdown: false,
            };
        }
    };
    sessions.touch(node, epoch, metadata_offset, now + rules.config.broker_session_timeout);
    sessions.report_logs(node, &request.logs);
    exclude_incomplete(draft, rules, request);
    let input = TransitionInput {
        fence: want_fence,
        shutdown: want_shutdown,
        caught_up: metadata_offset >= Offset(epoch.0),
        leads: want_shutdown && draft.state().partitions().any(|(_, p)| p.leader == node),
        known: want_shutdown && is_known(draft, sessions, node),
    };
    let next = next_state(state, input);
    if next != state {
        transition(draft, rules, sessions, node, epoch, next);
    }
    elect_longest_logs(draft, rules, sessions, request);
    BrokerHeartbeatResponse {
        error: ErrorCode::None,
        caught_up: input.caught_up,
        fenced: matches!(next, BrokerState::Fenced | BrokerState::ShutdownNow),
        should_shutdown: next == BrokerState::ShutdownNow,
    }
}

fn state_of(broker: &BrokerImage) -> BrokerState {
    if broker.fenced {
        BrokerState::Fenced
    } else if broker.in_controlled_shutdown {
        BrokerState::ControlledShutdown
    } else {
        BrokerState::Unfenced
    }
}

/// Returns whether all active brokers have applied the record that moved the last leadership away
/// from a stopping broker. A newly active controller does not have that offset, and uses the end of
/// the log.
fn is_known(draft: &Draft<'_>, sessions: &mut Sessions, node: NodeId) -> bool {
    let after = sessions.shutdown_after(node).unwrap_or(draft.next() + -1);
    sessions.wait_for(node, after);
    sessions.lowest_active(draft.state()) >= after
}

fn transition(
    draft: &mut Draft<'_>,
    rules: Rules<'_>,
    sessions: &mut Sessions,
    node: NodeId,
    epoch: BrokerEpoch,
    next: BrokerState,
) {
    let (fenced, in_controlled_shutdown) = match next {
        BrokerState::Fenced => (true, false),
        BrokerState::ShutdownNow => (true, true),
        BrokerState::Unfenced => (false, false),
        BrokerState::ControlledShutdown => (false, true),
    };
    let was_fenced = draft.state().brokers.get(&node).is_some_and(|broker| broker.fenced);
    if !(fenced && was_fenced) {
        let change = MetadataRecord::BrokerChange { node, epoch, fenced, in_controlled_shutdown };
        draft.push(change);
    }
    match next {
        BrokerState::Unfenced => elect_leaderless(draft, rules, node),
        BrokerState::Fenced | BrokerState::ControlledShutdown | BrokerState::ShutdownNow => {
            leave(draft, rules, node, false);
            sessions.wait_for(node, draft.next() + -1);
        }
    }
}

/// Fences the brokers whose sessions expired, unless they are already fenced.
pub(super) fn fence(draft: &mut Draft<'_>, rules: Rules<'_>, silent: &[NodeId]) {
    let live = silent.iter().filter_map(|node| Some((*node, draft.state().brokers.get(node)?)));
    let live: Vec<(NodeId, BrokerEpoch)> =
        live.filter(|(_, broker)| !broker.fenced).map(|(node, b)| (node, b.epoch)).collect();
    for (node, epoch) in live {
        draft.push(MetadataRecord::BrokerChange {
            node,
            epoch,
            fenced: true,
            in_controlled_shutdown: false,
        });
        leave(draft, rules, node, false);
    }
}

#[cfg(test)]
mod tests;
