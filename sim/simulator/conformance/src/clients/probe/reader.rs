//! A random walk of a consumer clone: arbitrary calls, random responses, broken connections and
//! clock advances. The clone must match its model at every step.

use std::sync::Arc;

use seedlog::client::SPACE;
use seedlog::ids::{LeaderEpoch, Offset, TopicName};
use seedlog::machine::{Input, Machine as _};
use seedlog::op::{Op, Position, SeekTo};
use seedlog::time::{Duration, Instant, Timestamp};

use super::ClonedProcess;
use super::responses::Brokers;
use crate::calls::Calls;
use crate::clients::consumer::Consumer;
use crate::clients::context::Partition;
use crate::clients::links::Links;
use crate::clients::{ClientStep, Clients};
use crate::context::{CheckContext, Step};
use crate::liveness::Wakes;

const STEPS: usize = 96;

impl Clients {
    pub(super) fn walk_consumer(
        &self,
        mut clone: ClonedProcess,
        at: &ClientStep<'_>,
        calls: &Calls,
        cx: &mut CheckContext<'_>,
    ) {
        let mut clients = self.clone();
        let mut calls = calls.clone();
        let mut brokers = None;
        let mut wakes = Wakes::default();
        for _ in 0..STEPS {
            let Some(client) = clients.spaces.get(&SPACE) else { return };
            let Some(model) = &client.consumer else { return };
            let brokers = brokers.get_or_insert_with(|| Brokers::new(model, at, &mut clone));
            let was_closed = model.is_closed;
            let input = clone.next(model, &client.known.links, brokers, at);
            let effects = clone.step(input.clone());
            let step = Step::new(at.step.scenario, clone.now, &input, &effects, false);
            let wake = clone.machine.deadline().unwrap_or(Instant::FAR);
            wakes.step(&step, &clone.machine, cx);
            calls.take(&step);
            clients.follow(&ClientStep { step: &step, wake, ..*at }, &calls, cx);
            if was_closed {
                return;
            }
        }
    }
}

impl ClonedProcess {
    fn next(
        &mut self,
        model: &Consumer,
        links: &Links,
        brokers: &Brokers,
        at: &ClientStep<'_>,
    ) -> Input {
        let deadline = self.machine.deadline().unwrap_or(self.now.mono);
        let flights = links.flights();
        let connect = links.connecting().next();
        if model.is_closed {
            return self.calls(model, brokers);
        } else if deadline <= self.now.mono && self.rng.chance(7, 8) {
            return Input::Wake;
        } else if self.rng.chance(1, 48) {
            // Simulate a process pause, so that the next input arrives late.
            let config = at.consumer;
            let pause = self.rng.pick(&[config.heartbeat_interval, config.request_timeout]);
            self.now.mono += pause;
        } else if flights.is_empty() && connect.is_none() || self.rng.chance(1, 8) {
            self.now.mono = self.now.mono.max(deadline);
        }
        if let Some(conn) = connect.filter(|_| self.rng.chance(1, 2)) {
            return if self.rng.chance(7, 8) {
                Input::Opened { conn }
            } else {
                Input::Closed { conn }
            };
        } else if !model.is_polled() && self.rng.chance(1, 3) {
            let timeout = self.rng.pick(&[Duration::ZERO, Duration::from_secs(1)]);
            let max_records = self.rng.pick(&[0, 1, 2, 9]);
            return self.calling(Op::Poll { max_records, timeout });
        } else if self.rng.chance(1, 6) {
            return self.calls(model, brokers);
        } else if flights.is_empty() {
            return Input::Wake;
        }
        let conn = flights[self.rng.index(flights.len())].conn;
        let first = flights.iter().find(|it| it.conn == conn).filter(|_| self.rng.chance(23, 24));
        let response = first.and_then(|it| Some((it, brokers.respond(&it.request, model, self)?)));
        response.map_or(Input::Closed { conn }, |(flight, response)| Input::Response {
            conn,
            correlation: flight.correlation,
            response: Arc::new(response),
        })
    }

    fn calls(&mut self, model: &Consumer, brokers: &Brokers) -> Input {
        let assigned: Vec<&Partition> = model.partitions().collect();
        let (topic, partition) = match assigned.is_empty() || self.rng.chance(1, 8) {
            true => (brokers.topics[0].clone(), 0),
            false => self.rng.pick(&assigned).clone(),
        };
        let op = match self.rng.index(32) {
            0 => Op::Close,
            1 => Op::Flush,
            2 => Op::Poll { max_records: 1, timeout: Duration::ZERO },
            3..5 => Op::Unsubscribe,
            5..8 => Op::Assign(self.partitions(&brokers.topics)),
            8..12 => Op::Subscribe(self.some(&brokers.topics)),
            12 => Op::Pause { topic, partition },
            13..15 => Op::Resume { topic, partition },
            15..20 => {
                let offset = Offset(self.rng.pick(&[-1, 0, 5]));
                let time = SeekTo::Time(Timestamp(1));
                let all = [SeekTo::Earliest, SeekTo::Latest, SeekTo::Offset(offset), time, time];
                Op::Seek { topic, partition, to: self.rng.pick(&all) }
            }
            20..24 => Op::Commit(None),
            24..28 => {
                let leader_epoch =
                    self.rng.pick(&[LeaderEpoch::NONE, LeaderEpoch::NONE, LeaderEpoch(0)]);
                let position = |(topic, partition): &Partition| {
                    let topic = topic.clone();
                    let metadata = Some("note".into());
                    Position {
                        topic,
                        partition: *partition,
                        offset: Offset(3),
                        leader_epoch,
                        metadata,
                    }
                };
                Op::Commit(Some(self.some(&assigned).into_iter().map(position).collect()))
            }
            _ => {
                // A unique partition number distinguishes this call's request from all others.
                let commit =
                    i32::try_from(u64::MAX - self.call.0).expect("a walk makes few calls") + 100;
                let mut partitions = self.partitions(&brokers.topics);
                partitions.push((topic, commit));
                Op::Committed(partitions)
            }
        };
        self.calling(op)
    }

    /// Picks most of the items, in a rotated order and occasionally with a duplicate.
    pub(super) fn some<T: Clone>(&mut self, of: &[T]) -> Vec<T> {
        let mut some: Vec<T> = of.iter().filter(|_| self.rng.chance(2, 3)).cloned().collect();
        let first = self.rng.index(some.len() + 1);
        some.rotate_left(first);
        some.extend(some.first().filter(|_| self.rng.chance(1, 8)).cloned());
        some
    }

    pub(super) fn partitions(&mut self, topics: &[TopicName]) -> Vec<Partition> {
        let all = topics.iter().flat_map(|topic| (0..3).map(|at| (topic.clone(), at)));
        self.some(&all.collect::<Vec<_>>())
    }
}
