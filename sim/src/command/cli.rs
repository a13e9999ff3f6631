//! The command line of `sim`. Most doc comments here are the text of `--help`.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Parser, Subcommand, ValueEnum};
use seedlog::time::Duration;

use crate::value::parse_duration;

/// A deterministic simulator for seedlog: runs scenarios under seeded faults and checks promises.
///
/// Exit codes: 0 held; 1 violated; 2 usage or bad scenario; 3 undecided; 101 a panic, which is a
/// finding with its seed; 130 ended by Ctrl-C.
#[derive(Parser, Debug)]
#[command(name = "sim", version, propagate_version = true, after_help = BEGIN)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

const BEGIN: &str =
    "Begin with `sim run consumer-crash`. `sim new` lists what else can be run by name.";

#[derive(Subcommand, Debug)]
pub enum Command {
    /// Runs a scenario once.
    #[command(
        after_help = "What the first lines say of your records, and how to forbid it (`[claims]`): `sim script`."
    )]
    Run(RunArgs),
    /// Runs scenarios over many seeds.
    Sweep(SweepArgs),
    /// Joins what the parts of a sweep have printed with `--shard` and `--json`.
    ///
    /// Exit codes: as `sweep`. If runs are missing, it is undecided at best.
    Merge(MergeArgs),
    /// Lists the scenarios that can be run by name, or writes one to a file of yours.
    New(NewArgs),
    /// Prints what happens in a run, event by event.
    Trace(TraceArgs),
    /// Finds the first event at which two runs part.
    Diff(DiffArgs),
    /// Carries out a recorded run again, or gives a node what a real one was given.
    ///
    /// The recording of a run holds every fault and every send with its time, what the network did
    /// to which message (by link, API and occurrence), what failing disks kept, how wrong clocks
    /// were, and who healed. The usual delays of links and disks, and what processes draw
    /// themselves (back-off, election time-outs, ids), come from the seed that stands in it.
    ///
    /// The recording of a real node (`seedlog broker --record`) holds all that the node was given.
    /// The same machine takes it here, and checks itself after every step.
    ///
    /// Exit codes: as `run` if the run goes as recorded. If it does not, one line says between
    /// which events it left the recorded way, and the code is 1 if it is violated, 101 if it
    /// panics, and otherwise 3: it proves nothing. So it is with a node, at its first step that has
    /// other effects than recorded.
    Replay(ReplayArgs),
    /// Finds the smallest part of a failing run that still breaks the same promise.
    ///
    /// Leaves out faults, what happened to single messages, and what clients did, as long as the
    /// promise is still broken. What is left is written as a directed scenario: each fault comes
    /// after the state that it needs, and not at a certain time, so that other seeds break the
    /// promise as well. Of a directed scenario, lines are left out.
    ///
    /// The result is the same however many threads look for it, unless the budget ends the search;
    /// the smallest run until then is kept.
    Shrink(ShrinkArgs),
    /// Tells why a run breaks a promise, in words that users of Kafka know.
    ///
    /// Shrinks the run first (`sim shrink`). Then it tells what happened, how it ends without each
    /// fault, from when on it could no longer go well, the rule that was broken and the setting
    /// that prevents it, where there is one. With `--html` the same and every event are on a page
    /// that opens in any browser; so they are of a run that holds.
    Explain(ExplainArgs),
    /// Goes on from one moment of a run in many ways, and counts how they end.
    ///
    /// All futures have the same faults, and each has its own delays of messages and disks. Exit
    /// codes: as `sweep`.
    Fork(ForkArgs),
    /// Crashes a server before each write of a run, and sees that the cluster recovers.
    ///
    /// Before each effect on a disk the run is forked, once for each of up to `--images` images
    /// that a crash or a power loss may leave of that disk: which saves have happened, how much of
    /// each log that was not flushed is kept, and whether the next batch is torn. The server starts
    /// again, the cluster heals, and is judged as at the end of any run. Exit codes: as `run`.
    Crashes(CrashesArgs),
    /// Measures events per second of the bare loop and of whole clusters, and the cost of forks.
    Bench(BenchArgs),
    /// Writes the pages under `reports/`, or with --check compares them with what is checked in.
    Report(ReportArgs),
    /// Explains the language of scenarios and their scripts.
    Script,
}

