//! The event queue: a calendar.
//!
//! Time is cut into days of some microseconds. A ring holds the days to come, each as the plain
//! list of its events: to push is to append to a list, whatever the number of nodes. When a day
//! comes, one pass over its list makes a small key of each event, the keys are sorted, and then
//! read off. So the many messages that are in flight are fetched list by list, as they were
//! written, and not one by one from all over the memory. Timers beyond the ring seldom share a day,
//! and wait in a heap.
//!
//! Order is by time and then by the order of pushes, which is the order within a list: when a day
//! enters the ring, its events move there from the heap before another one can be pushed.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;

/// A day is 2^14 ns: about sixteen microseconds.
const SHIFT: u32 = 14;
const DAY: u64 = 1 << SHIFT;
/// Days in the ring, one bit of a `u128` each: about two milliseconds, more than most messages and
/// flushes take.
const DAYS: u64 = 128;

type List<T> = Vec<Entry<T>>;

#[derive(Clone, Debug)]
struct Entry<T> {
    at: u64,
    item: T,
}

#[derive(Clone, Debug)]
pub(super) struct Queue<T> {
    /// The time popped last: nothing earlier may be pushed.
    last: u64,
    len: usize,
    /// The day of `last`.
    day: u64,
    today: List<T>,
    /// What is left of today, backwards: see [`key`].
    order: Vec<u64>,
    /// The days after it, by their number modulo [`DAYS`], and a bit for each that has events.
    ring: Vec<List<T>>,
    occupied: u128,
    far: Far<T>,
    /// Empty lists of days that are over.
    spare: Vec<List<T>>,
}

/// The events beyond the ring. They stay in their places while their keys move in the heap.
#[derive(Clone, Debug)]
struct Far<T> {
    keys: BinaryHeap<FarKey>,
    places: Vec<Option<T>>,
    free: Vec<usize>,
    pushes: u64,
}

/// Of an event: its time, the number of its push, and its place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FarKey {
    at: u64,
    push: u64,
    place: usize,
}

/// The earliest is the greatest. One number is compared, since a branch for each part would often
/// be guessed wrong.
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

impl<T> Far<T> {
    fn push(&mut self, at: u64, item: T) {
        let place = self.free.pop().unwrap_or_else(|| {
            self.places.push(None);
            self.places.len() - 1
        });
        self.places[place] = Some(item);
        self.pushes += 1;
        self.keys.push(FarKey { at, push: self.pushes, place });
    }

    fn next_at(&self) -> Option<u64> {
        self.keys.peek().map(|key| key.at)
    }

    /// The earliest event, if its day is before that one.
    fn pop_before(&mut self, day: u64) -> Option<Entry<T>> {
        self.next_at().filter(|at| at >> SHIFT < day)?;
        let FarKey { at, place, .. } = self.keys.pop()?;
        self.free.push(place);
        Some(Entry { at, item: self.places[place].take().expect("a key has its event") })
    }
}

/// The place of a day in the ring.
fn place(day: u64) -> usize {
    usize::try_from(day % DAYS).expect("a small number fits")
}

/// A time of day and a place in the day's list: keys sort as events do.
fn key(at: u64, place: usize) -> u64 {
    let place = u32::try_from(place).expect("fewer than 2^32 events a day");
    ((at % DAY) << 32) | u64::from(place)
}

