//! A snapshot of the transition table of a batch and its session, generated from the code. Each row
//! shows a partition's batches after one result of the oldest in-flight request.

use std::fmt::Write as _;
use std::format;
use std::string::String;

use super::*;
use crate::client::producer::batch::State;

type Trigger = (&'static str, fn(&mut Script<Producer>, &PendingRequest));

fn refuse(error: ErrorCode) -> impl Fn(&mut Script<Producer>, &PendingRequest) {
    move |script, sent| script.respond(sent, no(error))
}

const TRIGGERS: &[Trigger] = &[
    ("acknowledged", |script, sent| script.respond(sent, ok(5))),
    ("DuplicateSequenceNumber", |s, a| refuse(ErrorCode::DuplicateSequenceNumber)(s, a)),
    ("OutOfOrderSequenceNumber", |s, a| refuse(ErrorCode::OutOfOrderSequenceNumber)(s, a)),
    ("UnknownProducerId", |s, a| refuse(ErrorCode::UnknownProducerId)(s, a)),
    ("InvalidProducerEpoch", |s, a| refuse(ErrorCode::InvalidProducerEpoch)(s, a)),
    ("NotLeaderOrFollower", |s, a| refuse(ErrorCode::NotLeaderOrFollower)(s, a)),
    ("NotEnoughReplicas", |s, a| refuse(ErrorCode::NotEnoughReplicas)(s, a)),
    ("NotEnoughReplicasAfterAppend", |s, a| refuse(ErrorCode::NotEnoughReplicasAfterAppend)(s, a)),
    ("RequestTimedOut", |s, a| refuse(ErrorCode::RequestTimedOut)(s, a)),
    ("MessageTooLarge", |s, a| refuse(ErrorCode::MessageTooLarge)(s, a)),
    ("CorruptMessage", |s, a| refuse(ErrorCode::CorruptMessage)(s, a)),
    ("connection lost", |script, sent| script.hang_up(sent.conn)),
    ("delivery timeout", |script, _| script.pass(secs(11))),
];

/// Returns the start states, each with its oldest in-flight request.
fn starts() -> Vec<(&'static str, Script<Producer>, PendingRequest)> {
    let mut first = producer(config(), &[(1, 3)]);
    let sent_first = send_alone(&mut first, 1);
    let mut one = known(config());
    let sent_one = send_alone(&mut one, 1);
    let mut two = known(config());
    let sent_two = send_alone(&mut two, 1);
    send_alone(&mut two, 2);
    let mut again = known(config());
    let lost = send_alone(&mut again, 1);
    again.hang_up(lost.conn);
    again.pass(secs(1));
    let sent_again = again.take_request();
    let mut without = producer(ProducerConfig { enable_idempotence: false, ..config() }, &[(1, 3)]);
    let sent_without = send_alone(&mut without, 1);
    vec![
        ("First batch of a session in flight", first, sent_first),
        ("One in flight", one, sent_one),
        ("Two in flight", two, sent_two),
        ("In doubt, sent again", again, sent_again),
        ("Without idempotence, in flight", without, sent_without),
    ]
}

fn describe(script: &Script<Producer>) -> String {
    let identity = match &script.machine.identity {
        Identity::NotNeeded => "no session".into(),
        Identity::Needed { .. } => "session wanted".into(),
        Identity::Requested { .. } => "session requested".into(),
        Identity::Awaited => "session awaited".into(),
        Identity::Held(session) => format!("epoch {}", session.epoch.0),
    };
    let mut line = identity;
    for batch in script.machine.accumulator.queues.iter().flat_map(|queue| &queue.batches) {
        let state = match batch.state {
            State::Waiting { .. } => "waiting",
            State::InFlight => "in flight",
            State::Retry { .. } => "retry",
        };
        let number = batch.number.map_or("-".into(), |number| format!("{}", number.base));
        let in_doubt = if batch.in_doubt { "?" } else { "" };
        write!(line, ", {state} {number}{in_doubt}").expect("writing to a String");
    }
    for (call, outcome) in &script.returned {
        let outcome =
            if let Outcome::Sent { .. } = outcome { "ok".into() } else { format!("{outcome:?}") };
        write!(line, "; call {call} {outcome}").expect("writing to a String");
    }
    line
}

#[test]
fn the_transition_table_is_known() {
    let mut table = String::from("number: base sequence of a batch, ?: may have been appended\n");
    for (name, mut start, sent) in starts() {
        start.returned.clear();
        writeln!(table, "{name}: {}", describe(&start)).expect("writing to a String");
        for (event, trigger) in TRIGGERS {
            let mut script = start.clone();
            trigger(&mut script, &sent);
            script.machine.check();
            writeln!(table, "  {event:<30} -> {}", describe(&script)).expect("writing to a String");
        }
    }
    insta::assert_snapshot!(table);
}
