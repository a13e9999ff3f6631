//! Finds the records of one partition that a retry wrote again.
//!
//! A send is a retry if the same client has sent the same key, value and headers before, and
//! already knew that it had no acknowledgment for that. The copies of a record are its acknowledged
//! write, and the batches in the log that equal one of its unacknowledged requests.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::Offset;
use seedlog::time::{Duration, Instant, Timestamp};

/// How long a retry is expected. librdkafka's `message.timeout.ms` is the longest default.
const WINDOW: Duration = Duration::from_secs(300);
/// The maximum number of records that are remembered.
const MAX_RECORDS: usize = 200_000;

/// The hash of the records of a batch, and its first timestamp.
pub type Fingerprint = (u64, Timestamp);

/// A batch that a client has sent.
pub struct Sent<'a> {
    pub client: &'a Arc<str>,
    pub at: Instant,
    /// An offset at or below the one that it can get.
    pub floor: Offset,
    pub is_idempotent: bool,
    pub fingerprint: Fingerprint,
    /// The hash of each record.
    pub hashes: &'a [u64],
}

/// A record whose first attempt got no acknowledgment.
#[derive(Clone, Debug)]
pub struct Record {
    pub client: Arc<str>,
    /// When the first attempt failed, and its error if it got a response.
    pub at: Instant,
    pub error: Option<ErrorCode>,
    pub is_idempotent: bool,
    /// The offsets of its copies.
    pub copies: Vec<Offset>,
    /// When the last attempt failed.
    last: Instant,
}

/// An unacknowledged batch that may be in the log.
#[derive(Debug)]
struct Suspect {
    /// The log has been searched for it up to this offset.
    floor: Offset,
    at: Instant,
    records: Vec<u64>,
}

#[derive(Debug, Default)]
pub struct Retries {
    records: BTreeMap<u64, Record>,
    next: u64,
    /// The records that may still be retried, by client and hash, the oldest first.
    open: BTreeMap<(Arc<str>, u64), VecDeque<u64>>,
    suspects: BTreeMap<Fingerprint, Vec<Suspect>>,
}

impl Retries {
    /// Removes and returns the record that a send repeats, if there is one.
    fn take(&mut self, sent: &Sent<'_>, hash: u64) -> Option<u64> {
        let open = self.open.get_mut(&(Arc::clone(sent.client), hash))?;
        open.pop_front_if(|id| self.records.get(id).is_some_and(|record| record.last <= sent.at))
    }

    /// Observes that a client knows that a batch has no acknowledgment.
    pub fn failed(&mut self, sent: &Sent<'_>, error: Option<ErrorCode>, now: Instant) {
        if self.records.len() >= MAX_RECORDS {
            return;
        }
        let repeated: Vec<Option<u64>> =
            sent.hashes.iter().map(|it| self.take(sent, *it)).collect();
        let mut records = Vec::new();
        for (id, hash) in repeated.into_iter().zip(sent.hashes) {
            self.next += 1;
            let id = id.unwrap_or(self.next);
            let client = Arc::clone(sent.client);
            self.open.entry((Arc::clone(&client), *hash)).or_default().push_back(id);
            let is_idempotent = sent.is_idempotent;
            let new =
                Record { client, at: now, error, is_idempotent, copies: Vec::new(), last: now };
            self.records.entry(id).or_insert(new).last = now;
            records.push(id);
        }
        use ErrorCode::*;
        let may_be_written = error.is_none_or(|error| {
            matches!(
                error,
                RequestTimedOut
                    | NotEnoughReplicasAfterAppend
                    | NotLeaderOrFollower
                    | KafkaStorageError
                    | UnknownServerError
            )
        });
        if may_be_written {
            let suspect = Suspect { floor: sent.floor, at: now, records };
            self.suspects.entry(sent.fingerprint).or_default().push(suspect);
        }
    }

    /// Observes that a client received the acknowledgment of a batch.
    pub fn acknowledged(&mut self, sent: &Sent<'_>, base: Offset) {
        if !self.open.is_empty() {
            for (offset, hash) in (base.0..).zip(sent.hashes) {
                if let Some(id) = self.take(sent, *hash) {
                    self.add_copy(id, Offset(offset));
                }
            }
        }
    }

    /// A broker answers the retry of an idempotent producer with the offset of the first write,
    /// which then counts once.
    fn add_copy(&mut self, id: u64, offset: Offset) {
        if let Some(record) = self.records.get_mut(&id).filter(|it| !it.copies.contains(&offset)) {
            record.copies.push(offset);
        }
    }

    /// Forgets what will not be retried, and returns the offset from which to search the log.
    pub fn prune(&mut self, now: Instant) -> Option<Offset> {
        self.records.retain(|_, it| it.copies.len() > 1 || now.since(it.last) < WINDOW);
        let is_recent =
            |id: &u64| self.records.get(id).is_some_and(|it| now.since(it.last) < WINDOW);
        self.open.retain(|_, ids| {
            ids.retain(is_recent);
            !ids.is_empty()
        });
        self.suspects.retain(|_, all| {
            all.retain(|it| now.since(it.at) < WINDOW);
            !all.is_empty()
        });
        self.suspects.values().flatten().map(|suspect| suspect.floor).min()
    }

    /// Compares the batches up to `end` that no client was told about with the failed requests.
    pub fn search(&mut self, batches: impl Iterator<Item = (Offset, Fingerprint)>, end: Offset) {
        for (base, fingerprint) in batches {
            let Some(all) = self.suspects.get_mut(&fingerprint) else { continue };
            let Some(index) = all.iter().position(|it| it.floor <= base) else { continue };
            for (offset, id) in (base.0..).zip(all.remove(index).records) {
                self.add_copy(id, Offset(offset));
            }
        }
        self.suspects.values_mut().flatten().for_each(|it| it.floor = it.floor.max(end));
    }

    /// Returns the records that have several copies.
    pub fn duplicated(&self) -> impl Iterator<Item = &Record> {
        self.records.values().filter(|record| record.copies.len() > 1)
    }
}
