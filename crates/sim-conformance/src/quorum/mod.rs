//! D7: a node of the metadata quorum votes, leads and gives up as KIP-595 and KIP-996 say.
//!
//! A model of the node is given the same inputs. It knows which role follows, what has to be
//! answered, and what has to be sent and by when.

mod following;
mod leading;
mod links;
mod misanswers;
mod node;
mod recovery;
mod serving;
mod standing;
mod storage;
mod strays;

use seedlog::event::Event;
use seedlog::ids::NodeId;
use seedlog::machine::{Effect, Input};
use seedlog::raft::Raft;
use seedlog::time::Instant;
use seedlog_sim_cluster::scenario::CONTROLLER_BASE;

use self::node::Node;
use super::court::{Court, Step};
use super::requests::Requests;

pub use self::links::{backoff, closed, controller_at};

/// A voter, or an observer.
#[derive(Clone, Default)]
pub struct Voter {
    node: Option<Node>,
    /// When a copy of it was last given stray requests.
    tried: Instant,
}

/// A step, and the node after it.
#[derive(Clone, Copy)]
struct Moment<'a> {
    step: &'a Step<'a>,
    raft: &'a Raft,
    requests: &'a Requests,
}

impl Moment<'_> {
    fn now(self) -> Instant {
        self.step.now.mono
    }

    fn voters(self) -> usize {
        usize::try_from(self.step.scenario.cluster.controllers).expect("few controllers")
    }

    fn others(self) -> impl Iterator<Item = NodeId> {
        let own = self.raft.key().node;
        (CONTROLLER_BASE + 1..).map(NodeId).take(self.voters()).filter(move |node| *node != own)
    }

    fn wakes_by(self, due: Instant) -> bool {
        self.raft.deadline().is_some_and(|deadline| deadline <= due)
    }

    /// Whether requests that had waited behind others are served in it: what lay between them
    /// cannot be seen.
    fn has_queued_requests(self) -> bool {
        self.step.begun.len() > usize::from(matches!(self.step.input, Input::Request { .. }))
    }

    /// Whether it may change anything of a broker's node. Most steps of brokers do not.
    fn is_of_quorum(self) -> bool {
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
        court: &mut Court<'_>,
    ) {
        let at = Moment { step, raft, requests };
        let is_broker = raft.key().node.0 <= CONTROLLER_BASE;
        let Some(node) = &mut self.node else {
            self.node = Some(Node::started(at, court));
            return;
        };
        if !is_broker || at.is_of_quorum() {
            node.step(at, court);
        }
        if step.is_audit {
            node.storage.audit(at, node.following.downloads(), court);
        }
        if !is_broker && step.now.mono.since(self.tried) >= strays::EVERY {
            self.tried = step.now.mono;
            strays::try_on_copy(node, at, court);
            misanswers::try_on_copy(node, at, court);
            recovery::try_on_copy(&node.storage, at, court);
        }
    }
}
