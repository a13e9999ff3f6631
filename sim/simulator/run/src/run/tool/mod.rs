//! The `tool N` action: a valid or invalid request of the kind that admin tools send. `N` seeds the
//! choice. It reads anything, but modifies only its own topics and group.

mod coordinators;
mod records;
mod topics;

use seedlog::message::Request;
use seedlog::rng::Rng;
use seedlog_cluster::cluster::View;
use seedlog_world::Seed;

const TOPICS: [&str; 2] = ["tool.a", "tool.b"];

struct Tool<'a> {
    view: View<'a>,
    rng: Rng,
}

pub fn request(number: u64, view: View<'_>) -> Request {
    let mut tool = Tool { view, rng: Seed(number).stream("tool", 0, 0) };
    match tool.rng.below(12) {
        0 | 1 => tool.create(),
        2..=4 => tool.change(),
        5 => tool.cluster_request(),
        6 | 7 => tool.offsets(),
        8 => tool.look_up(),
        9 | 10 => tool.produce(),
        _ => tool.describe(),
    }
}

impl Tool<'_> {
    /// Picks a value from `valid`, or one time in eight from `invalid`.
    fn or_invalid<T: Clone>(&mut self, valid: &[T], invalid: &[T]) -> T {
        let is_invalid = self.rng.chance(1, 8);
        self.rng.pick(if is_invalid { invalid } else { valid })
    }
}
