//! Runs the application twice without faults, and derives the baseline.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::adapt::shows_state;
use super::advice::{self, rejections, unused_dependency};
use super::scheduler::{self, Jobs, Repetition, Work as _};
use super::{Results, Search, Undecided, lock};
use crate::baseline::{Baseline, Unrepeatable};
use crate::call::Call;
use crate::coverage::Example;
use crate::inventory::Scope;
use crate::spec::Test;
use crate::trial::{Context, End, Finished, Hint, run_without_faults};

/// The least time by which one of two simultaneous runs may end after the other.
const MAX_LAG: Duration = Duration::from_secs(20);

/// Names the files that the application wrote outside its trial, or the directory that has them.
fn shared_files(runs: &[Finished]) -> Option<String> {
    let files: BTreeSet<&PathBuf> = runs.iter().flat_map(|run| &run.observations.files).collect();
    let first = files.first()?;
    let common = first.ancestors().find(|it| files.iter().all(|file| file.starts_with(it)));
    let common = common.filter(|it| it.components().count() > 2).unwrap_or(first);
    Some(common.display().to_string())
}

/// Returns the servers that every run has used without a proxy, other than its own.
fn other_servers(runs: &[Finished]) -> Vec<SocketAddr> {
    let peers = runs.iter().take(1).flat_map(|run| run.observations.peers.iter().copied());
    let is_other = |peer: &SocketAddr| {
        let mut all = runs.iter().map(|run| &run.observations);
        all.all(|seen| seen.peers.contains(peer) && !seen.ports.contains(&peer.port()))
    };
    peers.filter(is_other).collect()
}

/// Returns why faults could show nothing about the dependencies of the application.
fn untestable_reason(test: &Test, baseline: &Baseline, run: &Finished) -> Option<String> {
    let has_table = baseline.judged.iter().any(|destination| destination.table().is_some());
    let mut calls = run.history.calls_since_first_input();
    let reason = if has_table && test.spec.send_command.is_none() && !calls.any(Call::has_effect) {
        "tables get tokens, but no statement that writes them was recognized"
    } else if !baseline.is_check_only()
        || test.spec.check.is_some()
        || test.compares_content()
        || !test.spec.has_dependencies()
    {
        return None;
    } else {
        "no table keeps the tokens of the inputs, and no record or call has them; put {token} in \
         a field that is stored, or for totals, pass --claim changed=0 or --check"
    };
    Some(reason.into())
}

