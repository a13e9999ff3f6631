//! Changes ACLs and SCRAM credentials. The forwarding broker has already authorized the request,
//! and a controller accepts requests only from cluster nodes.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::access::acl::{AclFilter, CLUSTER_NAME, ResourceType};
use crate::access::{Acl, ScramMechanism};
use crate::controller::rules::Draft;
use crate::error::ErrorCode;
use crate::message::access::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, CreateAclsRequest,
    CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, ScramUpsertion,
};
use crate::metadata::MetadataRecord;

/// The allowed SCRAM iteration counts, from the minimum of RFC 7677 to Kafka's maximum. More
/// iterations make each login more expensive.
const ITERATIONS: core::ops::RangeInclusive<i32> = 4_096..=16_384;

type ApiError = (ErrorCode, Option<String>);

/// Creates ACLs. Each valid ACL is created even if others in the request are invalid.
pub(super) fn create_acls(
    draft: &mut Draft<'_>,
    request: &CreateAclsRequest,
) -> CreateAclsResponse {
    let results = request.acls.iter().map(|acl| match check_acl(acl.as_ref()) {
        Ok(acl) => {
            if !draft.state().acls.contains(acl) {
                draft.push(MetadataRecord::AccessControlEntry { acl: acl.clone() });
            }
            (ErrorCode::None, None)
        }
        Err(message) => (ErrorCode::InvalidRequest, Some(message)),
    });
    CreateAclsResponse { results: results.collect() }
}

fn check_acl(acl: Option<&Acl>) -> Result<&Acl, String> {
    let acl = acl.ok_or(
        "an ACL must have a specific resource type and operation, a literal or prefixed pattern, \
         and a permission of allow or deny",
    )?;
    let pattern = &acl.pattern;
    let principal = &acl.principal;
    if pattern.name.is_empty() {
        return Err("an ACL needs a resource name".into());
    }
    if pattern.kind == ResourceType::Cluster && *pattern.name != *CLUSTER_NAME {
        return Err(format!("{:?}: the cluster's name is {CLUSTER_NAME}", pattern.name));
    }
    if !principal.contains(':') {
        return Err(format!(
            "{principal:?}: a principal must have the form TYPE:NAME, as in User:ann"
        ));
    }
    Ok(acl)
}

/// Deletes all ACLs that match a filter.
pub(super) fn delete_acls(
    draft: &mut Draft<'_>,
    request: &DeleteAclsRequest,
) -> DeleteAclsResponse {
    // An ACL that matches two filters is reported for both.
    let before = draft.state().acls.clone();
    let delete = |filter: &Option<AclFilter>| {
        let Some(filter) = filter else {
            let message = "the ACL filter contains an unknown value".into();
            return (ErrorCode::InvalidRequest, Some(message), Vec::new());
        };
        let found: Vec<Acl> = before.iter().filter(|acl| filter.matches(acl)).cloned().collect();
        for acl in &found {
            if draft.state().acls.contains(acl) {
                draft.push(MetadataRecord::RemoveAccessControlEntry { acl: acl.clone() });
            }
        }
        (ErrorCode::None, None, found)
    };
    DeleteAclsResponse { filters: request.filters.iter().map(delete).collect() }
}

/// Changes SCRAM credentials. A request may contain at most one change per user.
pub(super) fn alter_credentials(
    draft: &mut Draft<'_>,
    request: &AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let deleted = request.deletions.iter().map(|(user, _)| user);
    let mut users: Vec<&Arc<str>> =
        deleted.chain(request.upsertions.iter().map(|upsertion| &upsertion.user)).collect();
    let all = users.clone();
    users.sort_unstable();
    users.dedup();
    let users = users.into_iter().map(|user| {
        let result = if all.iter().filter(|other| **other == user).count() > 1 {
            let message = "a request can change only one credential per user".into();
            Err((ErrorCode::DuplicateResource, Some(message)))
        } else {
            alter(draft, request, user)
        };
        let (error, message) = result.err().unwrap_or((ErrorCode::None, None));
        (user.clone(), error, message)
    });
    AlterUserScramCredentialsResponse { users: users.collect() }
}

/// Applies the request's single change for a user.
fn alter(
    draft: &mut Draft<'_>,
    request: &AlterUserScramCredentialsRequest,
    user: &Arc<str>,
) -> Result<(), ApiError> {
    let upserted = request.upsertions.iter().find(|upsertion| upsertion.user == *user);
    let deleted = request.deletions.iter().find(|(deleted, _)| deleted == user);
    let mechanism = upserted.map(|it| it.mechanism).or(deleted.map(|it| it.1)).flatten();
    let mechanism = check_user(user, mechanism)?;
    let credential = match upserted {
        Some(ScramUpsertion { credential, .. }) => {
            if !ITERATIONS.contains(&credential.iterations) {
                let min = ITERATIONS.start();
                let max = ITERATIONS.end();
                let message = format!("expected from {min} to {max} iterations");
                return Err((ErrorCode::UnacceptableCredential, Some(message)));
            }
            Some(credential.clone())
        }
        None if draft.state().credentials.contains_key(&(user.clone(), mechanism)) => None,
        None => {
            let message = format!("{user} has no password for {}", mechanism.name());
            return Err((ErrorCode::ResourceNotFound, Some(message)));
        }
    };
    draft.push(MetadataRecord::ScramCredential { user: user.clone(), mechanism, credential });
    Ok(())
}