/// Which run.
#[derive(Args, Debug, Clone)]
pub struct Which {
    /// A scenario file, or a name that `sim new` lists; `-` reads the standard input.
    pub scenario: PathBuf,
    /// The seed; otherwise the one that the scenario names.
    #[arg(long, value_parser = number, allow_hyphen_values = true)]
    pub seed: Option<u64>,
    /// Overrides a key of the scenario: `--set workload.keys=3`.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub set: Vec<String>,
}

#[derive(Args, Debug)]
pub struct RunArgs {
    #[command(flatten)]
    pub which: Which,
    /// Prints one JSON object.
    #[arg(long)]
    pub json: bool,
    /// Writes the run's decisions to a file for `sim replay`.
    #[arg(long, value_name = "FILE", conflicts_with = "no_checks")]
    pub record: Option<PathBuf>,
    /// Of a run that breaks a promise, prints all figures and the last events one by one, instead
    /// of its story.
    #[arg(long)]
    pub trace: bool,
    /// Runs without checkers, for measurements.
    #[arg(long)]
    pub no_checks: bool,
}

#[derive(Args, Debug)]
pub struct NewArgs {
    /// Which one; left out, all are listed with their claims.
    pub name: Option<String>,
    /// A file that is not there yet, otherwise NAME.toml in this folder; `-` prints it.
    pub file: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub struct SweepArgs {
    /// Scenario files, or names that `sim new` lists.
    #[arg(required = true)]
    pub scenarios: Vec<PathBuf>,
    /// First seed and the one after the last: `0..200`.
    #[arg(long, default_value = "0..10", value_parser = seeds, allow_hyphen_values = true)]
    pub seeds: Seeds,
    /// Overrides a key of every scenario.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub set: Vec<String>,
    /// Threads; otherwise one per core.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Runs only the I-th of N parts, from 1: `2/8`. With `auto`, a Slurm array, GitLab, CircleCI
    /// or Buildkite says which; with `auto/8`, an indexed job of Kubernetes or an array of AWS
    /// Batch.
    #[arg(long, value_name = "I/N", value_parser = shard)]
    pub shard: Option<ShardChoice>,
    /// Counts the seeds from a hash of this text, and not from 0: `--fresh $(git rev-parse HEAD)`
    /// tries new ones with each commit, and the same on every machine.
    #[arg(long, value_name = "COMMIT", value_parser = NonEmptyStringValueParser::new())]
    pub fresh: Option<String>,
    /// Also runs the scenarios in this folder, with `defects = "none"`; of `--set` they take only
    /// `conduct`. One of them that is undecided does not fail the sweep.
    #[arg(long, value_name = "DIR")]
    pub zoo: Option<PathBuf>,
    /// Prints one JSON object per run.
    #[arg(long)]
    pub json: bool,
    /// Writes a JUnit report.
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Ends with the first run that is not held.
    #[arg(long, conflicts_with = "undecided")]
    pub fail_fast: bool,
    #[command(flatten)]
    pub leeway: Leeway,
}

#[derive(Args, Clone, Copy, Debug)]
pub struct Leeway {
    /// So many percent of a scenario's runs may be undecided without failing the sweep: among a
    /// thousand seeds, a few do not bring about what their scenario requires.
    #[arg(long, value_name = "PERCENT", default_value_t = 0)]
    #[arg(value_parser = clap::value_parser!(u8).range(0..=100))]
    pub undecided: u8,
}

#[derive(Args, Debug)]
pub struct MergeArgs {
    /// One file for each part, in any order.
    #[arg(required = true)]
    pub files: Vec<PathBuf>,
    /// Prints one JSON object per run, as one sweep would.
    #[arg(long)]
    pub json: bool,
    /// Writes a JUnit report.
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    #[command(flatten)]
    pub leeway: Leeway,
}

#[derive(Args, Debug)]
pub struct CrashesArgs {
    #[command(flatten)]
    pub which: Which,
    /// Only before the first so many writes, or before these: `100`, `700..800`.
    #[arg(long, value_parser = count_or_range)]
    pub writes: Option<Seeds>,
    /// How many images to try of each write at most. Where there are more, they are drawn.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub images: u32,
    /// Only the image of that number. Of a single crash that fails the story is told.
    #[arg(long, requires = "writes", conflicts_with = "images", value_parser = number)]
    pub image: Option<u64>,
    /// How long clients go on after the crash, before the cluster heals.
    #[arg(long = "for", value_name = "TIME", default_value = "1s", value_parser = duration)]
    pub lasts: Duration,
    /// Threads; otherwise one per core.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
}

#[derive(Args, Debug)]
pub struct TraceArgs {
    #[command(flatten)]
    pub which: Which,
    #[arg(long, default_value = "text")]
    pub format: TraceFormat,
    /// The first event.
    #[arg(long, default_value_t = 0, value_parser = number, allow_hyphen_values = true)]
    pub from: u64,
    /// The last event. The run ends there, and is judged by what has happened until then.
    #[arg(long, default_value_t = u64::MAX, value_parser = number, allow_hyphen_values = true)]
    pub to: u64,
    /// Only what happens to these processes: `--only b1,c2`.
    #[arg(long, value_delimiter = ',')]
    pub only: Vec<String>,
}

#[derive(Args, Debug)]
pub struct BenchArgs {
    /// Only workloads whose name contains one of these.
    pub workloads: Vec<String>,
    /// Prints one JSON object per workload.
    #[arg(long)]
    pub json: bool,
}

#[derive(Args, Debug)]
pub struct ReportArgs {
    /// Writes nothing; exit code 1 if a page differs.
    #[arg(long)]
    pub check: bool,
    /// The folder of the scenarios; the zoo's are in `zoo` below it.
    #[arg(long, value_name = "DIR", default_value = "scenarios")]
    pub scenarios: PathBuf,
    /// The folder of the pages.
    #[arg(long, value_name = "DIR", default_value = "reports")]
    pub reports: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum TraceFormat {
    Text,
    /// One JSON object a line.
    Jsonl,
    /// A file that ui.perfetto.dev opens: a track for each process, and arrows for messages.
    Perfetto,
}

#[derive(Args, Debug)]
pub struct DiffArgs {
    /// One scenario.
    pub one: PathBuf,
    /// The other; may be the same file.
    pub other: PathBuf,
    /// The seed of the first run; otherwise the scenario's own.
    #[arg(long, value_parser = number, allow_hyphen_values = true)]
    pub seed: Option<u64>,
    /// The seed of the second run; otherwise that of the first.
    #[arg(long, value_parser = number, allow_hyphen_values = true)]
    pub other_seed: Option<u64>,
    /// Overrides a key of both scenarios.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub set: Vec<String>,
    /// Overrides a key of the second scenario only.
    #[arg(long = "other-set", value_name = "KEY=VALUE")]
    pub other_set: Vec<String>,
}

#[derive(Args, Debug)]
pub struct ReplayArgs {
    /// A file that `sim run --record` or `seedlog broker --record` wrote.
    pub recording: PathBuf,
    /// Draws the usual delays from another seed: the same faults with another timing.
    #[arg(long, value_name = "SEED", value_parser = number, allow_hyphen_values = true)]
    pub delays: Option<u64>,
    /// Of a real node: prints every step, with what the node was given, did and noted.
    #[arg(long, conflicts_with = "json")]
    pub trace: bool,
    /// Of a real node: prints what it noted of leaders, ISRs, groups and transactions.
    #[arg(long, conflicts_with_all = ["json", "trace"])]
    pub notes: bool,
    /// The first step to print.
    #[arg(long, default_value_t = 0, value_parser = number, allow_hyphen_values = true)]
    pub from: u64,
    /// The last step to print.
    #[arg(long, default_value_t = u64::MAX, value_parser = number, allow_hyphen_values = true)]
    pub to: u64,
    /// Prints one JSON object.
    #[arg(long)]
    pub json: bool,
}

#[derive(Args, Debug)]
pub struct ShrinkArgs {
    /// Which run. The scenario may also be what `sim run --record` wrote.
    #[command(flatten)]
    pub which: Which,
    /// How long to look at most: `60s`, `5m`.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = duration)]
    pub budget: Duration,
    /// Threads; otherwise one per core.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Writes the smallest run as a directed scenario, which can be kept as a test. If there is
    /// none that 15 of 20 other seeds break too, it writes the recording.
    #[arg(long, value_name = "FILE")]
    pub script: Option<PathBuf>,
    /// Writes the smallest run to a file for `sim replay`.
    #[arg(long, value_name = "FILE")]
    pub record: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub struct ExplainArgs {
    /// Which run. The scenario may also be what `sim run --record` wrote.
    #[command(flatten)]
    pub which: Which,
    /// Writes a page that opens in a browser, without a network.
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Tells of the run itself, and does not shrink it first.
    #[arg(long, conflicts_with = "budget")]
    pub as_it_is: bool,
    /// How long to look for the smallest run at most: `60s`, `5m`.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = duration)]
    pub budget: Duration,
    /// Threads; otherwise one per core.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
}

#[derive(Args, Debug)]
pub struct ForkArgs {
    #[command(flatten)]
    pub which: Which,
    /// Forks before this event.
    #[arg(long, value_name = "EVENT", value_parser = number, required_unless_present = "when")]
    #[arg(default_value_t = 0, conflicts_with = "when")]
    pub at: u64,
    /// Forks as soon as this is true: `--when 'leader(orders-0) != b1'`. `sim script` tells what
    /// can be asked.
    #[arg(long, value_name = "CONDITION")]
    pub when: Option<String>,
    /// How many futures, or which: `100`, `7..8`. Of a single one that fails the story is told.
    #[arg(long, default_value = "100", value_parser = count_or_range)]
    pub futures: Seeds,
    /// Leaves out the faults that are still to come: is the harm done already?
    #[arg(long)]
    pub no_more_faults: bool,
    /// Ends random faults and sends after that simulated time: `5s`. The cluster then heals and is
    /// judged.
    #[arg(long = "for", value_name = "TIME", value_parser = duration)]
    pub lasts: Option<Duration>,
    /// Threads; otherwise one per core.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
}

fn duration(text: &str) -> Result<Duration, String> {
    parse_duration(text).ok_or_else(|| format!("{text:?} is no time: write 60s"))
}

fn count_or_range(text: &str) -> Result<Seeds, String> {
    match text.parse::<u64>() {
        Ok(end @ 1..) => Ok(Seeds { first: 0, end }),
        Ok(0) | Err(_) => seeds(text).map_err(|_| format!("{text:?}: write 100, or 7..8")),
    }
}

/// Seeds from `first` up to `end`, excluded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seeds {
    pub first: u64,
    pub end: u64,
}

fn number(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("write a whole number from 0 to {}", u64::MAX))
}

fn seeds(text: &str) -> Result<Seeds, String> {
    let wrong = || format!("{text:?} is no range of seeds: write 0..200");
    let (first, end) = text.split_once("..").ok_or_else(wrong)?;
    let number = |text: &str| text.trim().parse::<u64>().map_err(|_| wrong());
    let seeds = Seeds { first: number(first)?, end: number(end)? };
    if seeds.first < seeds.end { Ok(seeds) } else { Err(wrong()) }
}

/// The `index`-th of `count` parts, from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shard {
    pub index: u64,
    pub count: u64,
}

