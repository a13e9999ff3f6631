//! Conformance checks D4 and D5: how a follower must process its leader's fetch response (KIP-101,
//! KIP-279, KIP-595).

use bytes::Bytes;
use seedlog::config::BrokerConfig;
use seedlog::error::ErrorCode;
use seedlog::ids::{LogPoint, Offset};
use seedlog::log::Producers;
use seedlog::machine::Effect;
use seedlog::message::fetch::{FetchPartition, FetchedPartition};
use seedlog::record;
use seedlog::replica::Replica;
use seedlog::time::Instant;

use super::model::Write;
use super::modeled::{ModeledReplica, remembers, writes};
use super::probe::Stored;
use crate::context::{CheckResult, expect};
use crate::replicas::matches_fetch;

/// A follower's fetch, its response, and the follower's state afterward.
pub struct Exchange<'a> {
    pub sent: &'a FetchPartition,
    pub reply: &'a FetchedPartition,
    pub now: Instant,
    pub config: &'a BrokerConfig,
    pub replica: &'a Replica,
    pub effects: &'a [Effect],
}

/// The effect of a response.
enum Outcome {
    /// The response is applied, or is ignored because it belongs to an outdated fetch.
    Taken,
    /// The follower backs off before it fetches again.
    Refused,
    Truncated,
    Reset(Producers),
}

impl ModeledReplica {
    pub fn on_response(&mut self, exchange: &Exchange<'_>) -> CheckResult {
        let Exchange { sent, reply, now, config, replica, effects } = *exchange;
        let log = replica.log();
        let mut hwm = self.replica.high_watermark();
        let outcome = match reply.diverging {
            _ if !matches_fetch(&self.replica, sent) => Outcome::Taken,
            _ if reply.error == ErrorCode::OffsetOutOfRange => self.out_of_range(exchange),
            _ if !reply.error.is_ok() => Outcome::Refused,
            Some(leader) => self.diverge(leader, exchange),
            None => {
                let outcome = self.copy(reply.records.chunks(), &writes(effects, log.id()));
                hwm = reply.high_watermark.min(self.model.end);
                self.model.trim(reply.log_start_offset.min(hwm));
                outcome
            }
        };
        self.compare(log, effects)?;
        let hwm = hwm.min(self.model.end).max(self.model.start);
        expect(replica.high_watermark() == hwm, "its high watermark")?;
        let old = self.replica.log();
        let new = log.producers();
        let has_passed = new.first_unstable(Offset::ZERO) == new.first_unstable(hwm);
        expect(has_passed || hwm == self.replica.high_watermark(), "its completed transactions")?;
        let mut pause = self.replica.deadline();
        match outcome {
            Outcome::Taken => {}
            Outcome::Refused => pause = Some(now + config.replica_fetch_backoff),
            Outcome::Truncated => {
                let knows = self.has_gaps || remembers(old.producers(), new, log.end_offset());
                expect(knows, "the producer state of the remaining batches")?;
            }
            Outcome::Reset(expected) => {
                expect(expected.iter().eq(new.iter()), "the producer state after a reset")?
            }
        }
        expect(replica.deadline() == pause, "its fetch backoff")
    }

    fn cut(&mut self, to: Offset, exchange: &Exchange<'_>) -> Outcome {
        if to < self.model.start {
            self.model.reset(to, false);
            return Outcome::Reset(Producers::default());
        }
        // The log must not end in a gap.
        let mut ends = self.model.batches.iter().map(|it| it.header.last_offset().next());
        let to = ends.rfind(|end| *end <= to).unwrap_or_default().max(self.model.start);
        self.model.truncate(to, !exchange.replica.log().producers().is_empty());
        Outcome::Truncated
    }

