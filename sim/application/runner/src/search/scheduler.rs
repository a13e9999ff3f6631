//! Runs trials in parallel, as far as the CPU allows.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread::{self, ThreadId};
use std::time::{Duration, Instant};

use seedlog_scheduler::ForkBlocker;

use super::Console;
use super::cpu::{CpuTimes, usable_cores};
use super::error::SearchError;
use crate::clock::ClockKind;
use crate::trial::Finished;

/// The time between two starts of trials above the minimum.
const PACE: Duration = Duration::from_millis(100);
/// The time between two updates of the progress.
const TICK: Duration = Duration::from_millis(250);
const MAX_PER_CORE: usize = 8;
const MAX_JOBS: usize = 32;

/// The number of trials at a time. There are more than `min` only while the CPU has idle time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Jobs {
    pub min: usize,
    pub max: usize,
    /// The most trials that can exist at once, including those in the background.
    pub capacity: usize,
}

impl Jobs {
    pub const ONE: Jobs = Jobs { min: 1, max: 1, capacity: 1 };

    /// `given` is the option `jobs`.
    pub fn new(given: Option<usize>, clock: ClockKind) -> Jobs {
        Jobs::for_cores(given, clock, usable_cores())
    }

    fn for_cores(given: Option<usize>, clock: ClockKind, cores: usize) -> Jobs {
        // A trial on the simulated clock keeps its core busy, while others mostly wait.
        let given = given.or((cores == 1 && clock.is_simulated()).then_some(1));
        let cores = cores.clamp(2, MAX_JOBS);
        let max = (cores * MAX_PER_CORE).min(MAX_JOBS);
        let capacity = if given == Some(1) { 1 } else { usize::MAX };
        Jobs { min: given.unwrap_or(cores), max: given.unwrap_or(max), capacity }
    }

    pub fn limited_to(self, limit: usize) -> Jobs {
        let capacity = self.capacity.min(limit).max(1);
        Jobs { min: self.min.min(capacity), max: self.max.min(capacity), capacity }
    }
}

/// Some trials. Each runs on its own thread, and the other methods on the caller's.
pub trait Work: Sync {
    type Task: Send;
    type Output: Send;

    /// Returns a trial that can start now.
    fn next(&self) -> Option<Self::Task>;

    /// Returns a trial that mostly waits, and therefore does not count as a job.
    fn next_in_background(&self) -> Option<Self::Task> {
        None
    }

    fn run(&self, task: Self::Task) -> Result<Self::Output, SearchError>;

    /// Returns whether the running trials are about to need more CPU time than they use now.
    fn is_ramping_up(&self) -> bool {
        false
    }

    /// Aborts the running trials, and starts no more.
    fn cancel(&self);
}

/// Runs one trial. It gets its index, and a function that tells whether it must be aborted.
type RunTrial<'a> = dyn Fn(usize, &dyn Fn() -> bool) -> Result<Finished, SearchError> + Sync + 'a;

/// The same trial several times.
pub struct Repetition<'a> {
    times: usize,
    /// The number of trials that have not started.
    pub left: AtomicUsize,
    is_cancelled: AtomicBool,
    should_stop: &'a (dyn Fn() -> bool + Sync),
    trial: &'a RunTrial<'a>,
}

impl<'a> Repetition<'a> {
    pub fn new(
        times: usize,
        should_stop: &'a (dyn Fn() -> bool + Sync),
        trial: &'a RunTrial<'a>,
    ) -> Self {
        Repetition { times, left: times.into(), is_cancelled: false.into(), should_stop, trial }
    }

    fn is_aborted(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed) || (self.should_stop)()
    }
}

impl Work for Repetition<'_> {
    type Task = usize;
    type Output = Finished;

    fn next(&self) -> Option<usize> {
        let left =
            self.left.try_update(Ordering::Relaxed, Ordering::Relaxed, |it| it.checked_sub(1));
        left.ok().filter(|_| !self.is_aborted()).map(|left| self.times - left)
    }

    fn run(&self, index: usize) -> Result<Finished, SearchError> {
        (self.trial)(index, &|| self.is_aborted())
    }

    fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }
}

/// Runs one trial, and shows an activity as the progress.
pub fn run_one(
    console: &Console<'_>,
    activity: &str,
    trial: &RunTrial<'_>,
) -> Result<Finished, SearchError> {
    run_one_until(console, activity, &console.is_interrupted, trial)?
        .ok_or(SearchError::Interrupted)
}

