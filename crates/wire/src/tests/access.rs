//! Sample requests and responses for ACLs and SCRAM credentials.

use seedlog::access::acl::{
    AclFilter, Operation, Pattern, PatternFilter, PatternType, Permission, ResourceType,
};
use seedlog::access::{Acl, ScramCredential, ScramMechanism};
use seedlog::message::access::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, CreateAclsRequest,
    CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
    DescribeAclsResponse, DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse, DescribedUser, ScramUpsertion,
};

use super::*;

fn acl(name: &str, operation: Operation) -> Acl {
    Acl {
        pattern: Pattern {
            kind: ResourceType::TransactionalId,
            name: name.into(),
            how: PatternType::Prefixed,
        },
        principal: "User:ann".into(),
        host: "127.0.0.1".into(),
        operation,
        permission: Permission::Deny,
    }
}

fn filter(how: PatternFilter) -> AclFilter {
    AclFilter {
        kind: Some(ResourceType::Topic),
        name: Some("orders".into()),
        how,
        principal: Some("User:ann".into()),
        host: None,
        operation: Some(Operation::All),
        permission: None,
    }
}

fn rules(_version: i16) -> Request {
    Request::DescribeAcls(DescribeAclsRequest { filter: Some(filter(PatternFilter::Match)) })
}

fn create(_version: i16) -> Request {
    let acls = vec![Some(acl("orders", Operation::TwoPhaseCommit)), None];
    Request::CreateAcls(CreateAclsRequest { acls })
}

fn delete(_version: i16) -> Request {
    let how = [PatternFilter::Any, PatternFilter::Only(PatternType::Literal)];
    let filters = how.map(|how| Some(filter(how))).into_iter().chain([None]).collect();
    Request::DeleteAcls(DeleteAclsRequest { filters })
}

fn users(_version: i16) -> Request {
    let users = Some(vec!["ann".into(), "bob".into()]);
    Request::DescribeUserScramCredentials(DescribeUserScramCredentialsRequest { users })
}

fn passwords(_version: i16) -> Request {
    let credential = ScramCredential {
        salt: Bytes::from_static(b"salt"),
        stored_key: Bytes::from_static(&[1; 64]),
        server_key: Bytes::from_static(&[2; 64]),
        iterations: 4096,
    };
    let mechanism = Some(ScramMechanism::Sha512);
    Request::AlterUserScramCredentials(AlterUserScramCredentialsRequest {
        deletions: vec![("bob".into(), Some(ScramMechanism::Sha256)), ("eve".into(), None)],
        upsertions: vec![ScramUpsertion { user: "ann".into(), mechanism, credential }],
    })
}

pub const REQUESTS: &[Sample<Request>] =
    &[(rules, 1), (create, 1), (delete, 1), (users, 0), (passwords, 0)];

fn describe_acls_response(_version: i16) -> Response {
    let error = ErrorCode::None;
    let message = None;
    let acls = vec![
        acl("orders", Operation::Read),
        acl("orders", Operation::Write),
        acl("stock", Operation::Write),
    ];
    Response::DescribeAcls(DescribeAclsResponse { error, message, acls })
}

fn create_acls_response(_version: i16) -> Response {
    let refused = (ErrorCode::InvalidRequest, Some("no name".into()));
    Response::CreateAcls(CreateAclsResponse { results: vec![(ErrorCode::None, None), refused] })
}

fn delete_acls_response(_version: i16) -> Response {
    let acls = vec![acl("orders", Operation::Read), acl("stock", Operation::Read)];
    Response::DeleteAcls(DeleteAclsResponse { filters: vec![(ErrorCode::None, None, acls)] })
}

fn describe_scram_response(_version: i16) -> Response {
    let credentials = vec![(Some(ScramMechanism::Sha256), 4096), (None, 1)];
    let error = ErrorCode::None;
    let message = None;
    let users = vec![DescribedUser { user: "ann".into(), error, message: None, credentials }];
    let response = DescribeUserScramCredentialsResponse { error, message, users };
    Response::DescribeUserScramCredentials(response)
}

fn alter_scram_response(_version: i16) -> Response {
    let refused = (ErrorCode::UnacceptableCredential, Some("too few iterations".into()));
    let users = vec![("ann".into(), ErrorCode::None, None), ("bob".into(), refused.0, refused.1)];
    Response::AlterUserScramCredentials(AlterUserScramCredentialsResponse { users })
}

pub const RESPONSES: &[Sample<Response>] = &[
    (describe_acls_response, 1),
    (create_acls_response, 1),
    (delete_acls_response, 1),
    (describe_scram_response, 0),
    (alter_scram_response, 0),
];
