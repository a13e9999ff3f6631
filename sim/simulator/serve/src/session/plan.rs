//! Turns each named fault into steps. The steps use the cluster's own mechanisms, so that a fault
//! has the consequences that it has in Kafka.

use std::sync::Arc;

use seedlog::coordinator::shard_of;
use seedlog::ids::NodeId;
use seedlog::message::admin::ConfigResource;
use seedlog::message::commit::OffsetDeleteRequest;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::{Api, Request};
use seedlog::metadata::PartitionImage;
use seedlog::time::Duration;
use seedlog_cluster::scenario::script::lex::Cursor;
use seedlog_cluster::scenario::script::{Part, Role};
use seedlog_world::value::print_duration;

use super::Session;
use super::error::CommandError;
use super::procedure::{Call, JobStep, Plan, Trigger};
use crate::rule::requests::{Rebalance, init_producer, leave};
use crate::rule::{Control, FaultKind, NamedFault};

const LOAD_TIME: Duration = Duration::from_millis(20);

macro_rules! act {
    ($($line:tt)*) => { JobStep::Act(format!($($line)*)) };
}
macro_rules! wait {
    ($($line:tt)*) => { JobStep::Wait(format!($($line)*)) };
}

/// Formats brokers as a list of the scenario language.
fn list(nodes: impl IntoIterator<Item = NodeId>) -> String {
    format!("[{}]", nodes.into_iter().map(|node| format!("b{node}")).collect::<Vec<_>>().join(", "))
}

fn group_call(group: &Arc<str>, request: Request) -> JobStep {
    let to = (CoordinatorKind::Group, Arc::clone(group));
    JobStep::Call(Call { to, request: Arc::new(request), is_blocking: true })
}

/// Returns a target that a fault names, or else the one that its trigger names.
fn target(given: Option<&String>, seen: Option<&Vec<Arc<str>>>) -> Option<Arc<str>> {
    given.map(|name| name.as_str().into()).or_else(|| seen?.first().cloned())
}

impl Session {
    pub(super) fn plan(
        &self,
        fault: &NamedFault,
        trigger: Option<&Trigger>,
    ) -> Result<Plan, CommandError> {
        let subject = trigger.map(|trigger| &trigger.subject);
        let group = || {
            let group = target(fault.group.as_ref(), subject.map(|subject| &subject.groups));
            group.ok_or(CommandError::NoGroupInRequest)
        };
        let id = target(
            fault.transactional_id.as_ref(),
            subject.map(|subject| &subject.transactional_ids),
        );
        let steps = match fault.kind {
            FaultKind::LeaderElection => self.move_leaders(&self.partitions(fault, trigger)?)?,
            FaultKind::BrokerOutage => {
                let broker = self.broker(fault, trigger)?;
                let undo = (fault.duration, vec![act!("start {broker}")]);
                return Ok(Plan { steps: vec![act!("crash {broker}")], undo, subject: None });
            }
            FaultKind::SlowBroker => {
                let broker = self.broker(fault, trigger)?;
                let by = print_duration(fault.by);
                let undo = (fault.duration, vec![act!("heal {broker} -> clients")]);
                let steps = vec![act!("lag {broker} -> clients by {by}")];
                return Ok(Plan { steps, undo, subject: Some(format!("slow-broker on {broker}")) });
            }
            FaultKind::NotEnoughReplicas => {
                return self.shrink_isr(&self.partitions(fault, trigger)?, fault.duration);
            }
            FaultKind::UncleanElection => {
                return self.lose_write(&self.partitions(fault, trigger)?[0]);
            }
            FaultKind::CoordinatorMove => {
                let to = match id {
                    Some(id) if fault.group.is_none() => (CoordinatorKind::Transaction, id),
                    Some(_) | None => (CoordinatorKind::Group, group()?),
                };
                let part = self.shard(to.0, &to.1)?;
                // The new coordinator loads its state once its whole log is committed.
                let at = format!("({part}, leader({part}))");
                let loaded = vec![wait!("hw{at} == leo{at}"), JobStep::Sleep(LOAD_TIME)];
                [self.move_leaders(&[part])?, loaded].concat()
            }
            FaultKind::RebalanceDuringCommit => self.rebalance(&group()?, trigger)?,
            FaultKind::MemberExpired => {
                // A transaction commits through a producer, which may have another client ID.
                let matching = trigger.filter(|trigger| {
                    trigger.subject.transactional_ids.is_empty()
                        && !trigger.subject.groups.is_empty()
                });
                let client = fault.client.as_deref().map(Arc::from);
                self.expire_members(
                    group()?,
                    client.or(matching.map(|trigger| Arc::clone(&trigger.client))),
                )?
            }
            FaultKind::ProducerFenced => {
                self.fence(id.ok_or(CommandError::NoTransactionalIdInRequest)?)?
            }
            FaultKind::OffsetsExpired => {
                let group = group()?;
                self.shard(CoordinatorKind::Group, &group)?;
                // The group stays, because its deletion is fatal to a member with KIP-848.
                let used = self.traffic.consumed.partitions_of(&group);
                let delete = Request::OffsetDelete(OffsetDeleteRequest {
                    group: group.clone(),
                    partitions: used.map(|(topic, index)| (topic.clone(), index)).collect(),
                });
                vec![JobStep::RemoveMembers(Arc::clone(&group), None), group_call(&group, delete)]
            }
            // The parser makes these rules that close the connection.
            FaultKind::LostProduceResponse | FaultKind::LostEndTxn => Vec::new(),
        };
        Ok(Plan { steps, ..Plan::default() })
    }

