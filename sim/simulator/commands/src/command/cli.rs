//! The command line of `sim`. Most doc comments here are the text of `--help`.

use std::fmt::Debug;
use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Parser, Subcommand, ValueEnum};
use seedlog::time::Duration;

use super::error::ValueError;
use crate::value::parse_duration;

/// The arguments of the commands that other crates define.
pub trait Arguments: Debug {
    type Check: Args + Debug;
    type Init: Args + Debug;
    type Test: Args + Debug;
    type Doctor: Args + Debug;
    type Describe: Args + Debug;
    type Serve: Args + Debug;
    type Do: Args + Debug;
}

#[derive(Parser, Debug)]
#[command(name = "sim", version, propagate_version = true)]
pub struct Cli<A: Arguments> {
    #[command(subcommand)]
    pub command: Command<A>,
}

#[derive(Subcommand, Debug)]
pub enum Command<A: Arguments> {
    /// Test your Kafka configuration files against everyday failures.
    ///
    /// Builds the matching cluster and clients, and injects each failure at the worst moment:
    /// broker crash, power loss, zone outage, rolling restart, slow network, consumer crash,
    /// deployment, slow consumer, and added partitions. Prints the verdict, and then each finding
    /// with its file and line, its cause, and a verified fix.
    ///
    /// Reads Java .properties, librdkafka and kcat configuration, Spring Boot and Cloud Stream,
    /// Quarkus, Micronaut, .NET appsettings.json, Kafka Connect, variables in Compose, .env and
    /// Kubernetes files, Strimzi, Bitnami Helm values, Terraform, and the output of `kafka-topics`
    /// and `kafka-configs` with `--describe`. In a directory, it also reads client libraries from
    /// build files and literal settings from source code, and checks applications and clusters
    /// separately. Passwords are never printed or saved.
    ///
    /// Exits with 0 unless a `--claim` is violated (1) or undecided (3), or a file is invalid (2).
    #[command(after_help = "Examples:\n  \
        sim check .\n  \
        sim check . --claim lost=0 --exclude examples --sarif check.sarif\n  \
        sim check producer.properties consumer.properties topics.txt\n  \
        sim check application.yaml --profile prod --claim lost=0,skipped=0 --junit check.xml")]
    Check(Box<A::Check>),
    /// Run a scenario with one seed.
    ///
    /// Prints the verdict, what happened to the records, the injected faults and the checked
    /// properties. A failed run ends with the command that reproduces it.
    ///
    /// Record loss or duplication that your settings allow is reported, but does not fail the run.
    /// To make it fail, add `[claims]` to the scenario (see `sim script`).
    #[command(after_help = "Examples:\n  sim run consumer-crash\n  \
        sim run my-scenario.toml --seed 42 --set producer.acks=1")]
    Run(RunArgs),
    /// Write seedlog.toml, with which `sim test` tests your application.
    ///
    /// Runs the application in a private network, adds the databases and APIs that it connects to,
    /// and looks for a valid input in its repository. What it cannot find out is a line marked
    /// EDIT_ME. Run it in the application's directory, after building it. Needs Linux.
    #[command(after_help = "Examples:\n  \
        sim init -- python billing.py\n  \
        sim init --image billing:1.4\n  \
        sim init --compose billing mailer\n  \
        sim init --env SPRING_PROFILES_ACTIVE=local -- java -jar target/shop.jar")]
    Init(Box<A::Init>),
    /// Find the fault after which your application loses, duplicates or reorders records.
    ///
    /// Runs the application, in any language, against many fresh clusters. Each run, or trial,
    /// writes inputs with unique numbers, or tokens. It injects faults such as crashes and errors
    /// at the application's own requests, and looks for the tokens in the output. A failure is
    /// confirmed, explained, and saved as NAME-1.toml.
    ///
    /// The application gets its brokers in KAFKA_BOOTSTRAP_SERVERS and
    /// SPRING_KAFKA_BOOTSTRAP_SERVERS. In its command, {bootstrap} is replaced with them, {dir}
    /// with an empty directory for the trial, and {instance} with the lowest number that no other
    /// running instance has.
    Test(Box<A::Test>),
    /// Show which parts of `sim test` work on this machine, and how to enable the others.
    ///
    /// Tries the simulated clock, isolation, images and each store. Exits with 0 even if some are
    /// missing, because few tests need all of them.
    Doctor(A::Doctor),
    /// Explain an identifier from a report, or list them all.
    ///
    /// Knows the reasons for an undecided test, the causes, the faults, the invariants, the
    /// findings of `sim check`, the heuristics that give roles to topics, tables and fields, and
    /// the terms of the glossary. Common causes come with wrong and corrected code.
    #[command(after_help = "Examples:\n  sim describe no-output\n  \
        sim describe --kind fault\n  \
        sim describe --schema > seedlog.schema.json")]
    Describe(A::Describe),
    /// Serve a simulated cluster to real Kafka clients, and make it fail on command.
    ///
    /// Prints the bootstrap servers and the address of the control API. Inject faults with `sim do`
    /// or through the API, which describes itself at /openapi.json. Data is kept in memory.
    ///
    /// Ctrl-C or SIGTERM stops the server. It then prints a report on the cluster and its clients,
    /// and exits with the code of the verdict.
    #[command(after_help = "Examples:\n  sim serve --port 9092 --topic orders:6\n  \
                            sim serve my-scenario.toml --claim lost=0 --record run.rec")]
    Serve(A::Serve),
    /// Inject a fault into `sim serve`, wait for a condition, or print its report.
    ///
    /// `sim do --list` shows the named faults and the fault rules, and `sim script` the actions
    /// and conditions. Exits with 2 if a command fails, with 3 if a wait times out, and otherwise
    /// with the code of the verdict after `report`.
    #[command(after_help = "Examples:\n  sim do 'crash leader(orders-0)'\n  \
                            sim do 'lost-produce-response topic=orders nth=3'\n  \
                            sim do 'on OffsetCommit group=billing error NOT_COORDINATOR'\n  \
                            sim do 'wait offset(billing, orders-0) >= 100' report")]
    Do(A::Do),
    /// Run scenarios with many seeds in parallel.
    ///
    /// Prints each failed run with the command that reproduces it, then a summary. The exit code is
    /// that of the worst verdict.
    ///
    /// Three of four seeds are aimed: each fault waits until its target has something at risk, such
    /// as records that are not replicated yet. `--set aim=true` aims all seeds, and
    /// `--set aim=false` none.
    #[command(after_help = "Examples:\n  sim sweep consumer-crash slow-network --seeds 0..100\n  \
        sim sweep my-scenario.toml --seeds 0..10000 --shard 2/8 --json > shard-2.jsonl")]
    Sweep(SweepArgs),
    /// Combine the results of a sweep or a test that was split with `--shard`.
    ///
    /// Reads the output of `sim sweep --json` or `sim test --json`, and has the exit codes of that
    /// command. If any runs or shards are missing, the result is undecided, or violated if one that
    /// is present was violated.
    #[command(after_help = "Example:\n  sim merge shard-*.json --junit results.xml")]
    Merge(MergeArgs),
    /// List the built-in scenarios, or copy one to a file to edit.
    #[command(after_help = "Examples:\n  sim new\n  \
        sim new consumer-crash my-scenario.toml")]
    New(NewArgs),
    /// Print every event of a run.
    #[command(
        after_help = "Examples:\n  sim trace consumer-crash --from 100 --to 200 --only b1\n  \
        sim trace consumer-crash --to 5000 --format perfetto > trace.json"
    )]
    Trace(TraceArgs),
    /// Find the first event at which two runs diverge.
    ///
    /// Exits with 0 if the runs are identical, and with 1 if they differ.
    #[command(
        after_help = "Example:\n  sim diff my.toml my.toml --seed 42 --other-set producer.acks=1"
    )]
    Diff(DiffArgs),
    /// Replay a recorded simulation, test, served cluster or real node.
    ///
    /// A simulation recording (`sim run --record`) contains every fault and send with its time, the
    /// faults of individual messages (by link, API and occurrence), the data that failing disks
    /// kept, clock errors, and which processes recovered when the faults ended. Normal network and
    /// disk delays and the random choices of processes (backoff, election timeouts, IDs) come from
    /// the recorded seed.
    ///
    /// The recording of a served cluster (`sim serve --record`) contains the requests of its
    /// clients and its commands. The replay runs the cluster's side again, without the clients.
    ///
    /// A test recording (`sim test --record`) contains what each trial observed. The replay judges
    /// the trials again and prints the report, without the application.
    ///
    /// A node recording (`seedlog broker --record`) contains every input of the node. The replay
    /// feeds them to the same state machine, and checks its internal invariants after every step.
    ///
    /// For any other file, it prints the right command: `sim test --replay` for a replay file of
    /// `sim test`, and `sim run` for the script of `sim shrink`.
    ///
    /// Exit codes are those of `sim run`. A later version gives the same events, unless it corrects
    /// a bug in the simulated code. The output then has a note. A run that differs and holds exits
    /// with 3 (undecided) only if more than a fifth of its decisions could not be applied, or with
    /// `--exact` or `--delays`. A node exits with 3 at the first step whose effects differ from the
    /// recorded ones.
    #[command(after_help = "Examples:\n  sim run consumer-crash --record run.toml\n  \
        sim replay run.toml")]
    Replay(ReplayArgs),
    /// Reduce a failing run to a minimal one that violates the same property.
    ///
    /// Removes faults, message faults and client operations for as long as the violation remains.
    /// The rest becomes a scripted scenario, in which faults are triggered by cluster state instead
    /// of time, so that it also fails with other seeds. If the scenario already has a script, lines
    /// are removed from it.
    ///
    /// The result has the same violation and the same kind of cause. It keeps your cluster, topics,
    /// clients and Kafka settings, unless the scenario injects a bug. Other changes are listed.
    ///
    /// The result does not depend on the number of threads, unless `--budget` runs out. In that
    /// case you get the smallest run found so far.
    #[command(after_help = "Example:\n  sim shrink my-scenario.toml --seed 42 --script repro.toml")]
    Shrink(ShrinkArgs),
    /// Explain why a run fails, as text or as an HTML page.
    ///
    /// Shrinks the run first, like `sim shrink`. Then prints the failure timeline, the result
    /// without each fault, and the point at which the failure became inevitable. For an injected
    /// bug, it also prints the protocol rule that was broken.
    ///
    /// Then searches for settings that prevent the failure. It prints a fix only if your scenario
    /// has no violation with it on any of the tested seeds. Otherwise it lists what it tried.
    ///
    /// `--html` writes the same information and every event to a page. It also works for a run that
    /// has no violation.
    #[command(after_help = "Example:\n  sim explain my-scenario.toml --seed 42 --html why.html")]
    Explain(ExplainArgs),
    /// Fork a run at an event into branches with different timing, and count the results.
    ///
    /// All branches get the same faults, but different network and disk delays. Exit codes are
    /// those of `sim sweep`.
    #[command(
        after_help = "Example:\n  sim fork my-scenario.toml --seed 42 --at 5000 --branches 50"
    )]
    Fork(ForkArgs),
    /// Crash a server before each disk write of a run, and check that the cluster recovers.
    ///
    /// Forks the run before each write, once for each disk image that a crash or power loss could
    /// leave (up to `--images`). Images differ in which file saves completed, how much unflushed
    /// log data survives, and whether the next batch is torn. The server then restarts, the cluster
    /// heals, and the usual end-of-run checks apply. Exit codes are those of `sim run`.
    #[command(after_help = "Example:\n  sim crashes my-scenario.toml --writes 100")]
    #[command(hide = true)]
    Crashes(CrashesArgs),
    /// Measure the simulator's speed, and how quickly a sweep finds failures.
    ///
    /// `sim bench first-failure` compares the CPU time until a failure with aimed and with unaimed
    /// faults. Its part `first-failure/bugs` takes several minutes, and runs only if it is named.
    #[command(hide = true)]
    Bench(BenchArgs),
    /// Regenerate the Markdown reports in `reports/` (for contributors).
    #[command(hide = true)]
    Report(ReportArgs),
    /// Print the reference for scenario files, scripts and invariants.
    Script,
    /// Print a shell completion script.
    #[command(after_help = "Examples:\n  source <(sim completions bash)\n  \
        sim completions fish > ~/.config/fish/completions/sim.fish")]
    Completions {
        /// The shell to generate the script for.
        shell: clap_complete::Shell,
    },
}

