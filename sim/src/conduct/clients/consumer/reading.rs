//! Where a consumer stands in one partition, and how the answers of its leader move it.

use seedlog::config::OffsetReset;
use seedlog::ids::{CorrelationId, LeaderEpoch, Offset};
use seedlog::message::fetch::FetchedPartition;
use seedlog::message::offsets::{EpochEnd, OffsetSpec};
use seedlog::record::batches;

use crate::conduct::clients::turn::{Retry, Turn};

#[derive(Clone)]
pub struct Reading {
    pub place: Place,
    /// The request whose answer counts, and the leader epoch that it has named.
    pub asked: Option<(CorrelationId, LeaderEpoch)>,
    pub retry: Retry,
    pub is_paused: bool,
    /// Of a member. It may lose the partition before its application hears of that.
    pub is_assigned: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// It has to ask its group.
    Committed,
    Reset(OffsetSpec),
    At {
        /// After all that it has fetched.
        offset: Offset,
        /// Of the record before.
        epoch: LeaderEpoch,
        /// The leader of this epoch has that record.
        checked: LeaderEpoch,
    },
    /// Only a seek helps.
    Nowhere,
}

impl Place {
    pub fn at(offset: Offset, epoch: LeaderEpoch) -> Self {
        Place::At { offset, epoch, checked: LeaderEpoch::NONE }
    }

    pub fn reset(turn: &Turn<'_, '_>) -> Self {
        match turn.settings.consumer.auto_offset_reset {
            OffsetReset::Earliest => Place::Reset(OffsetSpec::Earliest),
            OffsetReset::Latest => Place::Reset(OffsetSpec::Latest),
            OffsetReset::None => Place::Nowhere,
        }
    }
}

impl Reading {
    pub fn new(place: Place) -> Self {
        let is_assigned = place == Place::Committed;
        Reading { place, asked: None, retry: Retry::default(), is_paused: false, is_assigned }
    }

    pub fn fetched(&mut self, answer: &FetchedPartition) {
        self.retry = Retry::default();
        let Place::At { offset, epoch, .. } = &mut self.place else { return };
        // After a damaged batch it fetches nothing until a seek.
        for (header, _) in answer.records.chunks().iter().flat_map(batches).map_while(Result::ok) {
            let last = header.base_offset.0.saturating_add(header.last_offset_delta.into());
            if last >= offset.0 {
                (*offset, *epoch) = (Offset(last.saturating_add(1)), header.leader_epoch);
            }
        }
    }

    /// The leader of that epoch has said where the epoch of its last record ends.
    pub fn checked(&mut self, checked: LeaderEpoch, answer: &EpochEnd, turn: &Turn<'_, '_>) {
        self.retry = Retry::default();
        let Place::At { offset, epoch, .. } = self.place else { return };
        let is_unknown =
            answer.end_offset == Offset::NONE || answer.leader_epoch == LeaderEpoch::NONE;
        let diverges = answer.leader_epoch < epoch || answer.end_offset < offset;
        self.place = if is_unknown || (diverges && Place::reset(turn) == Place::Nowhere) {
            Place::reset(turn)
        } else {
            let (offset, epoch) = (offset.min(answer.end_offset), epoch.min(answer.leader_epoch));
            Place::At { offset, epoch, checked }
        };
    }
}
