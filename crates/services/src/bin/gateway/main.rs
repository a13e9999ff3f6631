//! Kafka for programs and pages that speak HTTP and WebSocket.
//!
//! `cargo run --release -p seedlog-services --bin gateway` starts it with brokers of its own. Then:
//!
//! ```text
//! api=127.0.0.1:8080/api/v1
//! curl -d '{"name": "chat"}' $api/topics
//! curl -d '{"topic": "chat", "key": "ann", "value": {"text": "hello"}}' $api/messages
//! ```
//!
//! <http://127.0.0.1:8080> shows messages as they come, by a WebSocket to
//! `/api/v1/subscribe?topic=chat`. That takes `from` (`earliest`, or an offset), `key` and `group`,
//! too. A member of a group answers each message with any text: the others come again.
//!
//! | variable | |
//! |---|---|
//! | `KAFKA_BROKERS` | other brokers; all that Kafka's clients can be set to has such a name |
//! | `LISTEN` | where it listens |
//! | `TOKENS` | who may use it: `Authorization: Bearer TOKEN`, with commas between them |
//! | `RATE` | messages a second from one caller, 10000 unless it says otherwise |
//! | `SCHEMAS` | a directory: `TOPIC.json` is the JSON Schema of the topic's values |

mod guard;
mod hub;
mod message;
mod refusal;
mod send;
mod subscribe;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::StatusCode;
use axum::response::{Html, Json};
use axum::routing::{get, post};
use axum::{Router, middleware};
use seedlog_runtime::{Brokers, Config, Producer, Topics};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::timeout;

use self::guard::Guard;
use self::hub::Hubs;
use self::refusal::{Answer, Refusal, refused};

/// Bytes of a request, as many as a broker takes at once.
const LARGEST: usize = 1 << 20;

/// For subscribers, when the gateway has to end.
const FAREWELL: Duration = Duration::from_secs(2);

struct Gateway {
    config: Config,
    producer: Producer,
    topics: Topics,
    /// Topics that are there.
    known: Mutex<BTreeSet<String>>,
    hubs: Hubs,
    guard: Guard,
    published: AtomicU64,
    /// Each subscriber listens for the end.
    end: watch::Sender<()>,
}

#[tokio::main]
async fn main() -> Result<(), String> {
    seedlog_runtime::open_log()?;
    let (_brokers, config) = Brokers::at_hand().await?;
    let gateway = Arc::new(Gateway {
        producer: Producer::start(&config)?,
        topics: Topics::of(&config)?,
        known: Mutex::default(),
        hubs: Hubs::default(),
        guard: Guard::of_environment()?,
        published: AtomicU64::new(0),
        end: watch::Sender::new(()),
        config,
    });
    let listen = std::env::var("LISTEN").unwrap_or_else(|_| "127.0.0.1:8080".to_owned());
    println!("gateway: http://{listen}");
    seedlog_runtime::serve(&listen, pages(Arc::clone(&gateway))).await?;
    gateway.end.send_replace(());
    let _ = timeout(FAREWELL, gateway.end.closed()).await;
    Ok(())
}

fn pages(gateway: Arc<Gateway>) -> Router {
    let api = Router::new()
        .route("/messages", post(send::one))
        .route("/messages/batch", post(send::batch))
        .route("/topics", get(topics).post(create))
        .route("/subscribe", get(subscribe::subscribe))
        .layer(middleware::from_fn_with_state(Arc::clone(&gateway), guard::check))
        .layer(DefaultBodyLimit::max(LARGEST));
    Router::new()
        .nest("/api/v1", api)
        .route("/", get(async || Html(include_str!("page.html"))))
        .route("/healthz", get(async || "ok\n"))
        .route("/readyz", get(async |state| topics(state).await.map(|_| "serving\n")))
        .route("/metrics", get(metrics))
        .layer(middleware::map_response(refusal::explain))
        .with_state(gateway)
}

async fn topics(State(gateway): State<Arc<Gateway>>) -> Result<Json<Value>, Refusal> {
    let topics = gateway.topics.all().await.map_err(|error| refused(error, error))?;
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

async fn create(State(gateway): State<Arc<Gateway>>, body: Bytes) -> Result<Answer, Refusal> {
    let NewTopic { name, partitions, replication_factor } = refusal::read(&body)?;
    let made = gateway.topics.create(&name, partitions, replication_factor).await;
    made.map_err(|error| refused(error, format!("topic {name:?}: {error}")))?;
    Ok((StatusCode::CREATED, Json(json!({ "name": name }))))
}

impl Gateway {
    /// Refuses a topic that is not there.
    async fn find(&self, topic: &str) -> Result<(), Refusal> {
        let known = || self.known.lock().expect("no panic while held");
        if !known().contains(topic) {
            let found = self.topics.find(topic).await;
            found.map_err(|error| refused(error, format!("topic {topic:?}: {error}")))?;
            known().insert(topic.to_owned());
        }
        Ok(())
    }
}

/// In Prometheus's format.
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
