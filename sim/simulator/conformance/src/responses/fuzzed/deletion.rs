//! Fuzzes DeleteRecords with any offset. The request completes when every live replica has deleted
//! the records (KIP-107).

use seedlog::config::CleanupPolicy;
use seedlog::error::ErrorCode;
use seedlog::ids::Offset;
use seedlog::message::offsets::{DeleteRecordsPartition, DeleteRecordsRequest};
use seedlog::message::{Request, Response};

use super::{CheckResult, Fuzzer, REQUEST_TIMEOUT, SentRequest};

fn outcome(response: &Response) -> Option<(ErrorCode, Offset)> {
    let Response::DeleteRecords(reply) = response else { return None };
    reply.partitions.first().map(|it| (it.error, it.low_watermark))
}

impl Fuzzer {
    pub(super) fn delete_records(&mut self) -> CheckResult {
        let mut live = if self.is_internal() { Vec::new() } else { self.followers() };
        let start = self.replica().log().start_offset();
        // These fetches report the followers' log start offsets to the leader.
        live.iter().for_each(|node| self.follow(*node, Offset::ZERO, start));
        live.retain(|node| self.broker.image().brokers.get(node).is_some_and(|it| !it.fenced));
        let within = self.offset();
        let unusual = Offset(self.rng.pick(&[-1, -1, -2, 0]));
        let before = self.rng.pick(&[within, within, unusual]);
        let (topic, partition) = self.partition_ref(self.id);
        let replica = self.replica();
        let to = if before == Offset::NONE { replica.high_watermark() } else { before };
        let is_compact = replica.log().config().topic.cleanup_policy == CleanupPolicy::Compact;
        let causes = [
            (self.is_internal(), ErrorCode::InvalidTopicException),
            (!replica.leads(), ErrorCode::NotLeaderOrFollower),
            (is_compact, ErrorCode::PolicyViolation),
            (to < Offset::ZERO || to > replica.high_watermark(), ErrorCode::OffsetOutOfRange),
        ];
        let partitions = vec![DeleteRecordsPartition { topic, partition, before }];
        let request = DeleteRecordsRequest { timeout: REQUEST_TIMEOUT, partitions };
        let sent = self.send(Request::DeleteRecords(request));
        let begins = self.replica().log().start_offset();
        if causes.iter().any(|(applies, _)| *applies) {
            let is_refused =
                self.outcome(&sent).is_some_and(|(it, _)| causes.contains(&(true, it)));
            return self.expect(&sent, is_refused && begins == start, causes);
        }
        self.expect(&sent, begins == start.max(to), "a log that starts at the requested offset")?;
        let low = if live.is_empty() { begins } else { to };
        if to > Offset::ZERO && !live.is_empty() {
            if self.rng.chance(1, 4) {
                let is_late =
                    |it: &Response| outcome(it) == Some((ErrorCode::RequestTimedOut, Offset::NONE));
                return self.times_out(&sent, REQUEST_TIMEOUT, is_late);
            }
            for node in live {
                self.expect(
                    &sent,
                    self.response(&sent).is_none(),
                    "no response before all live replicas have deleted the records",
                )?;
                self.follow(node, to, begins);
            }
        }
        self.expect(&sent, self.outcome(&sent) == Some((ErrorCode::None, low)), low)
    }

    fn outcome(&self, sent: &SentRequest) -> Option<(ErrorCode, Offset)> {
        outcome(self.response(sent)?)
    }
}