    /// Returns the partitions that a fault names, limited to those of its trigger if that has any
    /// of them. The list is not empty.
    fn partitions(
        &self,
        fault: &NamedFault,
        trigger: Option<&Trigger>,
    ) -> Result<Vec<Part>, CommandError> {
        let view = self.run.view();
        let of = |topic: &Arc<str>, index: Option<i32>| {
            let all = view.partitions_of(topic).into_iter();
            all.filter(move |part| index.is_none_or(|index| index == part.partition))
        };
        let seen = trigger.into_iter().flat_map(|trigger| &trigger.subject.partitions);
        let mut parts: Vec<Part> = seen.flat_map(|(topic, index)| of(topic, *index)).collect();
        let Some(topic) = fault.topic.as_deref().map(Arc::<str>::from) else {
            return if parts.is_empty() {
                Err(CommandError::NoPartitionInRequest)
            } else {
                Ok(parts)
            };
        };
        let named: Vec<Part> = of(&topic, fault.partition).collect();
        if named.is_empty() {
            let index =
                fault.partition.map(|index| format!(" with partition {index}")).unwrap_or_default();
            return Err(CommandError::UnknownTopic {
                topic: topic.to_string(),
                with_partition: index,
            });
        }
        parts.retain(|part| named.contains(part));
        Ok(if parts.is_empty() { named } else { parts })
    }

    /// Returns the state of a partition that has a leader and an in-sync follower.
    fn replicated(&self, part: &Part) -> Result<(&PartitionImage, Vec<NodeId>), CommandError> {
        let view = self.run.view();
        let state = view.partition(part).filter(|state| state.leader != NodeId::NONE);
        let state = state.ok_or_else(|| CommandError::NoLeader { partition: part.to_string() })?;
        let is_up =
            |node: &NodeId| view.process(*node).is_some_and(|process| view.world.is_up(process));
        let followers =
            state.isr.iter().copied().filter(|node| *node != state.leader && is_up(node));
        let followers: Vec<NodeId> = followers.collect();
        if followers.is_empty() {
            return Err(CommandError::NoFollower { partition: part.to_string() });
        }
        Ok((state, followers))
    }

