//! Conformance check D11: a coordinator does exactly what the protocol specifies.
//!
//! Each step is checked on its own. From the previous state and the step's cause (a request or a
//! timer), a `model` computes the next state and the responses. A step that serves several requests
//! is not checked this way, because their order is not observable.
//!
//! In addition, a second coordinator replays everything that the first one appends. This checks
//! that the next leader would recover the same state from the log.

mod assignors;
#[cfg(test)]
mod foreign;
mod groups;
mod model;
mod pattern;
mod reads;
mod replay;
mod transactions;
mod verifications;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::broker::Broker;
use seedlog::coordinator::{Context, Requester, shard_of};
use seedlog::error::ErrorCode;
use seedlog::ids::PartitionId;
use seedlog::machine::{Effect, Input};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::{Request, Response, error_response};
use seedlog::replica::Replica;
use seedlog_cluster::cluster::fuzz::subject;

use self::groups::GroupShard;
use self::reads::Reads;
use self::transactions::TransactionShard;
use super::context::{CheckContext, Step};
use super::requests::Requests;
use super::responses::min_isr;

/// The active coordinators of a broker, as of its last step.
#[derive(Clone, Default)]
pub struct Coordinators {
    /// The internal topic partitions that the broker leads.
    led: Vec<(CoordinatorKind, PartitionId)>,
    groups: BTreeMap<PartitionId, GroupShard>,
    transactions: BTreeMap<PartitionId, TransactionShard>,
    reads: Reads,
}

/// What triggers the coordinators' work in a step.
#[derive(Clone, Copy)]
enum Cause<'a> {
    /// No request. Only timers, the high watermark or other brokers cause changes.
    Nothing,
    Request(Requester, &'a Arc<Request>),
    /// Queued requests were served, or the broker may have stopped serving.
    Unknown,
}

/// A step, from the point of view of one partition's coordinator.
#[derive(Clone, Copy)]
struct ShardStep<'a> {
    step: &'a Step<'a>,
    broker: &'a Broker,
    replica: &'a Replica,
    cause: Cause<'a>,
}

impl<'a> Cause<'a> {
    fn of(step: &'a Step<'_>, broker: &Broker) -> Self {
        let is_coordinated =
            |it: &Request| matches!(it, Request::WriteTxnMarkers(_)) || subject(it).is_some();
        let mut begun = step.begun.iter().filter(|it| is_coordinated(it));
        match (begun.next(), begun.next(), step.input) {
            _ if broker.is_shutting_down() || step.applies_metadata() => Cause::Unknown,
            (None, ..) => Cause::Nothing,
            (Some(only), None, Input::Request { from, correlation, .. }) if step.is_input(only) => {
                Cause::Request((*from, *correlation), only)
            }
            _ => Cause::Unknown,
        }
    }
}

impl<'a> ShardStep<'a> {
    fn can_write(&self) -> bool {
        self.replica.isr_view().is_some_and(|isr| isr.committed.len() >= min_isr(self.replica))
    }

    fn appended(self) -> impl Iterator<Item = &'a Bytes> {
        let log_id = self.replica.log().id();
        self.step.effects.iter().filter_map(move |effect| {
            if let Effect::Append { log, batch, .. } = effect {
                (*log == log_id).then_some(batch)
            } else {
                None
            }
        })
    }

    /// Returns the keys of a request that map to this partition.
    fn keys(&self, kind: CoordinatorKind, request: &'a Request) -> Vec<&'a Arc<str>> {
        let named = subject(request).filter(|(other, _)| *other == kind);
        let mut keys = named.map(|(_, keys)| keys).unwrap_or_default();
        keys.retain(|key| shard_of(self.broker.image(), kind, key) == Some(self.replica.id()));
        keys
    }

    fn context(&self) -> Context<'a> {
        let setup = self.broker.setup();
        Context {
            now: self.step.now,
            node: setup.server.node,
            image: self.broker.image(),
            config: &setup.broker,
            defects: setup.server.defects,
        }
    }
}

/// Returns the response that a step sends to a requester.
fn response_to<'a>(step: &Step<'a>, requester: Requester) -> Option<&'a Response> {
    step.effects.iter().find_map(|effect| {
        if let Effect::Respond { to, correlation, response } = effect {
            ((*to, *correlation) == requester).then_some(&**response)
        } else {
            None
        }
    })
}

fn refused(request: &Request, error: ErrorCode) -> Response {
    error_response::coordinated(request, error).expect("the request is a coordinator request")
}

impl Coordinators {
    pub fn step(
        &mut self,
        step: &Step<'_>,
        broker: &Broker,
        requests: &Requests,
        cx: &mut CheckContext<'_>,
    ) {
        if step.applies_metadata() || step.is_audit {
            self.follow(broker);
        }
        let cause = Cause::of(step, broker);
        for (kind, id) in &self.led {
            let Some(replica) = broker.replica(*id) else { continue };
            let ctx = ShardStep { step, broker, replica, cause };
            if *kind == CoordinatorKind::Group {
                let Some(now) = broker.group_coordinator(*id) else { continue };
                match self.groups.get_mut(id).filter(|it| it.epoch == replica.leader_epoch()) {
                    Some(shard) => shard.step(ctx, now, cx),
                    None => {
                        self.groups.insert(*id, GroupShard::begin(ctx, now, cx));
                    }
                }
            } else if let Some(now) = broker.transaction_coordinator(*id) {
                let known = self.transactions.get_mut(id);
                match known.filter(|it| it.epoch == replica.leader_epoch()) {
                    Some(shard) => shard.step(ctx, now, cx),
                    None => {
                        self.transactions.insert(*id, TransactionShard::begin(ctx, now));
                    }
                }
            }
        }
        self.reads.step(step, broker, cause, requests, cx);
        verifications::step(step, broker, cx);
        if step.is_audit && !broker.is_shutting_down() {
            transactions::responds_or_writes(broker, requests, cx);
        }
    }

    fn follow(&mut self, broker: &Broker) {
        self.led.clear();
        for kind in [CoordinatorKind::Group, CoordinatorKind::Transaction] {
            self.led.extend(led(broker, kind).map(|id| (kind, id)));
        }
    }
}

/// Returns the partitions of an internal topic that a broker leads.
fn led(broker: &Broker, kind: CoordinatorKind) -> impl Iterator<Item = PartitionId> {
    let topic = broker.image().names.get(kind.topic()).copied();
    broker.replicas().filter(move |(id, it)| Some(id.topic) == topic && it.leads()).map(|it| it.0)
}
