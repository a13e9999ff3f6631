//! DescribeAcls (29), CreateAcls (30), DeleteAcls (31), DescribeUserScramCredentials (50) and
//! AlterUserScramCredentials (51).

use std::sync::Arc;

use bytes::Bytes;
use kafka_protocol::messages as wire;
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::alter_user_scram_credentials_response as altered;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_acls_response::{
    DeleteAclsFilterResult, DeleteAclsMatchingAcl,
};
use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult,
};
use ring::{digest, hmac};
use seedlog::access::acl::{
    AclFilter, Operation, Pattern, PatternFilter, PatternType, Permission, ResourceType,
};
use seedlog::access::{Acl, ScramCredential, ScramMechanism};
use seedlog::error::ErrorCode;
use seedlog::message::access::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, CreateAclsRequest,
    CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
    DescribeAclsResponse, DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse, DescribedUser, ScramUpsertion,
};

use super::convert::{SEEDLOG_TAG, Wire, fields, tuple};
use super::shape::{BYTES, I8, I32, Shape, TEXT, list};

/// The wire codes of the `ANY` filter value and the `MATCH` pattern type.
const ANY: i8 = 1;
const MATCH: i8 = 2;

/// Resource, pattern, principal, host, operation, permission.
const FILTER: Shape = &[I8, TEXT, I8, TEXT, TEXT, I8, I8];

/// Implements the conversion for each wire type of an ACL filter.
macro_rules! filters {
    ($($wire:ty),*) => {$(
        impl Wire<$wire> for Option<AclFilter> {
            fn to_wire(&self, version: i16) -> $wire {
                let mut out = <$wire>::default();
                // An invalid filter keeps all its codes at zero, so that it stays invalid.
                let Some(filter) = self else { return out };
                out.resource_type_filter = filter.kind.map_or(ANY, ResourceType::code);
                out.resource_name_filter = filter.name.to_wire(version);
                out.pattern_type_filter = match filter.how {
                    PatternFilter::Any => ANY,
                    PatternFilter::Match => MATCH,
                    PatternFilter::Only(how) => how.code(),
                };
                out.principal_filter = filter.principal.to_wire(version);
                out.host_filter = filter.host.to_wire(version);
                out.operation = filter.operation.map_or(ANY, Operation::code);
                out.permission_type = filter.permission.map_or(ANY, Permission::code);
                out
            }
            fn from_wire(wire: $wire, version: i16) -> Self {
                Some(AclFilter {
                    kind: one_or_any(wire.resource_type_filter, ResourceType::from_code)?,
                    name: Wire::from_wire(wire.resource_name_filter, version),
                    how: match wire.pattern_type_filter {
                        ANY => PatternFilter::Any,
                        MATCH => PatternFilter::Match,
                        code => PatternFilter::Only(PatternType::from_code(code)?),
                    },
                    principal: Wire::from_wire(wire.principal_filter, version),
                    host: Wire::from_wire(wire.host_filter, version),
                    operation: one_or_any(wire.operation, Operation::from_code)?,
                    permission: one_or_any(wire.permission_type, Permission::from_code)?,
                })
            }
        }
    )*};
}
filters!(wire::DescribeAclsRequest, DeleteAclsFilter);

/// Returns `None` for an unknown code, and `Some(None)` for `ANY`.
fn one_or_any<T>(code: i8, known: fn(i8) -> Option<T>) -> Option<Option<T>> {
    if code == ANY { Some(None) } else { known(code).map(Some) }
}

pub const DESCRIBE_ACLS: Shape = FILTER;
impl Wire<wire::DescribeAclsRequest> for DescribeAclsRequest {
    fn to_wire(&self, version: i16) -> wire::DescribeAclsRequest {
        self.filter.to_wire(version)
    }
    fn from_wire(wire: wire::DescribeAclsRequest, version: i16) -> Self {
        DescribeAclsRequest { filter: Wire::from_wire(wire, version) }
    }
}
fields!(DescribeAclsResponse = wire::DescribeAclsResponse {
    error = error_code, message = error_message, acls = resources,
});
/// The wire format groups ACLs by resource pattern.
impl Wire<Vec<DescribeAclsResource>> for Vec<Acl> {
    fn to_wire(&self, version: i16) -> Vec<DescribeAclsResource> {
        let by_pattern = self.chunk_by(|one, other| one.pattern == other.pattern);
        let resource = |acls: &[Acl]| {
            let Pattern { kind, name, how } = &acls[0].pattern;
            let described = acls.iter().map(|acl| {
                AclDescription::default()
                    .with_principal(acl.principal.to_wire(version))
                    .with_host(acl.host.to_wire(version))
                    .with_operation(acl.operation.code())
                    .with_permission_type(acl.permission.code())
            });
            DescribeAclsResource::default()
                .with_resource_type(kind.code())
                .with_resource_name(name.to_wire(version))
                .with_pattern_type(how.code())
                .with_acls(described.collect())
        };
        by_pattern.map(resource).collect()
    }
    fn from_wire(wire: Vec<DescribeAclsResource>, version: i16) -> Self {
        let mut acls = Vec::new();
        for resource in wire {
            let kind = resource.resource_type;
            let pattern_type = resource.pattern_type;
            acls.extend(resource.acls.into_iter().filter_map(|acl| {
                let name = resource.resource_name.clone();
                let texts =
                    [name, acl.principal, acl.host].map(|text| Wire::from_wire(text, version));
                read(kind, pattern_type, acl.operation, acl.permission_type, texts)
            }));
        }
        acls
    }
}