    /// Returns the name of the broker that a fault names, that leads its partition, or that its
    /// trigger was sent to.
    fn broker(
        &self,
        fault: &NamedFault,
        trigger: Option<&Trigger>,
    ) -> Result<String, CommandError> {
        let process = match (&fault.broker, trigger) {
            (Some(text), _) => {
                let mut cursor = Cursor::new(text).map_err(CommandError::Script)?;
                let node =
                    self.run.cluster.names().node(&mut cursor).map_err(CommandError::Script)?;
                let process = self.run.evaluator().node(&node);
                let is_broker = |process: &_| {
                    self.run.cluster.who(*process).role == Role::Broker
                        && self.run.world.is_up(*process)
                };
                process
                    .filter(is_broker)
                    .ok_or_else(|| CommandError::BrokerNotRunning { broker: text.to_string() })?
            }
            (None, Some(trigger)) if fault.topic.is_none() => trigger.broker,
            (None, _) => {
                let view = self.run.view();
                let part = &self.partitions(fault, trigger)?[0];
                let leader = view.partition(part).and_then(|state| view.process(state.leader));
                leader.ok_or_else(|| CommandError::NoLeader { partition: part.to_string() })?
            }
        };
        Ok(self.run.world.name(process).to_string())
    }

    /// Returns the partition whose leader is the coordinator of a group or a transactional ID that
    /// a client has used.
    fn shard(&self, kind: CoordinatorKind, key: &str) -> Result<Part, CommandError> {
        let coordinators = &self.run.watch.coordinators;
        let (is_known, noun) = match kind {
            CoordinatorKind::Group => (
                self.traffic.groups.contains_key(key) || coordinators.group(key).is_some(),
                "group",
            ),
            CoordinatorKind::Transaction => {
                (coordinators.transaction(key).is_some(), "transactional ID")
            }
        };
        if is_known && let Some(id) = shard_of(self.run.view().image, kind, key) {
            return Ok(Part { topic: kind.topic().into(), partition: id.partition });
        }
        Err(CommandError::UnusedKey { noun, key: key.to_string() })
    }

    /// Makes a follower the preferred replica of each partition, and elects it.
    fn move_leaders(&self, parts: &[Part]) -> Result<Vec<JobStep>, CommandError> {
        let mut steps = Vec::new();
        for part in parts {
            let (state, followers) = self.replicated(part)?;
            let old = state.leader;
            let new = followers[0];
            let others = state.replicas.iter().copied().filter(|node| *node != new && *node != old);
            let replicas = list([new].into_iter().chain(others).chain([old]));
            steps.extend([
                act!("reassign {part} to {replicas}"),
                wait!("preferred({part}) == b{new}"),
                act!("elect {part}"),
                wait!("leads(b{new}, {part})"),
                wait!("not leads(b{old}, {part})"),
            ]);
        }
        Ok(steps)
    }

    /// Stops one follower, and requires all replicas for a write. The other topics and the
    /// coordinators keep working.
    fn shrink_isr(&self, parts: &[Part], duration: Duration) -> Result<Plan, CommandError> {
        const SETTING: &str = "min.insync.replicas";
        let part = &parts[0];
        let topic = &parts[0].topic;
        let (state, followers) = self.replicated(part)?;
        let configs = self.run.view().image.configs.get(&ConfigResource::Topic(topic.clone()));
        let before =
            configs.and_then(|configs| configs.get(SETTING)).map_or("default", |value| value);
        let follower = followers[followers.len() - 1];
        let all = state.isr.len();
        let steps = vec![
            act!("set topic {topic} {SETTING} {all}"),
            act!("shutdown b{follower}"),
            wait!("isr({part}, leader({part})) lacks b{follower}"),
        ];
        let undo = vec![act!("set topic {topic} {SETTING} {before}"), act!("start b{follower}")];
        Ok(Plan {
            steps,
            undo: (duration, undo),
            subject: Some(format!("not-enough-replicas on {topic}")),
        })
    }

    /// Lets the triggering write reach only the leader, and then elects a replica without it.
    fn lose_write(&self, part: &Part) -> Result<Plan, CommandError> {
        let (state, followers) = self.replicated(part)?;
        let leader = format!("b{}", state.leader);
        let followers = list(followers);
        let steps = vec![
            act!("shutdown {followers}"),
            wait!("down({followers})"),
            wait!("isr({part}, {leader}) == [{leader}]"),
            JobStep::Pass,
            act!("cut {leader} <-> {followers}"),
            act!("start {followers}"),
            wait!("serving({followers})"),
            act!("shutdown {leader}"),
            wait!("down({leader})"),
            act!("elect {part} unclean"),
            wait!("leads(leader({part}), {part})"),
        ];
        let undo = vec![
            act!("heal {leader} <-> {followers}"),
            act!("start {followers}"),
            act!("start {leader}"),
        ];
        Ok(Plan { steps, undo: (Duration::ZERO, undo), subject: None })
    }

