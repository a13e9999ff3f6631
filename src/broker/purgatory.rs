//! Requests that cannot be answered yet, after Kafka's `DelayedOperationPurgatory`. Each waits for
//! one or more keys, such as partitions, to change, and no longer than until its deadline.
//!
//! Each key has its own watch list, so that a change only costs the requests that wait for it.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::hash::Hash;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use crate::broker::room::Room;
use crate::coordinator::Requester;
use crate::ids::ConnId;
use crate::time::Instant;

/// What the change of a key means for one wait of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaitResult<K> {
    /// The request still waits.
    Waits,
    /// The request still waits, and so do all that came after it.
    AllWait,
    /// This wait is over.
    Over,
    /// The request is done, whatever else it waits for.
    Enough,
    /// The request waits for another key instead.
    Instead(K),
}

/// A waiting request. For each key `K` that it waits for, `W` says what it needs.
#[derive(Clone, Debug)]
pub(super) struct Parked<K, T, W> {
    pub client: Requester,
    pub request: T,
    pub waits: Vec<(K, W)>,
    deadline: Instant,
}

/// All waiting requests of one kind.
#[derive(Clone, Debug)]
pub(super) struct Purgatory<K, T, W> {
    next: u64,
    parked: BTreeMap<u64, Parked<K, T, W>>,
    deadlines: BTreeSet<(Instant, u64)>,
    /// The requests that wait for each key, in the order in which they came. An empty list stays
    /// for a while: the next fetch waits for the same partitions.
    watchers: IndexMap<K, VecDeque<u64>, FxBuildHasher>,
    /// How many entries these lists have.
    watches: usize,
}

/// So many empty watch lists may stay in any case.
const SPARE_LISTS: usize = 64;

impl<K, T, W> Default for Purgatory<K, T, W> {
    fn default() -> Self {
        Purgatory {
            next: 0,
            parked: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            watchers: IndexMap::default(),
            watches: 0,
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
        assert!(!waits.is_empty(), "who waits does so for something");
        let number = self.next;
        self.next += 1;
        for (key, _) in &waits {
            self.watch(*key, number);
        }
        if self.watchers.len() > 2 * self.watches + SPARE_LISTS {
            self.watchers.retain(|_, list| !list.is_empty());
        }
        self.deadlines.insert((deadline, number));
        self.parked.insert(number, Parked { client, request, waits, deadline });
    }

    /// Puts a request on a key's watch list, once however often it waits for that key.
    fn watch(&mut self, key: K, number: u64) {
        let watchers = self.watchers.entry(key).or_default();
        // A request that was just parked can only be the last.
        let is_new = number + 1 == self.next;
        let watches = watchers.back() == Some(&number) || !is_new && watchers.contains(&number);
        if !watches {
            watchers.push_back(number);
            self.watches += 1;
        }
    }

    /// A key has changed: asks `look` about each request that waits for it. Gives the completed
    /// requests.
    pub(super) fn happened(
        &mut self,
        key: K,
        mut look: impl FnMut(&mut T, &mut W) -> WaitResult<K>,
    ) -> Vec<Parked<K, T, W>> {
        let (mut done, mut index) = (Vec::new(), 0);
        let Some(list) = self.watchers.get_index_of(&key) else { return done };
        while let Some(number) = self.watchers[list].get(index).copied() {
            let parked = self.parked.get_mut(&number).expect("a watcher is parked");
            let (mut all_wait, mut enough, mut elsewhere) = (false, false, Vec::new());
            parked.waits.retain_mut(|(at, wait)| {
                if *at != key || all_wait || enough {
                    return true;
                }
                match look(&mut parked.request, wait) {
                    WaitResult::Waits => {}
                    WaitResult::AllWait => all_wait = true,
                    WaitResult::Over => return false,
                    WaitResult::Enough => enough = true,
                    WaitResult::Instead(other) => {
                        *at = other;
                        elsewhere.push(other);
                    }
                }
                true
            });
            if enough || parked.waits.is_empty() {
                done.extend(self.take(number, Some(key)));
            } else if parked.waits.iter().any(|(at, _)| *at == key) {
                index += 1;
            } else {
                self.unwatch(key, number);
            }
            for other in elsewhere {
                self.watch(other, number);
            }
            if all_wait {
                break;
            }
        }
        done
    }

    /// Removes a request from all watch lists, including that of `key`.
    fn take(&mut self, number: u64, key: Option<K>) -> Option<Parked<K, T, W>> {
        let parked = self.parked.remove(&number)?;
        self.deadlines.remove(&(parked.deadline, number));
        for key in parked.waits.iter().map(|(key, _)| *key).chain(key) {
            self.unwatch(key, number);
        }
        Some(parked)
    }

    fn unwatch(&mut self, key: K, number: u64) {
        let Some(watchers) = self.watchers.get_mut(&key) else { return };
        let before = watchers.len();
        if watchers.front() == Some(&number) {
            watchers.pop_front();
        } else {
            watchers.retain(|watcher| *watcher != number);
        }
        self.watches -= before - watchers.len();
    }

    /// The next request whose time is up.
    pub(super) fn expire(&mut self, now: Instant) -> Option<Parked<K, T, W>> {
        let (_, number) = *self.deadlines.first().filter(|(deadline, _)| *deadline <= now)?;
        self.take(number, None)
    }
}

impl<K: Copy + Eq + Hash, T, W> Room for Purgatory<K, T, W> {
    fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    fn hang_up(&mut self, conn: ConnId) {
        let of_client = self.parked.iter().filter(|(_, parked)| parked.client.0 == conn);
        let numbers: Vec<u64> = of_client.map(|(number, _)| *number).collect();
        for number in numbers {
            self.take(number, None);
        }
    }

