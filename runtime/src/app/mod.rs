//! Runs a processor, the same one that the simulator tests, against any Kafka cluster.
//!
//! - [`Service`]: inputs, delivery guarantee, startup and shutdown;
//! - `monitor`: readiness and metrics;
//! - `topics`: the input and changelog topics;
//! - `worker`: one member of the consumer group, with its metrics.

#[cfg(feature = "args")]
pub mod args;
mod monitor;
#[cfg(feature = "redis")]
pub mod redis;
mod topics;
mod worker;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use seedlog::client::app::{AppSetup, Processor};
use seedlog::config::Delivery;
use seedlog::defect::Defects;
use seedlog::ids::{CallId, TopicName};
use seedlog::machine::Input;
use seedlog::op::Op;
use seedlog::record::Compression;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use self::monitor::Monitor;
use self::topics::{EndOffsets, ServiceTopics};
use self::worker::Worker;
use crate::client::topics::Topics;
use crate::config::{self, Config};
use crate::disk::Disk;
use crate::entropy::seed;
use crate::http;
use crate::log::warn;
use crate::mailbox::{Clock, Handle, Mailbox, NodeMessage};
use crate::node::{Network, Node, View};
use crate::security::Connectors;
use crate::signal::shutdown_signal;
use crate::socket::ConnectionContext;
use crate::store::{self, Store};

/// How long shutdown waits for records that are being processed.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);
/// Default number of records per transaction. The cost of a commit does not depend on it.
const RECORDS_PER_TRANSACTION: usize = 10_000;

/// An application that consumes topics in a consumer group and passes each record to a processor.
///
/// The processor and the code that polls, produces and commits for it are the same as in the
/// simulator.
///
/// ```no_run
/// # use seedlog::client::app::copy::Copy;
/// # use seedlog::config::Delivery;
/// # use seedlog_runtime::Service;
/// # async fn run() -> Result<(), String> {
/// let processor = Copy { output: "copies".into() };
/// Service::new("copier", processor).input("orders").delivery(Delivery::ExactlyOnce).run().await
/// # }
/// ```
pub struct Service<P> {
    name: Arc<str>,
    processor: P,
    inputs: Vec<TopicName>,
    changelog: Option<TopicName>,
    config: Config,
    delivery: Option<Delivery>,
    members: usize,
    store: Option<Arc<dyn Store>>,
}

