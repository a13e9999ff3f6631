//! The moments at which a fault can do the most damage, and the messages whose delay extends them.

use std::collections::BTreeMap;

use seedlog::event::Event;
use seedlog::ids::NodeId;
use seedlog::machine::{Effect, Input};
use seedlog::message::Api;
use seedlog::metadata::MetadataRecord;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::cluster::View;
use seedlog_cluster::scenario::Trigger;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_cluster::scenario::script::{MessageHold, ProcessSet, Role};
use seedlog_world::{MessageKind, ProcessId};

/// The start of the name of a hold that is a [delay](seedlog_world::World::delay).
pub const DELAY_PREFIX: &str = "aim-delay";

const COMMITS: [Risk; 2] =
    [Risk::UnsentRequest(Api::OffsetCommit), Risk::AwaitedResponse(Api::OffsetCommit)];

/// How long an exposure is expected again after its first occurrence.
const FIRST_INTERVAL: Duration = Duration::from_secs(10);
/// An exposure is infrequent if its occurrences are further apart than this.
const INFREQUENT: Duration = Duration::from_secs(1);

/// Unfinished work of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Risk {
    /// A leader has appended a producer's records, and its followers do not have them.
    UnreplicatedRecords,
    /// The followers have a producer's records, and their leader does not know that.
    UnconfirmedRecords,
    /// A coordinator has appended an offset, or a change of a group or a transaction, and its
    /// followers do not have it.
    UnreplicatedState,
    /// A server is flushing a log or saving a file.
    Unflushed,
    /// The process is about to send this request. For a commit, it has processed records that are
    /// not committed.
    UnsentRequest(Api),
    /// The process has carried out this request, and still owes the response.
    UnsentResponse(Api),
    /// This request of the process may have taken effect, and the process does not know.
    AwaitedResponse(Api),
    /// A server has just been elected, truncated a log, registered, or changed an ISR or a group.
    Transition(Trigger),
}

impl Risk {
    /// Returns the delay that keeps `target` at this risk, if there is one.
    #[must_use]
    pub fn delay(self, target: ProcessSet) -> Option<MessageHold> {
        use MessageKind::{Request, Response};
        use ProcessSet::{Brokers, Everybody};
        Some(match self {
            Risk::UnreplicatedRecords | Risk::UnreplicatedState => {
                delay(Api::Fetch, Response, target, Brokers)
            }
            Risk::UnconfirmedRecords => delay(Api::Fetch, Request, Brokers, target),
            Risk::UnsentRequest(api) => delay(api, Request, target, Everybody),
            Risk::UnsentResponse(api) => delay(api, Response, target, Everybody),
            Risk::AwaitedResponse(api) => delay(api, Response, Everybody, target),
            Risk::Unflushed | Risk::Transition(_) => return None,
        })
    }

    /// Returns whether a fault at this risk is the usual way to violate a claim.
    pub(super) fn can_violate(self, claim: ClaimKind) -> bool {
        use ClaimKind::{Duplicated, Failed, Lost, Reordered, Reprocessed, Skipped, Unflushed};
        matches!(
            (self, claim),
            (Risk::UnreplicatedRecords, Lost)
                | (Risk::UnconfirmedRecords, Duplicated)
                | (Risk::UnsentResponse(Api::Produce), Duplicated | Failed | Reordered)
                | (Risk::AwaitedResponse(Api::Produce), Duplicated | Failed)
                | (Risk::UnsentRequest(Api::Produce), Lost | Unflushed)
                | (Risk::UnsentRequest(Api::OffsetCommit), Reprocessed)
                | (Risk::AwaitedResponse(Api::OffsetCommit), Skipped)
        )
    }
}

/// Returns a delay of all matching messages.
pub(super) fn delay(api: Api, kind: MessageKind, from: ProcessSet, to: ProcessSet) -> MessageHold {
    let name = DELAY_PREFIX.into();
    MessageHold { name, api: Some(api), kind, from, to, nth: 1, count: 0, in_order: true }
}

/// Returns whether a request changes state, so that it matters whether it took effect.
fn is_write(api: Api) -> bool {
    matches!(
        api,
        Api::Produce
            | Api::OffsetCommit
            | Api::JoinGroup
            | Api::SyncGroup
            | Api::InitProducerId
            | Api::AddPartitionsToTxn
            | Api::TxnOffsetCommit
            | Api::EndTxn
            | Api::WriteTxnMarkers
            | Api::AlterPartition
            | Api::AllocateProducerIds
            | Api::BrokerRegistration
            | Api::Store
    )
}

/// A process at a risk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Exposure {
    pub risk: Risk,
    pub process: ProcessId,
}

/// The past occurrences of an exposure.
#[derive(Clone, Copy, Debug)]
struct History {
    count: u64,
    last: Instant,
    /// The moving average of the time between two occurrences.
    interval: Duration,
}

