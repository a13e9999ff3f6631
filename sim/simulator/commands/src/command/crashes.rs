//! `sim crashes`: crashes a server before every write of a run, with each possible disk image.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Mutex;

use seedlog::machine::{Effect, LogName};

use super::cli::CrashesArgs;
use super::error::{CommandError, OptionError};
use super::progress::{INTERRUPTED, bar, catch_ctrl_c, is_interrupted};
use super::{execute, parallel, print};
use crate::run::{Line, Report, Run, Verdict};
use crate::value::print_duration;
use crate::world::{CrashPoint, Crashed, Seed};

/// The results of all crashes.
#[derive(Default)]
struct Tally {
    writes: u64,
    /// The number of writes for which every image was tested.
    whole: u64,
    recovered: u64,
    /// The number of crashes that exceeded the fault budget and violated no safety property.
    safe: u64,
    /// The failures by verdict and description: their count, and the details of the first.
    failures: BTreeMap<(Verdict, String), (u64, String)>,
}

/// One crash, and the run after it.
struct Recovery {
    point: CrashPoint,
    images: u64,
    crash: String,
    report: Report,
    /// Why the run could not continue. The scenario's `require` is ignored, because the run ends
    /// early.
    given_up: Option<String>,
    timeline: Vec<Line>,
}

/// Runs `sim crashes`, and returns the exit code of the worst verdict.
pub fn command(args: &CrashesArgs) -> Result<u8, CommandError> {
    let (scenario, seed) = execute::load_selected(&args.selector)?;
    let mut run = Run::new(&scenario, seed, true);
    let steps = writes_by_step(run.clone())?;
    let all = steps.last().copied().unwrap_or(0);
    let (first, end) = args.writes.map_or((0, all), |writes| (writes.first, writes.end.min(all)));
    if first >= end {
        return Err(OptionError::WritesOutOfRange { writes: all }.into());
    }
    if args.image.is_some() && end - first == 1 {
        run.narrate();
    }
    catch_ctrl_c();
    let bar = bar(end - first, "{bar:40} {pos}/{len} writes {eta}");
    let mut tally = Tally::default();
    for after in steps {
        for write in run.world.writes().max(first)..after.min(end) {
            if !is_interrupted() {
                tally.add(&recoveries(&run, write, args)?, args);
                bar.inc(1);
            }
        }
        if after >= end || is_interrupted() {
            break;
        }
        run.step();
    }
    bar.finish_and_clear();
    print::out(&format!("{} seed {seed}: {}", scenario.name, tally.describe(all)));
    let worst = tally.failures.keys().map(|(verdict, _)| *verdict).max().unwrap_or(Verdict::Held);
    Ok(if is_interrupted() { INTERRUPTED } else { worst.exit_code() })
}

/// Returns the total number of writes after each step of the run.
fn writes_by_step(mut run: Run) -> Result<Vec<u64>, CommandError> {
    let mut writes = Vec::new();
    let report = execute::advance(&mut run, |run| {
        writes.push(run.world.writes());
        true
    });
    if report.is_red() {
        return Err(CommandError::FailsWithoutCrash { repro: report.repro.to_string() });
    }
    if !run.has_booted() {
        return Err(CommandError::DoesNotBoot {
            reason: report.why,
            repro: report.repro.to_string(),
        });
    }
    Ok(writes.split_off(1))
}

/// Tests crashes before one write of the run's next step.
fn recoveries(run: &Run, write: u64, args: &CrashesArgs) -> Result<Vec<Recovery>, CommandError> {
    let first = recover(run.clone(), CrashPoint { write, image: args.image.unwrap_or(0) }, args);
    let others = match args.image {
        Some(image) if image >= first.images => {
            return Err(OptionError::ImageOutOfRange { image, write, images: first.images }.into());
        }
        Some(_) => Vec::new(),
        None => other_images(write, first.images, args.images),
    };
    // `Run` is `Send` but not `Sync`.
    let run = Mutex::new(run.clone());
    let attempt = |at: usize| {
        let fork = run.lock().expect("the lock is not poisoned").clone();
        recover(fork, CrashPoint { write, image: others[at] }, args)
    };
    let threads = args.jobs.map_or_else(parallel::cores, usize::from);
    let others = parallel::until(threads, others.len(), attempt, |_| is_interrupted());
    Ok(std::iter::once(first).chain(others).collect())
}

