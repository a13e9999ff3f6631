//! Builds ledger histories for tests.

use std::sync::Arc;

use seedlog::client::app::format::Format;
use seedlog::client::app::ledger::balance_key;
use seedlog::client::app::ledger::format::{Action, LedgerRequest, Posting};
use seedlog::event::{
    ApplicationNote, AppliedChange, AppliedNote, Event, OffsetNote, RestoredNote,
};
use seedlog::ids::{LeaderEpoch, Offset, TopicId, TopicName};
use seedlog::record::Record;
use seedlog::time::{Duration, Instant, Timestamp};
use seedlog_invariants::{Invariant, Values, Visible};

use super::posted::{LedgerReader, Origin, Posted, WrittenIn};

/// Returns a balance change whose request content is unknown.
pub fn posting(request: &str, account: &str, delta: i64) -> Posted {
    Posted {
        request: request.into(),
        action: None,
        account: account.into(),
        delta,
        changed: delta,
        left: None,
        overwrites: false,
        funding: None,
        origin: Origin { written_in: WrittenIn::Store { by: "x1".into() }, at: Instant::ZERO },
    }
}

pub fn fund(account: &str, amount: i64) -> Action {
    Action::Fund { account: account.into(), amount }
}

pub fn spend(account: &str, amount: i64, funding: Option<&str>) -> Action {
    Action::Spend { account: account.into(), amount, funding: funding.map(Into::into) }
}

pub fn transfer(from: &str, to: &str, amount: i64) -> Action {
    Action::Transfer { from: from.into(), to: to.into(), amount }
}

/// Returns a reader for the topics `requests` and `postings`.
pub fn reader() -> LedgerReader {
    LedgerReader::new(requests(), Values::new("postings", Format::json()))
}

pub fn requests() -> Values<LedgerRequest> {
    Values::new("requests", Format::json())
}

/// Feeds a history to an invariant. Each step is one second after the previous one.
#[derive(Clone)]
pub struct Harness<I> {
    pub invariant: I,
    seconds: u64,
    offset: i64,
}

impl<I: Invariant> Harness<I> {
    pub fn new(invariant: I) -> Self {
        Harness { invariant, seconds: 0, offset: 0 }
    }

    fn now(&mut self) -> Instant {
        self.seconds += 1;
        Instant::ZERO + Duration::from_secs(self.seconds)
    }

    fn record(
        &mut self,
        topic: &str,
        key: Option<bytes::Bytes>,
        value: Option<bytes::Bytes>,
    ) -> Result<(), String> {
        let topic = TopicName::from(topic);
        let offset = Offset(self.offset);
        let timestamp = Timestamp(0);
        let record = Record { offset, timestamp, key, value, headers: Vec::new() };
        self.offset += 1;
        let at = self.now();
        self.invariant.visible(&Visible { topic: &topic, partition: 0, record: &record, at })
    }

    pub fn visible(&mut self, topic: &str, value: bytes::Bytes) -> Result<(), String> {
        self.record(topic, None, Some(value))
    }

    /// Appends a record to the changelog `balances`.
    pub fn keeps(&mut self, key: &'static str, value: Option<&'static str>) {
        assert_eq!(self.record("balances", Some(key.into()), value.map(Into::into)), Ok(()));
    }

    /// Reports that a process restored its state from the changelog.
    pub fn restores(&mut self, end: i64, digest: u64) -> Result<(), String> {
        self.emit(ApplicationNote::Restored(RestoredNote {
            by: "x1".into(),
            changelog: "balances".into(),
            partition: 0,
            upto: Offset(end),
            digest,
        }))
    }

    fn emit(&mut self, note: ApplicationNote) -> Result<(), String> {
        let at = self.now();
        self.invariant.noted(&Event::Application(Arc::new(note)), at)
    }

    /// Commits `offset` of the requests for a group.
    pub fn commits(&mut self, group: &str, offset: i64) {
        let note = OffsetNote {
            group: group.into(),
            topic: "requests".into(),
            topic_id: TopicId::ZERO,
            partition: 0,
            offset: Offset(offset),
            member: "m".into(),
            generation: 1,
            producer: None,
            shard: 0,
            at: Offset(0),
            coordinator_epoch: LeaderEpoch(0),
        };
        let at = self.now();
        assert_eq!(self.invariant.noted(&Event::OffsetCommitted(Arc::new(note)), at), Ok(()));
    }

    pub fn submits(&mut self, id: &str, action: Action) {
        let request = LedgerRequest { id: id.into(), action };
        assert_eq!(self.visible("requests", Format::json().encode(&request)), Ok(()));
    }

    pub fn posts(&mut self, id: &str, account: &str, delta: i64) -> Result<(), String> {
        let posting = Posting {
            request: id.into(),
            account: account.into(),
            delta,
            balance: None,
            funding: None,
        };
        self.visible("postings", Format::json().encode(&posting))
    }

    fn noted(
        &mut self,
        by: &str,
        id: &str,
        overwrites: bool,
        changes: &[(&str, i64, i64)],
    ) -> Result<(), String> {
        let change = |(account, delta, balance): &(&str, i64, i64)| AppliedChange {
            key: balance_key(account),
            delta: *delta,
            balance: *balance,
        };
        let changes = changes.iter().map(change).collect();
        let note = AppliedNote { id: id.into(), by: by.into(), overwrites, changes };
        self.emit(ApplicationNote::Applied(note))
    }

    /// Applies an atomic store update. Each change is an account, a delta and the new balance.
    pub fn applies(
        &mut self,
        by: &str,
        id: &str,
        changes: &[(&str, i64, i64)],
    ) -> Result<(), String> {
        self.noted(by, id, false, changes)
    }

    /// Overwrites a balance.
    pub fn puts(&mut self, by: &str, id: &str, change: (&str, i64, i64)) -> Result<(), String> {
        self.noted(by, id, true, &[change])
    }
}
