//! Says which clock a test had, and what that has left untested.

use super::{Row, number};
use crate::fault::Class;
use crate::history::describe_duration;
use crate::results::{Finding, Results, Settings};
use crate::trial::Seed;

const MAX_DISTURBANCES: usize = 3;

/// Points out a failure that has needed the delays of its seed.
pub fn timing(finding: &Finding) -> Option<Row> {
    let Finding { trial, reruns, .. } = finding;
    let seed = Seed(trial.observations.clock.conditions?.seed);
    let text = "it fails only with some seeds; in this trial, threads paused for up to 10 ms at \
                some system calls, so look for a race too";
    let needs_delays =
        reruns.is_exact && reruns.reproduced < reruns.count && seed.has_long_delays();
    needs_delays.then(|| ("timing", text.into()))
}

/// Returns the servers whose clock differs from the application's.
pub fn outside_servers(test: &Settings, results: &Results) -> Vec<String> {
    if !results.clock.is_simulated() {
        return Vec::new();
    }
    let mut names = test.outside_servers.clone();
    names.extend(results.times.outside_servers.iter().map(ToString::to_string));
    names
}

pub fn rows(test: &Settings, results: &Results) -> Vec<Row> {
    let times = &results.times;
    if results.baseline.is_none() {
        return Vec::new();
    }
    let clock = match &results.fallback {
        Some(reason) => format!("real, because {reason}"),
        None if results.clock.is_simulated() => format!(
            "simulated; {} in {} of real time, summed over the trials",
            describe_duration(times.real + times.skipped),
            describe_duration(times.real)
        ),
        None => "real".into(),
    };
    let outage = match times.longest_outage {
        Some(time) => format!("; the longest outage tested was {}", describe_duration(time)),
        None if results.has_plan && test.classes.contains(&Class::Outages) => {
            "; no outage was tested".into()
        }
        None => String::new(),
    };
    let mut rows = vec![("clock", format!("{clock}{outage}"))];
    rows.extend(times.comparison.clone().map(|text| ("exact", text)));
    if !times.disturbances.is_empty() {
        let reasons = Vec::from_iter(times.disturbances.iter().take(MAX_DISTURBANCES).cloned());
        rows.push((
            "seed",
            format!("a trial may not repeat, because {}", reasons.join(", and because ")),
        ));
    }
    if let servers @ [_, ..] = &outside_servers(test, results)[..] {
        let text = format!(
            "the expiry of keys, leases and idle connections in {}, because an outside server \
             keeps its own clock; compare with --clock real",
            servers.join(" and ")
        );
        rows.push(("missed", text));
    }
    for dependency in &times.awaited {
        let text = format!(
            "a connection to {dependency} that stays silent and never closes; the application \
             waited 10 minutes for a response, so check that its calls have a timeout"
        );
        rows.push(("missed", text));
    }
    if let Some(attempts) = times.slowed_attempts {
        let text = format!(
            "more than about {} failed attempts during one fault, summed over all threads and \
             inputs of an instance; the test slowed down a thread that never pauses, and \
             production is faster, so check that your retries have a backoff",
            number(attempts)
        );
        rows.push(("missed", text));
    }
    rows
}