fn place_in_day(key: u64) -> usize {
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
            far: Far { keys: BinaryHeap::new(), places: Vec::new(), free: Vec::new(), pushes: 0 },
            spare: Vec::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// # Panics
    /// If `at` is before the time popped last.
    pub(super) fn push(&mut self, at: u64, item: T) {
        self.push_with(at, || item);
    }

    /// Pushes an event that `make` builds right in the list. To build it elsewhere and copy it at
    /// once would stall the processor until all its parts are written.
    ///
    /// # Panics
    /// If `at` is before the time popped last.
    #[inline(always)]
    pub(super) fn push_with(&mut self, at: u64, make: impl FnOnce() -> T) {
        assert!(at >= self.last, "time does not go back");
        self.len += 1;
        let day = at >> SHIFT;
        let list = match day - self.day {
            0 => {
                self.expect_today(at);
                &mut self.today
            }
            1..DAYS => self.list_of(day),
            DAYS.. => return self.far.push(at, make()),
        };
        list.extend(std::iter::once_with(|| Entry { at, item: make() }));
    }

    /// The list of a day in the ring, for an event that is about to be pushed.
    #[inline(always)]
    fn list_of(&mut self, day: u64) -> &mut List<T> {
        let list = &mut self.ring[place(day)];
        if list.is_empty() {
            self.occupied |= 1 << place(day);
            *list = self.spare.pop().unwrap_or_default();
        }
        list
    }

    /// Makes room in the order of today for an event that is about to be pushed.
    fn expect_today(&mut self, at: u64) {
        if self.order.is_empty() {
            self.today.clear();
        }
        let key = key(at, self.today.len());
        let behind = self.order.partition_point(|other| *other > key);
        self.order.insert(behind, key);
    }

    /// The earliest event, the one pushed first if there are several; none that is later than
    /// `end`. The caller takes it out of its place.
    #[inline(always)]
    pub(super) fn pop_until(&mut self, end: u64) -> Option<(u64, &mut T)> {
        if self.order.is_empty() && !self.turn(end) {
            return None;
        }
        let (at, place) = self.first()?;
        if at > end {
            return None;
        }
        self.order.pop();
        self.last = at;
        self.len -= 1;
        Some((at, &mut self.today[place].item))
    }

    /// The events that are left of the time popped last.
    pub(super) fn left_now(&self) -> impl Iterator<Item = &T> {
        let entries = self.order.iter().rev().map(|key| &self.today[place_in_day(*key)]);
        entries.take_while(|entry| entry.at == self.last).map(|entry| &entry.item)
    }

    /// The next event of today: its time, and its place in the list.
    fn first(&self) -> Option<(u64, usize)> {
        let key = self.order.last()?;
        Some(((self.day << SHIFT) + (key >> 32), place_in_day(*key)))
    }

    /// Goes on to the next day that has events; false if there is none by `end`.
    fn turn(&mut self, end: u64) -> bool {
        let Some(next) = self.next_day().filter(|day| self.begins_by(*day, end)) else {
            return false;
        };
        while let Some(entry) = self.far.pop_before(next + DAYS) {
            self.list_of(entry.at >> SHIFT).push(entry);
        }
        self.day = next;
        self.occupied &= !(1 << place(next));
        let list = std::mem::take(&mut self.ring[place(next)]);
        let mut over = std::mem::replace(&mut self.today, list);
        over.clear();
        self.spare.push(over);
        if let [only] = &self.today[..] {
            self.order.push(key(only.at, 0));
        } else {
            let entries = self.today.iter().enumerate();
            self.order.extend(entries.map(|(place, entry)| key(entry.at, place)));
            self.order.sort_unstable_by_key(|key| Reverse(*key));
        }
        true
    }

    /// The first day after the current one that has events.
    fn next_day(&self) -> Option<u64> {
        if self.occupied == 0 {
            return self.far.next_at().map(|at| at >> SHIFT);
        }
        let tomorrow = self.day + 1;
        let turned = u32::try_from(tomorrow % DAYS).expect("a small number fits");
        Some(tomorrow + u64::from(self.occupied.rotate_right(turned).trailing_zeros()))
    }

    /// Whether the first event of that day is due by `end`.
    fn begins_by(&self, day: u64, end: u64) -> bool {
        day < end >> SHIFT || (day == end >> SHIFT && self.first_of(day) <= end)
    }

    /// The time of the first event of the next day that has some.
    fn first_of(&self, day: u64) -> u64 {
        let near = self.ring[place(day)].iter().map(|entry| entry.at).min();
        near.or_else(|| self.far.next_at()).expect("the day has events")
    }

    /// The time of the earliest event.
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
    fn what_was_far_comes_before_what_was_pushed_later_for_the_same_time() {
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
