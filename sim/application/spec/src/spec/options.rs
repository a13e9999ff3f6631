//! The options of `sim test`, which are also the keys of `[test]`.

use std::collections::BTreeMap;
use std::num::NonZeroU8;
use std::path::{Path, PathBuf};

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use super::container::{ContainerOptions, SetupJob};
use super::invariants::InvariantTable;
use super::merge::{append, merge_container, merge_fields, prepend, replace, replace_store};
use super::steps::StepTable;
use super::upgrade::Upgrade;
use super::{Accepted, Format, Framing, Route, StoreOption};
use crate::clock::ClockKind;
use crate::fault::Fault;

const FAULTS_HELP: &str = "\
The classes of faults to test, such as `load,deploys` [default: all]

load         steady input, backlogs, large and compressed batches
deploys      SIGTERM, rolling replacement, scaling, broker restarts
races        handlers that interleave, topics that lag
crashes      killed and paused instances, crashed brokers
errors       error responses, lost and delayed requests, failovers
outages      Kafka, a database or an API is down for up to minutes
bad-records  malformed, empty, null and very large records
operations   added partitions, expired offsets, retention, unusual producers";

/// The options of a test. A replay file has those that affect the verdict of a trial.
#[derive(Args, Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case", expecting = "a table")]
pub struct Spec {
    /// The command that starts the application. A single argument with spaces is run by `sh`.
    #[arg(last = true)]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// A topic that the application reads, such as `orders`, or `orders:6` for six partitions
    /// instead of two. Can be repeated [default: what a first run reads].
    #[arg(long, value_name = "TOPIC", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub input: Vec<String>,
    /// A topic that the application writes. Can be repeated [default: what a first run writes].
    #[arg(long, value_name = "TOPIC", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub output: Vec<String>,
    /// What must hold: `lost=0`, `duplicated=0`, `reordered=0` or `changed=0`. `stuck=0` also
    /// applies, unless --skip names it. `recovery<=60s` limits the time to catch up after a fault
    /// [default: no loss, no repeated effect in a store or an API, no changed content, no stall].
    #[arg(long, value_name = "CLAIM=BOUND", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub claim: Vec<String>,
    /// A field or column that is not compared, such as `worker` or `headers.attempt`.
    #[arg(long, value_name = "FIELD", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub ignore_field: Vec<String>,
    /// The number of instances of the application [default: 1].
    #[arg(long, value_name = "N")]
    pub instances: Option<u32>,
    /// How long to search, in real time. The essential faults may take half as long
    /// again, and confirming a failure takes longer. `essential` tests only those, and `full` the
    /// whole plan, however long that takes [default: 2m, and up to 20m for the essential faults].
    #[arg(long, value_name = "TIME|essential|full")]
    pub budget: Option<String>,
    /// The number of different inputs in each topic, or of entities in each sequence of steps. A
    /// trial repeats them with new tokens [default: 200, all lines of the file or command, or 24
    /// entities].
    #[arg(long, value_name = "N")]
    pub count: Option<usize>,
    /// The value of each input. `{token}` is its unique number, `{uuid}` a UUID with that number,
    /// `{index}` counts from 1, `{key}` cycles from 0 to 7, and `{time}` or `{time:iso}` advances
    /// [default: {"id":"{token}","amount":{index}}].
    #[arg(long, value_name = "TEMPLATE")]
    pub value: Option<String>,
    /// The key of each input, or "" for none [default: key-{key}].
    #[arg(long, value_name = "TEMPLATE")]
    pub key: Option<String>,
    /// A header of each input, such as `id={uuid}`. Can be repeated.
    #[arg(long, value_name = "NAME=TEMPLATE")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub header: Vec<String>,
    /// Also send inputs with this value in a field or a header, such as `type=refund` or
    /// `headers.kind=refund`. Can be repeated [default: the values that the code has branches for].
    #[arg(long, value_name = "[TOPIC:]FIELD=VALUE")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub event_type: Vec<String>,
    /// A file with sample records, as `kcat -C -J` prints them.
    #[arg(long, value_name = "FILE")]
    pub input_records: Option<PathBuf>,
    /// A JSON Lines file with one value per line.
    #[arg(long, value_name = "FILE")]
    pub input_file: Option<PathBuf>,
    /// A shell command that prints one value per line.
    #[arg(long, value_name = "COMMAND")]
    pub input_command: Option<String>,
    /// The field that gets the token in a line without `{token}`, such as `order.id` [default: id].
    #[arg(long, value_name = "FIELD")]
    pub token_field: Option<String>,
    /// Fill a topic with records in the form of `kcat -C -J` before the application starts.
    #[arg(long, value_name = "TOPIC=FILE")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub preload: Vec<String>,
    /// Advance the event time by this much for each input, and close all windows at the end of a
    /// trial [default: 100ms, if the application seems to have windows].
    #[arg(long, value_name = "TIME")]
    pub time_step: Option<String>,
    /// The Avro, Protobuf or JSON Schema of the values of the inputs, or of one topic. `FILE#NAME`
    /// chooses a message. Without a template or samples, values are generated from it.
    #[arg(long, value_name = "[TOPIC=]FILE")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub schema: Vec<String>,
    /// The schema of the keys of the inputs, in the same form as --schema.
    #[arg(long, value_name = "[TOPIC=]FILE")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub key_schema: Vec<String>,
    /// Whether encoded inputs start with the ID of their schema [default: whichever the application
    /// accepts].
    #[arg(long, value_name = "FRAMING")]
    pub framing: Option<Framing>,
    /// Send each input as an HTTP request, such as 'POST /orders', to the port in PORT, SERVER_PORT
    /// and `{http-port}`. After a 2xx response, it must arrive.
    #[arg(long, value_name = "ROUTE")]
    pub input_http: Option<String>,
    /// A shell command that gets some inputs on stdin, one per line. After exit code 0, they must
    /// arrive.
    #[arg(long, value_name = "COMMAND")]
    pub send_command: Option<String>,
    /// Set an environment variable, such as `BROKERS={bootstrap}` or `REGISTRY={registry}`.
    #[arg(long, value_name = "NAME=TEMPLATE")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub env: Vec<String>,
    /// Copy a configuration file to `{dir}`, and fill in placeholders such as `{bootstrap}`. With
    /// PATH, the application finds the copy at that relative path, and your file there is not
    /// changed.
    #[arg(long, value_name = "[PATH=]FILE")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub template: Vec<String>,
    /// Give each trial a PostgreSQL database at `{postgres}` and DATABASE_URL: on a private server
    /// that is empty or loads FILE, or as a copy of the database at URL. Tables with tokens are
    /// outputs.
    #[arg(num_args = 0..=1, default_missing_value = "")]
    #[serde(deserialize_with = "super::stores::file_or_empty")]
    #[arg(long, value_name = "FILE|URL")]
    pub postgres: Option<String>,
    /// A table, a collection or a pattern of keys that is not an output, such as a log of attempts.
    /// A prefix as in `mysql:attempts` names one store.
    #[arg(long, value_name = "TABLE", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub ignore_table: Vec<String>,
    /// An API that the application calls at the URL `{NAME}`: a stub that responds with 200 and
    /// `{}`, or your mock at URL. Calls with tokens are outputs. Can be repeated.
    #[arg(long, value_name = "NAME[=URL]")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub http: Vec<String>,
    /// The header that makes a repeated call have no effect [default: Idempotency-Key].
    #[arg(long, value_name = "NAME")]
    pub idempotency_header: Option<String>,
    /// Any running server that the application reaches through a proxy at `{NAME}`.
    /// Read its content with --check. Can be repeated.
    #[arg(long, value_name = "NAME=HOST:PORT")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub tcp: Vec<String>,
    /// Allow servers and brokers on other machines. The test creates databases or topics there.
    /// Also allow foreign servers, dblink and psql's shell commands in what --postgres loads.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_remote: bool,
    /// A shell command that prints the tokens in a database or another sink. Each occurrence
    /// counts. If it prints none, its exit code decides.
    #[arg(long, value_name = "COMMAND")]
    pub check: Option<String>,
    /// A shell command that clears the sink before each trial.
    #[arg(long, value_name = "COMMAND")]
    pub reset: Option<String>,
    /// How long to wait for a missing output before its input counts as lost [default: 10m with the
    /// simulated clock, and about 4s with the real one].
    #[arg(long, value_name = "TIME")]
    pub idle: Option<String>,
    /// The number of trials at a time [default: as many as the CPU allows].
    #[arg(long, value_name = "N")]
    pub jobs: Option<usize>,
    /// A fixed port for the first broker, if the application has its address built in. Trials then
    /// run one at a time, with one instance.
    #[arg(long)]
    pub port: Option<u16>,
    /// The seed of the search. It decides the order of threads, their random numbers, and the
    /// chains of faults [default: 1].
    #[arg(long)]
    pub seed: Option<u32>,
    /// Override a key of the cluster's scenario, such as `cluster.brokers=5`.
    #[arg(long, value_name = "KEY=VALUE")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub set: Vec<String>,
    /// The working directory of all commands, relative to the file.
    #[arg(skip)]
    pub directory: Option<PathBuf>,
    /// The formats of single topics.
    #[arg(skip)]
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub topic: BTreeMap<String, Format>,
    /// The responses and effects of HTTP calls.
    #[arg(skip)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub route: Vec<Route>,
    /// The processes of a pipeline.
    #[arg(skip)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub process: Vec<Process>,
    /// The faults that `--replay` injects.
    #[arg(skip)]
    pub fault: Option<Vec<Fault>>,
    /// It has no effect, because every test is isolated.
    #[arg(long, hide = true)]
    #[serde(skip_serializing)]
    pub isolate: bool,
    /// Run the commands with access to your servers and files, on a system that cannot isolate
    /// them, such as macOS. A test file cannot set this.
    #[arg(long)]
    #[serde(skip)]
    pub no_isolation: bool,
    /// A file or a directory whose changes are kept, and seen by all trials. Other changes are
    /// discarded or refused. Can be repeated.
    #[arg(long, value_name = "PATH")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub writable: Vec<String>,
    /// The command that starts the next version of the application. Deploys then also go to that
    /// version and back.
    #[arg(long, value_name = "COMMAND")]
    pub upgrade: Option<Upgrade>,
    /// A probe such as 'GET /health'. An instance that has passed it is restarted after three
    /// failures, 10 s apart. 'GET :9000/health' names a port.
    #[arg(long, value_name = "ROUTE")]
    pub liveness: Option<String>,
    /// Where an address leads, such as `db:5433=postgres`: to `kafka`, `registry`,
    /// a database, a name of --http or --tcp, or a process. With `ignore`, connections are refused
    /// and are not outputs. Can be repeated.
    #[arg(long = "host", value_name = "HOST[:PORT]=SERVER")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
    /// The password with which the application logs in to Kafka with SCRAM. `{env:NAME}` reads it
    /// from a variable. SASL/PLAIN works with any password.
    #[arg(long, value_name = "PASSWORD")]
    pub scram_password: Option<String>,
    /// A configuration file of the application that has its SCRAM password for Kafka or MongoDB.
    /// Can be repeated.
    #[arg(long, value_name = "FILE")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub password_file: Vec<String>,
    /// Give each trial a private MySQL or MariaDB server at `{mysql}` and MYSQL_URL, which loads
    /// the SQL in FILE. Tables with tokens are outputs.
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "")]
    pub mysql: Option<StoreOption>,
    /// Give each trial a private MongoDB server at `{mongodb}` and MONGODB_URI, with the initial
    /// data in FILE. Collections with tokens are outputs.
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "")]
    pub mongodb: Option<StoreOption>,
    /// Give each trial a private Redis or Valkey server at `{redis}` and REDIS_URL, which runs the
    /// commands in FILE. Keys with tokens are outputs.
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "")]
    pub redis: Option<StoreOption>,
    /// How a route of --http reports a failure with status 200, such as
    /// 'POST /events={"ok":false}'. Without a body, it fails as Elasticsearch's bulk API does,
    /// which is the stub's default for `/_bulk`. Can be repeated.
    #[arg(long, value_name = "ROUTE[=BODY]")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub http_failure: Vec<String>,
    /// Give each trial an object store at `{s3}` and AWS_ENDPOINT_URL_S3. Objects with tokens are
    /// outputs.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub s3: bool,
    /// A shell command that runs once, such as the application's migrations. Each trial starts with
    /// the data, the topics, the schemas and the files in `{dir}` that it has left.
    #[arg(long, value_name = "COMMAND")]
    pub setup: Option<String>,
    /// How long the commands of --setup and --reset may take [default: 10m].
    #[arg(long, value_name = "TIME")]
    pub setup_timeout: Option<String>,
    /// A text file or a SQLite table that is an output, such as '{dir}/part-*.jsonl' or
    /// '{dir}/shop.db#orders'. Can be repeated [default: those that get every input].
    #[arg(long, value_name = "PATH[#TABLE]")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub output_file: Vec<String>,
    /// The classes of faults to test: load, deploys, races, crashes, errors, outages, bad-records,
    /// operations or all [default: all].
    #[arg(long, value_name = "CLASS", value_delimiter = ',', long_help = FAULTS_HELP)]
    #[serde(deserialize_with = "one_or_many", skip_serializing)]
    pub faults: Vec<String>,
    /// Stop at the first bug, instead of listing all that the budget allows.
    #[arg(long)]
    #[serde(skip_serializing)]
    pub fail_fast: bool,
    /// Go on after the first bug, even if the test file has `fail-fast`.
    #[arg(long, conflicts_with = "fail_fast")]
    #[serde(skip_serializing)]
    pub keep_going: bool,
    /// Leave out a kind or a class of faults, such as `pause`, `long-faults` or `operations`, a
    /// known cause, such as `acks`, or the claim `stuck`. `sim describe` lists their names.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub skip: Vec<String>,
    /// The inputs that rightly have no output, by their numbers from 1, such as `2,5-7`. `3-199/4`
    /// is every fourth from 3 to 199.
    #[arg(long, value_name = "NUMBERS")]
    pub filtered: Option<String>,
    /// A value with which an output reports that its input has failed, such as
    /// `receipts:status=failed`. That input is then neither lost nor changed. Can be repeated.
    #[arg(long, value_name = "OUTPUT:FIELD=VALUE")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub diverted: Vec<String>,
    /// A table, a route such as 'api POST /events', or `sink`, in which the default claims allow an
    /// input to have its effect twice. Can be repeated.
    #[arg(long, value_name = "OUTPUT")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub allow_duplicates: Vec<String>,
    /// An output that a filtered input may reach after a fault, because the filter only leaves out
    /// what has not changed. Can be repeated.
    #[arg(long, value_name = "OUTPUT")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub allow_filtered: Vec<String>,
    /// An output in which identical records, rows or calls are intended even without faults. Can be
    /// repeated.
    #[arg(long, value_name = "OUTPUT")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub identical_outputs: Vec<String>,
    /// Whether `repeated-input` and `expire-offsets` may cause duplicates in a topic.
    #[arg(skip)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_repeated_inputs: bool,
    /// A topic that is not an output, such as one for metrics. For a topic of --output, only the
    /// records that belong to no input are ignored.
    #[arg(long, value_name = "TOPIC", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub ignore_topic: Vec<String>,
    /// Calls that are not outputs, such as `api`, 'api POST /metrics' or 'PostgreSQL CALL refresh'.
    /// An address such as 127.0.0.1:6379 allows a server without a proxy. Can be repeated.
    #[arg(long, value_name = "DEPENDENCY [OPERATION]")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub ignore_call: Vec<String>,
    /// A process of a pipeline that need not affect any output.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub ignore_process: Vec<String>,
    /// A file or a directory with tokens that is not an output, such as '{dir}/cache'. `*` stands
    /// for any text. Can be repeated.
    #[arg(long, value_name = "PATH")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub ignore_file: Vec<String>,
    /// Accept the logged errors that contain this text, even if most inputs cause one. Can be
    /// repeated.
    #[arg(long, value_name = "TEXT")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub ignore_error: Vec<String>,
    /// A file with variables for all commands, in the syntax of Compose's `env_file`, except that
    /// `$NAME` and `$$` are plain text. Your shell, the test's own variables and --env take
    /// precedence. Can be repeated.
    #[arg(long, value_name = "FILE")]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub env_file: Vec<String>,
    /// The application's clock. The simulated one skips the time in which everything waits, so that
    /// faults can last for minutes [default: simulated where it works].
    #[arg(long)]
    pub clock: Option<ClockKind>,
    /// Run the command as it is: do not unpack a Spring Boot jar, use no class data archive or
    /// compile cache, and record no lines. Starts then take longer.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub plain_start: bool,
    /// The file from which a replay file takes the keys that it lacks.
    #[arg(skip)]
    pub test_file: Option<PathBuf>,
    /// The seed from which a replay derives those of its trials, instead of `seed`.
    #[arg(skip)]
    pub schedule_seed: Option<u64>,
    /// When trials on the simulated clock start, in seconds since 1970.
    #[arg(skip)]
    pub start_time: Option<u32>,
    #[arg(skip)]
    pub trial: Option<super::trial::RecordedTrial>,
    /// With --replay, run only the recorded trial, and say where it differs if it does.
    #[arg(long)]
    #[serde(skip_serializing)]
    pub exact: bool,
    /// The number of seeds that confirm a failure, or that replay a file [default: 3, or 1 for a
    /// failure that repeats exactly].
    #[arg(long, value_name = "N")]
    #[serde(skip_serializing)]
    pub reruns: Option<NonZeroU8>,
    /// The groups of outputs of which an input must have exactly one.
    #[arg(skip)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub one_of: Vec<Vec<String>>,
    #[arg(skip)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub step: Vec<StepTable>,
    #[arg(skip)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub invariant: Vec<InvariantTable>,
    #[arg(skip)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<Accepted>,
    #[command(flatten)]
    #[serde(flatten, skip_deserializing)]
    pub container: ContainerOptions,
    /// The same options from the table of each process. A replay file has them under this key.
    #[arg(skip)]
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub containers: BTreeMap<String, ContainerOptions>,
    /// `setup` has either these or a command.
    #[arg(skip)]
    #[serde(
        rename(serialize = "setup"),
        skip_deserializing,
        skip_serializing_if = "Vec::is_empty"
    )]
    pub setup_jobs: Vec<SetupJob>,
}

