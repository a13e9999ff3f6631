//! The cause `no-flush-at-shutdown`.

use std::time::Duration;

use super::{Definition, Hooks};
use crate::claim::Kind;
use crate::diagnosis::loss::is_retriable;
use crate::diagnosis::producer::Uncommitted;
use crate::diagnosis::step::InputOrigin;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::Batch;

pub const DEFINITION: Definition = Definition {
    text: "after SIGTERM, an instance exits with unwritten outputs, and its replacement does not \
        write them",
    fix: "on SIGTERM, stop reading, flush, and check the result; save the position only up to the \
        last acknowledged output, also if the flush fails or times out",
    seen: "In an application without commits, an output was unsent or still being retried at \
        SIGTERM.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// Clients wait about a second at most between two attempts to send a batch.
const MAX_BACKOFF: Duration = Duration::from_secs(2);

pub fn while_retrying(evidence: &Evidence<'_>, batch: &Batch) -> Option<Explanation> {
    let failure = batch.failure().filter(|failure| is_retriable(failure.error))?;
    (evidence.terminated(&batch.by)? <= failure.at + MAX_BACKOFF)
        .then(|| Explanation::new(Cause::NoFlushAtShutdown, &batch.by))
}

/// Explains an input of a relay that arrived after the last acknowledged send of an instance, and
/// before its SIGTERM.
pub fn of_unsent(evidence: &Evidence<'_>, uncommitted: &Uncommitted<'_>) -> Option<Explanation> {
    let history = evidence.history;
    let step = uncommitted.step.filter(|_| uncommitted.by.is_none())?;
    let written = history.inputs()[uncommitted.input].written;
    let mut stops = history.events.iter().filter(|event| event.is_stop());
    let stop =
        stops.find(|event| event.at >= written && event.instance.process() == step.process)?;
    let mut later =
        (uncommitted.input..history.inputs().len()).flat_map(|later| history.batches_of(later));
    let is_relay = step.output_topic().is_some() && step.origin == InputOrigin::Other;
    let precedes_stop = written <= evidence.terminated(&stop.instance)?
        && evidence.judgment.of(Kind::Lost).all(|loss| loss.at <= stop.at);
    let has_moved_on =
        later.any(|batch| batch.by == stop.instance && batch.acknowledged().is_some());
    (is_relay && precedes_stop && !has_moved_on)
        .then(|| Explanation::new(Cause::NoFlushAtShutdown, &stop.instance))
}

#[cfg(test)]
mod tests {
    use seedlog::error::ErrorCode::NotEnoughReplicas;

    use crate::diagnosis::Cause::NoFlushAtShutdown;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::Terminate;
    use crate::fixtures::Sent::Rejected;
    use crate::fixtures::producer;

    pub const EXAMPLES: &[Example] = &[
        lost(NoFlushAtShutdown, producer, |app| {
            app.accept(None)
                .send(0..4, Rejected(NotEnoughReplicas))
                .fault(Terminate)
                .exit()
                .restart()
        }),
        lost(NoFlushAtShutdown, producer, |app| app.accept(None).fault(Terminate).exit().restart()),
    ];
}