/// Selects up to `max - 1` of `count` images besides image 0: image 1, the last, then random ones.
fn other_images(write: u64, count: u64, max: u32) -> Vec<u64> {
    let mut rng = Seed(write).stream("images", 0, 0);
    let drawn = std::iter::repeat_with(|| rng.below(count));
    let mut seen = BTreeSet::from([0]);
    let new = [1, count - 1].into_iter().chain(drawn).filter(|image| seen.insert(*image));
    new.take(usize::try_from(count.min(max.into()) - 1).expect("32 bits fit")).collect()
}

fn recover(mut run: Run, point: CrashPoint, args: &CrashesArgs) -> Recovery {
    run.world.crash_at(point);
    let mut crash = None;
    let report = execute::advance(&mut run, |run| {
        if let (None, Some(crashed)) = (&crash, run.world.crashed()) {
            let crashed = crashed.clone();
            crash = Some(describe(run, &crashed));
            run.recover(&crashed, args.lasts);
        }
        true
    });
    let crashed = run.world.crashed().expect("the next step contains that write");
    let finding = report.findings.first();
    let timeline = finding
        .map(|it| run.failure_timeline(Some(it), &[], execute::TIMELINE_LINES))
        .unwrap_or_default();
    let crash = crash.unwrap_or_else(|| describe(&run, crashed));
    let given_up = run.given_up().map(String::from);
    Recovery { point, images: crashed.images, crash, report, given_up, timeline }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "other effects are not writes")]
fn describe(run: &Run, crashed: &Crashed) -> String {
    let name = |log| match run.world.disk(crashed.process).logs().find(|(id, _)| *id == log) {
        Some((_, name)) if let LogName::Partition { topic, id } = &**name => {
            format!("{topic}-{}", id.partition)
        }
        _ => "the metadata log".into(),
    };
    let write = match &crashed.before {
        Effect::Append { log, base, .. } => format!("appends offset {base} to {}", name(*log)),
        Effect::Flush { log, .. } => format!("flushes {}", name(*log)),
        Effect::Truncate { log, to } => format!("truncates {} to offset {to}", name(*log)),
        Effect::Trim { log, to } => format!("deletes {} below offset {to}", name(*log)),
        Effect::Rewrite { log, .. } => format!("compacts {}", name(*log)),
        Effect::Remove { log } => format!("removes {}", name(*log)),
        Effect::Save { file, .. } => format!("saves its file {file:?}"),
        Effect::Delete { file } => format!("deletes its file {file:?}"),
        _ => "creates a log".into(),
    };
    let verb = if crashed.has_lost_power { "loses power" } else { "crashes" };
    let process = run.world.name(crashed.process);
    let at = print::seconds(run.simulated_ms());
    format!("at {at} {process} {verb} before it {write}")
}

impl Tally {
    /// Adds the results of the crashes before one write.
    fn add(&mut self, recoveries: &[Recovery], args: &CrashesArgs) {
        self.writes += 1;
        self.whole += u64::from(u64::try_from(recoveries.len()) == Ok(recoveries[0].images));
        for Recovery { point, crash, report, given_up, timeline, .. } in recoveries {
            let (verdict, seen) = match (report.findings.first(), given_up) {
                (Some(it), _) => (format!("violated: {}", print::property(it)), &it.detail),
                (None, Some(reason)) if report.has_fault_budget => {
                    ("undecided: the run could not continue".to_owned(), reason)
                }
                (None, _) => {
                    *(if report.has_fault_budget {
                        &mut self.recovered
                    } else {
                        &mut self.safe
                    }) += 1;
                    continue;
                }
            };
            let CrashPoint { write, image } = point;
            let arguments = report.repro.run_arguments().unwrap_or_default();
            let end = write + 1;
            let lasts = print_duration(args.lasts);
            let timeline: String =
                timeline.iter().map(|line| format!("  {}\n", line.print())).collect();
            let first = format!(
                "  first:    {crash}\n  observed: {seen}\n  sim crashes {arguments} \
                 --for {lasts} --writes {write}..{end} --image {image}\n{timeline}"
            );
            self.failures.entry((report.verdict, verdict)).or_insert((0, first)).0 += 1;
        }
    }

    fn describe(&self, all: u64) -> String {
        let Tally { writes, whole, recovered, safe, .. } = self;
        let mut text = format!(
            "crashed before {writes} of {all} writes ({whole} with every possible disk image)\n\
             {recovered:>7} recovered\n"
        );
        if *safe > 0 {
            let _ = writeln!(
                text,
                "{safe:>7} safe: the crash exceeded the fault budget, so recovery was not required"
            );
        }
        for ((_, verdict), (count, first)) in &self.failures {
            let _ = write!(text, "{count:>7} {verdict}\n{first}");
        }
        text
    }
}
