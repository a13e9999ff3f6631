//! Migrates a group between protocols while its members keep their partitions (KIP-848).

use std::collections::BTreeMap;

use bytes::Bytes;
use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::config::MigrationPolicy;
use seedlog::coordinator::group::view::{
    ClassicGroup, ClassicMember, ClassicMetadata, ConsumerGroup, ConsumerMember, MemberState,
    MemberValue, State, Timer,
};
use seedlog::error::ErrorCode;

use super::Model;
use super::classic::is_below;
use super::embedded::{self, CONSUMER};
use super::reconcile::{by_topic, index, member_mut, name_of};
use super::rounds::{elected, subscription};

impl Model<'_> {
    /// Returns whether a group with `members` members, at least one, may migrate in direction
    /// `direction`.
    fn may_migrate(&self, direction: MigrationPolicy, members: usize, limit: u32) -> bool {
        let policy = self.config.group_consumer_migration_policy;
        [direction, MigrationPolicy::Bidirectional].contains(&policy)
            && members.checked_sub(1).is_some_and(|others| is_below(others, limit))
    }

    /// Converts the classic group to KIP-848, if possible. A partition goes to the member that it
    /// is assigned to, or else to the member whose JoinGroup has the newest claim.
    pub(super) fn upgraded(&self) -> Option<ConsumerGroup> {
        let ClassicGroup { members, generation, protocol_type, protocol, .. } = &self.classic;
        let mut group = ConsumerGroup { epoch: *generation, ..ConsumerGroup::default() };
        if members.is_empty() {
            return Some(group);
        }
        let limit = self.config.group_consumer_max_size;
        let is_allowed = self.may_migrate(MigrationPolicy::Upgrade, members.len(), limit);
        if !is_allowed || protocol_type.as_deref() != Some(CONSUMER) {
            return None;
        }
        group.target_epoch = *generation;
        let protocol = protocol.clone().or_else(|| elected(&self.classic));
        let mut claims = Vec::new();
        for (id, old) in members {
            let decoded = embedded::subscription(&subscription(old, protocol.as_ref())).ok()?;
            claims.extend(decoded.owned.into_iter().map(|it| (decoded.generation, id, it)));
            claims.extend(
                embedded::assigned(&old.assignment)?.into_iter().map(|it| (i32::MAX, id, it)),
            );
            let member = member_mut(&mut group, id);
            let session_timeout = old.session_timeout;
            let protocols = old.protocols.clone();
            member.about = MemberValue {
                instance: old.instance.clone(),
                client_id: old.client_id.clone(),
                client_host: old.client_host.clone(),
                topics: decoded.topics,
                rebalance_timeout: old.rebalance_timeout,
                classic: Some(ClassicMetadata { session_timeout, protocols }),
                ..MemberValue::default()
            };
            member.current.epoch = *generation;
            member.current.previous_epoch = *generation;
        }
        claims.compact_sort();
        let owners: BTreeMap<_, _> = claims.into_iter().map(|(_, id, it)| (it, id)).collect_tree();
        for ((name, partition), id) in owners {
            let Some(topic) = self.image.names.get(&name) else { continue };
            let member = member_mut(&mut group, id);
            member.target.insert((*topic, partition));
            member.current.assigned.insert((*topic, partition), *generation);
        }
        index(&mut group);
        Some(group)
    }

    /// Cancels the classic rebalance and fails the requests that wait for it.
    pub(super) fn leave_classic_protocol(&mut self) {
        self.timers.remove(&Timer::Join(self.name.clone()));
        self.timers.remove(&Timer::Sync(self.name.clone()));
        for id in &self.classic.pending {
            self.timers.remove(&self.session(id));
        }
        for (id, member) in &self.classic.members.clone() {
            self.reject_pending(id, member, ErrorCode::RebalanceInProgress);
            self.renew(id);
        }
        self.remove_group();
    }

    /// Encodes a member's assignment in the version of its subscription.
    pub(super) fn classic_assignment(
        &self,
        group: &ConsumerGroup,
        member: &ConsumerMember,
    ) -> Bytes {
        let first = member.about.classic.as_ref().and_then(|it| it.protocols.first());
        let decoded = first.and_then(|(_, bytes)| embedded::subscription(bytes).ok());
        let topics = by_topic(member.current.assigned.keys()).into_iter();
        let named = topics.filter_map(|(id, all)| Some((name_of(id, group, self.image)?, all)));
        embedded::assignment(
            decoded.map_or(0, |decoded| decoded.version),
            &named.collect::<Vec<_>>(),
        )
    }

    /// Converts the group to the classic protocol if only classic members remain.
    pub(super) fn downgrade(&mut self) {
        let Some(group) = &self.consumer else { return };
        let Some(classic) = self.downgraded(group) else { return };
        let is_reconciled = |it: &ConsumerMember| {
            it.current.state == MemberState::Stable && it.current.epoch == group.epoch
        };
        let is_settled = group.members.values().all(|member| is_reconciled(member));
        if self.write().is_err() {
            return;
        }
        self.remove_group();
        self.classic = classic;
        for id in self.classic.members.clone().keys() {
            self.timers.remove(&self.revoke(id));
            self.renew(id);
        }
        if !is_settled {
            self.rebalance();
        }
    }

    fn downgraded(&self, group: &ConsumerGroup) -> Option<ClassicGroup> {
        let limit = self.config.group_max_size;
        if !self.may_migrate(MigrationPolicy::Downgrade, group.members.len(), limit) {
            return None;
        }
        let members = group.members.iter().map(|(id, member)| {
            let value = &member.about;
            let decoded = member.about.classic.as_ref()?;
            let member = ClassicMember {
                instance: value.instance.clone(),
                client_id: value.client_id.clone(),
                client_host: value.client_host.clone(),
                session_timeout: decoded.session_timeout,
                rebalance_timeout: value.rebalance_timeout,
                protocols: decoded.protocols.clone(),
                assignment: self.classic_assignment(group, member),
                joining: None,
                syncing: None,
                synced: true,
                is_new: false,
            };
            Some((id.clone(), member))
        });
        let mut classic = ClassicGroup {
            state: State::Stable,
            since: self.now.wall,
            protocol_type: Some(CONSUMER.into()),
            generation: group.epoch,
            leader: group.members.keys().next().cloned(),
            members: members.collect::<Option<_>>()?,
            statics: group.statics.clone(),
            ..ClassicGroup::default()
        };
        classic.protocol = Some(elected(&classic)?);
        Some(classic)
    }
}
