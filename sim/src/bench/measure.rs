//! Measures the time and memory of one workload.

#![expect(clippy::float_arithmetic, reason = "the values are only displayed")]

use std::fmt;

use seedlog::time::Instant;
use serde::Serialize;

use crate::run::Run;

/// How often a short workload is repeated, to filter out noise from other processes.
const RUNS: usize = 5;

/// The measured cost of a workload.
#[derive(Clone, Debug, Serialize)]
pub struct Measure {
    pub workload: String,
    /// Inputs delivered.
    pub events: u64,
    pub wall_s: f64,
    /// CPU time of this process, in user and kernel mode.
    pub cpu_s: f64,
    /// Events per second of CPU time.
    pub events_per_s: f64,
    pub ns_per_event: f64,
    /// Peak resident memory during the workload, or 0 if the platform does not report it.
    pub peak_rss_mib: f64,
    /// Additional metrics specific to this workload.
    #[serde(flatten)]
    pub more: serde_json::Map<String, serde_json::Value>,
}

impl Measure {
    /// Measures a workload. `run` returns the number of events that it delivered.
    #[expect(
        clippy::disallowed_types,
        clippy::disallowed_methods,
        reason = "it measures real time"
    )]
    pub(super) fn of(workload: &str, run: impl FnOnce() -> u64) -> Self {
        reset_peak();
        let cpu = cpu_seconds();
        let wall = std::time::Instant::now();
        let events = run();
        let wall_s = wall.elapsed().as_secs_f64();
        let cpu_s = cpu_seconds() - cpu;
        let cpu_s = if cpu_s > 0.0 { cpu_s } else { wall_s };
        let count = float(events);
        Measure {
            workload: workload.to_owned(),
            events,
            wall_s,
            cpu_s,
            events_per_s: (count / cpu_s).round(),
            ns_per_event: cpu_s * 1e9 / count.max(1.0),
            peak_rss_mib: status_mib("VmHWM:"),
            more: serde_json::Map::new(),
        }
    }

    /// Repeats a short workload, and returns the run with the median CPU time.
    pub(super) fn median(run: impl Fn() -> Measure) -> Self {
        let mut runs: Vec<Measure> = (0..RUNS).map(|_| run()).collect();
        runs.sort_by(|a, b| a.cpu_s.total_cmp(&b.cpu_s));
        runs.swap_remove(RUNS / 2)
    }

    /// Adds a metric specific to this workload.
    #[must_use]
    pub(super) fn with(mut self, name: &str, value: impl Into<serde_json::Value>) -> Self {
        self.more.insert(name.to_owned(), value.into());
        self
    }

    /// Measures a whole run, with its simulated time and the ratio of that to wall-clock time.
    pub(super) fn of_run(workload: &str, run: &mut Run) -> Self {
        let measure = Measure::of(workload, || {
            run.finish_all();
            run.world.events()
        });
        let simulated = run.world.now().since(Instant::ZERO).as_secs_f64();
        let speed = (simulated / measure.wall_s).round();
        measure
            .with("simulated_s", rounded(simulated))
            .with("simulated_over_wall", speed)
            .with("verdict", run.report().verdict.name())
    }

    /// Formats the measurement as one line of JSON.
    #[must_use]
    pub fn json(&self) -> String {
        serde_json::to_string(self).expect("the fields are serializable")
    }
}

impl fmt::Display for Measure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Measure { workload, events, cpu_s, events_per_s, ns_per_event, peak_rss_mib, .. } =
            self;
        write!(
            f,
            "{workload:32} {events:>9} events  {cpu_s:>7.3} s cpu  {ns_per_event:>8.1} ns/event  \
             {events_per_s:>11.0} events/s  {peak_rss_mib:>7.1} MiB peak"
        )?;
        self.more.iter().try_for_each(|(name, value)| write!(f, "  {name} {value}"))
    }
}

/// Returns the CPU time per event in microseconds.
pub(super) fn per_event_us(measure: &Measure) -> f64 {
    rounded(measure.ns_per_event / 1e3)
}

pub(super) fn difference(after: f64, before: f64) -> f64 {
    rounded(after - before)
}

/// Rounds to three decimal places.
pub(super) fn rounded(value: f64) -> f64 {
    (value * 1e3).round() / 1e3
}

/// Converts a count to a float. The result is exact below 2^53.
pub(super) fn float(count: u64) -> f64 {
    let high = count >> 32;
    let low = count & u64::from(u32::MAX);
    let part = |part: u64| f64::from(u32::try_from(part).expect("32 bits"));
    part(high) * 4_294_967_296.0 + part(low)
}

/// Returns the CPU time of all threads so far, or 0 if the platform does not report it.
#[expect(clippy::disallowed_methods, reason = "it measures real time")]
fn cpu_seconds() -> f64 {
    // Linux updates the CPU time of a running thread only at a tick or a context switch. A tick can
    // be a tenth of a short workload.
    std::thread::yield_now();
    let nanos = || {
        let tasks = std::fs::read_dir("/proc/self/task").ok()?;
        let of = |task: std::fs::DirEntry| {
            let text = std::fs::read_to_string(task.path().join("schedstat")).ok()?;
            text.split_whitespace().next()?.parse::<u64>().ok()
        };
        Some(tasks.filter_map(Result::ok).filter_map(of).sum())
    };
    float(nanos().unwrap_or(0)) / 1e9
}

/// Resets the peak memory counter (see `clear_refs` in Linux `proc(5)`). If that fails, the peak
/// covers the whole process so far.
fn reset_peak() {
    drop(std::fs::write("/proc/self/clear_refs", "5"));
}

/// Returns the current resident memory in MiB.
pub(super) fn rss_mib() -> f64 {
    status_mib("VmRSS:")
}

fn status_mib(field: &str) -> f64 {
    let kib = || {
        let status = std::fs::read_to_string("/proc/self/status").ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix(field))?;
        line.split_whitespace().next()?.parse::<u64>().ok()
    };
    float(kib().unwrap_or(0)) / 1_024.0
}
