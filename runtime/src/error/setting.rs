//! Errors in settings and arguments.

use std::io;
use std::path::PathBuf;

use seedlog::ids::{Endpoint, NodeId};

use crate::error::{ListenerError, SaslError, TlsError};

/// Why a setting or an argument is invalid.
#[derive(Debug, thiserror::Error)]
pub enum SettingError {
    /// Adds the file, variable, option or setting that has the error.
    #[error("{location}: {source}")]
    At { location: String, source: Box<SettingError> },
    /// The core rejected a name or a value. Its API reports the reason as text.
    #[error("{0}")]
    Rejected(String),
    #[error(transparent)]
    Listener(#[from] ListenerError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Sasl(#[from] SaslError),
    #[error(transparent)]
    Variable(std::env::VarError),
    #[error(transparent)]
    ProviderFile(io::Error),
    #[error("{text:?}: expected host:port")]
    InvalidEndpoint { text: String },
    #[error("expected NAME=VALUE")]
    NotAPair,
    #[error("expected listener.name.NAME.SETTING")]
    NoSettingAfterListener,
    #[error("{name} must be a number")]
    NotNumeric { name: String },
    #[error("{}: {source}", .path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{}:{line}: {reason}", .path.display())]
    Syntax { path: PathBuf, line: usize, reason: String },
    #[error("{path} does not set {key}")]
    MissingKey { path: String, key: String },
    #[error(
        "the provider class {class:?} is not supported; use EnvVarConfigProvider, \
         FileConfigProvider or DirectoryConfigProvider of {package}"
    )]
    UnsupportedProvider { class: String, package: &'static str },
    #[error("{name}: unknown setting; {hint}")]
    Unknown { name: String, hint: String },
    #[error("{word:?}: expected text or json, or a level (warn, info or debug), such as json,info")]
    InvalidLogOption { word: String },
    #[error(
        "controller.quorum.bootstrap.servers names other controllers, and seedlog's quorum \
         cannot change; list all controllers in controller.quorum.voters"
    )]
    DynamicQuorum,
    #[error("missing {option}; pass it, or set {name} in the --config file")]
    Missing { option: String, name: String },
    #[error("{text:?}: expected ID@HOST:PORT")]
    InvalidVoter { text: String },
    #[error("controller {node} is listed twice")]
    DuplicateVoter { node: NodeId },
    #[error("{text:?}: expected a number")]
    InvalidNodeId { text: String },
    #[error("{list:?}: only one log directory per node is supported")]
    SeveralLogDirectories { list: String },
    #[error("{item:?}: expected HOST:NUMBER, such as 127.0.0.1:100")]
    InvalidConnectionLimit { item: String },
    #[error("{host}: {source}")]
    UnknownHost { host: String, source: io::Error },
    #[error("{name}: seedlog cannot load Java classes; remove it")]
    JavaClass { name: String },
    #[error("{name} = {value:?}: expected {choices}")]
    InvalidChoice { name: String, value: String, choices: String },
    #[error("{rest:?}: expected DEFAULT or RULE:PATTERN/REPLACEMENT/, separated by commas")]
    InvalidMappingRule { rest: String },
    #[error("{pattern:?}: {source}")]
    InvalidMappingPattern { pattern: String, source: regex_lite::Error },
    #[error("this controller is missing from --voters; add {id}@HOST:PORT")]
    NotAVoter { id: NodeId },
    #[error(
        "--id {id} is the ID of a controller in --voters; choose another, run `seedlog \
         controller`, or set process.roles=broker,controller to run both"
    )]
    BrokerHasVoterId { id: NodeId },
    #[error(
        "{at} is not a loopback address, and this service does not authenticate clients; listen \
         on 127.0.0.1, or pass --allow-unauthenticated if the network is trusted"
    )]
    UnauthenticatedService { at: Endpoint },
    #[error("{} is the file of --config; pass another path to --record", .path.display())]
    RecordingIsInput { path: PathBuf },
    #[error(
        "{} exists and is not the recording of a node; pass another path to --record",
        .path.display()
    )]
    NotARecording { path: PathBuf },
    #[error(
        "{} is not a file of seedlog, and a node would replace or delete it; pass a new or empty \
         directory to --data",
        .path.display()
    )]
    ForeignFile { path: PathBuf },
}

/// The exported API reports errors as text.
impl From<SettingError> for String {
    fn from(error: SettingError) -> String {
        error.to_string()
    }
}

impl SettingError {
    /// Adds the place of the error before its message.
    pub fn at(self, location: impl Into<String>) -> SettingError {
        SettingError::At { location: location.into(), source: Box::new(self) }
    }
}
