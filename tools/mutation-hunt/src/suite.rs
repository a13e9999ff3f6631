//! The ordered sequence of runs that every mutant is tested against.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use seedlog_mutation_switch as switch;
use seedlog_sim::execute::advance;
use seedlog_sim::run::{Report, Run};
use seedlog_sim::scenario::Scenario;

use crate::error::HuntError;

/// How many times slower an event may be with a mutant than without. Allows for a busy machine.
const MAX_SLOWDOWN: u64 = 8;

/// The checks that can kill a mutant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checks {
    /// The invariant checkers, without the reference model and the core's checks of its own state.
    Guarantees,
    All,
}

/// A scenario and a seed, which runs as in a sweep.
#[derive(Clone)]
pub struct TestCase {
    pub scenario: Arc<Scenario>,
    pub seed: u64,
}

/// The result of running a test case.
pub struct CaseResult {
    pub report: Report,
    /// False if the run was aborted for taking too long.
    pub has_ended: bool,
    /// Sorted switch numbers of the disabled mutants that would have changed the run.
    pub reached: Vec<u16>,
    /// Wall-clock duration.
    duration: Duration,
}

impl TestCase {
    /// Runs the test case on the unmutated core.
    pub fn baseline(&self) -> CaseResult {
        self.run(&[], Duration::MAX, |_| true)
    }

    /// Runs the test case with `mutants` enabled.
    ///
    /// Aborts a run that takes much longer than the `baseline`. The limit is in events, and also in
    /// wall-clock time, because a mutant can make each event slower than the last.
    pub fn with(&self, mutants: &[u16], baseline: &CaseResult) -> CaseResult {
        let events = baseline.report.events;
        let mut left = 10 * events + 200_000;
        let times = u32::try_from(MAX_SLOWDOWN * left / events.max(1)).unwrap_or(u32::MAX);
        let mut last = None;
        self.run(mutants, baseline.duration.saturating_mul(times), |run| {
            // Count only events that advance time. The world itself ends a run in which time has
            // stopped.
            left -= u64::from(last.replace(run.world.now()) != last);
            left > 0
        })
    }

    #[expect(
        clippy::disallowed_types,
        clippy::disallowed_methods,
        reason = "the simulation never sees the wall clock"
    )]
    fn run(
        &self,
        mutants: &[u16],
        limit: Duration,
        mut should_continue: impl FnMut(&Run) -> bool,
    ) -> CaseResult {
        let mut has_ended = true;
        let started = std::time::Instant::now();
        let (report, reached) = switch::with(mutants, || {
            let mut run = Run::new(&self.scenario.in_sweep(self.seed), self.seed, true);
            run.world.set_self_checks(self.scenario.conformance.then_some(1));
            advance(&mut run, |run| {
                switch::next_event();
                let is_late = run.world.events().is_multiple_of(256) && started.elapsed() > limit;
                has_ended = should_continue(run) && !is_late;
                has_ended
            })
        });
        CaseResult { report, has_ended, reached, duration: started.elapsed() }
    }
}

/// Loads a scenario with defects disabled.
pub fn load(file: &Path, checks: Checks) -> Result<Arc<Scenario>, HuntError> {
    let conformance = format!("conformance={}", checks == Checks::All);
    let scenario = Scenario::load(file, &["defects=none".into(), conformance]);
    Ok(Arc::new(scenario?))
}

fn folder(name: &str, checks: Checks) -> Result<Vec<Arc<Scenario>>, HuntError> {
    let entries = std::fs::read_dir(name)
        .map_err(|error| HuntError::Io { path: name.into(), source: error })?;
    let mut files: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    files.retain(|file| file.extension().is_some_and(|ending| ending == "toml"));
    files.sort();
    files.iter().map(|file| load(file, checks)).collect()
}

/// The project's scenarios in three pools: the zoo, the small swarms, and the rest. Each pool
/// cycles through its scenarios with increasing seeds and gets a fixed share of the events.
pub struct Suite {
    pools: Vec<Pool>,
}

struct Pool {
    scenarios: Vec<Arc<Scenario>>,
    share: u64,
    runs: usize,
    events: u64,
}

impl Suite {
    pub fn load(checks: Checks) -> Result<Suite, HuntError> {
        let (swarms, others) = folder("scenarios", checks)?
            .into_iter()
            .partition(|scenario| scenario.name.starts_with("swarm_"));
        let pool = |(scenarios, share)| Pool { scenarios, share, runs: 0, events: 0 };
        let pools = [(folder("scenarios/zoo", checks)?, 1), (swarms, 8), (others, 11)];
        Ok(Suite { pools: pools.map(pool).into() })
    }

    /// Returns the total events of all test cases so far.
    pub fn events(&self) -> u64 {
        self.pools.iter().map(|pool| pool.events).sum()
    }

    /// Returns the next test case and its result on the unmutated core.
    pub fn advance(&mut self) -> (TestCase, CaseResult) {
        let behind = self.pools.iter_mut().min_by_key(|pool| pool.events / pool.share);
        let pool = behind.expect("the suite has three pools");
        let count = pool.scenarios.len();
        let seed = u64::try_from(pool.runs / count).expect("a count fits in u64");
        let case = TestCase { scenario: Arc::clone(&pool.scenarios[pool.runs % count]), seed };
        let baseline = case.baseline();
        pool.runs += 1;
        pool.events += baseline.report.events;
        (case, baseline)
    }
}
