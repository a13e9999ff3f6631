//! Applications: a processor that the simulator has tried runs here against any Kafka.
//!
//! - [`Service`]: what it reads, how it delivers, and its life from start to end;
//! - `topics`: its input and changelog topics;
//! - `worker`: one member of its consumer group, with its metrics.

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

use self::topics::{Ends, ServiceTopics};
use self::worker::Worker;
use crate::client::topics::Topics;
use crate::config::{self, Config};
use crate::disk::Disk;
use crate::entropy::seed;
use crate::http;
use crate::log::warn;
use crate::mailbox::{Clock, Handle, Mail, Mailbox};
use crate::metrics::Metrics;
use crate::node::{Network, Node, View};
use crate::security::Connectors;
use crate::signal::shutdown_signal;
use crate::socket::ConnectionContext;
use crate::store::{self, Store};

/// For records that are in work when a service is told to end.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);
/// Records that one transaction takes: its end costs as much however many they are.
const TRANSACTION: usize = 10_000;

/// An application: reads topics as members of a group, and gives each record to a processor.
///
/// The processor is the one that the simulator tries, and so is all that brings it its records,
/// sends what it emits and commits what is done.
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
    /// The name is that of the group, too, unless the settings have a `group.id`.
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

    /// Reads this topic, and all others that are named so.
    #[must_use]
    pub fn input(mut self, topic: &str) -> Self {
        self.inputs.push(topic.into());
        self
    }

    /// Keeps the processor's state in this topic, and makes it if it is not there. It needs as many
    /// partitions as the only input, and exactly-once delivery.
    #[must_use]
    pub fn changelog(mut self, topic: &str) -> Self {
        self.changelog = Some(topic.into());
        self
    }

    /// At least once, unless this says otherwise. The settings' `delivery` wins over both.
    #[must_use]
    pub fn delivery(mut self, delivery: Delivery) -> Self {
        self.delivery = Some(delivery);
        self
    }

    /// Where its brokers are, and all else that Kafka's clients can be set to. [`Self::run`] adds
    /// what the environment says, and [`Self::start`] does not.
    #[must_use]
    pub fn config(mut self, config: Config) -> Self {
        self.config = config;
        self
    }

    /// Joins the group that many times, each with a processor of its own: as many partitions are
    /// worked on side by side, on the threads that tokio has.
    #[must_use]
    pub fn members(mut self, members: usize) -> Self {
        self.members = members.max(1);
        self
    }

    /// What the processor asks by `Context::call`.
    #[must_use]
    pub fn store(mut self, store: Arc<dyn Store>) -> Self {
        self.store = Some(store);
        self
    }

    fn setups(&self, resolved: &config::Resolved) -> Vec<Arc<AppSetup>> {
        let mut app = resolved.app.clone();
        if let Some(delivery) = self.delivery.filter(|_| !self.config.names("delivery")) {
            app.delivery = delivery;
        }
        if app.delivery == Delivery::ExactlyOnce && !self.config.names("buffered.records") {
            app.buffered_records = TRANSACTION;
        }
        // Brokers and stores take any number of records at a time.
        if !self.config.names("workers") {
            app.workers = app.buffered_records;
        }
        // Whoever waits for a record to be sent holds up all of its key.
        let mut producer = resolved.producer.clone();
        if !["linger.ms", "producer.linger.ms"].iter().any(|name| self.config.names(name)) {
            producer.linger = Duration::ZERO;
        }
        let own = resolved.client_id.clone().unwrap_or_else(|| host().into());
        let named = |own: &Arc<str>, number: usize| match number {
            0 => Arc::clone(own),
            more => format!("{own}-{more}").into(),
        };
        let setup = |number: usize| AppSetup {
            client_id: named(&own, number),
            bootstrap: Arc::clone(&resolved.bootstrap),
            consumer: resolved.consumer.clone(),
            producer: producer.clone(),
            config: app.clone(),
            defects: Defects::NONE,
            group: resolved.group.clone().unwrap_or_else(|| Arc::clone(&self.name)),
            instance: resolved.instance.as_ref().map(|own| named(own, number)),
            inputs: self.inputs.clone(),
            changelog: self.changelog.clone(),
            store: self.store.as_ref().map(|_| store::endpoint()),
        };
        (0..self.members).map(|number| Arc::new(setup(number))).collect()
    }

    /// Starts it; it works from then on, as soon as its brokers let it.
    ///
    /// # Errors
    /// What is wrong with its settings.
    pub fn start(self) -> Result<Running, String> {
        if self.inputs.is_empty() {
            return Err(format!("{}: name a topic to read, by `input`", self.name));
        }
        if self.changelog.is_some() && self.inputs.len() > 1 {
            return Err(format!("{}: a changelog follows the partitions of one input", self.name));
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
            ends: Ends::default(),
        };
        let mut preparing = JoinSet::new();
        preparing.spawn(service_topics.clone().prepare());
        let times = Histogram::new(exponential_buckets(0.000_25, 2.0, 18));
        let (clock, mut members, mut nodes) = (Clock::start(), Vec::new(), JoinSet::new());
        for setup in self.setups(&resolved) {
            let (mail, inbox) = mpsc::unbounded_channel();
            let (returns, closed) = mpsc::unbounded_channel();
            let view = View {
                name: setup.client_id.to_string(),
                status: Worker::status,
                metrics: Worker::metrics,
                credential: |_, _, _| None,
            };
            let network = Network::Sockets(Arc::clone(&context));
            let node = Node::new(mail.clone(), Disk::default(), network, clock, view, returns);
            let (processor, told) =
                (self.processor.clone(), (times.clone(), service_topics.ends.clone()));
            let start =
                move |now, out: &mut _| Worker::start(&setup, processor, seed(), told, now, out);
            nodes.spawn(async move { drop(node.run(start, inbox).await) });
            members.push(Member { mail, closed });
        }
        Ok(Running {
            name: self.name,
            members,
            nodes,
            times,
            service_topics,
            _preparing: preparing,
        })
    }

    /// Starts it and works until the process is told to end (SIGTERM, Ctrl-C). What is in work then
    /// is finished and committed first. With `LISTEN=127.0.0.1:8080` in the environment it serves
    /// [`Running::pages`] there.
    ///
    /// # Errors
    /// What is wrong with its settings, or why it cannot go on.
    pub async fn run(mut self) -> Result<(), String> {
        crate::log::open_once()?;
        self.config = self.config.environment()?;
        let mut running = self.start()?;
        if let Some(at) = std::env::var("LISTEN").ok().filter(|at| !at.is_empty()) {
            return running.serve(&at, Router::new()).await;
        }
        tokio::select! {
            ended = shutdown_signal() => ended?,
            why = running.failed() => return Err(why),
        }
        running.stop().await;
        Ok(())
    }
}

