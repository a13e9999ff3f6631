//! The active controller: handles requests, expired sessions and timers. Every decision follows the
//! same path: a draft on the speculative image, one batch in the log, and a response after the
//! commit.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::controller::access::{alter_credentials, create_acls, delete_acls};
use crate::controller::configs::{alter_configs, without_effect};
use crate::controller::heartbeat::{fence, heartbeat};
use crate::controller::isr::alter_partitions;
use crate::controller::leaders::{elect_leaders, elect_unclean, rebalance};
use crate::controller::producer_ids::allocate;
use crate::controller::quotas::alter_quotas;
use crate::controller::reassignment::{alter_reassignments, even_out, list_reassignments};
use crate::controller::registration::{register, unregister};
use crate::controller::response::{PendingResponse, refuse};
use crate::controller::rules::{Draft, Rules};
use crate::controller::session::Sessions;
use crate::controller::topics::{create_partitions, create_topics, delete_topics};
use crate::controller::{Controller, ControllerSetup, Timer};
use crate::error::ErrorCode;
use crate::event::{CoveragePoint, Event};
use crate::format::new_cluster_id;
use crate::ids::{BrokerEpoch, ConnId, CorrelationId};
use crate::machine::Effects;
use crate::message::cluster::BrokerRegistrationResponse;
use crate::message::{Request, Response, coordinated, operator_query, quorum};
use crate::metadata::MetadataRecord;
use crate::rng::Rng;
use crate::time::{Instant, Now};

/// This controller is no longer the leader, or could not append.
struct NotLeader;

impl Controller {
    /// Becomes active. All records of earlier leaders are already applied.
    pub(super) fn lead(&mut self, now: Now) {
        self.timeline.lead();
        let config = &self.setup.controller;
        let expires = now.mono + config.broker_session_timeout;
        self.sessions = Sessions::begin(self.timeline.committed(), self.oldest, expires);
        self.timers.clear();
        self.timers.set(Timer::NoOp, now.mono + config.no_op_interval);
        self.timers.set(Timer::Unclean, now.mono + config.unclean_election_interval);
        if config.auto_leader_rebalance {
            let interval = config.leader_imbalance_check_interval;
            self.timers.set(Timer::Balance, now.mono + interval);
        }
        if config.auto_replica_rebalance {
            let interval = config.leader_imbalance_check_interval;
            self.timers.set(Timer::Replicas, now.mono + interval);
        }
    }

    /// Stops being active. Uncommitted decisions may be lost, but no response has exposed them.
    pub(super) fn resign(&mut self, out: &mut Effects) {
        self.timers.clear();
        self.sessions = Sessions::default();
        let dropped = self.timeline.resign();
        if !dropped.is_empty() {
            out.note(Event::Sometimes(CoveragePoint::DecisionDropped));
        }
        for (_, pending) in dropped {
            refuse(pending.to, pending.correlation, &pending.request, out);
        }
    }

    pub(super) fn request(
        &mut self,
        now: Now,
        from: ConnId,
        correlation: CorrelationId,
        request: Arc<Request>,
        out: &mut Effects,
    ) {
        if !self.timeline.is_leading() {
            return refuse(from, correlation, &request, out);
        }
        if let Request::ListPartitionReassignments(list) = &*request {
            let response = list_reassignments(self.timeline.committed(), list);
            let response = Response::ListPartitionReassignments(response);
            let pending = PendingResponse { to: from, correlation, request, response };
            return self.respond(self.timeline.applied(), pending, out);
        }
        if matches!(*request, Request::DescribeQuorum(_)) {
            let response = Response::DescribeQuorum(self.raft.describe(now));
            let pending = PendingResponse { to: from, correlation, request, response };
            return self.respond(self.timeline.applied(), pending, out);
        }
        let decide = |ctx: Context<'_>, draft: &mut Draft<'_>| ctx.serve(draft, now.mono, &request);
        match self.decide(now, out, decide) {
            Ok(Some(response)) => {
                self.queue_response(
                    PendingResponse { to: from, correlation, request, response },
                    out,
                );
            }
            Ok(None) | Err(NotLeader) => refuse(from, correlation, &request, out),
        }
    }

    pub(super) fn wake(&mut self, now: Now, out: &mut Effects) {
        if !self.timeline.is_leading() {
            return;
        }
        let silent = self.sessions.expire(now.mono);
        if !silent.is_empty() {
            let fence = |ctx: Context<'_>, draft: &mut Draft<'_>| fence(draft, ctx.rules, &silent);
            if self.decide(now, out, fence).is_err() {
                return;
            }
        }
        while let Some(timer) = self.timers.pop_due(now.mono) {
            let (interval, done) = match timer {
                Timer::NoOp => {
                    let no_op = |_: Context<'_>, draft: &mut Draft<'_>| {
                        draft.push(MetadataRecord::NoOp);
                    };
                    (self.setup.controller.no_op_interval, self.decide(now, out, no_op))
                }
                Timer::Balance => {
                    let balance =
                        |ctx: Context<'_>, draft: &mut Draft<'_>| rebalance(draft, ctx.rules);
                    let interval = self.setup.controller.leader_imbalance_check_interval;
                    (interval, self.decide(now, out, balance))
                }
                Timer::Unclean => {
                    let elect =
                        |ctx: Context<'_>, draft: &mut Draft<'_>| elect_unclean(draft, ctx.rules);
                    let interval = self.setup.controller.unclean_election_interval;
                    (interval, self.decide(now, out, elect))
                }
                Timer::Replicas => {
                    let even_out =
                        |ctx: Context<'_>, draft: &mut Draft<'_>| even_out(draft, ctx.rules);
                    let interval = self.setup.controller.leader_imbalance_check_interval;
                    (interval, self.decide(now, out, even_out))
                }
            };
            if done.is_err() {
                return;
            }
            self.timers.set(timer, now.mono + interval);
        }
    }

