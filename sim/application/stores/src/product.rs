//! What is known about a kind of database without a server.

use std::fmt;

use seedlog_catalog::stores::StoreKind;
pub use seedlog_catalog::stores::{ErrorCode, Idioms, Site, Words};
use seedlog_proxy::ErrorKind;

use crate::error::StoreError;
use crate::store::{Settings, Store};

type Prepare = fn(&Settings) -> Result<Box<dyn Store>, StoreError>;

#[non_exhaustive]
pub struct Product {
    /// Such as `MySQL`. Reports and replay files have it.
    pub name: &'static str,
    /// The option without its dashes, such as `mysql`.
    pub option: &'static str,
    /// How to write the option, such as `--mysql FILE.sql`.
    pub usage: &'static str,
    pub default_port: u16,
    /// Such as `mysql` and `mysql-host`. The first one is the URL.
    pub placeholders: &'static [&'static str],
    pub variables: &'static [Variable],
    /// The inherited variables that would take precedence, and lead to another server.
    pub removed_variables: &'static [&'static str],
    pub words: Words,
    pub idioms: Idioms,
    /// The first entry of a kind is the one that a test injects.
    pub errors: &'static [ErrorCode],
    /// Noun phrases, such as `a crash of MySQL`.
    pub not_tested: &'static [&'static str],
    pub prepare: Prepare,
    /// The part that needs no server.
    #[doc(hidden)]
    pub kind: &'static StoreKind,
}

impl Product {
    /// Returns a product without placeholders or variables.
    pub(crate) const fn new(kind: &'static StoreKind, prepare: Prepare) -> Product {
        Product {
            name: kind.name,
            option: kind.option,
            usage: kind.usage,
            default_port: kind.default_port,
            placeholders: &[],
            variables: &[],
            removed_variables: &[],
            words: kind.words,
            idioms: kind.idioms,
            errors: kind.errors,
            not_tested: kind.not_tested,
            prepare,
            kind,
        }
    }

    /// Returns whether its clients send SQL statements instead of commands.
    pub fn is_relational(&self) -> bool {
        self.kind.is_relational()
    }

    pub fn error_of_kind(&self, kind: ErrorKind) -> Option<&'static ErrorCode> {
        self.kind.error_of_kind(kind)
    }

    pub fn error_with_code(&self, code: &str) -> Option<&'static ErrorCode> {
        self.kind.error_with_code(code)
    }
}

impl PartialEq for Product {
    fn eq(&self, other: &Product) -> bool {
        self.name == other.name
    }
}

impl Eq for Product {}

impl fmt::Debug for Product {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// Environment variables that get the same value.
#[non_exhaustive]
pub struct Variable {
    /// A text with placeholders, such as `r2dbc:{mysql}`.
    pub value: &'static str,
    pub names: &'static [&'static str],
}