/// What this machine is called: a member is known by it.
fn host() -> String {
    let host = nix::unistd::gethostname().ok().and_then(|host| host.into_string().ok());
    host.unwrap_or_else(|| "localhost".to_owned())
}

struct Member {
    mail: Mailbox,
    /// Says that the member has closed.
    closed: mpsc::UnboundedReceiver<(CallId, seedlog::op::Outcome)>,
}

/// A service at work.
pub struct Running {
    name: Arc<str>,
    members: Vec<Member>,
    nodes: JoinSet<()>,
    times: Histogram,
    service_topics: ServiceTopics,
    /// Ends with the service.
    _preparing: JoinSet<()>,
}

impl Running {
    /// Waits until a member cannot go on, and says why. The others still work.
    pub async fn failed(&mut self) -> String {
        let name = &self.name;
        match self.nodes.join_next().await {
            Some(Ok(())) => format!(
                "{name}: another process has the same group.instance.id and has taken its place"
            ),
            Some(Err(_)) | None => format!("{name}: its processor has panicked"),
        }
    }

    /// Finishes and commits what is in work, leaves the group, and ends; at once if the process is
    /// told so again.
    pub async fn stop(mut self) {
        for member in &self.members {
            let close = Input::Call { call: CallId(0), op: Arc::new(Op::Close) };
            let _ = member.mail.send(Mail::Input(close));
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
            warn(format_args!("{}: what was in work is left to others", self.name));
        }
    }

    /// The pages `/healthz`, `/readyz` and `/metrics`, for an HTTP server of the application's.
    pub fn pages(&self) -> Router {
        let (mail, mut inbox) = mpsc::unbounded_channel();
        let (members, times) = (self.handles(), self.times.clone());
        let service_topics = self.service_topics.clone();
        tokio::spawn(async move {
            while let Some(mail) = inbox.recv().await {
                service_topics.refresh().await;
                if let Mail::Inspect(answer) = mail {
                    let _ = answer.send(status(&members).await);
                } else if let Mail::Measure(answer) = mail {
                    let mut all = Metrics::default();
                    for member in &members {
                        all.absorb(http::ask(member, Mail::Measure).await.unwrap_or_default());
                    }
                    let help =
                        "From a record's first attempt until its effects are made, of every 16th";
                    all.observe("service_record_time_seconds", help, times.clone());
                    let _ = answer.send(all);
                }
            }
        });
        http::pages(Handle::new(mail))
    }

    /// Serves these pages and its own ([`Self::pages`]) there until the process is told to end, and
    /// then ends in order: callers get their answers first.
    ///
    /// # Errors
    /// Somebody else listens there, or the service cannot go on.
    pub async fn serve(mut self, at: &str, pages: Router) -> Result<(), String> {
        let pages = pages.merge(self.pages());
        tokio::select! {
            served = http::serve_until_shutdown(at, pages) => served?,
            why = self.failed() => return Err(why),
        }
        self.stop().await;
        Ok(())
    }

    /// Whether all members have a place in their group, and what they say.
    pub async fn status(&self) -> (bool, String) {
        status(&self.handles()).await
    }

    fn handles(&self) -> Vec<Handle> {
        self.members.iter().map(|member| Handle::new(member.mail.clone())).collect()
    }
}

async fn status(members: &[Handle]) -> (bool, String) {
    let (mut all, mut texts) = (true, Vec::new());
    for member in members {
        let told = http::ask(member, Mail::Inspect).await;
        let (serves, text) = told.unwrap_or_else(|| (false, "does not answer".to_owned()));
        all &= serves;
        texts.push(text);
    }
    (all, texts.join("\n"))
}