    /// Runs a decision and appends its records atomically, as one batch.
    fn decide<T>(
        &mut self,
        now: Now,
        out: &mut Effects,
        decide: impl FnOnce(Context<'_>, &mut Draft<'_>) -> T,
    ) -> Result<T, NotLeader> {
        let base = self.raft.end_offset();
        let ctx = Context {
            setup: &self.setup,
            rules: Controller::rules(&self.setup),
            sessions: &mut self.sessions,
            rng: &mut self.rng,
        };
        let Some(mut draft) = self.timeline.draft(base) else { return Err(NotLeader) };
        let decided = decide(ctx, &mut draft);
        let end = draft.next();
        let records = draft.finish();
        if records.is_empty() {
            return Ok(decided);
        }
        for name in records.iter().filter_map(without_effect) {
            out.note(Event::SettingWithoutEffect { name });
        }
        let values: Vec<Bytes> = records.iter().map(MetadataRecord::encode).collect();
        let Some(last) = self.raft.append(now, &values, out) else {
            self.resign(out);
            return Err(NotLeader);
        };
        assert_eq!(last.next(), end, "records were appended at an unexpected offset");
        self.timeline.appended(last);
        // The cluster is not idle, so postpone the next NoOp (KIP-835).
        self.timers.set(Timer::NoOp, now.mono + self.setup.controller.no_op_interval);
        Ok(decided)
    }
}

/// The state that a decision can use in addition to the image.
struct Context<'a> {
    setup: &'a ControllerSetup,
    rules: Rules<'a>,
    sessions: &'a mut Sessions,
    rng: &'a mut Rng,
}

impl Context<'_> {
    /// Handles a request. Returns `None` if controllers do not serve it.
    fn serve(self, draft: &mut Draft<'_>, now: Instant, request: &Request) -> Option<Response> {
        let Context { setup, rules, sessions, rng } = self;
        Some(match request {
            Request::BrokerRegistration(request) => {
                let response = if request.cluster_id == setup.server.cluster_id {
                    if request.cluster_id.is_empty() && draft.state().cluster_id.is_none() {
                        draft.push(MetadataRecord::ClusterId { id: new_cluster_id(rng) });
                    }
                    register(draft, rules, sessions, now, request)
                } else {
                    let error = ErrorCode::InconsistentClusterId;
                    BrokerRegistrationResponse { error, epoch: BrokerEpoch::NONE }
                };
                Response::BrokerRegistration(response)
            }
            Request::BrokerHeartbeat(request) => {
                Response::BrokerHeartbeat(heartbeat(draft, rules, sessions, now, request))
            }
            Request::UnregisterBroker(request) => {
                Response::UnregisterBroker(unregister(draft, rules, sessions, request))
            }
            Request::AlterPartition(request) => {
                Response::AlterPartition(alter_partitions(draft, rules, request))
            }
            Request::AllocateProducerIds(request) => {
                Response::AllocateProducerIds(allocate(draft, rules, request))
            }
            Request::CreateTopics(request) => {
                Response::CreateTopics(create_topics(draft, rules, rng, request))
            }
            Request::DeleteTopics(request) => {
                Response::DeleteTopics(delete_topics(draft, rules, request))
            }
            Request::CreatePartitions(request) => {
                Response::CreatePartitions(create_partitions(draft, rng, request))
            }
            Request::IncrementalAlterConfigs(request) => {
                Response::IncrementalAlterConfigs(alter_configs(draft, rules, request))
            }
            Request::AlterClientQuotas(request) => {
                Response::AlterClientQuotas(alter_quotas(draft, request))
            }
            Request::CreateAcls(request) => Response::CreateAcls(create_acls(draft, request)),
            Request::DeleteAcls(request) => Response::DeleteAcls(delete_acls(draft, request)),
            Request::AlterUserScramCredentials(request) => {
                Response::AlterUserScramCredentials(alter_credentials(draft, request))
            }
            Request::AlterPartitionReassignments(request) => {
                Response::AlterPartitionReassignments(alter_reassignments(draft, rules, request))
            }
            Request::ElectLeaders(request) => {
                Response::ElectLeaders(elect_leaders(draft, rules, request))
            }
            Request::ListPartitionReassignments(_)
            | Request::Produce(_)
            | Request::Fetch(_)
            | Request::ListOffsets(_)
            | Request::OffsetForLeaderEpoch(_)
            | Request::DeleteRecords(_)
            | Request::InitProducerId(_)
            | coordinated!(Request)
            | Request::WriteTxnMarkers(_)
            | Request::DescribeProducers(_)
            | Request::Metadata(_)
            | Request::DescribeCluster(_)
            | operator_query!(Request)
            | Request::DescribeQuorum(_)
            | Request::Store(_)
            | quorum!(Request) => return None,
        })
    }
}
