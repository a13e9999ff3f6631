//! Conformance check D4: a broker always has one fetch in flight to each leader that it follows.
//! The fetch covers all replicas that are not backing off after a failed fetch.

use std::collections::BTreeMap;

use seedlog::ids::{Endpoint, LogPoint, NodeId};
use seedlog::machine::{Effect, Input};
use seedlog::message::fetch::FetchRequest;
use seedlog::message::{Request, Response};
use seedlog::replica::Replica;
use seedlog::time::Instant;

use super::StepView;
use super::links::{LEADERS, Links, SentRequest};
use crate::context::{ANY_BACKOFF, CheckContext, is_permutation};
use crate::responses::find_replica;

/// The leaders with connection failures since their last response, and the latest end of each
/// backoff.
#[derive(Clone, Default)]
pub struct Fetchers(BTreeMap<Endpoint, Instant>);

impl Fetchers {
    pub fn step(&mut self, at: StepView<'_>, links: &Links, cx: &mut CheckContext<'_>) {
        let applies_metadata = at.step.applies_metadata();
        for link in links.ended.iter().filter(|link| link.conn.space() == LEADERS) {
            self.0.insert(link.to.clone(), at.now() + ANY_BACKOFF.1);
            if !applies_metadata {
                link.in_flight.iter().for_each(|it| pauses(it, at, cx));
            }
        }
        if let Some(sent) = &links.completed
            && let Some((Request::Fetch(fetch), Response::Fetch(reply))) = at.step.received()
        {
            if let Some(leader) = links.peer(sent.id.0) {
                self.0.remove(leader);
            }
            if !reply.error.is_ok() || reply.partitions.len() != fetch.partitions.len() {
                pauses(sent, at, cx);
            }
        }
        let is_trigger =
            matches!(at.step.input, Input::Wake | Input::Opened { .. } | Input::Closed { .. });
        if is_trigger || applies_metadata || at.step.is_audit {
            self.audit(at, links, cx);
        }
    }

    fn audit(&self, at: StepView<'_>, links: &Links, cx: &mut CheckContext<'_>) {
        for (node, leader) in &at.broker.image().brokers {
            let link =
                links.all.iter().find(|it| it.conn.space() == LEADERS && it.to == leader.endpoint);
            if followers(*node, at).next().is_none() {
                rule!(
                    cx,
                    JustReplica,
                    link.is_none(),
                    "stayed connected to b{node}, but follows none of its partitions"
                );
            } else if followers(*node, at).any(|replica| replica.deadline().is_none()) {
                let pause = self.0.get(&leader.endpoint).copied();
                let backs_off = |until| at.wakes_by(until) && (!at.is_woken() || at.now() < until);
                let is_busy = match link {
                    Some(link) => !link.is_open || !link.in_flight.is_empty(),
                    None => pause.is_some_and(backs_off),
                };
                rule!(cx, JustReplica, is_busy, "did not fetch from b{node} although it could");
            }
            for effect in at.step.effects {
                if let Effect::Send { conn, request, .. } = effect
                    && link.is_some_and(|link| link.conn == *conn)
                    && let Request::Fetch(fetch) = &**request
                {
                    let is_whole = is_whole(fetch, *node, at);
                    rule!(
                        cx,
                        JustReplica,
                        is_whole,
                        "fetched the wrong set of partitions from b{node}"
                    );
                }
            }
        }
    }
}

fn followers(leader: NodeId, at: StepView<'_>) -> impl Iterator<Item = &Replica> {
    at.broker
        .replicas()
        .map(|(_, replica)| replica)
        .filter(move |replica| replica.follows() == Some(leader))
}

fn is_whole(fetch: &FetchRequest, leader: NodeId, at: StepView<'_>) -> bool {
    let ready =
        followers(leader, at).filter(|replica| replica.deadline().is_none_or(|it| it <= at.now()));
    let fetched =
        fetch.partitions.iter().map(|part| find_replica(at.broker, &part.topic, part.partition));
    !fetch.partitions.is_empty()
        && is_permutation(
            fetched.map(|replica| replica.map(Replica::id)),
            ready.map(|replica| Some(replica.id())),
        )
}

fn pauses(failed: &SentRequest, at: StepView<'_>, cx: &mut CheckContext<'_>) {
    let Request::Fetch(fetch) = &*failed.request else { return };
    for part in &fetch.partitions {
        let Some(replica) = find_replica(at.broker, &part.topic, part.partition) else { continue };
        let end = LogPoint { epoch: part.last_fetched_epoch, offset: part.fetch_offset };
        let would_refetch = replica.follows().is_some()
            && replica.leader_epoch() == part.current_leader_epoch
            && replica.log().end_point() == end;
        let until = at.now() + at.config().replica_fetch_backoff;
        let is_allowed = !would_refetch || replica.deadline() == Some(until);
        rule!(cx, NoFlood, is_allowed, "did not back off after a failed fetch of {}", replica.id());
    }
}