/// What `--shard` says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShardChoice {
    Given(Shard),
    /// The environment says which part; of so many, if that is given.
    Auto(Option<u64>),
}

fn shard(text: &str) -> Result<ShardChoice, String> {
    let wrong = || format!("{text:?} names no part: write 1/8, auto or auto/8");
    let number = |text: &str| text.trim().parse().ok().filter(|it| *it > 0_u64).ok_or_else(wrong);
    match text.split_once('/') {
        None if text == "auto" => Ok(ShardChoice::Auto(None)),
        Some(("auto", count)) => Ok(ShardChoice::Auto(Some(number(count)?))),
        Some((index, count)) if number(index)? <= number(count)? => {
            Ok(ShardChoice::Given(Shard { index: number(index)? - 1, count: number(count)? }))
        }
        Some(_) | None => Err(wrong()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_and_shards_read_or_say_how_to_write_them() {
        assert_eq!(seeds("0..200"), Ok(Seeds { first: 0, end: 200 }));
        assert!(seeds("5..5").is_err());
        assert!(seeds("x").unwrap_err().contains("0..200"));
        assert_eq!(shard("2/8"), Ok(ShardChoice::Given(Shard { index: 1, count: 8 })));
        assert_eq!(shard("auto/8"), Ok(ShardChoice::Auto(Some(8))));
        assert!(shard("auto/0").is_err());
        assert!(shard("0/8").is_err());
        assert!(shard("9/8").is_err());
    }

    #[test]
    fn the_command_line_is_sound() {
        use clap::CommandFactory as _;
        Cli::command().debug_assert();
    }
}