/// Is like [`run_one`]. Returns `None` if `should_stop` keeps the trial from starting.
pub fn run_one_until(
    console: &Console<'_>,
    activity: &str,
    should_stop: &(dyn Fn() -> bool + Sync),
    trial: &RunTrial<'_>,
) -> Result<Option<Finished>, SearchError> {
    let work = Repetition::new(1, should_stop, trial);
    let mut finished = None;
    run(&work, Jobs::ONE, &mut |trial| finished = Some(trial), &|| (console.progress)(activity))?;
    Ok(finished)
}

/// The number of trials that have not ended.
#[derive(Default)]
struct Running {
    jobs: usize,
    in_background: usize,
}

impl Running {
    const fn total(&self) -> usize {
        self.jobs + self.in_background
    }

    const fn count_mut(&mut self, is_background: bool) -> &mut usize {
        if is_background { &mut self.in_background } else { &mut self.jobs }
    }
}

struct Ended<T> {
    result: Result<T, SearchError>,
    is_background: bool,
    thread: ThreadId,
    /// The exit of a thread takes locks too.
    _blocker: ForkBlocker,
}

fn run_task<W: Work>(work: &W, task: W::Task) -> Result<W::Output, SearchError> {
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| work.run(task)))
        .unwrap_or_else(|_| Err(SearchError::Panicked))
}

/// Runs trials until none is running and none can start. Passes each to `done`, and calls `tick`
/// several times a second. All must have the same clock, because a trial on the simulated one
/// starts only while no other thread of this process works.
pub fn run<W: Work>(
    work: &W,
    jobs: Jobs,
    done: &mut dyn FnMut(W::Output),
    tick: &dyn Fn(),
) -> Result<(), SearchError> {
    ForkBlocker::acquire().cover(|| run_threads(work, jobs, done, tick))
}

fn run_threads<W: Work>(
    work: &W,
    jobs: Jobs,
    done: &mut dyn FnMut(W::Output),
    tick: &dyn Fn(),
) -> Result<(), SearchError> {
    let (sender, finished) = mpsc::channel();
    let mut running = Running::default();
    let mut result = Ok(());
    let mut sampled = Instant::now();
    let mut ticked = Instant::now();
    let cores = usable_cores();
    let mut sample = CpuTimes::now();
    thread::scope(|scope| {
        let mut threads = Vec::new();
        loop {
            let mut target = jobs.min;
            if sampled.elapsed() >= PACE {
                let before = std::mem::replace(&mut sample, CpuTimes::now());
                sampled = Instant::now();
                if let (Some(before), Some(now)) = (before, sample)
                    && now.has_spare_time_since(before, cores)
                    && !work.is_ramping_up()
                {
                    target = (running.jobs + 1).clamp(jobs.min, jobs.max);
                }
            }
            while running.total() < jobs.capacity {
                let has_room = running.in_background + 1 < jobs.capacity;
                let mut task = has_room.then(|| work.next_in_background()).flatten();
                let is_background = task.is_some();
                if !is_background && running.jobs < target {
                    task = work.next();
                }
                let Some(task) = task else { break };
                let sender = sender.clone();
                let blocker = ForkBlocker::acquire();
                threads.push(scope.spawn(move || {
                    blocker.cover(|| {
                        let result = run_task(work, task);
                        let thread = thread::current().id();
                        let _ = sender.send(Ended {
                            result,
                            is_background,
                            thread,
                            _blocker: ForkBlocker::acquire(),
                        });
                    })
                }));
                *running.count_mut(is_background) += 1;
            }
            if running.total() == 0 {
                break;
            }
            if let Ok(ended) = ForkBlocker::allow_forks(|| finished.recv_timeout(PACE)) {
                for handle in threads.extract_if(.., |it| it.thread().id() == ended.thread) {
                    let _ = handle.join();
                }
                *running.count_mut(ended.is_background) -= 1;
                match ended.result {
                    Ok(trial) => done(trial),
                    Err(error) => {
                        work.cancel();
                        // A fallback must not hide harm to the user's systems.
                        if !result.as_ref().is_err_and(SearchError::is_fatal) {
                            result = Err(error);
                        }
                    }
                }
            }
            if ticked.elapsed() >= TICK {
                ticked = Instant::now();
                tick();
            }
        }
    });
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_core_runs_one_trial_on_the_simulated_clock() {
        assert_eq!(Jobs::for_cores(None, ClockKind::Simulated, 1), Jobs::ONE);
        assert_eq!(Jobs::for_cores(Some(3), ClockKind::Simulated, 1).min, 3);
        assert_eq!(Jobs::for_cores(None, ClockKind::Real, 1).min, 2);
    }
}
