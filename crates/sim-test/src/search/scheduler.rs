//! Runs trials in parallel, as far as the CPU allows.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use crate::trial::Finished;

/// The time between two starts of trials above the minimum.
const PACE: Duration = Duration::from_millis(100);
const MAX_PER_CORE: usize = 8;
const MAX_JOBS: usize = 32;

/// Returns the idle time and the total time of the CPUs, on Linux.
fn cpu_times() -> Option<(u64, u64)> {
    let text = std::fs::read_to_string("/proc/stat").ok()?;
    let times: Vec<u64> =
        text.lines().next()?.split_whitespace().filter_map(|it| it.parse().ok()).take(8).collect();
    Some((*times.get(3)?, times.iter().sum()))
}

/// The number of trials at a time. There are more than `min` only while the CPU has idle time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Jobs {
    pub min: usize,
    pub max: usize,
}

impl Jobs {
    pub const ONE: Jobs = Jobs { min: 1, max: 1 };

    /// `given` is the option `jobs`.
    pub fn new(given: Option<usize>) -> Jobs {
        let cores = std::thread::available_parallelism().map_or(2, usize::from).clamp(2, MAX_JOBS);
        let max = (cores * MAX_PER_CORE).min(MAX_JOBS);
        Jobs { min: given.unwrap_or(cores), max: given.unwrap_or(max) }
    }
}

/// Some trials. Each runs on its own thread, and the other methods on the caller's.
pub trait Work: Sync {
    type Task: Send;

    /// Returns a trial that can start now.
    fn next(&self) -> Option<Self::Task>;

    fn run(&self, task: Self::Task) -> Result<Finished, String>;

    /// Returns whether the running trials are about to need more CPU time than they use now.
    fn is_ramping_up(&self) -> bool {
        false
    }

    /// Aborts the running trials, and starts no more.
    fn cancel(&self);
}

/// Runs one trial. Its argument tells whether the trial must be aborted.
type RunTrial<'a> = dyn Fn(&dyn Fn() -> bool) -> Result<Finished, String> + Sync + 'a;

/// The same trial several times.
pub struct Repetition<'a> {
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
        Repetition { left: times.into(), is_cancelled: false.into(), should_stop, trial }
    }

    fn is_aborted(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed) || (self.should_stop)()
    }
}

impl Work for Repetition<'_> {
    type Task = ();

    fn next(&self) -> Option<()> {
        let left =
            self.left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |it| it.checked_sub(1));
        (left.is_ok() && !self.is_aborted()).then_some(())
    }

    fn run(&self, (): ()) -> Result<Finished, String> {
        (self.trial)(&|| self.is_aborted())
    }

    fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }
}

/// Runs trials until none is running and none can start. Passes each to `done`, and calls `tick`
/// several times a second.
pub fn run<W: Work>(
    work: &W,
    jobs: Jobs,
    done: &mut dyn FnMut(Finished),
    tick: &dyn Fn(),
) -> Result<(), String> {
    let (sender, finished) = mpsc::channel();
    let (mut running, mut result) = (0, Ok(()));
    let (mut sampled, mut sample) = (Instant::now(), cpu_times());
    std::thread::scope(|scope| {
        loop {
            let mut target = jobs.min;
            if sampled.elapsed() >= PACE {
                let before = std::mem::replace(&mut sample, cpu_times());
                sampled = Instant::now();
                if let (Some((idle, total)), Some((idle_now, total_now))) = (before, sample)
                    && 4 * idle_now.saturating_sub(idle) > total_now.saturating_sub(total)
                    && !work.is_ramping_up()
                {
                    target = (running + 1).clamp(jobs.min, jobs.max);
                }
            }
            while running < target
                && let Some(task) = work.next()
            {
                let sender = sender.clone();
                scope.spawn(move || {
                    let run = std::panic::AssertUnwindSafe(|| work.run(task));
                    let panicked = |_| Err("a trial panicked, which is a bug in seedlog".into());
                    sender.send(std::panic::catch_unwind(run).unwrap_or_else(panicked)).is_ok()
                });
                running += 1;
            }
            if running == 0 {
                break;
            }
            if let Ok(trial) = finished.recv_timeout(PACE / 2) {
                running -= 1;
                match trial {
                    Ok(trial) => done(trial),
                    Err(error) => {
                        work.cancel();
                        result = result.clone().and(Err(error));
                    }
                }
            }
            tick();
        }
    });
    result
}
