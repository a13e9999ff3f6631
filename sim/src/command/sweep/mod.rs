//! `sim sweep`: scenarios over many seeds, on many threads.

mod fleet;
pub mod merge;
mod outcome;
mod plan;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Mutex;

use seedlog::event::Mark;
use serde::Deserialize as _;

use self::outcome::Outcome;
use self::plan::Job;
use super::cli::{Shard, SweepArgs};
use super::progress::{INTERRUPTED, bar, catch_ctrl_c, is_interrupted};
use super::{execute, parallel, print};
use crate::run::{Report, Run, holes};
use crate::scenario::claims::Harm;

/// Runs everything; the worst verdict is the exit code.
///
/// # Errors
/// The line to show to the user.
pub fn command(args: &SweepArgs) -> Result<u8, String> {
    let shard = args.shard.map_or(Ok(Shard { index: 0, count: 1 }), fleet::shard)?;
    let jobs = plan::jobs(args, shard)?;
    if jobs.is_empty() {
        eprintln!("sim: nothing to run in this part: the sweep has fewer runs than parts");
    }
    args.junit.as_deref().map(execute::may_write).transpose()?;
    let (mut reports, mut outcomes) = run_all(&jobs, args);
    outcome::grant(args.leeway, &mut outcomes);
    let gap =
        is_interrupted().then(|| format!("ended after {} of {} runs", outcomes.len(), jobs.len()));
    if let Some(path) = &args.junit {
        execute::write(path, &outcome::junit(&outcomes, gap.as_deref()))?;
    }
    if !args.json {
        let marks = marks(&reports);
        // The zoo comes last, and what its scripts do to records is meant.
        reports.truncate(outcomes.partition_point(|outcome| !outcome.sweep.zoo));
        print::out(&outcome::summary(&outcomes));
        print::out(&account(&reports));
        print::out(&holes::of_sweep(&reports));
        print::out(&marks);
    }
    if let Some(gap) = gap {
        eprintln!("sim: {gap}");
        return Ok(INTERRUPTED);
    }
    Ok(outcome::worst(&outcomes).exit_code())
}

/// How many threads can run at a time.
#[expect(clippy::disallowed_methods, reason = "how many threads run says nothing about a run")]
#[must_use]
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

/// All runs in the order of the jobs, whatever thread made them. Lines come out in that order, too,
/// as soon as everything before them is there.
fn run_all(jobs: &[Job], args: &SweepArgs) -> (Vec<Report>, Vec<Outcome>) {
    let length = u64::try_from(jobs.len()).expect("a length fits u64");
    let bar = bar(length, "{bar:40} {pos}/{len} {per_sec} {eta} {msg}");
    catch_ctrl_c();
    let ends = |outcome: &Outcome| args.fail_fast && outcome.fails();
    // The job whose line comes next, and the lines that wait for it.
    let untold = Mutex::new((0, BTreeMap::new()));
    let attempt = |index: usize| {
        let Job { scenario, seed, place } = &jobs[index];
        let report = execute::finish_while(Run::new(scenario, *seed, true), |_| !is_interrupted())?;
        let mut json = report.json();
        json["sweep"] = serde_json::json!(place);
        let outcome = Outcome::deserialize(&json).expect("a report has these keys");
        let line = if args.json {
            Some(format!("{json}\n"))
        } else {
            outcome.fails().then(|| outcome.red())
        };
        bar.inc(1);
        let (next, lines) = &mut *untold.lock().expect("no thread panics while it holds the lock");
        lines.insert(index, (line, ends(&outcome)));
        while let Some((line, is_last)) = lines.remove(next) {
            line.iter().for_each(|line| bar.suspend(|| print::out(line)));
            *next = if is_last { usize::MAX } else { *next + 1 };
        }
        Some((report, outcome))
    };
    let threads = args.jobs.map_or_else(cores, usize::from);
    let done = parallel::until(threads, jobs.len(), attempt, |done| {
        done.as_ref().is_none_or(|(_, outcome)| ends(outcome))
    });
    bar.finish_and_clear();
    done.into_iter().flatten().unzip()
}

/// What became of the records over all runs: a line for each kind of harm and scenario, with the
/// run that had the most of it.
fn account(reports: &[Report]) -> String {
    let mut harms: BTreeMap<(&str, Harm), Vec<(u64, &Report)>> = BTreeMap::new();
    for report in reports {
        let mut mine: BTreeMap<Harm, u64> = BTreeMap::new();
        for statement in &report.account {
            let count = mine.entry(statement.harm).or_default();
            *count = statement.harm.total([*count, statement.count].into_iter());
        }
        for (harm, count) in mine {
            harms.entry((&report.scenario, harm)).or_default().push((count, report));
        }
    }
    let mut text = String::new();
    for ((scenario, harm), runs) in harms {
        let total: u64 = runs.iter().map(|(count, _)| count).sum();
        let (most, worst) = runs.iter().max_by_key(|(count, _)| count).expect("one at least");
        let amount = match harm {
            Harm::Blocked => {
                format!("for up to {}", print::seconds(i64::try_from(*most).unwrap_or(i64::MAX)))
            }
            Harm::Fenced => format!("{total} times"),
            Harm::Lost
            | Harm::Failed
            | Harm::Skipped
            | Harm::Repeated
            | Harm::Doubled
            | Harm::Reordered => {
                format!("{total} records")
            }
        };
        let (name, count) = (harm.name(), runs.len());
        let _ =
            writeln!(text, "{scenario}: {name} {amount} in {count} runs, most in: {}", worst.repro);
    }
    text
}

/// Which rare branches were reached, in how many runs, and which never.
fn marks(reports: &[Report]) -> String {
    let runs = |mark: &Mark| reports.iter().filter(|report| report.reached(*mark) > 0).count();
    let (reached, never): (Vec<&Mark>, Vec<&Mark>) =
        Mark::ALL.iter().partition(|mark| runs(mark) > 0);
    let mut text = String::from(match reached.is_empty() {
        true => "marks reached: none\n",
        false => "marks reached, in so many runs:\n",
    });
    for mark in reached {
        let _ = writeln!(text, "  {:<34} {:>6}", mark.name(), runs(mark));
    }
    let never: Vec<&str> = never.into_iter().map(|mark| mark.name()).collect();
    let never = if never.is_empty() { "none".to_owned() } else { never.join(", ") };
    let _ = writeln!(text, "marks never reached: {never}");
    text
}
