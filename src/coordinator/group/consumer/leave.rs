//! Removes members that leave, whose session expires or that miss their rebalance timeout.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::draft::GroupDraft;
use super::{ConsumerRecord, LEAVE_STATIC_MEMBER_EPOCH};
use crate::coordinator::group::deadlines::Timer;
use crate::coordinator::group::groups::Groups;
use crate::coordinator::group::record::Record;
use crate::coordinator::group::{Author, Step};
use crate::error::ErrorCode;
use crate::message::consumer_group::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};
use crate::time::Duration;
use crate::tuning::REMOVAL_RETRY_BACKOFF;

impl Groups {
    pub(super) fn consumer_leave(
        &mut self,
        step: &mut Step<'_>,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<ConsumerGroupHeartbeatResponse, ErrorCode> {
        let name = &request.group;
        let id = &request.member;
        let consumer = self.consumer(name).ok_or(ErrorCode::GroupIdNotFound)?;
        if let Some(instance) = &request.instance {
            let holder = consumer.statics.get(instance).ok_or(ErrorCode::UnknownMemberId)?;
            if holder != id {
                return Err(ErrorCode::FencedInstanceId);
            }
        } else if !consumer.members.contains_key(id) {
            return Err(ErrorCode::UnknownMemberId);
        }
        if request.member_epoch == LEAVE_STATIC_MEMBER_EPOCH {
            let mut draft = GroupDraft::new(consumer, step.ctx.defects);
            draft.mark_absent(id);
            self.write_draft(step, name, draft.finish())?;
            step.deadlines.cancel(&Timer::Revoke(name.clone(), id.clone()));
        } else {
            self.fence(step, name, core::slice::from_ref(id))?;
        }
        Ok(ConsumerGroupHeartbeatResponse {
            error: ErrorCode::None,
            message: None,
            member: Some(id.clone()),
            member_epoch: request.member_epoch,
            heartbeat_interval: Duration::ZERO,
            assignment: None,
        })
    }

    /// Removes members and bumps the group epoch, so that their partitions are reassigned.
    pub(super) fn fence(
        &mut self,
        step: &mut Step<'_>,
        name: &Arc<str>,
        ids: &[Arc<str>],
    ) -> Result<(), ErrorCode> {
        let Some(consumer) = self.consumer(name) else { return Ok(()) };
        let mut draft = GroupDraft::new(consumer, step.ctx.defects);
        for id in ids.iter().filter(|id| consumer.members.contains_key(*id)) {
            draft.remove(id);
        }
        if draft.is_empty() {
            return Ok(());
        }
        draft.forget_patterns();
        draft.bump_epoch(true, step.ctx.image);
        self.write_draft(step, name, draft.finish())?;
        for id in ids {
            step.deadlines.cancel(&Timer::Session(name.clone(), id.clone()));
            step.deadlines.cancel(&Timer::Revoke(name.clone(), id.clone()));
        }
        self.downgrade(step, name);
        Ok(())
    }

    pub(super) fn write_draft(
        &mut self,
        step: &mut Step<'_>,
        name: &Arc<str>,
        records: Vec<ConsumerRecord>,
    ) -> Result<(), ErrorCode> {
        if records.is_empty() {
            return Ok(());
        }
        let group = |record| Record::Consumer { group: name.clone(), record };
        let records = records.into_iter().map(group).collect();
        self.append(step, &Author::none(), None, records).map(|_| ())
    }

    /// Removes a member whose session has expired or that did not revoke its partitions in time.
    pub(in crate::coordinator::group) fn fence_timed_out(
        &mut self,
        step: &mut Step<'_>,
        name: &Arc<str>,
        id: &Arc<str>,
    ) {
        if self.fence(step, name, core::slice::from_ref(id)).is_err() {
            step.deadlines
                .set(Timer::Session(name.clone(), id.clone()), step.now() + REMOVAL_RETRY_BACKOFF);
        }
    }
}
