//! Evaluates the expressions of scripts.

use std::sync::Arc;

use seedlog::ids::NodeId;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::time::millis;
use seedlog_cluster::cluster::{Setup, View};
use seedlog_cluster::scenario::script::{
    Action, Binding, ClientCount, Condition, Fact, MessageHold, NodeExpr, Number, Part, ProcessSet,
    Role, SetOf, SetTest,
};
use seedlog_world::ProcessId;

use super::{HeldMessages, Script};
use crate::workload::{Transactor, Workload};

/// The state that expressions are evaluated against.
#[derive(Clone, Copy)]
pub struct Evaluator<'a> {
    pub view: View<'a>,
    pub workload: &'a Workload,
    pub script: &'a Script,
    pub held: &'a HeldMessages,
    /// The brokers that are not part of the cluster at present.
    pub absent: &'a [ProcessId],
}

impl Evaluator<'_> {
    /// Resolves an expression to a process.
    #[must_use]
    pub fn node(&self, node: &NodeExpr) -> Option<ProcessId> {
        let view = self.view;
        match node {
            NodeExpr::Who(name) => Some(self.view.cluster.process(*name)),
            NodeExpr::Leader(part, None) => view.process(view.partition(part)?.leader),
            NodeExpr::Leader(part, Some(by)) => {
                view.process(view.partition_of(self.node(by)?, part)?.leader)
            }
            NodeExpr::Preferred(part) => view.process(*view.partition(part)?.replicas.first()?),
            NodeExpr::Follower(part, number) => {
                let partition = view.partition(part)?;
                let others = partition.replicas.iter().filter(|node| **node != partition.leader);
                let index = usize::try_from(number.saturating_sub(1))
                    .expect("the replica index fits usize");
                view.process(*others.into_iter().nth(index)?)
            }
            NodeExpr::Controller => view.controller(),
            NodeExpr::Standby(number) => {
                let active = view.controller();
                let others = view.cluster.all(Role::Controller).filter(|it| Some(*it) != active);
                others.zip(1..).find(|(_, index)| index == number).map(|(process, _)| process)
            }
            NodeExpr::Coordinator(CoordinatorKind::Group, group) => {
                view.coordinator(CoordinatorKind::Group, group)
            }
            NodeExpr::Coordinator(kind @ CoordinatorKind::Transaction, id) => {
                view.coordinator(*kind, &self.transactional_id(id))
            }
            NodeExpr::Bound(name) => match self.script.bound(name)? {
                BoundValue::Process(process) => Some(process),
                BoundValue::Number(_) => None,
            },
        }
    }

    /// Resolves an expression to a producer's index in the workload.
    #[must_use]
    pub fn producer(&self, node: &NodeExpr) -> Option<usize> {
        let name = self.view.cluster.who(self.node(node)?);
        let index = usize::try_from(name.number - 1).expect("the client number fits usize");
        (name.role == Role::Producer).then_some(index)
    }

    /// Resolves an expression to a group member's index in the workload.
    #[must_use]
    pub fn member(&self, node: &NodeExpr) -> Option<usize> {
        self.workload.member(self.node(node)?)
    }

    /// Resolves a process set. Returns `None` if one of its expressions matches no process.
    #[must_use]
    pub fn group(&self, group: &ProcessSet) -> Option<Vec<ProcessId>> {
        match group {
            ProcessSet::Nodes(nodes) => nodes.iter().map(|node| self.node(node)).collect(),
            ProcessSet::Brokers => Some(self.view.cluster.all(Role::Broker).collect()),
            ProcessSet::Controllers => Some(self.view.cluster.all(Role::Controller).collect()),
            ProcessSet::Servers => Some(self.view.cluster.servers().collect()),
            ProcessSet::Clients => Some(self.view.cluster.clients().collect()),
            ProcessSet::Everybody => Some(self.view.cluster.everybody().collect()),
            ProcessSet::Rack(rack) => {
                let is_in_rack = |broker: &ProcessId| {
                    let Setup::Broker(setup) = self.view.world.config(*broker) else {
                        return false;
                    };
                    setup.server.rack.as_deref() == Some(rack)
                };
                Some(self.view.cluster.all(Role::Broker).filter(is_in_rack).collect())
            }
            ProcessSet::Except(group, excluded) => {
                let excluded: Option<Vec<ProcessId>> =
                    excluded.iter().map(|node| self.node(node)).collect();
                let mut all = self.group(group)?;
                let excluded = excluded?;
                all.retain(|process| !excluded.contains(process));
                Some(all)
            }
        }
    }

    /// Like [`Self::group`], but includes an absent broker only if the set lists it by itself.
    #[must_use]
    pub fn members(&self, group: &ProcessSet) -> Option<Vec<ProcessId>> {
        let mut members = self.group(group)?;
        members.retain(|one| matches!(group, ProcessSet::Nodes(_)) || !self.absent.contains(one));
        Some(members)
    }

    /// Returns a fault or repair with its expressions replaced by the names of the matching
    /// processes.
    #[must_use]
    pub fn named(&self, action: &Action) -> Action {
        let one = |node: &mut NodeExpr| {
            if let Some(process) = self.node(node) {
                *node = self.view.cluster.node_expr(process);
            }
        };
        let all = |set: &mut ProcessSet| {
            if let ProcessSet::Nodes(nodes) | ProcessSet::Except(_, nodes) = set {
                nodes.iter_mut().for_each(one);
            }
        };
        let mut action = action.clone();
        if let Action::Process(_, target)
        | Action::Reconfigure(_, target, _)
        | Action::Unregister(target)
        | Action::Power(target, _)
        | Action::Isolate(target)
        | Action::Disk(target, _) = &mut action
        {
            all(target);
        } else if let Action::Link(_, from, to, _) | Action::Hold(MessageHold { from, to, .. }) =
            &mut action
        {
            all(from);
            all(to);
        } else if let Action::Reassign(_, to) = &mut action {
            to.iter_mut().for_each(one);
        } else if let Action::Clock(target, _) = &mut action {
            one(target);
        }
        action
    }

    /// Evaluates a numeric expression.
    #[must_use]
    pub fn number(&self, number: &Number) -> Option<i64> {
        let view = self.view;
        let replica = |part: &Part, node: &NodeExpr| view.replica(self.node(node)?, view.id(part)?);
        let partition = |part: &Part, by: &Option<NodeExpr>| match by {
            None => view.partition(part),
            Some(by) => view.partition_of(self.node(by)?, part),
        };
        let quorum = |node: &NodeExpr| view.quorum(self.node(node)?);
        let count = |count: usize| i64::try_from(count).expect("a count fits i64");
        Some(match number {
            Number::Literal(number) => *number,
            Number::Plus(number, more) => self.number(number)?.saturating_add(*more),
            Number::Bound(name) => match self.script.bound(name)? {
                BoundValue::Number(number) => number,
                BoundValue::Process(_) => return None,
            },
            Number::Time => millis(self.view.world.now().since(seedlog::time::Instant::ZERO)),
            Number::Waited => millis(self.view.world.now().since(self.script.since)),
            Number::LogEnd(part, node) => replica(part, node)?.end.0,
            Number::LogStart(part, node) => replica(part, node)?.start.0,
            Number::HighWatermark(part, node) => replica(part, node)?.high_watermark.0,
            Number::LeaderEpoch(part, by) => i64::from(partition(part, by)?.leader_epoch.0),
            Number::PartitionEpoch(part, by) => i64::from(partition(part, by)?.partition_epoch.0),
            Number::ClientCount(tally, target) => self.tally(*tally, target.as_ref())?,
            Number::Held(name) => {
                i64::try_from(self.held.count(name, view.world)).expect("a count fits i64")
            }
            Number::QuorumEpoch(node) => i64::from(quorum(node)?.epoch),
            Number::QuorumLogEnd(node) => quorum(node)?.end.0,
            Number::QuorumHighWatermark(node) => quorum(node)?.high_watermark.0,
            Number::BrokerEpoch(node) => {
                let node = self.view.cluster.node(self.node(node)?)?;
                self.view.image.brokers.get(&node)?.epoch.0
            }
            Number::Starts(node) => i64::from(self.view.world.incarnation(self.node(node)?)),
            Number::Partitions(topic) => {
                let id = self.view.image.names.get(topic)?;
                count(view.image.topics.get(id)?.partitions.len())
            }
            Number::LastStable(part, node) => replica(part, node)?.last_stable.0,
            Number::Committed(group, part) => {
                view.coordinators.offset(group, &part.topic, part.partition)?.0
            }
            Number::Generation(group) => i64::from(view.coordinators.group(group)?.generation),
            Number::Members(group) => count(view.coordinators.group(group)?.members.len()),
            Number::Owned(node) => count(self.workload.members[self.member(node)?].owned().len()),
            Number::ProducerEpoch(id) => {
                i64::from(view.coordinators.transaction(&self.transactional_id(id))?.epoch.0)
            }
            Number::Rebalances => i64::try_from(view.coordinators.rebalances).ok()?,
        })
    }

    /// Returns the transactional ID of a producer such as `p1`. Any other word is used as the ID
    /// itself.
    fn transactional_id(&self, word: &Arc<str>) -> Arc<str> {
        let number = word.strip_prefix('p').and_then(|number| number.parse::<u32>().ok());
        let producer = number.and_then(|number| number.checked_sub(1));
        let transactions = self.view.scenario.transactions.as_ref();
        let id = producer.zip(transactions).and_then(|(producer, all)| all.id(producer));
        id.unwrap_or_else(|| Arc::clone(word))
    }

    fn tally(&self, tally: ClientCount, target: Option<&NodeExpr>) -> Option<i64> {
        let process = match target {
            Some(target) => Some(self.node(target)?),
            None => None,
        };
        let matches = |client: ProcessId| process.is_none_or(|process| process == client);
        let external = self.workload.external.iter().filter(|(it, _)| matches(**it)).map(|it| it.1);
        if tally == ClientCount::Consumed {
            let external: u64 = external.map(|totals| totals.consumed).sum();
            let consumers = self.workload.consumers.iter().filter(|c| matches(c.process));
            let members = self.workload.members.iter().filter(|m| matches(m.process));
            let members: u64 = members.map(|member| member.consumed).sum();
            return i64::try_from(external + members + consumers.map(|c| c.consumed).sum::<u64>())
                .ok();
        }
        let members = self.workload.members.iter().filter(|m| matches(m.process));
        let fenced: u64 = members.map(|member| member.fenced).sum();
        let fenced = if tally == ClientCount::Fenced { fenced } else { 0 };
        let external: u64 =
            if tally == ClientCount::Acked { external.map(|it| it.acked).sum() } else { 0 };
        let producers = self.workload.producers.iter().filter(|p| matches(p.process));
        let count = producers.map(|producer| match tally {
            ClientCount::Sent => producer.totals.sent,
            ClientCount::Acked => producer.totals.acked,
            ClientCount::Failed => producer.totals.failed,
            ClientCount::Unknown => producer.totals.unknown,
            ClientCount::Pending | ClientCount::Consumed => producer.pending(),
            ClientCount::Begun => producer.transactions().begun,
            ClientCount::Committed => producer.transactions().committed,
            ClientCount::Aborted => producer.transactions().aborted,
            ClientCount::Fenced => producer.transactions().fenced,
        });
        i64::try_from(external + fenced + count.sum::<u64>()).ok()
    }

    /// Evaluates a condition.
    #[must_use]
    pub fn holds(&self, condition: &Condition) -> bool {
        match condition {
            Condition::Not(condition) => {
                // A reassignment that the controller has not received yet has not ended.
                let is_requested = matches!(&**condition, Condition::Fact(Fact::Reassigning(part))
                    if self.workload.admin.is_reassigning(part));
                !is_requested && !self.holds(condition)
            }
            Condition::Any(any) => any.iter().any(|condition| self.holds(condition)),
            Condition::Compare(left, comparison, right) => {
                match (self.number(left), self.number(right)) {
                    (Some(left), Some(right)) => comparison.holds(left, right),
                    (Some(_) | None, _) => false,
                }
            }
            Condition::Node(node, equal, other) => {
                let left = self.node(node);
                match other {
                    None => left.is_none() == *equal,
                    Some(other) => match (left, self.node(other)) {
                        (Some(left), Some(right)) => (left == right) == *equal,
                        (Some(_) | None, _) => false,
                    },
                }
            }
            Condition::Set(set, test, nodes) => self.set_holds(set, *test, nodes).unwrap_or(false),
            Condition::Fact(fact) => self.fact_holds(fact).unwrap_or(false),
            Condition::Transaction(id, equal, state) => {
                let seen = self.view.coordinators.transaction(&self.transactional_id(id));
                seen.is_some_and(|seen| (seen.state == *state) == *equal)
            }
        }
    }

    fn transactor(&self, process: ProcessId) -> Option<&Transactor> {
        let mut producers = self.workload.producers.iter();
        producers.find(|producer| producer.process == process)?.transactor.as_ref()
    }

    fn set_holds(&self, set: &SetOf, test: SetTest, nodes: &[NodeExpr]) -> Option<bool> {
        let view = self.view;
        let ids = |nodes: &[NodeId]| nodes.to_vec();
        let mut set: Vec<NodeId> = match set {
            SetOf::Isr(part, None) => ids(&view.partition(part)?.isr),
            SetOf::Isr(part, Some(by)) => ids(&view.partition_of(self.node(by)?, part)?.isr),
            SetOf::Elr(part) => ids(&view.partition(part)?.elr),
            SetOf::Replicas(part) => ids(&view.partition(part)?.replicas),
        };
        let expected: Option<Vec<NodeId>> =
            nodes.iter().map(|node| self.view.cluster.node(self.node(node)?)).collect();
        let mut expected = expected?;
        set.sort_unstable();
        expected.sort_unstable();
        Some(match test {
            SetTest::Is => set == expected,
            SetTest::IsNot => set != expected,
            SetTest::Has => expected.iter().all(|node| set.contains(node)),
            SetTest::Lacks => !expected.iter().any(|node| set.contains(node)),
        })
    }

    fn fact_holds(&self, fact: &Fact) -> Option<bool> {
        let view = self.view;
        let broker = |process: ProcessId| {
            let node = self.view.cluster.node(process)?;
            self.view.image.brokers.get(&node)
        };
        let all = |group: &ProcessSet, holds: &dyn Fn(ProcessId) -> bool| {
            Some(self.members(group)?.into_iter().all(holds))
        };
        match fact {
            Fact::Up(group) => all(group, &|process| self.view.world.is_up(process)),
            Fact::Down(group) => all(group, &|process| !self.view.world.is_up(process)),
            Fact::Fenced(group) => {
                all(group, &|process| broker(process).is_some_and(|broker| broker.fenced))
            }
            Fact::Serving(group) => all(group, &|process| view.serves(process)),
            Fact::Registered(group) => all(group, &|process| broker(process).is_some()),
            Fact::Leads(node, part) => Some(view.replica(self.node(node)?, view.id(part)?)?.leads),
            Fact::Follows(node, part) => {
                Some(view.replica(self.node(node)?, view.id(part)?)?.follows)
            }
            Fact::Idle(group) => {
                all(group, &|process| self.transactor(process).is_some_and(Transactor::is_idle))
            }
            Fact::Open(group) => {
                let open = |transactor: &Transactor| transactor.open().is_some();
                all(group, &|process| self.transactor(process).is_some_and(open))
            }
            Fact::Over(group) => {
                all(group, &|process| self.transactor(process).is_some_and(Transactor::is_over))
            }
            Fact::Exists(topic) => Some(self.view.image.names.contains_key(topic)),
            Fact::Reassigning(part) => Some(view.partition(part)?.is_reassigning()),
        }
    }

    /// Evaluates the right-hand side of a `bind`.
    #[must_use]
    pub fn bind(&self, binding: &Binding) -> Option<BoundValue> {
        match binding {
            Binding::Node(node) => self.node(node).map(BoundValue::Process),
            Binding::Number(number) => self.number(number).map(BoundValue::Number),
        }
    }
}

/// The value that a script has bound to a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BoundValue {
    Process(ProcessId),
    Number(i64),
}
