//! A member of KIP-848 sends its heartbeats in time, with its epoch, and with all that its
//! coordinator may not know.

use std::collections::BTreeSet;
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::CorrelationId;
use seedlog::message::Response;
use seedlog::message::consumer_group::{ConsumerGroupHeartbeatRequest, TopicPartitions};
use seedlog::time::Duration;

use super::member::{CONFIRMED, Loss, Member, Stage, is_passing};
use crate::conduct::clients::leaders::Leaders;
use crate::conduct::clients::turn::{Partition, Retry, Turn};

impl Member {
    pub(super) fn reports(
        &mut self,
        correlation: CorrelationId,
        beat: &ConsumerGroupHeartbeatRequest,
        leaders: &Leaders,
        turn: &mut Turn<'_, '_>,
    ) {
        let joins = self.stage == Stage::Out;
        let is_own = (joins || self.stage == Stage::Stable) && beat.member_epoch == self.generation;
        must!(turn, is_own, "sends a heartbeat for a place that it does not have");
        must!(turn, !joins || self.held.is_empty(), "joins before it has given its partitions up");
        let is_alone = self.beating.replace(correlation).is_none();
        must!(turn, is_alone, "sends a heartbeat while it waits for one");
        let has_news = beat.owned.is_some() || beat.subscribed_topics.is_some();
        let (has_failed, is_confirmed) = (self.beats.failures > 0, self.accepted >= CONFIRMED);
        if has_failed || (is_confirmed && !has_news) {
            self.beats.tries("a heartbeat", turn);
        }
        let has_all = beat.rebalance_timeout.is_some()
            && beat.owned.is_some()
            && beat.subscribed_topics.is_some();
        let is_right = if has_all { !is_confirmed } else { !joins && !has_failed };
        must!(turn, is_right, "does not send just what its coordinator may lack");
        // A late heartbeat with an earlier subscription may be why its epoch has moved.
        let has_moved =
            std::mem::replace(&mut self.reported_epoch, beat.member_epoch) != beat.member_epoch;
        let is_sure = !has_moved || self.subscriptions <= 1 || beat.subscribed_topics.is_some();
        must!(turn, is_sure, "does not say in a new epoch which of its subscriptions counts");
        let mut topics = beat.subscribed_topics.iter();
        let are_own = topics.all(|topics| topics.iter().eq(&self.topics));
        must!(turn, are_own, "names other topics than its application has");
        if let Some(owned) = &beat.owned {
            self.reported.clone_from(owned);
            let is_true = self.named(owned, leaders).is_none_or(|it| self.held.is_subset(&it));
            must!(turn, is_true, "gives a partition up before its application has");
        }
        if joins {
            (self.is_classic, self.is_static) = (false, beat.instance.is_some());
            (self.id, self.loss) = (Arc::clone(&beat.member), Loss::No);
        }
    }

    /// A heartbeat is answered, or will not be.
    pub(super) fn reported(
        &mut self,
        response: Option<&Response>,
        error: ErrorCode,
        turn: &Turn<'_, '_>,
    ) {
        match (response, error) {
            (Some(Response::ConsumerGroupHeartbeat(it)), ErrorCode::None) => {
                (self.stage, self.generation) = (Stage::Stable, it.member_epoch);
                self.beats =
                    Retry::at(turn.now + it.heartbeat_interval.max(Duration::from_millis(1)));
                if let Some(target) = &it.assignment {
                    self.target.clone_from(target);
                }
            }
            (_, ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch) => self.lose(Stage::Out),
            (_, error) if is_passing(error) => self.beats.failed(turn),
            (_refused, _) => self.lose(Stage::Failed),
        }
    }

    /// By the names of their topics; none unless it knows all of them, and subscribes to them.
    pub(super) fn named(
        &self,
        partitions: &TopicPartitions,
        leaders: &Leaders,
    ) -> Option<BTreeSet<Partition>> {
        let mut named = BTreeSet::new();
        for (id, partitions) in partitions {
            let name = leaders.name(*id).filter(|name| self.topics.contains(*name))?;
            named.extend(partitions.iter().map(|partition| (name.clone(), *partition)));
        }
        Some(named)
    }
}