/// The arguments that select one run.
#[derive(Args, Debug, Clone)]
pub struct RunSelector {
    /// A scenario file, the name of a built-in scenario (see `sim new`), or `-` for stdin.
    pub scenario: PathBuf,
    /// The seed [default: the scenario's `seed`].
    #[arg(long, value_parser = number, allow_hyphen_values = true)]
    pub seed: Option<u64>,
    /// Override a scenario key, for example `--set workload.keys=3`. Can be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub set: Vec<String>,
}

#[derive(Args, Debug)]
pub struct RunArgs {
    #[command(flatten)]
    pub selector: RunSelector,
    /// Print the result as one JSON object.
    #[arg(long)]
    pub json: bool,
    /// Also print the digest, counters, randomized settings, coverage points and check counts.
    #[arg(short, long)]
    pub verbose: bool,
    /// Record the run to a file for `sim replay`.
    #[arg(long, value_name = "FILE", conflicts_with = "no_checks")]
    pub record: Option<PathBuf>,
    /// Like `--verbose`, but show the last events before a violation instead of the failure
    /// timeline.
    #[arg(long)]
    pub trace: bool,
    /// Disable all checks, to measure speed.
    #[arg(long)]
    pub no_checks: bool,
}

#[derive(Args, Debug)]
pub struct NewArgs {
    /// The built-in scenario to copy. Omit it to list all of them.
    pub name: Option<String>,
    /// The file to create, or `-` for stdout. It must not exist yet [default: NAME.toml].
    pub file: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub struct SweepArgs {
    /// Scenario files, or names of built-in scenarios (see `sim new`).
    #[arg(required = true)]
    pub scenarios: Vec<PathBuf>,
    /// The range of seeds, such as `0..200`. The end is excluded.
    #[arg(long, default_value = "0..10", value_parser = seeds, allow_hyphen_values = true)]
    pub seeds: Seeds,
    /// Override a key in every scenario. Can be repeated.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub set: Vec<String>,
    /// The number of threads [default: one per core].
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Run only shard I of N, counted from 1, such as `2/8`.
    ///
    /// `auto` reads I and N from the environment of a Slurm array, GitLab, CircleCI or Buildkite.
    /// `auto/8` reads I from a Kubernetes indexed job or an AWS Batch array.
    #[arg(long, value_name = "I/N", value_parser = shard)]
    pub shard: Option<ShardChoice>,
    /// Use a different range of seeds, derived from this text.
    ///
    /// `--fresh $(git rev-parse HEAD)` tests new seeds for each commit, and the same seeds on every
    /// machine.
    #[arg(long, value_name = "COMMIT", value_parser = NonEmptyStringValueParser::new())]
    pub fresh: Option<String>,
    /// Also run the scenarios in this directory with their injected bugs disabled (`defects =
    /// "none"`).
    ///
    /// Only the `conformance` key of `--set` applies to them. Their undecided runs do not fail the
    /// sweep.
    #[arg(long, value_name = "DIR")]
    pub zoo: Option<PathBuf>,
    /// Print one JSON object per run.
    #[arg(long)]
    pub json: bool,
    /// Also print the coverage points and the checks by code.
    #[arg(short, long)]
    pub verbose: bool,
    /// Write a JUnit XML report.
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Stop at the first run that is violated or undecided.
    #[arg(long, conflicts_with = "undecided")]
    pub fail_fast: bool,
    #[command(flatten)]
    pub tolerance: Tolerance,
}

#[derive(Args, Clone, Copy, Debug)]
pub struct Tolerance {
    /// The percentage of each scenario's runs that may be undecided without failing the sweep.
    ///
    /// In a large sweep, a few seeds usually do not reach the situation that the scenario tests.
    #[arg(long, value_name = "PERCENT", default_value_t = 0)]
    #[arg(value_parser = clap::value_parser!(u8).range(0..=100))]
    pub undecided: u8,
}

#[derive(Args, Debug)]
pub struct MergeArgs {
    /// The JSON output of each shard, in any order.
    #[arg(required = true)]
    pub files: Vec<PathBuf>,
    /// Print one JSON object for a test, or one per run, as an unsharded sweep does.
    #[arg(long)]
    pub json: bool,
    /// Also print the coverage points and the checks by code.
    #[arg(short, long)]
    pub verbose: bool,
    /// Write a JUnit XML report.
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    #[command(flatten)]
    pub tolerance: Tolerance,
}

#[derive(Args, Debug)]
pub struct CrashesArgs {
    #[command(flatten)]
    pub selector: RunSelector,
    /// Test only the first N writes, or a range of writes: `100`, `700..800`.
    #[arg(long, value_parser = count_or_range)]
    pub writes: Option<Seeds>,
    /// The maximum number of disk images per write. If there are more, a sample is tested.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub images: u32,
    /// Test only this disk image. If a single crash is selected and fails, its timeline is printed.
    #[arg(long, requires = "writes", conflicts_with = "images", value_parser = number)]
    pub image: Option<u64>,
    /// How long clients keep running after the crash before all faults end, in simulated time.
    #[arg(long = "for", value_name = "TIME", default_value = "1s", value_parser = duration)]
    pub lasts: Duration,
    /// The number of threads [default: one per core].
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
}

#[derive(Args, Debug)]
pub struct TraceArgs {
    #[command(flatten)]
    pub selector: RunSelector,
    /// The output format.
    #[arg(long, default_value = "text")]
    pub format: TraceFormat,
    /// The first event to print.
    #[arg(long, default_value_t = 0, value_parser = number, allow_hyphen_values = true)]
    pub from: u64,
    /// The last event to print. The run stops there, and the verdict covers only the events so far.
    #[arg(long, default_value_t = u64::MAX, value_parser = number, allow_hyphen_values = true)]
    #[arg(hide_default_value = true)]
    pub to: u64,
    /// Print only the events of these processes, such as `b1,c2`.
    #[arg(long, value_delimiter = ',')]
    pub only: Vec<String>,
}

#[derive(Args, Debug)]
pub struct BenchArgs {
    /// Run only the workloads whose names contain one of these strings.
    pub workloads: Vec<String>,
    /// Print one JSON object per workload.
    #[arg(long)]
    pub json: bool,
}

#[derive(Args, Debug)]
pub struct ReportArgs {
    /// Compare instead of writing, and exit with 1 if a report is out of date.
    #[arg(long)]
    pub check: bool,
    /// The directory of the scenarios, including the subdirectories `zoo` and `repros`.
    #[arg(long, value_name = "DIR", default_value = "scenarios")]
    pub scenarios: PathBuf,
    /// The directory of the reports.
    #[arg(long, value_name = "DIR", default_value = "reports")]
    pub reports: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum TraceFormat {
    Text,
    /// One JSON object per line.
    Jsonl,
    /// A trace for ui.perfetto.dev, with a track per process and arrows for messages.
    Perfetto,
}

#[derive(Args, Debug)]
pub struct DiffArgs {
    /// The scenario of the first run.
    pub one: PathBuf,
    /// The scenario of the second run. It may be the same one.
    pub other: PathBuf,
    /// The seed of the first run [default: the scenario's `seed`].
    #[arg(long, value_parser = number, allow_hyphen_values = true)]
    pub seed: Option<u64>,
    /// The seed of the second run [default: the seed of the first run].
    #[arg(long, value_parser = number, allow_hyphen_values = true)]
    pub other_seed: Option<u64>,
    /// Override a key in both scenarios.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub set: Vec<String>,
    /// Override a key in the second scenario only.
    #[arg(long = "other-set", value_name = "KEY=VALUE")]
    pub other_set: Vec<String>,
}

#[derive(Args, Debug)]
pub struct ReplayArgs {
    /// A file that `sim run`, `sim test`, `sim serve` or `seedlog broker` wrote with --record.
    pub recording: PathBuf,
    /// For a test or a served cluster: write a self-contained HTML page.
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Draw network and disk delays from this seed, to replay the same faults with different
    /// timing.
    #[arg(long, value_name = "SEED", value_parser = number, allow_hyphen_values = true)]
    pub delays: Option<u64>,
    /// Require the same events as in the recording. A run that holds but differs is undecided.
    #[arg(long)]
    pub exact: bool,
    /// For a node recording: print the input and the effects of every step.
    #[arg(long, conflicts_with = "json")]
    pub trace: bool,
    /// For a node recording: print state changes of leaders, ISRs, groups and transactions.
    #[arg(long, conflicts_with_all = ["json", "trace"])]
    pub state_changes: bool,
    /// For a node recording: the first step to print.
    #[arg(long, default_value_t = 0, value_parser = number, allow_hyphen_values = true)]
    pub from: u64,
    /// For a node recording: the last step to print.
    #[arg(long, default_value_t = u64::MAX, value_parser = number, allow_hyphen_values = true)]
    #[arg(hide_default_value = true)]
    pub to: u64,
    /// Print the result as one JSON object.
    #[arg(long)]
    pub json: bool,
    /// Also print the digest, counters, randomized settings, coverage points and check counts.
    #[arg(short, long)]
    pub verbose: bool,
}

#[derive(Args, Debug)]
pub struct ShrinkArgs {
    /// The run. The scenario may also be a file written by `sim run --record`.
    #[command(flatten)]
    pub selector: RunSelector,
    /// The time limit for the search, such as `60s` or `5m`.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = duration)]
    pub budget: Duration,
    /// The number of threads [default: one per core].
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Write the minimal run as a scripted scenario, which you can keep as a regression test.
    ///
    /// If no script fails with at least 15 of 20 other seeds, the recording is written instead.
    #[arg(long, value_name = "FILE")]
    pub script: Option<PathBuf>,
    /// Write the minimal run as a recording for `sim replay`.
    #[arg(long, value_name = "FILE")]
    pub record: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub struct ExplainArgs {
    /// The run. The scenario may also be a file written by `sim run --record`.
    #[command(flatten)]
    pub selector: RunSelector,
    /// Write a self-contained HTML page, which works offline.
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Explain the original run without shrinking it first.
    #[arg(long)]
    pub no_shrink: bool,
    /// The number of other seeds on which a fix is tested, or a range of them: `200`, `100..300`
    /// [default: 40].
    #[arg(long, value_parser = count_or_range)]
    pub seeds: Option<Seeds>,
    /// The time limit for each search, such as `5m`: for a smaller run, for a fix, and for the
    /// point at which the failure became inevitable.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = duration)]
    pub budget: Duration,
    /// The number of threads [default: one per core].
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
}

#[derive(Args, Debug)]
pub struct ForkArgs {
    #[command(flatten)]
    pub selector: RunSelector,
    /// Fork before this event.
    #[arg(long, value_name = "EVENT", value_parser = number, required_unless_present = "when")]
    #[arg(default_value_t = 0, conflicts_with = "when")]
    pub at: u64,
    /// Fork as soon as this condition is true, such as `'leader(orders-0) != b1'`. See `sim script`
    /// for the syntax.
    #[arg(long, value_name = "CONDITION")]
    pub when: Option<String>,
    /// The number of branches, or a range of them: `100`, `7..8`. If a single branch is selected
    /// and fails, its timeline is printed.
    #[arg(long, default_value = "100", value_parser = count_or_range)]
    pub branches: Seeds,
    /// Inject no faults after the fork, to see whether the failure is already inevitable.
    #[arg(long)]
    pub no_more_faults: bool,
    /// Stop random faults and sends after this much simulated time, such as `5s`. The cluster then
    /// heals and is checked.
    #[arg(long = "for", value_name = "TIME", value_parser = duration)]
    pub lasts: Option<Duration>,
    /// The number of threads [default: one per core].
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
}

pub fn duration(text: &str) -> Result<Duration, ValueError> {
    parse_duration(text).ok_or_else(|| ValueError::Duration(text.into()))
}

fn count_or_range(text: &str) -> Result<Seeds, ValueError> {
    match text.parse::<u64>() {
        Ok(end @ 1..) => Ok(Seeds { first: 0, end }),
        Ok(0) | Err(_) => seeds(text).map_err(|_| ValueError::CountOrRange(text.into())),
    }
}

/// The seeds from `first` up to, but not including, `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seeds {
    pub first: u64,
    pub end: u64,
}

pub fn number(text: &str) -> Result<u64, ValueError> {
    text.parse().map_err(|_| ValueError::Number)
}

fn seeds(text: &str) -> Result<Seeds, ValueError> {
    let error = || ValueError::Seeds(text.into());
    let (first, end) = text.split_once("..").ok_or_else(error)?;
    let number = |text: &str| text.trim().parse::<u64>().map_err(|_| error());
    let seeds = Seeds { first: number(first)?, end: number(end)? };
    if seeds.first < seeds.end { Ok(seeds) } else { Err(error()) }
}

/// Shard `index` of `count`, counted from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shard {
    pub index: u64,
    pub count: u64,
}

/// The value of `--shard`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShardChoice {
    Given(Shard),
    /// Read the shard index from the environment. Holds the number of shards, if given.
    Auto(Option<u64>),
}

