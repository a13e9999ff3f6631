//! `sim fork`: continues a run from one event in many branches with different timing.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::cli::ForkArgs;
use super::error::{CommandError, OptionError};
use super::progress::{INTERRUPTED, bar, catch_ctrl_c, is_interrupted};
use super::{execute, parallel, print};
use crate::analysis::explain::run_branches;
use crate::run::{Phase, Run, SuppressedFaults, Verdict, shell_word};
use crate::scenario::script::condition::condition;
use crate::world::Seed;

/// Runs all branches, and returns the exit code of the worst verdict.
pub fn command(args: &ForkArgs) -> Result<u8, CommandError> {
    let (scenario, seed) = execute::load_selected(&args.selector)?;
    let mut run = Run::new(&scenario, seed, true);
    if args.branches.end - args.branches.first == 1 {
        run.narrate();
    }
    advance(&mut run, args)?;
    if args.no_more_faults {
        run = run.spared(SuppressedFaults::Rest);
    }
    if let Some(time) = args.lasts {
        run.heal_within(time);
    }
    let event = run.world.events();
    let time = print::seconds(run.simulated_ms());
    catch_ctrl_c();
    let threads = args.jobs.map_or_else(parallel::cores, usize::from);
    let bar = bar(args.branches.end - args.branches.first, "{bar:40} {pos}/{len} {eta}");
    let reports = run_branches(&run, args.branches.first..args.branches.end, threads, &bar);
    bar.finish_and_clear();
    let mut kinds: BTreeMap<(Verdict, String), (u64, u64)> = BTreeMap::new();
    for (branch, report) in &reports {
        let text = match report.findings.first() {
            Some(finding) => print::property(finding),
            None => report.why.clone(),
        };
        let kind = kinds.entry((report.verdict, text)).or_insert((0, *branch));
        kind.0 += 1;
    }
    let mut text = format!(
        "{} seed {seed}: {} branches from event {event}, at {time}\n",
        scenario.name,
        reports.len()
    );
    for ((verdict, summary), (count, first)) in &kinds {
        let name = verdict.name();
        let _ = writeln!(
            text,
            "{count:>6} {name:<9} {summary}\n{:17}first: --branches {first}..{}",
            "",
            first + 1
        );
    }
    if let [(branch, report)] = &reports[..] {
        run.world.part_ways(Seed(*branch));
        if let Some(finding) = report.findings.first() {
            let _ = write!(text, "\n{}", print::unwrapped_row("observed", &finding.detail));
        }
        text.extend(execute::around(run, report).iter().map(|line| format!("  {line}\n")));
    }
    print::out(&text);
    if is_interrupted() {
        eprintln!("sim: interrupted after {} branches", reports.len());
        return Ok(INTERRUPTED);
    }
    let worst = reports.iter().map(|(_, report)| report.verdict).max();
    Ok(worst.unwrap_or(Verdict::Held).exit_code())
}

/// Advances the run to the fork point.
fn advance(run: &mut Run, args: &ForkArgs) -> Result<(), OptionError> {
    let when = args.when.as_deref().map(|text| condition(&run.cluster.names(), text));
    let when = when.transpose().map_err(|reason| OptionError::InvalidCondition { reason })?;
    let arrived = execute::caught(|| match &when {
        Some(when) => while !run.holds(when) && run.step() {},
        None => while run.world.events() < args.at && run.step() {},
    });
    if arrived.is_err() || run.is_over() {
        let when = args.when.as_deref().map(|when| format!("--when {}", shell_word(when)));
        let option = when.unwrap_or(format!("--at {}", args.at));
        return Err(OptionError::ForkAfterEnd { option, events: run.world.events() });
    }
    let is_random = matches!(run.phase(), Phase::Safety { .. }) && run.scenario.steps.is_empty();
    if args.lasts.is_some() && !is_random {
        return Err(OptionError::NoRandomFaults);
    }
    Ok(())
}
