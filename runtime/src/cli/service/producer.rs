//! `seedlog producer`: takes records over HTTP, and answers once all replicas in sync have them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::rejection::BytesRejection;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::StatusCode;
use axum::routing::post;
use clap::Args;
use seedlog::client::{Producer, ProducerSetup, SPACE};
use seedlog::config::ProducerConfig;
use seedlog::defect::Defects;
use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, Endpoint, TopicName};
use seedlog::op::{Op, Outcome, SendRecord};
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot};

use super::{Lines, Service, ServiceHost, connection_context, lines, refused};
use crate::address::{endpoint, endpoints};
use crate::cli::error::Error;
use crate::cli::line::Line;
use crate::cli::tools::refusal;
use crate::client::Client;
use crate::entropy::seed;
use crate::metrics::Metrics;
use crate::security::CLIENT_ID;

/// Bytes of a request.
const MOST: usize = 8 << 20;
/// For the replicas of a record.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Args)]
#[command(after_help = "\
    curl -d '{\"key\": \"ann\", \"value\": \"seat 1\"}' 127.0.0.1:9095/produce\n\n\
A request has one record or more, each a JSON object as `seedlog produce --json` takes it. Each \
is answered with its partition and offset, or with an error.")]
pub struct ProducerArgs {
    /// Where to serve /produce, /healthz, /readyz and /metrics.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:9095")]
    #[arg(value_parser = endpoint)]
    listen: Endpoint,
    /// Listens where others than this machine reach it: it asks nobody who he is.
    #[arg(long)]
    allow_anyone: bool,
    /// Brokers to ask first: host:port,..
    #[arg(long, default_value = "127.0.0.1:9092", value_parser = endpoints)]
    bootstrap: Arc<[Endpoint]>,
    /// Where records go that name no topic.
    #[arg(long, default_value = super::TOPIC)]
    topic: String,
}

/// A record, and who waits for its outcome.
struct Ask {
    record: SendRecord,
    answer: oneshot::Sender<Outcome>,
}

#[derive(Default)]
struct ProducerService {
    waiting: BTreeMap<CallId, oneshot::Sender<Outcome>>,
    acknowledged: u64,
    failed: u64,
}

impl Service for ProducerService {
    type Ask = Ask;

    fn asked(&mut self, Ask { record, answer }: Ask, client: &mut Client) {
        self.waiting.insert(CallId(client.calls), answer);
        client.send(Op::Send(record));
    }

    fn returned(&mut self, call: CallId, outcome: Outcome, _: &mut Client) -> Result<(), String> {
        let done = matches!(outcome, Outcome::Sent { .. });
        *(if done { &mut self.acknowledged } else { &mut self.failed }) += 1;
        if let Some(answer) = self.waiting.remove(&call) {
            // It is written, whether or not somebody still wants to know.
            let _ = answer.send(outcome);
        }
        Ok(())
    }

    fn status(&self) -> (bool, String) {
        (true, format!("serving, records acknowledged: {}", self.acknowledged))
    }

    fn metrics(&self) -> Metrics {
        let mut metrics = Metrics::default();
        let name = "kafka_producer_producer_metrics_record_send";
        metrics.count(name, "Records that were acknowledged", self.acknowledged);
        let name = "kafka_producer_producer_metrics_record_error";
        metrics.count(name, "Records that were not acknowledged", self.failed);
        metrics
    }
}

pub async fn producer(args: ProducerArgs) -> Result<(), Error> {
    let config = ProducerConfig {
        delivery_timeout: DELIVERY_TIMEOUT,
        max_block: DELIVERY_TIMEOUT,
        request_timeout: DELIVERY_TIMEOUT / 2,
        ..ProducerConfig::default()
    };
    let setup = Arc::new(ProducerSetup {
        client_id: CLIENT_ID.into(),
        bootstrap: Arc::clone(&args.bootstrap),
        config,
        defects: Defects::NONE,
        partitioner: None,
        transactional_id: None,
        space: SPACE,
    });
    let start = move |now, out: &mut _| Producer::start(&setup, seed(), now, out);
    let client = Client::run_in(connection_context(), start);
    let topic: TopicName = args.topic.into();
    let host = ServiceHost { name: "producer", listen: args.listen, bootstrap: args.bootstrap };
    host.check_open(args.allow_anyone)?;
    let pages = |asker| {
        let produce = post(produce).layer(DefaultBodyLimit::max(MOST));
        Router::new().route("/produce", produce).with_state((topic, asker))
    };
    Ok(host.run(client, ProducerService::default(), pages).await?)
}

