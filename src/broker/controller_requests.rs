//! Sends this broker's requests to the active controller when they are due, and handles the
//! responses.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;

use crate::broker::component::Component;
use crate::broker::controller_channel::{Connection, ControllerChannel, ControllerRequest};
use crate::broker::forwards::Forwards;
use crate::broker::isr_changes::IsrChanges;
use crate::broker::lifecycle::LifecycleRequest;
use crate::broker::node::Node;
use crate::broker::partitions::{Partitions, Replicas};
use crate::broker::producer_ids::{ProducerIds, id_response};
use crate::coordinator::Requester;
use crate::coordinator::respond;
use crate::error::ErrorCode;
use crate::event::Event;
use crate::ids::{ConnId, NodeId, TopicName};
use crate::machine::Effects;
use crate::message::admin::{CreatableTopic, CreateTopicsRequest};
use crate::message::cluster::AllocateProducerIdsRequest;
use crate::message::partition::AlterPartitionRequest;
use crate::message::{Request, Response};
use crate::time::{Instant, Now, earliest};

/// All requests to the controller, pending or in flight.
#[derive(Clone, Debug)]
pub(super) struct ControllerRequests {
    channel: ControllerChannel,
    pub forwards: Forwards,
    pub isr_changes: IsrChanges,
    pub producer_ids: ProducerIds,
    /// Topics whose automatic creation is in progress.
    creating: BTreeSet<TopicName>,
}

impl ControllerRequests {
    pub(super) fn new() -> Self {
        ControllerRequests {
            channel: ControllerChannel::new(),
            forwards: Forwards::new(),
            isr_changes: IsrChanges::default(),
            producer_ids: ProducerIds::default(),
            creating: BTreeSet::new(),
        }
    }

    /// Returns the earliest time at which the next request can be sent.
    pub(super) fn next_send(&self, node: &Node) -> Option<Instant> {
        earliest([
            self.channel.when(Connection::Lifecycle, node.lifecycle.deadline()),
            self.channel.when(Connection::Isr, self.next_isr_send(node)),
            self.channel.when(Connection::Work, self.next_work_send(node)),
        ])
    }

    fn next_isr_send(&self, node: &Node) -> Option<Instant> {
        if node.lifecycle.is_registered() { self.isr_changes.next_send() } else { None }
    }

    fn next_work_send(&self, node: &Node) -> Option<Instant> {
        let producer_ids = self.producer_ids.next_send().filter(|_| node.lifecycle.is_registered());
        earliest([self.forwards.next_send(), producer_ids])
    }

    /// Handles InitProducerId without a transactional id. Always allocates a new producer id,
    /// ignoring any id in the request.
    pub(super) fn init_producer_id(&mut self, now: Now, client: Requester, out: &mut Effects) {
        if let Some(id) = self.producer_ids.take(now.mono, client) {
            respond(client, id_response(Ok(id)), out);
        }
    }

    /// Sends the requests that are due.
    pub(super) fn run(
        &mut self,
        now: Now,
        node: &mut Node,
        partitions: &Partitions,
        out: &mut Effects,
    ) {
        let is_ready = |at: Option<Instant>| at.is_some_and(|at| at <= now.mono);
        if is_ready(node.lifecycle.deadline())
            && self.channel.ready(now.mono, Connection::Lifecycle, &node.setup.server, out)
        {
            self.report(now, node, partitions, out);
        }
        if is_ready(self.next_isr_send(node))
            && self.channel.ready(now.mono, Connection::Isr, &node.setup.server, out)
        {
            self.send_isr_changes(now, node, out);
        }
        if is_ready(self.next_work_send(node))
            && self.channel.ready(now.mono, Connection::Work, &node.setup.server, out)
        {
            self.send_work(now, node, out);
        }
    }

