//! Runs trials in parallel, as far as the CPU allows.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use crate::baseline::Baseline;
use crate::fault::Fault;
use crate::trial::{self, Context, Finished};

/// The time between two starts of trials above the minimum.
const PACE: Duration = Duration::from_millis(100);
const MAX_PER_CORE: usize = 6;
const MAX_JOBS: usize = 24;
/// After a failure, how long the more promising trials before it may go on. One of them may have a
/// simpler cause.
const GRACE: Duration = Duration::from_secs(3);

/// Returns the idle time and the total time of the CPUs, on Linux.
fn cpu_times() -> Option<(u64, u64)> {
    let text = std::fs::read_to_string("/proc/stat").ok()?;
    let times: Vec<u64> =
        text.lines().next()?.split_whitespace().filter_map(|it| it.parse().ok()).take(8).collect();
    Some((*times.get(3)?, times.iter().sum()))
}

/// The trials of one phase of a test.
pub struct Batch<'a> {
    pub context: &'a Context<'a>,
    pub baseline: Option<&'a Baseline>,
    pub is_rerun: bool,
    /// The least and the most trials at a time.
    pub jobs: (usize, usize),
    pub deadline: Option<Instant>,
}

/// Returns the least and the most trials at a time, given the option `jobs`.
pub fn jobs(given: Option<usize>) -> (usize, usize) {
    let cores = std::thread::available_parallelism().map_or(2, usize::from).clamp(2, MAX_JOBS);
    given.map_or((cores, (cores * MAX_PER_CORE).min(MAX_JOBS)), |jobs| (jobs, jobs))
}

impl Batch<'_> {
    /// Runs the trials that `next` gives, and passes each to `done` with its index. Once that
    /// returns false, aborts the later trials. `tick` is called several times a second.
    pub fn run(
        &self,
        next: &mut dyn FnMut() -> Option<Vec<Fault>>,
        done: &mut dyn FnMut(usize, Finished) -> bool,
        tick: &dyn Fn(),
    ) -> Result<(), String> {
        // The trials from this index on are aborted.
        let limit = AtomicUsize::new(usize::MAX);
        let is_over = || {
            (self.context.workspace.is_interrupted)()
                || self.deadline.is_some_and(|at| Instant::now() >= at)
        };
        let (sender, finished) = mpsc::channel();
        let (mut running, mut started, mut failed, mut result) = (BTreeSet::new(), 0, None, Ok(()));
        let mut sample = (Instant::now(), cpu_times());
        std::thread::scope(|scope| {
            loop {
                let mut has_room = false;
                if sample.0.elapsed() >= PACE {
                    let (before, now) = (sample.1, cpu_times());
                    has_room = before.zip(now).is_some_and(|(before, now)| {
                        4 * now.0.saturating_sub(before.0) > now.1.saturating_sub(before.1)
                    });
                    sample = (Instant::now(), now);
                }
                while (running.len() < self.jobs.0
                    || (std::mem::take(&mut has_room) && running.len() < self.jobs.1))
                    && started < limit.load(Ordering::Relaxed)
                    && !is_over()
                    && let Some(faults) = next()
                {
                    let (index, sender, limit) = (started, sender.clone(), &limit);
                    scope.spawn(move || {
                        let is_aborted = || index >= limit.load(Ordering::Relaxed) || is_over();
                        let run = || {
                            trial::run(
                                self.context,
                                (self.baseline, self.is_rerun),
                                &faults,
                                &is_aborted,
                            )
                        };
                        let caught = std::panic::catch_unwind(std::panic::AssertUnwindSafe(run));
                        sender
                            .send((
                                index,
                                caught.unwrap_or_else(|_| {
                                    Err("a trial panicked, which is a bug in seedlog".into())
                                }),
                            ))
                            .is_ok()
                    });
                    running.insert(index);
                    started += 1;
                }
                if running.is_empty() {
                    break;
                }
                if let Ok((index, trial)) = finished.recv_timeout(PACE / 2) {
                    running.remove(&index);
                    match trial.map(|trial| done(index, trial)) {
                        Ok(true) => {}
                        Ok(false) => {
                            limit.fetch_min(index, Ordering::Relaxed);
                            failed.get_or_insert_with(Instant::now);
                        }
                        Err(why) => result = result.clone().and(Err(why)),
                    }
                }
                if result.is_err() || failed.is_some_and(|at| at.elapsed() > GRACE) {
                    limit.store(0, Ordering::Relaxed);
                }
                tick();
            }
        });
        result
    }

    /// Runs some trials to their end, and returns them in order.
    pub fn all(&self, trials: Vec<Vec<Fault>>, tick: &dyn Fn()) -> Result<Vec<Finished>, String> {
        let (mut trials, mut finished) = (trials.into_iter(), Vec::new());
        let mut keep = |index, trial| {
            finished.push((index, trial));
            true
        };
        self.run(&mut || trials.next(), &mut keep, tick)?;
        finished.sort_by_key(|(index, _)| *index);
        Ok(finished.into_iter().map(|(_, trial)| trial).collect())
    }
}
