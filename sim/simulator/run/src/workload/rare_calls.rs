//! Rare but valid client calls (`workload.rare-calls`). None of them changes the progress that a
//! client must make.

use seedlog::ids::{Offset, TopicName};
use seedlog::op::{Op, SeekTo};
use seedlog::rng::Rng;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::scenario::Scenario;
use seedlog_world::value::Ratio;
use seedlog_world::{ProcessId, Seed};

/// The maximum padding of a large value, in bytes.
const LARGE: usize = 1_500;

/// Generates the rare calls of one client.
#[derive(Clone, Debug)]
pub struct RareCalls {
    ratio: Ratio,
    /// Rare calls stop when the faults stop.
    until: Instant,
    rng: Rng,
    /// The call that undoes the last one.
    undo: Option<Op>,
}

/// A rare call or variation that accompanies a send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RareSend {
    Flush,
    /// The application closes its client and creates a new one.
    Close,
    /// The value is padded with this many bytes.
    Large(usize),
}

impl RareCalls {
    #[must_use]
    pub fn new(scenario: &Scenario, seed: Seed, process: ProcessId) -> Self {
        RareCalls {
            ratio: scenario.workload.rare_calls,
            until: Instant::ZERO + scenario.phases.safety,
            rng: seed.stream("whims", u64::from(process.0), 0),
            undo: None,
        }
    }

    fn is_ready(&mut self, now: Instant) -> bool {
        self.ratio != Ratio::NEVER && now < self.until && self.ratio.draw(&mut self.rng)
    }

    /// Drops the pending undo call, because the client was reset.
    pub fn forget(&mut self) {
        self.undo = None;
    }

    pub fn of_producer(&mut self, now: Instant) -> Option<RareSend> {
        self.is_ready(now).then(|| match self.rng.index(8) {
            0 => RareSend::Close,
            1..=3 => RareSend::Flush,
            _ => RareSend::Large(self.rng.index(LARGE)),
        })
    }

    /// Returns an optional extra call for a consumer without a group that polls these partitions.
    pub fn of_consumer(&mut self, now: Instant, all: &[(TopicName, i32)]) -> Option<Op> {
        if !self.is_ready(now) || self.undo.is_some() {
            return self.undo.take();
        }
        let (topic, partition) = self.rng.pick(all);
        Some(match self.rng.index(6) {
            0 => Op::Seek { topic, partition, to: SeekTo::Offset(Offset(-2)) },
            1 => Op::Poll { max_records: 0, timeout: Duration::ZERO },
            2 => Op::Assign(all.to_vec()),
            _ => {
                self.undo = Some(Op::Resume { topic: topic.clone(), partition });
                Op::Pause { topic, partition }
            }
        })
    }

    /// Returns an optional extra call before a member's poll: it temporarily subscribes to only one
    /// of its topics.
    pub fn of_member(&mut self, now: Instant, topics: &[TopicName]) -> Option<Op> {
        if now >= self.until {
            return self.undo.take();
        }
        if !self.is_ready(now) {
            return None;
        }
        self.undo.take().or_else(|| {
            self.undo = Some(Op::Subscribe(topics.to_vec()));
            Some(Op::Subscribe(vec![self.rng.pick(topics)]))
        })
    }
}