impl<P: Processor + Send + 'static> Service<P> {
    /// Creates a service. `name` is also the group ID, unless the settings have a `group.id`.
    #[must_use]
    pub fn new(name: &str, processor: P) -> Self {
        Service {
            name: name.into(),
            processor,
            inputs: Vec::new(),
            changelog: None,
            config: Config::default(),
            delivery: None,
            members: 1,
            store: None,
        }
    }

    /// Adds an input topic.
    #[must_use]
    pub fn input(mut self, topic: &str) -> Self {
        self.inputs.push(topic.into());
        self
    }

    /// Stores the processor's state in this topic, which is created if it does not exist.
    ///
    /// A changelog requires exactly-once delivery, exactly one input topic, and at least as many
    /// partitions as that topic.
    #[must_use]
    pub fn changelog(mut self, topic: &str) -> Self {
        self.changelog = Some(topic.into());
        self
    }

    /// Sets the delivery guarantee. The default is at-least-once. The `delivery` setting overrides
    /// this method.
    #[must_use]
    pub fn delivery(mut self, delivery: Delivery) -> Self {
        self.delivery = Some(delivery);
        self
    }

    /// Sets the bootstrap servers and other client settings. [`Self::run`] adds settings from the
    /// environment, but [`Self::start`] does not.
    #[must_use]
    pub fn config(mut self, config: Config) -> Self {
        self.config = config;
        self
    }

    /// Sets the number of group members in this process. Each has its own clone of the processor,
    /// and they run in parallel on tokio's threads.
    #[must_use]
    pub fn members(mut self, members: usize) -> Self {
        self.members = members.max(1);
        self
    }

    /// Sets the external store that the processor uses through `Context::call`.
    #[must_use]
    pub fn store(mut self, store: Arc<dyn Store>) -> Self {
        self.store = Some(store);
        self
    }

    fn setups(&self, resolved: &config::Resolved) -> Vec<Arc<AppSetup>> {
        let mut app = resolved.app.clone();
        if let Some(delivery) = self.delivery
            && !self.config.names("delivery")
        {
            app.delivery = delivery;
        }
        if app.delivery == Delivery::ExactlyOnce && !self.config.names("buffered.records") {
            app.buffered_records = RECORDS_PER_TRANSACTION;
        }
        // Brokers and stores handle concurrent requests, so process all buffered records at once.
        if !self.config.names("workers") {
            app.workers = app.buffered_records;
        }
        // A record that lingers in the producer blocks all later records with the same key.
        let mut producer = resolved.producer.clone();
        if !["linger.ms", "producer.linger.ms"].iter().any(|name| self.config.names(name)) {
            producer.linger = Duration::ZERO;
        }
        let client_id = resolved.client_id.clone().unwrap_or_else(|| host().into());
        let named = |base: &Arc<str>, number: usize| match number {
            0 => Arc::clone(base),
            more => format!("{base}-{more}").into(),
        };
        let setup = |number: usize| AppSetup {
            client_id: named(&client_id, number),
            bootstrap: Arc::clone(&resolved.bootstrap),
            consumer: resolved.consumer.clone(),
            producer: producer.clone(),
            config: app.clone(),
            defects: Defects::NONE,
            group: resolved.group.clone().unwrap_or_else(|| Arc::clone(&self.name)),
            instance: resolved.instance.as_ref().map(|base| named(base, number)),
            inputs: self.inputs.clone(),
            changelog: self.changelog.clone(),
            store: self.store.as_ref().map(|_| store::endpoint()),
        };
        (0..self.members).map(|number| Arc::new(setup(number))).collect()
    }

    /// Starts the service in the background. It begins processing once it has joined its group.
    ///
    /// # Errors
    /// Returns an error if the settings or the input topics are invalid.
    pub fn start(self) -> Result<Running, String> {
        if self.inputs.is_empty() {
            return Err(format!("{}: no input topic; add one with `Service::input`", self.name));
        }
        if self.changelog.is_some() && self.inputs.len() > 1 {
            return Err(format!("{}: a changelog requires exactly one input topic", self.name));
        }
        let resolved = self.config.resolve()?;
        let context = Arc::new(ConnectionContext {
            connectors: Connectors::of_client(resolved.connector.clone()),
            compression: Some(Compression::from(resolved.producer.compression_type)),
            store: self.store.clone(),
            client_id: resolved.client_id.clone(),
            ..ConnectionContext::default()
        });
        let service_topics = ServiceTopics {
            topics: Topics::of(&self.config)?.in_background(),
            inputs: self.inputs.clone(),
            changelog: self.changelog.clone(),
            ends: EndOffsets::default(),
        };
        let mut preparing = JoinSet::new();
        preparing.spawn(service_topics.clone().prepare());
        let times = Histogram::new(exponential_buckets(0.000_25, 2.0, 18));
        let clock = Clock::start();
        let mut members = Vec::new();
        let mut nodes = JoinSet::new();
        for setup in self.setups(&resolved) {
            let (mailbox, inbox) = mpsc::unbounded_channel();
            let (outcome_tx, closed) = mpsc::unbounded_channel();
            let view = View {
                name: setup.client_id.to_string(),
                status: Worker::status,
                metrics: Worker::metrics,
                credential: |_, _, _| None,
            };
            let network = Network::Sockets(Arc::clone(&context));
            let node =
                Node::new(mailbox.clone(), Disk::default(), network, clock, view, outcome_tx);
            let processor = self.processor.clone();
            let times = times.clone();
            let ends = service_topics.ends.clone();
            let start = move |now, out: &mut _| {
                Worker::start(&setup, processor, seed(), times, ends, now, out)
            };
            nodes.spawn(async move { drop(node.run(start, inbox).await) });
            members.push(Member { mailbox, closed });
        }
        let handles = members.iter().map(|member| Handle::new(member.mailbox.clone())).collect();
        let monitor =
            Monitor { members: handles, times, topics: service_topics, store: self.store };
        Ok(Running { name: self.name, members, nodes, monitor, _preparing: preparing })
    }

    /// Runs the service until SIGTERM or Ctrl-C, then finishes and commits the records in progress.
    ///
    /// If the `LISTEN` environment variable is set, for example to `127.0.0.1:8080`, serves
    /// [`Running::pages`] on that address.
    ///
    /// # Errors
    /// Returns an error if the settings are invalid or a member fails.
    pub async fn run(mut self) -> Result<(), String> {
        crate::log::open_once()?;
        self.config = self.config.environment()?;
        self.start()?.run(std::env::var("LISTEN").ok().filter(|at| !at.is_empty())).await
    }
}