impl Search<'_> {
    /// Runs the application twice. One at a time, it stops after a failure.
    fn run_twice(&self) -> Result<Vec<Finished>, String> {
        let (context, deadline) = (self.context, self.deadline);
        let latest_hint: Mutex<Option<Hint>> = Mutex::new(None);
        // When a run is so far behind the other that they must disturb each other.
        let too_late = Mutex::new(deadline);
        let should_stop = || {
            (context.workspace.is_interrupted)() || Instant::now() >= deadline.min(*lock(&too_late))
        };
        let trial = |is_aborted: &dyn Fn() -> bool| {
            run_without_faults(context, is_aborted, &|hint| *lock(&latest_hint) = Some(hint))
                .map_err(|fatal| fatal.to_string())
        };
        let work = Repetition::new(2, &should_stop, &trial);
        let (mut runs, printed, started_at) = (Vec::new(), Mutex::new(Vec::new()), Instant::now());
        let mut keep = |run: Finished| {
            if self.jobs.min == 1 && run.end != End::Settled {
                work.cancel();
            } else if self.jobs.min > 1 && run.end == End::Settled {
                *lock(&too_late) = Instant::now() + started_at.elapsed().max(MAX_LAG);
            }
            runs.push(run);
        };
        let tick = || {
            (self.console.progress)("running the application without faults");
            let Some(hint) = lock(&latest_hint).take() else { return };
            let mut printed = lock(&printed);
            if !printed.contains(&std::mem::discriminant(&hint)) {
                printed.push(std::mem::discriminant(&hint));
                (self.console.line)(&self.hint_text(&hint));
            }
        };
        scheduler::run(&work, self.jobs, &mut keep, &tick)?;
        Ok(runs)
    }

    pub(super) fn has_time(&self) -> bool {
        Instant::now() < self.deadline && !(self.console.is_interrupted)()
    }

    fn hint_text(&self, hint: &Hint) -> String {
        match hint {
            Hint::Slow(rate) => {
                let count = u128::try_from(self.context.inputs.count()).unwrap_or(0);
                format!(
                    "the application handles about {rate} inputs per minute, so its {count} inputs \
                     take {} s; a lower --count makes the test quicker",
                    count * 60 / rate.max(&1)
                )
            }
            Hint::AwaitsCommit(process) => format!(
                "waiting for the first commit of {process}; a shorter commit interval makes the \
                 test quicker"
            ),
        }
    }

    fn compare(&self, runs: &[Finished]) -> Result<Baseline, Box<Undecided>> {
        let (test, count) = (self.context.test, self.context.inputs.count());
        let shared = shared_files(runs).filter(|_| test.spec.reset.is_none()).map(|path| {
            format!("it writes to {path}, which all trials share; put its state in {{dir}}")
        });
        let undecided = |reason: String, run: &Finished, unused: Option<String>| {
            let example = Some(Example { trial: run.clone(), round: 0 });
            let hints = advice::advice(test, run, unused);
            Err(Box::new(Undecided { example, hints, ..Undecided::new(reason) }))
        };
        let advice = |fallback: &str| shared.clone().unwrap_or(fallback.into());
        for run in runs {
            let reason = match (&run.end, &shared) {
                (End::Settled, _) => continue,
                (End::Stalled(reason), Some(shared)) => format!("{reason}; {shared}"),
                (End::Stalled(reason), None) => reason.clone(),
                (End::Aborted(reason), _) => {
                    format!(
                        "the time ran out: {reason}; {}",
                        advice("raise --budget or lower --count")
                    )
                }
            };
            return undecided(
                format!("without faults, {reason}"),
                run,
                unused_dependency(test, run),
            );
        }
        let [one, other] = runs else {
            let reason = "the time ran out before the first fault; raise --budget";
            return Err(Box::new(Undecided::new(reason.into())));
        };
        let histories = [&one.history, &other.history];
        let reason = match Baseline::with_scope(histories, count, Scope::of(test)) {
            Ok(_) if let Some(reason) = unused_dependency(test, other) => {
                return undecided(format!("without faults, {reason}"), other, None);
            }
            Ok(baseline) if let Some(reason) = untestable_reason(test, &baseline, other) => {
                format!("without faults, {reason}")
            }
            Ok(baseline) => {
                let (topics, each) =
                    (baseline.topics_without_output(), count / self.context.inputs.topics());
                if topics.is_empty() || rejections(other) < each.min(100) {
                    return Ok(baseline);
                }
                format!(
                    "without faults, no output has a token from {}, and the application seems to \
                     reject those inputs",
                    topics.join(" or ")
                )
            }
            Err(Unrepeatable::Differs(differing)) => format!(
                "the application is not repeatable: in two runs without faults, {differing} of \
                 {count} inputs had a different number of outputs; {}",
                advice(match test.spec.http.is_empty() {
                    true => "if it keeps state, clear that with --reset or put it in {dir}",
                    false =>
                        "write an ID in a path as * in [[test.route]], or clear state with --reset",
                })
            ),
            Err(Unrepeatable::CannotFlush) => {
                "the application keeps its last outputs in a buffer, and treats an input \
                 differently when it is repeated with a new token, so those outputs cannot be \
                 judged"
                    .into()
            }
        };
        undecided(reason, other, unused_dependency(test, other))
    }

    /// Returns what the application does without faults, or records why that is unclear.
    pub(super) fn find_baseline(
        &mut self,
        results: &mut Results,
    ) -> Result<Option<Baseline>, String> {
        let (mut runs, mut can_coexist) = (self.run_twice()?, true);
        let files: Vec<PathBuf> =
            runs.iter().flat_map(|it| it.observations.files.clone()).collect();
        if let ([one, other], 2..) = (&runs[..], self.jobs.min) {
            let is_settled = |run: &Finished| run.end == End::Settled;
            let Context { test, inputs, .. } = self.context;
            // Several instances already run side by side, and their rebalance may make one exit.
            let has_several = test.processes.iter().all(|process| process.instances > Some(1));
            can_coexist = (has_several || one.observations.exits == other.observations.exits)
                && is_settled(one) == is_settled(other);
            let is_repeatable = || {
                Baseline::with_scope(
                    [&one.history, &other.history],
                    inputs.count(),
                    Scope::of(test),
                )
                .is_ok()
            };
            // Windows differ until the event times are fixed.
            let has_windows = !inputs.is_fixed && runs.iter().any(|run| shows_state(test, run));
            if runs.iter().any(is_settled)
                && self.has_time()
                && !(has_windows && one.observations.exits == other.observations.exits)
                && !(can_coexist && is_repeatable())
            {
                let shared = shared_files(&runs).map(|path| format!(", and both write to {path}"));
                (self.console.line)(&format!(
                    "two runs at the same time differed{}; running one at a time",
                    shared.unwrap_or_default()
                ));
                self.jobs = Jobs::ONE;
                runs = self.run_twice()?;
            }
        }
        if runs.iter().any(|run| run.observations.is_detached) {
            (self.console.line)(
                "the command exits and leaves the application in the background; its exit codes \
                 are unknown, so run it in the foreground if you can",
            );
        }
        if let Some(server) = self.context.postgres {
            // A paused instance keeps its connections.
            let each = 2 * runs.iter().map(|it| it.observations.connections).max().unwrap_or(0) + 2;
            let max = self.jobs.max.min(server.free_connections() / each).max(1);
            self.jobs = Jobs { min: self.jobs.min.min(max), max };
        }
        // A run that fails because of old state may not get as far as writing it.
        runs.iter_mut().for_each(|run| run.observations.files.extend(files.iter().cloned()));
        match self.compare(&runs) {
            Ok(mut baseline) => {
                baseline.can_coexist = can_coexist;
                for server in other_servers(&runs) {
                    baseline.inventory.add_unobserved(server, &baseline.scope);
                }
                if self.context.test.spec.reset.is_none() {
                    results.shared_files = shared_files(&runs);
                }
                let history = baseline.history.clone();
                results.sample =
                    runs.pop().map(|run| Example { trial: Finished { history, ..run }, round: 0 });
                Ok(Some(baseline))
            }
            Err(undecided) => {
                results.undecided.push(*undecided);
                Ok(None)
            }
        }
    }
}
