//! Delayed requests, modeled on Kafka's `DelayedOperationPurgatory`. Each request waits until one
//! or more keys, such as partitions, change or until its deadline passes.
//!
//! Each key has its own watch list, so a change visits only the requests that wait for that key. A
//! completed request is removed lazily from the lists of its other keys.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::hash::Hash;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use crate::broker::component::Component;
use crate::coordinator::Requester;
use crate::ids::ConnId;
use crate::time::Instant;

/// The effect of a key's change on one wait of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaitResult<K> {
    /// The request keeps waiting.
    Waits,
    /// The request keeps waiting, and so do all later requests on this key.
    StopChecking,
    /// This wait is satisfied. The request completes if it has no other waits.
    Complete,
    /// The request completes, regardless of its other waits.
    Enough,
    /// The request waits for another key instead.
    Instead(K),
}

/// A delayed request. For each key `K` that it waits for, `W` describes the condition.
#[derive(Clone, Debug)]
pub(super) struct Parked<K, T, W> {
    pub client: Requester,
    pub request: T,
    pub waits: Vec<(K, W)>,
    deadline: Instant,
    number: u64,
}

/// Identifies a delayed request. Slots are reused, but numbers are not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Ticket {
    number: u64,
    slot: usize,
}

impl Ticket {
    fn is_in<K, T, W>(self, parked: &[Option<Parked<K, T, W>>]) -> bool {
        parked[self.slot].as_ref().is_some_and(|parked| parked.number == self.number)
    }
}

/// All delayed requests of one kind.
#[derive(Clone, Debug)]
pub(super) struct Purgatory<K, T, W> {
    next: u64,
    parked: Vec<Option<Parked<K, T, W>>>,
    /// The empty slots in `parked`.
    free: Vec<usize>,
    /// Sorted by deadline. Each connection has one request in progress at a time, so the queue is
    /// short enough for insertion by shifting.
    deadlines: VecDeque<(Instant, Ticket)>,
    /// The requests that wait for each key, in arrival order. Empty lists are kept for a while,
    /// because the next fetch usually waits for the same partitions.
    watchers: IndexMap<K, VecDeque<Ticket>, FxBuildHasher>,
    /// When the number of watch lists exceeds this limit, lists without a waiting request are
    /// dropped.
    max_lists: usize,
}

/// The number of empty watch lists that may always be kept.
const SPARE_LISTS: usize = 64;

impl<K, T, W> Default for Purgatory<K, T, W> {
    fn default() -> Self {
        Purgatory {
            next: 0,
            parked: Vec::new(),
            free: Vec::new(),
            deadlines: VecDeque::new(),
            watchers: IndexMap::default(),
            max_lists: SPARE_LISTS,
        }
    }
}

impl<K: Copy + Eq + Hash, T, W> Purgatory<K, T, W> {
    pub(super) fn park(
        &mut self,
        client: Requester,
        deadline: Instant,
        request: T,
        waits: Vec<(K, W)>,
    ) {
        let number = self.next;
        self.next += 1;
        let slot = self.free.pop().unwrap_or_else(|| {
            self.parked.push(None);
            self.parked.len() - 1
        });
        let ticket = Ticket { number, slot };
        for (key, _) in &waits {
            self.watch(*key, ticket);
        }
        let index = self.deadlines.partition_point(|(other, _)| *other <= deadline);
        self.deadlines.insert(index, (deadline, ticket));
        self.parked[slot] = Some(Parked { client, request, waits, deadline, number });
        if self.watchers.len() > self.max_lists {
            self.watchers.retain(|_, list| list.iter().any(|it| it.is_in(&self.parked)));
            self.max_lists = 2 * self.watchers.len() + SPARE_LISTS;
        }
    }

    /// Makes a client's delayed request wait for another key too, and returns the request.
    pub(super) fn extend(&mut self, client: Requester, wait: (K, W)) -> Option<&mut T> {
        let is_from_client =
            |it: &Ticket| self.parked[it.slot].as_ref().is_some_and(|it| it.client == client);
        let ticket = self.deadlines.iter().map(|(_, ticket)| *ticket).find(is_from_client)?;
        self.watch(wait.0, ticket);
        let parked = self.parked[ticket.slot].as_mut()?;
        parked.waits.push(wait);
        Some(&mut parked.request)
    }

    /// Adds a request to a key's watch list, unless it is already on the list.
    fn watch(&mut self, key: K, ticket: Ticket) {
        let watchers = match self.watchers.get_mut(&key) {
            Some(watchers) => watchers,
            None => self.watchers.entry(key).or_default(),
        };
        // A newly parked request can only be at the end of the list.
        let is_new = ticket.number + 1 == self.next;
        if watchers.back() == Some(&ticket) || !is_new && watchers.contains(&ticket) {
            return;
        }
        while watchers.pop_front_if(|it| !it.is_in(&self.parked)).is_some() {}
        // Completed requests can accumulate behind one that waits for a long time.
        if watchers.len() == watchers.capacity() {
            watchers.retain(|it| it.is_in(&self.parked));
            watchers.reserve(watchers.len());
        }
        watchers.push_back(ticket);
    }

