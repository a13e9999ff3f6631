//! An HTTP and WebSocket gateway to Kafka.
//!
//! `cargo run --release -p seedlog-services --bin gateway` starts it with embedded brokers. Then:
//!
//! ```text
//! api=127.0.0.1:8080/api/v1
//! curl -d '{"name": "chat"}' $api/topics
//! curl -d '{"topic": "chat", "key": "ann", "value": {"text": "hello"}}' $api/messages
//! ```
//!
//! <http://127.0.0.1:8080> shows messages as they arrive, using a WebSocket to
//! `/api/v1/subscribe?topic=chat`. That endpoint also accepts `from` (`earliest` or an offset),
//! `key` and `group`. A group member acknowledges each message by sending any text frame.
//! Unacknowledged messages are redelivered.

mod error;
mod guard;
mod hub;
mod message;
mod send;
mod subscribe;

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::StatusCode;
use axum::response::{Html, Json};
use axum::routing::{get, post};
use axum::{Router, middleware};
use clap::Parser;
use seedlog_runtime::args::{ServiceArgs, exit_code};
use seedlog_runtime::{Config, Producer, Topics};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::timeout;

use self::error::{ApiError, JsonResponse, kafka_error};
use self::guard::{Guard, GuardArgs};
use self::hub::Hubs;

/// The maximum size of a request body. Roughly the broker's default batch size limit.
const MAX_BODY_BYTES: usize = 1 << 20;

/// How long shutdown waits for subscriptions to close.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Kafka counts as unreachable if it takes longer than this to respond.
const READINESS_TIMEOUT: Duration = Duration::from_secs(1);

struct Gateway {
    config: Config,
    producer: Producer,
    topics: Topics,
    /// A cache of topics that are known to exist.
    known: Mutex<BTreeSet<String>>,
    hubs: Hubs,
    guard: Guard,
    published: AtomicU64,
    /// Signals shutdown. Each subscription holds a receiver.
    end: watch::Sender<()>,
}

/// Gives HTTP and WebSocket clients access to Kafka. Listens on 127.0.0.1:8080 by default.
#[derive(Parser)]
#[command(name = "gateway", version)]
struct Cli {
    #[command(flatten)]
    args: ServiceArgs,
    #[command(flatten)]
    guard: GuardArgs,
}

#[tokio::main]
async fn main() -> ExitCode {
    exit_code(run(Cli::parse()).await)
}

async fn run(cli: Cli) -> Result<(), String> {
    let (_brokers, config) = cli.args.connect().await?;
    let gateway = Arc::new(Gateway {
        producer: Producer::start(&config)?,
        topics: Topics::of(&config)?,
        known: Mutex::default(),
        hubs: Hubs::default(),
        guard: Guard::new(&cli.guard)?,
        published: AtomicU64::new(0),
        end: watch::Sender::new(()),
        config,
    });
    let listen = cli.args.listen().unwrap_or_else(|| "127.0.0.1:8080".to_owned());
    let to_error = |error| format!("{listen}: {error}");
    let listener = TcpListener::bind(&listen).await.map_err(to_error)?;
    // With port 0, the operating system has chosen the port.
    let (host, _) = listen.rsplit_once(':').expect("a bound address has a port");
    println!("gateway: http://{host}:{}", listener.local_addr().map_err(to_error)?.port());
    seedlog_runtime::serve_listener(listener, router(Arc::clone(&gateway))).await?;
    gateway.end.send_replace(());
    let _ = timeout(SHUTDOWN_TIMEOUT, gateway.end.closed()).await;
    Ok(())
}

fn router(gateway: Arc<Gateway>) -> Router {
    let api = Router::new()
        .route("/messages", post(send::one))
        .route("/messages/batch", post(send::batch))
        .route("/topics", get(topics).post(create))
        .route("/subscribe", get(subscribe::subscribe))
        .layer(middleware::from_fn_with_state(Arc::clone(&gateway), guard::check))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES));
    Router::new()
        .nest("/api/v1", api)
        .route("/", get(async || Html(include_str!("page.html"))))
        .route("/healthz", get(async || "ok\n"))
        .route("/readyz", get(readiness))
        .route("/metrics", get(metrics))
        .layer(middleware::map_response(error::errors_as_json))
        .with_state(gateway)
}

async fn readiness(state: State<Arc<Gateway>>) -> Result<&'static str, ApiError> {
    match timeout(READINESS_TIMEOUT, topics(state)).await {
        Ok(Ok(_)) => Ok("serving\n"),
        Ok(Err(_)) | Err(_) => {
            Err((StatusCode::SERVICE_UNAVAILABLE, "Kafka is unreachable".into()))
        }
    }
}

async fn topics(State(gateway): State<Arc<Gateway>>) -> Result<Json<Value>, ApiError> {
    let topics = gateway.topics.all().await.map_err(|error| kafka_error(error, error))?;
    let topics =
        topics.iter().map(|topic| json!({ "name": &*topic.name, "partitions": topic.partitions }));
    Ok(Json(json!({ "topics": topics.collect::<Vec<_>>() })))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct NewTopic {
    name: String,
    partitions: Option<i32>,
    replication_factor: Option<i16>,
}

async fn create(
    State(gateway): State<Arc<Gateway>>,
    body: Bytes,
) -> Result<JsonResponse, ApiError> {
    let NewTopic { name, partitions, replication_factor } = error::read(&body)?;
    let created = gateway.topics.create(&name, partitions, replication_factor).await;
    created.map_err(|error| kafka_error(error, format!("topic {name:?}: {error}")))?;
    Ok((StatusCode::CREATED, Json(json!({ "name": name }))))
}

impl Gateway {
    /// Returns an error if the topic does not exist.
    async fn find(&self, topic: &str) -> Result<(), ApiError> {
        let known = || self.known.lock().expect("the lock is not poisoned");
        if !known().contains(topic) {
            let found = self.topics.find(topic).await;
            found.map_err(|error| kafka_error(error, format!("topic {topic:?}: {error}")))?;
            known().insert(topic.to_owned());
        }
        Ok(())
    }
}

/// Returns the metrics in the Prometheus text format.
async fn metrics(State(gateway): State<Arc<Gateway>>) -> String {
    let published = gateway.published.load(Ordering::Relaxed);
    let subscribers = gateway.end.receiver_count();
    format!(
        "# HELP gateway_published_total Messages that were acknowledged\n\
         # TYPE gateway_published_total counter\n\
         gateway_published_total {published}\n\
         # HELP gateway_subscribers Open subscriptions\n\
         # TYPE gateway_subscribers gauge\n\
         gateway_subscribers {subscribers}\n"
    )
}