fn check_user(user: &str, mechanism: Option<ScramMechanism>) -> Result<ScramMechanism, ApiError> {
    if user.is_empty() {
        return Err((ErrorCode::UnacceptableCredential, Some("a user needs a name".into())));
    }
    mechanism.ok_or_else(|| {
        let known = ScramMechanism::ALL.map(ScramMechanism::name).join(" and ");
        (ErrorCode::UnsupportedSaslMechanism, Some(format!("only {known} are supported")))
    })
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use bytes::Bytes;

    use super::*;
    use crate::access::ScramCredential;
    use crate::access::acl::{
        Operation, Pattern, PatternFilter, PatternType, Permission, ResourceType,
    };
    use crate::controller::fixture;
    use crate::ids::Offset;

    fn acl(kind: ResourceType, name: &str, principal: &str) -> Acl {
        Acl {
            pattern: Pattern { kind, name: name.into(), how: PatternType::Literal },
            principal: principal.into(),
            host: "*".into(),
            operation: Operation::Read,
            permission: Permission::Allow,
        }
    }

    #[test]
    fn acls_are_validated_deduplicated_and_deleted_by_filter() {
        let mut image = fixture::image(&[1]);
        let good = acl(ResourceType::Topic, "orders", "User:ann");
        let group = acl(ResourceType::Group, "billing", "User:ann");
        let acls = vec![
            Some(good.clone()),
            Some(good.clone()),
            Some(group.clone()),
            Some(acl(ResourceType::Topic, "", "User:ann")),
            Some(acl(ResourceType::Cluster, "mine", "User:ann")),
            Some(acl(ResourceType::Topic, "orders", "ann")),
            None,
        ];
        let mut draft = Draft::over(&mut image, Offset(100));
        let response = create_acls(&mut draft, &CreateAclsRequest { acls });
        let ok = ErrorCode::None;
        let bad = ErrorCode::InvalidRequest;
        let errors: Vec<ErrorCode> = response.results.iter().map(|result| result.0).collect();
        assert_eq!(errors, [ok, ok, ok, bad, bad, bad, bad]);
        assert_eq!(draft.finish().len(), 2);
        assert_eq!(image.acls.iter().collect::<Vec<_>>(), [&good, &group]);

        let of_ann = AclFilter {
            kind: None,
            name: None,
            how: PatternFilter::Any,
            principal: Some("User:ann".into()),
            host: None,
            operation: None,
            permission: None,
        };
        let of_topics = AclFilter { kind: Some(ResourceType::Topic), ..of_ann.clone() };
        let request = DeleteAclsRequest { filters: vec![Some(of_topics), None, Some(of_ann)] };
        let mut draft = Draft::over(&mut image, Offset(200));
        let response = delete_acls(&mut draft, &request);
        assert_eq!(draft.finish().len(), 2);
        assert_eq!(response.filters[0], (ok, None, vec![good.clone()]));
        assert_eq!(response.filters[1].0, bad);
        assert_eq!(response.filters[2], (ok, None, vec![good, group]));
        assert!(image.acls.is_empty());
    }

    #[test]
    fn a_credential_is_validated_stored_and_deleted() {
        let mut image = fixture::image(&[1]);
        let credential = |iterations| ScramCredential {
            salt: Bytes::from_static(b"salt"),
            stored_key: Bytes::from_static(&[1; 32]),
            server_key: Bytes::from_static(&[2; 32]),
            iterations,
        };
        let strong = Some(ScramMechanism::Sha256);
        let none = None;
        let table = [
            ("ann", strong, Some(4_096), ErrorCode::None),
            ("ann", strong, Some(4_095), ErrorCode::UnacceptableCredential),
            ("ann", strong, Some(16_385), ErrorCode::UnacceptableCredential),
            ("", strong, Some(4_096), ErrorCode::UnacceptableCredential),
            ("ann", none, Some(4_096), ErrorCode::UnsupportedSaslMechanism),
            ("bob", strong, None, ErrorCode::ResourceNotFound),
            ("bob", strong, Some(8_192), ErrorCode::None),
            ("ann", strong, None, ErrorCode::None),
        ];
        for (user, mechanism, iterations, error) in table {
            let user: Arc<str> = user.into();
            let upsertion = iterations.map(|iterations| ScramUpsertion {
                user: user.clone(),
                mechanism,
                credential: credential(iterations),
            });
            let deletion = iterations.is_none().then(|| (user.clone(), mechanism));
            let request = AlterUserScramCredentialsRequest {
                deletions: deletion.into_iter().collect(),
                upsertions: upsertion.into_iter().collect(),
            };
            let mut draft = Draft::over(&mut image, Offset(100));
            let response = alter_credentials(&mut draft, &request);
            assert_eq!(response.users[0].1, error, "{user} {mechanism:?} {iterations:?}");
        }
        let left = [(("bob".into(), ScramMechanism::Sha256), credential(8_192))];
        assert_eq!(image.credentials, left.into());
    }

    #[test]
    fn a_user_is_changed_once_in_a_request_or_not_at_all() {
        let mut image = fixture::image(&[1]);
        let deletion = |mechanism| (Arc::from("ann"), Some(mechanism));
        let deletions = ScramMechanism::ALL.map(deletion).into();
        let request = AlterUserScramCredentialsRequest { deletions, upsertions: vec![] };
        let mut draft = Draft::over(&mut image, Offset(100));
        let response = alter_credentials(&mut draft, &request);
        let errors: Vec<ErrorCode> = response.users.iter().map(|user| user.1).collect();
        assert_eq!(errors, [ErrorCode::DuplicateResource]);
    }
}
