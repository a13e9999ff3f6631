//! Schedules the automatic sends of producers and feeds.

use seedlog_cluster::cluster::{Process, Timer};
use seedlog_cluster::scenario::WorkloadSettings;
use seedlog_world::World;

use super::{Due, Workload};

impl Workload {
    /// Starts or stops the automatic sends. In a replay the timers still run, but only to finish
    /// work that has begun, because all new sends come from the recording.
    pub fn set_sending(&mut self, on: bool, is_replay: bool, world: &mut World<Process>) {
        let begins = on && !self.sending;
        self.sending = on;
        self.is_replay = is_replay;
        if begins {
            (0..self.producers.len()).for_each(|producer| self.wait_to_send(producer, world));
            (0..self.feeders.len()).for_each(|feed| self.wait_to_feed(feed, world));
        }
    }

    /// Returns whether producers and feeds may start new work by themselves.
    pub(crate) fn wants_new(&self) -> bool {
        self.sending && !self.is_replay
    }

    pub fn wait_to_send(&mut self, producer: usize, world: &mut World<Process>) {
        let at = world.now() + self.producers[producer].pause();
        Timer::Send(producer).set(world, at);
    }

    pub fn wait_to_feed(&mut self, feed: usize, world: &mut World<Process>) {
        let at = world.now() + self.feeders[feed].pause();
        Timer::Feed(feed).set(world, at);
    }

    /// Returns what a producer does when its timer fires, or `None` if it has finished sending.
    pub fn due(
        &mut self,
        producer: usize,
        settings: &WorkloadSettings,
        world: &World<Process>,
    ) -> Option<Due> {
        let wants_new = self.wants_new();
        let client = &mut self.producers[producer];
        let has_more = settings.records == 0 || client.totals.sent < settings.records;
        let is_sending = self.sending && has_more;
        if !is_sending && !client.is_busy() {
            return None;
        }
        let is_free = client.pending() < settings.pending
            && world.is_up(client.process)
            && !client.is_stopping();
        let may_act = is_free && (wants_new || client.is_busy());
        Some(if may_act { client.due(wants_new && has_more) } else { Due::Nothing })
    }
}