    #[inline(never)]
    fn report(&mut self, now: Now, node: &mut Node, partitions: &Partitions, out: &mut Effects) {
        let caught_up = node.metadata.is_published();
        let applied = node.metadata.applied();
        // The timeout is short enough to retry a heartbeat before the session expires.
        let deadline = now.mono + node.setup.broker.broker_heartbeat_interval * 2;
        let (request, tag) = match node.lifecycle.report(now.mono, &node.setup, applied, caught_up)
        {
            LifecycleRequest::Register(request) => {
                (Request::BrokerRegistration(request), ControllerRequest::Registration)
            }
            LifecycleRequest::Heartbeat(mut request) => {
                request.logs = partitions.leaderless_logs(node.setup.server.defects);
                (Request::BrokerHeartbeat(request), ControllerRequest::Heartbeat)
            }
        };
        self.channel.send(Connection::Lifecycle, Arc::new(request), deadline, tag, out);
    }

    #[cold]
    fn send_isr_changes(&mut self, now: Now, node: &Node, out: &mut Effects) {
        let deadline = now.mono + node.setup.broker.request_timeout;
        let broker_epoch = node.lifecycle.epoch();
        let node = node.id();
        let partitions = self.isr_changes.send();
        let request = AlterPartitionRequest { node, broker_epoch, partitions };
        let request = Arc::new(Request::AlterPartition(request));
        self.channel.send(
            Connection::Isr,
            request,
            deadline,
            ControllerRequest::AlterPartition,
            out,
        );
    }

    #[cold]
    fn send_work(&mut self, now: Now, node: &Node, out: &mut Effects) {
        let deadline = now.mono + node.setup.broker.request_timeout;
        let is_ready = |at: Option<Instant>| at.is_some_and(|at| at <= now.mono);
        if node.lifecycle.is_registered() && is_ready(self.producer_ids.next_send()) {
            self.producer_ids.on_sent();
            let epoch = node.lifecycle.epoch();
            let node = node.id();
            let request = AllocateProducerIdsRequest { node, epoch };
            let request = Arc::new(Request::AllocateProducerIds(request));
            self.channel.send(
                Connection::Work,
                request,
                deadline,
                ControllerRequest::ProducerIds,
                out,
            );
        }
        for (number, request, until) in self.forwards.take_ready(now.mono) {
            let tag = ControllerRequest::Forward(number);
            self.channel.send(Connection::Work, request, until, tag, out);
        }
    }

    /// Switches to the current quorum leader. Requests in flight to the previous leader fail and
    /// are retried.
    pub(super) fn follow(
        &mut self,
        now: Now,
        leader: Option<NodeId>,
        node: &mut Node,
        partitions: &mut Partitions,
        out: &mut Effects,
    ) {
        for tag in self.channel.follow(leader, out) {
            self.failed(now, &tag, node, partitions, out);
        }
    }

    pub(super) fn opened(&mut self, conn: ConnId) {
        self.channel.opened(conn);
    }

    pub(super) fn closed(
        &mut self,
        now: Now,
        conn: ConnId,
        node: &mut Node,
        partitions: &mut Partitions,
        out: &mut Effects,
    ) {
        for tag in self.channel.closed(now.mono, conn, &mut node.rng) {
            self.failed(now, &tag, node, partitions, out);
        }
    }

    /// Fails in-flight requests that have timed out.
    pub(super) fn expire_sent(
        &mut self,
        now: Now,
        node: &mut Node,
        partitions: &mut Partitions,
        out: &mut Effects,
    ) {
        for tag in self.channel.expire(now.mono, &mut node.rng, out) {
            self.failed(now, &tag, node, partitions, out);
        }
    }

    /// Handles a request that received no response, so that it can be retried.
    fn failed(
        &mut self,
        now: Now,
        tag: &ControllerRequest,
        node: &mut Node,
        partitions: &mut Partitions,
        out: &mut Effects,
    ) {
        match tag {
            ControllerRequest::Registration | ControllerRequest::Heartbeat => {
                node.lifecycle.failed(now.mono, &mut node.rng);
            }
            ControllerRequest::AlterPartition => {
                let replicas = &mut Replicas::new(now, node, partitions);
                self.isr_changes.refused(replicas, ErrorCode::NetworkException, out);
            }
            ControllerRequest::ProducerIds => self.producer_ids.on_failure(now.mono),
            ControllerRequest::Forward(number) => self.forwards.failed(now.mono, *number),
            // The next client request for the topic retries the creation.
            ControllerRequest::AutoCreate(name) => {
                self.creating.remove(name);
            }
        }
    }

