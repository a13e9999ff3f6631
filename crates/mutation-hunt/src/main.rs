//! The hunt: the simulator on a core with mistakes in it. `cargo mutation` builds and starts it.

mod page;
mod row;
mod search;
mod suite;

use std::ffi::OsString;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Parser};
use seedlog_mutation_switch::{self as switch, CATALOGUE, Mistake, ROOMS, hash};
use seedlog_sim::command::{self, print_out};

use crate::row::{Method, Row, Table};
use crate::suite::Trial;

/// As in `sim`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const ROWS: &str = "reports/mutation.jsonl";
const PAGE: &str = "reports/mutation.md";
const READINGS: &str = "tests/mutation/survivors.toml";

/// Puts small mistakes into the core, one at a time, and counts how many the scenarios find.
///
/// Paths are relative to the top of the repository. docs/mutation.md has the method.
#[derive(Parser)]
#[command(bin_name = "cargo mutation")]
enum Command {
    /// Lists the mistakes.
    List {
        /// Only those whose file has this in its name: `raft/vote`.
        file: Option<String>,
    },
    /// Lists the mistakes that no run comes to: what the scenarios lack. It tries none of them.
    Unreached {
        /// Only those whose file has this in its name: `raft/vote`.
        file: Option<String>,
        /// Of the standing scenarios.
        #[arg(long, default_value_t = 2_000_000)]
        events: u64,
    },
    /// Looks for a random sample of mistakes, and writes reports/mutation.md: half a CPU hour.
    Sweep(Sweep),
    /// Writes the page again, after survivors were read.
    Page,
    /// Repeats some rows of the page. Exit code 1 if a mistake is not found any more.
    Check {
        /// How many of each room.
        #[arg(long, default_value_t = 2)]
        each: usize,
        /// Draws the rows.
        #[arg(long, default_value_t = 0)]
        seed: u64,
    },
    /// `sim run` or `sim trace` with one mistake: `sim 1f2e3d4c run scenarios/swarm.toml`.
    Sim {
        /// With `none`, any command of `sim` runs on the correct core of this build.
        mistake: String,
        command: String,
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        words: Vec<OsString>,
    },
}

#[derive(Args)]
struct Sweep {
    /// Instead of a sample: these mistakes, or all of these files. The page is not written then.
    only: Vec<String>,
    /// How many mistakes of each room.
    #[arg(long, default_value_t = 72)]
    each: usize,
    /// Draws the sample.
    #[arg(long, default_value_t = 5)]
    seed: u64,
    /// The budget of each mistake.
    #[arg(long, default_value_t = 3_500_000)]
    events: u64,
    /// Writes the rows to this file, and no page.
    #[arg(long, value_name = "FILE")]
    rows: Option<PathBuf>,
    /// Threads; otherwise one per core.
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
    let catalogue = format!("{}/../../../{CATALOGUE}", env!("CARGO_MANIFEST_DIR"));
    let all: Vec<Mistake> = read(&catalogue, |text| serde_json::from_str(text))
        .map_err(|error| format!("{error}; start this with `cargo mutation`"))?;
    match command {
        Command::List { file } => list(&named(&all, &[file.unwrap_or_default()])?),
        Command::Unreached { file, events } => {
            list(&search::unreached(named(&all, &[file.unwrap_or_default()])?, events)?);
        }
        Command::Sweep(args) => sweep(&all, &args)?,
        Command::Page => write_page()?,
        Command::Check { each, seed } => return check(&all, each, seed),
        Command::Sim { mistake, command, words } => {
            let has_one_thread = ["run", "trace"].contains(&&*command);
            let words = ["sim".into(), command.into()].into_iter().chain(words);
            if mistake == "none" {
                return command::run(words);
            } else if !has_one_thread {
                return Err("only `run` and `trace` take a mistake".into());
            }
            let known =
                all.iter().find(|it| it.name == mistake).ok_or_else(|| unknown(&mistake))?;
            return switch::with(&[known.number], || command::run(words)).0;
        }
    }
    Ok(0)
}

fn list(mistakes: &[Mistake]) {
    mistakes.iter().for_each(|mistake| print_out(&format!("{}\n", row::told(mistake))));
}

