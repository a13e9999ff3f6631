//! An in-memory test harness for a transaction coordinator.

use super::*;
use crate::config::BrokerConfig;
use crate::coordinator::group::tests::rig;
use crate::ids::{ConnId, CorrelationId, NodeId, ProducerId};
use crate::message::produce::InitProducerIdRequest;
use crate::message::transaction::{AddPartitionsToTxnRequest, AddedTransaction, EndTxnRequest};
use crate::metadata::Image;
use crate::time::Now;

pub const CLIENT: Requester = (ConnId(1), CorrelationId(1));
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// An in-memory log that rejects appends while `refuses` is set.
#[derive(Default)]
pub struct Log {
    pub batches: Vec<Bytes>,
    pub refuses: Option<ErrorCode>,
    pub ids: i64,
}

impl Journal for Log {
    fn append(&mut self, batch: &Bytes, _out: &mut Effects) -> Result<Offset, ErrorCode> {
        if let Some(error) = self.refuses {
            return Err(error);
        }
        self.batches.push(batch.clone());
        Ok(self.end() + -1)
    }

    fn producer_id(&mut self) -> Option<ProducerId> {
        self.ids += 1;
        Some(ProducerId(1_000 + self.ids))
    }
}

impl Log {
    pub fn end(&self) -> Offset {
        Offset(i64::try_from(self.batches.len()).unwrap())
    }
}

/// A coordinator with its log, configuration and clock.
pub struct Rig {
    pub coordinator: TransactionCoordinator,
    pub log: Log,
    pub config: BrokerConfig,
    pub defects: Defects,
    pub now: Now,
    pub out: Effects,
}

macro_rules! with_ctx {
    ($rig:expr, |$ctx:ident, $coordinator:ident, $log:ident, $out:ident| $call:expr) => {{
        let Rig { coordinator: $coordinator, log: $log, config, defects, now, out: $out } =
            &mut *$rig;
        let mut image = Image::default();
        rig::topic(&mut image, "orders", 1, 2);
        rig::topic(&mut image, "__consumer_offsets", 2, 1);
        let (image, node) = (&Arc::new(image), NodeId(1));
        let $ctx = &Context { now: *now, node, image, config, defects: *defects };
        $call
    }};
}

impl Rig {
    pub fn new() -> Self {
        Rig::with(Defects::NONE)
    }

    pub fn in_state(state: TransactionState) -> Self {
        let mut rig = Rig::new();
        rig.drive_to(state);
        rig
    }

    pub fn with(defects: Defects) -> Self {
        let mut rig = Rig {
            coordinator: TransactionCoordinator::new(3),
            log: Log::default(),
            config: BrokerConfig { producer_epoch_max: 5, ..BrokerConfig::default() },
            defects,
            now: Now { mono: Instant::ZERO, wall: Timestamp(1_000_000) },
            out: Effects::new(),
        };
        rig.lead();
        rig
    }

    pub fn lead(&mut self) {
        with_ctx!(self, |ctx, coordinator, log, out| {
            coordinator.lead(ctx, LeaderEpoch(7), log, out);
        });
    }

    /// Fails over to a new coordinator, which replays the same log.
    pub fn fail_over(&mut self) {
        let old = core::mem::replace(&mut self.coordinator, TransactionCoordinator::new(3));
        old.resign(&mut self.out);
        let batches = self.log.batches.clone();
        with_ctx!(self, |ctx, coordinator, _log, _out| {
            for batch in &batches {
                coordinator.replay(ctx, batch);
            }
        });
        self.lead();
    }

    pub fn send(&mut self, request: Request) {
        with_ctx!(self, |ctx, coordinator, log, out| {
            coordinator.request(ctx, log, CLIENT, &Arc::new(request), out);
        });
        self.coordinator.check();
    }

    /// Sends a request and commits its records.
    pub fn settle(&mut self, request: Request) {
        self.send(request);
        self.commit();
    }