    /// Truncates after a divergence. The follower keeps nothing of later epochs, and no more of the
    /// leader's epoch than the leader has.
    fn diverge(&mut self, leader: LogPoint, exchange: &Exchange<'_>) -> Outcome {
        let epochs = &self.model.epochs;
        let end = self.model.end;
        let (begun, later) = epochs.split_at(epochs.partition_point(|it| it.epoch <= leader.epoch));
        let to = match (begun.last(), later.first()) {
            (Some(local), Some(next)) if local.epoch < leader.epoch => next.offset,
            (_, next) => leader.offset.min(next.map_or(end, |next| next.offset)),
        };
        let before = (epochs.len(), end);
        let outcome = self.cut(to, exchange);
        if (self.model.epochs.len(), self.model.end) == before { Outcome::Refused } else { outcome }
    }

    /// Handles a leader log that starts after all of the follower's records, or ends before them
    /// (KIP-106).
    fn out_of_range(&mut self, exchange: &Exchange<'_>) -> Outcome {
        let reply = exchange.reply;
        let end = self.model.end;
        let start = reply.log_start_offset;
        if start < end || start == self.model.start {
            let shorter = reply.diverging.filter(|leader| leader.offset < end);
            return shorter.map_or(Outcome::Refused, |leader| self.cut(leader.offset, exchange));
        }
        let is_read =
            |file: &&Bytes| exchange.config.replica_fetch_producer_state && !file.is_empty();
        let producers = match reply.records.chunks().first().filter(is_read) {
            // Committed records do not diverge.
            _ if self.replica.high_watermark() == start => self.replica.log().producers().clone(),
            None => Producers::default(),
            Some(file) => match Producers::decode(file) {
                Some((at, producers)) if at.offset == start => producers,
                Some(_) | None => return Outcome::Refused,
            },
        };
        self.model.reset(start, !producers.is_empty());
        Outcome::Reset(producers)
    }

    /// Appends the batches up to the first invalid one. The checksum does not cover the leader
    /// epoch, so one out-of-order epoch invalidates all batches (KAFKA-18723).
    fn copy(&mut self, chunks: &[Bytes], wrote: &[Write]) -> Outcome {
        let all: Result<Vec<_>, _> = chunks.iter().flat_map(record::batches).collect();
        let Ok(all) = all else { return Outcome::Refused };
        let known = self.replica.log().producers();
        let topic = &self.replica.log().config().topic;
        let epochs = all.iter().map(|(header, _)| header.leader_epoch);
        let last = self.replica.log().last_epoch();
        let present = self.replica.leader_epoch();
        if !all.is_empty() && !std::iter::once(last).chain(epochs).chain([present]).is_sorted() {
            return Outcome::Refused;
        }
        let model = &mut self.model;
        let mut has_producers = !known.is_empty();
        let mut appends = wrote.split_inclusive(|it| matches!(it, Write::Append(_)));
        for (header, bytes) in all {
            let base = header.base_offset;
            let end = model.end;
            // Only an empty log accepts the batch that contains the leader's log start offset.
            let is_empty = model.start == end || model.batches.is_empty();
            let fits = base >= end || (is_empty && header.last_offset() >= end);
            let batch = Stored::of(&bytes).filter(|_| fits && header.leader_epoch.0 >= 0);
            let Some(batch) = batch else { return Outcome::Refused };
            if base < end {
                let mut sent = known.iter().flat_map(|(_, known)| known.batches());
                if !model.batches.is_empty() || sent.any(|it| it.last >= base) {
                    has_producers = !wrote.contains(&Write::NoProducers);
                    model.reset(end, has_producers);
                }
                model.rewind(base);
                model.start = model.start.max(base);
            }
            model.begin_epoch(header.leader_epoch, base);
            let has_rolled = appends.next().is_some_and(|writes| writes.contains(&Write::Roll));
            let is_full = model.is_full(&header, topic);
            let rolls = if model.is_active_trimmed() { has_rolled } else { is_full };
            if rolls {
                model.roll(has_producers);
            }
            model.append(batch, topic);
            has_producers |= header.has_producer();
            self.has_gaps |= base > end;
        }
        Outcome::Taken
    }
}
