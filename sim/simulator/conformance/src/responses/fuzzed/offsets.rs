//! Fuzzes ListOffsets with any timestamp. The response must match a linear scan of the disk.

use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{LeaderEpoch, Offset};
use seedlog::machine::{Effect, Input};
use seedlog::message::fetch::Isolation;
use seedlog::message::offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListedOffset, OffsetSpec,
};
use seedlog::message::{Request, Response};
use seedlog::record;
use seedlog::replica::Replica;
use seedlog::time::Timestamp;
use seedlog_invariants::codecs::CODECS;

use super::{CheckResult, Fuzzer, SentRequest};
use crate::logs::Stored;
use crate::responses::{fence, readable_end};
use crate::stabilization::error_of;

/// A record's timestamp and offset, and the leader epoch of its batch.
type OffsetMatch = (Timestamp, Offset, LeaderEpoch);

const NO_MATCH: OffsetMatch = (Timestamp::NONE, Offset::NONE, LeaderEpoch::NONE);

impl Fuzzer {
    pub(super) fn list_offset(&mut self, stored: &[Stored]) -> CheckResult {
        // The log cleaner would also consume the batches that are loaded here.
        if self.replica().log().is_compacting()
            || !Stored::are_indexed(stored, self.replica().log())
        {
            return Ok(());
        }
        let (topic, partition) = self.partition_ref(self.id);
        let current_leader_epoch = self.leader_epoch();
        let spec = self.draw_spec(stored);
        let query = ListOffsetsPartition { topic, partition, current_leader_epoch, spec };
        let isolation = self.rng.pick(&[Isolation::ReadUncommitted, Isolation::ReadCommitted]);
        let is_duplicate = self.rng.chance(1, 16);
        let found = match is_duplicate {
            true => Err(ErrorCode::InvalidRequest),
            false => find(&query, isolation, self.replica(), stored),
        };
        let (timestamp, offset, leader_epoch) = found.unwrap_or(NO_MATCH);
        let refused = ListedOffset::refused(&query, found.err().unwrap_or_default());
        let expected = ListedOffset { timestamp, offset, leader_epoch, ..refused };
        let count = 1 + usize::from(is_duplicate);
        let partitions = vec![query; count];
        let sent = self.send(Request::ListOffsets(ListOffsetsRequest { isolation, partitions }));
        if self.response(&sent).is_none() && self.rng.chance(1, 8) {
            let time = self.broker.setup().broker.request_timeout;
            return self
                .times_out(&sent, time, |it| error_of(it) == Some(ErrorCode::RequestTimedOut));
        }
        self.load(&sent, stored);
        let expected =
            Response::ListOffsets(ListOffsetsResponse { partitions: vec![expected; count] });
        self.expect(&sent, self.response(&sent) == Some(&expected), &expected)
    }

    fn draw_spec(&mut self, stored: &[Stored]) -> OffsetSpec {
        // The first batch may have records before the log's start.
        let number = if self.rng.chance(1, 4) { 0 } else { self.rng.index(stored.len()) };
        let mut times: Vec<Timestamp> = records_of(&stored[number]).map(|(time, _)| time).collect();
        times.push(stored[number].header.max_timestamp);
        let time = Timestamp(self.rng.pick(&times).0 + self.rng.pick(&[0, 0, 1]));
        match self.rng.below(16) {
            0 | 1 => OffsetSpec::Latest,
            2 | 3 => OffsetSpec::MaxTimestamp,
            4 => self.rng.pick(&[OffsetSpec::Earliest, OffsetSpec::Tiered, OffsetSpec::Unknown]),
            _ => OffsetSpec::At(time),
        }
    }

    /// Serves the clone's disk reads until the request has a response.
    fn load(&mut self, sent: &SentRequest, stored: &[Stored]) {
        let log_id = self.replica().log().id();
        let mut seen = sent.since;
        for _ in stored {
            let mut effects = self.out.as_slice()[seen..].iter();
            let requested = effects.find_map(|effect| {
                let Effect::Load { log, from, .. } = effect else { return None };
                stored.iter().find(|it| *log == log_id && it.header.base_offset == *from)
            });
            let Some(batch) = requested.filter(|_| self.response(sent).is_none()) else { return };
            seen = self.out.len();
            let from = batch.header.base_offset;
            let batches = Arc::from([batch.bytes.clone()]);
            self.step(Input::Loaded { log: log_id, from, batches });
        }
    }
}

fn records_of(batch: &Stored) -> impl Iterator<Item = (Timestamp, Offset)> {
    let plain = record::open_batch(&batch.bytes, Some(CODECS));
    let records = plain.and_then(|plain| record::records(&plain)).unwrap_or_default();
    records.into_iter().map(|record| (record.timestamp, record.offset))
}

fn find(
    query: &ListOffsetsPartition,
    isolation: Isolation,
    replica: &Replica,
    stored: &[Stored],
) -> Result<OffsetMatch, ErrorCode> {
    fence(replica, query.current_leader_epoch).map_or(Ok(()), Err)?;
    let start = replica.log().start_offset();
    let end = readable_end(replica, isolation);
    // KIP-207: a new leader's high watermark may be behind offsets that clients have seen.
    let lags = replica.epoch_start() > Some(replica.high_watermark());
    let kept = || stored.iter().filter(|it| it.header.last_offset() >= start);
    let time = match query.spec {
        OffsetSpec::Latest if lags => return Err(ErrorCode::OffsetNotAvailable),
        OffsetSpec::Latest => return Ok((Timestamp::NONE, end, replica.leader_epoch())),
        OffsetSpec::Earliest => {
            let epoch = replica.log().epoch_at(start).unwrap_or(LeaderEpoch::NONE);
            return Ok((Timestamp::NONE, start, epoch));
        }
        OffsetSpec::Tiered => return Ok(NO_MATCH),
        OffsetSpec::Unknown => return Err(ErrorCode::UnsupportedVersion),
        OffsetSpec::MaxTimestamp => {
            kept().map(|it| it.header.max_timestamp).max().unwrap_or_default()
        }
        OffsetSpec::At(time) => time,
    };
    for batch in kept().filter(|it| it.header.max_timestamp >= time) {
        let header = &batch.header;
        let first = batch.header.base_offset.max(start);
        if first >= end {
            return if lags { Err(ErrorCode::OffsetNotAvailable) } else { Ok(NO_MATCH) };
        }
        let record = records_of(batch).find(|(at, offset)| *at >= time && *offset >= start);
        // A batch keeps its maximum timestamp after the record with that timestamp is removed.
        let stands_in = header.last_offset_delta == 0 || query.spec == OffsetSpec::MaxTimestamp;
        if let Some((at, offset)) = record.or(stands_in.then_some((header.max_timestamp, first))) {
            return Ok((at, offset, header.leader_epoch));
        }
    }
    Ok(NO_MATCH)
}
