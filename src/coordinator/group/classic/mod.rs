//! A group that uses the classic protocol. In each rebalance, all members join and the group leader
//! assigns the partitions.
//!
//! The log stores only the result of a rebalance. Its progress is kept in memory, so a rebalance
//! restarts after a coordinator failover.

pub(super) mod describe;
pub(super) mod heartbeat;
pub(super) mod join;
pub(super) mod leave;
pub(super) mod member;
pub(super) mod rebalance;
pub(super) mod rejoin;
pub(super) mod sync;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use strum::IntoStaticStr;

use super::embedded;
use super::record::{ClassicMemberValue, ClassicValue};
use crate::collections::CollectTree as _;
use crate::error::ErrorCode;
use crate::event::GroupMemberNote;
use crate::message::commit::Committer;
use crate::message::group::JoinedMember;
use crate::time::{Duration, Timestamp};

pub use member::ClassicMember;

/// Kafka's classic group states, except `Dead`. A dead group has no entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr)]
#[strum(const_into_str)]
pub enum State {
    #[default]
    Empty,
    /// A rebalance has started, and members are joining.
    PreparingRebalance,
    /// All members have joined, and the leader is computing the assignment.
    CompletingRebalance,
    /// The assignment is committed to the log.
    Stable,
}

impl State {
    pub(super) const fn name(self) -> &'static str {
        self.into_str()
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClassicGroup {
    pub state: State,
    pub since: Timestamp,
    /// `None` if the group never had a member.
    pub protocol_type: Option<Arc<str>>,
    pub generation: i32,
    /// The assignor of this generation.
    pub protocol: Option<Arc<str>>,
    pub leader: Option<Arc<str>>,
    pub members: BTreeMap<Arc<str>, ClassicMember>,
    /// The member id of each static member, by instance id (KIP-345).
    pub statics: BTreeMap<Arc<str>, Arc<str>>,
    /// Member ids that the coordinator has issued but that no JoinGroup has used yet (KIP-394).
    pub pending: BTreeSet<Arc<str>>,
    /// Set during the initial rebalance delay of a previously empty group, which waits for more
    /// members.
    pub first_round: Option<FirstRound>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FirstRound {
    /// Whether another member has joined during the current delay.
    pub grew: bool,
    /// The total time by which the delay may still be extended.
    pub left: Duration,
}

impl ClassicGroup {
    /// Restores a group from its log record.
    pub(super) fn load(value: &ClassicValue) -> Self {
        let empty = value.members.is_empty();
        let protocol = value.protocol.clone().or_else(|| (!empty).then(Arc::default));
        let mut classic = ClassicGroup {
            state: if empty { State::Empty } else { State::Stable },
            since: value.since,
            protocol_type: Some(value.protocol_type.clone()).filter(|kind| !kind.is_empty()),
            generation: value.generation,
            protocol: protocol.clone(),
            ..ClassicGroup::default()
        };
        for member in &value.members {
            classic.insert(member.member.clone(), ClassicMember::load(member, protocol.as_ref()));
        }
        if let Some(leader) = &value.leader
            && classic.members.contains_key(leader)
        {
            classic.leader = Some(leader.clone());
        }
        classic
    }

    /// Returns the record value for the group with these assignments.
    pub(super) fn value(&self, assignments: &BTreeMap<Arc<str>, Bytes>) -> ClassicValue {
        let members = self.members.iter().map(|(id, member)| ClassicMemberValue {
            member: id.clone(),
            instance: member.instance.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout: member.rebalance_timeout,
            session_timeout: member.session_timeout,
            subscription: member.subscription(self.protocol.as_deref()),
            assignment: assignments.get(id).cloned().unwrap_or_default(),
        });
        ClassicValue {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            since: self.since,
            members: members.collect(),
        }
    }

    /// Returns the current assignment of each member.
    pub(super) fn assignments(&self) -> BTreeMap<Arc<str>, Bytes> {
        self.members
            .iter()
            .map(|(id, member)| (id.clone(), member.assignment.clone()))
            .collect_tree()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Returns whether the group has no members, no pending members and no record in the log.
    pub(super) fn is_unused(&self) -> bool {
        self.is_empty() && self.pending.is_empty() && self.generation == 0
    }

    /// Adds a member. The first one becomes the leader.
    pub(super) fn insert(&mut self, id: Arc<str>, member: ClassicMember) {
        self.pending.remove(&id);
        if let Some(instance) = &member.instance {
            self.statics.insert(instance.clone(), id.clone());
        }
        self.leader.get_or_insert_with(|| id.clone());
        self.members.insert(id, member);
    }

    /// Removes a member. If it was the leader, another member becomes the leader.
    pub(super) fn remove(&mut self, id: &str) -> Option<ClassicMember> {
        self.pending.remove(id);
        let member = self.members.remove(id)?;
        if let Some(instance) = &member.instance {
            self.statics.remove(instance);
        }
        if self.leads(id) {
            self.leader = self.members.keys().next().cloned();
        }
        Some(member)
    }

    pub(super) fn leads(&self, id: &str) -> bool {
        self.leader.as_deref() == Some(id)
    }

    /// Returns whether every member has joined this rebalance and no member is pending.
    pub(super) fn has_all_joined(&self) -> bool {
        self.pending.is_empty() && self.members.values().all(ClassicMember::is_joining)
    }

    /// Returns the longest rebalance timeout of any member.
    pub(super) fn rebalance_timeout(&self) -> Duration {
        self.members.values().map(|member| member.rebalance_timeout).max().unwrap_or_default()
    }

    /// Validates a member id and, for a static member, its instance id.
    ///
    /// # Errors
    /// Returns `UNKNOWN_MEMBER_ID`, or `FENCED_INSTANCE_ID` if another process has taken over the
    /// instance id.
    pub(super) fn check_member(&self, id: &str, instance: Option<&str>) -> Result<(), ErrorCode> {
        let Some(instance) = instance else {
            let known = self.members.contains_key(id);
            return if known { Ok(()) } else { Err(ErrorCode::UnknownMemberId) };
        };
        match self.statics.get(instance) {
            None => Err(ErrorCode::UnknownMemberId),
            // KIP-345: the process that joined last with an instance id owns it.
            Some(current) if **current != *id => Err(ErrorCode::FencedInstanceId),
            Some(_) => Ok(()),
        }
    }

    /// Implements [`super::groups::Group::check_commit`] for a classic group.
    pub(super) fn check_commit(
        &self,
        by: &Committer,
        transactional: bool,
    ) -> Result<(), ErrorCode> {
        if by.generation < 0 && self.state == State::Empty {
            return Ok(());
        }
        if by.generation >= 0 || !by.member.is_empty() || by.instance.is_some() {
            self.check_member(&by.member, by.instance.as_deref())?;
            if by.generation != self.generation {
                return Err(ErrorCode::IllegalGeneration);
            }
        } else if !transactional && self.state != State::Empty {
            // Only members may commit. Transactional commits are exempt, because clients before
            // KIP-447 send no member id.
            return Err(ErrorCode::UnknownMemberId);
        }
        if !transactional && self.state == State::CompletingRebalance {
            return Err(ErrorCode::RebalanceInProgress);
        }
        Ok(())
    }

    /// Returns whether the members are consumers, whose subscriptions the coordinator can decode.
    pub(super) fn is_of_consumers(&self) -> bool {
        self.protocol_type.as_deref() == Some(embedded::CONSUMER)
    }

    /// Returns whether the group has had members and the time of its last state change is known.
    pub(super) fn had_members(&self) -> bool {
        self.protocol_type.is_some() && self.since.0 >= 0
    }

    /// Returns whether the coordinator currently knows the members' subscribed topics.
    pub(super) fn has_known_topics(&self) -> bool {
        self.is_of_consumers() && self.state == State::Stable
    }

    pub(super) fn is_subscribed(&self, topic: &str) -> bool {
        let protocol = self.protocol.as_deref();
        self.is_of_consumers()
            && self.members.values().any(|member| {
                let topics = embedded::subscribed(&member.subscription(protocol));
                topics.map_or(true, |topics| topics.contains(topic))
            })
    }

    /// Returns the assignors that all members support.
    fn common(&self) -> Vec<&Arc<str>> {
        let Some(first) = self.members.values().next() else { return Vec::new() };
        let names = first.protocols.iter().map(|(name, _)| name);
        names.filter(|name| self.members.values().all(|member| member.has_protocol(name))).collect()
    }

    /// Returns whether a member with this protocol type and these assignors can join the group.
    pub(super) fn accepts(&self, protocol_type: &str, protocols: &[(Arc<str>, Bytes)]) -> bool {
        if self.members.is_empty() {
            return !protocol_type.is_empty() && !protocols.is_empty();
        }
        self.protocol_type.as_deref() == Some(protocol_type)
            && self.common().iter().any(|name| protocols.iter().any(|(other, _)| other == *name))
    }

    /// Selects the assignor for the next generation. Each member votes for its most preferred
    /// assignor among those that all members support. Ties are broken by name.
    pub(super) fn elect_protocol(&self) -> Option<Arc<str>> {
        let common = self.common();
        let mut votes: BTreeMap<&Arc<str>, usize> = BTreeMap::new();
        for member in self.members.values() {
            let mut names = member.protocols.iter().map(|(name, _)| name);
            if let Some(best) = names.find(|name| common.contains(name)) {
                *votes.entry(best).or_default() += 1;
            }
        }
        let max = votes.values().max()?;
        votes.iter().find(|(_, count)| *count == max).map(|(name, _)| (*name).clone())
    }

    /// Returns the member list for the leader's JoinGroup response.
    pub(super) fn joined_members(&self) -> Vec<JoinedMember> {
        let members = self.members.iter().map(|(id, member)| JoinedMember {
            member: id.clone(),
            instance: member.instance.clone(),
            subscription: member.subscription(self.protocol.as_deref()),
        });
        members.collect()
    }

    /// Returns each member's assignment, for checkers. Assignments that cannot be decoded as
    /// ConsumerProtocol are empty.
    pub(super) fn notes(&self) -> Vec<GroupMemberNote> {
        let members = self.members.iter().map(|(id, member)| GroupMemberNote {
            member: id.clone(),
            epoch: self.generation,
            assigned: embedded::assigned(&member.assignment).unwrap_or_default().into(),
            revoking: Arc::from([]),
        });
        members.collect()
    }

    /// Checks internal invariants.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    pub(super) fn check(&self) {
        let empty = self.members.is_empty();
        assert!(empty == self.leader.is_none(), "a group has a leader exactly when it has members");
        if let Some(leader) = &self.leader {
            assert!(self.members.contains_key(leader), "the leader is a member");
        }
        for (instance, id) in &self.statics {
            let member = self.members.get(id).and_then(|member| member.instance.as_ref());
            assert_eq!(member, Some(instance), "each instance id maps to the member that has it");
        }
        match self.state {
            State::Empty => assert!(empty, "an Empty group has no members"),
            State::PreparingRebalance => {}
            State::CompletingRebalance | State::Stable => {
                assert!(!empty, "a rebalance without members ends in Empty");
                assert!(self.protocol.is_some(), "a generation has a protocol");
            }
        }
        let preparing = self.state == State::PreparingRebalance;
        assert!(
            self.first_round.is_none() || preparing,
            "the initial delay occurs only in PreparingRebalance"
        );
        for member in self.members.values() {
            assert!(
                preparing || !member.is_joining(),
                "JoinGroup waits only in PreparingRebalance"
            );
            let completing = self.state == State::CompletingRebalance;
            assert!(
                completing || !member.is_syncing(),
                "SyncGroup waits only in CompletingRebalance"
            );
        }
    }
}
