//! [`Simulation`]: runs a scenario with your own processors, feeds and invariants in a `#[test]`.

mod failure;
mod reproduce;
#[cfg(test)]
mod tests;

use std::fmt::Write as _;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use seedlog::client::app::Processor;
use seedlog::client::consumer::assignor::CustomAssignor;
use seedlog::ids::TopicName;
use seedlog::op::{ConsumedRecord, SendRecord};

use crate::analysis::sweep::{SeedResult, run_seed};
use crate::app::{AppKind, AppTable, Feed, HostSetup, ProcessorKind, Registry};
use crate::check::{ExpectedOutputs, Invariant};
use crate::run::{Format, Report, Repro, Run, Trace, Verdict};
use crate::scenario::Scenario;
use seedlog_run::execute::{finish, trace};
use seedlog_run::print::{out as print_out, report as print_report};

use reproduce::{env_var, rerun_command};

/// A scenario together with your own processors, feeds and invariants. See
/// `docs/how-to/test-a-processor.md`.
///
/// ```no_run
/// # use seedlog::client::app::copy::Copy;
/// # use seedlog_sim::app::keyed;
/// seedlog_sim::Simulation::of("scenarios/mine.toml")
///     .processor("mine", |setup| Copy { output: setup.output() })
///     .expect_output("mine", |input| {
///         let key = input.key.clone().unwrap_or_default();
///         vec![keyed(key, input.value.clone().unwrap_or_default())]
///     })
///     .check(0..200);
/// ```
pub struct Simulation {
    file: PathBuf,
    overrides: Vec<String>,
    registry: Registry,
    /// The time limit for shrinking a failure.
    shrink_time: Duration,
    /// The additions that the scenario must refer to by name.
    added: Vec<(Added, String)>,
    /// Whether it contains user code, so that `sim run` cannot reproduce its runs.
    has_user_code: bool,
}

/// The kind of a named addition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Added {
    App,
    Feed,
    Key,
    ExpectedOutput,
}

impl From<&str> for Simulation {
    fn from(file: &str) -> Self {
        Simulation::of(file)
    }
}

impl Simulation {
    /// Creates a simulation from a scenario file.
    #[must_use]
    pub fn of(file: impl Into<PathBuf>) -> Self {
        Simulation {
            file: file.into(),
            overrides: Vec::new(),
            registry: Registry::built_in(),
            shrink_time: Duration::from_secs(5),
            added: Vec::new(),
            has_user_code: false,
        }
    }

    /// Overrides a scenario key, like `--set`: `topic.retention.ms=5`.
    #[must_use]
    pub fn set(mut self, text: &str) -> Self {
        self.overrides.push(text.into());
        self
    }

    /// Registers a processor that an `[[app]]` can use as its `kind`. `make` is called for each
    /// process.
    ///
    /// By default, the output is not checked. The simulator only checks that every record below the
    /// committed offset was processed (A1) and, in at-most-once mode, that none is processed twice
    /// (A2). Use [`Simulation::expect_output`] to check the output. A processor that calls an
    /// external store needs `store = true` in its `[[app]]`.
    ///
    /// # Panics
    /// Panics if an application with this name exists. A run panics if no `[[app]]` has this kind.
    #[must_use]
    pub fn processor<P, F>(self, name: &str, make: F) -> Self
    where
        P: Processor + Send + Sync + 'static,
        F: Fn(&HostSetup) -> P + Clone + Send + Sync + 'static,
    {
        self.app(name, ProcessorKind::new(make))
    }

    /// Declares the records that a processor must emit for each input record, regardless of earlier
    /// input. Records are compared by key and value. A record without a topic goes to the first
    /// output of the `[[app]]`.
    ///
    /// The simulator checks that each record is produced at least once (A1), at most once or
    /// exactly once (A2), according to the delivery mode, and that nothing else is produced (A2).
    ///
    /// # Panics
    /// Panics if the output of this processor was already declared. A run panics if no `[[app]]`
    /// uses the processor, or if another application or feed writes to its outputs.
    #[must_use]
    pub fn expect_output<F>(mut self, name: &str, expected: F) -> Self
    where
        F: Fn(&ConsumedRecord) -> Vec<SendRecord> + Send + Sync + 'static,
    {
        self.registry.add_expected_output(name, ExpectedOutputs::new(expected));
        self.added.push((Added::ExpectedOutput, name.into()));
        self
    }

