//! `seedlog consumer`: consumes a topic in a group and delivers each record to one HTTP client.
//!
//! The prefetch buffer is bounded. Delivered records are committed when the next request arrives.
//! If the service dies before that, it delivers them again after the restart.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::routing::get;
use clap::Args;
use seedlog::client::GroupSetup;
use seedlog::config::{ConsumerConfig, OffsetReset};
use seedlog::ids::{CallId, Endpoint, LeaderEpoch, Offset, TopicName};
use seedlog::op::{ConsumedRecord, Op, Outcome, Position, Rebalance};
use serde::Deserialize;
use tokio::sync::{mpsc, oneshot};

use super::{Lines, Service, ServiceHost, error_response, lines};
use crate::address::{endpoint, endpoints};
use crate::cli::error::{CommandError, Error};
use crate::cli::line::Line;
use crate::client::Client;
use crate::metrics::Metrics;
use crate::socket::ConnectionContext;
use crate::status::Status;

/// Maximum number of buffered records.
const MAX_BUFFERED: usize = 1_000;
const FETCH_BYTES: u32 = 8 << 20;
const METADATA_AGE: Duration = Duration::from_secs(2);
/// The poll timeout, which is also how often long polls are checked for expiry.
const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// Maximum value of the `wait` parameter, in seconds.
const MAX_WAIT_SECONDS: u64 = 30;

const HELP: &str = "\
Example:
  curl '127.0.0.1:9096/records?count=10&wait=5'

The response has up to `count` records, one JSON object per line. The request waits up to `wait`
seconds for the first record. The next request commits these records. If the service restarts
before that, they are delivered again.";

#[derive(Args)]
#[command(after_help = HELP)]
pub struct ConsumerArgs {
    /// Address on which to serve /records, /healthz, /readyz and /metrics.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:9096")]
    #[arg(value_parser = endpoint)]
    listen: Endpoint,
    /// Allow a non-loopback listen address, although the service does not authenticate clients.
    #[arg(long)]
    allow_unauthenticated: bool,
    /// Bootstrap brokers, as a comma-separated list of HOST:PORT.
    #[arg(long, default_value = "127.0.0.1:9092", value_parser = endpoints)]
    bootstrap: Arc<[Endpoint]>,
    /// Topic to consume.
    #[arg(long, default_value = super::TOPIC)]
    topic: String,
    /// Consumer group. Services in the same group share the topic's partitions.
    #[arg(long, default_value = "seedlog")]
    group: String,
    /// Static member ID (group.instance.id). With it, a restarted service gets its partitions back
    /// without a rebalance.
    #[arg(long)]
    instance: Option<String>,
}

/// The query parameters of `/records`.
#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
struct RecordsQuery {
    count: usize,
    /// How long to wait for the first record, in seconds.
    wait: u64,
}

impl Default for RecordsQuery {
    fn default() -> Self {
        RecordsQuery { count: MAX_BUFFERED, wait: 5 }
    }
}

/// A pending request for records.
struct Request {
    count: usize,
    until: Instant,
    reply: oneshot::Sender<Vec<ConsumedRecord>>,
}

/// The next offset to consume, by partition.
type Offsets = BTreeMap<i32, Offset>;

struct ConsumerService {
    topic: TopicName,
    /// The partitions assigned to this member.
    partitions: BTreeSet<i32>,
    buffer: VecDeque<ConsumedRecord>,
    requests: VecDeque<Request>,
    /// Offsets delivered since the last commit.
    delivered: Offsets,
    poll: CallId,
    count: u64,
}

impl ConsumerService {
    /// Polls for as many records as fit in the buffer. Polls even if the buffer is full, to stay in
    /// the group.
    fn poll(&mut self, client: &mut Client) {
        let max_records = MAX_BUFFERED.saturating_sub(self.buffer.len());
        self.poll = client.send(Op::Poll { max_records, timeout: POLL_TIMEOUT });
    }

    /// Delivers buffered records to pending requests, oldest first.
    fn deliver(&mut self) {
        self.requests.retain(|request| !request.reply.is_closed());
        while let Some(request) = self.requests.front() {
            if self.buffer.is_empty() && request.until > Instant::now() {
                return;
            }
            let count = request.count.min(self.buffer.len());
            let records: Vec<_> = self.buffer.drain(..count).collect();
            for record in &records {
                self.delivered.insert(record.partition, record.offset.next());
            }
            let request = self.requests.pop_front().expect("the queue should not be empty");
            let _ = request.reply.send(records);
        }
    }

    /// Commits the delivered records. A new request acknowledges all earlier deliveries.
    fn commit(&mut self, client: &mut Client) {
        let delivered = std::mem::take(&mut self.delivered).into_iter();
        let positions = delivered.map(|(partition, offset)| Position {
            topic: self.topic.clone(),
            partition,
            offset,
            leader_epoch: LeaderEpoch::NONE,
            metadata: None,
        });
        let positions: Vec<_> = positions.collect();
        if !positions.is_empty() {
            // If the commit fails, the partition's next owner receives the records again.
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
                    self.delivered.remove(partition);
                    self.buffer.retain(|record| record.partition != *partition);
                }
            }
        }
    }
}

