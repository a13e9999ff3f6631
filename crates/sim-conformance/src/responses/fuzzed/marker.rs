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
        let log = self.own().log().clone();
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
            partitions: vec![self.named(self.id)],
            version: self.rng.pick(&[TransactionVersion::V1, TransactionVersion::V2]),
        };
        let (open, end) = (known.transaction_start, log.end_offset());
        // In transaction version 2, the marker of an open transaction has a newer epoch than its
        // records.
        let is_old =
            marker.version == TransactionVersion::V2 && marker.producer_epoch == known.epoch;
        let is_stale = marker.producer_epoch < known.epoch || (is_old && open.is_some());
        let is_fenced = marker.coordinator_epoch < known.coordinator_epoch;
        let causes = [
            self.unfit(),
            is_stale.then_some(ErrorCode::InvalidProducerEpoch),
            is_fenced.then_some(ErrorCode::TransactionCoordinatorFenced),
        ];
        let markers = vec![marker.clone()];
        let asked = self.ask(Request::WriteTxnMarkers(WriteTxnMarkersRequest { markers }));
        let appended = self.own().log().end_offset() - end;
        if causes.iter().any(Option::is_some) {
            let error = self.answer(&asked).and_then(error_of);
            return self.expect(
                &asked,
                appended == 0 && error.is_some() && causes.contains(&error),
                causes,
            );
        }
        let listed: Vec<Aborted> = self.own().log().aborted(end, Offset::MAX).collect();
        let aborted =
            open.filter(|_| !marker.commit).map(|first| Aborted { producer_id, first, last: end });
        let is_ended =
            self.own().log().producers().get(producer_id).is_some_and(|it| {
                it.transaction_start.is_none() && it.epoch == marker.producer_epoch
            });
        let holds = appended == i64::from(!is_old) && is_ended && listed == aborted.as_slice();
        self.expect(&asked, holds, "the transaction ends exactly once")?;
        let own = self.own();
        let is_held = own.high_watermark() > end
            || open.is_none_or(|first| own.last_stable_offset() <= first.max(log.start_offset()));
        self.expect(
            &asked,
            is_held,
            "the last stable offset does not pass the transaction before the marker is committed",
        )?;
        self.replicate(&asked, end + appended)?;
        let own = self.own();
        let open = own.log().producers().iter().filter_map(|(_, it)| it.transaction_start);
        let stable = open.fold(own.high_watermark(), Offset::min).max(log.start_offset());
        let holds = self
            .answer(&asked)
            .is_none_or(|reply| error_of(reply).is_none() && own.last_stable_offset() == stable);
        self.expect(&asked, holds, ("the last stable offset", stable))
    }
}
