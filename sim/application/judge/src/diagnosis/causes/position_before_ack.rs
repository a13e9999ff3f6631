//! The cause `position-before-ack`.

use super::{Definition, Hooks};
use crate::diagnosis::loss::LateStart;
use crate::diagnosis::producer::Uncommitted;
use crate::diagnosis::replication::RelayLoss;
use crate::diagnosis::{Cause, Explanation};
use crate::history::History;

pub const DEFINITION: Definition = Definition {
    text: "the position that the application stores moves past a record before its output is \
        written",
    fix: "store the position only after flushing the output and checking the results, or together \
        with the output",
    seen: "The application keeps its own position, or has a replication slot. That position passed \
        a record whose output was not acknowledged.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

const CONFIRMED_CHANGE: &str = "confirm a position to the replication slot only after all earlier \
    outputs are acknowledged without an error; in SQL, peek at the changes, and advance the slot \
    afterwards";

pub fn of_interruption(uncommitted: &Uncommitted<'_>) -> Option<Explanation> {
    uncommitted.fetch.and(uncommitted.by).map(|by| Explanation::new(Cause::PositionBeforeAck, by))
}

pub fn of_start(history: &History, start: &LateStart<'_>) -> Option<Explanation> {
    let by = &start.commit.by;
    let has_own_position = start.has_offset || !history.is_member(by.process());
    (has_own_position && !start.is_reset && !start.has_expired)
        .then(|| Explanation::new(Cause::PositionBeforeAck, by))
}

pub fn of_slot(history: &History, relay: &RelayLoss<'_>) -> Option<Explanation> {
    let confirmation = history.confirmation(relay.input, relay.process)?;
    let found =
        Explanation::new(Cause::PositionBeforeAck, &confirmation.by).with_advice(CONFIRMED_CHANGE);
    if confirmation.has_tokens() {
        return Some(found);
    }
    let text = format!("{} advanced the replication slot", confirmation.by);
    Some(found.with_fact(confirmation.at, text))
}

#[cfg(test)]
mod tests {
    use seedlog::message::Api;

    use crate::diagnosis::Cause::{PositionBeforeAck, Unknown};
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::Kill;
    use crate::fixtures::Sent::Written;
    use crate::fixtures::producer;
    use crate::history::Start;
    use crate::tests::stores::{SLOT, confirmed, relay, streamed};

    pub const EXAMPLES: &[Example] = &[
        lost(PositionBeforeAck, producer, |app| {
            app.fetch(0..2).fault(Kill).start("app#2").fetch(2..4).send(2..4, Written).restart()
        }),
        lost(Unknown, producer, |app| {
            let partition = app.history.inputs()[0].partition.clone();
            let at = app.fetch(0..4).fault(Kill).start("app#2").history.active;
            app.request(Api::JoinGroup, None).request(Api::OffsetFetch, None);
            app.client().starts.insert(partition, Start { at, offset: 4, is_at_end: false });
            app.wait(10).inputs(1).fetch(4..5).send(4..5, Written).restart()
        }),
        lost(PositionBeforeAck, relay, |app| {
            app.store(0..4).call(SLOT, 0..1, streamed).call(SLOT, 0..1, confirmed);
            app.restart_stream().relay(1..4)
        }),
    ];
}
