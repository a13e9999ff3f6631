//! Requests to other processes. Each is repeated until it has an answer or its time is up.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::time::{Duration, Instant};

/// A request without a final answer.
#[derive(Clone, Debug)]
struct Pending<T> {
    question: T,
    /// When to send it (again); none while it is in flight.
    due: Option<Instant>,
    /// When to give it up, if ever.
    deadline: Option<Instant>,
}

/// All requests of one kind, by number.
#[derive(Clone, Debug)]
pub(super) struct Retries<T> {
    next: u64,
    pending: BTreeMap<u64, Pending<T>>,
    /// How long to wait before a request is repeated.
    rest: Duration,
    /// No request is due before this time.
    due: Option<Instant>,
}

impl<T> Retries<T> {
    pub(super) fn new(rest: Duration) -> Self {
        Retries { next: 0, pending: BTreeMap::new(), rest, due: None }
    }

    pub(super) fn add(&mut self, now: Instant, deadline: Option<Instant>, question: T) {
        self.pending.insert(self.next, Pending { question, due: Some(now), deadline });
        self.next += 1;
        self.due = Some(now);
    }

    /// Takes the numbers of the due requests, the oldest first. They count as sent.
    pub(super) fn take_due(&mut self, now: Instant) -> Vec<u64> {
        if self.due.is_none_or(|due| due > now) {
            return Vec::new();
        }
        let mut taken = Vec::new();
        for (number, pending) in &mut self.pending {
            if pending.due.is_some_and(|due| due <= now) {
                pending.due = None;
                taken.push(*number);
            }
        }
        self.due = self.pending.values().filter_map(|pending| pending.due).min();
        taken
    }

    /// The request with that number; none if it was answered or given up.
    pub(super) fn get(&self, number: u64) -> Option<&T> {
        self.pending.get(&number).map(|pending| &pending.question)
    }

    /// When the request is given up.
    pub(super) fn deadline_of(&self, number: u64) -> Option<Instant> {
        self.pending.get(&number)?.deadline
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.pending.values_mut().map(|pending| &mut pending.question)
    }

    /// Repeats a request after a while: it could not be sent, or has no final answer.
    pub(super) fn again(&mut self, now: Instant, number: u64) {
        if let Some(pending) = self.pending.get_mut(&number) {
            let due = now + self.rest;
            pending.due = Some(due);
            self.due = Some(self.due.map_or(due, |first| first.min(due)));
        }
    }

    /// A connection is open now: all requests that are resting are due at once.
    pub(super) fn look_again(&mut self) {
        let resting = self.pending.values_mut().filter_map(|pending| pending.due.as_mut());
        for due in resting {
            *due = Instant::ZERO;
            self.due = Some(Instant::ZERO);
        }
    }

    /// No other process can answer the request: lets it expire now.
    pub(super) fn give_up(&mut self, now: Instant, number: u64) {
        if let Some(pending) = self.pending.get_mut(&number) {
            pending.deadline = Some(now);
        }
    }

    /// Removes an answered request; none if it was removed before.
    pub(super) fn take(&mut self, number: u64) -> Option<T> {
        self.pending.remove(&number).map(|pending| pending.question)
    }

    /// Removes the requests whose time is up.
    pub(super) fn expire(&mut self, now: Instant) -> Vec<T> {
        let is_late = |pending: &mut Pending<T>| pending.deadline.is_some_and(|at| at <= now);
        let late = self.pending.extract_if(.., |_, pending| is_late(pending));
        late.map(|(_, pending)| pending.question).collect()
    }

    /// Keeps only the requests that are still wanted.
    pub(super) fn retain(&mut self, is_wanted: impl Fn(&T) -> bool) {
        self.pending.retain(|_, pending| is_wanted(&pending.question));
    }

    /// When the next request is due.
    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// When the next request is given up.
    #[inline]
    pub(super) fn deadline(&self) -> Option<Instant> {
        // It is asked after every step, and even an empty tree takes a while to walk.
        if self.pending.is_empty() {
            return None;
        }
        self.pending.values().filter_map(|pending| pending.deadline).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REST: Duration = Duration::from_millis(50);

    #[test]
    fn a_question_is_asked_until_it_is_answered_or_given_up() {
        let (mut retries, now) = (Retries::new(REST), Instant::ZERO);
        let late = now + Duration::from_secs(1);
        retries.add(now, Some(late), "who?");
        retries.add(now, None, "what?");
        assert_eq!(retries.take_due(now), [0, 1]);
        assert!(retries.take_due(now + REST).is_empty(), "once until it fails");
        retries.again(now, 0);
        assert_eq!(retries.due(), Some(now + REST));
        assert!(retries.take_due(now).is_empty(), "after a rest");
        assert_eq!(retries.take_due(now + REST), [0]);
        assert_eq!((retries.take(1), retries.take(1)), (Some("what?"), None));
        assert!(retries.expire(now + REST).is_empty());
        assert_eq!(retries.expire(late), ["who?"]);
    }

    #[test]
    fn a_new_connection_ends_every_rest() {
        let (mut retries, now) = (Retries::new(REST), Instant::ZERO + REST);
        retries.add(now, None, 'a');
        retries.add(now, None, 'b');
        retries.take_due(now);
        retries.again(now, 1);
        retries.look_again();
        assert_eq!(retries.take_due(now), [1], "the other one is with somebody");
        retries.give_up(now, 0);
        assert_eq!((retries.deadline(), retries.expire(now)), (Some(now), ['a'].into()));
    }
}
