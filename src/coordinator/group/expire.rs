//! Removes expired offsets, and empty groups that have no offsets left (KIP-211).

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::deadlines::Timer;
use super::groups::{Group, Groups, Kind};
use super::record::Record;
use super::remove::{group_tombstones, tombstone};
use super::{Author, Step};
use crate::time::{Duration, Timestamp};

impl Groups {
    /// Removes expired offsets and then empty groups. If an append fails, the next check retries.
    pub(super) fn expire(&mut self, step: &mut Step<'_>) {
        self.forget_deleted(step);
        let config = step.ctx.config;
        let minutes = u64::from(config.offsets_retention_minutes);
        let retention = Duration::from_secs(minutes.saturating_mul(60));
        let horizon = step.ctx.now.wall.saturating_sub(retention);
        let groups = self.iter().map(|(name, group)| expired(name, group, horizon));
        let expired: Vec<_> = groups.filter(|records| !records.is_empty()).collect();
        for records in expired {
            if self.append(step, &Author::none(), None, records).is_err() {
                break;
            }
        }
        step.deadlines.set(Timer::Expire, step.now() + config.offsets_retention_check_interval);
    }
}

/// Returns tombstones for the group's offsets that are older than `horizon`, and for the group if
/// nothing remains. Offsets of subscribed topics are kept.
fn expired(name: &Arc<str>, group: &Group, horizon: Timestamp) -> Vec<Record> {
    let empty = group.is_empty();
    let since = match &group.kind {
        // KIP-211: in a group that had members, retention starts when the last member leaves.
        Kind::Classic(classic) if empty && classic.had_members() => Some(classic.since),
        // The subscriptions are unknown during a rebalance, so nothing expires.
        Kind::Classic(classic) if !empty && !classic.has_known_topics() => return Vec::new(),
        Kind::Classic(_) | Kind::Consumer(_) => None,
    };
    let offsets = &group.offsets;
    let expired = offsets.committed.iter().filter(|(partition, commit)| {
        since.unwrap_or(commit.timestamp) <= horizon
            // Keep the offset if an open transaction has a pending commit for the partition.
            && !offsets.is_unstable(partition)
            && !group.is_subscribed(&partition.0)
    });
    let mut records: Vec<_> = expired.map(|(partition, _)| tombstone(name, partition)).collect();
    let all = records.len() == offsets.committed.len() && offsets.pending.is_empty();
    if empty && all && is_settled(group) {
        records.extend(group_tombstones(name, group));
    }
    records
}

/// Returns whether the group has no pending members.
fn is_settled(group: &Group) -> bool {
    match &group.kind {
        Kind::Classic(classic) => classic.pending.is_empty(),
        Kind::Consumer(_) => true,
    }
}
