//! A consumer's membership in its group, in either protocol: what it asks the coordinator, and what
//! follows from the answers. The connections are not here.
//!
//! - `holding`: which partitions the member holds, and which of them its application knows.
//! - `classic`: all members join at once, and their leader assigns the partitions.
//! - `consumer848`: the coordinator assigns the partitions (KIP-848).
//! - `embedded`: the bytes that members of the classic protocol exchange through the coordinator.

mod classic;
mod consumer848;
pub(crate) mod embedded;
pub(crate) mod holding;
mod leader;

use alloc::string::ToString as _;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::channel::Backoff;
use crate::client::consumer::assignor::Assignor;
use crate::client::consumer::{ConsumerSetup, GroupSetup};
use crate::client::errors::is_retriable;
use crate::client::metadata::{Cached, Metadata};
use crate::config::GroupProtocol;
use crate::error::ErrorCode;
use crate::ids::{TopicName, Uuid};
use crate::message::{Request, Response};
use crate::op::GroupMetadata;
use crate::rng::Rng;
use crate::time::{Duration, Instant};

use classic::Classic;
use consumer848::Consumer848;
use holding::Holding;

/// What a membership may use of its consumer during one call.
pub(crate) struct Context<'a> {
    pub now: Instant,
    pub setup: &'a ConsumerSetup,
    pub group: &'a GroupSetup,
    pub metadata: &'a Metadata,
    /// Whether a broker has answered for all topics that the consumer asks about.
    pub has_all_topics: bool,
    /// Whether requests with an earlier subscription of this consumer may still be on their way.
    pub has_resubscribed: bool,
    pub rng: &'a mut Rng,
    /// How many memberships this consumer has begun.
    pub rounds: &'a mut u64,
    /// The consumer's member id in the KIP-848 protocol, once it has made one.
    pub member: &'a mut Option<Arc<str>>,
}

impl Context<'_> {
    fn backoff(&mut self, failures: u32) -> Duration {
        let config = &self.setup.config;
        let backoff = Backoff { base: config.retry_backoff, max: config.retry_backoff_max };
        backoff.after(failures, self.rng)
    }

    fn assignor(&self) -> Assignor {
        match self.group.assignor {
            Some(assign) => Assignor::Custom(assign),
            None => Assignor::Known(self.setup.config.partition_assignment_strategy),
        }
    }

    fn metadata_of(&self, member: &Arc<str>, generation: i32) -> GroupMetadata {
        GroupMetadata {
            group: self.group.id.clone(),
            member: member.clone(),
            instance: self.group.instance.clone(),
            generation,
        }
    }
}

/// A request without an answer yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sent {
    /// Answers that carry an older round are ignored.
    round: u64,
    what: What,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum What {
    Join,
    Sync,
    Beat,
}

/// The next request of a member.
#[derive(Clone, Debug)]
pub(crate) struct Outgoing {
    pub request: Request,
    pub sent: Sent,
    /// How long the answer may take; none: as long as `request.timeout.ms` says.
    pub patience: Option<Duration>,
}

#[derive(Clone, Debug)]
enum Protocol {
    Classic(Classic),
    Consumer(Consumer848),
    /// The application did not poll in time, so the member has left. The next poll joins again
    /// (KIP-62).
    Away,
}

/// The membership of a consumer that has subscribed.
#[derive(Clone, Debug)]
pub(crate) struct Membership {
    topics: Vec<TopicName>,
    /// Whether the metadata has all of them.
    are_known: Cached<bool>,
    protocol: Protocol,
    /// The application must poll before this time; none while a poll waits for its answer.
    poll_by: Option<Instant>,
    /// Without `heartbeat.while.working`: when the last poll was answered. Until the next poll the
    /// member sends only what was due by then.
    silent_since: Option<Instant>,
}

impl Membership {
    pub fn new(ctx: &mut Context<'_>, topics: Vec<TopicName>) -> Self {
        let (are_known, protocol, poll_by) = (Cached::default(), Protocol::Away, None);
        let mut membership =
            Membership { topics, are_known, protocol, poll_by, silent_since: None };
        membership.begin(ctx);
        membership.poll_by = Some(ctx.now + ctx.setup.config.max_poll_interval);
        membership
    }

