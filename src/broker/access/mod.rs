//! Tracks the principal of each client connection and authorizes its requests.
//!
//! Requests are authorized here before they are handled, including those that are forwarded to the
//! controller. The controller accepts requests only from cluster nodes and does not need the
//! original principal.

pub(super) mod describe;
mod needs;
mod parts;

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::access::acl::{Operation, ResourceType};
use crate::access::{Authorizer, Peer, Principal};
use crate::broker::access::needs::{RequiredPermission, Requirements, needs};
use crate::broker::component::Component;
use crate::broker::node::Node;
use crate::coordinator::Requester;
use crate::error::ErrorCode;
use crate::ids::ConnId;
use crate::machine::{Effect, Effects};
use crate::message::metadata::MetadataRequest;
use crate::message::produce::Acks;
use crate::message::{Request, Response, error_response};
use crate::metadata::Image;
use crate::time::Instant;

#[derive(Clone, Debug)]
pub(super) struct Access {
    /// If `None`, all requests are allowed.
    authorizer: Option<Authorizer>,
    /// The connections whose principal the driver has reported. All other connections are internal
    /// to the cluster.
    peers: BTreeMap<ConnId, Arc<Peer>>,
    /// Requests that are only partly authorized, or whose responses must be filtered.
    partial: BTreeMap<ConnId, Partial>,
}

#[derive(Clone, Debug)]
struct Partial {
    client: Requester,
    request: Arc<Request>,
    refused: Vec<Response>,
}

/// The result of authorizing a request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Serve,
    /// Handle only this authorized part of the request.
    ServePart(Arc<Request>),
    Refuse(Response),
    /// Close the connection, because no response can carry the error.
    HangUp,
}

/// A requesting principal, with the state that is needed to check its permissions.
struct Caller<'a> {
    authorizer: &'a Authorizer,
    image: &'a Image,
    peer: &'a Peer,
}

impl Caller<'_> {
    fn may(&self, (kind, operation): RequiredPermission, name: &str) -> bool {
        self.authorizer.allows(&self.image.acls, self.peer, operation, (kind, name))
    }

    fn may_on_cluster(&self, operation: Operation) -> bool {
        self.authorizer.allows_on_cluster(&self.image.acls, self.peer, operation)
    }

    /// Returns the resource type of the first request-level permission that the principal lacks.
    fn lacks(&self, request: &Request, needs: &Requirements<'_>) -> Option<ResourceType> {
        let missing = needs.whole.iter().flatten().find(|(right, name)| !self.may(*right, name));
        let ((kind, _), _) = missing?;
        // KIP-679: write permission on any topic also allows requesting a producer id.
        let acls = &self.image.acls;
        let write = Operation::Write;
        let may_write =
            || self.authorizer.allows_somewhere(acls, self.peer, write, ResourceType::Topic);
        let is_idempotent = matches!(request, Request::InitProducerId(init_producer_id)
            if init_producer_id.transactional_id.is_none());
        (!is_idempotent || !may_write()).then_some(*kind)
    }

    /// Removes the resources that `may` denies from a request. Returns the error response for them
    /// and whether the request is now empty, or `None` if nothing was denied.
    fn divide(
        &self,
        request: &mut Arc<Request>,
        error: ErrorCode,
        may: impl Fn(ResourceType, &str) -> bool,
    ) -> Option<(Response, bool)> {
        let mut refused = Request::clone(request);
        let mut found = false;
        parts::retain(&mut refused, self.image, &mut |kind, name| {
            let is_refused = name.is_some_and(|name| !may(kind, name));
            found |= is_refused;
            is_refused
        });
        if !found {
            return None;
        }
        let mut is_empty = true;
        parts::retain(Arc::make_mut(request), self.image, &mut |kind, name| {
            let stays = name.is_none_or(|name| may(kind, name));
            is_empty &= !stays;
            stays
        });
        let denial = if let Request::OffsetDelete(request) = &refused {
            parts::offset_delete_error(request, error)
        } else {
            refuse(&refused, error).expect("every multi-resource request has an error response")
        };
        Some((denial, is_empty))
    }
}

/// Builds the error response for any request. Returns `None` for inter-node requests that have no
/// error response.
fn refuse(request: &Request, error: ErrorCode) -> Option<Response> {
    let denial = error_response::served(request, error)
        .or_else(|| error_response::coordinated(request, error));
    denial.or_else(|| error_response::controlled(request, error))
}

const fn error_of(kind: ResourceType) -> ErrorCode {
    match kind {
        ResourceType::Topic => ErrorCode::TopicAuthorizationFailed,
        ResourceType::Group => ErrorCode::GroupAuthorizationFailed,
        ResourceType::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
        ResourceType::Cluster | ResourceType::DelegationToken | ResourceType::User => {
            ErrorCode::ClusterAuthorizationFailed
        }
    }
}

impl Access {
    pub(super) fn new(authorizer: Option<Authorizer>) -> Self {
        Access { authorizer, peers: BTreeMap::new(), partial: BTreeMap::new() }
    }

    pub(super) fn identified(&mut self, conn: ConnId, peer: Arc<Peer>) {
        self.peers.insert(conn, peer);
    }

    /// Returns the listener that accepted the connection, if known.
    pub(super) fn listener(&self, conn: ConnId) -> Option<&str> {
        self.peers.get(&conn).map(|peer| &*peer.listener)
    }

    /// Returns the principal of the connection, if known.
    pub(super) fn principal(&self, conn: ConnId) -> Option<&Principal> {
        self.peers.get(&conn).map(|peer| &peer.principal)
    }

