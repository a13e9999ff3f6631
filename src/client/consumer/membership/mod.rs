//! A consumer's group membership under either protocol. It builds the requests to the coordinator
//! and handles the responses. It does not manage connections.
//!
//! - `ownership` tracks the partitions that the member owns and those reported to the application.
//! - `classic` is the classic protocol: all members join together and the group leader assigns the
//!   partitions.
//! - `consumer848` is the KIP-848 protocol: the coordinator assigns the partitions.
//! - `embedded` encodes the data that classic members exchange through the coordinator.

mod classic;
mod consumer848;
pub(crate) mod embedded;
mod leader;
pub(crate) mod ownership;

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
use ownership::Ownership;

/// The consumer state that a membership can access during one call.
pub(crate) struct Context<'a> {
    pub now: Instant,
    pub setup: &'a ConsumerSetup,
    pub group: &'a GroupSetup,
    pub metadata: &'a Metadata,
    /// Whether a Metadata response has covered all topics that the consumer requested.
    pub has_all_topics: bool,
    /// Whether requests with an earlier subscription of this consumer may still be in flight.
    pub has_resubscribed: bool,
    pub rng: &'a mut Rng,
    /// The number of memberships that this consumer has started.
    pub rounds: &'a mut u64,
    /// The consumer's member id in the KIP-848 protocol, once it has generated one.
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

/// The tag of an in-flight membership request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sent {
    /// Responses from an older round are ignored.
    round: u64,
    kind: RequestKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequestKind {
    Join,
    Sync,
    Heartbeat,
}

/// The next request of a member.
#[derive(Clone, Debug)]
pub(crate) struct Outgoing {
    pub request: Request,
    pub sent: Sent,
    /// The request timeout, or `None` for `request.timeout.ms`.
    pub timeout: Option<Duration>,
}

#[derive(Clone, Debug)]
enum Protocol {
    Classic(Classic),
    Consumer(Consumer848),
    /// The application did not poll in time, so the member left. The next poll rejoins (KIP-62).
    PollTimedOut,
}

/// The membership of a subscribed consumer.
#[derive(Clone, Debug)]
pub(crate) struct Membership {
    topics: Vec<TopicName>,
    /// Whether all subscribed topics are in the metadata.
    are_known: Cached<bool>,
    protocol: Protocol,
    /// The deadline for the next poll, or `None` while a poll is pending.
    poll_by: Option<Instant>,
    /// When the last poll returned, if `heartbeat.while.working` is off. Until the next poll, the
    /// member sends only the requests that were due by then.
    silent_since: Option<Instant>,
}

impl Membership {
    pub fn new(ctx: &mut Context<'_>, topics: Vec<TopicName>) -> Self {
        let poll_by = None;
        let mut membership = Membership {
            topics,
            are_known: Cached::default(),
            protocol: Protocol::PollTimedOut,
            poll_by,
            silent_since: None,
        };
        membership.begin(ctx);
        membership.poll_by = Some(ctx.now + ctx.setup.config.max_poll_interval);
        membership
    }

    fn begin(&mut self, ctx: &mut Context<'_>) {
        *ctx.rounds += 1;
        let topics = self.topics.clone();
        let round = *ctx.rounds << 32;
        self.protocol = match ctx.setup.config.group_protocol {
            GroupProtocol::Classic => Protocol::Classic(Classic::new(topics, round, ctx.now)),
            GroupProtocol::Consumer => {
                let name = || Uuid::random(ctx.rng).to_string().into();
                let member = Arc::clone(ctx.member.get_or_insert_with(name));
                Protocol::Consumer(Consumer848::new(topics, round, ctx.now, member))
            }
        };
    }

    /// Returns the subscribed topics, sorted.
    pub fn topics(&self) -> &[TopicName] {
        &self.topics
    }