/// Builds an ACL. Returns `None` if a code is unknown.
fn read(
    kind: i8,
    pattern_type: i8,
    operation: i8,
    permission: i8,
    [name, principal, host]: [Arc<str>; 3],
) -> Option<Acl> {
    let kind = ResourceType::from_code(kind)?;
    Some(Acl {
        pattern: Pattern { kind, name, how: PatternType::from_code(pattern_type)? },
        principal,
        host,
        operation: Operation::from_code(operation)?,
        permission: Permission::from_code(permission)?,
    })
}

/// Implements the conversion for two wire types that differ only in the name of one field.
macro_rules! rules {
    ($($wire:ty: $how:ident),*) => {$(
        impl Wire<$wire> for Option<Acl> {
            fn to_wire(&self, version: i16) -> $wire {
                let mut out = <$wire>::default();
                let Some(acl) = self else { return out };
                out.resource_type = acl.pattern.kind.code();
                out.resource_name = acl.pattern.name.to_wire(version);
                out.$how = acl.pattern.how.code();
                out.principal = acl.principal.to_wire(version);
                out.host = acl.host.to_wire(version);
                out.operation = acl.operation.code();
                out.permission_type = acl.permission.code();
                out
            }
            fn from_wire(wire: $wire, version: i16) -> Self {
                let texts = [wire.resource_name, wire.principal, wire.host];
                let texts = texts.map(|text| Wire::from_wire(text, version));
                read(wire.resource_type, wire.$how, wire.operation, wire.permission_type, texts)
            }
        }
    )*};
}
rules!(AclCreation: resource_pattern_type, DeleteAclsMatchingAcl: pattern_type);

pub const CREATE_ACLS: Shape = &[list(FILTER)];
fields!(CreateAclsRequest = wire::CreateAclsRequest { acls = creations });
fields!(CreateAclsResponse = wire::CreateAclsResponse { results = results });

pub const DELETE_ACLS: Shape = &[list(FILTER)];
fields!(DeleteAclsRequest = wire::DeleteAclsRequest { filters = filters });
fields!(DeleteAclsResponse = wire::DeleteAclsResponse { filters = filter_results });
impl Wire<Vec<DeleteAclsMatchingAcl>> for Vec<Acl> {
    fn to_wire(&self, version: i16) -> Vec<DeleteAclsMatchingAcl> {
        self.iter().map(|acl| Some(acl.clone()).to_wire(version)).collect()
    }
    fn from_wire(wire: Vec<DeleteAclsMatchingAcl>, version: i16) -> Self {
        wire.into_iter().filter_map(|acl| Wire::from_wire(acl, version)).collect()
    }
}

pub const DESCRIBE_PASSWORDS: Shape = &[list(&[TEXT])];
fields!(DescribeUserScramCredentialsRequest = wire::DescribeUserScramCredentialsRequest {
    users = users,
});
impl Wire<UserName> for Arc<str> {
    fn to_wire(&self, version: i16) -> UserName {
        UserName::default().with_name(self.to_wire(version))
    }
    fn from_wire(wire: UserName, version: i16) -> Self {
        Wire::from_wire(wire.name, version)
    }
}
fields!(DescribeUserScramCredentialsResponse = wire::DescribeUserScramCredentialsResponse {
    error = error_code, message = error_message, users = results,
});
fields!(DescribedUser = DescribeUserScramCredentialsResult {
    user = user, error = error_code, message = error_message, credentials = credential_infos,
});

