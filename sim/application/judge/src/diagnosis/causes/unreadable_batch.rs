//! The cause `unreadable-batch`.

use super::{Definition, Hooks};
use crate::diagnosis::stuck::Blocked;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::fault::Class;
use crate::history::Event;

pub const DEFINITION: Definition = Definition {
    text: "the consumer fetches the same valid batch again and again, and processes none of its \
        records",
    fix: "find the error in the application's log; if the client library cannot parse the batch, \
        upgrade that library; if your code fails, let it ignore unknown headers",
    seen: "Nothing has failed, and only the format of the inputs is unusual, such as their \
        headers, their compression or the size of their batches.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// A rebalance can explain a second fetch.
const MIN_FETCHES: usize = 3;

pub fn find(
    evidence: &Evidence<'_>,
    Blocked { trace, record, hang }: &Blocked<'_>,
) -> Option<Explanation> {
    let history = evidence.history;
    let round = history.round_start(record.at)..hang.at;
    let events = history.events.iter().filter(|event| round.contains(&event.at));
    let mut actions = events.filter_map(Event::fault).map(|fault| fault.action);
    let changes_records = |class| matches!(class, Class::Load | Class::Operations);
    let has_only_formats = actions.clone().all(|action| changes_records(action.class()))
        && actions.any(|action| action.changes_batches());
    let fetches = Vec::from_iter(trace.fetches.iter().filter(|fetch| fetch.at <= hang.at));
    let has_no_effect = trace.outputs().all(|output| output.at > hang.at)
        && history.calls_of(*hang.inputs.first()?).all(|call| call.at > hang.at);
    let last = fetches.last()?;
    (has_only_formats && has_no_effect && fetches.len() >= MIN_FETCHES)
        .then(|| Explanation::new(Cause::UnreadableBatch, &last.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{Hang, UnreadableBatch};
    use crate::diagnosis::causes::tests::{Example, stuck};
    use crate::fault::Action::{Backlog, EmptyHeader};
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[
        stuck(UnreadableBatch, copier, |app| {
            app.fault(EmptyHeader).handle(0..2).fetch(2..4).fetch(2..4).fetch(2..4).hang()
        }),
        stuck(Hang, copier, |app| app.fault(EmptyHeader).handle(0..2).fetch(2..4).hang()),
        stuck(Hang, copier, |app| {
            app.fault(Backlog).handle(0..2).fetch(2..4).fetch(2..4).fetch(2..4).hang()
        }),
    ];
}
