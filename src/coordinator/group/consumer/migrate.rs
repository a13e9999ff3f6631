//! Online migration between protocols. A group is upgraded to KIP-848 when the first consumer
//! protocol member joins, and downgraded to the classic protocol when the last one leaves.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{ConsumerGroup, ConsumerMember};
use crate::collections::CollectTree as _;
use crate::coordinator::Context;
use crate::coordinator::group::classic::{ClassicGroup, ClassicMember, State};
use crate::coordinator::group::deadlines::Timer;
use crate::coordinator::group::embedded::{self, CONSUMER, Subscription};
use crate::coordinator::group::groups::{Groups, Kind};
use crate::coordinator::group::record::{
    ClassicMetadata, ConsumerRecord, CurrentValue, Held, MemberState, MemberValue, Partitions,
    Record,
};
use crate::coordinator::group::{Author, Step};
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::ids::TopicId;
use crate::metadata::Image;
use crate::time::Timestamp;

impl ClassicGroup {
    /// Returns the records that convert the group to a consumer group, and the converted group. The
    /// generation becomes the group epoch, and the members keep their partitions.
    ///
    /// # Errors
    /// Returns `GROUP_ID_NOT_FOUND` if the group cannot be converted.
    pub(super) fn upgraded(
        &self,
        step: &Step<'_>,
        name: &Arc<str>,
    ) -> Result<(Vec<Record>, ConsumerGroup), ErrorCode> {
        let mut records = alloc::vec![Record::Classic { group: name.clone(), value: None }];
        let mut consumer = ConsumerGroup::default();
        if self.is_empty() {
            // Group epochs continue from the generation.
            consumer.epoch = self.generation;
            return Ok((records, consumer));
        }
        let config = step.ctx.config;
        let limit = usize::try_from(config.group_consumer_max_size).unwrap_or(usize::MAX);
        let may = config.group_consumer_migration_policy.upgrades()
            && self.is_of_consumers()
            && self.members.len() <= limit;
        let converted = self.as_consumer_records(&step.ctx).filter(|_| may);
        for record in converted.ok_or(ErrorCode::GroupIdNotFound)? {
            consumer.apply(&record, step.ctx.defects);
            records.push(Record::Consumer { group: name.clone(), record });
        }
        Ok((records, consumer))
    }

    /// Returns the records of the converted group. Returns `None` if a subscription or assignment
    /// cannot be decoded, or if an assignment has user data.
    fn as_consumer_records(&self, ctx: &Context<'_>) -> Option<Vec<ConsumerRecord>> {
        let protocol = self.protocol.clone().or_else(|| self.elect_protocol());
        let epoch = self.generation;
        let owners = self.owners(protocol.as_deref(), ctx)?;
        let mut records = Vec::new();
        for (id, member) in &self.members {
            let metadata = member.member_metadata(protocol.as_deref())?;
            let has = owners.iter().filter(|(_, (_, owner))| *owner == id);
            let target: Partitions = has.map(|(partition, _)| *partition).collect_tree();
            let assigned: Held = target.iter().map(|partition| (*partition, epoch)).collect_tree();
            let current = CurrentValue {
                epoch,
                previous_epoch: epoch,
                state: MemberState::Stable,
                assigned,
                revoking: Held::new(),
            };
            records.push(ConsumerRecord::Member(id.clone(), Some(metadata)));
            records.push(ConsumerRecord::Target(id.clone(), Some(target)));
            records.push(ConsumerRecord::Current(id.clone(), Some(current)));
        }
        // A group in its first rebalance has no generation yet.
        if epoch > 0 {
            records.push(ConsumerRecord::Epoch(Some(epoch)));
            records.push(ConsumerRecord::TargetEpoch(Some(epoch)));
        }
        Some(records)
    }

    /// Returns the member that owns, or may still own, each partition. The stored assignments are
    /// not sufficient: an unfinished rebalance clears them, but members with a cooperative assignor
    /// still own the partitions listed in their JoinGroup.
    fn owners(&self, protocol: Option<&str>, ctx: &Context<'_>) -> Option<Owners<'_>> {
        let mut owners = Owners::new();
        for (id, member) in &self.members {
            let mut claimed = Subscription::read(&member.subscription(protocol)).ok()?;
            if ctx.defects.has(Defect::ForgetKept848) {
                claimed.owned.clear();
            }
            let given = embedded::assigned_strict(&member.assignment).ok()?;
            let given = given.into_iter().map(|partition| (partition, i32::MAX));
            let kept = claimed.owned.into_iter().map(|partition| (partition, claimed.generation));
            for ((topic, partition), since) in given.chain(kept) {
                let Some(topic) = ctx.image.names.get(&topic) else { continue };
                let owner = owners.entry((*topic, partition)).or_insert((since, id));
                *owner = (*owner).max((since, id));
            }
        }
        Some(owners)
    }
}

/// The owner of each partition, and the generation of its claim.
type Owners<'a> = BTreeMap<(TopicId, i32), (i32, &'a Arc<str>)>;