    /// Allows an additional key in each `[[app]]` of this kind. Read its value with
    /// [`HostSetup::own`].
    ///
    /// # Panics
    /// A run panics if no `[[app]]` has this kind.
    #[must_use]
    pub fn key(mut self, name: &str, key: &str) -> Self {
        self.registry.add_key(name, key);
        self.added.push((Added::Key, name.into()));
        self
    }

    /// Registers an application, implemented as any state machine, that an `[[app]]` can use as its
    /// `kind`.
    ///
    /// # Panics
    /// Panics if an application with this name exists. A run panics if no `[[app]]` has this kind.
    #[must_use]
    #[doc(hidden)]
    pub fn app(mut self, name: &str, kind: impl AppKind + 'static) -> Self {
        self.registry.add_app(name, Box::new(kind));
        self.added.push((Added::App, name.into()));
        self.has_user_code = true;
        self
    }

    /// Registers a record generator that a `[[feed]]` can use as its `kind`.
    ///
    /// # Panics
    /// Panics if a feed with this name exists. A run panics if no `[[feed]]` has this kind.
    #[must_use]
    pub fn feed(mut self, name: &str, feed: impl Feed) -> Self {
        self.registry.add_feed(name, Box::new(feed));
        self.added.push((Added::Feed, name.into()));
        self.has_user_code = true;
        self
    }

    /// Adds an invariant that every run checks.
    #[must_use]
    pub fn invariant(mut self, invariant: impl Invariant + 'static) -> Self {
        self.registry.invariants.push(Box::new(invariant));
        self.has_user_code = true;
        self
    }

    /// Sets the partition assignor that the members of `[group]` use with the classic protocol.
    #[must_use]
    pub fn assignor(mut self, assign: CustomAssignor) -> Self {
        self.registry.assignor = Some(assign);
        self.has_user_code = true;
        self
    }

    /// Sets how long [`Simulation::check`] shrinks a failure. The default is five seconds. The
    /// environment variable `SHRINK`, such as `SHRINK=60s`, overrides it.
    #[must_use]
    pub fn shrink_for(mut self, time: Duration) -> Self {
        self.shrink_time = time;
        self
    }

    /// Runs the `sim` command line with these processors, feeds and invariants, and returns its
    /// exit code. The command line selects the scenario and its overrides. Requires the `cli`
    /// feature.
    ///
    /// ```no_run
    /// # use seedlog::client::app::copy::Copy;
    /// fn main() -> std::process::ExitCode {
    ///     seedlog_sim::Simulation::of("scenarios/mine.toml")
    ///         .processor("mine", |setup| Copy { output: setup.output() })
    ///         .main()
    /// }
    /// ```
    #[cfg(feature = "cli")]
    pub fn main(self) -> std::process::ExitCode {
        self.registry.scope(crate::command::main)
    }

    /// Loads the scenario.
    ///
    /// # Panics
    /// Panics if it cannot be read, does not use an addition, or has an expected output that cannot
    /// be checked.
    fn scenario(&self) -> Arc<Scenario> {
        let loaded = self.registry.scope(|| Scenario::load(&self.file, &self.overrides));
        let scenario = Arc::new(loaded.unwrap_or_else(|error| panic!("{error}")));
        for (added, name) in &self.added {
            if let Some(error) = unused(&scenario, *added, name) {
                panic!("{}({name:?}): {error}", added.word());
            }
            if *added == Added::ExpectedOutput
                && let Some(error) = uncheckable(&scenario, name)
            {
                panic!("expect_output({name:?}): {error}");
            }
        }
        scenario
    }

