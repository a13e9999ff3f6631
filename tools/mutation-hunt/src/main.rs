//! The mutation test runner: the simulator, linked against a core that contains every mutant.
//! `cargo mutation` builds and starts it.

mod error;
mod page;
mod row;
mod search;
mod suite;

use std::error::Error;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Parser};
use seedlog_allocator as _;
use seedlog_mutation_switch::{self as switch, CATALOG, Kind, MODULES, Mutant, hash};
use seedlog_sim::analysis::parallel::cores;
use seedlog_sim::{command, print};

use crate::error::HuntError;
use crate::row::{Method, Outcome, Row, Table};
use crate::suite::{Checks, TestCase};

const ROWS: &str = "reports/mutation.jsonl";
const PAGE: &str = "reports/mutation.md";
const SURVIVORS: &str = "tests/mutation/survivors.toml";

/// Mutation testing: applies small changes (mutants) to the core, one at a time, and counts how
/// many the scenarios detect (kill).
///
/// Paths are relative to the repository root. See docs/internals/mutation-testing.md.
#[derive(Parser)]
#[command(bin_name = "cargo mutation")]
enum Command {
    /// List the mutants
    List {
        /// Only list mutants whose file path contains this text, for example `raft/vote`
        file: Option<String>,
    },
    /// List the mutants that no run reaches, without testing them. They show gaps in the scenarios
    Unreached {
        /// Only list mutants whose file path contains this text, for example `raft/vote`
        file: Option<String>,
        /// How many simulation events to run
        #[arg(long, default_value_t = 2_000_000)]
        events: u64,
    },
    /// Test a random sample of mutants and write reports/mutation.md
    Sweep(Sweep),
    /// Write reports/mutation.md from the files that `sweep --shard I/N --rows FILE` wrote
    Merge {
        #[arg(required = true, value_name = "FILE")]
        shards: Vec<String>,
    },
    /// Test the changes in tests/mutation/harmless.toml. Exits with 1 if a check reports one
    Harmless {
        /// Budget of simulation events per change
        #[arg(long, default_value_t = 500_000)]
        events: u64,
    },
    /// Regenerate reports/mutation.md, for example after labeling survivors
    Page,
    /// Retest some killed mutants from the report. Exits with 1 if one now survives
    Check {
        /// Number of mutants per module
        #[arg(long, default_value_t = 2)]
        each: usize,
        /// Seed for choosing the mutants
        #[arg(long, default_value_t = 0)]
        seed: u64,
    },
    /// Run `sim run` or `sim trace` with one mutant: `sim 1f2e3d4c run scenarios/swarm.toml`
    Sim {
        /// Name of the mutant, or `none` to run any `sim` command on the unmutated core
        mutant: String,
        command: String,
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        words: Vec<OsString>,
    },
}

#[derive(Args)]
struct Sweep {
    /// Test these mutants, or all mutants in these files, instead of a sample. Writes no report
    only: Vec<String>,
    /// Number of mutants per module
    #[arg(long, default_value_t = 16)]
    each: usize,
    /// Seed for choosing the sample
    #[arg(long, default_value_t = 10)]
    seed: u64,
    /// Budget of simulation events per mutant
    #[arg(long, default_value_t = 4_500_000)]
    events: u64,
    /// Write the results to this file instead of writing the report
    #[arg(long, value_name = "FILE")]
    rows: Option<PathBuf>,
    /// Test only shard I of N, counted from 1, such as `2/8`
    #[arg(long, value_name = "I/N", value_parser = shard, requires = "rows")]
    shard: Option<(usize, usize)>,
    /// Number of threads [default: one per core]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
}

fn shard(text: &str) -> Result<(usize, usize), HuntError> {
    let both = text.split_once('/').and_then(|(i, n)| i.parse().ok().zip(n.parse().ok()));
    both.filter(|(index, count)| (1..=*count).contains(index)).ok_or(HuntError::InvalidShard)
}

fn main() -> ExitCode {
    ExitCode::from(run(Command::parse()).unwrap_or_else(|message| {
        eprintln!("mutation: {message}");
        print::USAGE
    }))
}