    fn check(&self) {
        assert_eq!(self.deadlines.len(), self.parked.len(), "each parked request has a deadline");
        assert!(self.parked.len() <= self.watches, "each parked request watches something");
        assert!(self.watches == 0 || !self.parked.is_empty(), "a watcher is parked");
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

    /// Completes a wait once `mark` has reached what it needs, and notes that in the request.
    fn reaches(mark: u8) -> impl Fn(&mut Vec<u8>, &mut u8) -> WaitResult<u8> {
        move |seen, needed| {
            if *needed > mark {
                return WaitResult::AllWait;
            }
            seen.push(*needed);
            WaitResult::Over
        }
    }

    #[test]
    fn a_request_is_done_with_the_last_of_its_waits() {
        let mut waiting = Waiting::default();
        waiting.park(client(1), at(30), vec![], vec![(b'a', 8), (b'b', 8), (b'b', 9)]);
        assert!(waiting.happened(b'b', reaches(8)).is_empty());
        assert!(waiting.happened(b'a', reaches(8)).is_empty());
        let done = waiting.happened(b'b', reaches(9));
        assert_eq!(done[0].request, [8, 8, 9]);
        assert_eq!(waiting.deadline(), None);
        waiting.check();
    }

    #[test]
    fn who_came_later_is_not_looked_at_where_the_first_waits() {
        let mut waiting = Waiting::default();
        for needed in [3, 5, 7] {
            waiting.park(client(1), at(30), vec![], vec![(b'a', needed)]);
        }
        let mut looks = 0;
        let done = waiting.happened(b'a', |seen, needed| {
            looks += 1;
            reaches(3)(seen, needed)
        });
        assert_eq!((done.len(), looks), (1, 2));
        waiting.check();
    }

    #[test]
    fn one_thing_may_be_enough_and_another_may_take_its_place() {
        let mut waiting = Waiting::default();
        waiting.park(client(1), at(30), vec![1], vec![(b'a', 0), (b'b', 0)]);
        waiting.park(client(2), at(30), vec![2], vec![(b'a', 0)]);
        let done = waiting.happened(b'a', |request, _| match request[..] {
            [1] => WaitResult::Enough,
            _ => WaitResult::Instead(b'c'),
        });
        assert_eq!(done.len(), 1);
        assert!(waiting.happened(b'b', |_, _| panic!("nobody waits")).is_empty());
        assert_eq!(waiting.happened(b'c', |_, _| WaitResult::Over)[0].request, [2]);
        waiting.check();
    }

    /// A second place on the list would outlive the request.
    #[test]
    fn who_is_sent_to_a_key_that_it_waits_for_already_watches_it_once() {
        let mut waiting = Waiting::default();
        waiting.park(client(1), at(30), vec![1], vec![(b'a', 0), (b'b', 0)]);
        waiting.park(client(2), at(30), vec![2], vec![(b'b', 0)]);
        assert!(waiting.happened(b'a', |_, _| WaitResult::Instead(b'b')).is_empty());
        waiting.check();
        assert_eq!(waiting.happened(b'b', |_, _| WaitResult::Over).len(), 2);
        waiting.check();
    }

    #[test]
    fn a_deadline_or_a_client_that_hangs_up_ends_every_wait() {
        let mut waiting = Waiting::default();
        waiting.park(client(1), at(30), vec![], vec![(b'a', 8), (b'b', 8)]);
        waiting.park(client(2), at(40), vec![], vec![(b'a', 8)]);
        waiting.happened(b'a', reaches(8));
        assert!(waiting.expire(at(29)).is_none());
        let late = waiting.expire(at(30)).expect("it is late");
        assert_eq!((late.request, late.waits), (vec![8], vec![(b'b', 8)]));
        waiting.park(client(2), at(40), vec![], vec![(b'a', 8)]);
        waiting.hang_up(ConnId::inbound(2));
        assert_eq!(waiting.deadline(), None);
        waiting.check();
    }
}