fn read<T, E: Display>(file: &str, parse: impl Fn(&str) -> Result<T, E>) -> Result<T, String> {
    let text = std::fs::read_to_string(file).map_err(|error| format!("{file}: {error}"))?;
    parse(&text).map_err(|error| format!("{file}: {error}"))
}

fn unknown(name: &str) -> String {
    format!("{name:?} names no mistake: see `cargo mutation list`")
}

/// The mistakes of these names or files.
fn named(all: &[Mistake], names: &[String]) -> Result<Vec<Mistake>, String> {
    let is =
        |it: &Mistake, name: &str| it.name == name || format!("src/{}", it.file).contains(name);
    match names.iter().find(|name| !all.iter().any(|it| is(it, name))) {
        Some(name) => Err(unknown(name)),
        None => {
            Ok(all.iter().filter(|it| names.iter().any(|name| is(it, name))).cloned().collect())
        }
    }
}

/// So many of each room. It goes by their names, so a change of the core keeps most of a sample.
fn sample(all: &[Mistake], each: usize, seed: u64) -> Vec<Mistake> {
    let of_room = |room: &&str| {
        let mut some: Vec<Mistake> = all.iter().filter(|it| it.room() == *room).cloned().collect();
        some.sort_by_cached_key(|mistake| hash(&format!("{seed} {}", mistake.name)));
        some.truncate(each);
        some.sort_by_cached_key(|mistake| (mistake.file.clone(), mistake.line));
        some
    };
    ROOMS.iter().flat_map(of_room).collect()
}

fn sweep(all: &[Mistake], args: &Sweep) -> Result<(), String> {
    let Sweep { each, seed, events, .. } = *args;
    let mistakes =
        if args.only.is_empty() { sample(all, each, seed) } else { named(all, &args.only)? };
    let rows =
        search::search(&mistakes, events, args.jobs.map_or_else(command::cores, usize::from))?;
    rows.iter().for_each(|row| print_out(&format!("{}\n", row.line())));
    print_out(&format!("found {} of {}\n", rows.iter().filter_map(Row::found).count(), rows.len()));
    let rooms = ROOMS.map(|room| all.iter().filter(|it| it.room() == room).count());
    let table = Table { method: Method { mistakes: all.len(), rooms, seed, events }, rows };
    match &args.rows {
        Some(file) => table.write(file),
        None if args.only.is_empty() => table.write(Path::new(ROWS)).and_then(|()| write_page()),
        None => Ok(()),
    }
}

fn page() -> Result<String, String> {
    Ok(page::page(&read(ROWS, Table::parse)?, &read(READINGS, |text| toml::from_str(text))?))
}

fn write_page() -> Result<(), String> {
    std::fs::write(PAGE, page()?).map_err(|error| format!("{PAGE}: {error}"))
}

/// Makes the runs again that found some mistakes. Where the core or a scenario has changed since,
/// another run may find one, within the same budget.
fn check(all: &[Mistake], each: usize, seed: u64) -> Result<u8, String> {
    if std::fs::read_to_string(PAGE).ok() != Some(page()?) {
        print_out(&format!("{PAGE} does not tell its rows: run `cargo mutation page`\n"));
        return Ok(1);
    }
    let table = read(ROWS, Table::parse)?;
    let found = |it: &Mistake| table.rows.iter().find(|row| row.mistake.name == it.name)?.found();
    let known: Vec<Mistake> = all.iter().filter(|it| found(it).is_some()).cloned().collect();
    if known.is_empty() {
        return Err(format!("the core has no mistake of {ROWS}: run `cargo mutation sweep`"));
    }
    let mut moved = Vec::new();
    for mistake in sample(&known, each, seed) {
        let then = found(&mistake).expect("it is known");
        let trial = Trial { scenario: suite::load(Path::new(&then.scenario))?, seed: then.seed };
        let correct = trial.correct();
        let tried = trial.with(&[mistake.number], &correct);
        let broken = search::broken_rule(&trial, mistake.number, &tried);
        match broken.filter(|_| !correct.report.is_red()) {
            Some(rule) => print_out(&format!("{}\n    {rule} again\n", row::told(&mistake))),
            None => moved.push(mistake),
        }
    }
    let rows = search::search(&moved, table.method.events, command::cores())?;
    rows.iter().for_each(|row| print_out(&format!("{}\n", row.line())));
    Ok(u8::from(rows.iter().any(|row| row.found().is_none())))
}
