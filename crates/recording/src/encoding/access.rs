//! ACLs and SCRAM credentials.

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

use super::{Recordable, Result, Sink, Source, Unreadable, enums, structs};

/// Implements the encoding for enums that have Kafka codes.
macro_rules! numbered {
    ($($name:ident),*) => {$(
        impl Recordable for $name {
            fn write(&self, to: &mut Sink) {
                self.code().write(to);
            }
            fn read(from: &mut Source) -> Result<Self> {
                let code = Recordable::read(from)?;
                let unknown = || Unreadable::new(format!("unknown {} {code}", stringify!($name)));
                $name::from_code(code).ok_or_else(unknown)
            }
        }
    )*};
}
numbered!(ResourceType, PatternType, Operation, Permission);

enums! {
    PatternFilter { 0 Any, 1 Match, 2 Only(how) }
    ScramMechanism { 0 Sha256, 1 Sha512 }
}

structs! {
    Pattern { kind, name, how }
    Acl { pattern, principal, host, operation, permission }
    AclFilter { kind, name, how, principal, host, operation, permission }
    DescribeAclsRequest { filter }
    DescribeAclsResponse { error, message, acls }
    CreateAclsRequest { acls }
    CreateAclsResponse { results }
    DeleteAclsRequest { filters }
    DeleteAclsResponse { filters }

    ScramCredential { salt, stored_key, server_key, iterations }
    DescribeUserScramCredentialsRequest { users }
    DescribeUserScramCredentialsResponse { error, message, users }
    DescribedUser { user, error, message, credentials }
    AlterUserScramCredentialsRequest { deletions, upsertions }
    ScramUpsertion { user, mechanism, credential }
    AlterUserScramCredentialsResponse { users }
}
