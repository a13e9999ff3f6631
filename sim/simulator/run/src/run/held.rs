//! Messages that `hold` actions keep back, by the name of the hold.

use std::collections::BTreeMap;

use seedlog_cluster::cluster::Process;
use seedlog_cluster::scenario::script::MessageHold;
use seedlog_world::{self as world, HoldId, ProcessId, World};

use crate::fault::DELAY_PREFIX;

/// The holds of a run by name. One script hold maps to one world hold per pair of sender and
/// receiver.
#[derive(Clone, Debug, Default)]
pub struct HeldMessages(BTreeMap<String, Vec<HoldId>>);

impl HeldMessages {
    /// Holds messages from `from` to `to`. `None` matches any process.
    pub fn hold(
        &mut self,
        hold: &MessageHold,
        from: &[Option<ProcessId>],
        to: &[Option<ProcessId>],
        world: &mut World<Process>,
    ) {
        let install = if hold.name.starts_with(DELAY_PREFIX) { World::delay } else { World::hold };
        for one in from {
            for other in to {
                let id = install(
                    world,
                    world::Hold {
                        api: hold.api,
                        kind: Some(hold.kind),
                        from: *one,
                        to: *other,
                        content: None,
                        skip: hold.nth - 1,
                        limit: if hold.count == 0 { u64::MAX } else { hold.count },
                        in_order: hold.in_order,
                    },
                );
                self.0.entry(hold.name.clone()).or_default().push(id);
            }
        }
    }

    /// Delivers `count` of the held messages. 0 delivers all, and ends the hold.
    pub fn release(&mut self, name: &str, count: u64, world: &mut World<Process>) {
        if count == 0 {
            for hold in self.0.remove(name).unwrap_or_default() {
                world.release(hold);
            }
            return;
        }
        let mut left = count;
        for hold in self.0.get(name).into_iter().flatten() {
            let some = world.held(*hold).min(left);
            world.release_some(*hold, some);
            left -= some;
        }
    }

    pub fn release_all(&mut self, world: &mut World<Process>) {
        for hold in std::mem::take(&mut self.0).into_values().flatten() {
            world.release(hold);
        }
    }

    /// Drops the messages held under a name, and ends the hold.
    pub fn discard(&mut self, name: &str, world: &mut World<Process>) {
        for hold in self.0.remove(name).unwrap_or_default() {
            world.discard(hold);
        }
    }

    /// Returns the number of messages held under a name.
    #[must_use]
    pub fn count(&self, name: &str, world: &World<Process>) -> u64 {
        self.0.get(name).into_iter().flatten().map(|hold| world.held(*hold)).sum()
    }
}