    pub(super) fn on_response(
        &mut self,
        now: Now,
        (conn, correlation): Requester,
        response: &Arc<Response>,
        node: &mut Node,
        partitions: &mut Partitions,
        out: &mut Effects,
    ) {
        let Some(tag) = self.channel.on_response(conn, correlation) else { return };
        match (&tag, &**response) {
            (ControllerRequest::Registration, Response::BrokerRegistration(response)) => {
                if node.lifecycle.registered(now.mono, response, &mut node.rng) {
                    out.note(Event::Registered { epoch: response.epoch });
                }
            }
            (ControllerRequest::Heartbeat, Response::BrokerHeartbeat(response)) => {
                let interval = node.setup.broker.broker_heartbeat_interval;
                node.lifecycle.on_heartbeat_response(now.mono, response, interval, &mut node.rng);
            }
            (ControllerRequest::AlterPartition, Response::AlterPartition(response)) => {
                let replicas = &mut Replicas::new(now, node, partitions);
                self.isr_changes.on_response(replicas, response, out);
            }
            (ControllerRequest::ProducerIds, Response::AllocateProducerIds(response)) => {
                for (client, id) in self.producer_ids.on_response(now.mono, response) {
                    respond(client, id_response(Ok(id)), out);
                }
            }
            (ControllerRequest::Forward(number), _) => {
                self.forwards.on_response(now.mono, *number, response, out)
            }
            (ControllerRequest::AutoCreate(name), _) => {
                self.creating.remove(name);
            }
            // A response of the wrong type is treated as no response.
            (
                ControllerRequest::Registration
                | ControllerRequest::Heartbeat
                | ControllerRequest::AlterPartition
                | ControllerRequest::ProducerIds,
                _,
            ) => self.failed(now, &tag, node, partitions, out),
        }
    }

    /// Sends error responses for client requests that timed out waiting for the controller.
    pub(super) fn expire(&mut self, now: Now, out: &mut Effects) {
        self.forwards.expire(now.mono, out);
        while let Some(client) = self.producer_ids.expire(now.mono) {
            respond(client, id_response(Err(ErrorCode::CoordinatorLoadInProgress)), out);
        }
    }

    /// Creates missing topics that a client requested (`auto.create.topics.enable`).
    pub(super) fn auto_create(
        &mut self,
        now: Now,
        node: &Node,
        names: &[TopicName],
        out: &mut Effects,
    ) {
        for name in names {
            let topic = CreatableTopic {
                name: name.clone(),
                num_partitions: node.setup.broker.num_partitions,
                replication_factor: node.setup.broker.default_replication_factor,
                assignments: alloc::vec![],
                configs: alloc::vec![],
            };
            self.create_topic(now, node, topic, out);
        }
    }

    /// Sends CreateTopics, unless one is in flight for the topic or the connection is not ready.
    /// The request is not queued, because the client that needs the topic retries.
    pub(super) fn create_topic(
        &mut self,
        now: Now,
        node: &Node,
        topic: CreatableTopic,
        out: &mut Effects,
    ) {
        if self.creating.contains(&topic.name)
            || !self.channel.ready(now.mono, Connection::Work, &node.setup.server, out)
        {
            return;
        }
        self.creating.insert(topic.name.clone());
        let timeout = node.setup.broker.request_timeout;
        let tag = ControllerRequest::AutoCreate(topic.name.clone());
        let request = Arc::new(Request::CreateTopics(CreateTopicsRequest {
            timeout,
            validate_only: false,
            topics: alloc::vec![topic],
        }));
        self.channel.send(Connection::Work, request, now.mono + timeout, tag, out);
    }
}

impl Component for ControllerRequests {
    fn deadline(&self) -> Option<Instant> {
        let forwards = self.forwards.deadline();
        let ids = self.producer_ids.deadline();
        earliest([forwards, ids, self.channel.deadline()])
    }

    fn hang_up(&mut self, conn: ConnId) {
        self.forwards.hang_up(conn);
        self.producer_ids.hang_up(conn);
    }

    fn check(&self) {
        self.producer_ids.check();
    }
}
