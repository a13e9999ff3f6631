//! The mistakes in the options of a test and in its scenario.

use std::io;
use std::path::PathBuf;

use seedlog_cluster::scenario;

use super::MAX_INSTANCES;
use super::accept::InvalidEntry;
use super::classes::UnknownClass;
use super::hosts::InvalidHost;
use super::invariants::InvariantError;
use super::liveness::InvalidProbe;
use super::steps::StepError;
use super::stores::InvalidStore;
use crate::history::Name;
use crate::secrets::UnreadableFile;

#[derive(Debug, thiserror::Error)]
pub enum SpecError {
    #[error(transparent)]
    Filtered(#[from] crate::intent::InvalidInputSet),
    #[error(transparent)]
    Diverted(#[from] crate::intent::InvalidFailureValue),
    #[error("an image always runs in isolation; remove --no-isolation")]
    ImageWithoutIsolation,
    #[error("writable: {}: {source}; create it first, or name its directory", path.display())]
    Writable { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Container(#[from] super::InvalidContainer),
    #[error("env-file: {file} cannot be read: {source}; create it, or set its variables instead")]
    UnreadableEnvFile { file: String, source: io::Error },
    #[error("env-file: {file}:{line}: {source}")]
    EnvFile { file: String, line: u32, source: seedlog_dotenv::Problem },
    #[error("{place}: {source}")]
    At { place: String, source: Box<SpecError> },
    /// The cluster rejects its scenario, with this message.
    #[error("{0}")]
    Cluster(String),
    #[error(transparent)]
    Scenario(#[from] scenario::Error),
    #[error(transparent)]
    Serialize(#[from] toml::ser::Error),
    #[error(transparent)]
    Address(#[from] AddressError),
    #[error(transparent)]
    Route(#[from] RouteError),
    #[error(transparent)]
    Invariant(#[from] InvariantError),
    #[error(transparent)]
    Step(#[from] StepError),
    #[error(transparent)]
    Accept(#[from] InvalidEntry),
    #[error(transparent)]
    Liveness(#[from] InvalidProbe),
    #[error(transparent)]
    Store(#[from] InvalidStore),
    #[error(transparent)]
    Class(#[from] UnknownClass),
    #[error(transparent)]
    Host(#[from] InvalidHost),
    #[error(transparent)]
    PasswordFile(#[from] UnreadableFile),
    #[error("{key}: expected a duration of up to 7 days such as 30s, found {text:?}")]
    Duration { key: String, text: String },
    #[error("budget: expected a duration such as 90s or 10m, or essential or full; found {0:?}")]
    Budget(String),
    #[error("name the application after `--`, as in `-- python billing.py`, or pass --image")]
    NoCommand,
    #[error("give either a command or [[test.process]] tables, not both")]
    CommandAndProcesses,
    #[error("process {name:?}: use a unique name of letters, digits, '-' and '_'")]
    ProcessName { name: String },
    #[error("process {name}: the command is empty")]
    EmptyCommand { name: String },
    #[error("instances: expected 1 to {MAX_INSTANCES}, found {count}")]
    Instances { count: u32 },
    #[error("port: a fixed port allows only one process with one instance")]
    SharedPort,
    #[error(
        "upgrade: it must belong to one of the test's processes; put it in the [[test.process]] \
         table of each that changes, and in [test] only if the test has a single command"
    )]
    UpgradeProcess,
    #[error("upgrade: the command is empty; give the command that starts the next version")]
    EmptyUpgrade,
    #[error("topic {given:?}: write it like orders:6")]
    TopicSyntax { given: String },
    #[error("{file}: topics: {name} is missing; add it to the list")]
    UnlistedTopic { file: String, name: String },
    #[error("input: {name} is named twice; remove one")]
    RepeatedInput { name: Name },
    #[error(
        "{name} cannot be both the input and an output; configure another topic for the results, \
         or send the inputs with --input-http"
    )]
    InputIsOutput { name: Name },
    #[error("preload {given:?}: write it like customers=customers.jsonl")]
    PreloadSyntax { given: String },
    #[error("{name:?} has a schema or a format, but is not a topic; {hint}")]
    UnknownTopic { name: String, hint: String },
    #[error("schema: name the topic of each, as in orders=order.avsc")]
    SchemaWithoutTopic,
    #[error("{}: has no [test] table; add one, or name the application after `--`", path.display())]
    NoTestTable { path: PathBuf },
    #[error(
        "{}: its test file {} is not found from its directory or the current one; run it from \
         the directory of the test file, or correct the key test-file",
        replay.display(),
        name.display()
    )]
    NoTestFile { replay: PathBuf, name: PathBuf },
    #[error(
        "{}: test-file names {}, which is a replay file or has no [test] table; name the file of \
         the search",
        replay.display(),
        file.display()
    )]
    NotATestFile { replay: PathBuf, file: PathBuf },
    #[error(
        "{}: test-file could be {} or {}; write the path from the replay file, beginning with ./ \
         or ../",
        replay.display(),
        one.display(),
        other.display()
    )]
    AmbiguousTestFile { replay: PathBuf, one: PathBuf, other: PathBuf },
    #[error(
        "{}: its test file {} has one of its tables outside [test] too; keep it in only one",
        replay.display(),
        file.display()
    )]
    TableInBoth { replay: PathBuf, file: PathBuf },
    #[error("{}:{line}: test is an array; write it as one table, [test]", path.display())]
    TestArray { path: PathBuf, line: usize },
    #[error(
        "a quick search is limited by time, so its budget cannot be essential or full; pass a \
         duration such as --budget 5m, or leave out --quick"
    )]
    QuickWithoutTime,
    #[error(transparent)]
    Git(#[from] crate::code::GitError),
    #[error("jobs: expected 1 to 64")]
    Jobs,
    #[error("the only bound is 0; to allow it, pass --skip stuck")]
    StuckBound,
    #[error("claim {claim:?}: write it like lost=0")]
    ClaimSyntax { claim: String },
    #[error("claim {claim:?}: write it like 'recovery<=60s'")]
    RecoverySyntax { claim: String },
    #[error("the claim recovery includes stuck=0; remove it, or remove --skip stuck")]
    RecoveryWithoutStuck,
    #[error(
        "sim test cannot judge the claim {claim}; use lost, duplicated, reordered, changed or \
         stuck"
    )]
    UnsupportedClaim { claim: String },
    #[error("{place}: expected a number such as 0")]
    BoundSyntax { place: String },
    #[error("{}:{line}: {}", path.display(), source.message().replace('\n', "; "))]
    Toml { path: PathBuf, line: usize, source: Box<toml::de::Error> },
    #[error(
        "template: {target:?} is not a path inside the working directory; write it like \
         config/app.yaml=test.yaml"
    )]
    TemplateTarget { target: String },
    #[error("the environment variable {variable} is not set; set it")]
    UnsetVariable { variable: String },
    #[error("{{{name}}} is not a placeholder; use one of {{{known}}}")]
    StorePlaceholder { name: String, known: String },
    #[error("{{{name}}} is not a placeholder; {hint}")]
    Placeholder { name: String, hint: String },
    #[error("env: write it like KAFKA_HOSTS={{bootstrap}}")]
    EnvSyntax,
    #[error("{file}: cannot be read: {source}; check --template")]
    UnreadableTemplate { file: String, source: io::Error },
    #[error("{file}: a template has at most 1 MiB; shorten it")]
    LargeTemplate { file: String },
    #[error("{file}:{line}: is not UTF-8 text; save it as UTF-8")]
    TemplateEncoding { file: String, line: usize },
    #[error("{file}: another template has the same name; rename one")]
    RepeatedTemplate { file: String },
    #[error(
        "{option}: the environment variable {name} is not set; set it to the value of \
         {{env:{name}}}"
    )]
    UnsetSecret { option: String, name: String },
    #[error("input-http: remove --input and --send-command")]
    SeveralTransports,
    #[error("input-http: expected a method and a path such as 'POST /orders', found {route:?}")]
    InputRoute { route: String },
    #[error("{option}: {name:?} is not a {kind} of this test; {hint}")]
    UnknownName { option: String, name: String, kind: String, hint: String },
    #[error("ignore-topic: expected a name such as audit, found {topic:?}")]
    IgnoredTopic { topic: String },
    #[error(
        "ignore-call: name a dependency of the test, as in 'api POST /metrics' or 'Redis INCR \
         hits', or an address such as 127.0.0.1:6379"
    )]
    IgnoredCall,
    #[error("{option}: write it like {example}")]
    ServiceSyntax { option: &'static str, example: &'static str },
    #[error("{option}: the name {name} is in use; choose another")]
    ServiceName { option: &'static str, name: String },
    #[error("idempotency-header: expected a name such as X-Request-Id")]
    IdempotencyHeader,
}

impl SpecError {
    /// Adds the option or the line that has the mistake.
    pub(super) fn at(self, place: impl Into<String>) -> SpecError {
        SpecError::At { place: place.into(), source: Box::new(self) }
    }
}

/// Why the address of a server cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum AddressError {
    #[error("expected a host and a port such as {example}, and no user")]
    Syntax { example: &'static str },
    #[error(
        "{host:?} is not a loopback address, and the application would write to it; pass \
         --allow-remote"
    )]
    Remote { host: String },
    #[error("cannot resolve {host:?}: {source}")]
    Unresolved { host: String, source: io::Error },
    #[error("expected a URL such as http://localhost:8080, without TLS or a query")]
    Url,
}

/// What is wrong with a route.
#[derive(Debug, thiserror::Error)]
pub enum RouteError {
    #[error("write the request like \"POST /orders/*/charges\", without a query")]
    Request,
    #[error("its service is not in `http`; add it there")]
    UnknownService,
    #[error("the responses of this service come from its URL; set only `effect` or `failure`")]
    NotAStub,
    #[error("the status must be 200 to 599, or a list of such numbers")]
    Status,
    #[error("a header needs a name such as Content-Type, and a value of one line")]
    Header,
}
