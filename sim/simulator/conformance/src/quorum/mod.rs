//! Conformance check D7: a node of the metadata quorum votes, leads and resigns as KIP-595 and
//! KIP-996 specify.
//!
//! A reference model receives the same inputs as the node. It computes the next role, the
//! responses, and the requests that must be sent with their deadlines.

mod election;
mod following;
mod fuzzed;
mod fuzzed_responses;
mod leading;
mod links;
mod node;
mod recovery;
mod serving;
mod storage;

use seedlog::event::Event;
use seedlog::ids::NodeId;
use seedlog::machine::{Effect, Input};
use seedlog::raft::Raft;
use seedlog::time::Instant;
use seedlog_cluster::scenario::CONTROLLER_BASE;

use self::node::Node;
use super::context::{CheckContext, Step};
use super::requests::Requests;

pub use self::links::{closed, controller_at};

/// The checks for a voter or an observer.
#[derive(Clone, Default)]
pub struct Voter {
    node: Option<Node>,
    /// When a clone of the node was last fuzzed.
    tried: Instant,
}

/// A step, with the state of the node after it.
#[derive(Clone, Copy)]
struct StepView<'a> {
    step: &'a Step<'a>,
    raft: &'a Raft,
    requests: &'a Requests,
}

impl StepView<'_> {
    fn now(self) -> Instant {
        self.step.now.mono
    }

    fn voters(self) -> usize {
        usize::try_from(self.step.scenario.cluster.controllers)
            .expect("the controller count is small")
    }

    fn others(self) -> impl Iterator<Item = NodeId> {
        let this_node = self.raft.key().node;
        (CONTROLLER_BASE + 1..)
            .map(NodeId)
            .take(self.voters())
            .filter(move |node| *node != this_node)
    }

    fn wakes_by(self, latest: Instant) -> bool {
        self.raft.deadline().is_some_and(|deadline| deadline <= latest)
    }

    /// Returns whether the step serves queued requests. The state between them is not observable.
    fn has_queued_requests(self) -> bool {
        self.step.begun.len() > usize::from(matches!(self.step.input, Input::Request { .. }))
    }

    /// Returns whether the step may affect a broker's quorum node. Most broker steps do not.
    fn affects_quorum(self) -> bool {
        if let Input::Response { conn, .. } | Input::Opened { conn } = self.step.input {
            return conn.space() == links::SPACE;
        }
        !matches!(self.step.input, Input::Request { .. })
    }
}

fn is_role_change(effect: &Effect) -> bool {
    matches!(effect, Effect::Note(Event::RoleChanged { .. }))
}

impl Voter {
    pub fn step(
        &mut self,
        step: &Step<'_>,
        raft: &Raft,
        requests: &Requests,
        cx: &mut CheckContext<'_>,
    ) {
        let at = StepView { step, raft, requests };
        let is_broker = raft.key().node.0 <= CONTROLLER_BASE;
        let Some(node) = &mut self.node else {
            self.node = Some(Node::started(at, cx));
            return;
        };
        if !is_broker || at.affects_quorum() {
            node.step(at, cx);
        }
        if step.is_audit {
            node.storage.audit(at, node.following.downloads(), cx);
        }
        if !is_broker && step.now.mono.since(self.tried) >= fuzzed::INTERVAL {
            self.tried = step.now.mono;
            fuzzed::probe_clone(node, at, cx);
            fuzzed_responses::probe_clone(node, at, cx);
            recovery::probe_clone(&node.storage, at, cx);
        }
    }
}
