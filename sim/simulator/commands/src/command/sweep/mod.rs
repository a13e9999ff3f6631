//! `sim sweep`: runs scenarios with many seeds in parallel.

pub mod fleet;
pub mod outcome;
mod plan;
pub mod totals;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use serde::Deserialize as _;

use self::outcome::Outcome;
use self::plan::Job;
use self::totals::Totals;
use super::cli::{Shard, SweepArgs};
use super::error::CommandError;
use super::output::Output;
use super::progress::{INTERRUPTED, bar, catch_ctrl_c, is_interrupted};
use super::{execute, parallel, print};
use crate::analysis::sweep::{SeedResult, run_seed};
use crate::delivery::counted;
use crate::run::{Report, Run, known_issues};
use crate::scenario::claims::ClaimKind;

/// Runs the sweep, and returns the exit code of the worst verdict.
pub fn command(args: &SweepArgs) -> Result<u8, CommandError> {
    let shard = args.shard.map_or(Ok(Shard { index: 0, count: 1 }), fleet::shard)?;
    let jobs = plan::jobs(args, shard)?;
    if jobs.is_empty() {
        eprintln!("sim: nothing to run in this shard: the sweep has fewer runs than shards");
    }
    let output = Output { json: args.json, junit: args.junit.as_deref(), html: None };
    output.check(&plan::inputs(args)?)?;
    let (mut reports, mut outcomes) = run_all(&jobs, args);
    outcome::tolerate_undecided(args.tolerance, &mut outcomes);
    let gap = is_interrupted()
        .then(|| format!("interrupted after {} of {} runs", outcomes.len(), jobs.len()));
    let totals = Totals::of(&reports);
    // The zoo runs come last. Their scripts lose or duplicate records on purpose.
    reports.truncate(outcomes.partition_point(|outcome| !outcome.sweep.zoo));
    let text = outcome::summary(&outcomes)
        + &delivery_report(&reports)
        + &known_issues::of_sweep(&reports)
        + &totals.print(args.verbose);
    let exit_code = output.write(outcome::report(&outcomes, gap.as_deref(), text))?;
    if let Some(gap) = gap {
        eprintln!("sim: {gap}");
        return Ok(INTERRUPTED);
    }
    Ok(exit_code)
}

/// Runs all jobs in parallel, and returns the results in job order. Prints the line of a job as
/// soon as all earlier jobs have finished.
fn run_all(jobs: &[Job], args: &SweepArgs) -> (Vec<Report>, Vec<Outcome>) {
    let length = u64::try_from(jobs.len()).expect("a length fits u64");
    let bar = bar(length, "{bar:40} {pos}/{len} {per_sec} {eta} {msg}");
    catch_ctrl_c();
    let ends = |outcome: &Outcome| args.fail_fast && outcome.fails();
    // The index of the next job to print, and the lines of later jobs that have finished.
    let pending = Mutex::new((0, BTreeMap::new()));
    let attempt = |index: usize| {
        let Job { scenario, seed, position } = &jobs[index];
        let SeedResult { scenario, report, is_fallback } = run_seed(scenario, *seed, |scenario| {
            let run = Run::new(scenario, *seed, true);
            // Only the JSON output has the digest.
            let run = if args.json { run } else { run.quick() };
            execute::finish_while(run, |_| !is_interrupted())
        })?;
        let mut json = report.json();
        json["aimed"] = (scenario.aim == Some(true)).into();
        json["undecided_when_aimed"] = is_fallback.into();
        json["sweep"] = serde_json::json!(position);
        let outcome = Outcome::deserialize(&json).expect("the JSON report has these keys");
        let line = if args.json {
            Some(format!("{json}\n"))
        } else {
            outcome.fails().then(|| outcome.describe_failure())
        };
        bar.inc(1);
        let (next, lines) = &mut *pending.lock().expect("the lock is not poisoned");
        lines.insert(index, (line, ends(&outcome)));
        while let Some((line, is_last)) = lines.remove(next) {
            if let Some(line) = line {
                bar.suspend(|| print::out(&line));
            }
            *next = if is_last { usize::MAX } else { *next + 1 };
        }
        Some((report, outcome))
    };
    let threads = args.jobs.map_or_else(parallel::cores, usize::from);
    let done = parallel::until(threads, jobs.len(), attempt, |done| {
        done.as_ref().is_none_or(|(_, outcome)| ends(outcome))
    });
    bar.finish_and_clear();
    done.into_iter().flatten().unzip()
}

/// Sums the delivery reports: one line per scenario and kind, with the worst run.
fn delivery_report(reports: &[Report]) -> String {
    let mut kinds: BTreeMap<(&str, ClaimKind), Vec<(u64, &Report)>> = BTreeMap::new();
    for report in reports {
        for kind in report.statements.iter().map(|it| it.kind).collect::<BTreeSet<_>>() {
            kinds.entry((&report.scenario, kind)).or_default().push((report.total(kind), report));
        }
    }
    let mut text = String::new();
    for ((scenario, kind), runs) in kinds {
        let total: u64 = runs.iter().map(|(count, _)| count).sum();
        let (max, worst) =
            runs.iter().max_by_key(|(count, _)| count).expect("there is at least one run");
        let amount = match kind {
            ClaimKind::Blocked => {
                format!("for up to {}", print::seconds(i64::try_from(*max).unwrap_or(i64::MAX)))
            }
            ClaimKind::Fenced => counted(total, "time"),
            ClaimKind::Lost
            | ClaimKind::Failed
            | ClaimKind::Skipped
            | ClaimKind::Reprocessed
            | ClaimKind::Duplicated
            | ClaimKind::Unflushed
            | ClaimKind::Aborted
            | ClaimKind::Misordered
            | ClaimKind::Reordered => counted(total, "record"),
        };
        let runs = counted(runs.iter().map(|_| 1).sum(), "run");
        let line = format!("{scenario}: {amount} in {runs}; worst: {}", worst.repro);
        text += &print::unwrapped_row(kind.key(), &line);
    }
    text
}
