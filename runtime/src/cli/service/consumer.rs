//! `seedlog consumer`: reads a topic as a member of a group, and gives each record to one caller.
//!
//! It reads ahead only so far. What it has given is committed with the next request: if it dies
//! before, the next incarnation gives it again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::routing::get;
use clap::Args;
use seedlog::client::{Consumer, ConsumerSetup, GroupSetup, SPACE};
use seedlog::config::{ConsumerConfig, OffsetReset};
use seedlog::defect::Defects;
use seedlog::ids::{CallId, Endpoint, LeaderEpoch, Offset, TopicName};
use seedlog::op::{ConsumedRecord, Op, Outcome, Position, Rebalance};
use serde::Deserialize;
use tokio::sync::{mpsc, oneshot};

use super::{Lines, Service, ServiceHost, connection_context, lines, refused};
use crate::address::{endpoint, endpoints};
use crate::cli::error::Error;
use crate::cli::line::Line;
use crate::client::Client;
use crate::entropy::seed;
use crate::metrics::Metrics;
use crate::security::CLIENT_ID;

/// Records that wait for a caller; no more are read meanwhile.
const AHEAD: usize = 1_000;
const FETCH_BYTES: u32 = 8 << 20;
const METADATA_AGE: Duration = Duration::from_secs(2);
/// How often it looks whether a caller has waited for long enough.
const BEAT: Duration = Duration::from_millis(100);
/// Seconds that a caller may wait.
const LONGEST_WAIT: u64 = 30;

#[derive(Args)]
#[command(after_help = "\
    curl '127.0.0.1:9096/records?count=10&wait=5'\n\n\
Each record is given once, as a JSON object on a line. The next request says that it is done: if \
the service is started again before, the record comes again.")]
pub struct ConsumerArgs {
    /// Where to serve /records, /healthz, /readyz and /metrics.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:9096")]
    #[arg(value_parser = endpoint)]
    listen: Endpoint,
    /// Listens where others than this machine reach it: it asks nobody who he is.
    #[arg(long)]
    allow_anyone: bool,
    /// Brokers to ask first: host:port,..
    #[arg(long, default_value = "127.0.0.1:9092", value_parser = endpoints)]
    bootstrap: Arc<[Endpoint]>,
    #[arg(long, default_value = super::TOPIC)]
    topic: String,
    /// Several services of one group share the topic's partitions.
    #[arg(long, default_value = "seedlog")]
    group: String,
    /// Its own name in the group: after a crash it has its partitions back at once
    /// (group.instance.id).
    #[arg(long)]
    instance: Option<String>,
}

/// What a caller may say behind `/records?`.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Wanted {
    count: usize,
    /// Seconds, for the first record.
    wait: u64,
}

impl Default for Wanted {
    fn default() -> Self {
        Wanted { count: AHEAD, wait: 5 }
    }
}

/// Somebody who waits for records.
struct Ask {
    count: usize,
    until: Instant,
    answer: oneshot::Sender<Vec<ConsumedRecord>>,
}

/// The next offset of each partition that is given or committed.
type Offsets = BTreeMap<i32, Offset>;

struct ConsumerService {
    topic: TopicName,
    /// Those that the group has given to this member.
    partitions: BTreeSet<i32>,
    ahead: VecDeque<ConsumedRecord>,
    asks: VecDeque<Ask>,
    /// What callers have got since the last commit.
    given: Offsets,
    poll: CallId,
    count: u64,
}

impl ConsumerService {
    /// Goes on reading, unless enough waits already. The group must hear of it all the same.
    fn poll(&mut self, client: &mut Client) {
        let max_records = AHEAD.saturating_sub(self.ahead.len());
        self.poll = CallId(client.calls);
        client.send(Op::Poll { max_records, timeout: BEAT });
    }

    /// Gives what there is to those who wait, in their order.
    fn give(&mut self) {
        self.asks.retain(|ask| !ask.answer.is_closed());
        while let Some(ask) = self.asks.front() {
            if self.ahead.is_empty() && ask.until > Instant::now() {
                return;
            }
            let count = ask.count.min(self.ahead.len());
            let records: Vec<_> = self.ahead.drain(..count).collect();
            for record in &records {
                self.given.insert(record.partition, record.offset.next());
            }
            let ask = self.asks.pop_front().expect("it was just there");
            let _ = ask.answer.send(records);
        }
    }

    /// Whoever asks is done with what was given before.
    fn commit(&mut self, client: &mut Client) {
        let given = std::mem::take(&mut self.given).into_iter();
        let positions = given.map(|(partition, offset)| Position {
            topic: self.topic.clone(),
            partition,
            offset,
            leader_epoch: LeaderEpoch::NONE,
            metadata: None,
        });
        let positions: Vec<_> = positions.collect();
        if !positions.is_empty() {
            // If it fails, the records come again to whoever has their partition next.
            client.send(Op::Commit(Some(positions)));
        }
    }

