//! A retry queue for requests to other processes. Each request is retried until it receives a final
//! response or its deadline passes.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::time::{Duration, Instant};

/// A request without a final response.
#[derive(Clone, Debug)]
struct Pending<T> {
    request: T,
    /// When to send or retry the request. `None` while it is in flight.
    send_at: Option<Instant>,
    /// When the request expires, if it has a deadline.
    deadline: Option<Instant>,
}

/// All requests of one kind, by sequence number.
#[derive(Clone, Debug)]
pub(super) struct Retries<T> {
    next: u64,
    pending: BTreeMap<u64, Pending<T>>,
    /// The delay before a retry.
    rest: Duration,
    /// No request is due before this time.
    send_at: Option<Instant>,
}

impl<T> Retries<T> {
    pub(super) fn new(rest: Duration) -> Self {
        Retries { next: 0, pending: BTreeMap::new(), rest, send_at: None }
    }

    pub(super) fn add(&mut self, now: Instant, deadline: Option<Instant>, request: T) {
        self.pending.insert(self.next, Pending { request, send_at: Some(now), deadline });
        self.next += 1;
        self.send_at = Some(now);
    }

    /// Marks the due requests as in flight and returns their numbers, oldest first.
    pub(super) fn take_ready(&mut self, now: Instant) -> Vec<u64> {
        if self.send_at.is_none_or(|at| at > now) {
            return Vec::new();
        }
        let mut taken = Vec::new();
        for (number, pending) in &mut self.pending {
            if pending.send_at.is_some_and(|at| at <= now) {
                pending.send_at = None;
                taken.push(*number);
            }
        }
        self.send_at = self.pending.values().filter_map(|pending| pending.send_at).min();
        taken
    }

    /// Returns the request with this number, or `None` if it has completed or expired.
    pub(super) fn get(&self, number: u64) -> Option<&T> {
        self.pending.get(&number).map(|pending| &pending.request)
    }

    /// Returns when the request expires.
    pub(super) fn deadline_of(&self, number: u64) -> Option<Instant> {
        self.pending.get(&number)?.deadline
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.pending.values_mut().map(|pending| &mut pending.request)
    }

    /// Schedules a retry of a request that could not be sent or received no final response.
    pub(super) fn again(&mut self, now: Instant, number: u64) {
        if let Some(pending) = self.pending.get_mut(&number) {
            let send_at = now + self.rest;
            pending.send_at = Some(send_at);
            self.send_at = Some(self.send_at.map_or(send_at, |first| first.min(send_at)));
        }
    }

    /// Makes all requests that wait for a retry due immediately. Called when a connection opens.
    pub(super) fn retry_now(&mut self) {
        let backing_off = self.pending.values_mut().filter_map(|pending| pending.send_at.as_mut());
        for send_at in backing_off {
            *send_at = Instant::ZERO;
            self.send_at = Some(Instant::ZERO);
        }
    }

    /// Makes a request expire now. Used when no other process can handle it.
    pub(super) fn give_up(&mut self, now: Instant, number: u64) {
        if let Some(pending) = self.pending.get_mut(&number) {
            pending.deadline = Some(now);
        }
    }

    /// Removes a completed request. Returns `None` if it was already removed.
    pub(super) fn take(&mut self, number: u64) -> Option<T> {
        self.pending.remove(&number).map(|pending| pending.request)
    }

    /// Removes and returns the requests that are past their deadline.
    pub(super) fn expire(&mut self, now: Instant) -> Vec<T> {
        let is_late = |pending: &mut Pending<T>| pending.deadline.is_some_and(|at| at <= now);
        let late = self.pending.extract_if(.., |_, pending| is_late(pending));
        late.map(|(_, pending)| pending.request).collect()
    }

    /// Keeps only the requests that satisfy `keep`.
    pub(super) fn retain(&mut self, keep: impl Fn(&T) -> bool) {
        self.pending.retain(|_, pending| keep(&pending.request));
    }

    /// Returns when the next request is due.
    pub(super) fn next_send(&self) -> Option<Instant> {
        self.send_at
    }

    /// Returns when the next request expires.
    #[inline]
    pub(super) fn deadline(&self) -> Option<Instant> {
        // Fast path: this is called after every step, and iterating even an empty tree has a cost.
        if self.pending.is_empty() {
            return None;
        }
        self.pending.values().filter_map(|pending| pending.deadline).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACKOFF: Duration = Duration::from_millis(50);

    #[test]
    fn request_is_retried_until_it_completes_or_expires() {
        let mut retries = Retries::new(BACKOFF);
        let now = Instant::ZERO;
        let late = now + Duration::from_secs(1);
        retries.add(now, Some(late), "who?");
        retries.add(now, None, "what?");
        assert_eq!(retries.take_ready(now), [0, 1]);
        assert!(retries.take_ready(now + BACKOFF).is_empty(), "an in-flight request is not due");
        retries.again(now, 0);
        assert_eq!(retries.next_send(), Some(now + BACKOFF));
        assert!(retries.take_ready(now).is_empty(), "a retry waits for the backoff");
        assert_eq!(retries.take_ready(now + BACKOFF), [0]);
        assert_eq!((retries.take(1), retries.take(1)), (Some("what?"), None));
        assert!(retries.expire(now + BACKOFF).is_empty());
        assert_eq!(retries.expire(late), ["who?"]);
    }

    #[test]
    fn new_connection_ends_every_backoff() {
        let mut retries = Retries::new(BACKOFF);
        let now = Instant::ZERO + BACKOFF;
        retries.add(now, None, 'a');
        retries.add(now, None, 'b');
        retries.take_ready(now);
        retries.again(now, 1);
        retries.retry_now();
        assert_eq!(retries.take_ready(now), [1], "the other request is in flight");
        retries.give_up(now, 0);
        assert_eq!((retries.deadline(), retries.expire(now)), (Some(now), ['a'].into()));
    }
}
