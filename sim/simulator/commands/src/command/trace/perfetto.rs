//! Exports a run in the Chrome trace event format, for ui.perfetto.dev.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{TraceArgs, execute, print};
use crate::run::diagram::Kind;
use crate::run::{Diagram, Run};

/// The drawn duration of an event, in microseconds. Events take no simulated time.
const WIDTH: u64 = 50;
/// The track for faults.
const FAULTS: u32 = 0;

/// Prints a run as one JSON object.
pub fn command(mut run: Run, args: &TraceArgs) -> u8 {
    run.watch.diagram = Some(Diagram::new(run.cluster.clone()));
    let _ = execute::caught(|| while run.world.events() <= args.to && run.step() {});
    let report = run.report();
    print::out(&format!("{}\n", trace(&run, args)));
    report.verdict.exit_code()
}

fn trace(run: &Run, args: &TraceArgs) -> Value {
    let Some(diagram) = &run.watch.diagram else { return Value::Null };
    let shown: Vec<(u32, String)> = run
        .cluster
        .everybody()
        .map(|process| (process.0 + 1, run.cluster.who(process).to_string()))
        .filter(|(_, name)| args.only.is_empty() || args.only.contains(name))
        .collect();
    let tracks: BTreeSet<u32> = shown.iter().map(|(track, _)| *track).chain([FAULTS]).collect();
    let names = shown.into_iter().chain([(FAULTS, "faults".to_owned())]);
    let mut events: Vec<Value> = names
        .map(|(track, name)| {
            let named = json!({ "name": name });
            json!({ "ph": "M", "name": "thread_name", "pid": 1, "tid": track, "args": named })
        })
        .collect();
    let track = |row: usize| {
        let row = diagram.rows.get(row)?;
        let track = row.p.map_or(FAULTS, |process| process + 1);
        let is_shown = tracks.contains(&track) && (args.from..=args.to).contains(&row.number);
        is_shown.then_some((track, row))
    };
    for (track, row) in (0..diagram.rows.len()).filter_map(track) {
        let kind = match row.kind {
            Kind::Message => "message",
            Kind::Timer => "timer",
            Kind::Disk => "disk",
            Kind::Process => "process",
            Kind::Fault => "fault",
        };
        events.push(json!({
            "ph": "X", "name": row.what, "cat": kind, "pid": 1, "tid": track,
            "ts": row.ns / 1_000, "dur": WIDTH, "args": { "event": row.number },
        }));
    }
    for (number, (from, to, api)) in diagram.messages().into_iter().enumerate() {
        let (Some(from), Some(to)) = (track(from), to.and_then(track)) else { continue };
        for (phase, (track, row)) in [("s", from), ("f", to)] {
            events.push(json!({
                "ph": phase, "bp": "e", "id": number, "name": api, "cat": "message", "pid": 1,
                "tid": track, "ts": row.ns / 1_000,
            }));
        }
    }
    json!({ "displayTimeUnit": "ms", "traceEvents": events })
}
