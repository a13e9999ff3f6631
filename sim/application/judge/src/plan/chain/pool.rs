//! The faults from which chains are drawn.

use std::collections::BTreeSet;

use seedlog::collections::CollectTree as _;
use seedlog::message::Api;
use seedlog::message::produce::Acks;
use strum::VariantArray;

use crate::fault::Action::{self, *};
use crate::fault::When::{After, Before};
use crate::fault::{CallPoint, Effect, Failure, Fault, KafkaFailure, Target};
use crate::plan::Planner;
use crate::plan::traffic::two_phase_timeout;
use crate::rules::Rule;

/// Longer than `max.poll.interval.ms`.
const LONGEST_SECONDS: u64 = 400;
/// Longer than the usual timeouts of requests and sessions. A fault of a minute is a long fault.
const LONGEST_SHORT_SECONDS: u64 = 59;
/// With the real clock, and for a two-phase commit, whose transaction must never time out.
const LIMITED_SECONDS: u64 = 10;
/// The faults at the fetches with which an instance restores its state.
const AT_RESTORE: [Action; 6] = [Hold, Slow, RetriableError, LoseResponse, Failover, Kill];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, VariantArray)]
pub enum Family {
    Restart,
    Rebalance,
    Error,
    Delay,
    Election,
    Outage,
}

/// When an application sends a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Occasion {
    /// While it handles inputs. A fault without a request can also fire then.
    Work,
    /// When it starts, joins its group, or looks for a broker.
    Recovery,
    /// When it reads its state from a topic.
    Restore,
}

/// A kind of request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Point<'a> {
    request: Target,
    topic: Option<&'a str>,
    call: Option<&'a CallPoint>,
    occasion: Occasion,
}

impl Point<'_> {
    /// A restore takes most of the time of a start, and a fault without a request can come at any
    /// moment. `has_start` says whether the chain has started an instance.
    pub const fn weight(self, has_start: bool) -> usize {
        match self.occasion {
            Occasion::Restore if has_start => 8,
            Occasion::Work | Occasion::Recovery if self.request.is_none() => 3,
            Occasion::Work | Occasion::Recovery | Occasion::Restore => 1,
        }
    }
}

/// A fault without its moment and its length.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Link {
    pub fault: Fault,
    pub family: Family,
    pub occasion: Occasion,
    /// The most seconds that it may last.
    pub longest: u64,
    /// Whether the process writes with acks=all.
    pub waits_for_replicas: bool,
    pub sends_leader_epochs: bool,
}

impl Link {
    pub fn point(&self) -> Point<'_> {
        let Fault { request, topic, call, .. } = &self.fault;
        Point {
            request: *request,
            topic: topic.as_deref(),
            call: call.as_ref(),
            occasion: self.occasion,
        }
    }

    pub fn longest_short(&self) -> u64 {
        self.longest.min(LONGEST_SHORT_SECONDS)
    }
}

pub struct Pool {
    pub links: Vec<Link>,
    /// The number of inputs in the middle of a round.
    pub middle: usize,
    /// The processes that a kill at an early commit can meet.
    committers: BTreeSet<String>,
}

fn family(fault: &Fault) -> Option<Family> {
    Some(match fault.parse().ok()?.effect {
        Effect::Kill | Effect::Terminate | Effect::RollingReplacement | Effect::HoldAndKill(_) => {
            Family::Restart
        }
        Effect::Pause(_)
        | Effect::LongPause
        | Effect::Join
        | Effect::ScaleOutAndIn
        | Effect::Fail(Failure::Kafka(KafkaFailure::Rebalance | KafkaFailure::ExpireMember), _) => {
            Family::Rebalance
        }
        Effect::BrokerRestart { .. }
        | Effect::StaleBroker(_)
        | Effect::BrokerCrash
        | Effect::DelayedFailover(_)
        | Effect::Fail(
            Failure::Kafka(KafkaFailure::MoveLeader | KafkaFailure::MoveCoordinator),
            _,
        ) => Family::Election,
        Effect::HoldOne
        | Effect::HoldAll
        | Effect::SlowResponse(_)
        | Effect::Slow { .. }
        | Effect::Throttle { .. } => Family::Delay,
        Effect::Silence(_) | Effect::KafkaSilence(_) | Effect::KafkaOutage(_) => Family::Outage,
        Effect::Fail(..) if fault.is_outage() => Family::Outage,
        Effect::Fail(..) | Effect::Overtake => Family::Error,
        Effect::DatabaseCrash
        | Effect::Downtime(_)
        | Effect::QuietPeriod(_)
        | Effect::Workload(_)
        | Effect::Records(_)
        | Effect::Race
        | Effect::Lag(_)
        | Effect::Upgrade
        | Effect::Rollback => return None,
    })
}

