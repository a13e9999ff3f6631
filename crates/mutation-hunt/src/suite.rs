//! The runs that every mistake is tried on, in their order.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use seedlog_mutation_switch as switch;
use seedlog_sim::command::advance;
use seedlog_sim::run::{Report, Run};
use seedlog_sim::scenario::Scenario;

/// So many times as long as with the correct core an event may take, on a busy machine too.
const DEAREST: u64 = 8;

/// A scenario with a seed.
#[derive(Clone)]
pub struct Trial {
    pub scenario: Arc<Scenario>,
    pub seed: u64,
}

/// How a trial went.
pub struct Tried {
    pub report: Report,
    /// False if it was given up.
    pub has_ended: bool,
    /// The switches of the other mistakes that would have made a difference, in order.
    pub reached: Vec<u16>,
    /// By the clock.
    took: Duration,
}

impl Trial {
    /// With the correct core.
    pub fn correct(&self) -> Tried {
        self.run(&[], Duration::MAX, |_| true)
    }

    /// With mistakes. A run that takes many times as long as the `correct` one is given up: by its
    /// events, or by the clock where a mistake makes each event dearer than the one before.
    pub fn with(&self, mistakes: &[u16], correct: &Tried) -> Tried {
        let events = correct.report.events;
        let mut left = 5 * events + 50_000;
        let times = u32::try_from(DEAREST * left / events.max(1)).unwrap_or(u32::MAX);
        let mut last = None;
        self.run(mistakes, correct.took.saturating_mul(times), |run| {
            // Where time stands still, the world itself ends the run.
            left -= u64::from(last.replace(run.world.now()) != last);
            left > 0
        })
    }

    #[expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "no run sees it")]
    fn run(
        &self,
        mistakes: &[u16],
        limit: Duration,
        mut goes_on: impl FnMut(&Run) -> bool,
    ) -> Tried {
        let (mut has_ended, began) = (true, std::time::Instant::now());
        let (report, reached) = switch::with(mistakes, || {
            advance(&mut Run::new(&self.scenario, self.seed, true), |run| {
                switch::next_event();
                let is_late = run.world.events().is_multiple_of(256) && began.elapsed() > limit;
                has_ended = goes_on(run) && !is_late;
                has_ended
            })
        });
        Tried { report, has_ended, reached, took: began.elapsed() }
    }
}

/// Reads a scenario, with no switch of the zoo and with the rules of conduct.
pub fn load(file: &Path) -> Result<Arc<Scenario>, String> {
    let scenario = Scenario::load(file, &["defects=none".into(), "conduct=true".into()]);
    scenario.map(Arc::new).map_err(|error| error.to_string())
}

fn folder(name: &str) -> Result<Vec<Arc<Scenario>>, String> {
    let entries = std::fs::read_dir(name).map_err(|error| format!("{name}: {error}"))?;
    let mut files: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    files.retain(|file| file.extension().is_some_and(|ending| ending == "toml"));
    files.sort();
    files.iter().map(|file| load(file)).collect()
}

/// The standing scenarios in three lanes: the zoo's, the small swarms, and the others. Each lane
/// goes round with one seed after the other, and has its share of the events.
pub struct Suite {
    lanes: Vec<Lane>,
}

struct Lane {
    scenarios: Vec<Arc<Scenario>>,
    share: u64,
    runs: usize,
    events: u64,
}

impl Suite {
    pub fn standing() -> Result<Suite, String> {
        let (swarms, others) =
            folder("scenarios")?.into_iter().partition(|it| it.name.starts_with("swarm_"));
        let lane = |(scenarios, share)| Lane { scenarios, share, runs: 0, events: 0 };
        let lanes = [(folder("scenarios/zoo")?, 1), (swarms, 12), (others, 7)];
        Ok(Suite { lanes: lanes.map(lane).into() })
    }

    /// The events of all trials so far.
    pub fn events(&self) -> u64 {
        self.lanes.iter().map(|lane| lane.events).sum()
    }

    /// The next trial, and how it goes with the correct core.
    pub fn advance(&mut self) -> (Trial, Tried) {
        let behind = self.lanes.iter_mut().min_by_key(|lane| lane.events / lane.share);
        let lane = behind.expect("there are lanes");
        let count = lane.scenarios.len();
        let seed = u64::try_from(lane.runs / count).expect("a count fits");
        let trial = Trial { scenario: Arc::clone(&lane.scenarios[lane.runs % count]), seed };
        let correct = trial.correct();
        lane.runs += 1;
        lane.events += correct.report.events;
        (trial, correct)
    }
}
