//! Authorization settings.

use alloc::string::{String, ToString as _};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{BrokerConfig, ControllerConfig, Setting};
use crate::access::{Authorizer, Principal};

/// `authorizer.class.name`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AuthorizerClass {
    /// No authorizer: all operations are allowed.
    None,
    Standard,
}

const STANDARD: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

impl Setting for AuthorizerClass {
    fn parse(text: &str) -> Result<Self, &'static str> {
        match text.trim() {
            "" => Ok(AuthorizerClass::None),
            STANDARD => Ok(AuthorizerClass::Standard),
            _ => Err("org.apache.kafka.metadata.authorizer.StandardAuthorizer or an empty value"),
        }
    }

    fn print(&self) -> String {
        match self {
            AuthorizerClass::None => String::new(),
            AuthorizerClass::Standard => STANDARD.to_string(),
        }
    }
}

/// `super.users`: principals that are allowed all operations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct SuperUsers(pub Arc<[Principal]>);

impl Setting for SuperUsers {
    fn parse(text: &str) -> Result<Self, &'static str> {
        // The separator is a semicolon, because distinguished names contain commas.
        let all = text.split(';').map(str::trim).filter(|one| !one.is_empty());
        let users = all.map(|one| {
            let name = one.strip_prefix(Principal::TYPE)?.strip_prefix(':')?;
            (!name.is_empty()).then(|| Principal::user(name))
        });
        let users: Option<Vec<Principal>> = users.collect();
        users.map(|users| SuperUsers(users.into())).ok_or("a list such as User:ann;User:bob")
    }

    fn print(&self) -> String {
        let users: Vec<String> = self.0.iter().map(Principal::to_string).collect();
        users.join(";")
    }
}

fn authorizer(class: AuthorizerClass, users: &SuperUsers, if_no_acl: bool) -> Option<Authorizer> {
    (class == AuthorizerClass::Standard).then(|| Authorizer::new(Arc::clone(&users.0), if_no_acl))
}

impl BrokerConfig {
    /// Returns the configured authorizer, or `None` if all operations are allowed.
    #[must_use]
    pub fn authorizer(&self) -> Option<Authorizer> {
        authorizer(self.authorizer_class, &self.super_users, self.allow_everyone_if_no_acl)
    }
}

impl ControllerConfig {
    /// Returns the configured authorizer, or `None` if all operations are allowed.
    #[must_use]
    pub fn authorizer(&self) -> Option<Authorizer> {
        authorizer(self.authorizer_class, &self.super_users, self.allow_everyone_if_no_acl)
    }
}
