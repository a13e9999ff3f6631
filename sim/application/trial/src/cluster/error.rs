//! Why the cluster of a trial cannot start or go on.

use super::kafka::KafkaError;
use crate::inputs::InputError;

#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    #[error("--kafka: {0}")]
    Kafka(#[from] KafkaError),
    #[error(transparent)]
    Input(#[from] InputError),
    /// A server or a listener cannot start, for this reason.
    #[error("{0}")]
    Start(String),
    #[error("--kafka: the test cannot go on without a clean cluster")]
    NotClean,
    #[error("the simulated cluster failed, which is a bug in seedlog: {detail}")]
    Bug { detail: String },
    #[error("the simulated cluster could not carry out a fault: {failure}")]
    FaultFailed { failure: String },
    #[error("the application uses TLS, and must start again with the authority")]
    NeedsAuthority,
    #[error("cannot start a cluster: {source}")]
    Runtime { source: std::io::Error },
}