    /// Lets another member join and leave, and rejects the commit as Kafka does in a rebalance.
    fn rebalance(
        &self,
        group: &Arc<str>,
        trigger: Option<&Trigger>,
    ) -> Result<Vec<JobStep>, CommandError> {
        let join = self.traffic.groups.get(group).and_then(|group| group.join.as_deref());
        let join =
            join.cloned().ok_or_else(|| CommandError::EmptyGroup { group: group.to_string() })?;
        let commit = trigger.map_or(Api::OffsetCommit, |trigger| trigger.request.api());
        let Rebalance { join, leave, error } = Rebalance::new(group, join, commit);
        let mut steps = Vec::new();
        if join.api() == Api::JoinGroup {
            let to = (CoordinatorKind::Group, Arc::clone(group));
            steps.push(JobStep::Call(Call { to, request: Arc::new(join), is_blocking: false }));
            steps.push(JobStep::Sleep(Duration::from_millis(5)));
        } else {
            steps.push(group_call(group, join));
        }
        steps.extend([group_call(group, leave), JobStep::Reject(error)]);
        Ok(steps)
    }

    fn expire_members(
        &self,
        group: Arc<str>,
        client: Option<Arc<str>>,
    ) -> Result<Vec<JobStep>, CommandError> {
        if self.leave_group_calls(&group, client.as_deref()).is_empty() {
            let of = client.map(|id| format!(" with the client ID {id:?}")).unwrap_or_default();
            return Err(CommandError::NoMember { group: group.to_string(), with_client: of });
        }
        Ok(vec![JobStep::RemoveMembers(group, client)])
    }

    /// Returns the calls that remove the members of a group, or those of one client.
    pub(super) fn leave_group_calls(&self, group: &Arc<str>, client: Option<&str>) -> Vec<JobStep> {
        let mut members = Vec::new();
        if let Some(client) = client {
            // The coordinator does not report a member until it has finished joining.
            let known = self.traffic.groups.get(group).into_iter().flat_map(|group| &group.members);
            let of_client = known.filter(|(member, of)| ***of == *client && !member.is_empty());
            members.extend(of_client.map(|(member, _)| Arc::clone(member)));
        } else if let Some(seen) = self.run.watch.coordinators.group(group) {
            members = seen.members;
        }
        members.iter().map(|member| group_call(group, leave(group, member, None))).collect()
    }

    /// Returns whether a coordinator has a client as a member of a group.
    #[must_use]
    pub fn is_member(&self, client: &str) -> bool {
        self.traffic.groups.iter().any(|(name, traffic)| {
            let group = self.run.watch.coordinators.group(name);
            let mut members = group.iter().flat_map(|group| &group.members);
            members
                .any(|member| traffic.members.get(member).is_some_and(|owner| **owner == *client))
        })
    }

    /// Returns the controls that end the group memberships of a client at once, as their session
    /// timeouts would.
    #[must_use]
    pub fn member_expiries(&self, client: &str) -> Vec<Control> {
        let groups = self.traffic.groups.keys();
        let groups = groups.filter(|group| !self.leave_group_calls(group, Some(client)).is_empty());
        let expire = |group: &Arc<str>| Control::ExpireMember {
            group: group.to_string(),
            client: client.into(),
        };
        groups.map(expire).collect()
    }

    /// Returns the transactional IDs that a client was the last to use.
    pub fn transactional_ids(&self, client: &str) -> impl Iterator<Item = &Arc<str>> {
        let ids = self.traffic.transactions.iter().filter(move |(_, user)| ***user == *client);
        ids.map(|(id, _)| id)
    }

    /// Initializes a transactional ID, as a second instance of its producer would.
    fn fence(&self, id: Arc<str>) -> Result<Vec<JobStep>, CommandError> {
        self.shard(CoordinatorKind::Transaction, &id)?;
        let request = init_producer(Some(Arc::clone(&id)));
        let to = (CoordinatorKind::Transaction, id);
        Ok(vec![JobStep::Call(Call { to, request: Arc::new(request), is_blocking: true })])
    }
}