impl Pool {
    pub fn new(planner: &Planner<'_>, singles: &[Fault]) -> Pool {
        let mut links = BTreeSet::new();
        for fault in singles.iter().filter(|fault| !fault.awaits_lookup()) {
            let occasion = if fault.after_inputs > 0 { Occasion::Work } else { Occasion::Recovery };
            links.extend(planner.link(fault, occasion));
            if fault.request.api().is_some() && fault.action == LoseResponse {
                let delay = Fault { action: Hold, millis: Some(1), ..fault.clone() };
                links.extend(planner.link(&delay, occasion));
            }
        }
        let processes = planner.processes();
        for process in &processes {
            let at_work = planner.further_faults(process);
            links.extend(at_work.iter().filter_map(|fault| planner.link(fault, Occasion::Work)));
            let at_restore = planner.faults_at_restore(process);
            links
                .extend(at_restore.iter().flat_map(|fault| planner.link(fault, Occasion::Restore)));
        }
        let may_kill = planner.scope.classes.contains(&Kill.class());
        let committers =
            processes.into_iter().filter(|process| may_kill && planner.can_commit_early(process));
        Pool {
            links: links.into_iter().collect(),
            middle: planner.pace.middle(),
            committers: committers.map(Into::into).collect_tree(),
        }
    }

    /// Returns whether a commit may pass an output that a fault keeps back.
    pub fn may_commit_early(&self, fault: &Fault) -> bool {
        self.committers.contains(&fault.process)
            && fault.action.delays_output()
            && fault.parse().is_ok_and(|parsed| parsed.trigger.is_before_write())
    }
}

impl Planner<'_> {
    /// Returns `None` if a chain cannot have a fault.
    fn link(&self, fault: &Fault, occasion: Occasion) -> Option<Link> {
        let history = &self.baseline.history;
        let is_chosen = self.actions.contains(&fault.action)
            && self.scope.classes.contains(&fault.action.class());
        // Another instance can take over only from one that has partitions.
        let needs_work = fault.action.is_pause();
        let mut batches =
            history.batches.iter().filter(|batch| batch.by.process() == fault.process);
        let waits_for_replicas = batches.all(|batch| batch.acks == Acks::All);
        let signature = history.signatures.get(&fault.process);
        let is_limited =
            !self.is_simulated() || two_phase_timeout(history, &fault.process).is_some();
        let longest = if is_limited {
            LIMITED_SECONDS
        } else if self.scope.skips_long_faults {
            LONGEST_SHORT_SECONDS
        } else {
            LONGEST_SECONDS
        };
        (is_chosen && (!needs_work || occasion == Occasion::Work)).then_some(Link {
            fault: Fault { after_inputs: 0, last: false, ..fault.clone() },
            family: family(fault)?,
            occasion,
            longest,
            waits_for_replicas,
            sends_leader_epochs: signature.is_some_and(|it| it.sends_leader_epochs),
        })
    }

    /// Returns the faults that are not among the single ones of a plan.
    fn further_faults(&self, process: &str) -> Vec<Fault> {
        let mut faults = Vec::from_iter(
            [Kill, Terminate, BrokerRestart, NewAddress]
                .map(|action| Fault::without_request(action, process)),
        );
        if self.baseline.history.is_member(process) {
            faults.push(Fault::without_request(Join, process));
        }
        let deploys = self.deploys_of(process).into_iter().flat_map(|case| case.faults);
        faults.extend(deploys.filter(|fault| fault.action.is_rollout()));
        for action in [Outage, HoldAll, Silence] {
            faults.extend(self.at_outputs(process, action));
        }
        let slow = self.at_outputs(process, Slow).into_iter();
        faults.extend(slow.map(|fault| Fault { when: After, ..fault }));
        for api in [Api::Fetch, Api::OffsetCommit, Api::EndTxn] {
            let slow = self.at_first_of(process, &[api], Slow);
            faults.extend(slow.map(|fault| Fault { when: After, ..fault }));
        }
        for action in [KafkaOutage, KafkaSilence] {
            let apis = [Api::Produce, Api::OffsetCommit, Api::Fetch];
            faults.extend(self.at_first_of(process, &apis, action));
        }
        let failovers =
            self.delayed_failovers(process).into_iter().filter(|case| case.is_essential);
        faults.extend(failovers.flat_map(|case| case.faults));
        faults
    }

    /// The runs without faults begin without state, so they may not have these requests.
    fn faults_at_restore(&self, process: &str) -> Vec<Fault> {
        let history = &self.baseline.history;
        let kinds = history.requests.keys().filter(|kind| kind.process == process);
        let topics = kinds.filter_map(|kind| {
            let topic = kind.topic.as_ref()?;
            let is_changelog = Rule::StateTopic.matches(topic)
                && !self
                    .steady_requests(process, Api::Fetch)
                    .iter()
                    .any(|read| read.topic == kind.topic);
            (is_changelog || history.preloaded.contains(topic)).then_some(topic)
        });
        let mut faults = Vec::new();
        for topic in topics {
            for action in AT_RESTORE {
                let when = if matches!(action, RetriableError | Failover) { Before } else { After };
                faults.push(Fault {
                    topic: Some(topic.to_string()),
                    millis: (action == Hold).then_some(1),
                    ..Fault::new(action, process, when, Api::Fetch)
                });
            }
        }
        faults
    }
}
