//! The cause `ignored-redelivery`.

use seedlog::time::Instant;

use super::{Definition, Hooks};
use crate::claim::Kind;
use crate::diagnosis::loss::Loss;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::Commit;
use crate::verdict::missing;

pub const DEFINITION: Definition = Definition {
    text: "records that are delivered again are ignored, although their output was never written",
    fix: "mark a record as done only after its output is acknowledged",
    seen: "Unfinished inputs were delivered again, but the instance handled only new ones.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// The committer lost only inputs that were delivered before, and handled later ones.
pub fn find(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    let history = evidence.history;
    let by = &loss.commit.by;
    let fetched = loss.untried_since().filter(|_| loss.fetches.len() > 1)?;
    let are_all_redelivered = evidence.judgment.of(Kind::Lost).all(|problem| {
        let fetches = history.inputs()[problem.input].fetches.iter();
        fetches.filter(|fetch| fetch.topic == loss.commit.of.topic).count() > 1
    });
    let handles_others = history.inputs().iter().skip(loss.input + 1).any(|trace| {
        let is_new =
            trace.fetches.first().is_some_and(|first| first.by == *by && first.at >= fetched);
        is_new && (trace.records.len() > 1 || trace.has_rows())
    });
    // A stop may have cut the work short.
    let is_working = handles_others && evidence.stopped(by).is_none();
    (is_working && are_all_redelivered && shows_duplicate_filter(evidence, loss, fetched))
        .then(|| Explanation::new(Cause::IgnoredRedelivery, by))
}

/// Returns whether the committer left out inputs on which work had begun before, and repeated
/// none. A second fetch alone shows no filter, because clients fetch ahead and discard records.
fn shows_duplicate_filter(evidence: &Evidence<'_>, loss: &Loss<'_>, fetched: Instant) -> bool {
    let history = evidence.history;
    let Commit { by, of, .. } = loss.commit;
    let missing = missing(evidence.baseline, history, loss.input);
    let mut has_skipped_known =
        !loss.attempts.is_empty() || history.calls_of(loss.input).any(|call| call.at < fetched);
    for (input, trace) in history.inputs().iter().enumerate() {
        let mut refetches = trace.fetches.iter().filter(|fetch| fetch.topic == of.topic).skip(1);
        if !refetches.any(|fetch| fetch.by == *by && fetch.at >= fetched) {
            continue;
        }
        let arrivals: Vec<Instant> =
            missing.iter().flat_map(|destination| trace.arrivals(destination)).collect();
        let was_written = arrivals.iter().any(|at| *at <= fetched);
        // A filter that knows the lost input also knows those before it.
        let is_known = was_written || (input < loss.input && trace.partition == *of);
        if is_known && arrivals.iter().any(|at| *at > fetched) {
            return false;
        }
        has_skipped_known |= was_written;
    }
    has_skipped_known
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{IgnoredRedelivery, Unknown};
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::Kill;
    use crate::fixtures::Sent::{Dropped, Written};
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[
        lost(IgnoredRedelivery, copier, |app| {
            app.fetch(0..2).send(0..2, Dropped).fault(Kill).start("app#2").fetch(0..2).handle(2..4)
        }),
        // The new instance also drops new inputs, as one does that has lost its table.
        lost(Unknown, copier, |app| {
            app.fetch(0..2).fault(Kill).start("app#2").fetch(0..4).commit(4)
        }),
        lost(Unknown, copier, |app| app.fetch(0..4).commit(4)),
        // Nothing shows a filter for duplicates.
        lost(Unknown, copier, |app| {
            app.fetch(0..2).fault(Kill).start("app#2").fetch(0..2).handle(2..4)
        }),
        lost(Unknown, copier, |app| {
            app.fetch(0..2).send(0..2, Dropped).fault(Kill).start("app#2");
            app.fetch(0..2).send(0..1, Written).handle(2..4)
        }),
    ];
}