fn run(command: Command) -> Result<u8, HuntError> {
    let catalog = format!("{}/../../{CATALOG}", env!("CARGO_MANIFEST_DIR"));
    let all: Vec<Mutant> = read(&catalog, |text| serde_json::from_str(text))
        .map_err(|error| HuntError::NoCatalog { source: Box::new(error) })?;
    let (harmless, all): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|mutant| mutant.kind == Kind::Harmless);
    match command {
        Command::List { file } => list(&named(&all, &[file.unwrap_or_default()])?),
        Command::Unreached { file, events } => {
            list(&search::unreached(named(&all, &[file.unwrap_or_default()])?, events)?);
        }
        Command::Sweep(args) => sweep(&all, &args)?,
        Command::Merge { shards } => merge(&shards)?,
        Command::Harmless { events } => {
            let rows = search::search(&harmless, Checks::All, events, cores())?;
            rows.iter().for_each(|row| print::out(&format!("{}\n", row.line())));
            // A change that no run reaches would test nothing.
            let is_accepted =
                |row: &Row| matches!(row.outcome, Outcome::Undetected | Outcome::NoEffect);
            return Ok(u8::from(!rows.iter().all(is_accepted)));
        }
        Command::Page => write_page()?,
        Command::Check { each, seed } => return check(&all, each, seed),
        Command::Sim { mutant, command, words } => {
            let has_one_thread = ["run", "trace"].contains(&&*command);
            let words = ["sim".into(), command.into()].into_iter().chain(words);
            if mutant == "none" {
                return command::run(words).map_err(HuntError::Sim);
            } else if !has_one_thread {
                return Err(HuntError::UnsupportedCommand);
            }
            let known = all.iter().chain(&harmless).find(|known| known.name == mutant);
            let known = known.ok_or_else(|| unknown(&mutant))?;
            return switch::with(&[known.number], || command::run(words)).0.map_err(HuntError::Sim);
        }
    }
    Ok(0)
}

fn list(mutants: &[Mutant]) {
    mutants.iter().for_each(|mutant| print::out(&format!("{}\n", row::describe(mutant))));
}

fn read<T, E: Error + Send + Sync + 'static>(
    file: &str,
    parse: impl Fn(&str) -> Result<T, E>,
) -> Result<T, HuntError> {
    let text = std::fs::read_to_string(file)
        .map_err(|error| HuntError::Io { path: file.into(), source: error })?;
    parse(&text)
        .map_err(|error| HuntError::Parse { file: file.to_string(), source: Box::new(error) })
}

fn unknown(name: &str) -> HuntError {
    HuntError::UnknownMutant { name: name.to_string() }
}

/// Returns the mutants whose name or file path matches one of `names`.
fn named(all: &[Mutant], names: &[String]) -> Result<Vec<Mutant>, HuntError> {
    let is = |mutant: &Mutant, name: &str| {
        mutant.name == name || format!("src/{}", mutant.file).contains(name)
    };
    match names.iter().find(|name| !all.iter().any(|mutant| is(mutant, name))) {
        Some(name) => Err(unknown(name)),
        None => Ok(all
            .iter()
            .filter(|mutant| names.iter().any(|name| is(mutant, name)))
            .cloned()
            .collect()),
    }
}

/// Picks `each` mutants per module. The choice depends only on the seed and the mutants' names, so
/// most of a sample stays the same when the core changes.
fn sample(all: &[Mutant], each: usize, seed: u64) -> Vec<Mutant> {
    let of_module = |module: &&str| {
        let mut some: Vec<Mutant> =
            all.iter().filter(|mutant| mutant.module() == *module).cloned().collect();
        some.sort_by_cached_key(|mutant| hash(&format!("{seed} {}", mutant.name)));
        some.truncate(each);
        some.sort_by_cached_key(|mutant| (mutant.file.clone(), mutant.line));
        some
    };
    MODULES.iter().flat_map(of_module).collect()
}

