//! A member of a classic group.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::coordinator::Requester;
use crate::coordinator::group::record::ClassicMemberValue;
use crate::message::group::JoinGroupRequest;
use crate::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassicMember {
    pub instance: Option<Arc<str>>,
    pub client_id: Arc<str>,
    pub client_host: Arc<str>,
    pub session_timeout: Duration,
    pub rebalance_timeout: Duration,
    /// The assignors that the member supports, in order of preference, each with its subscription.
    pub protocols: Vec<(Arc<str>, Bytes)>,
    pub assignment: Bytes,
    /// A JoinGroup that waits for the other members to join.
    pub joining: Option<Requester>,
    /// A SyncGroup that waits for the assignment.
    pub syncing: Option<Requester>,
    /// Whether the member has sent SyncGroup in this generation.
    pub synced: bool,
    /// Whether the member has yet to receive its id. It cannot send heartbeats until then.
    pub is_new: bool,
}

impl ClassicMember {
    pub(super) fn new(join: &JoinGroupRequest, to: Requester) -> Self {
        ClassicMember {
            instance: join.instance.clone(),
            client_id: join.client_id.clone(),
            client_host: join.client_host.clone(),
            session_timeout: join.session_timeout,
            rebalance_timeout: join.rebalance_timeout,
            protocols: join.protocols.clone(),
            assignment: Bytes::new(),
            joining: Some(to),
            syncing: None,
            synced: false,
            is_new: true,
        }
    }

    pub(super) fn load(value: &ClassicMemberValue, protocol: Option<&Arc<str>>) -> Self {
        let protocol = protocol.map(|name| (name.clone(), value.subscription.clone()));
        ClassicMember {
            instance: value.instance.clone(),
            client_id: value.client_id.clone(),
            client_host: value.client_host.clone(),
            session_timeout: value.session_timeout,
            rebalance_timeout: value.rebalance_timeout,
            protocols: protocol.into_iter().collect(),
            assignment: value.assignment.clone(),
            joining: None,
            syncing: None,
            synced: true,
            is_new: false,
        }
    }

    /// Updates the settings and subscriptions from a new JoinGroup.
    pub(super) fn update(&mut self, join: &JoinGroupRequest) {
        self.session_timeout = join.session_timeout;
        self.rebalance_timeout = join.rebalance_timeout;
        self.protocols = join.protocols.clone();
    }

    pub(super) fn is_joining(&self) -> bool {
        self.joining.is_some()
    }

    pub(super) fn is_syncing(&self) -> bool {
        self.syncing.is_some()
    }

    pub(super) fn has_protocol(&self, protocol: &str) -> bool {
        self.protocols.iter().any(|(name, _)| **name == *protocol)
    }

    /// Returns the member's subscription for an assignor.
    pub(in crate::coordinator::group) fn subscription(&self, protocol: Option<&str>) -> Bytes {
        let mut protocols = self.protocols.iter();
        let found = protocols.find(|(name, _)| Some(&**name) == protocol);
        found.map(|(_, subscription)| subscription.clone()).unwrap_or_default()
    }
}
