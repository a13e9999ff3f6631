//! Why a server or a copy of its database cannot be prepared or read.

use std::io;
use std::path::PathBuf;

use crate::client::{Error, code};
use crate::scope::Refusal;
use crate::script::ScriptError;
use crate::url::UrlError;
use crate::{MIN_VERSION, VARIABLE};

#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    #[error(transparent)]
    Url(#[from] UrlError),
    #[error(transparent)]
    Script(#[from] ScriptError),
    #[error(transparent)]
    Io(io::Error),
    #[error("interrupted")]
    Interrupted,
    #[error(
        "{VARIABLE} is {}, which lacks initdb, pg_ctl, postgres or psql; set it to the bin \
         directory of a PostgreSQL server",
        directory.display()
    )]
    IncompleteInstallation { directory: PathBuf },
    #[error(
        "cannot find a PostgreSQL server; install one (`apt install postgresql`, `dnf install \
         postgresql-server` or `brew install postgresql`), set {VARIABLE} to its bin directory, \
         or pass the URL of a running server"
    )]
    NotInstalled,
    #[error("PostgreSQL cannot run as root; create the user postgres or nobody")]
    Root,
    #[error(
        "cannot start PostgreSQL from {}{}: {source}; to use another installation, set {VARIABLE}",
        directory.display(),
        user.as_ref().map(|name| format!(" as user {name}")).unwrap_or_default()
    )]
    Start { directory: PathBuf, user: Option<String>, source: Error },
    #[error("cannot load {} with psql: {source}", file.display())]
    Psql { file: PathBuf, source: io::Error },
    /// `psql` has rejected a statement of the file.
    #[error("{location}: {message}{hint}")]
    Statement { location: String, message: String, hint: String },
    #[error("cannot copy the PostgreSQL database {database}: {source}{}", copy_hint(source))]
    Copy { database: String, source: Error },
    #[error("cannot create the PostgreSQL database {name}: {source}")]
    Create { name: String, source: Error },
    #[error(
        "cannot copy the setting {name} of the PostgreSQL database {database}: {source}; connect \
         as a superuser, or reset it"
    )]
    Setting { name: String, database: String, source: Error },
    #[error(
        "cannot read a copy of the PostgreSQL database {database}: {source}{}",
        read_hint(source)
    )]
    Read { database: String, source: Error },
    #[error("cannot start PostgreSQL on the simulated clock: {source}{}", clock_hint(source))]
    SimulatedClock { source: io::Error },
    #[error("cannot connect after loading {}: {source}", file.display())]
    ConnectAfterLoad { file: PathBuf, source: Error },
    #[error("cannot query PostgreSQL: {source}")]
    Query { source: Error },
    #[error("PostgreSQL {version} is too old; use {MIN_VERSION} or later")]
    TooOld { version: usize },
    #[error("in the PostgreSQL database {database}, {source}")]
    Refused { database: String, source: Box<Refusal> },
    #[error(
        "the PostgreSQL role {role} cannot create the databases of the trials; run `ALTER ROLE \
         \"{role}\" CREATEDB` as a superuser"
    )]
    CannotCreateDatabases { role: String },
    #[error("cannot set up the PostgreSQL database {database}: {source}")]
    Setup { database: String, source: Error },
    #[error(
        "cannot connect to PostgreSQL at {host}, port {port}: {source}{}",
        connect_hint(source)
    )]
    Connect { host: String, port: u16, source: Error },
}

fn connect_hint(error: &Error) -> &'static str {
    match error.code() {
        None if !matches!(error, Error::UnsupportedAuthentication) => {
            "; check that the server is running there"
        }
        Some(code::INVALID_PASSWORD) => "; set the password in the URL, PGPASSWORD or ~/.pgpass",
        None | Some(code::INVALID_AUTHORIZATION) => {
            "; check the user, and that pg_hba.conf accepts it with a password and without TLS"
        }
        Some(code::UNDEFINED_DATABASE) => "; end the URL with the name of the database to copy",
        _ => "",
    }
}

fn copy_hint(error: &Error) -> &'static str {
    match error.code() {
        Some(code::OBJECT_IN_USE) => {
            "; close its other sessions, such as the application or a SQL console, until the test \
             has started"
        }
        Some(code::INSUFFICIENT_PRIVILEGE) => "; connect as its owner or as a superuser",
        _ => "",
    }
}

fn read_hint(error: &Error) -> &'static str {
    match error.code() {
        Some(code::INSUFFICIENT_PRIVILEGE) => {
            "; use a role with SELECT on all tables and with BYPASSRLS"
        }
        _ => "",
    }
}

fn clock_hint(error: &io::Error) -> &'static str {
    if error.kind() == io::ErrorKind::PermissionDenied {
        "; run as a user other than root, or with --cap-add SYS_PTRACE"
    } else {
        ""
    }
}