    fn begin(&mut self, ctx: &mut Context<'_>) {
        *ctx.rounds += 1;
        let (topics, round) = (self.topics.clone(), *ctx.rounds << 32);
        self.protocol = match ctx.setup.config.group_protocol {
            GroupProtocol::Classic => Protocol::Classic(Classic::new(topics, round, ctx.now)),
            GroupProtocol::Consumer => {
                let name = || Uuid::random(ctx.rng).to_string().into();
                let member = Arc::clone(ctx.member.get_or_insert_with(name));
                Protocol::Consumer(Consumer848::new(topics, round, ctx.now, member))
            }
        };
    }

    /// The topics of the subscription, sorted.
    pub fn topics(&self) -> &[TopicName] {
        &self.topics
    }

    pub fn resubscribe(&mut self, topics: Vec<TopicName>) {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.resubscribe(topics.clone()),
            Protocol::Consumer(consumer) => consumer.resubscribe(topics.clone()),
            Protocol::Away => {}
        }
        self.topics = topics;
        self.are_known = Cached::default();
    }

    /// The application polls. If the member has left because the last poll was too long ago, it
    /// joins again.
    pub fn polled(&mut self, ctx: &mut Context<'_>) {
        self.poll_by = None;
        self.silent_since = None;
        if let Protocol::Away = self.protocol {
            self.begin(ctx);
        }
    }

    /// The poll was answered: the application must poll again within `max.poll.interval.ms`.
    pub fn poll_answered(&mut self, ctx: &Context<'_>) {
        self.poll_by = Some(ctx.now + ctx.setup.config.max_poll_interval);
        self.silent_since = (!ctx.setup.config.heartbeat_while_working).then_some(ctx.now);
    }

    /// Takes the steps that need no answer. If the application has not polled in time, gives the
    /// request with which the member leaves.
    pub fn drive(&mut self, ctx: &Context<'_>, holding: &mut Holding) -> Option<Request> {
        if self.poll_by.is_some_and(|at| at <= ctx.now) {
            self.poll_by = None;
            let leave_request = self.leave_request(ctx);
            self.protocol = Protocol::Away;
            holding.lose();
            return leave_request;
        }
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.drive(ctx, holding),
            Protocol::Consumer(consumer) => consumer.drive(ctx, holding),
            Protocol::Away => {}
        }
        None
    }

    /// Whether there is a request to send to the coordinator now.
    pub fn wants(&self, now: Instant, holding: &Holding) -> bool {
        let now = self.silent_since.map_or(now, |since| since.min(now));
        match &self.protocol {
            Protocol::Classic(classic) => classic.wants(now, holding),
            Protocol::Consumer(consumer) => consumer.wants(now, holding),
            Protocol::Away => false,
        }
    }

    /// Gives the request to send to the coordinator.
    ///
    /// # Panics
    /// If nothing is [wanted](Self::wants).
    pub fn ask(&mut self, ctx: &Context<'_>, holding: &Holding) -> Outgoing {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.ask(ctx, holding),
            Protocol::Consumer(consumer) => consumer.ask(ctx, holding),
            Protocol::Away => panic!("a member that is away asks nothing"),
        }
    }

    pub fn answered(
        &mut self,
        ctx: &mut Context<'_>,
        holding: &mut Holding,
        sent: Sent,
        response: &Response,
    ) {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.answered(ctx, holding, sent, response),
            Protocol::Consumer(consumer) => consumer.answered(ctx, holding, sent, response),
            Protocol::Away => {}
        }
    }

    /// The request will have no answer: tries again later.
    pub fn unanswered(&mut self, ctx: &mut Context<'_>, sent: Sent) {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.unanswered(ctx, sent),
            Protocol::Consumer(consumer) => consumer.unanswered(ctx, sent),
            Protocol::Away => {}
        }
    }

    /// Whether a coordinator that answers this request without an error surely knows which
    /// partitions this member holds.
    pub fn is_confirmed_by(&self, sent: Sent) -> bool {
        match &self.protocol {
            Protocol::Classic(classic) => classic.is_confirmed_by(sent),
            Protocol::Consumer(consumer) => consumer.is_confirmed_by(sent),
            Protocol::Away => false,
        }
    }

    /// The next request goes to a different coordinator than the last. `due`: a request is due
    /// already, since that time.
    pub fn moved(&mut self, due: Option<Instant>) {
        if let Protocol::Consumer(consumer) = &mut self.protocol {
            consumer.moved(due);
        }
    }

    /// Whether the coordinator must confirm this member's partitions before the member asks it for
    /// committed offsets. A coordinator that was replaced may still answer, and with old offsets:
    /// it has missed later commits for these partitions. But it cannot confirm them, for it has
    /// missed their assignment, too.
    pub fn shall_confirm(&mut self, now: Instant) -> bool {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.shall_confirm(now),
            Protocol::Consumer(consumer) => consumer.shall_confirm(now),
            Protocol::Away => false,
        }
    }

    /// The coordinator has refused a commit in the name of this member.
    pub fn refused(&mut self, by: &GroupMetadata, error: ErrorCode, holding: &mut Holding) {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.refused(by, error, holding),
            // The answers to its heartbeats say the same.
            Protocol::Consumer(_) | Protocol::Away => {}
        }
    }

    /// The member and generation that a commit names.
    ///
    /// # Errors
    /// REBALANCE_IN_PROGRESS while the member joins; otherwise the error that ended the membership.
    pub fn standing(&self, ctx: &Context<'_>) -> Result<GroupMetadata, ErrorCode> {
        let (member, generation) = match &self.protocol {
            Protocol::Classic(classic) => classic.standing()?,
            Protocol::Consumer(consumer) => consumer.standing()?,
            Protocol::Away => return Err(ErrorCode::UnknownMemberId),
        };
        Ok(ctx.metadata_of(member, generation))
    }

    /// The member id and epoch that OffsetFetch names in the KIP-848 protocol.
    pub fn fetches_as(&self) -> Option<(Arc<str>, i32)> {
        let Protocol::Consumer(consumer) = &self.protocol else { return None };
        consumer.standing().ok().map(|(member, epoch)| (member.clone(), epoch))
    }

    /// The error after which the member does not join again by itself.
    pub fn failure(&self) -> Option<ErrorCode> {
        match &self.protocol {
            Protocol::Classic(classic) => classic.failure(),
            Protocol::Consumer(consumer) => consumer.failure(),
            Protocol::Away => None,
        }
    }

    /// The request with which the member leaves; none for a static member of the classic protocol,
    /// which does not tell the coordinator (KIP-345).
    pub fn leave_request(&self, ctx: &Context<'_>) -> Option<Request> {
        match &self.protocol {
            Protocol::Classic(classic) => classic.leave_request(ctx),
            Protocol::Consumer(consumer) => consumer.leave_request(ctx),
            Protocol::Away => None,
        }
    }

    /// Topics that the leader of a classic group must know to assign them, beside its own.
    pub fn extra_topics(&self) -> &[TopicName] {
        match &self.protocol {
            Protocol::Classic(classic) => classic.extra_topics(),
            Protocol::Consumer(_) | Protocol::Away => &[],
        }
    }

    /// Whether the member misses a topic in the metadata.
    pub fn wants_metadata(&mut self, metadata: &Metadata) -> bool {
        let unknown = !self.are_known.get(metadata, || metadata.has_all(&self.topics));
        let lost = match &self.protocol {
            Protocol::Consumer(consumer) => consumer.is_lost(metadata),
            Protocol::Classic(_) | Protocol::Away => false,
        };
        unknown || lost
    }

    /// When [`Self::wants`] has a request, if no answer and no poll comes first.
    pub fn deadline(&self, holding: &Holding) -> Option<Instant> {
        let protocol = match &self.protocol {
            Protocol::Classic(classic) => classic.deadline(holding),
            Protocol::Consumer(consumer) => consumer.deadline(holding),
            Protocol::Away => None,
        };
        protocol.filter(|at| self.silent_since.is_none_or(|since| *at <= since))
    }

    /// When the member leaves unless the application polls.
    pub fn poll_by(&self) -> Option<Instant> {
        self.poll_by
    }
}

/// Whether the same request may succeed later.
fn is_passing(error: ErrorCode) -> bool {
    is_retriable(error) || error == ErrorCode::UnknownServerError
}

/// The error in an answer of the group APIs. Any other answer counts as a broken connection.
pub(crate) fn error_of(response: &Response) -> ErrorCode {
    if let Response::JoinGroup(response) = response {
        response.error
    } else if let Response::SyncGroup(response) = response {
        response.error
    } else if let Response::Heartbeat(response) = response {
        response.error
    } else if let Response::ConsumerGroupHeartbeat(response) = response {
        response.error
    } else {
        ErrorCode::NetworkException
    }
}
