//! Dispatches each request and response to the responsible component.

use alloc::sync::Arc;

use crate::broker::access::Verdict;
use crate::broker::coordination::{self, Resources};
use crate::broker::partitions::Replicas;
use crate::broker::process::Broker;
use crate::broker::produce::NextStep;
use crate::broker::transaction::{self, VerificationResult, markers};
use crate::broker::{
    controller_channel, fetch, fetcher, lookup, metadata_api, offsets, overview, produce,
};
use crate::coordinator::{Requester, refuse, respond};
use crate::error::ErrorCode;
use crate::machine::{Effect, Effects};
use crate::message::fetch::FetchResponse;
use crate::message::metadata::MetadataRequest;
use crate::message::store::StoreResponse;
use crate::message::transaction::WriteTxnMarkersRequest;
use crate::message::{Request, Response, coordinated, error_response, operator_query, quorum};
use crate::time::Now;

impl Broker {
    pub(super) fn serve(
        &mut self,
        now: Now,
        client: Requester,
        request: &Arc<Request>,
        out: &mut Effects,
    ) {
        if self.shutdown.is_leaving() {
            // The final flush has started, and nothing may be appended after it.
            return;
        }
        let mut active = None;
        if let Request::Fetch(fetch) = &**request {
            let replicas = &mut Replicas::new(now, &self.node, &mut self.partitions);
            match self.sessions.begin(replicas, client, fetch) {
                Ok(fetch) => active = fetch.map(|fetch| Arc::new(Request::Fetch(fetch))),
                Err(error) => {
                    return respond(client, Response::Fetch(FetchResponse::failed(error)), out);
                }
            }
        }
        let request = active.as_ref().unwrap_or(request);
        let part = &mut None;
        let request = match self.access.check(&self.node, client, request) {
            Verdict::Serve => request,
            Verdict::ServePart(served) => part.insert(served),
            Verdict::Refuse(denial) => return respond(client, denial, out),
            Verdict::HangUp => {
                out.push(Effect::Close { conn: client.0 });
                return self.hang_up(client.0);
            }
        };
        let principal = self.access.principal(client.0);
        let smaller = self.throttles.begin(&self.node, client, principal, request);
        self.dispatch(now, client, smaller.as_ref().unwrap_or(request), out);
    }

    fn dispatch(&mut self, now: Now, client: Requester, request: &Arc<Request>, out: &mut Effects) {
        let Broker { node, partitions, controller, fetches, lookups, deletions, .. } = self;
        let replicas = &mut Replicas::new(now, node, partitions);
        match &**request {
            Request::Produce(produce) => {
                let next = produce::produce(replicas, &mut self.produces, client, produce, out);
                self.finish(now, client, request, next);
            }
            Request::Fetch(fetch) => fetch::fetch(replicas, fetches, client, request, fetch, out),
            Request::ListOffsets(body) => lookup::list(replicas, lookups, client, body, out),
            Request::OffsetForLeaderEpoch(body) => offsets::epoch_ends(replicas, client, body, out),
            Request::DeleteRecords(body) => offsets::delete(replicas, deletions, client, body, out),
            Request::InitProducerId(request) if request.transactional_id.is_none() => {
                controller.init_producer_id(now, client, out);
            }
            Request::WriteTxnMarkers(request) => self.write_markers(now, client, request, out),
            Request::DescribeProducers(request) => {
                let response = transaction::describe_producers(replicas, request);
                respond(client, Response::DescribeProducers(response), out);
            }
            Request::Metadata(request) => self.serve_metadata(now, client, request, out),
            Request::DescribeCluster(request) => {
                let server = &node.setup.server;
                let listener = self.access.listener(client.0);
                let response =
                    metadata_api::describe_cluster(server, node.image(), request, listener);
                respond(client, Response::DescribeCluster(response), out);
            }
            operator_query!(Request) => {
                let response = overview::handle(node, partitions, request)
                    .expect("every read-only admin request has a handler");
                respond(client, response, out);
            }
            Request::CreateAcls(_) | Request::DeleteAcls(_)
                if node.setup.broker.authorizer().is_none() =>
            {
                let denial = error_response::controlled(request, ErrorCode::SecurityDisabled);
                respond(client, denial.expect("the API has an error response"), out);
            }
            Request::CreateAcls(_)
            | Request::DeleteAcls(_)
            | Request::AlterUserScramCredentials(_)
            | Request::CreateTopics(_)
            | Request::DeleteTopics(_)
            | Request::CreatePartitions(_)
            | Request::AlterPartitionReassignments(_)
            | Request::ElectLeaders(_)
            | Request::IncrementalAlterConfigs(_)
            | Request::AlterClientQuotas(_)
            | Request::DescribeQuorum(_)
            | Request::ListPartitionReassignments(_)
            | Request::UnregisterBroker(_) => controller.forwards.add(now, node, client, request),
            Request::BrokerRegistration(_)
            | Request::BrokerHeartbeat(_)
            | Request::AllocateProducerIds(_)
            | Request::AlterPartition(_) => {
                let response = error_response::controlled(request, ErrorCode::NotController);
                respond(client, response.expect("the API has an error response"), out);
            }
            Request::Store(_) => {
                let refused = StoreResponse::Failed(ErrorCode::UnsupportedVersion);
                respond(client, Response::Store(refused), out);
            }
            Request::InitProducerId(_) | coordinated!(Request) => {
                self.coordinate(now, client, request, out);
            }
            quorum!(Request) => {
                let taken = self.raft.on_request(now, client.0, client.1, request, out);
                assert!(taken, "raft handles every quorum request");
            }
        }
    }

