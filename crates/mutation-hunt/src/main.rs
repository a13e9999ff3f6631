//! The mutation test runner: the simulator, linked against a core that contains every mutant.
//! `cargo mutation` builds and starts it.

mod page;
mod row;
mod search;
mod suite;

use std::ffi::OsString;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Parser};
use seedlog_mutation_switch::{self as switch, CATALOG, MODULES, Mutant, hash};
use seedlog_sim::command::{self, print_out};

use crate::row::{Method, Row, Table};
use crate::suite::TestCase;

/// The same allocator as in `sim`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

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
    /// Test a random sample of mutants and write reports/mutation.md (about 30 CPU minutes)
    Sweep(Sweep),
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
    #[arg(long, default_value_t = 72)]
    each: usize,
    /// Seed for choosing the sample
    #[arg(long, default_value_t = 5)]
    seed: u64,
    /// Budget of simulation events per mutant
    #[arg(long, default_value_t = 3_500_000)]
    events: u64,
    /// Write the results to this file instead of writing the report
    #[arg(long, value_name = "FILE")]
    rows: Option<PathBuf>,
    /// Number of threads [default: one per core]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
}

fn main() -> ExitCode {
    ExitCode::from(run(Command::parse()).unwrap_or_else(|message| {
        eprintln!("mutation: {message}");
        command::USAGE
    }))
}

fn run(command: Command) -> Result<u8, String> {
    let catalog = format!("{}/../../{CATALOG}", env!("CARGO_MANIFEST_DIR"));
    let all: Vec<Mutant> = read(&catalog, |text| serde_json::from_str(text))
        .map_err(|error| format!("{error}; start this with `cargo mutation`"))?;
    match command {
        Command::List { file } => list(&named(&all, &[file.unwrap_or_default()])?),
        Command::Unreached { file, events } => {
            list(&search::unreached(named(&all, &[file.unwrap_or_default()])?, events)?);
        }
        Command::Sweep(args) => sweep(&all, &args)?,
        Command::Page => write_page()?,
        Command::Check { each, seed } => return check(&all, each, seed),
        Command::Sim { mutant, command, words } => {
            let has_one_thread = ["run", "trace"].contains(&&*command);
            let words = ["sim".into(), command.into()].into_iter().chain(words);
            if mutant == "none" {
                return command::run(words);
            } else if !has_one_thread {
                return Err("only `run` and `trace` can be used with a mutant".into());
            }
            let known = all.iter().find(|it| it.name == mutant).ok_or_else(|| unknown(&mutant))?;
            return switch::with(&[known.number], || command::run(words)).0;
        }
    }
    Ok(0)
}

fn list(mutants: &[Mutant]) {
    mutants.iter().for_each(|mutant| print_out(&format!("{}\n", row::describe(mutant))));
}

fn read<T, E: Display>(file: &str, parse: impl Fn(&str) -> Result<T, E>) -> Result<T, String> {
    let text = std::fs::read_to_string(file).map_err(|error| format!("{file}: {error}"))?;
    parse(&text).map_err(|error| format!("{file}: {error}"))
}

fn unknown(name: &str) -> String {
    format!("{name:?} matches no mutant; see `cargo mutation list`")
}

/// Returns the mutants whose name or file path matches one of `names`.
fn named(all: &[Mutant], names: &[String]) -> Result<Vec<Mutant>, String> {
    let is = |it: &Mutant, name: &str| it.name == name || format!("src/{}", it.file).contains(name);
    match names.iter().find(|name| !all.iter().any(|it| is(it, name))) {
        Some(name) => Err(unknown(name)),
        None => {
            Ok(all.iter().filter(|it| names.iter().any(|name| is(it, name))).cloned().collect())
        }
    }
}

/// Picks `each` mutants per module. The choice depends only on the seed and the mutants' names, so
/// most of a sample stays the same when the core changes.
fn sample(all: &[Mutant], each: usize, seed: u64) -> Vec<Mutant> {
    let of_module = |module: &&str| {
        let mut some: Vec<Mutant> =
            all.iter().filter(|it| it.module() == *module).cloned().collect();
        some.sort_by_cached_key(|mutant| hash(&format!("{seed} {}", mutant.name)));
        some.truncate(each);
        some.sort_by_cached_key(|mutant| (mutant.file.clone(), mutant.line));
        some
    };
    MODULES.iter().flat_map(of_module).collect()
}

fn sweep(all: &[Mutant], args: &Sweep) -> Result<(), String> {
    let Sweep { each, seed, events, .. } = *args;
    let mutants =
        if args.only.is_empty() { sample(all, each, seed) } else { named(all, &args.only)? };
    let rows =
        search::search(&mutants, events, args.jobs.map_or_else(command::cores, usize::from))?;
    rows.iter().for_each(|row| print_out(&format!("{}\n", row.line())));
    print_out(&format!(
        "killed {} of {}\n",
        rows.iter().filter_map(Row::killed).count(),
        rows.len()
    ));
    let modules = MODULES.map(|module| all.iter().filter(|it| it.module() == module).count());
    let table = Table { method: Method { mutants: all.len(), modules, seed, events }, rows };
    match &args.rows {
        Some(file) => table.write(file),
        None if args.only.is_empty() => table.write(Path::new(ROWS)).and_then(|()| write_page()),
        None => Ok(()),
    }
}

fn page() -> Result<String, String> {
    let parse = |text: &str| Table::parse(text).map(|table| (table, hash(text)));
    let (table, results_hash) = read(ROWS, parse)?;
    let review = read(SURVIVORS, |text| toml::from_str(text))?;
    Ok(page::page(&table, &format!("{results_hash:016x}"), &review))
}

fn write_page() -> Result<(), String> {
    std::fs::write(PAGE, page()?).map_err(|error| format!("{PAGE}: {error}"))
}

/// Repeats the runs that killed a sample of mutants, and returns the exit code.
///
/// A run may no longer kill its mutant after the core or a scenario has changed. Such a mutant gets
/// a new search with the original budget.
fn check(all: &[Mutant], each: usize, seed: u64) -> Result<u8, String> {
    if std::fs::read_to_string(PAGE).ok() != Some(page()?) {
        print_out(&format!("{PAGE} is out of date; run `cargo mutation page`\n"));
        return Ok(1);
    }
    let table = read(ROWS, Table::parse)?;
    let killed = |it: &Mutant| table.rows.iter().find(|row| row.mutant.name == it.name)?.killed();
    let known: Vec<Mutant> = all.iter().filter(|it| killed(it).is_some()).cloned().collect();
    if known.is_empty() {
        return Err(format!(
            "no killed mutant in {ROWS} exists in the core; run `cargo mutation sweep`"
        ));
    }
    let mut moved = Vec::new();
    for mutant in sample(&known, each, seed) {
        let then = killed(&mutant).expect("the sample contains only killed mutants");
        let case = TestCase { scenario: suite::load(Path::new(&then.scenario))?, seed: then.seed };
        let baseline = case.baseline();
        let result = case.with(&[mutant.number], &baseline);
        let broken = search::failed_check(&case, mutant.number, &result);
        match broken.filter(|_| !baseline.report.is_red()) {
            Some(rule) => {
                print_out(&format!("{}\n    killed again by {rule}\n", row::describe(&mutant)));
            }
            None => moved.push(mutant),
        }
    }
    let rows = search::search(&moved, table.method.events, command::cores())?;
    rows.iter().for_each(|row| print_out(&format!("{}\n", row.line())));
    Ok(u8::from(rows.iter().any(|row| row.killed().is_none())))
}
