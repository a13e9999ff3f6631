//! The CPU time until a sweep finds a failure, with aimed faults and without.
#![expect(clippy::float_arithmetic, reason = "the values are only displayed")]

use std::io;
use std::sync::Arc;

use seedlog::defect::Defect;

use super::measure::{Measure, float, rounded};
use crate::execute::finish;
use crate::run::Run;
use crate::scenario::Scenario;

pub(super) const BUGS: &str = "first-failure/bugs";
pub(super) const NAMES: [&str; 2] = ["first-failure/settings", BUGS];

/// One scenario per paragraph. Its first line is its name.
const SETTINGS: &str = include_str!("unsafe_settings.txt");
const SWARMS: [&str; 6] = [
    include_str!("swarm_replicas.toml"),
    include_str!("swarm_quorum.toml"),
    include_str!("swarm_groups.toml"),
    include_str!("swarm_transactions.toml"),
    include_str!("swarm_applications.toml"),
    include_str!("swarm_store.toml"),
];

/// Scenarios that can fail, and the limits of the search in them.
struct Case {
    name: &'static str,
    scenarios: Vec<Arc<Scenario>>,
    /// A search ends after this many failures. More than one averages out the luck of the seeds.
    failures: u64,
    /// A search also ends after this many events.
    events: u64,
}

/// The result of one search.
struct Search {
    events: u64,
    runs: u64,
    failures: u64,
    /// The CPU time per failure. Without a failure, the whole time, which is a lower bound.
    seconds: f64,
}

fn parse(text: &str, overrides: &[String]) -> Arc<Scenario> {
    Scenario::parse("bench.toml", text, overrides).map(Arc::new).expect("the scenario is valid")
}

fn settings() -> Vec<Case> {
    let case = |text: &'static str| Case {
        name: text.lines().next().unwrap_or_default().trim_start_matches("# "),
        scenarios: vec![parse(text, &[])],
        failures: 3,
        events: 2_000_000,
    };
    SETTINGS.split("\n\n").map(case).collect()
}

fn bugs() -> Vec<Case> {
    let case = |defect: &Defect| Case {
        name: defect.id(),
        scenarios: SWARMS
            .map(|text| {
                parse(text, &[format!("defects={}", defect.id()), "conformance=false".into()])
            })
            .into(),
        failures: 1,
        events: 600_000,
    };
    Defect::ALL.iter().map(case).collect()
}

impl Case {
    /// Runs the scenarios in turn with increasing seeds: as a sweep does, or without aiming.
    fn search(&self, aims: bool) -> Search {
        let mut events = 0;
        let mut runs = 0;
        let mut failures = 0;
        let measure = Measure::of(self.name, || {
            let all = (0..).flat_map(|seed| self.scenarios.iter().map(move |it| (seed, it)));
            for (seed, scenario) in all {
                let scenario = if aims { &scenario.in_sweep(seed) } else { scenario };
                let report = finish(Run::new(scenario, seed, true).quick());
                events += report.events;
                runs += 1;
                failures += u64::from(report.is_red());
                if failures == self.failures || events >= self.events {
                    break;
                }
            }
            events
        });
        Search { events, runs, failures, seconds: measure.cpu_s / float(failures.max(1)) }
    }
}

/// Passes the measurement of each case to `print`, and returns the medians of the cases in which
/// either search found a failure.
pub(super) fn run(
    name: &str,
    print: &mut impl FnMut(&Measure) -> io::Result<()>,
) -> io::Result<Measure> {
    let cases = if name == BUGS { bugs() } else { settings() };
    let mut results = Vec::new();
    let mut printed = Ok(());
    let total = Measure::of(&format!("{name}/median"), || {
        printed = cases.iter().try_for_each(|case| {
            let mut searches = Vec::new();
            let measure = Measure::of(&format!("{name}/{}", case.name), || {
                searches = [true, false].map(|aims| case.search(aims)).into();
                searches.iter().map(|it| it.events).sum()
            });
            let measure = with_searches(measure, &searches);
            results.push(searches);
            print(&measure)
        });
        results.iter().flatten().map(|it| it.events).sum()
    });
    printed?;
    let medians = [0, 1].map(|side| {
        let found = results.iter().filter(|both| both.iter().any(|it| it.failures > 0));
        let mut times: Vec<f64> = found.map(|both| both[side].seconds).collect();
        times.sort_by(f64::total_cmp);
        Search {
            events: 0,
            runs: results.iter().map(|_| 1).sum(),
            failures: results.iter().map(|both| both[side].failures.min(1)).sum(),
            seconds: times.get(times.len() / 2).copied().unwrap_or_default(),
        }
    });
    Ok(with_searches(total, &medians))
}

const MODES: [&str; 2] = ["aimed", "unaimed"];

/// Adds the results of the aimed and the unaimed search.
fn with_searches(mut measure: Measure, searches: &[Search]) -> Measure {
    for (side, search) in MODES.iter().zip(searches) {
        measure = measure
            .with(&format!("{side}_cpu_s"), rounded(search.seconds))
            .with(&format!("{side}_failed"), search.failures)
            .with(&format!("{side}_of"), search.runs);
    }
    measure.with("speedup", rounded(searches[1].seconds / searches[0].seconds))
}

/// Formats a measurement of this module. Returns `None` for any other.
pub(super) fn line(measure: &Measure) -> Option<String> {
    let mut text = format!("{:56}", measure.workload);
    for side in MODES {
        let value = |key| measure.more.get(&format!("{side}_{key}"))?.as_f64();
        let seconds = value("cpu_s")?;
        let failed = value("failed")?;
        let of = value("of")?;
        let bound = if failed > 0.0 { ' ' } else { '>' };
        text += &format!("  {side} {bound}{seconds:5.2} s cpu ({failed:2} of {of:3} failed)");
    }
    Some(format!("{text}  {:5.1}x", measure.more.get("speedup")?.as_f64()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sweep_finds_the_failure_of_each_unsafe_setting() {
        for case in settings() {
            let search = Case { failures: 1, ..case }.search(true);
            assert!(search.failures == 1 && search.runs <= 10, "{}: {}", case.name, search.runs);
        }
    }
}