impl ClassicMember {
    fn member_metadata(&self, protocol: Option<&str>) -> Option<MemberValue> {
        let topics = embedded::subscribed(&self.subscription(protocol)).ok()?;
        Some(MemberValue {
            instance: self.instance.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            topics,
            rebalance_timeout: self.rebalance_timeout,
            classic: Some(ClassicMetadata {
                session_timeout: self.session_timeout,
                protocols: self.protocols.clone(),
            }),
            ..MemberValue::default()
        })
    }
}

impl Groups {
    /// Finishes an upgrade from `classic`: rejects its outstanding JoinGroup and SyncGroup requests
    /// and restarts the members' sessions.
    pub(super) fn has_upgraded(
        &self,
        step: &mut Step<'_>,
        name: &Arc<str>,
        classic: &ClassicGroup,
    ) {
        step.deadlines.cancel(&Timer::Join(name.clone()));
        step.deadlines.cancel(&Timer::Sync(name.clone()));
        for id in &classic.pending {
            step.deadlines.cancel(&Timer::Session(name.clone(), id.clone()));
        }
        for (id, member) in &classic.members {
            step.fail_requests(id, member, ErrorCode::RebalanceInProgress);
            let timer = Timer::Session(name.clone(), id.clone());
            step.deadlines.set(timer, step.now() + member.session_timeout);
        }
    }

    /// Converts the group to the classic protocol if only classic members remain. If the append
    /// fails, the conversion is retried when the next member leaves or a classic member joins.
    pub(super) fn downgrade(&mut self, step: &mut Step<'_>, name: &Arc<str>) {
        let config = step.ctx.config;
        let limit = usize::try_from(config.group_max_size).unwrap_or(usize::MAX);
        let Some(consumer) = self.consumer(name) else { return };
        let may = config.group_consumer_migration_policy.downgrades()
            && (1..=limit).contains(&consumer.members.len());
        let classic = consumer.as_classic(step.ctx.image, step.ctx.now.wall);
        let Some(classic) = classic.filter(|_| may) else { return };
        let is_settled = consumer.epoch == consumer.target_epoch
            && consumer.members.values().all(|member| member.is_at(consumer.epoch));
        let mut records = consumer.tombstones(name);
        let value = Some(classic.value(&classic.assignments()));
        records.push(Record::Classic { group: name.clone(), value });
        let Ok(end) = self.append(step, &Author::none(), None, records) else { return };
        for (id, member) in &classic.members {
            step.deadlines.cancel(&Timer::Revoke(name.clone(), id.clone()));
            let timer = Timer::Session(name.clone(), id.clone());
            step.deadlines.set(timer, step.now() + member.session_timeout);
        }
        let group = self.get_or_new(name);
        group.kind = Kind::Classic(classic);
        group.end = end;
        self.note_group(step, name);
        if !is_settled {
            self.rebalance(step, name);
        }
    }
}

impl ConsumerGroup {
    /// Returns the equivalent classic group, or `None` if a member does not use the classic
    /// protocol.
    fn as_classic(&self, image: &Image, since: Timestamp) -> Option<ClassicGroup> {
        let mut classic = ClassicGroup {
            state: State::Stable,
            since,
            protocol_type: Some(CONSUMER.into()),
            generation: self.epoch,
            ..ClassicGroup::default()
        };
        for (id, member) in &self.members {
            classic.insert(id.clone(), self.as_classic_member(member, image)?);
        }
        classic.protocol = Some(classic.elect_protocol()?);
        Some(classic)
    }

    fn as_classic_member(&self, member: &ConsumerMember, image: &Image) -> Option<ClassicMember> {
        let metadata = member.about.classic.clone()?;
        Some(ClassicMember {
            instance: member.about.instance.clone(),
            client_id: member.about.client_id.clone(),
            client_host: member.about.client_host.clone(),
            session_timeout: metadata.session_timeout,
            rebalance_timeout: member.about.rebalance_timeout,
            assignment: self.assignment_of(member, image),
            protocols: metadata.protocols,
            joining: None,
            syncing: None,
            synced: true,
            is_new: false,
        })
    }

    /// Encodes a member's partitions as a classic protocol assignment.
    pub(super) fn assignment_of(&self, member: &ConsumerMember, image: &Image) -> Bytes {
        let assigned = member.current.assigned.keys();
        let named = assigned.filter_map(|(id, at)| Some((self.name_of(*id, image)?, *at)));
        let protocols = member.about.classic.iter().flat_map(|classic| &classic.protocols);
        let first = protocols.map(|(_, subscription)| subscription).next();
        let version = first.and_then(|first| embedded::version(first).ok()).unwrap_or_default();
        embedded::assignment(version, named)
    }
}
