//! Parks requests, and lets them continue one at a time in an order that a seed decides.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::{Mutex, mpsc};

use crate::process::lock;

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

struct Parked {
    /// The lowest continues first.
    rank: u64,
    release: mpsc::Sender<()>,
}

#[derive(Default)]
struct State {
    parked: Vec<Parked>,
    /// How often each key has been parked, by its hash. Each repeat has a new rank, so that retries
    /// cannot starve another request.
    repeats: BTreeMap<u64, u64>,
    is_closed: bool,
}

pub struct Order {
    seed: u64,
    state: Mutex<State>,
}

impl Order {
    pub fn new(seed: u64) -> Order {
        Order { seed, state: Mutex::default() }
    }

    /// Adds a request, whose rank depends on its key and not on when it arrives. The result gets a
    /// message when the request may continue, or is disconnected when the trial ends.
    pub fn park(&self, key: impl Hash) -> mpsc::Receiver<()> {
        let key = hash(key);
        let mut state = lock(&self.state);
        let repeats = state.repeats.entry(key).or_default();
        *repeats += 1;
        let rank = hash([self.seed, key, *repeats]);
        let (release, released) = mpsc::channel();
        if !state.is_closed {
            state.parked.push(Parked { rank, release });
        }
        released
    }

    pub fn has_parked(&self) -> bool {
        !lock(&self.state).parked.is_empty()
    }

    /// Lets one request continue, and returns whether there was any.
    pub fn release_next(&self) -> bool {
        let parked = &mut lock(&self.state).parked;
        let next = (0..parked.len()).min_by_key(|index| parked[*index].rank);
        next.is_some_and(|index| parked.remove(index).release.send(()).is_ok())
    }

    pub fn close(&self) {
        *lock(&self.state) = State { is_closed: true, ..State::default() };
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn released(seed: u64, keys: &str) -> String {
        let order = Order::new(seed);
        let parked: BTreeMap<_, _> = keys.chars().map(|key| (key, order.park(key))).collect();
        let mut released = String::new();
        while order.release_next() {
            released.extend(keys.chars().filter(|key| parked[key].try_recv().is_ok()));
        }
        released
    }

    #[test]
    fn the_seed_decides_the_order_and_the_arrival_does_not() {
        assert!((0..50).all(|seed| released(seed, "abc") == released(seed, "cba")));
        assert_eq!((0..50).map(|seed| released(seed, "abc")).collect::<BTreeSet<_>>().len(), 6);
    }

    #[test]
    fn no_request_waits_after_the_end() {
        let order = Order::new(1);
        let earlier = order.park(1);
        order.close();
        assert!(earlier.recv().is_err() && order.park(2).recv().is_err());
    }
}