    fn write_markers(
        &mut self,
        now: Now,
        client: Requester,
        request: &WriteTxnMarkersRequest,
        out: &mut Effects,
    ) {
        let Broker { node, partitions, controller, coordinators, transactions, markers, .. } = self;
        let replicas = Replicas::new(now, node, partitions);
        let resources = &mut Resources { replicas, ids: &mut controller.producer_ids };
        let pending = &mut transactions.verifications;
        markers::write(resources, markers, coordinators, pending, client, request, out);
    }

    /// Performs the remaining step of a produce request.
    fn finish(&mut self, now: Now, client: Requester, request: &Arc<Request>, next: NextStep) {
        match next {
            NextStep::Nothing => {}
            NextStep::HangUp => self.hang_up(client.0),
            NextStep::Verify(claim) => {
                self.transactions.verifications.add(now.mono, client, request, claim);
            }
        }
    }

    fn serve_metadata(
        &mut self,
        now: Now,
        client: Requester,
        request: &MetadataRequest,
        out: &mut Effects,
    ) {
        let node = &self.node;
        let config = &self.node.setup.broker;
        let server = &node.setup.server;
        let listener = self.access.listener(client.0);
        let (response, unknown) = metadata_api::metadata(server, node.image(), request, listener);
        let create = request.allow_auto_topic_creation && config.auto_create_topics;
        if create && !unknown.is_empty() {
            // The client finds the topics when it retries.
            self.controller.auto_create(now, node, &unknown, out);
        }
        respond(client, Response::Metadata(response), out);
    }

    /// Handles FindCoordinator, or routes a request to its coordinator.
    fn coordinate(
        &mut self,
        now: Now,
        client: Requester,
        request: &Arc<Request>,
        out: &mut Effects,
    ) {
        let Broker { node, partitions, controller, coordinators, transactions, .. } = self;
        let Request::FindCoordinator(find) = &**request else {
            let replicas = Replicas::new(now, node, partitions);
            let resources = &mut Resources { replicas, ids: &mut controller.producer_ids };
            let verifications = &mut transactions.verifications;
            return coordinators.request(resources, verifications, client, request, out);
        };
        let Some(kind) = find.kind else {
            return refuse(client, request, ErrorCode::InvalidRequest, out);
        };
        if let Some(topic) = coordination::missing_topic(node, kind) {
            controller.create_topic(now, node, topic, out);
        }
        let found = coordination::find(node, kind, &find.keys, self.access.listener(client.0));
        respond(client, Response::FindCoordinator(found), out);
    }

    /// Handles a response from another process.
    pub(super) fn response(
        &mut self,
        now: Now,
        (conn, correlation): Requester,
        response: &Arc<Response>,
        out: &mut Effects,
    ) {
        let from = (conn, correlation);
        let Broker { node, partitions, .. } = self;
        match conn.space() {
            fetcher::SPACE => {
                let replicas = &mut Replicas::new(now, node, partitions);
                self.fetchers.on_response(replicas, from, response, out);
            }
            controller_channel::SPACE => {
                self.controller.on_response(now, from, response, node, partitions, out);
                if self.node.lifecycle.may_shut_down() {
                    self.flush_and_leave(out);
                }
            }
            transaction::SPACE => {
                let image = node.image();
                let completed = self.transactions.on_response(now.mono, image, from, response);
                self.delivered(now, completed.delivered, out);
                self.on_verified(now, completed.verified, out);
            }
            _ => self.raft.response(now, conn, correlation, response, out),
        }
    }

    /// Resumes client requests that waited for verification by their transaction coordinator.
    pub(super) fn on_verified(
        &mut self,
        now: Now,
        all: impl IntoIterator<Item = VerificationResult>,
        out: &mut Effects,
    ) {
        // As for new requests, nothing may be appended after the final flush.
        if self.shutdown.is_leaving() {
            return;
        }
        for verified in all {
            let Broker { node, partitions, produces, controller, coordinators, .. } = self;
            let mut replicas = Replicas::new(now, node, partitions);
            let VerificationResult { client, request, results } = &verified;
            if let Request::Produce(produce) = &**request {
                let next =
                    produce::append_all(&mut replicas, produces, *client, produce, results, out);
                self.finish(now, *client, request, next);
            } else {
                let resources = &mut Resources { replicas, ids: &mut controller.producer_ids };
                coordinators.on_verified(resources, &verified, out);
            }
        }
    }
}