    /// Authorizes a client request.
    pub(super) fn check(
        &mut self,
        node: &Node,
        client: Requester,
        request: &Arc<Request>,
    ) -> Verdict {
        let Access { authorizer: Some(authorizer), peers, partial } = self else {
            return Verdict::Serve;
        };
        let Some(peer) = peers.get(&client.0) else { return Verdict::Serve };
        let caller = Caller { authorizer, image: node.image(), peer };
        let needs = needs(request);
        if authorizer.is_super(peer) || needs.instead.is_some_and(|it| caller.may_on_cluster(it)) {
            return Verdict::Serve;
        }
        if let Some(kind) = caller.lacks(request, &needs) {
            return refused(request, refuse(request, error_of(kind)));
        }
        let mut part = Arc::clone(request);
        let mut divided: Vec<(Response, bool)> = Vec::new();
        for right in needs.each {
            let resource_type = right.0;
            let error = error_of(right.0);
            let may = |kind, name: &str| kind != resource_type || caller.may(*right, name);
            divided.extend(caller.divide(&mut part, error, may));
        }
        if let Request::Metadata(request) = &**request {
            divided.extend(uncreated(&caller, node, request, &mut part));
        }
        let is_empty = divided.last().is_some_and(|(_, is_empty)| *is_empty);
        let denials: Vec<Response> = divided.into_iter().map(|(denial, _)| denial).collect();
        let is_whole = denials.is_empty();
        if !is_whole && is_done_whole(request) {
            return refused(request, undone(&part, denials));
        }
        // A Metadata response also lists the brokers, so it is served even with no topics left.
        if is_empty && !matches!(**request, Request::Metadata(_)) {
            return refused(request, denials.into_iter().reduce(parts::joined));
        }
        if !is_whole || parts::needs_redaction(request) {
            let pending = Partial { client, request: Arc::clone(request), refused: denials };
            partial.insert(client.0, pending);
        }
        if is_whole { Verdict::Serve } else { Verdict::ServePart(part) }
    }

    /// Post-processes the responses in `out` from index `from`: hides unauthorized resources and
    /// adds the errors for denied ones. Returns the connections that it closed because a partly
    /// denied request has no response (acks=0).
    pub(super) fn complete(
        &mut self,
        image: &Image,
        out: &mut Effects,
        from: usize,
    ) -> Vec<ConnId> {
        let mut closed = Vec::new();
        let (Some(authorizer), false) = (&self.authorizer, self.partial.is_empty()) else {
            return closed;
        };
        for effect in out.since(from) {
            if let Effect::Respond { to, correlation, response } = effect {
                let client = (*to, *correlation);
                let Some(partial) = take(&mut self.partial, client) else { continue };
                let mut reply = Response::clone(response);
                if let Some(peer) = self.peers.get(to) {
                    let caller = Caller { authorizer, image, peer };
                    let visible = |kind, name: &str| caller.may((kind, Operation::Describe), name);
                    parts::redact(&mut reply, &partial.request, image, visible);
                }
                *response = Arc::new(partial.refused.into_iter().fold(reply, parts::joined));
            } else if let Effect::Served { to, correlation } = effect {
                let conn = *to;
                let client = (*to, *correlation);
                if take(&mut self.partial, client)
                    .is_some_and(|partial| !partial.refused.is_empty())
                {
                    *effect = Effect::Close { conn };
                    closed.push(conn);
                }
            }
        }
        closed
    }
}

fn take(partial: &mut BTreeMap<ConnId, Partial>, client: Requester) -> Option<Partial> {
    let is_its = partial.get(&client.0).is_some_and(|partial| partial.client == client);
    if is_its { partial.remove(&client.0) } else { None }
}

fn refused(request: &Request, denial: Option<Response>) -> Verdict {
    let expects_response =
        !matches!(request, Request::Produce(produce) if produce.acks == Acks::None);
    denial.filter(|_| expects_response).map_or(Verdict::HangUp, Verdict::Refuse)
}

/// Removes the topics that a Metadata request would auto-create but its principal may not create.
fn uncreated(
    caller: &Caller<'_>,
    node: &Node,
    request: &MetadataRequest,
    part: &mut Arc<Request>,
) -> Option<(Response, bool)> {
    let creates = request.allow_auto_topic_creation && node.setup.broker.auto_create_topics;
    if !creates || caller.may_on_cluster(Operation::Create) {
        return None;
    }
    let right = (ResourceType::Topic, Operation::Create);
    let may = |_, name: &str| caller.image.names.contains_key(name) || caller.may(right, name);
    caller.divide(part, ErrorCode::TopicAuthorizationFailed, may)
}

/// Returns whether the whole request fails if any part of it is denied.
const fn is_done_whole(request: &Request) -> bool {
    matches!(request, Request::AddPartitionsToTxn(_) | Request::ConsumerGroupHeartbeat(_))
}

/// Builds the response to a request that fails as a whole because a part of it was denied.
fn undone(rest: &Request, denials: Vec<Response>) -> Option<Response> {
    let mut denials = denials.into_iter();
    let mut response = denials.next()?;
    if let Response::AddPartitionsToTxn(refused) = &mut response {
        // Each partition reports either its own error or OPERATION_NOT_ATTEMPTED.
        refused.error = ErrorCode::None;
        let rest = error_response::coordinated(rest, ErrorCode::OperationNotAttempted);
        let Some(Response::AddPartitionsToTxn(rest)) = rest else { return Some(response) };
        for ((_, partitions), (_, others)) in refused.transactions.iter_mut().zip(rest.transactions)
        {
            partitions.extend(others);
        }
    }
    Some(response)
}

impl Component for Access {
    fn deadline(&self) -> Option<Instant> {
        None
    }

    fn hang_up(&mut self, conn: ConnId) {
        self.peers.remove(&conn);
        self.partial.remove(&conn);
    }
}