    /// Handles a change of `key` by calling `check` for each wait on it. Returns the completed
    /// requests.
    pub(super) fn check_and_complete(
        &mut self,
        key: K,
        mut check: impl FnMut(&mut T, &mut W) -> WaitResult<K>,
    ) -> Vec<Parked<K, T, W>> {
        let mut done = Vec::new();
        let mut index = 0;
        let Some(list) = self.watchers.get_index_of(&key) else { return done };
        while let Some(ticket) = self.watchers[list].get(index).copied() {
            let parked = self.parked[ticket.slot].as_mut();
            let Some(parked) = parked.filter(|parked| parked.number == ticket.number) else {
                self.unwatch(list, index);
                continue;
            };
            let mut all_wait = false;
            let mut enough = false;
            let mut new_keys = Vec::new();
            parked.waits.retain_mut(|(at, wait)| {
                if *at != key || all_wait || enough {
                    return true;
                }
                match check(&mut parked.request, wait) {
                    WaitResult::Waits => {}
                    WaitResult::StopChecking => all_wait = true,
                    WaitResult::Complete => return false,
                    WaitResult::Enough => enough = true,
                    WaitResult::Instead(other) => {
                        *at = other;
                        new_keys.push(other);
                    }
                }
                true
            });
            if enough || parked.waits.is_empty() {
                done.push(self.take(ticket));
            } else if parked.waits.iter().any(|(at, _)| *at == key) {
                index += 1;
            } else {
                self.unwatch(list, index);
            }
            for other in new_keys {
                self.watch(other, ticket);
            }
            if all_wait {
                break;
            }
        }
        done
    }

    /// Removes a delayed request.
    fn take(&mut self, ticket: Ticket) -> Parked<K, T, W> {
        let parked = self.parked[ticket.slot].take().expect("the request is parked");
        let index = self.deadlines.binary_search(&(parked.deadline, ticket));
        self.deadlines.remove(index.expect("each parked request has a deadline"));
        self.free.push(ticket.slot);
        parked
    }

    fn unwatch(&mut self, list: usize, index: usize) {
        // `remove` is several times slower than `pop_front`, even for index 0.
        match index {
            0 => self.watchers[list].pop_front(),
            _ => self.watchers[list].remove(index),
        };
    }

    /// Removes and returns the next request that is past its deadline.
    pub(super) fn expire(&mut self, now: Instant) -> Option<Parked<K, T, W>> {
        let (_, ticket) = *self.deadlines.front().filter(|(deadline, _)| *deadline <= now)?;
        let late = self.take(ticket);
        assert!(
            late.waits.first().is_none_or(|(key, _)| self.watchers[key].contains(&ticket)),
            "a parked request is on its key's watch list"
        );
        Some(late)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.deadlines.is_empty()
    }
}

impl<K: Copy + Eq + Hash, T, W> Component for Purgatory<K, T, W> {
    fn deadline(&self) -> Option<Instant> {
        self.deadlines.front().map(|(deadline, _)| *deadline)
    }

    fn hang_up(&mut self, conn: ConnId) {
        for index in (0..self.deadlines.len()).rev() {
            let (_, ticket) = self.deadlines[index];
            if self.parked[ticket.slot].as_ref().is_some_and(|parked| parked.client.0 == conn) {
                self.take(ticket);
            }
        }
    }

    fn check(&self) {
        let waiting = self.parked.len() - self.free.len();
        assert!(self.deadlines.len() == waiting, "each parked request has a deadline");
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::ids::CorrelationId;
    use crate::time::Duration;

    type Waiting = Purgatory<u8, Vec<u8>, u8>;

    fn client(number: u64) -> Requester {
        (ConnId::inbound(number), CorrelationId(2))
    }

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(millis)
    }

    /// Returns a callback that satisfies each wait whose value is at most `level`, and records the
    /// value in the request.
    fn reaches(level: u8) -> impl Fn(&mut Vec<u8>, &mut u8) -> WaitResult<u8> {
        move |seen, needed| {
            if *needed > level {
                return WaitResult::StopChecking;
            }
            seen.push(*needed);
            WaitResult::Complete
        }
    }