fn sweep(all: &[Mutant], args: &Sweep) -> Result<(), HuntError> {
    let Sweep { each, seed, events, .. } = *args;
    let mutants =
        if args.only.is_empty() { sample(all, each, seed) } else { named(all, &args.only)? };
    let (index, count) = args.shard.unwrap_or((1, 1));
    let mutants: Vec<Mutant> = mutants.into_iter().skip(index - 1).step_by(count).collect();
    let rows = search::both(&mutants, events, args.jobs.map_or_else(cores, usize::from))?;
    rows.iter().for_each(|row| print::out(&format!("{}\n", row.line())));
    print::out(&format!(
        "killed {} of {} by a broken guarantee, and {} with the reference model\n",
        rows.iter().filter_map(Row::broke).count(),
        rows.len(),
        rows.iter().filter_map(Row::killed).count(),
    ));
    let modules =
        MODULES.map(|module| all.iter().filter(|mutant| mutant.module() == module).count());
    let table = Table { method: Method { mutants: all.len(), modules, seed, events }, rows };
    match &args.rows {
        Some(file) => table.write(file),
        None if args.only.is_empty() => table.write(Path::new(ROWS)).and_then(|()| write_page()),
        None => Ok(()),
    }
}

fn merge(shards: &[String]) -> Result<(), HuntError> {
    let mut whole = read(&shards[0], Table::parse)?;
    for file in &shards[1..] {
        let Table { method, rows } = read(file, Table::parse)?;
        let is_known =
            |row: &Row| whole.rows.iter().any(|known| known.mutant.name == row.mutant.name);
        if method != whole.method || rows.iter().any(is_known) {
            return Err(HuntError::OtherSweep {
                file: file.to_string(),
                first: shards[0].to_string(),
            });
        }
        whole.rows.extend(rows);
    }
    whole.rows.sort_by_cached_key(|row| (row.mutant.file.clone(), row.mutant.line));
    whole.write(Path::new(ROWS)).and_then(|()| write_page())
}

fn page() -> Result<String, HuntError> {
    let parse = |text: &str| Table::parse(text).map(|table| (table, hash(text)));
    let (mut table, results_hash) = read(ROWS, parse)?;
    let review: page::Review = read(SURVIVORS, |text| toml::from_str(text))?;
    review.discount_undecided(&mut table);
    Ok(page::page(&table, &format!("{results_hash:016x}"), &review))
}

fn write_page() -> Result<(), HuntError> {
    std::fs::write(PAGE, page()?)
        .map_err(|error| HuntError::Io { path: PAGE.into(), source: error })
}

/// Repeats the runs in which a sample of mutants broke a guarantee, and returns the exit code.
///
/// A run may no longer kill its mutant after the core or a scenario has changed. Such a mutant gets
/// a new search with the original budget.
fn check(all: &[Mutant], each: usize, seed: u64) -> Result<u8, HuntError> {
    if std::fs::read_to_string(PAGE).ok() != Some(page()?) {
        print::out(&format!("{PAGE} is out of date; run `cargo mutation page`\n"));
        return Ok(1);
    }
    let table = read(ROWS, Table::parse)?;
    let killed =
        |mutant: &Mutant| table.rows.iter().find(|row| row.mutant.name == mutant.name)?.broke();
    let known: Vec<Mutant> =
        all.iter().filter(|mutant| killed(mutant).is_some()).cloned().collect();
    if known.is_empty() {
        return Err(HuntError::NoKilledMutant { file: ROWS });
    }
    let mut moved = Vec::new();
    for mutant in sample(&known, each, seed) {
        let then = killed(&mutant).expect("the sample contains only killed mutants");
        let case = TestCase {
            scenario: suite::load(Path::new(&then.scenario), Checks::Guarantees)?,
            seed: then.seed,
        };
        let baseline = case.baseline();
        let result = case.with(&[mutant.number], &baseline);
        let broken = search::failed_check(&case, mutant.number, &result);
        match broken {
            Some(rule) if !baseline.report.is_red() => {
                print::out(&format!("{}\n    killed again by {rule}\n", row::describe(&mutant)));
            }
            Some(_) | None => moved.push(mutant),
        }
    }
    let rows = search::search(&moved, Checks::Guarantees, table.method.events, cores())?;
    rows.iter().for_each(|row| print::out(&format!("{}\n", row.line())));
    Ok(u8::from(rows.iter().any(|row| row.killed().is_none())))
}
