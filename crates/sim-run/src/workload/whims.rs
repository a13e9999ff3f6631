//! Calls that an application may make and seldom does. None of them changes what it must get done.

use seedlog::ids::{Offset, TopicName};
use seedlog::op::{Op, SeekTo};
use seedlog::rng::Rng;
use seedlog::time::{Duration, Instant};
use seedlog_sim_cluster::scenario::Scenario;
use seedlog_sim_world::value::Ratio;
use seedlog_sim_world::{ProcessId, Seed};

/// The bytes of a large value at most.
const LARGE: usize = 1_500;

/// The whims of one client's application.
#[derive(Clone, Debug)]
pub struct Whims {
    often: Ratio,
    /// They end with the faults.
    until: Instant,
    rng: Rng,
    /// The call that undoes the last one.
    undo: Option<Op>,
}

/// What a producer's application does beside a send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendWhim {
    Flush,
    /// It closes its client, and opens a new one.
    Close,
    /// The value is padded with so many bytes.
    Large(usize),
}

impl Whims {
    #[must_use]
    pub fn new(scenario: &Scenario, seed: Seed, process: ProcessId) -> Self {
        Whims {
            often: scenario.workload.whims,
            until: Instant::ZERO + scenario.phases.safety,
            rng: seed.stream("whims", u64::from(process.0), 0),
            undo: None,
        }
    }

    fn strikes(&mut self, now: Instant) -> bool {
        self.often != Ratio::NEVER && now < self.until && self.often.draw(&mut self.rng)
    }

    /// The process died, and with it what was to be undone.
    pub fn forget(&mut self) {
        self.undo = None;
    }

    pub fn of_producer(&mut self, now: Instant) -> Option<SendWhim> {
        self.strikes(now).then(|| match self.rng.index(8) {
            0 => SendWhim::Close,
            1..=3 => SendWhim::Flush,
            _ => SendWhim::Large(self.rng.index(LARGE)),
        })
    }

    /// A call of a consumer that reads by itself, while it polls these partitions.
    pub fn of_consumer(&mut self, now: Instant, all: &[(TopicName, i32)]) -> Option<Op> {
        if !self.strikes(now) || self.undo.is_some() {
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

    /// A call of a member before it polls: for a while it wants only one of its topics.
    pub fn of_member(&mut self, now: Instant, topics: &[TopicName]) -> Option<Op> {
        if now >= self.until {
            return self.undo.take();
        }
        if !self.strikes(now) {
            return None;
        }
        self.undo.take().or_else(|| {
            self.undo = Some(Op::Subscribe(topics.to_vec()));
            Some(Op::Subscribe(vec![self.rng.pick(topics)]))
        })
    }
}