pub fn shard(text: &str) -> Result<ShardChoice, ValueError> {
    let error = || ValueError::Shard(text.into());
    let number = |text: &str| text.trim().parse().ok().filter(|it| *it > 0_u64).ok_or_else(error);
    match text.split_once('/') {
        None if text == "auto" => Ok(ShardChoice::Auto(None)),
        Some(("auto", count)) => Ok(ShardChoice::Auto(Some(number(count)?))),
        Some((index, count)) if number(index)? <= number(count)? => {
            Ok(ShardChoice::Given(Shard { index: number(index)? - 1, count: number(count)? }))
        }
        Some(_) | None => Err(error()),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    #[derive(Args, Debug)]
    pub struct NoArguments {}

    impl Arguments for NoArguments {
        type Check = NoArguments;
        type Init = NoArguments;
        type Test = NoArguments;
        type Doctor = NoArguments;
        type Describe = NoArguments;
        type Serve = NoArguments;
        type Do = NoArguments;
    }

    pub type Cli = super::Cli<NoArguments>;

    #[test]
    fn ranges_and_shards_are_parsed_or_rejected() {
        assert_eq!(seeds("0..200"), Ok(Seeds { first: 0, end: 200 }));
        assert!(seeds("5..5").is_err());
        assert!(seeds("x").unwrap_err().to_string().contains("0..200"));
        assert_eq!(shard("2/8"), Ok(ShardChoice::Given(Shard { index: 1, count: 8 })));
        assert_eq!(shard("auto/8"), Ok(ShardChoice::Auto(Some(8))));
        assert!(shard("auto/0").is_err());
        assert!(shard("0/8").is_err());
        assert!(shard("9/8").is_err());
    }
}
