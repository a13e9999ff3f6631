//! ACL and credential APIs: DescribeAcls (29), CreateAcls (30), DeleteAcls (31),
//! DescribeUserScramCredentials (50) and AlterUserScramCredentials (51).

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::access::acl::AclFilter;
use crate::access::{Acl, ScramCredential, ScramMechanism};
use crate::error::ErrorCode;

/// In this module, a `None` filter, ACL or mechanism stands for an invalid one: it has a value that
/// is unknown to Kafka, or `ANY` where a specific value is required.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeAclsRequest {
    pub filter: Option<AclFilter>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeAclsResponse {
    pub error: ErrorCode,
    pub message: Option<String>,
    pub acls: Vec<Acl>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CreateAclsRequest {
    pub acls: Vec<Option<Acl>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CreateAclsResponse {
    /// One result per requested ACL, in request order.
    pub results: Vec<(ErrorCode, Option<String>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeleteAclsRequest {
    pub filters: Vec<Option<AclFilter>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeleteAclsResponse {
    /// One result per filter, in request order, with the ACLs that it matched.
    pub filters: Vec<(ErrorCode, Option<String>, Vec<Acl>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeUserScramCredentialsRequest {
    /// `None` or an empty list selects all users.
    pub users: Option<Vec<Arc<str>>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeUserScramCredentialsResponse {
    pub error: ErrorCode,
    pub message: Option<String>,
    pub users: Vec<DescribedUser>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribedUser {
    pub user: Arc<str>,
    pub error: ErrorCode,
    pub message: Option<String>,
    /// The mechanism and iteration count of each credential. Salts and keys are never returned.
    pub credentials: Vec<(Option<ScramMechanism>, i32)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AlterUserScramCredentialsRequest {
    pub deletions: Vec<(Arc<str>, Option<ScramMechanism>)>,
    pub upsertions: Vec<ScramUpsertion>,
}

/// Creates or replaces a user's credential.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ScramUpsertion {
    pub user: Arc<str>,
    pub mechanism: Option<ScramMechanism>,
    pub credential: ScramCredential,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AlterUserScramCredentialsResponse {
    /// One result per user.
    pub users: Vec<(Arc<str>, ErrorCode, Option<String>)>,
}
