//! The cause `pending-entry`.

use super::{Definition, Hooks};
use crate::call::Call;
use crate::diagnosis::dependency::LostCalls;
use crate::diagnosis::step::Step;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::History;

pub const DEFINITION: Definition = Definition {
    text: "an entry of a stream stays pending for a reader that has stopped, and no other reader \
        claims it",
    fix: "claim idle entries regularly with XAUTOCLAIM; or keep the consumer's name across \
        restarts, and first read its pending entries with XREADGROUP and the ID 0",
    seen: "An instance read an entry of a Redis stream and stopped before `XACK`. No other \
        instance read that entry.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, calls: &LostCalls<'_>) -> Option<Explanation> {
    unclaimed_read(evidence, calls.input, calls.step)
        .map(|read| Explanation::at_call(Cause::PendingEntry, read))
}

/// Returns the read with which an instance took an entry of a Redis stream, if it then stopped
/// without an acknowledgment, and no instance read that entry again.
fn unclaimed_read<'a>(
    evidence: &Evidence<'a>,
    input: usize,
    step: Option<Step<'a>>,
) -> Option<&'a Call> {
    let history = evidence.history;
    let read = history.calls_of(input).rfind(|call| call.has_polled(input))?;
    let mut later = history.calls().iter().filter(|call| call.by == read.by && call.at > read.at);
    let mut normal = evidence.baseline.history.calls().iter();
    // Without any XACK, the reader may use NOACK, which leaves nothing pending.
    let needs_acknowledgment =
        &*read.operation.verb == "XREADGROUP" && normal.any(is_stream_acknowledgment);
    let is_acknowledged =
        later.any(|call| is_stream_acknowledgment(call) && may_name_entry(history, call, input));
    let is_pending = needs_acknowledgment && !is_acknowledged;
    (is_pending && step?.is_relay() && evidence.was_interrupted(&read.by)).then_some(read)
}

fn is_stream_acknowledgment(call: &Call) -> bool {
    &*call.operation.verb == "XACK" && call.executed.is_some()
}

/// Returns whether a call has the ID that `XADD` has returned for an input, or that ID is unknown.
fn may_name_entry(history: &History, call: &Call, input: usize) -> bool {
    let additions = history.calls_of(input).filter(|other| &*other.operation.verb == "XADD");
    let ids = Vec::from_iter(additions.flat_map(|addition| addition.received.values()));
    ids.is_empty() || call.sent.values().any(|field| ids.contains(&field))
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use crate::baseline::Baseline;
    use crate::diagnosis::Cause::PendingEntry;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::Kill;
    use crate::fixtures::Sent::Written;
    use crate::fixtures::{Builder, baseline_of};
    use crate::tests::calls::polled;

    pub const EXAMPLES: &[Example] =
        &[lost(PendingEntry, stream_reader, |app| take_entries(app, 0..4).fault(Kill).restart())];

    fn take_entries(app: &mut Builder, inputs: Range<usize>) -> &mut Builder {
        app.fetch(inputs.clone()).ok("UPDATE redis:jobs", inputs.clone()).commit(inputs.end);
        app.call("SELECT redis:jobs", inputs, |call| {
            polled(call);
            call.operation.verb = "XREADGROUP".into();
        })
    }

    fn stream_reader() -> Baseline {
        baseline_of(|app, inputs| {
            take_entries(app, inputs.clone()).send(inputs.clone(), Written);
            app.call("UPDATE redis:jobs", inputs, |call| {
                call.inputs.clear();
                call.operation.verb = "XACK".into();
            });
        })
    }
}