    pub fn resubscribe(&mut self, topics: Vec<TopicName>) {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.resubscribe(topics.clone()),
            Protocol::Consumer(consumer) => consumer.resubscribe(topics.clone()),
            Protocol::PollTimedOut => {}
        }
        self.topics = topics;
        self.are_known = Cached::default();
    }

    /// Handles the start of a poll. Rejoins if the member left after `max.poll.interval.ms`.
    pub fn polled(&mut self, ctx: &mut Context<'_>) {
        self.poll_by = None;
        self.silent_since = None;
        if let Protocol::PollTimedOut = self.protocol {
            self.begin(ctx);
        }
    }

    /// Handles the end of a poll. The application must poll again within `max.poll.interval.ms`.
    pub fn on_poll_completed(&mut self, ctx: &Context<'_>) {
        self.poll_by = Some(ctx.now + ctx.setup.config.max_poll_interval);
        self.silent_since = (!ctx.setup.config.heartbeat_while_working).then_some(ctx.now);
    }

    /// Advances the membership as far as possible without a response. Returns the leave request if
    /// the application did not poll in time.
    pub fn drive(&mut self, ctx: &Context<'_>, ownership: &mut Ownership) -> Option<Request> {
        if self.poll_by.is_some_and(|at| at <= ctx.now) {
            self.poll_by = None;
            let leave_request = self.leave_request(ctx);
            self.protocol = Protocol::PollTimedOut;
            ownership.lose();
            return leave_request;
        }
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.drive(ctx, ownership),
            Protocol::Consumer(consumer) => consumer.drive(ctx, ownership),
            Protocol::PollTimedOut => {}
        }
        None
    }

    /// Returns whether a request to the coordinator is due.
    pub fn wants(&self, now: Instant, ownership: &Ownership) -> bool {
        let now = self.silent_since.map_or(now, |since| since.min(now));
        match &self.protocol {
            Protocol::Classic(classic) => classic.wants(now, ownership),
            Protocol::Consumer(consumer) => consumer.wants(now, ownership),
            Protocol::PollTimedOut => false,
        }
    }

    /// Returns the request to send to the coordinator.
    ///
    /// # Panics
    /// Panics if [`Self::wants`] is `false`.
    pub fn next_request(&mut self, ctx: &Context<'_>, ownership: &Ownership) -> Outgoing {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.next_request(ctx, ownership),
            Protocol::Consumer(consumer) => consumer.next_request(ctx, ownership),
            Protocol::PollTimedOut => panic!("a member that has left sends no requests"),
        }
    }

    pub fn on_response(
        &mut self,
        ctx: &mut Context<'_>,
        ownership: &mut Ownership,
        sent: Sent,
        response: &Response,
    ) {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.on_response(ctx, ownership, sent, response),
            Protocol::Consumer(consumer) => consumer.on_response(ctx, ownership, sent, response),
            Protocol::PollTimedOut => {}
        }
    }

    /// Schedules a retry of a request that timed out or lost its connection.
    pub fn on_no_response(&mut self, ctx: &mut Context<'_>, sent: Sent) {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.on_no_response(ctx, sent),
            Protocol::Consumer(consumer) => consumer.on_no_response(ctx, sent),
            Protocol::PollTimedOut => {}
        }
    }

    /// Returns whether a successful response to this request proves that the coordinator has this
    /// member's current assignment.
    pub fn is_confirmed_by(&self, sent: Sent) -> bool {
        match &self.protocol {
            Protocol::Classic(classic) => classic.is_confirmed_by(sent),
            Protocol::Consumer(consumer) => consumer.is_confirmed_by(sent),
            Protocol::PollTimedOut => false,
        }
    }

    /// Signals that the next request goes to a different coordinator. If a request is already due,
    /// `deadline` is the time at which it became due.
    pub fn moved(&mut self, deadline: Option<Instant>) {
        if let Protocol::Consumer(consumer) = &mut self.protocol {
            consumer.moved(deadline);
        }
    }

    /// Returns whether the coordinator must confirm this member's assignment before the member
    /// fetches committed offsets from it. A former coordinator may still respond with stale
    /// offsets, because it missed the later commits. It also missed the assignment, so it cannot
    /// confirm it.
    pub fn should_confirm(&mut self, now: Instant) -> bool {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.should_confirm(now),
            Protocol::Consumer(consumer) => consumer.should_confirm(now),
            Protocol::PollTimedOut => false,
        }
    }

    /// Handles an offset commit of this member that the coordinator rejected.
    pub fn refused(&mut self, by: &GroupMetadata, error: ErrorCode, ownership: &mut Ownership) {
        match &mut self.protocol {
            Protocol::Classic(classic) => classic.refused(by, error, ownership),
            // Heartbeat responses report the same condition.
            Protocol::Consumer(_) | Protocol::PollTimedOut => {}
        }
    }

    /// Returns the member id and generation to send with a commit.
    ///
    /// # Errors
    /// Returns REBALANCE_IN_PROGRESS while the member is joining, or else the error that ended the
    /// membership.
    pub fn commit_identity(&self, ctx: &Context<'_>) -> Result<GroupMetadata, ErrorCode> {
        let (member, generation) = match &self.protocol {
            Protocol::Classic(classic) => classic.commit_identity()?,
            Protocol::Consumer(consumer) => consumer.commit_identity()?,
            Protocol::PollTimedOut => return Err(ErrorCode::UnknownMemberId),
        };
        Ok(ctx.metadata_of(member, generation))
    }

    /// Returns the member id and epoch to send with OffsetFetch in the KIP-848 protocol.
    pub fn fetches_as(&self) -> Option<(Arc<str>, i32)> {
        let Protocol::Consumer(consumer) = &self.protocol else { return None };
        consumer.commit_identity().ok().map(|(member, epoch)| (member.clone(), epoch))
    }

    /// Returns the fatal error, if any, after which the member does not rejoin on its own.
    pub fn failure(&self) -> Option<ErrorCode> {
        match &self.protocol {
            Protocol::Classic(classic) => classic.failure(),
            Protocol::Consumer(consumer) => consumer.failure(),
            Protocol::PollTimedOut => None,
        }
    }

    /// Returns the request to leave the group, if one is needed. A static member of the classic
    /// protocol sends none (KIP-345).
    pub fn leave_request(&self, ctx: &Context<'_>) -> Option<Request> {
        match &self.protocol {
            Protocol::Classic(classic) => classic.leave_request(ctx),
            Protocol::Consumer(consumer) => consumer.leave_request(ctx),
            Protocol::PollTimedOut => None,
        }
    }

    /// Returns the topics of all members if this member leads a classic group. The leader needs
    /// their metadata to assign them.
    pub fn extra_topics(&self) -> &[TopicName] {
        match &self.protocol {
            Protocol::Classic(classic) => classic.extra_topics(),
            Protocol::Consumer(_) | Protocol::PollTimedOut => &[],
        }
    }

    /// Returns whether a subscribed or assigned topic is missing from the metadata.
    pub fn wants_metadata(&mut self, metadata: &Metadata) -> bool {
        let unknown = !self.are_known.get(metadata, || metadata.has_all(&self.topics));
        let lost = match &self.protocol {
            Protocol::Consumer(consumer) => consumer.is_lost(metadata),
            Protocol::Classic(_) | Protocol::PollTimedOut => false,
        };
        unknown || lost
    }

    /// Returns when the next request is due, unless a response or a poll comes first.
    pub fn deadline(&self, ownership: &Ownership) -> Option<Instant> {
        let protocol = match &self.protocol {
            Protocol::Classic(classic) => classic.deadline(ownership),
            Protocol::Consumer(consumer) => consumer.deadline(ownership),
            Protocol::PollTimedOut => None,
        };
        protocol.filter(|at| self.silent_since.is_none_or(|since| *at <= since))
    }

    /// Returns when the member leaves the group unless the application polls.
    pub fn poll_by(&self) -> Option<Instant> {
        self.poll_by
    }
}

/// Returns whether the same request may succeed later.
fn is_passing(error: ErrorCode) -> bool {
    is_retriable(error) || error == ErrorCode::UnknownServerError
}

/// Returns the error code of a group API response. Any other response is treated as a network
/// error.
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
