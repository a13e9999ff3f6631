//! Fetch sessions (KIP-227), which make the cost of a fetch independent of its idle partitions.
//!
//! A session remembers the partitions that a client fetches. A partition is *idle* if a fetch of it
//! would return nothing new and would change nothing on the leader. A request in a session is
//! served as an ordinary fetch of the other partitions, so authorization, quotas and the purgatory
//! need not know about sessions. A change of an idle partition makes it active again.
//!
//! Unlike in Kafka, a session belongs to one connection and ends with it.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use crate::broker::partitions::{Partitions, Replicas};
use crate::coordinator::Requester;
use crate::error::ErrorCode;
use crate::ids::{ConnId, CorrelationId, PartitionId, TopicRef};
use crate::machine::{Effect, Effects};
use crate::message::Response;
use crate::message::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchSession, Watermarks,
};
use crate::replica::{Context, Reader};
use crate::time::Instant;

/// The number of partitions per session that a self-check inspects, which bounds its cost.
pub(super) const CHECKED_PARTITIONS: usize = 64;

type SessionKey = (ConnId, i32);
type PartitionKey = (TopicRef, i32);

/// The sessions in which each partition is idle.
type Watchers = IndexMap<PartitionId, Vec<(SessionKey, TopicRef)>, FxBuildHasher>;

#[derive(Clone, Debug, Default)]
pub(super) struct FetchSessions {
    sessions: BTreeMap<SessionKey, CachedSession>,
    last_id: i32,
    watchers: Watchers,
    /// The request in progress on each connection, if it belongs to a session.
    serving: BTreeMap<ConnId, Serving>,
}

#[derive(Clone, Copy, Debug)]
struct Serving {
    correlation: CorrelationId,
    id: i32,
    is_full: bool,
}

#[derive(Clone, Debug)]
struct CachedSession {
    key: SessionKey,
    /// The epoch of the next request.
    epoch: i32,
    reader: Reader,
    /// When the last request arrived.
    fetched_at: Instant,
    partitions: IndexMap<PartitionKey, Cached, FxBuildHasher>,
    /// The partitions that are not idle, in the order in which they are read.
    active: Vec<PartitionKey>,
    /// Whether the next request must read the idle partitions too.
    is_outdated: bool,
}

#[derive(Clone, Debug)]
struct Cached {
    fetch: FetchPartition,
    /// The offsets that the client has, or `None` if the next response must name the partition.
    sent: Option<Watermarks>,
    had_records: bool,
    /// The replica, while the partition is idle.
    idle: Option<PartitionId>,
}

impl CachedSession {
    /// Makes an idle partition active, and returns its fetch. The requests that skipped the
    /// partition now count as fetches of it, so that a follower does not appear to lag.
    fn activate(
        &mut self,
        key: &PartitionKey,
        watchers: &mut Watchers,
        partitions: &mut Partitions,
    ) -> Option<&FetchPartition> {
        let cached = self.partitions.get_mut(key)?;
        let id = cached.idle.take()?;
        if let Some(list) = watchers.get_mut(&id) {
            list.retain(|(session, topic)| (*session, topic) != (self.key, &key.0));
            if list.is_empty() {
                watchers.swap_remove(&id);
            }
        }
        if let (Reader::Replica(node, _), Some(replica)) = (self.reader, partitions.get_mut(id)) {
            replica.record_skipped_fetch(node, &cached.fetch, self.fetched_at);
        }
        self.active.push(key.clone());
        Some(&cached.fetch)
    }

    fn activate_all(&mut self, watchers: &mut Watchers, partitions: &mut Partitions) {
        for key in self.partitions.keys().cloned().collect::<Vec<_>>() {
            self.activate(&key, watchers, partitions);
        }
    }

