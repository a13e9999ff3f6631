//! Runs for discovery.

use super::*;

fn discover(model: Model<'_>) -> Finished {
    Fixture::new().world(model, Purpose::Discovery).run()
}

#[test]
fn an_application_that_exits_is_not_started_again() {
    let run = discover(Model { start: &[Exit(1)], ..CORRECT });
    let starts = run.history.events.iter().filter(|event| event.kind == EventKind::Started);
    assert_eq!(starts.count(), 1);
    assert!(run.ended < Instant::ZERO + Duration::from_secs(1));
}

#[test]
fn an_application_that_only_retries_gets_no_inputs() {
    let run = discover(Model { start: &[], cycle: &[FailToJoin, Sleep(500)], ..CORRECT });
    assert!(run.history.inputs().is_empty() && run.end != Ending::Settled);
    assert!(run.ended < Instant::ZERO + Duration::from_secs(32));
}

#[test]
fn a_slow_start_is_awaited() {
    let run = discover(Model { start: &[Join, Sleep(12_000)], ..CORRECT });
    assert!(run.history.has_sent("app", Api::Fetch));
}
