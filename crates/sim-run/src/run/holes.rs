//! Reports the holes of Apache Kafka itself that a run or a sweep has met.

use std::fmt::Write as _;

use seedlog_sim_check::Hole;

use super::Report;

/// For the report of a run: a line for each hole that it has met.
#[must_use]
pub fn of_run(report: &Report) -> String {
    let mut text = String::new();
    for (hole, count) in &report.holes {
        let (name, steps) = (hole.name(), hole.steps());
        let _ = writeln!(text, "hole       {name} {count}, as Apache Kafka has it: {steps}");
    }
    text
}

/// For the summary of a sweep: in how many runs each was met, and the first of them.
#[must_use]
pub fn of_sweep(reports: &[Report]) -> String {
    let mut text = String::new();
    for hole in Hole::ALL {
        let mut met = reports.iter().filter(|report| report.holes.iter().any(|(it, _)| it == hole));
        if let Some(first) = met.next() {
            let runs = 1 + met.count();
            let (name, repro) = (hole.name(), &first.repro);
            let _ = writeln!(text, "hole {name}, as Apache Kafka has it, in {runs}: {repro}");
        }
    }
    text
}
