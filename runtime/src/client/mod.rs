//! Runs the core's producer, consumer and admin client over sockets.

pub mod consumer;
pub mod producer;
pub mod topics;

use std::sync::Arc;

use seedlog::client::{
    Admin, AdminSetup, Consumer, ConsumerSetup, GroupSetup, Producer, ProducerSetup, SPACE,
};
use seedlog::config::{AdminConfig, ConsumerConfig, ProducerConfig};
use seedlog::defect::Defects;
use seedlog::ids::{CallId, Endpoint};
use seedlog::machine::{Effects, Input, Machine};
use seedlog::op::{Op, Outcome};
use seedlog::record::Compression;
use seedlog::time::{Duration, Now};
use tokio::sync::mpsc;

use crate::disk::Disk;
use crate::entropy::seed;
use crate::mailbox::{Clock, Mailbox, NodeMessage};
use crate::metrics::Metrics;
use crate::node::{Network, Node, View};
use crate::security::{CLIENT_ID, Connector, Connectors};
use crate::socket::ConnectionContext;
use crate::status::Status;

/// Returns the connection settings of a client that warns only about lasting failures.
pub fn connection_context(connector: Connector) -> ConnectionContext {
    let connectors = Connectors::of_client(connector);
    ConnectionContext { connectors, ..ConnectionContext::default() }
}

/// A handle for making calls to a client state machine that runs in a task.
pub struct Client {
    mailbox: Mailbox,
    outcomes: mpsc::UnboundedReceiver<(CallId, Outcome)>,
    /// The number of calls sent so far.
    pub calls: u64,
    pub context: Arc<ConnectionContext>,
}

impl Client {
    fn run<M: Machine + Send + 'static>(
        context: ConnectionContext,
        start: impl FnOnce(Now, &mut Effects) -> M + Send + 'static,
    ) -> Self {
        let (mailbox, inbox) = mpsc::unbounded_channel();
        let (outcome_tx, outcomes) = mpsc::unbounded_channel();
        let context = Arc::new(context);
        let network = Network::Sockets(Arc::clone(&context));
        let clock = Clock::start();
        let view = View {
            name: CLIENT_ID.to_owned(),
            status: |_| Status::ready(""),
            metrics: |_| Metrics::default(),
            credential: |_, _, _| None,
        };
        let node = Node::new(mailbox.clone(), Disk::default(), network, clock, view, outcome_tx);
        tokio::spawn(node.run(start, inbox));
        Client { mailbox, outcomes, calls: 0, context }
    }

    /// Starts a producer without a transactional ID.
    pub fn producer(
        bootstrap: &Arc<[Endpoint]>,
        config: ProducerConfig,
        mut context: ConnectionContext,
    ) -> Self {
        context.compression = Some(config.compression_type.into());
        let setup = Arc::new(ProducerSetup {
            client_id: context.client_id.clone().unwrap_or_else(|| CLIENT_ID.into()),
            bootstrap: Arc::clone(bootstrap),
            config,
            defects: Defects::NONE,
            partitioner: None,
            transactional_id: None,
            space: SPACE,
        });
        Client::run(context, move |now, out| Producer::start(&setup, seed(), now, out))
    }

    pub fn consumer(
        bootstrap: &Arc<[Endpoint]>,
        config: ConsumerConfig,
        group: Option<GroupSetup>,
        mut context: ConnectionContext,
    ) -> Self {
        context.compression = Some(Compression::None);
        let setup = Arc::new(ConsumerSetup {
            client_id: context.client_id.clone().unwrap_or_else(|| CLIENT_ID.into()),
            bootstrap: Arc::clone(bootstrap),
            config,
            group,
            defects: Defects::NONE,
            space: SPACE,
        });
        Client::run(context, move |now, out| Consumer::start(&setup, seed(), now, out))
    }

    /// Starts an admin client whose calls time out after `timeout`. If `is_awaited` is set, it
    /// reports connection errors immediately.
    pub fn admin(
        bootstrap: &Arc<[Endpoint]>,
        connector: Connector,
        timeout: Duration,
        is_awaited: bool,
    ) -> Self {
        let mut config = AdminConfig::default();
        config.api_timeout = config.api_timeout.min(timeout);
        let setup = Arc::new(AdminSetup {
            client_id: CLIENT_ID.into(),
            bootstrap: Arc::clone(bootstrap),
            config,
            defects: Defects::NONE,
        });
        let compression = Some(Compression::None);
        let context =
            ConnectionContext { compression, is_awaited, ..connection_context(connector) };
        Client::run(context, move |now, out| Admin::start(&setup, seed(), now, out))
    }

    /// Sends a call without waiting for its outcome. Calls are numbered from 0.
    pub fn send(&mut self, op: Op) -> CallId {
        let call = CallId(self.calls);
        self.calls += 1;
        let _ = self.mailbox.send(NodeMessage::Input(Input::Call { call, op: Arc::new(op) }));
        call
    }

    pub async fn outcome(&mut self) -> (CallId, Outcome) {
        self.outcomes.recv().await.expect("the client task should outlive its handle")
    }

    pub async fn call(&mut self, op: Op) -> Outcome {
        self.send(op);
        self.outcome().await.1
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        let _ = self.mailbox.send(NodeMessage::Stop);
    }
}