    /// Runs to the end. If the simulation has user code, the report's command reruns the test.
    fn finish(&self, run: Run) -> Report {
        let mut report = finish(run);
        if self.has_user_code {
            report.repro = Repro::Other(rerun_command(report.seed));
        }
        report
    }

    /// Runs one seed.
    ///
    /// # Panics
    /// Panics if the scenario cannot be read.
    #[must_use]
    pub fn run(&self, seed: u64) -> Report {
        self.finish(Run::new(&self.scenario(), seed, true))
    }

    /// Runs one seed and passes every event to `write`, in the format of `sim trace`.
    ///
    /// # Panics
    /// Panics if the scenario cannot be read.
    pub fn trace(&self, seed: u64, write: impl FnMut(&str)) -> Report {
        traced(&self.scenario(), seed, write)
    }

    /// Returns the report of the first seed whose run does not hold. The seeds first run as in
    /// [`Simulation::run`]. If all hold, those that a sweep aims run again with `aim = true`,
    /// and with `aim-early-commits = true` where that applies.
    ///
    /// # Panics
    /// Panics if the range is empty or the scenario cannot be read.
    #[must_use]
    pub fn first_failure(&self, seeds: Range<u64>) -> Option<Report> {
        let SeedResult { scenario, report, .. } = self.search(seeds.clone(), false);
        if report.verdict != Verdict::Held {
            return Some(report);
        }
        let aimed = seeds.clone().filter(|seed| is_sweep(&seeds) && scenario.sweep_aims(*seed));
        aimed
            .map(|seed| self.search(seed..seed + 1, true).report)
            .find(|report| report.verdict != Verdict::Held)
    }

    /// Returns the first run that does not hold, or the first run if all hold.
    fn search(&self, seeds: Range<u64>, is_sweep: bool) -> SeedResult {
        assert!(
            !seeds.is_empty(),
            "the seed range {seeds:?} is empty and would test nothing; use a range like 0..200"
        );
        let scenario = self.scenario();
        let mut first = None;
        for seed in seeds {
            let run = |scenario: &Arc<Scenario>| self.finish(Run::new(scenario, seed, true));
            let result = if is_sweep {
                run_seed(&scenario, seed, |it| Some(run(it))).expect("the run is never canceled")
            } else {
                SeedResult {
                    report: run(&scenario),
                    scenario: scenario.clone(),
                    is_fallback: false,
                }
            };
            if result.report.verdict != Verdict::Held {
                return result;
            }
            first.get_or_insert(result);
        }
        first.expect("there is a seed")
    }

    /// Runs all seeds, or only the one in the environment variable `SEED`. `TRACE=1` prints every
    /// event of the first seed.
    ///
    /// Faults are aimed as in `sim sweep`. A range with a single seed pins one run, so it runs as
    /// in [`Simulation::run`]. `set("aim=true")` or `set("aim=false")` overrides both. To pin a
    /// failure, copy every `--set` of its command, which may include `aim-early-commits=true`.
    ///
    /// # Panics
    /// Panics if a run does not hold. The message has the timeline of the shrunk run, the paths of
    /// its HTML page and its scenario in Cargo's target directory, and the command that reproduces
    /// it. Also panics if the range is empty, the scenario cannot be read, or running a seed twice
    /// gives different results.
    pub fn check(self, seeds: Range<u64>) {
        let is_sweep = is_sweep(&seeds);
        let seeds = match env_var("SEED").map(|seed| seed.parse::<u64>()) {
            Some(Ok(seed)) => seed..seed + 1,
            Some(Err(_)) => panic!("SEED must be a whole number"),
            None => seeds,
        };
        if env_var("TRACE").is_some_and(|trace| !trace.is_empty() && trace != "0") {
            let first = self.search(seeds.start..seeds.start + 1, is_sweep);
            let _ = traced(&first.scenario, seeds.start, print_out);
        }
        let SeedResult { scenario, report, .. } = self.search(seeds, is_sweep);
        if let Some(nondeterminism) = self.nondeterminism(&scenario, &report) {
            panic!("{nondeterminism}");
        }
        if report.verdict == Verdict::Held {
            return;
        }
        if report.is_red() {
            let explained = self.registry.scope(|| failure::describe(&self, &scenario, &report));
            panic!("{}", explained.unwrap_or_else(|error| error.to_string()));
        }
        let mut text = print_report(&report, &[]);
        if !self.has_user_code {
            let _ = writeln!(text, "{}", rerun_command(report.seed));
        }
        panic!("{}", text.trim_end());
    }

