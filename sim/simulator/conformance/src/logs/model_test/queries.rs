//! Checks read queries on a log against a linear scan of its batches.

use std::collections::BTreeMap;

use seedlog::ids::{LeaderEpoch, LogPoint, Offset};
use seedlog::log::Producers;
use seedlog::message::LogRange;
use seedlog::record::Control;
use seedlog::time::Timestamp;

use super::model::size;
use super::restarts::are_same;
use super::{CheckResult, ID, ModelTest, expect};
use crate::logs::Stored;

fn range(batches: &[Stored]) -> Option<LogRange> {
    let from = batches.first()?.header.base_offset;
    let to = batches.last()?.header.last_offset();
    Some(LogRange { log: ID, from, to: to.next(), bytes: u32::try_from(size(batches)).ok()? })
}

impl ModelTest {
    pub(super) fn query(&mut self) -> CheckResult {
        let from = self.offset();
        let upper = self.offset();
        match self.rng.below(4) {
            0 => self.read(from, upper),
            1 => self.search(from),
            2 => self.aborted(from, upper),
            _ => self.stable(),
        }
    }

    fn read(&mut self, from: Offset, upper: Offset) -> CheckResult {
        let count = self.rng.index(4);
        let at_least_one = self.rng.chance(1, 2);
        let later = self.model.since(from);
        let edge = size(&later[..count.min(later.len())]);
        let limit = self.rng.pick(&[edge, edge.saturating_sub(1), 1 << 30]);
        let mut bytes = 0;
        let fit = later.iter().take_while(|it| {
            let is_forced = bytes == 0 && at_least_one;
            bytes += size(std::slice::from_ref(it));
            it.header.last_offset() < upper && (bytes <= limit || is_forced)
        });
        let expected = range(&later[..fit.count()]);
        let limit = u32::try_from(limit).unwrap_or(u32::MAX);
        expect(
            self.log.read(from, upper, limit, at_least_one) == expected,
            "the result of a read",
        )?;
        let several = later.get(..1).and_then(range).filter(|it| it.to - it.from > 1);
        expect(self.log.batch_of_several(from) == several, "the batch that contains an offset")
    }

    /// Checks lookups by timestamp (KIP-734) and by leader epoch (KIP-279).
    fn search(&mut self, from: Offset) -> CheckResult {
        let near = self.offset();
        let near = self.model.since(near).first().map(|it| it.header);
        let time = near.map_or(self.now.wall, |it| it.max_timestamp).0 + self.rng.pick(&[0, 0, 1]);
        let log = &self.log;
        let model = &self.model;
        let find = |time, from: Offset| {
            let mut later = model.since(from.max(model.start)).iter().map(|it| it.header);
            let found = later.find(|it| it.max_timestamp >= time)?;
            Some((found.max_timestamp, found.base_offset.max(model.start)))
        };
        let newest = model.since(model.start).iter().map(|it| it.header.max_timestamp).max();
        let is_found = log.offset_for_time(Timestamp(time), from) == find(Timestamp(time), from)
            && log.max_timestamp() == newest.and_then(|newest| find(newest, model.start));
        expect(is_found, "the offset for a timestamp")?;
        let queried =
            LeaderEpoch(near.map_or(0, |it| it.leader_epoch.0) + self.rng.pick(&[-1, 0, 1]));
        let (begun, later) =
            model.epochs.split_at(model.epochs.partition_point(|it| it.epoch <= queried));
        let expected = match model.epochs.last() {
            Some(last) if (0..=last.epoch.0).contains(&queried.0) => LogPoint {
                epoch: begun.last().map_or(queried, |it| it.epoch),
                offset: later.first().map_or(model.end, |it| it.offset),
            },
            Some(_) | None => LogPoint { epoch: LeaderEpoch::NONE, offset: Offset::NONE },
        };
        expect(log.end_offset_for(queried) == expected, "the end of a leader epoch")
    }

    /// Checks that a consumer skips a batch exactly if the producer's next marker aborts it
    /// (KIP-98).
    fn aborted(&self, from: Offset, upper: Offset) -> CheckResult {
        let all: Vec<_> = self.log.aborted(Offset::ZERO, Offset::MAX).collect();
        let near = all.iter().filter(|it| it.last >= from && it.first < upper).copied();
        let first = self.model.first().map_or(self.model.end, |it| it.base_offset);
        let is_listed = near.eq(self.log.aborted(from, upper))
            && all.iter().all(|it| (first..self.model.end).contains(&it.last));
        expect(is_listed, "its aborted transactions")?;
        let mut aborts = BTreeMap::new();
        for Stored { header, bytes } in self.model.since(self.model.start).iter().rev() {
            let id = header.producer_id;
            let base = header.base_offset;
            if header.is_control() {
                let is_abort = matches!(Control::read(bytes), Some(Control::Abort { .. }));
                aborts.insert(id, is_abort.then_some(base));
            } else if header.is_transactional() {
                let later = &all[all.partition_point(|it| it.last < base)..];
                let next = later.iter().find(|it| it.producer_id == id);
                let marker = next.filter(|it| it.first <= base).map(|it| it.last);
                expect(
                    marker == aborts.get(&id).copied().flatten(),
                    "the abort marker of a batch",
                )?;
            }
        }
        Ok(())
    }

    /// Checks the last stable offset, and the producer state for a replica that starts at the log
    /// start offset.
    fn stable(&mut self) -> CheckResult {
        let committed = self.high_watermark();
        let start = self.model.start;
        let stable = |producers: &Producers, below: Offset| {
            producers.iter().filter_map(|(_, it)| it.transaction_start).fold(below, Offset::min)
        };
        let end = self.model.end;
        let is_stable = self.log.last_stable_offset(end) == stable(self.log.producers(), end)
            && (!self.is_exact(committed)
                || self.log.last_stable_offset(committed)
                    == stable(&self.producers_at(committed), committed));
        expect(is_stable, "its last stable offset")?;
        let recovered = Producers::decode(&self.log.producers_at_start());
        let prev = self.producers_at(start);
        let is_reported = recovered.is_some_and(|(at, recovered)| {
            let is_in_gap = self.model.first().is_some_and(|first| first.base_offset > start);
            let is_certain = self.is_exact(start) && !is_in_gap;
            at.offset == start && (!is_certain || are_same(&prev, &recovered))
        });
        expect(is_reported, "the producer state at its log start")
    }
}