/// Finds the risks in the steps of all processes. It does not use the checkers, so a run is the
/// same without them.
#[derive(Clone, Debug, Default)]
pub(crate) struct RiskMonitor {
    /// The API of the current input, if that is a request.
    request: Option<Api>,
    is_replicating: bool,
    history: BTreeMap<Exposure, History>,
    /// The exposures that began in the last step.
    pub(super) begun: Vec<Exposure>,
    /// A broker that the controller made a leader in the last step.
    pub(super) elected: Option<NodeId>,
}

impl RiskMonitor {
    /// Creates a monitor that expects writes on the leaders, and commits from the scenario's group.
    pub fn new(view: View<'_>) -> Self {
        let mut history = BTreeMap::new();
        let none = History { count: 0, last: view.world.now(), interval: Duration::ZERO };
        let members = view.scenario.group.as_ref().map_or(0, |group| group.members);
        for (process, _) in view.cluster.all(Role::Consumer).zip(0..members) {
            history.extend(COMMITS.map(|risk| (Exposure { risk, process }, none)));
        }
        let partitions = view.partitions();
        for process in partitions.iter().filter_map(|it| view.process(view.partition(it)?.leader)) {
            history.insert(Exposure { risk: Risk::UnreplicatedRecords, process }, none);
        }
        RiskMonitor { history, ..RiskMonitor::default() }
    }

    pub fn delivered(&mut self, input: &Input) {
        self.request =
            if let Input::Request { request, .. } = input { Some(request.api()) } else { None };
        self.is_replicating = matches!(input, Input::Response { response, .. }
            if matches!(response.api(), Api::Fetch | Api::QuorumFetch));
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "only a few effects begin a risk")]
    pub fn effects(&mut self, process: ProcessId, role: Role, effects: &[Effect], now: Instant) {
        for effect in effects {
            let risk = match effect {
                Effect::Append { .. } | Effect::Flush { .. } if self.is_replicating => continue,
                Effect::Append { batch, .. } if role == Role::Controller => {
                    let records = MetadataRecord::read_batch(batch).unwrap_or_default();
                    self.elected = records.into_iter().find_map(|(_, record)| match record {
                        MetadataRecord::PartitionChange { change, .. } => change.leader,
                        _ => None,
                    });
                    continue;
                }
                Effect::Append { .. } if self.request == Some(Api::Produce) => {
                    self.begin(Risk::UnconfirmedRecords, process, now);
                    Risk::UnreplicatedRecords
                }
                Effect::Append { .. } => Risk::UnreplicatedState,
                Effect::Flush { .. } | Effect::Save { .. } => Risk::Unflushed,
                Effect::Send { request, .. } if is_write(request.api()) => {
                    self.begin(Risk::UnsentRequest(request.api()), process, now);
                    Risk::AwaitedResponse(request.api())
                }
                Effect::Respond { response, .. } if is_write(response.api()) => {
                    Risk::UnsentResponse(response.api())
                }
                Effect::Note(Event::OffsetCommitted(_)) => continue,
                _ => match Trigger::of(effect) {
                    Some(trigger) => Risk::Transition(trigger),
                    None => continue,
                },
            };
            self.begin(risk, process, now);
        }
    }

    fn begin(&mut self, risk: Risk, process: ProcessId, now: Instant) {
        let exposure = Exposure { risk, process };
        if self.begun.contains(&exposure) {
            return;
        }
        self.begun.push(exposure);
        let first = History { count: 0, last: now, interval: Duration::ZERO };
        let History { count, last, interval } = self.history.entry(exposure).or_insert(first);
        let gap = now.since(*last);
        *interval = if *count > 1 { (*interval + gap) / 2 } else { gap };
        *count += 1;
        *last = now;
    }

    pub fn has_news(&self) -> bool {
        !self.begun.is_empty() || self.elected.is_some()
    }

    pub fn clear_news(&mut self) {
        self.begun.clear();
        self.elected = None;
    }

    /// Returns how often an exposure has occurred.
    pub(super) fn count(&self, exposure: Exposure) -> u64 {
        self.history.get(&exposure).map_or(0, |history| history.count)
    }

    /// Returns whether a fault may get only one chance at an exposure.
    pub(super) fn is_infrequent(&self, exposure: Exposure) -> bool {
        self.history.get(&exposure).is_none_or(|it| it.count < 2 || it.interval > INFREQUENT)
    }

    /// Returns the exposures that are part of the steady traffic, and expected again by `deadline`.
    pub(super) fn expected(&self, now: Instant, deadline: Instant) -> Vec<Exposure> {
        let is_expected = |risk: Risk, History { count, last, interval }: &History| {
            let is_steady = now < *last + if *count > 1 { *interval * 4 } else { FIRST_INTERVAL };
            // Commits can be seconds apart, and resume after a rebalance.
            COMMITS.contains(&risk) || (is_steady && *last + *interval < deadline)
        };
        self.history
            .iter()
            .filter(|(it, past)| is_expected(it.risk, past))
            .map(|(it, _)| *it)
            .collect()
    }
}