impl Service for ConsumerService {
    type Request = Request;

    fn on_request(&mut self, request: Request, client: &mut Client) {
        self.commit(client);
        self.requests.push_back(request);
        self.deliver();
    }

    fn on_outcome(
        &mut self,
        call: CallId,
        outcome: Outcome,
        client: &mut Client,
    ) -> Result<(), CommandError> {
        if call != self.poll {
            return Ok(());
        }
        match outcome {
            Outcome::Polled(records) => {
                self.count +=
                    u64::try_from(records.len()).expect("a record count should fit in u64");
                self.buffer.extend(records.iter().cloned());
            }
            Outcome::Rebalanced(change) => self.rebalanced(&change),
            Outcome::Failed(error) | Outcome::Unknown(error) => {
                let unreadable = client.context.unreadable.get();
                let reason = unreadable.map_or_else(|| error.to_string(), ToString::to_string);
                return Err(CommandError::PollFailed { topic: self.topic.to_string(), reason });
            }
            Outcome::Done | Outcome::Sent { .. } | Outcome::Committed(_) | Outcome::Answered(_) => {
                panic!("unexpected outcome of a poll")
            }
        }
        self.deliver();
        self.poll(client);
        Ok(())
    }

    fn begin_shutdown(&mut self) {
        let now = Instant::now();
        self.requests.iter_mut().for_each(|request| request.until = now);
    }

    fn status(&self) -> Status {
        let topic = &self.topic;
        if self.partitions.is_empty() {
            return Status::not_ready(format!("waits for partitions of {topic}"));
        }
        let read = self.partitions.iter().map(|partition| format!("{topic}-{partition}"));
        let read: Vec<String> = read.collect();
        let waiting = self.buffer.len();
        Status::ready(format!("serving, reads [{}], records that wait: {waiting}", read.join(" ")))
    }

    fn metrics(&self) -> Metrics {
        let mut metrics = Metrics::default();
        let name = "kafka_consumer_consumer_fetch_manager_metrics_records_consumed";
        metrics.count(name, "Records consumed", self.count);
        metrics
    }
}

pub async fn consumer(args: ConsumerArgs) -> Result<(), Error> {
    let config = ConsumerConfig {
        auto_offset_reset: OffsetReset::Earliest,
        enable_auto_commit: false,
        fetch_max_bytes: FETCH_BYTES,
        // The topic may be created after the service starts.
        metadata_max_age: METADATA_AGE,
        ..ConsumerConfig::default()
    };
    let instance = args.instance.map(Into::into);
    let group = GroupSetup { id: args.group.into(), instance, assignor: None };
    let mut client =
        Client::consumer(&args.bootstrap, config, Some(group), ConnectionContext::default());
    let mut service = ConsumerService {
        topic: args.topic.into(),
        partitions: BTreeSet::new(),
        buffer: VecDeque::new(),
        requests: VecDeque::new(),
        delivered: Offsets::new(),
        poll: CallId(0),
        count: 0,
    };
    client.send(Op::Subscribe(vec![service.topic.clone()]));
    service.poll(&mut client);
    let host = ServiceHost { name: "consumer", listen: args.listen, bootstrap: args.bootstrap };
    host.check_exposure(args.allow_unauthenticated)?;
    let routes =
        |sender| Router::new().route("/records", get(records).head(no_records)).with_state(sender);
    Ok(host.run(client, service, routes).await?)
}

/// Responds to HEAD, which must neither take records nor commit earlier ones (RFC 9110, 9.2.1).
async fn no_records() -> Lines {
    lines(StatusCode::OK, Vec::new())
}

async fn records(
    State(sender): State<mpsc::UnboundedSender<Request>>,
    query: Result<Query<RecordsQuery>, QueryRejection>,
) -> Lines {
    let RecordsQuery { count, wait } = match query {
        Ok(Query(query)) => query,
        Err(rejection) => return error_response(StatusCode::BAD_REQUEST, &rejection.body_text()),
    };
    if !(1..=MAX_BUFFERED).contains(&count) || wait > MAX_WAIT_SECONDS {
        let reason = format!(
            "expected count=1 to {MAX_BUFFERED} and wait=0 to {MAX_WAIT_SECONDS} (seconds)"
        );
        return error_response(StatusCode::BAD_REQUEST, &reason);
    }
    let (reply, delivered) = oneshot::channel();
    let until = Instant::now() + Duration::from_secs(wait);
    let _ = sender.send(Request { count, until, reply });
    let mut text = Vec::new();
    delivered.await.unwrap_or_default().iter().for_each(|record| Line::write(record, &mut text));
    lines(StatusCode::OK, text)
}