/// Sends what is in a request, or nothing of it if something there is no record.
async fn produce(
    State((topic, asker)): State<(TopicName, mpsc::UnboundedSender<Ask>)>,
    body: Result<Bytes, BytesRejection>,
) -> Lines {
    let body = match body {
        Ok(body) => body,
        Err(rejection) if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE => {
            let why = format!("a request has {} MiB at most: send several", MOST >> 20);
            return refused(StatusCode::PAYLOAD_TOO_LARGE, &why);
        }
        Err(rejection) => return refused(rejection.status(), &rejection.body_text()),
    };
    let records = match Line::read_all(&body, &topic) {
        Ok(records) if records.is_empty() => {
            let why = "there is no record: send JSON objects such as {\"value\": \"seat 1\"}";
            return refused(StatusCode::BAD_REQUEST, why);
        }
        Ok(records) => records,
        Err(wrong) => {
            return refused(StatusCode::BAD_REQUEST, &format!("{wrong}; nothing was sent"));
        }
    };
    // All of them are on their way before the first is waited for.
    let sent: Vec<_> = records.into_iter().map(|record| send(record, &asker)).collect();
    let (mut status, mut answers) = (StatusCode::OK, Vec::new());
    for (topic, outcome) in sent {
        let outcome = outcome.await.unwrap_or(Outcome::Unknown(ErrorCode::RequestTimedOut));
        let (of_record, answer) = describe(&topic, &outcome);
        if status == StatusCode::OK {
            status = of_record;
        }
        answers.extend(format!("{answer}\n").into_bytes());
    }
    lines(status, answers)
}

fn send(
    record: SendRecord,
    asker: &mpsc::UnboundedSender<Ask>,
) -> (TopicName, oneshot::Receiver<Outcome>) {
    let (answer, outcome) = oneshot::channel();
    let topic = record.topic.clone();
    let _ = asker.send(Ask { record, answer });
    (topic, outcome)
}

/// What has become of a record, for whoever sent it.
fn describe(topic: &str, outcome: &Outcome) -> (StatusCode, Value) {
    let (error, doubt) = match outcome {
        Outcome::Sent { partition, offset, timestamp } => {
            let host = json!({
                "topic": topic,
                "partition": partition,
                "offset": offset.0,
                "timestamp": timestamp.0,
            });
            return (StatusCode::OK, host);
        }
        Outcome::Failed(error) => (*error, ""),
        Outcome::Unknown(error) => (*error, "; it may be written all the same"),
        Outcome::Done
        | Outcome::Polled(_)
        | Outcome::Rebalanced(_)
        | Outcome::Committed(_)
        | Outcome::Answered(_) => panic!("a producer sends or fails"),
    };
    let why = refusal("the record", error, None) + doubt;
    (status_of(error), json!({ "topic": topic, "error": why }))
}

/// Whose fault it is: that of whoever sent the record, or the cluster's, who may be asked again.
fn status_of(error: ErrorCode) -> StatusCode {
    const WRONG: [ErrorCode; 4] = [
        ErrorCode::InvalidTopicException,
        ErrorCode::UnknownTopicOrPartition,
        ErrorCode::InvalidTimestamp,
        ErrorCode::InvalidRecord,
    ];
    if error == ErrorCode::MessageTooLarge {
        StatusCode::PAYLOAD_TOO_LARGE
    } else if WRONG.contains(&error) {
        StatusCode::BAD_REQUEST
    } else if error == ErrorCode::TopicAuthorizationFailed {
        StatusCode::FORBIDDEN
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    }
}