pub const ALTER_PASSWORDS: Shape = &[list(&[TEXT, I8]), list(&[TEXT, I8, I32, BYTES, BYTES])];
fields!(AlterUserScramCredentialsRequest = wire::AlterUserScramCredentialsRequest {
    deletions = deletions, upsertions = upsertions,
});
fields!(AlterUserScramCredentialsResponse = wire::AlterUserScramCredentialsResponse {
    users = results,
});
tuple! {
    (ErrorCode, Option<String>) = AclCreationResult { 0 = error_code, 1 = error_message };
    (ErrorCode, Option<String>, Vec<Acl>) = DeleteAclsFilterResult {
        0 = error_code, 1 = error_message, 2 = matching_acls,
    };
    (Option<ScramMechanism>, i32) = CredentialInfo { 0 = mechanism, 1 = iterations };
    (Arc<str>, Option<ScramMechanism>) = ScramCredentialDeletion {
        0 = name, 1 = mechanism,
    };
    (Arc<str>, ErrorCode, Option<String>) = altered::AlterUserScramCredentialsResult {
        0 = user, 1 = error_code, 2 = error_message,
    };
}
impl Wire<i8> for Option<ScramMechanism> {
    fn to_wire(&self, _version: i16) -> i8 {
        match self {
            None => 0,
            Some(ScramMechanism::Sha256) => 1,
            Some(ScramMechanism::Sha512) => 2,
        }
    }
    fn from_wire(wire: i8, _version: i16) -> Self {
        match wire {
            1 => Some(ScramMechanism::Sha256),
            2 => Some(ScramMechanism::Sha512),
            _ => None,
        }
    }
}
/// A client sends the salted password, which would be enough to authenticate. The broker forwards
/// only the derived keys to the controller, in a seedlog-specific tagged field.
impl Wire<ScramCredentialUpsertion> for ScramUpsertion {
    fn to_wire(&self, version: i16) -> ScramCredentialUpsertion {
        let ScramCredential { salt, stored_key, server_key, iterations } = &self.credential;
        let mut out = ScramCredentialUpsertion::default()
            .with_name(self.user.to_wire(version))
            .with_mechanism(self.mechanism.to_wire(version))
            .with_iterations(*iterations)
            .with_salt(salt.clone());
        let keys = [&stored_key[..], &server_key[..]].concat();
        out.unknown_tagged_fields.insert(SEEDLOG_TAG, keys.into());
        out
    }
    fn from_wire(wire: ScramCredentialUpsertion, version: i16) -> Self {
        let mechanism = Wire::from_wire(wire.mechanism, version);
        let (stored_key, server_key) = match wire.unknown_tagged_fields.get(&SEEDLOG_TAG) {
            Some(keys) => {
                let half = keys.len() / 2;
                (keys.slice(..half), keys.slice(half..))
            }
            None => keys(mechanism, &wire.salted_password),
        };
        let salt = wire.salt;
        let iterations = wire.iterations;
        let credential = ScramCredential { salt, stored_key, server_key, iterations };
        ScramUpsertion { user: Wire::from_wire(wire.name, version), mechanism, credential }
    }
}

/// Derives the StoredKey and ServerKey of RFC 5802.
fn keys(mechanism: Option<ScramMechanism>, salted_password: &[u8]) -> (Bytes, Bytes) {
    let (hash, mac) = match mechanism {
        Some(ScramMechanism::Sha512) => (&digest::SHA512, hmac::HMAC_SHA512),
        // An unknown mechanism is rejected later.
        Some(ScramMechanism::Sha256) | None => (&digest::SHA256, hmac::HMAC_SHA256),
    };
    let key = hmac::Key::new(mac, salted_password);
    let client_key = hmac::sign(&key, b"Client Key");
    let stored_key = digest::digest(hash, client_key.as_ref());
    let server_key = hmac::sign(&key, b"Server Key");
    (Bytes::copy_from_slice(stored_key.as_ref()), Bytes::copy_from_slice(server_key.as_ref()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 7677: user "user", password "pencil".
    #[test]
    fn keys_match_the_rfc_example() {
        let password =
            salted(b"pencil", b"\x5b\x6d\x99\x68\x9d\x12\x35\x8e\xec\xa0\x4b\x14\x12\x36\xfa\x81");
        let (stored_key, server_key) = keys(Some(ScramMechanism::Sha256), &password);
        // These keys must reproduce the proof and signature of the RFC's exchange.
        let exchange = b"n=user,r=rOprNGfwEbeRWgbNEkqO,\
            r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,\
            c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let signed = |key: &[u8]| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), exchange);
        let encoded = |bytes: &[u8]| {
            use base64::Engine;
            base64::engine::general_purpose::STANDARD.encode(bytes)
        };
        let signature = signed(&server_key);
        assert_eq!(encoded(signature.as_ref()), "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        let key = hmac::Key::new(hmac::HMAC_SHA256, &password);
        let client_key = hmac::sign(&key, b"Client Key");
        let signature = signed(&stored_key);
        let proof = client_key.as_ref().iter().zip(signature.as_ref()).map(|(a, b)| a ^ b);
        let proof: Vec<u8> = proof.collect();
        assert_eq!(encoded(&proof), "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=");
    }

    fn salted(password: &[u8], salt: &[u8]) -> [u8; 32] {
        let mut out = [0; 32];
        let rounds = std::num::NonZeroU32::new(4096).expect("4096 is not zero");
        ring::pbkdf2::derive(ring::pbkdf2::PBKDF2_HMAC_SHA256, rounds, salt, password, &mut out);
        out
    }
}