    /// Applies the partitions that a request adds, changes and removes.
    fn update(
        &mut self,
        request: &FetchRequest,
        header: &FetchSession,
        watchers: &mut Watchers,
        replicas: &mut Replicas<'_>,
    ) {
        let reader = Reader::of_request(request);
        if core::mem::take(&mut self.is_outdated) || reader != self.reader {
            self.activate_all(watchers, replicas.partitions);
        }
        for fetch in &request.partitions {
            let key = fetch.key();
            self.activate(&key, watchers, replicas.partitions);
            // A follower may have ignored the last response, because its leader epoch changed.
            let old = self.partitions.get(&key).filter(|_| request.replica.is_none());
            let sent = old.and_then(|old| old.sent);
            let cached = Cached { fetch: fetch.clone(), sent, had_records: false, idle: None };
            if self.partitions.insert(key.clone(), cached).is_none() {
                self.active.push(key);
            }
        }
        if header.epoch > 0 {
            for key in &header.forgotten {
                self.activate(key, watchers, replicas.partitions);
                self.partitions.swap_remove(key);
            }
        }
        self.active.retain(|key| self.partitions.contains_key(key));
        self.epoch = FetchSession::next_epoch(header.epoch);
        self.reader = reader;
        self.fetched_at = replicas.now.mono;
    }

    /// Removes the partitions without news from an incremental response, and finds those that have
    /// become idle.
    fn on_response(
        &mut self,
        response: &mut FetchResponse,
        is_full: bool,
        watchers: &mut Watchers,
        replicas: &Replicas<'_>,
    ) {
        let ctx = replicas.ctx();
        response.session_id = self.key.1;
        response.partitions.retain(|fetched| {
            let Some(cached) = self.partitions.get_mut(&fetched.key()) else { return true };
            let is_changed = cached.sent != Some(fetched.watermarks());
            cached.sent = fetched.error.is_ok().then(|| fetched.watermarks());
            cached.had_records = fetched.records.size() > 0;
            let has_changes = cached.had_records
                || !fetched.error.is_ok()
                || fetched.diverging.is_some()
                || fetched.preferred_read_replica.is_some();
            if !has_changes
                && let Ok(replica) = replicas.named(&fetched.topic, fetched.partition)
                && replica.may_skip_fetch(&ctx, &cached.fetch, self.reader, fetched.watermarks())
            {
                cached.idle = Some(replica.id());
                watchers.entry(replica.id()).or_default().push((self.key, fetched.topic.clone()));
            }
            is_full || is_changed || has_changes
        });
        self.active.retain(|key| self.partitions[key].idle.is_none());
        // Partitions that had records are read last, so that the size limit starves no partition.
        self.active.sort_by_key(|key| self.partitions[key].had_records);
    }
}

impl FetchSessions {
    /// Opens, updates or closes the session of a request. Returns the fetch to serve instead, or
    /// `None` if the request is not in a session.
    ///
    /// # Errors
    /// `FETCH_SESSION_ID_NOT_FOUND` or `INVALID_FETCH_SESSION_EPOCH`.
    pub(super) fn begin(
        &mut self,
        replicas: &mut Replicas<'_>,
        (conn, correlation): Requester,
        request: &FetchRequest,
    ) -> Result<Option<FetchRequest>, ErrorCode> {
        let Some(header) = &request.session else { return Ok(None) };
        let mut id = header.id;
        let is_full = matches!(header.epoch, 0 | FetchSession::CLOSE);
        if is_full {
            self.close((conn, id), replicas.partitions);
            if header.epoch == FetchSession::CLOSE || !self.make_room(replicas, request) {
                return Ok(None);
            }
            id = self.open(conn, request, replicas.now.mono);
        }
        let session = self.sessions.get_mut(&(conn, id));
        let session = session.ok_or(ErrorCode::FetchSessionIdNotFound)?;
        if header.epoch != session.epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        session.update(request, header, &mut self.watchers, replicas);
        self.serving.insert(conn, Serving { correlation, id, is_full });
        let active = session.active.iter().map(|key| session.partitions[key].fetch.clone());
        Ok(Some(FetchRequest {
            partitions: active.collect(),
            rack: request.rack.clone(),
            client_id: request.client_id.clone(),
            session: Some(FetchSession { id, epoch: header.epoch, forgotten: Vec::new() }),
            ..*request
        }))
    }