    /// Commits everything that has been appended.
    pub fn commit(&mut self) {
        with_ctx!(self, |ctx, coordinator, log, out| {
            let end = log.end();
            coordinator.committed(ctx, log, end, out);
        });
        self.coordinator.check();
    }

    pub fn pass(&mut self, time: Duration) {
        self.now.mono += time;
        self.now.wall = self.now.wall.saturating_add(time);
        with_ctx!(self, |ctx, coordinator, log, out| coordinator.wake(ctx, log, out));
    }

    /// Reports all pending markers as written and returns their number.
    pub fn deliver(&mut self) -> usize {
        let markers = self.coordinator.take_markers();
        for marker in &markers {
            let at = (marker.topic.clone(), marker.partition);
            with_ctx!(self, |ctx, coordinator, log, out| {
                coordinator.delivered(ctx, log, &marker.key, &at, MarkerOutcome::Written, out);
            });
        }
        markers.len()
    }

    /// Takes the responses sent since the last call.
    pub fn responses(&mut self) -> Vec<Response> {
        let response_of = |effect: Effect| {
            let Effect::Respond { response, .. } = effect else { return None };
            Some(Response::clone(&response))
        };
        self.out.drain().filter_map(response_of).collect()
    }

    pub fn error(&mut self) -> Option<ErrorCode> {
        let responses = self.responses();
        let [response] = &*responses else { return None };
        if let Response::InitProducerId(response) = response {
            return Some(response.error);
        }
        if let Response::AddPartitionsToTxn(response) = response {
            return Some(response.transactions[0].1[0].2);
        }
        let Response::EndTxn(response) = response else { panic!("{response:?}") };
        Some(response.error)
    }

    pub fn state(&self) -> TransactionState {
        self.coordinator.entry("t").unwrap().state
    }

    pub fn session(&self) -> (i64, i16) {
        let entry = self.coordinator.entry("t").unwrap();
        (entry.producer_id.0, entry.producer_epoch.0)
    }

    /// Drives the transactional id to `state`, with producer id 1001.
    pub fn drive_to(&mut self, state: TransactionState) {
        use TransactionState::{CompleteAbort, CompleteCommit, Empty, Ongoing, PrepareCommit};
        self.settle(init(None));
        let commit = matches!(state, PrepareCommit | CompleteCommit);
        if state != Empty {
            self.settle(add(self.session(), false));
        }
        if !matches!(state, Empty | Ongoing) {
            self.settle(end(self.session(), commit, TransactionVersion::V2));
        }
        if matches!(state, CompleteCommit | CompleteAbort) {
            self.deliver();
            self.commit();
        }
        self.responses();
        assert_eq!(self.state(), state);
    }
}

pub fn init(given: Option<(i64, i16)>) -> Request {
    let (id, epoch) = given.unwrap_or((-1, -1));
    Request::InitProducerId(InitProducerIdRequest {
        transactional_id: Some("t".into()),
        transaction_timeout: TIMEOUT,
        producer_id: ProducerId(id),
        producer_epoch: ProducerEpoch(epoch),
    })
}

pub fn add(session: (i64, i16), verify_only: bool) -> Request {
    let (id, epoch) = session;
    Request::AddPartitionsToTxn(AddPartitionsToTxnRequest {
        transactions: alloc::vec![AddedTransaction {
            transactional_id: "t".into(),
            producer_id: ProducerId(id),
            producer_epoch: ProducerEpoch(epoch),
            verify_only,
            by_client: !verify_only,
            partitions: alloc::vec![("orders".into(), 0)],
        }],
    })
}

pub fn end(session: (i64, i16), commit: bool, version: TransactionVersion) -> Request {
    let (id, epoch) = session;
    Request::EndTxn(EndTxnRequest {
        transactional_id: "t".into(),
        producer_id: ProducerId(id),
        producer_epoch: ProducerEpoch(epoch),
        commit,
        version,
    })
}
