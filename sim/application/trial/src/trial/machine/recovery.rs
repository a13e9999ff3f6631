//! Measures how long an application takes to catch up after the faults of a round.

use std::ops::Range;
use std::time::Duration;

use seedlog::time::Instant;

use crate::baseline::Baseline;
use crate::history::{Destination, History, Submission};

/// Returns the time from the end of the faults until the application has handled `inputs`, up to
/// the first burst after that end.
pub fn recovery_time(
    baseline: &Baseline,
    history: &History,
    inputs: Range<usize>,
    ended: Instant,
) -> Option<Duration> {
    let handled = |input: usize| handled_at(baseline, history, input);
    // A later step may wait for the test itself.
    let inputs = inputs.filter(|input| {
        history.entity_of(*input).start == *input || history.inputs()[*input].written < ended
    });
    let next = (inputs.clone())
        .find(|input| history.inputs()[*input].written >= ended && handled(*input).is_some());
    let last_written = next.map_or(ended, |input| history.inputs()[input].written);
    let due = inputs.take_while(|input| history.inputs()[*input].written <= last_written);
    // The fault that adds a partition lasts until the application has found it.
    let mut additions = history.added_partitions.values().copied();
    let since = additions.find(|at| *at >= history.round_start(ended)).unwrap_or(ended);
    due.filter_map(handled).max().map(|at| at.since(since).saturating_sub(history.steps.wait))
}

/// Returns when an input had a write in each of its destinations. If writes are not seen when they
/// happen, or wait for later inputs, returns when the application last received the input.
fn handled_at(baseline: &Baseline, history: &History, input: usize) -> Option<Instant> {
    let trace = &history.inputs()[input];
    let calls = || history.calls_of(input).filter(|call| call.has_effect());
    let first_write_to = |destination: &Destination| match destination.topic() {
        Some(topic) => trace.outputs_in(topic).map(|record| record.at).min(),
        None => calls().filter(|call| destination.is_written_by(call)).map(|call| call.at).min(),
    };
    let first = trace.outputs().map(|record| record.at).chain(calls().map(|call| call.at)).min();
    let written = baseline.expected(input).keys().filter_map(first_write_to).chain(first).max();
    let received = match trace.submission {
        Some(Submission::Accepted { at, .. }) => Some(at),
        Some(Submission::Pending | Submission::Failed(_) | Submission::Invalid { .. }) | None => {
            trace.fetches.last().map(|fetch| fetch.at)
        }
    };
    written.filter(|_| !baseline.buffers).or(received)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{Builder, COUNT, Sent, copier, destinations, normal_run};

    #[test]
    fn the_time_to_find_an_added_partition_counts() {
        let mut app = Builder::new();
        let partition = app.inputs(4).history.inputs()[0].partition.clone();
        let at = app.history.active;
        app.history.observed.added_partitions.insert(partition, at);
        let ended = app.wait(300_000).history.active;
        let time = recovery_time(&copier(), &app.handle(0..4).history, 0..4, ended);
        assert_eq!(time.unwrap().as_secs(), 300);
    }

    #[test]
    fn the_pause_before_late_inputs_is_not_a_recovery() {
        let mut app = Builder::new();
        let ended = app.inputs(2).handle(0..2).wait(1).history.active;
        app.inputs(2).wait(300_000).inputs(2).handle(4..6);
        let seconds = |inputs| recovery_time(&copier(), &app.history, inputs, ended).unwrap();
        assert_eq!([0..4, 0..6].map(|inputs| seconds(inputs).as_secs()), [0, 300]);
    }

    #[test]
    fn the_last_stage_of_a_pipeline_counts() {
        let run = normal_run(|app, inputs| {
            app.handle(inputs.clone()).send_to("receipts", inputs, Sent::Written);
        });
        let mut destinations = destinations();
        destinations.insert(Destination::Topic("receipts".into()));
        let baseline = Baseline::new([&run, &run], COUNT, destinations).unwrap();

        let mut app = Builder::new();
        let ended = app.inputs(4).history.active;
        app.handle(0..4).wait(200_000).send_to("receipts", 0..4, Sent::Written);
        let time = recovery_time(&baseline, &app.history, 0..4, ended);
        assert_eq!(time.unwrap().as_secs(), 200);
    }
}