impl Spec {
    /// Combines the options of the command line with the `[test]` table of the file at `path`.
    pub(super) fn merge(&mut self, path: &Path, file: Spec) {
        self.make_paths_absolute();
        let directory = path.with_file_name(file.directory.clone().unwrap_or_default());
        self.directory = Some(directory).filter(|directory| !directory.as_os_str().is_empty());
        self.merge_table(file);
    }

    /// Adds the keys of a file, over which these options take precedence.
    pub(super) fn merge_table(&mut self, mut file: Spec) {
        if self.common_format().value_options() > 0 {
            // These four exclude each other.
            file.value = None;
            file.input_command = None;
            file.input_file = None;
            file.input_records = None;
        }
        file.fail_fast &= !self.keep_going;
        if self.setup.is_some() {
            file.setup_jobs.clear();
        }
        if file.postgres.is_some() {
            self.postgres.take_if(|given| given.is_empty());
        }
        merge_fields!(self, file,
            replace: [
                allow_remote, allow_repeated_inputs, budget, check, claim, clock, command,
                containers, count, directory, event_type, exact, fail_fast, fault, faults, filtered,
                framing, header, http, idempotency_header, idle, ignore_field, ignore_table, input,
                input_command, input_file, input_http, input_records, instances, isolate, jobs,
                keep_going, key, key_schema, liveness, no_isolation, output, plain_start, port,
                postgres, preload, process, reruns, reset, route, s3, schedule_seed, schema,
                scram_password, seed, send_command, setup, setup_jobs, setup_timeout, start_time,
                tcp, template, test_file, time_step, token_field, topic, trial, upgrade, value
            ],
            append: [
                accept, allow_duplicates, allow_filtered, diverted, env, env_file,
                identical_outputs, ignore_call, ignore_error, ignore_file, ignore_process,
                ignore_topic, invariant, one_of, output_file, set, skip, step, writable
            ],
            prepend: [hosts, http_failure, password_file],
            replace_store: [mongodb, mysql, redis],
            merge_container: [container]
        );
    }
}

/// One process of a pipeline.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "test.process")]
pub struct Process {
    /// What reports and faults call it.
    pub name: String,
    /// The command that starts it.
    #[serde(default, deserialize_with = "one_or_many")]
    pub command: Vec<String>,
    /// The number of its instances.
    pub instances: Option<u32>,
    /// Its own environment variables, as `NAME=TEMPLATE`.
    #[serde(default, deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub env: Vec<String>,
}

/// Reads a string, a list of strings, or a table as a list of `NAME=VALUE`.
pub fn one_or_many<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected a string or a list of strings")]
    enum Either {
        One(String),
        Many(Vec<String>),
        Named(BTreeMap<String, String>),
    }
    Ok(match Either::deserialize(from)? {
        Either::One(one) => vec![one],
        Either::Many(many) => many,
        Either::Named(all) => all.iter().map(|(name, value)| format!("{name}={value}")).collect(),
    })
}