    /// Runs a report's seed again, and returns an error message if the result differs.
    fn nondeterminism(&self, scenario: &Arc<Scenario>, report: &Report) -> Option<String> {
        let other = self.finish(Run::new(scenario, report.seed, true));
        let same = (&report.digest, report.events, &report.findings)
            == (&other.digest, other.events, &other.findings);
        (!same).then(|| {
            let describe = |report: &Report| {
                format!(
                    "{} after {} events: {}",
                    report.digest,
                    report.events,
                    report.verdict.name()
                )
            };
            format!(
                "seed {} is not deterministic; two runs gave:\n  {}\n  {}\nA processor, feed or \
                 invariant depends on something that is not simulated, such as the system clock, \
                 randomness that does not come from the context, a thread, or HashMap iteration \
                 order. Remove that dependency, or failures cannot be reproduced.\n\n{}",
                report.seed,
                describe(report),
                describe(&other),
                rerun_command(report.seed)
            )
        })
    }
}

/// Returns whether a range has several seeds.
fn is_sweep(seeds: &Range<u64>) -> bool {
    seeds.end.saturating_sub(seeds.start) > 1
}

fn traced(scenario: &Arc<Scenario>, seed: u64, write: impl FnMut(&str)) -> Report {
    let mut run = Run::new(scenario, seed, true);
    run.watch.trace = Some(Trace::new(0, u64::MAX, Format::Text, Vec::new()));
    trace(run, u64::MAX, write)
}

impl Added {
    /// Returns the name of the method that makes this addition.
    const fn word(self) -> &'static str {
        match self {
            Added::App => "app",
            Added::Feed => "feed",
            Added::Key => "key",
            Added::ExpectedOutput => "expect_output",
        }
    }
}

/// Returns an error message if the scenario does not use the named addition.
fn unused(scenario: &Scenario, added: Added, name: &str) -> Option<String> {
    let (table, is_named) = match added {
        Added::Feed => ("feed", scenario.feeds.iter().any(|feed| *feed.name == *name)),
        Added::App | Added::Key | Added::ExpectedOutput => {
            ("app", scenario.apps.iter().any(|app| *app.name == *name))
        }
    };
    (!is_named).then(|| {
        format!(
            "no [[{table}]] in the scenario has this kind, so it would not be tested; set kind = \
             {name:?} in one, or remove this call"
        )
    })
}

/// Returns an error message if the expected output of the named application cannot be checked.
fn uncheckable(scenario: &Scenario, name: &str) -> Option<String> {
    let apps = scenario.apps.iter().filter(|app| *app.name == *name);
    let writes = |app: &AppTable, topic: &TopicName| {
        app.output.contains(topic)
            || app.changelog.as_ref() == Some(topic)
            || app.kind.writes(app).contains(topic)
    };
    for app in apps {
        if app.kind.processing_spec(app).is_none() {
            return Some(
                "this kind was not registered with processor(), and defines its own expected \
                 output"
                    .into(),
            );
        }
        for topic in &app.output {
            let others = scenario.apps.iter().filter(|other| !Arc::ptr_eq(app, other));
            let feeds = scenario.feeds.iter().filter(|feed| feed.topic == *topic);
            let mut writers = others.filter(|other| writes(other, topic)).map(|app| &app.name);
            if let Some(other) = writers.next().or(feeds.map(|feed| &feed.name).next()) {
                return Some(format!(
                    "{other} also writes to {topic:?}, so records cannot be attributed; give \
                     each a separate output topic"
                ));
            }
        }
    }
    None
}
