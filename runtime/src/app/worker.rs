//! One member of a service's consumer group, and its metrics.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use prometheus_client::metrics::histogram::Histogram;
use seedlog::client::app::{App, AppSetup, Context, Processor};
use seedlog::event::{ApplicationNote, Counters, Event, MalformedNote};
use seedlog::ids::{Offset, TopicName};
use seedlog::machine::{Effect, Effects, Input, Machine};
use seedlog::message::store::{StoreRequest, StoreResponse};
use seedlog::op::ConsumedRecord;
use seedlog::time::{Instant, Now};

use super::topics::EndOffsets;
use crate::log::warn;
use crate::metrics::Metrics;
use crate::status::Status;

/// One in this many records is timed.
const SAMPLE_INTERVAL: i64 = 16;

/// The start times of the sampled records that are in progress.
type StartTimes = Arc<Mutex<BTreeMap<(TopicName, i32, Offset), Instant>>>;

/// Wraps the user's processor to record start times.
#[derive(Clone)]
struct TimedProcessor<P> {
    processor: P,
    started: StartTimes,
}

impl<P: Processor> Processor for TimedProcessor<P> {
    fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
        if record.offset.0 % SAMPLE_INTERVAL == 0 {
            let record = (record.topic.clone(), record.partition, record.offset);
            let mut started = self.started.lock().expect("the lock should not be poisoned");
            started.entry(record).or_insert(context.now().mono);
        }
        self.processor.process(record, context);
    }

    fn answered(
        &mut self,
        record: &ConsumedRecord,
        request: &StoreRequest,
        response: &StoreResponse,
        context: &mut Context<'_>,
    ) {
        self.processor.answered(record, request, response, context);
    }

    fn assigned(&mut self, partitions: &[(TopicName, i32)]) {
        self.processor.assigned(partitions);
    }

    fn revoked(&mut self, partitions: &[(TopicName, i32)]) {
        self.started.lock().expect("the lock should not be poisoned").retain(
            |(topic, partition, _), _| {
                !partitions.iter().any(|(of, number)| (of, number) == (topic, partition))
            },
        );
        self.processor.revoked(partitions);
    }

    fn closing(&mut self) {
        self.processor.closing();
    }

    fn check(&self) {
        self.processor.check();
    }
}

/// The application state machine that the simulator also runs, with counters added.
#[derive(Clone)]
pub struct Worker<P> {
    app: App<TimedProcessor<P>>,
    started: StartTimes,
    counters: Counters,
    malformed: u64,
    times: Histogram,
    ends: EndOffsets,
}

impl<P: Processor> Worker<P> {
    pub fn start(
        setup: &Arc<AppSetup>,
        processor: P,
        seed: [u8; 32],
        times: Histogram,
        ends: EndOffsets,
        now: Now,
        out: &mut Effects,
    ) -> Self {
        let started = StartTimes::default();
        let timed = TimedProcessor { processor, started: Arc::clone(&started) };
        let app = App::start(setup, timed, seed, now, out);
        Worker { app, started, counters: Counters::default(), malformed: 0, times, ends }
    }

    fn count(&mut self, now: Instant, note: &ApplicationNote) {
        if let ApplicationNote::Counters { counters, .. } = note {
            self.counters.add(counters);
        } else if let ApplicationNote::Processed { topic, partition, offset, .. } = note
            && offset.0 % SAMPLE_INTERVAL == 0
        {
            let record = (topic.clone(), *partition, *offset);
            let started =
                self.started.lock().expect("the lock should not be poisoned").remove(&record);
            if let Some(started) = started {
                self.times.observe(now.since(started).as_secs_f64());
            }
        } else if let ApplicationNote::Malformed(note) = note {
            self.malformed += 1;
            if self.malformed == 1 {
                let MalformedNote { topic, partition, offset, format, reason, .. } = note;
                warn(format_args!(
                    "{topic}-{partition} offset {offset} is not valid {format}: {reason}; \
                     further malformed records are only counted, in service_records_malformed"
                ));
            }
        }
    }

    /// Returns the lag of each assigned partition.
    fn lags(&self) -> impl Iterator<Item = (&TopicName, i32, u64)> {
        self.app.places().map(|(topic, partition, done, end)| {
            let end = self.ends.of(topic, partition).map_or(end, |now| now.max(end));
            let lag = (end - done).max(0);
            (topic, partition, u64::try_from(lag).expect("a lag is not negative"))
        })
    }

    /// Returns whether this member has joined its group, and its status line.
    pub fn status(&self) -> Status {
        if !self.app.is_member() {
            return Status::not_ready("waits for a place in its group");
        }
        let lags: Vec<u64> = self.lags().map(|(_, _, lag)| lag).collect();
        let count = lags.len();
        let behind = lags.iter().sum::<u64>();
        Status::ready(format!("reads {count} partitions, {behind} records behind"))
    }

    pub fn metrics(&self) -> Metrics {
        let Counters { published, received, processed, failed, retried, dead_lettered, .. } =
            self.counters;
        let mut metrics = Metrics::default();
        for (name, help, value) in [
            ("service_records_published", "Records produced and acknowledged", published),
            ("service_records_received", "Records consumed", received),
            ("service_records_processed", "Records fully processed", processed),
            ("service_records_failed", "Failed processing attempts", failed),
            ("service_records_retried", "Records scheduled for a retry", retried),
            ("service_records_dead_lettered", "Records sent to a dead-letter topic", dead_lettered),
            ("service_records_malformed", "Records that could not be decoded", self.malformed),
        ] {
            metrics.count(name, help, value);
        }
        let lags = self.lags().map(|(topic, partition, lag)| ((topic.to_string(), partition), lag));
        metrics.of_partitions("service_records_lag", "Records not yet processed", lags);
        metrics
    }
}

impl<P: Processor> Machine for Worker<P> {
    fn step(&mut self, now: Now, input: Input, out: &mut Effects) {
        let before = out.len();
        self.app.step(now, input, out);
        for effect in &out.as_slice()[before..] {
            if let Effect::Note(Event::Application(note)) = effect {
                self.count(now.mono, note);
            }
        }
    }

    fn deadline(&self) -> Option<Instant> {
        self.app.deadline()
    }
}
