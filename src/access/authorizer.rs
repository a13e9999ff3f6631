//! Authorizes operations as Kafka's `StandardAuthorizer` does. A deny ACL overrides all allow ACLs,
//! and an operation that no ACL allows is denied.

use alloc::sync::Arc;

use crate::access::acl::{
    Acl, CLUSTER_NAME, Operation, Pattern, PatternType, Permission, ResourceType, WILDCARD,
};
use crate::access::{Acls, Peer, Principal};

/// An authorizer and its settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authorizer {
    /// Principals that may perform every operation.
    super_users: Arc<[Principal]>,
    /// Whether every operation is allowed on a resource that has no ACLs.
    allow_if_no_acl: bool,
}

impl Authorizer {
    #[must_use]
    pub fn new(super_users: Arc<[Principal]>, allow_if_no_acl: bool) -> Self {
        Authorizer { super_users, allow_if_no_acl }
    }

    #[must_use]
    pub fn is_super(&self, peer: &Peer) -> bool {
        self.super_users.contains(&peer.principal)
    }

    /// Returns whether the peer may perform the operation on the named resource.
    #[must_use]
    pub fn allows(
        &self,
        acls: &Acls,
        peer: &Peer,
        operation: Operation,
        (kind, name): (ResourceType, &str),
    ) -> bool {
        if self.is_super(peer) {
            return true;
        }
        let mut found = false;
        let mut allowed = false;
        for acl in acls.covering(kind, name) {
            found = true;
            if acl.binds(peer) && acl.covers(operation) {
                match acl.permission {
                    Permission::Deny => return false,
                    Permission::Allow => allowed = true,
                }
            }
        }
        allowed || (!found && self.allow_if_no_acl)
    }

    #[must_use]
    pub fn allows_on_cluster(&self, acls: &Acls, peer: &Peer, operation: Operation) -> bool {
        self.allows(acls, peer, operation, (ResourceType::Cluster, CLUSTER_NAME))
    }

    /// Returns whether the peer may perform the operation on at least one possible resource of this
    /// type. That is the case if some allow ACL is not entirely overridden by a deny ACL.
    #[must_use]
    pub fn allows_somewhere(
        &self,
        acls: &Acls,
        peer: &Peer,
        operation: Operation,
        kind: ResourceType,
    ) -> bool {
        // As in Kafka, checking an arbitrary name detects principals that may access every
        // resource.
        if self.allows(acls, peer, operation, (kind, "hardcode")) {
            return true;
        }
        let bound = || {
            let matching = acls.of(kind).filter(|acl| acl.binds(peer));
            matching.filter(|acl| [operation, Operation::All].contains(&acl.operation))
        };
        let denied = |allowed: &Pattern| {
            bound().filter(|acl| acl.permission == Permission::Deny).any(|acl| {
                let is_same = acl.pattern == *allowed || *acl.pattern.name == *WILDCARD;
                match acl.pattern.how {
                    PatternType::Literal => is_same,
                    PatternType::Prefixed => allowed.name.starts_with(&*acl.pattern.name),
                }
            })
        };
        bound().any(|acl| acl.permission == Permission::Allow && !denied(&acl.pattern))
    }
}

impl Acl {
    fn binds(&self, peer: &Peer) -> bool {
        let name = self.principal.strip_prefix(Principal::TYPE);
        let name = name.and_then(|rest| rest.strip_prefix(':'));
        let is_principal =
            name.is_some_and(|name| name == WILDCARD || *name == *peer.principal.name);
        is_principal && (*self.host == *WILDCARD || self.host == peer.host)
    }

    /// Returns whether this ACL applies to the operation. Allowing Read, Write, Delete or Alter
    /// implies Describe, and allowing AlterConfigs implies DescribeConfigs. A deny ACL implies
    /// nothing.
    fn covers(&self, operation: Operation) -> bool {
        if [operation, Operation::All].contains(&self.operation) {
            return true;
        }
        let implies: &[Operation] = match operation {
            Operation::Describe => {
                &[Operation::Read, Operation::Write, Operation::Delete, Operation::Alter]
            }
            Operation::DescribeConfigs => &[Operation::AlterConfigs],
            Operation::All
            | Operation::Read
            | Operation::Write
            | Operation::Create
            | Operation::Delete
            | Operation::Alter
            | Operation::ClusterAction
            | Operation::AlterConfigs
            | Operation::IdempotentWrite
            | Operation::CreateTokens
            | Operation::DescribeTokens
            | Operation::TwoPhaseCommit => &[],
        };
        self.permission == Permission::Allow && implies.contains(&self.operation)
    }
}
