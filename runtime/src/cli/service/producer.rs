//! `seedlog producer`: accepts records over HTTP, and responds once all in-sync replicas have them.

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
use seedlog::config::ProducerConfig;
use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, Endpoint, TopicName};
use seedlog::op::{Op, Outcome, SendRecord};
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot};

use super::{Lines, Service, ServiceHost, error_response, lines};
use crate::address::{endpoint, endpoints};
use crate::cli::error::{CommandError, Error};
use crate::cli::line::Line;
use crate::cli::tools::explain_error;
use crate::client::Client;
use crate::metrics::Metrics;
use crate::socket::ConnectionContext;
use crate::status::Status;

/// Maximum size of a request body.
const MAX_BODY_BYTES: usize = 8 << 20;
/// The producer's `delivery.timeout.ms`.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(20);

const HELP: &str = "\
Example:
  curl -d '{\"key\": \"ann\", \"value\": \"seat 1\"}' 127.0.0.1:9095/produce

The request body has one or more JSON records, in the format of `seedlog produce --json`. The
response has one line per record, with its partition and offset or an error.";

#[derive(Args)]
#[command(after_help = HELP)]
pub struct ProducerArgs {
    /// Address on which to serve /produce, /healthz, /readyz and /metrics.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:9095")]
    #[arg(value_parser = endpoint)]
    listen: Endpoint,
    /// Allow a non-loopback listen address, although the service does not authenticate clients.
    #[arg(long)]
    allow_unauthenticated: bool,
    /// Bootstrap brokers, as a comma-separated list of HOST:PORT.
    #[arg(long, default_value = "127.0.0.1:9092", value_parser = endpoints)]
    bootstrap: Arc<[Endpoint]>,
    /// Topic for records that do not name one.
    #[arg(long, default_value = super::TOPIC)]
    topic: String,
}

/// A record to send, and the channel for its outcome.
struct Request {
    record: SendRecord,
    reply: oneshot::Sender<Outcome>,
}

#[derive(Default)]
struct ProducerService {
    waiting: BTreeMap<CallId, oneshot::Sender<Outcome>>,
    acknowledged: u64,
    failed: u64,
}

impl Service for ProducerService {
    type Request = Request;

    fn on_request(&mut self, Request { record, reply }: Request, client: &mut Client) {
        self.waiting.insert(client.send(Op::Send(record)), reply);
    }

    fn on_outcome(
        &mut self,
        call: CallId,
        outcome: Outcome,
        _: &mut Client,
    ) -> Result<(), CommandError> {
        let done = matches!(outcome, Outcome::Sent { .. });
        *(if done { &mut self.acknowledged } else { &mut self.failed }) += 1;
        if let Some(reply) = self.waiting.remove(&call) {
            // The HTTP client may have disconnected. That does not affect the record.
            let _ = reply.send(outcome);
        }
        Ok(())
    }

    fn status(&self) -> Status {
        Status::ready(format!("serving, records acknowledged: {}", self.acknowledged))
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
    let client = Client::producer(&args.bootstrap, config, ConnectionContext::default());
    let topic: TopicName = args.topic.into();
    let host = ServiceHost { name: "producer", listen: args.listen, bootstrap: args.bootstrap };
    host.check_exposure(args.allow_unauthenticated)?;
    let routes = |sender| {
        let produce = post(produce).layer(DefaultBodyLimit::max(MAX_BODY_BYTES));
        Router::new().route("/produce", produce).with_state((topic, sender))
    };
    Ok(host.run(client, ProducerService::default(), routes).await?)
}

/// Handles `POST /produce`. Sends nothing if any record in the body is invalid.
async fn produce(
    State((topic, sender)): State<(TopicName, mpsc::UnboundedSender<Request>)>,
    body: Result<Bytes, BytesRejection>,
) -> Lines {
    let body = match body {
        Ok(body) => body,
        Err(rejection) if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE => {
            let reason = format!(
                "the request body exceeds {} MiB; split it into several requests",
                MAX_BODY_BYTES >> 20
            );
            return error_response(StatusCode::PAYLOAD_TOO_LARGE, &reason);
        }
        Err(rejection) => return error_response(rejection.status(), &rejection.body_text()),
    };
    let records = match Line::read_all(&body, &topic) {
        Ok(records) if records.is_empty() => {
            let reason =
                "the request has no records; send JSON objects such as {\"value\": \"seat 1\"}";
            return error_response(StatusCode::BAD_REQUEST, reason);
        }
        Ok(records) => records,
        Err(error) => {
            return error_response(StatusCode::BAD_REQUEST, &format!("{error}; nothing was sent"));
        }
    };
    // Send all records before waiting, so that they can be batched.
    let sent: Vec<_> = records.into_iter().map(|record| send(record, &sender)).collect();
    let mut status = StatusCode::OK;
    let mut results = Vec::new();
    for (topic, outcome) in sent {
        let outcome = outcome.await.unwrap_or(Outcome::Unknown(ErrorCode::RequestTimedOut));
        let (of_record, reply) = describe(&topic, &outcome);
        if status == StatusCode::OK {
            status = of_record;
        }
        results.extend(format!("{reply}\n").into_bytes());
    }
    lines(status, results)
}

fn send(
    record: SendRecord,
    sender: &mpsc::UnboundedSender<Request>,
) -> (TopicName, oneshot::Receiver<Outcome>) {
    let (reply, outcome) = oneshot::channel();
    let topic = record.topic.clone();
    let _ = sender.send(Request { record, reply });
    (topic, outcome)
}

/// Returns the HTTP status and the JSON result for one record.
fn describe(topic: &str, outcome: &Outcome) -> (StatusCode, Value) {
    let (error, caveat) = match outcome {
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
        Outcome::Unknown(error) => (*error, "; the record may still have been written"),
        Outcome::Done
        | Outcome::Polled(_)
        | Outcome::Rebalanced(_)
        | Outcome::Committed(_)
        | Outcome::Answered(_) => panic!("unexpected outcome of a send"),
    };
    let reason = explain_error("the record", error, None) + caveat;
    (status_of(error), json!({ "topic": topic, "error": reason }))
}

/// Maps an error to 4xx if the record is at fault, or to 503 if a retry may succeed.
fn status_of(error: ErrorCode) -> StatusCode {
    const CLIENT_ERRORS: [ErrorCode; 4] = [
        ErrorCode::InvalidTopicException,
        ErrorCode::UnknownTopicOrPartition,
        ErrorCode::InvalidTimestamp,
        ErrorCode::InvalidRecord,
    ];
    if error == ErrorCode::MessageTooLarge {
        StatusCode::PAYLOAD_TOO_LARGE
    } else if CLIENT_ERRORS.contains(&error) {
        StatusCode::BAD_REQUEST
    } else if error == ErrorCode::TopicAuthorizationFailed {
        StatusCode::FORBIDDEN
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    }
}
