//! The event queue, implemented as a calendar queue.
//!
//! Time is divided into buckets of about 16 µs, called days as in the literature. A ring holds the
//! upcoming days, each as an unsorted list, so a push is an append regardless of the number of
//! nodes. When a day becomes current, one pass builds a small key per event, and the keys are
//! sorted. Messages in flight are therefore read list by list, which is cache friendly. Timers
//! beyond the ring rarely share a day, and wait in a heap.
//!
//! Events are ordered by time, and then by push order, which is the order within a list. When a day
//! enters the ring, its events move there from the heap before any other event can be pushed.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;

/// A day is 2^14 ns: about sixteen microseconds.
const SHIFT: u32 = 14;
const DAY: u64 = 1 << SHIFT;
/// The number of days in the ring, one per bit of a `u128`. They span about two milliseconds, which
/// is longer than most messages and flushes take.
const DAYS: u64 = 128;

type List<T> = Vec<Entry<T>>;

#[derive(Clone, Debug)]
struct Entry<T> {
    at: u64,
    item: T,
}

#[derive(Clone, Debug)]
pub(super) struct Queue<T> {
    /// The time of the last popped event. Nothing earlier can be pushed.
    last: u64,
    len: usize,
    /// The day of `last`.
    day: u64,
    today: List<T>,
    /// The keys of today's remaining events, in reverse order. See [`key`].
    order: Vec<u64>,
    /// The following days, indexed modulo [`DAYS`]. `occupied` has a bit for each day with events.
    ring: Vec<List<T>>,
    occupied: u128,
    far: Overflow<T>,
    /// Empty lists of past days, kept for reuse.
    spare: Vec<List<T>>,
}

/// The events beyond the ring. They stay in their slots, and only their keys move in the heap.
#[derive(Clone, Debug)]
struct Overflow<T> {
    keys: BinaryHeap<FarKey>,
    slots: Vec<Option<T>>,
    free: Vec<usize>,
    pushes: u64,
}

/// The time, push number and slot of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FarKey {
    at: u64,
    push: u64,
    slot: usize,
}

/// The earliest key is the greatest. It compares one 128-bit number, because a branch per field
/// would often be mispredicted.
impl Ord for FarKey {
    fn cmp(&self, other: &Self) -> Ordering {
        let number = |key: &FarKey| (u128::from(key.at) << 64) | u128::from(key.push);
        number(other).cmp(&number(self))
    }
}

impl PartialOrd for FarKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> Overflow<T> {
    fn push(&mut self, at: u64, item: T) {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(item);
        self.pushes += 1;
        self.keys.push(FarKey { at, push: self.pushes, slot });
    }

    fn next_at(&self) -> Option<u64> {
        self.keys.peek().map(|key| key.at)
    }

    /// Pops the earliest event if its day is before `day`.
    fn pop_before(&mut self, day: u64) -> Option<Entry<T>> {
        self.next_at().filter(|at| at >> SHIFT < day)?;
        let FarKey { at, slot, .. } = self.keys.pop()?;
        self.free.push(slot);
        Some(Entry { at, item: self.slots[slot].take().expect("every key has an event") })
    }
}

/// Returns the index of a day in the ring.
fn slot(day: u64) -> usize {
    usize::try_from(day % DAYS).expect("a small number fits")
}

/// Packs the time of day and the index in the day's list, so that keys sort in event order.
fn key(at: u64, slot: usize) -> u64 {
    let slot = u32::try_from(slot).expect("fewer than 2^32 events a day");
    ((at % DAY) << 32) | u64::from(slot)
}

fn index_in_day(key: u64) -> usize {
    usize::try_from(key % (1 << 32)).expect("32 bits fit")
}