    /// Returns whether the cache has room for another session. A follower evicts the consumer that
    /// fetched least recently.
    fn make_room(&mut self, replicas: &mut Replicas<'_>, request: &FetchRequest) -> bool {
        let slots = replicas.node.setup.broker.fetch_session_slots;
        if self.sessions.len() >= slots && request.replica.is_some() {
            let all = self.sessions.values();
            let consumers = all.filter(|session| !matches!(session.reader, Reader::Replica(..)));
            if let Some(oldest) = consumers.min_by_key(|session| session.fetched_at) {
                self.close(oldest.key, replicas.partitions);
            }
        }
        self.sessions.len() < slots
    }

    fn open(&mut self, conn: ConnId, request: &FetchRequest, now: Instant) -> i32 {
        self.last_id = self.last_id % i32::MAX + 1;
        let session = CachedSession {
            key: (conn, self.last_id),
            epoch: 0,
            reader: Reader::of_request(request),
            fetched_at: now,
            partitions: IndexMap::default(),
            active: Vec::new(),
            is_outdated: false,
        };
        self.sessions.insert(session.key, session);
        self.last_id
    }

    fn close(&mut self, key: SessionKey, partitions: &mut Partitions) {
        if let Some(mut session) = self.sessions.remove(&key) {
            session.activate_all(&mut self.watchers, partitions);
        }
    }

    /// Closes the sessions of a connection.
    pub(super) fn hang_up(&mut self, conn: ConnId, partitions: &mut Partitions) {
        self.serving.remove(&conn);
        while let Some((key, _)) = self.sessions.range((conn, 0)..=(conn, i32::MAX)).next() {
            self.close(*key, partitions);
        }
    }

    /// Makes a partition that has changed active in all sessions. Calls `add` for each request in
    /// progress that did not include it.
    pub(super) fn changed(
        &mut self,
        id: PartitionId,
        partitions: &mut Partitions,
        mut add: impl FnMut(Requester, &FetchPartition),
    ) {
        for (key @ (conn, _), topic) in self.watchers.swap_remove(&id).unwrap_or_default() {
            let session = self.sessions.get_mut(&key).expect("only open sessions watch partitions");
            let fetch = session.activate(&(topic, id.partition), &mut self.watchers, partitions);
            if let Some(serving) = self.serving.get(&conn).filter(|it| (conn, it.id) == key) {
                add((conn, serving.correlation), fetch.expect("a watched partition is idle"));
            }
        }
    }

    /// Makes the next request of each session read all its partitions. Call it after a change that
    /// replicas do not report, such as retention or new ACLs.
    pub(super) fn invalidate(&mut self) {
        self.sessions.values_mut().for_each(|session| session.is_outdated = true);
    }

    /// Completes the responses in `out`, from index `from` on, that belong to a session.
    pub(super) fn complete(&mut self, replicas: &mut Replicas<'_>, out: &mut Effects, from: usize) {
        if self.serving.is_empty() {
            return;
        }
        for effect in out.since(from) {
            let Effect::Respond { to, correlation, response } = effect else { continue };
            let found = self.serving.extract_if(*to..=*to, |_, it| it.correlation == *correlation);
            let Some((conn, Serving { id, is_full, .. })) = found.last() else { continue };
            let Response::Fetch(response) = Arc::make_mut(response) else { continue };
            if is_full && !response.throttle_time.is_zero() {
                // A throttled response is empty, so the client cannot open the session.
                self.close((conn, id), replicas.partitions);
            } else if let Some(session) = self.sessions.get_mut(&(conn, id)) {
                session.on_response(response, is_full, &mut self.watchers, replicas);
            } else if !is_full {
                // The session was evicted while the request waited.
                *response = FetchResponse::failed(ErrorCode::FetchSessionIdNotFound);
            }
        }
    }

    /// Checks that no idle partition has anything new for its session.
    pub(super) fn check(&self, ctx: &Context<'_>, partitions: &Partitions) {
        for session in self.sessions.values().filter(|session| !session.is_outdated) {
            for cached in session.partitions.values().take(CHECKED_PARTITIONS) {
                let Some(id) = cached.idle else { continue };
                let is_idle = partitions.get(id).zip(cached.sent).is_some_and(|(replica, sent)| {
                    replica.may_skip_fetch(ctx, &cached.fetch, session.reader, sent)
                });
                assert!(is_idle, "a fetch session has missed a change of {id}");
            }
        }
    }
}
