//! What is different about a test on a real cluster: its progress, its limits and its cleanup.

use std::cell::Cell;

use seedlog_run::delivery::counted;

use super::{Console, SearchError, lock};
use crate::cluster::Kafka;
use crate::conclusion::Undecided;
use crate::fault::Fault;
use crate::report::{Outcome, number};
use crate::spec::{KafkaOptions, Test};
use crate::undecided::ReasonId;

pub const PAUSE_CAVEAT: &str = "the instance may have been paused between two records, so a \
                                failure after a pause without --kafka can still be real";

/// Connects to the cluster, runs a test, and says what that has left there.
pub fn with_cluster(
    options: &KafkaOptions,
    console: &Console<'_>,
    test: impl FnOnce(&Kafka, &Console<'_>) -> Result<Outcome, SearchError>,
) -> Result<Outcome, SearchError> {
    (console.progress)("connecting to Kafka");
    let kafka = Kafka::connect(options, console.is_interrupted)?;
    let cluster =
        format!("{} ({})", options.bootstrap, counted(number(kafka.brokers.len()), "broker"));
    (console.line)(&format!("using Kafka at {cluster}, one trial at a time"));
    let is_announced = Cell::new(false);
    let progress = |activity: &str| {
        // A second Ctrl-C ends the process at once.
        if (console.is_interrupted)()
            && let Some(created) = kafka.created()
            && !is_announced.replace(true)
        {
            (console.line)(&format!("deleting from Kafka: {created}; a second Ctrl-C leaves them"));
        }
        let waiting = lock(&kafka.status).waiting.as_ref().map(|text| format!("; {text}"));
        (console.progress)(&format!("{activity}{}", waiting.unwrap_or_default()));
    };
    let result = test(&kafka, &Console { progress: &progress, ..*console });
    let left = kafka.created();
    let status = lock(&kafka.status);
    if let Some(left) = left {
        let reason = status.cleanup_error.as_ref().map(|error| format!(" ({error})"));
        (console.line)(&format!(
            "left on Kafka: {left}{}; if nothing needs them, delete them with kafka-topics.sh \
             and kafka-consumer-groups.sh",
            reason.unwrap_or_default()
        ));
    } else if status.has_created {
        (console.line)("deleted the topics and groups that the test created on Kafka");
    }
    let mut outcome = result?;
    outcome.rows.search.push(("kafka", cluster));
    Ok(outcome)
}

/// Names the first fault of a replay that cannot be injected.
pub fn impossible_fault(kafka: &Kafka, faults: &[Fault]) -> Option<Undecided> {
    faults.iter().find_map(|fault| {
        let name = fault.action.name();
        let reason = kafka.unsupported_reason(fault.action)?;
        Some(Undecided::new(ReasonId::ImpossibleOnKafka.with(format!(
            "the fault {name} ({fault}) cannot be replayed on Kafka, because {reason}; search with \
             --skip {name} for another fault that shows the failure"
        ))))
    })
}

/// Names the parts of the scenario that a real cluster ignores.
pub fn ignored_tables(test: &Test) -> Option<Undecided> {
    let tables = test.simulator_tables().join(", ");
    let reason = format!(
        "these keys of the scenario or of --set apply only to a simulated cluster: {tables}; \
         remove them for --kafka"
    );
    (!tables.is_empty()).then(|| Undecided::new(ReasonId::SimulatorOnlyKeys.with(reason)))
}
