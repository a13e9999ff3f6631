//! What the traffic of external clients proves about their records.
//!
//! A client has received a response only once the response was passed to its socket. `produced`
//! compares acknowledgments with the logs, and `consumed` compares commits with fetches.

mod consumed;
mod produced;
mod ranges;
mod retries;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::event::TransactionState;
use seedlog::ids::{Offset, PartitionId, TopicName, TopicRef};
use seedlog::message::{Request, Response};
use seedlog_invariants::Checkers;
use seedlog_run::delivery::{Note, Statement};
use seedlog_run::run::{Run, refused};

use crate::rule::Subject;
use consumed::Consumed;
pub use produced::{Floors, Produced};

/// The observations about all external clients of a cluster.
#[derive(Debug, Default)]
pub struct Traffic {
    pub produced: Produced,
    pub consumed: Consumed,
    pub groups: BTreeMap<Arc<str>, Group>,
    /// The client that last used each transactional ID.
    pub transactions: BTreeMap<Arc<str>, Arc<str>>,
    /// The offset commits of each open transaction.
    staged: BTreeMap<Arc<str>, Vec<Arc<Request>>>,
}

/// A group that external clients use.
#[derive(Debug, Default)]
pub struct Group {
    /// The client IDs that have sent a request for it.
    pub clients: BTreeSet<Arc<str>>,
    /// The client ID of each recent member.
    pub members: BTreeMap<Arc<str>, Arc<str>>,
    /// The last request with which a member joined.
    pub join: Option<Arc<Request>>,
}

/// The findings about external clients.
pub struct Findings {
    pub statements: Vec<Statement>,
    pub notes: Vec<Note>,
    pub commits_past_fetch: u64,
    pub open_transactions: u64,
}

pub fn checkers(run: &Run) -> &Checkers {
    run.watch.checkers.as_ref().expect("a served run has checkers")
}

/// Returns the ID and the topic name of a partition, if it exists.
pub fn locate(run: &Run, topic: &TopicRef, partition: i32) -> Option<(PartitionId, TopicName)> {
    let image = checkers(run).image();
    let id = PartitionId { topic: image.resolve(topic)?, partition };
    image.partition(id)?;
    Some((id, image.topics.get(&id.topic)?.name.clone()))
}

/// Returns the log end offset of a partition's leader.
fn log_end(run: &Run, id: PartitionId) -> Option<Offset> {
    checkers(run).leader_log(id, Offset::MAX).map(|(end, _)| end)
}

impl Traffic {
    /// Observes a request that a client sent.
    pub fn on_request(&mut self, client: &Arc<str>, request: &Arc<Request>) {
        for id in Subject::transactional_ids(request) {
            self.transactions.insert(id, Arc::clone(client));
        }
        for name in Subject::groups(request) {
            let group = self.groups.entry(name).or_default();
            group.clients.insert(Arc::clone(client));
            let (member, joins) = if let Request::ConsumerGroupHeartbeat(heartbeat) = &**request {
                (&heartbeat.member, heartbeat.member_epoch == 0)
            } else if let Request::JoinGroup(join) = &**request {
                (&join.member, true)
            } else if let Request::SyncGroup(sync) = &**request {
                (&sync.member, false)
            } else {
                continue;
            };
            group.members.insert(Arc::clone(member), Arc::clone(client));
            if joins {
                group.join = Some(Arc::clone(request));
            }
        }
    }

    /// Observes a broker's response, which the client may never receive.
    pub fn on_response(&mut self, run: &Run, request: &Arc<Request>, response: &Response) {
        if let (Request::InitProducerId(init), true) = (&**request, refused(response).is_none()) {
            if let Some(id) = &init.transactional_id {
                self.staged.remove(id);
            }
        } else if let Response::OffsetCommit(_) = response {
            self.committed(run, request, Some(response));
        } else if let (Request::TxnOffsetCommit(commit), None) = (&**request, refused(response)) {
            let staged = self.staged.entry(Arc::clone(&commit.transactional_id)).or_default();
            staged.push(Arc::clone(request));
        } else if let (Request::EndTxn(end), None) = (&**request, refused(response)) {
            let staged = self.staged.remove(&end.transactional_id).unwrap_or_default();
            if end.commit {
                for commit in &staged {
                    self.committed(run, commit, None);
                }
            }
        }
    }

    fn committed(&mut self, run: &Run, request: &Request, response: Option<&Response>) {
        let (by, partitions) = if let Request::OffsetCommit(commit) = request {
            (&commit.committer, &commit.partitions)
        } else if let Request::TxnOffsetCommit(commit) = request {
            (&commit.committer, &commit.partitions)
        } else {
            return;
        };
        for (index, commit) in partitions.iter().enumerate() {
            if let Some(Response::OffsetCommit(response)) = response
                && !response.partitions.get(index).is_some_and(|(.., error)| error.is_ok())
            {
                continue;
            }
            if let Some((id, topic)) = locate(run, &commit.topic, commit.partition) {
                self.consumed.committed(run, &self.groups, &by.group, id, topic, commit.offset);
            }
        }
    }

    /// Observes a response that a client received. Returns the number of records that it
    /// acknowledges, and the number that it carries.
    pub fn on_delivery(
        &mut self,
        run: &Run,
        client: &Arc<str>,
        request: &Request,
        floors: &Floors,
        response: &Response,
    ) -> (u64, u64) {
        if let (Request::Produce(request), Response::Produce(response)) = (request, response) {
            (self.produced.on_response(run, client, request, floors, response), 0)
        } else if let (Request::Fetch(request), Response::Fetch(response)) = (request, response) {
            (0, self.consumed.fetched(run, &self.groups, client, request, response))
        } else {
            if let Response::OffsetFetch(response) = response {
                self.consumed.offsets_fetched(run, response);
            }
            (0, 0)
        }
    }

    /// Compares the acknowledgments with the logs, and forgets what was deleted. `in_flight` has
    /// the floors of the Produce requests that await a response.
    pub fn reconcile(&mut self, run: &Run, in_flight: &Floors) {
        self.produced.compare(run, in_flight);
        for (name, group) in self.groups.iter_mut().filter(|(_, it)| it.members.len() > 1_000) {
            let current =
                run.watch.coordinators.group(name).map(|it| it.members).unwrap_or_default();
            group.members.retain(|member, _| current.contains(member));
        }
    }

    /// Returns the findings as of the last [`Self::reconcile`]. `is_connected` tells if a client
    /// has a connection.
    pub fn findings(&self, run: &Run, is_connected: impl Fn(&str) -> bool) -> Findings {
        let mut statements = self.produced.statements(run);
        statements.extend(self.consumed.statements());
        let (mut notes, commits_past_fetch) = self.consumed.notes();
        let mut open_transactions = 0;
        for (id, client) in &self.transactions {
            let seen = run.watch.coordinators.transaction(id);
            if seen.is_some_and(|seen| seen.state == TransactionState::Ongoing) {
                let link =
                    if is_connected(client) { "is still connected" } else { "has disconnected" };
                let text = format!(
                    "the transaction of {id:?} is open, and its client {client:?} {link}; \
                     read_committed consumers cannot read past it until it ends or times out"
                );
                notes.push(Note { kind: "open", text });
                open_transactions += 1;
            }
        }
        Findings { statements, notes, commits_past_fetch, open_transactions }
    }
}
