//! Fuzzes WriteTxnMarkers with any producer epoch and coordinator epoch (KIP-98, KIP-1228).

use seedlog::error::ErrorCode;
use seedlog::ids::{Offset, ProducerEpoch, ProducerId};
use seedlog::log::{Aborted, Producer};
use seedlog::message::Request;
use seedlog::message::transaction::{TransactionVersion, TxnMarker, WriteTxnMarkersRequest};

use super::{CheckResult, Fuzzer};
use crate::stabilization::error_of;

impl Fuzzer {
    pub(super) fn write_marker(&mut self) -> CheckResult {
        let log = self.replica().log().clone();
        let mut all: Vec<(ProducerId, &Producer)> = log.producers().iter().collect();
        if all.iter().any(|(_, it)| it.transaction_start.is_some()) {
            all.retain(|(_, it)| it.transaction_start.is_some());
        }
        // A coordinator's log accepts markers only after it is loaded.
        if all.is_empty() || self.is_internal() {
            return Ok(());
        }
        let (producer_id, known) = self.rng.pick(&all);
        let epoch = known.epoch.0.saturating_add(self.rng.pick(&[1, 1, 0, 0, -1]));
        let marker = TxnMarker {
            producer_id,
            producer_epoch: ProducerEpoch(epoch.max(0)),
            commit: self.rng.chance(1, 2),
            coordinator_epoch: (known.coordinator_epoch + self.rng.pick(&[1, 0, 0, -1])).max(0),
            partitions: vec![self.partition_ref(self.id)],
            version: self.rng.pick(&[TransactionVersion::V1, TransactionVersion::V2]),
        };
        let open = known.transaction_start;
        let end = log.end_offset();
        // In transaction version 2, the marker of an open transaction has a newer epoch than its
        // records.
        let is_old =
            marker.version == TransactionVersion::V2 && marker.producer_epoch == known.epoch;
        let is_stale = marker.producer_epoch < known.epoch || (is_old && open.is_some());
        let is_fenced = marker.coordinator_epoch < known.coordinator_epoch;
        let causes = [
            self.write_error(),
            is_stale.then_some(ErrorCode::InvalidProducerEpoch),
            is_fenced.then_some(ErrorCode::TransactionCoordinatorFenced),
        ];
        let markers = vec![marker.clone()];
        let sent = self.send(Request::WriteTxnMarkers(WriteTxnMarkersRequest { markers }));
        let appended = self.replica().log().end_offset() - end;
        if causes.iter().any(Option::is_some) {
            let error = self.response(&sent).and_then(error_of);
            return self.expect(
                &sent,
                appended == 0 && error.is_some() && causes.contains(&error),
                causes,
            );
        }
        let listed: Vec<Aborted> = self.replica().log().aborted(end, Offset::MAX).collect();
        let aborted =
            open.filter(|_| !marker.commit).map(|first| Aborted { producer_id, first, last: end });
        let is_ended =
            self.replica().log().producers().get(producer_id).is_some_and(|it| {
                it.transaction_start.is_none() && it.epoch == marker.producer_epoch
            });
        let holds = appended == i64::from(!is_old) && is_ended && listed == aborted.as_slice();
        self.expect(&sent, holds, "the transaction ends exactly once")?;
        let replica = self.replica();
        let is_held = replica.high_watermark() > end
            || open
                .is_none_or(|first| replica.last_stable_offset() <= first.max(log.start_offset()));
        self.expect(
            &sent,
            is_held,
            "the last stable offset does not pass the transaction before the marker is committed",
        )?;
        self.replicate(&sent, end + appended)?;
        let replica = self.replica();
        let open = replica.log().producers().iter().filter_map(|(_, it)| it.transaction_start);
        let stable = open.fold(replica.high_watermark(), Offset::min).max(log.start_offset());
        let holds = self.response(&sent).is_none_or(|reply| {
            error_of(reply).is_none() && replica.last_stable_offset() == stable
        });
        self.expect(&sent, holds, ("the last stable offset", stable))
    }
}
