//! Deletion, retention, producer expiration and compaction, with settings at their boundaries.

use std::sync::Arc;

use seedlog::config::{CleanupPolicy, TopicConfig};
use seedlog::ids::Offset;
use seedlog::log::Producer;
use seedlog::machine::Effects;
use seedlog::time::{Duration, Timestamp};

use super::model::size;
use super::{CheckResult, ModelTest, expect};
use crate::logs::cleaner::{miscompacted, whole_below};

impl ModelTest {
    fn set_policy(&mut self, cleanup_policy: CleanupPolicy) {
        let topic = TopicConfig { cleanup_policy, ..TopicConfig::clone(&self.topic()) };
        self.log.set_topic_config(Arc::new(topic));
    }

    /// Returns the time since `then`, plus or minus at most one millisecond.
    fn age(&mut self, then: Timestamp) -> Duration {
        Duration::from_millis(
            (self.now.wall.0 - then.0 + self.rng.pick(&[-1, 0, 1])).unsigned_abs(),
        )
    }

    pub(super) fn trim(&mut self) -> CheckResult {
        let to = self.offset();
        self.log.trim(to, &mut self.out);
        self.model.trim(to);
        Ok(())
    }

    pub(super) fn retain(&mut self) -> CheckResult {
        use CleanupPolicy::{Compact, CompactDelete, Delete, Keep};
        let cleanup_policy = self.rng.pick(&[Delete, Delete, Delete, CompactDelete, Compact, Keep]);
        let segments: Vec<_> = self.log.segments().copied().collect();
        let edge = self.rng.pick(&segments);
        let committed = self.high_watermark();
        let mut retention = None;
        let mut retention_bytes = None;
        if self.rng.chance(1, 2) {
            retention = Some(self.age(edge.max_timestamp));
        } else {
            let from = self.rng.pick(&[edge.base, edge.base, edge.base, Offset::MAX]);
            retention_bytes = Some(size(self.model.since(from)) + self.rng.pick(&[0, 0, 1]));
        }
        let topic = TopicConfig::clone(&self.topic());
        let topic = TopicConfig { cleanup_policy, retention, retention_bytes, ..topic };
        self.log.set_topic_config(Arc::new(topic));
        self.model.retain(&self.log, self.now.wall, committed);
        self.log.retain(self.now, committed, &mut self.out);
        Ok(())
    }

    pub(super) fn expire(&mut self) -> CheckResult {
        let prev = self.log.producers().clone();
        let default = self.log.config().producer_id_expiration;
        let mut times: Vec<Timestamp> = prev.iter().map(|(_, it)| it.last_timestamp).collect();
        times.push(self.now.wall);
        let then = self.rng.pick(&times);
        let idle = self.age(then);
        self.set_policy(CleanupPolicy::Keep);
        self.log.expire_producers_after(idle);
        self.log.retain(self.now, self.committed, &mut self.out);
        self.log.expire_producers_after(default);
        self.memory.forget();
        self.memory.is_snapshot_stale = true;
        let oldest = self.now.wall.saturating_sub(idle);
        let stays = |it: &Producer| it.transaction_start.is_some() || it.last_timestamp > oldest;
        let left = prev.iter().filter(|(_, it)| stays(it));
        expect(left.eq(self.log.producers().iter()), "the set of expired producers")
    }

    /// Checks that the log compacts its sealed and stable data exactly once.
    pub(super) fn compact(&mut self) -> CheckResult {
        use CleanupPolicy::{Compact, CompactDelete, Delete, Keep};
        let policy =
            self.rng.pick(&[Compact, Compact, Compact, Compact, CompactDelete, Delete, Keep]);
        self.set_policy(policy);
        self.committed = self.high_watermark();
        let unstable = self.log.producers().first_unstable(self.committed);
        self.log.high_watermark_moved(self.committed);
        let left = self.log.producers().first_unstable(Offset::ZERO);
        expect(left == unstable, "its completed transactions")?;
        let stable = self.model.active().min(self.log.last_stable_offset(self.committed));
        let end = whole_below(&self.model.batches, stable);
        let first = self.model.since(self.model.start).first().map(|it| it.header);
        let must_compact = matches!(policy, Compact | CompactDelete)
            && end > self.compacted
            && first.is_some_and(|first| first.base_offset < end);
        let mut copy = self.log.clone();
        let out = &mut Effects::new();
        copy.compact(self.committed, out);
        expect(
            copy.is_compacting() == must_compact && out.len() == usize::from(must_compact),
            "its decision to start a compaction",
        )?;
        // The model does not cover a deleted first batch, or a last batch before a gap.
        let is_modeled = first == self.model.first()
            && self.model.last().is_some_and(|last| last.last_offset().next() == self.model.end);
        if !must_compact || !is_modeled {
            return Ok(());
        }
        let log = &mut self.log;
        let batches = &mut self.model.batches;
        let now = self.now;
        let mismatch = miscompacted(log, self.committed, end, batches, now, &mut self.rng);
        mismatch.map_or(Ok(()), Err)?;
        self.model.drop_empty_segments();
        self.compacted = end;
        self.memory.has_lost_batches = true;
        self.memory.is_snapshot_stale |= self.saved_producers().is_none_or(|it| it.0.offset < end);
        Ok(())
    }
}
