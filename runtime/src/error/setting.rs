//! Errors in settings and arguments.

use std::io;
use std::path::PathBuf;

use seedlog::ids::{Endpoint, NodeId};

use crate::error::{ListenerError, SaslError, TlsError};

/// Why a setting or an argument is invalid.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SettingError {
    /// Adds the file, variable, option or setting that has the error.
    #[doc(hidden)]
    #[error("{location}: {source}")]
    At { location: String, source: Box<SettingError> },
    /// The core rejected a name or a value. Its API reports the reason as text.
    #[doc(hidden)]
    #[error("{0}")]
    Rejected(String),
    #[doc(hidden)]
    #[error(transparent)]
    Listener(#[from] ListenerError),
    #[doc(hidden)]
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[doc(hidden)]
    #[error(transparent)]
    Sasl(#[from] SaslError),
    #[doc(hidden)]
    #[error(transparent)]
    Variable(std::env::VarError),
    #[doc(hidden)]
    #[error(transparent)]
    ProviderFile(io::Error),
    #[doc(hidden)]
    #[error("{text:?}: expected host:port")]
    InvalidEndpoint { text: String },
    #[doc(hidden)]
    #[error("expected NAME=VALUE")]
    NotAPair,
    #[doc(hidden)]
    #[error("expected listener.name.NAME.SETTING")]
    NoSettingAfterListener,
    #[doc(hidden)]
    #[error("{name} must be a number")]
    NotNumeric { name: String },
    #[doc(hidden)]
    #[error("{}: {source}", .path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[doc(hidden)]
    #[error("{}:{line}: {reason}", .path.display())]
    Syntax { path: PathBuf, line: usize, reason: String },
    #[doc(hidden)]
    #[error("{path} does not set {key}")]
    MissingKey { path: String, key: String },
    #[doc(hidden)]
    #[error(
        "the provider class {class:?} is not supported; use EnvVarConfigProvider, \
         FileConfigProvider or DirectoryConfigProvider of {package}"
    )]
    UnsupportedProvider { class: String, package: &'static str },
    #[doc(hidden)]
    #[error("{name}: unknown setting; {hint}")]
    Unknown { name: String, hint: String },
    #[doc(hidden)]
    #[error("{word:?}: expected text or json, or a level (warn, info or debug), such as json,info")]
    InvalidLogOption { word: String },
    #[doc(hidden)]
    #[error(
        "controller.quorum.bootstrap.servers names other controllers, and seedlog's quorum \
         cannot change; list all controllers in controller.quorum.voters"
    )]
    DynamicQuorum,
    #[doc(hidden)]
    #[error("missing {option}; pass it, or set {name} in the --config file")]
    Missing { option: String, name: String },
    #[doc(hidden)]
    #[error("{text:?}: expected ID@HOST:PORT")]
    InvalidVoter { text: String },
    #[doc(hidden)]
    #[error("controller {node} is listed twice")]
    DuplicateVoter { node: NodeId },
    #[doc(hidden)]
    #[error("{text:?}: expected a number")]
    InvalidNodeId { text: String },
    #[doc(hidden)]
    #[error("{list:?}: only one log directory per node is supported")]
    SeveralLogDirectories { list: String },
    #[doc(hidden)]
    #[error("{item:?}: expected HOST:NUMBER, such as 127.0.0.1:100")]
    InvalidConnectionLimit { item: String },
    #[doc(hidden)]
    #[error("{host}: {source}")]
    UnknownHost { host: String, source: io::Error },
    #[doc(hidden)]
    #[error("{name}: seedlog cannot load Java classes; remove it")]
    JavaClass { name: String },
    #[doc(hidden)]
    #[error("{name} = {value:?}: expected {choices}")]
    InvalidChoice { name: String, value: String, choices: String },
    #[doc(hidden)]
    #[error("{rest:?}: expected DEFAULT or RULE:PATTERN/REPLACEMENT/, separated by commas")]
    InvalidMappingRule { rest: String },
    #[doc(hidden)]
    #[error("{pattern:?}: {source}")]
    InvalidMappingPattern { pattern: String, source: regex_lite::Error },
    #[doc(hidden)]
    #[error("this controller is missing from --voters; add {id}@HOST:PORT")]
    NotAVoter { id: NodeId },
    #[doc(hidden)]
    #[error(
        "--id {id} is the ID of a controller in --voters; choose another, run `seedlog \
         controller`, or set process.roles=broker,controller to run both"
    )]
    BrokerHasVoterId { id: NodeId },
    #[doc(hidden)]
    #[error(
        "{at} is not a loopback address, and this service does not authenticate clients; listen \
         on 127.0.0.1, or pass --allow-unauthenticated if the network is trusted"
    )]
    UnauthenticatedService { at: Endpoint },
    #[doc(hidden)]
    #[error("{} is the file of --config; pass another path to --record", .path.display())]
    RecordingIsInput { path: PathBuf },
    #[doc(hidden)]
    #[error(
        "{} exists and is not the recording of a node; pass another path to --record",
        .path.display()
    )]
    NotARecording { path: PathBuf },
    #[doc(hidden)]
    #[error(
        "{} is not a file of seedlog, and a node would replace or delete it; pass a new or empty \
         directory to --data",
        .path.display()
    )]
    ForeignFile { path: PathBuf },
}

/// Lets `?` return the error from a `main` that also calls `Service::run`.
impl From<SettingError> for String {
    fn from(error: SettingError) -> String {
        error.to_string()
    }
}

#[doc(hidden)]
impl SettingError {
    /// Adds the place of the error before its message.
    pub fn at(self, location: impl Into<String>) -> SettingError {
        SettingError::At { location: location.into(), source: Box::new(self) }
    }
}