impl<T> Queue<T> {
    pub(super) fn new() -> Self {
        Queue {
            last: 0,
            len: 0,
            day: 0,
            today: Vec::new(),
            order: Vec::new(),
            ring: (0..DAYS).map(|_| Vec::new()).collect(),
            occupied: 0,
            far: Overflow {
                keys: BinaryHeap::new(),
                slots: Vec::new(),
                free: Vec::new(),
                pushes: 0,
            },
            spare: Vec::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Pushes an event.
    ///
    /// # Panics
    /// If `at` is before the last popped event.
    pub(super) fn push(&mut self, at: u64, item: T) {
        self.push_with(at, || item);
    }

    /// Pushes an event that `make` builds directly in the list. Building it elsewhere and copying
    /// it immediately would stall the CPU until all its fields are written.
    ///
    /// # Panics
    /// If `at` is before the last popped event.
    #[inline(always)]
    pub(super) fn push_with(&mut self, at: u64, make: impl FnOnce() -> T) {
        assert!(at >= self.last, "cannot schedule an event in the past");
        self.len += 1;
        let day = at >> SHIFT;
        let list = match day - self.day {
            0 => {
                self.insert_key(at);
                &mut self.today
            }
            1..DAYS => self.list_of(day),
            DAYS.. => return self.far.push(at, make()),
        };
        list.extend(std::iter::once_with(|| Entry { at, item: make() }));
    }

    /// Returns the list of a day in the ring, and marks the day as occupied.
    #[inline(always)]
    fn list_of(&mut self, day: u64) -> &mut List<T> {
        let list = &mut self.ring[slot(day)];
        if list.is_empty() {
            self.occupied |= 1 << slot(day);
            *list = self.spare.pop().unwrap_or_default();
        }
        list
    }

    /// Inserts the key of an event that is about to be pushed to today's list.
    fn insert_key(&mut self, at: u64) {
        if self.order.is_empty() {
            self.today.clear();
        }
        let key = key(at, self.today.len());
        let behind = self.order.partition_point(|other| *other > key);
        self.order.insert(behind, key);
    }

    /// Pops the earliest event, unless it is later than `end`. Ties go to the first pushed. The
    /// caller must move the event out of the returned slot.
    #[inline(always)]
    pub(super) fn pop_until(&mut self, end: u64) -> Option<(u64, &mut T)> {
        if self.order.is_empty() && !self.advance(end) {
            return None;
        }
        let (at, slot) = self.first()?;
        if at > end {
            return None;
        }
        self.order.pop();
        self.last = at;
        self.len -= 1;
        Some((at, &mut self.today[slot].item))
    }

    /// Returns the remaining events that have the same time as the last popped one.
    pub(super) fn remaining_now(&self) -> impl Iterator<Item = &T> {
        let entries = self.order.iter().rev().map(|key| &self.today[index_in_day(*key)]);
        entries.take_while(|entry| entry.at == self.last).map(|entry| &entry.item)
    }

    /// Returns the time and list index of today's next event.
    fn first(&self) -> Option<(u64, usize)> {
        let key = self.order.last()?;
        Some(((self.day << SHIFT) + (key >> 32), index_in_day(*key)))
    }

    /// Advances to the next day with events. Returns false if no event is due by `end`.
    fn advance(&mut self, end: u64) -> bool {
        let Some(next) = self.next_day().filter(|day| self.begins_by(*day, end)) else {
            return false;
        };
        while let Some(entry) = self.far.pop_before(next + DAYS) {
            self.list_of(entry.at >> SHIFT).push(entry);
        }
        self.day = next;
        self.occupied &= !(1 << slot(next));
        let list = std::mem::take(&mut self.ring[slot(next)]);
        let mut over = std::mem::replace(&mut self.today, list);
        over.clear();
        self.spare.push(over);
        if let [only] = &self.today[..] {
            self.order.push(key(only.at, 0));
        } else {
            let entries = self.today.iter().enumerate();
            self.order.extend(entries.map(|(slot, entry)| key(entry.at, slot)));
            self.order.sort_unstable_by_key(|key| Reverse(*key));
        }
        true
    }

    /// Returns the first day after the current one that has events.
    fn next_day(&self) -> Option<u64> {
        if self.occupied == 0 {
            return self.far.next_at().map(|at| at >> SHIFT);
        }
        let tomorrow = self.day + 1;
        let rotation = u32::try_from(tomorrow % DAYS).expect("a small number fits");
        Some(tomorrow + u64::from(self.occupied.rotate_right(rotation).trailing_zeros()))
    }

    /// Returns whether the first event of `day` is due by `end`.
    fn begins_by(&self, day: u64, end: u64) -> bool {
        day < end >> SHIFT || (day == end >> SHIFT && self.first_of(day) <= end)
    }

    /// Returns the time of the first event of `day`, which must be the next day with events.
    fn first_of(&self, day: u64) -> u64 {
        let near = self.ring[slot(day)].iter().map(|entry| entry.at).min();
        near.or_else(|| self.far.next_at()).expect("the day has events")
    }

    /// Returns the time of the earliest event.
    pub(super) fn next_at(&self) -> Option<u64> {
        match self.first() {
            Some((at, _)) => Some(at),
            None => self.next_day().map(|day| self.first_of(day)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn pop<T: Default>(queue: &mut Queue<T>, end: u64) -> Option<(u64, T)> {
        queue.pop_until(end).map(|(at, item)| (at, std::mem::take(item)))
    }

    proptest! {
        #[test]
        fn it_pops_by_time_and_then_by_push_order(
            steps in prop::collection::vec((0_u64..3_000_000_000, 0_u32..40, any::<bool>()), 1..400)
        ) {
            let mut queue = Queue::new();
            let mut model: Vec<(u64, usize)> = Vec::new();
            let mut now = 0;
            for (number, (delay, shift, pops)) in steps.into_iter().enumerate() {
                let at = now + (delay >> shift);
                queue.push(at, number);
                model.push((at, number));
                if pops {
                    let first = *model.iter().min().expect("just pushed");
                    model.retain(|entry| *entry != first);
                    prop_assert_eq!(queue.next_at(), Some(first.0));
                    if first.0 > 0 {
                        prop_assert_eq!(pop(&mut queue, first.0 - 1), None);
                    }
                    prop_assert_eq!(queue.next_at(), Some(first.0));
                    prop_assert_eq!(pop(&mut queue, u64::MAX), Some(first));
                    now = first.0;
                }
                prop_assert_eq!(queue.len(), model.len());
            }
            model.sort();
            for entry in model {
                prop_assert_eq!(pop(&mut queue, u64::MAX), Some(entry));
            }
            prop_assert_eq!(pop(&mut queue, u64::MAX), None);
        }
    }

    #[test]
    fn the_far_future_and_the_present_are_in_range() {
        let mut queue = Queue::new();
        queue.push(u64::MAX, "far");
        queue.push(0, "now");
        assert_eq!(pop(&mut queue, u64::MAX), Some((0, "now")));
        assert_eq!(pop(&mut queue, u64::MAX), Some((u64::MAX, "far")));
    }

    #[test]
    fn push_order_survives_the_move_from_the_heap() {
        let mut queue = Queue::new();
        let at = 10 * DAYS * DAY;
        queue.push(at, "early");
        queue.push(at - 1, "before");
        assert_eq!(pop(&mut queue, u64::MAX), Some((at - 1, "before")));
        queue.push(at, "late");
        queue.push(at - 1, "at once");
        assert_eq!(pop(&mut queue, at - 1), Some((at - 1, "at once")));
        assert_eq!(pop(&mut queue, u64::MAX), Some((at, "early")));
        assert_eq!(pop(&mut queue, u64::MAX), Some((at, "late")));
    }
}