    fn rebalanced(&mut self, change: &Rebalance) {
        match change {
            Rebalance::Assigned(partitions, _) => {
                self.partitions.extend(partitions.iter().map(|(_, partition)| partition));
            }
            Rebalance::Revoked(partitions) | Rebalance::Lost(partitions) => {
                for (_, partition) in partitions {
                    self.partitions.remove(partition);
                    self.given.remove(partition);
                    self.ahead.retain(|record| record.partition != *partition);
                }
            }
        }
    }
}

impl Service for ConsumerService {
    type Ask = Ask;

    fn asked(&mut self, ask: Ask, client: &mut Client) {
        self.commit(client);
        self.asks.push_back(ask);
        self.give();
    }

    fn returned(
        &mut self,
        call: CallId,
        outcome: Outcome,
        client: &mut Client,
    ) -> Result<(), String> {
        if call != self.poll {
            return Ok(());
        }
        match outcome {
            Outcome::Polled(records) => {
                self.count += u64::try_from(records.len()).expect("it fits");
                self.ahead.extend(records.iter().cloned());
            }
            Outcome::Rebalanced(change) => self.rebalanced(&change),
            Outcome::Failed(error) | Outcome::Unknown(error) => {
                let unreadable = client.context.unreadable.get();
                let why = unreadable.map_or_else(|| error.to_string(), ToString::to_string);
                return Err(format!("topic {} cannot be read on: {why}", self.topic));
            }
            Outcome::Done | Outcome::Sent { .. } | Outcome::Committed(_) | Outcome::Answered(_) => {
                panic!("a poll gives records")
            }
        }
        self.give();
        self.poll(client);
        Ok(())
    }

    fn hurry(&mut self) {
        let now = Instant::now();
        self.asks.iter_mut().for_each(|ask| ask.until = now);
    }

    fn status(&self) -> (bool, String) {
        let topic = &self.topic;
        if self.partitions.is_empty() {
            return (false, format!("waits for partitions of {topic}"));
        }
        let read = self.partitions.iter().map(|partition| format!("{topic}-{partition}"));
        let read: Vec<String> = read.collect();
        let waiting = self.ahead.len();
        (true, format!("serving, reads [{}], records that wait: {waiting}", read.join(" ")))
    }

    fn metrics(&self) -> Metrics {
        let mut metrics = Metrics::default();
        let name = "kafka_consumer_consumer_fetch_manager_metrics_records_consumed";
        metrics.count(name, "Records that were read", self.count);
        metrics
    }
}

pub async fn consumer(args: ConsumerArgs) -> Result<(), Error> {
    let config = ConsumerConfig {
        auto_offset_reset: OffsetReset::Earliest,
        enable_auto_commit: false,
        fetch_max_bytes: FETCH_BYTES,
        // The topic may be made after this has started.
        metadata_max_age: METADATA_AGE,
        ..ConsumerConfig::default()
    };
    let instance = args.instance.map(Into::into);
    let group = GroupSetup { id: args.group.into(), instance, assignor: None };
    let setup = Arc::new(ConsumerSetup {
        client_id: CLIENT_ID.into(),
        bootstrap: Arc::clone(&args.bootstrap),
        config,
        group: Some(group),
        defects: Defects::NONE,
        space: SPACE,
    });
    let start = move |now, out: &mut _| Consumer::start(&setup, seed(), now, out);
    let mut client = Client::run_in(connection_context(), start);
    let mut service = ConsumerService {
        topic: args.topic.into(),
        partitions: BTreeSet::new(),
        ahead: VecDeque::new(),
        asks: VecDeque::new(),
        given: Offsets::new(),
        poll: CallId(0),
        count: 0,
    };
    client.send(Op::Subscribe(vec![service.topic.clone()]));
    service.poll(&mut client);
    let host = ServiceHost { name: "consumer", listen: args.listen, bootstrap: args.bootstrap };
    host.check_open(args.allow_anyone)?;
    let pages = |asker| Router::new().route("/records", get(records)).with_state(asker);
    Ok(host.run(client, service, pages).await?)
}

async fn records(
    State(asker): State<mpsc::UnboundedSender<Ask>>,
    wanted: Result<Query<Wanted>, QueryRejection>,
) -> Lines {
    let Wanted { count, wait } = match wanted {
        Ok(Query(wanted)) => wanted,
        Err(rejection) => return refused(StatusCode::BAD_REQUEST, &rejection.body_text()),
    };
    if !(1..=AHEAD).contains(&count) || wait > LONGEST_WAIT {
        let why = format!("expected count=1 to {AHEAD} and wait=0 to {LONGEST_WAIT} (seconds)");
        return refused(StatusCode::BAD_REQUEST, &why);
    }
    let (answer, given) = oneshot::channel();
    let until = Instant::now() + Duration::from_secs(wait);
    let _ = asker.send(Ask { count, until, answer });
    let mut text = Vec::new();
    given.await.unwrap_or_default().iter().for_each(|record| Line::write(record, &mut text));
    lines(StatusCode::OK, text)
}
