//! Why a search ends without a verdict.

use seedlog_stores::StoreError;

use super::fallback::Fallback;
use super::scope::InvalidSkip;
use crate::cluster::TargetError;
use crate::dependency::DependencyError;
use crate::fault::InvalidFault;
use crate::inputs::InputError;
use crate::process::ProcessError;
use crate::report::UnreadableCluster;
use crate::spec::{SpecError, Totals};
use crate::trial::Fatal;

#[derive(Debug, thiserror::Error)]
pub enum SearchError {
    /// The results so far are discarded, and the test can begin again with the real clock.
    #[error("--clock simulated: {0}; pass --clock real to test in real time")]
    Clock(#[from] Fallback),
    #[error(transparent)]
    Spec(#[from] SpecError),
    #[error(transparent)]
    Git(#[from] crate::code::GitError),
    #[error(transparent)]
    Skip(#[from] InvalidSkip),
    #[error(transparent)]
    Fault(#[from] InvalidFault),
    #[error(transparent)]
    Input(#[from] InputError),
    #[error(transparent)]
    Workspace(#[from] ProcessError),
    #[error(transparent)]
    Image(#[from] crate::spec::ImageError),
    #[error(
        "nothing was run, because the commands cannot be kept from your servers and files here: \
         {0}; to run them with access to both, pass --no-isolation"
    )]
    NoIsolation(seedlog_isolation::Unavailable),
    #[error("image: {0}")]
    NoContainers(seedlog_isolation::Unavailable),
    #[error(transparent)]
    Dependency(#[from] DependencyError),
    #[error(transparent)]
    Trial(#[from] Fatal),
    /// A store cannot be prepared before the first trial.
    #[error(transparent)]
    Store(StoreError),
    #[error("--kafka: {0}")]
    Kafka(#[from] TargetError),
    #[error(transparent)]
    Recording(#[from] UnreadableCluster),
    #[error("--replay: the file has no [[test.fault]]; pass it without --replay to search")]
    NoFaults,
    #[error(
        "--exact needs --replay with a file that has [test.trial]; a test on the simulated clock \
         writes one"
    )]
    NoRecordedTrial,
    #[error("--exact needs the simulated clock; remove --clock real")]
    ExactOnRealClock,
    #[error("--debug stops the simulated clock at a breakpoint, so it needs --clock simulated")]
    DebugOnRealClock,
    #[error("--debug: cannot listen on the loopback interface: {0}")]
    DebugPort(std::io::Error),
    #[error(
        "--kafka: topics are not discovered on a real cluster; name them with --input and \
         --output, or run the test without --kafka to see them"
    )]
    NoTopics,
    /// The results so far are discarded, and the test begins again with these outputs.
    #[error("the application writes files; pass --output-file {}", .0.join(" --output-file "))]
    OutputFiles(Vec<String>),
    /// The results so far are discarded, and the test begins again with or without `changed=0`.
    #[error("the outputs may be totals; pass --claim changed=0")]
    Totals(Totals),
    #[error("the test was interrupted")]
    Interrupted,
    #[error("a trial panicked, which is a bug in seedlog")]
    Panicked,
}

impl SearchError {
    /// Returns whether the test must end, instead of beginning again with the real clock.
    pub const fn is_fatal(&self) -> bool {
        !matches!(self, SearchError::Clock(_))
    }
}
