//! The reasons why a command ends without a result. Each message is one line.

use std::io;
use std::path::{Path, PathBuf};

use seedlog_recording::Unreadable;

use super::output::FileError;
use crate::run::shell_word;
use crate::scenario;

#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    #[error(transparent)]
    Scenario(#[from] scenario::Error),
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Option(#[from] OptionError),
    #[error(transparent)]
    Recording(#[from] RecordingError),
    #[error("--shard auto: {0}")]
    Shard(#[from] ShardError),
    #[error("the run fails even without a crash; see `{repro}`")]
    FailsWithoutCrash { repro: String },
    #[error("even without a crash {reason}; see `{repro}`")]
    DoesNotBoot { reason: String, repro: String },
}

impl CommandError {
    pub fn io(path: &Path, source: io::Error) -> CommandError {
        CommandError::Io { path: path.into(), source }
    }
}

/// The value of an option has the wrong form. clap adds the name of the option.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    #[error("{0:?} is not a duration; write it like 60s")]
    Duration(String),
    #[error("{0:?} is not a count or a range; write it like 100 or 7..8")]
    CountOrRange(String),
    #[error("expected a whole number from 0 to {}", u64::MAX)]
    Number,
    #[error("{0:?} is not a range of seeds; write it like 0..200")]
    Seeds(String),
    #[error("{0:?} is not a shard; write it like 1/8, auto or auto/8")]
    Shard(String),
    #[error("expected a port, or IP:PORT")]
    Address,
}

/// An option does not fit the run or the other options.
#[derive(Debug, thiserror::Error)]
pub enum OptionError {
    #[error("unknown workload {name:?}; one of: {}", known.join(", "))]
    UnknownWorkload { name: String, known: Vec<&'static str> },
    #[error("--only: unknown process {name:?}; one of: {}", known.join(", "))]
    UnknownProcess { name: String, known: Vec<String> },
    #[error("--from {from} is after --to {to}: nothing to print")]
    EmptyTrace { from: u64, to: u64 },
    #[error("--writes: out of range; the run has writes 0..{writes}")]
    WritesOutOfRange { writes: u64 },
    #[error("--image {image}: out of range; write {write} has images 0..{images}")]
    ImageOutOfRange { image: u64, write: u64, images: u64 },
    #[error("--when: {reason}; see `sim script`")]
    InvalidCondition { reason: String },
    #[error("{option}: the run ends before that point, at event {events}")]
    ForkAfterEnd { option: String, events: u64 },
    #[error(
        "--for: no random faults are active at the fork point; omit --for, or fork a scenario \
         without a script after its cluster has started"
    )]
    NoRandomFaults,
    #[error("--topic {topic}: write it like orders:6")]
    InvalidPartitions { topic: String },
    #[error("--topic: {reason}")]
    InvalidTopic { reason: String },
    #[error("--host {0} needs --advertise with a name that clients can reach")]
    NotAdvertised(std::net::IpAddr),
    #[error(
        "--zoo {}: no scenario files found; pass the directory that contains them",
        .0.display()
    )]
    EmptyZoo(PathBuf),
}

/// A recording is unreadable, or its kind does not fit the command.
#[derive(Debug, thiserror::Error)]
pub enum RecordingError {
    #[error("{file} has the trials of `sim test`; only --json and --html apply to it")]
    OptionOfTrials { file: String },
    #[error("{file}: {source}")]
    Unreadable { file: String, source: Unreadable },
    #[error("{file}: is a recording; use `sim replay`, or pass its scenario instead")]
    NotAScenario { file: String },
    #[error(
        "{word} is a replay file of `sim test`, which starts your application; run `sim test \
         --replay {word}`",
        word = shell_word(file)
    )]
    ReplayFile { file: String },
    #[error("{word} is a test file; run `sim test {word}`", word = shell_word(file))]
    TestFile { file: String },
    #[error("{file}: is not a recording; pass a file that was written with --record")]
    NotARecording { file: String },
    #[error(
        "{directory} is a directory; replay one of its recordings, as in `sim replay {}`",
        shell_word(first)
    )]
    Directory { directory: String, first: String },
    #[error("{word} is a recording; run `sim replay {word}`", word = shell_word(file))]
    NotATest { file: String },
    #[error(
        "{word} is not a recording; if it is a scenario, such as one from `sim shrink`, run `sim \
         run {word}`",
        word = shell_word(file)
    )]
    Scenario { file: String },
    #[error("{file}: is a recording, which fixes the seed and settings; omit --seed and --set")]
    Overridden { file: String },
    #[error(
        "{word} is a recording of `sim serve`; run `sim replay {word} --html FILE`",
        word = shell_word(file)
    )]
    ExplainOfServed { file: String },
    #[error("{file} is a recording of a served cluster; use --html to see its events")]
    TraceOfServed { file: String },
    #[error("--html: {file} is not a recording of `sim serve`; use `sim explain --html`")]
    NotServed { file: String },
    #[error(
        "{file} is not a recording of a real node; use `sim trace` to see the events of a \
         simulation"
    )]
    TraceOfSimulation { file: String },
    #[error("--delays: {file} is a recording of a real node, whose timing cannot be changed")]
    DelaysOfNode { file: String },
}

impl RecordingError {
    /// Returns the error that names the right command, if a text is a file of `sim test`.
    pub fn of_test_file(file: &str, text: &str) -> Option<RecordingError> {
        let table = text.parse::<toml::Table>().ok()?;
        let file = file.to_owned();
        Some(match table.get("test")?.as_table()?.contains_key("fault") {
            true => RecordingError::ReplayFile { file },
            false => RecordingError::TestFile { file },
        })
    }
}

/// The environment does not name a shard.
#[derive(Debug, thiserror::Error)]
pub enum ShardError {
    #[error("none of {} is set; pass the shard explicitly, such as --shard 1/8", names.join(", "))]
    NoVariable { names: Vec<&'static str> },
    #[error("{name} is {text:?}, which is not a number")]
    NotANumber { name: &'static str, text: String },
    #[error("the environment reports {reported} jobs, not {total}; omit the number")]
    OtherTotal { reported: u64, total: u64 },
    #[error("{name} is set, but the number of jobs is unknown; write it like auto/8")]
    UnknownTotal { name: &'static str },
    #[error("the array has gaps; submit a range, or pass --shard I/N")]
    Gaps,
    #[error("{name} is {id}, which is out of range for {count} jobs numbered from {first}")]
    OutOfRange { name: &'static str, id: u64, count: u64, first: u64 },
}