/// Returns the host name, which is the default `client.id`.
fn host() -> String {
    let host = nix::unistd::gethostname().ok().and_then(|host| host.into_string().ok());
    host.unwrap_or_else(|| "localhost".to_owned())
}

struct Member {
    mailbox: Mailbox,
    /// Receives a message when the member has closed.
    closed: mpsc::UnboundedReceiver<(CallId, seedlog::op::Outcome)>,
}

/// A running [`Service`].
pub struct Running {
    name: Arc<str>,
    members: Vec<Member>,
    nodes: JoinSet<()>,
    monitor: Monitor,
    /// The task that waits for the topics. It is aborted when the service is dropped.
    _preparing: JoinSet<()>,
}

impl Running {
    /// Waits until a member fails, and returns the reason. The other members keep running.
    pub async fn failed(&mut self) -> String {
        let name = &self.name;
        match self.nodes.join_next().await {
            Some(Ok(())) => format!(
                "{name}: fenced by another process with the same group.instance.id; give each \
                 process its own ID"
            ),
            Some(Err(_)) | None => format!("{name}: the processor panicked"),
        }
    }

    /// Finishes and commits the records in progress, then leaves the group. Another SIGTERM or
    /// Ctrl-C stops the wait.
    pub async fn stop(mut self) {
        for member in &self.members {
            let close = Input::Call { call: CallId(0), op: Arc::new(Op::Close) };
            let _ = member.mailbox.send(NodeMessage::Input(close));
        }
        let closed = async {
            for member in &mut self.members {
                let _ = member.closed.recv().await;
            }
        };
        let is_closed = tokio::select! {
            closed = tokio::time::timeout(SHUTDOWN_TIMEOUT, closed) => closed.is_ok(),
            _ = shutdown_signal() => false,
        };
        if !is_closed {
            warn(format_args!(
                "{}: stopped before all records were committed; the group will reprocess them",
                self.name
            ));
        }
    }

    /// Returns routes for `/healthz`, `/readyz` and `/metrics`, to merge into an HTTP server.
    pub fn pages(&self) -> Router {
        let (mailbox, mut inbox) = mpsc::unbounded_channel();
        let monitor = self.monitor.clone();
        tokio::spawn(async move {
            while let Some(request) = inbox.recv().await {
                tokio::spawn(monitor.clone().respond(request));
            }
        });
        http::pages(Handle::new(mailbox))
    }

    /// Serves `pages` and [`Self::pages`] on `at` until SIGTERM or Ctrl-C. Then completes the HTTP
    /// requests in progress and stops the service.
    ///
    /// # Errors
    /// Returns an error if the address cannot be bound or a member fails.
    pub async fn serve(mut self, at: &str, pages: Router) -> Result<(), String> {
        let pages = pages.merge(self.pages());
        tokio::select! {
            served = http::serve_until_shutdown(at, pages) => served?,
            reason = self.failed() => return Err(reason),
        }
        self.stop().await;
        Ok(())
    }

    /// Runs until SIGTERM or Ctrl-C, then stops the service. Serves [`Self::pages`] if there is an
    /// address.
    ///
    /// # Errors
    /// See [`Self::serve`].
    pub async fn run(mut self, listen: Option<String>) -> Result<(), String> {
        if let Some(at) = listen {
            return self.serve(&at, Router::new()).await;
        }
        tokio::select! {
            ended = shutdown_signal() => ended?,
            reason = self.failed() => return Err(reason),
        }
        self.stop().await;
        Ok(())
    }

    /// Returns whether the service is ready, and a status line for each member and each problem. It
    /// is ready if all members have joined the group, and Kafka and the store respond.
    pub async fn status(&self) -> (bool, String) {
        let status = self.monitor.status().await;
        (status.is_ready, status.text)
    }
}