    #[test]
    fn request_completes_when_its_last_wait_is_satisfied() {
        let mut waiting = Waiting::default();
        waiting.park(client(1), at(30), vec![], vec![(b'a', 8), (b'b', 8), (b'b', 9)]);
        assert!(waiting.check_and_complete(b'b', reaches(8)).is_empty());
        assert!(waiting.check_and_complete(b'a', reaches(8)).is_empty());
        let done = waiting.check_and_complete(b'b', reaches(9));
        assert_eq!(done[0].request, [8, 8, 9]);
        assert_eq!(waiting.deadline(), None);
        waiting.check();
    }

    #[test]
    fn all_wait_skips_later_requests() {
        let mut waiting = Waiting::default();
        for needed in [3, 5, 7] {
            waiting.park(client(1), at(30), vec![], vec![(b'a', needed)]);
        }
        let mut looks = 0;
        let done = waiting.check_and_complete(b'a', |seen, needed| {
            looks += 1;
            reaches(3)(seen, needed)
        });
        assert_eq!((done.len(), looks), (1, 2));
        waiting.check();
    }

    #[test]
    fn wait_can_complete_the_request_or_move_to_another_key() {
        let mut waiting = Waiting::default();
        waiting.park(client(1), at(30), vec![1], vec![(b'a', 0), (b'b', 0)]);
        waiting.park(client(2), at(30), vec![2], vec![(b'a', 0)]);
        let done = waiting.check_and_complete(b'a', |request, _| match request[..] {
            [1] => WaitResult::Enough,
            _ => WaitResult::Instead(b'c'),
        });
        assert_eq!(done.len(), 1);
        assert!(
            waiting
                .check_and_complete(b'b', |_, _| panic!("no request waits for this key"))
                .is_empty()
        );
        assert_eq!(waiting.check_and_complete(b'c', |_, _| WaitResult::Complete)[0].request, [2]);
        waiting.check();
    }

    #[test]
    fn moving_to_an_already_watched_key_adds_no_duplicate_watch() {
        let mut waiting = Waiting::default();
        waiting.park(client(1), at(30), vec![1], vec![(b'a', 0), (b'b', 0)]);
        waiting.park(client(2), at(30), vec![2], vec![(b'b', 0)]);
        assert!(waiting.check_and_complete(b'a', |_, _| WaitResult::Instead(b'b')).is_empty());
        assert_eq!(waiting.watchers[&b'b'].len(), 2);
        waiting.check();
        assert_eq!(waiting.check_and_complete(b'b', |_, _| WaitResult::Complete).len(), 2);
        waiting.check();
    }

    #[test]
    fn timeout_or_disconnect_ends_all_waits() {
        let mut waiting = Waiting::default();
        waiting.park(client(1), at(30), vec![], vec![(b'a', 8), (b'b', 8)]);
        waiting.park(client(2), at(40), vec![], vec![(b'a', 8)]);
        waiting.check_and_complete(b'a', reaches(8));
        assert!(waiting.expire(at(29)).is_none());
        let late = waiting.expire(at(30)).expect("the deadline has passed");
        assert_eq!((late.request, late.waits), (vec![8], vec![(b'b', 8)]));
        waiting.park(client(2), at(40), vec![], vec![(b'a', 8)]);
        waiting.hang_up(ConnId::inbound(2));
        assert_eq!(waiting.deadline(), None);
        waiting.check();
    }

    #[test]
    fn reused_slot_does_not_inherit_watches() {
        let mut waiting = Waiting::default();
        waiting.park(client(1), at(30), vec![1], vec![(b'a', 0), (b'b', 0)]);
        waiting.park(client(2), at(30), vec![2], vec![(b'b', 0)]);
        waiting.check_and_complete(b'a', |_, _| WaitResult::Enough);
        waiting.park(client(3), at(30), vec![3], vec![(b'b', 0)]);
        assert_eq!(waiting.clone().expire(at(30)).expect("the deadline has passed").request, [2]);
        let done = waiting.check_and_complete(b'b', |_, _| WaitResult::Complete);
        assert_eq!(done.iter().map(|it| it.request[0]).collect::<Vec<_>>(), [2, 3]);
    }

    #[test]
    fn completed_requests_do_not_accumulate_behind_a_waiting_one() {
        let mut waiting = Waiting::default();
        waiting.park(client(1), at(30), vec![1], vec![(0, 0)]);
        for key in 1..=u8::MAX {
            waiting.park(client(2), at(30), vec![2], vec![(0, 0), (key, 0)]);
            assert_eq!(waiting.check_and_complete(key, |_, _| WaitResult::Enough).len(), 1);
        }
        assert!(waiting.watchers[&0_u8].len() <= 8 && waiting.watchers.len() < 2 * SPARE_LISTS);
        assert_eq!(waiting.parked.len(), 2);
        assert_eq!(waiting.check_and_complete(0, |_, _| WaitResult::Complete)[0].request, [1]);
    }
}
