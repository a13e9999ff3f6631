//! Authorizes requests to a controller. Only cluster nodes and other principals with the
//! ClusterAction permission may send them. A controller therefore does not check the client on
//! whose behalf a broker forwards a request.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use crate::access::acl::Operation;
use crate::access::{Authorizer, Peer};
use crate::coordinator::{Requester, respond};
use crate::error::ErrorCode;
use crate::ids::ConnId;
use crate::machine::{Effect, Effects, Input};
use crate::message::error_response;
use crate::metadata::Image;

#[derive(Clone, Debug)]
pub(super) struct Guard {
    /// `None` allows all requests.
    authorizer: Option<Authorizer>,
    /// The connections whose peer the driver has identified. All others are internal to the
    /// cluster.
    peers: BTreeMap<ConnId, Arc<Peer>>,
}

impl Guard {
    pub(super) fn new(authorizer: Option<Authorizer>) -> Self {
        Guard { authorizer, peers: BTreeMap::new() }
    }

    /// Returns whether an input may be processed. Rejects an unauthorized request.
    pub(super) fn admits(&mut self, image: &Image, input: &Input, out: &mut Effects) -> bool {
        let Some(authorizer) = &self.authorizer else { return true };
        if let Input::Identified { from, who: peer } = input {
            self.peers.insert(*from, Arc::clone(peer));
        } else if let Input::Closed { conn } = input {
            self.peers.remove(conn);
        } else if let Input::Request { from, correlation, request } = input
            && let Some(peer) = self.peers.get(from)
            && !authorizer.allows_on_cluster(&image.acls, peer, Operation::ClusterAction)
        {
            let client: Requester = (*from, *correlation);
            match error_response::controlled(request, ErrorCode::ClusterAuthorizationFailed) {
                Some(denial) => respond(client, denial, out),
                None => {
                    out.push(Effect::Close { conn: *from });
                    self.peers.remove(from);
                }
            }
            return false;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::Principal;
    use crate::ids::{CorrelationId, NodeId};
    use crate::message::Request;
    use crate::message::cluster::UnregisterBrokerRequest;

    #[test]
    fn only_nodes_and_internal_connections_are_served() {
        let nodes = [Principal::user("node")];
        let mut guard = Guard::new(Some(Authorizer::new(nodes.into(), false)));
        let image = Image::default();
        let conn = ConnId::inbound(1);
        let request =
            Arc::new(Request::UnregisterBroker(UnregisterBrokerRequest { node: NodeId(1) }));
        let input = Input::Request { from: conn, correlation: CorrelationId(0), request };
        let mut admits = |input: &Input| {
            let mut out = Effects::new();
            (guard.admits(&image, input, &mut out), out.len())
        };
        assert_eq!(admits(&input), (true, 0));
        for (name, served) in [("node", (true, 0)), ("ann", (false, 1))] {
            let principal = Principal::user(name);
            let peer =
                Arc::new(Peer { principal, listener: "CONTROLLER".into(), host: "::1".into() });
            assert_eq!(admits(&Input::Identified { from: conn, who: peer }), (true, 0));
            assert_eq!(admits(&input), served, "{name}");
        }
        assert_eq!(admits(&Input::Closed { conn }), (true, 0));
        assert_eq!(admits(&input), (true, 0), "closing the connection drops its identity");
    }
}
