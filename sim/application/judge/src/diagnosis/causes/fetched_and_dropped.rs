//! The cause `fetched-and-dropped`.

use super::{Definition, Hooks};
use crate::diagnosis::loss::Loss;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::fault::Class;
use crate::tokens::token;

pub const DEFINITION: Definition = Definition {
    text: "an instance fetched records, wrote no output for them, and went on with later ones",
    fix: "keep each fetched record until its output is written; look for a buffer or a batch that \
        is cleared, cut short or full, and for an ignored exception",
    seen: "Under load without any failure, or after a failed fetch, an instance fetched an input, \
        sent nothing for it, and delivered later ones.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

const AFTER_FAILED_FETCH: &str = "keep the fetched records when a poll reports an error; a client \
    can return the records of other partitions with it, and does not fetch them again";

pub fn find(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    let history = evidence.history;
    let by = &loss.commit.by;
    let has_load = evidence.actions().any(|action| action.class() == Class::Load);
    let follows_error = evidence.have_only_fetches_failed();
    if !(has_load || follows_error) || !evidence.is_dropped(loss) {
        return None;
    }
    // An instance that takes over may also lack the state that an input needs.
    let is_first_owner = evidence.successor(0, None).is_none_or(|fetch| fetch.at > loss.commit.at);
    let next = evidence.delivered_after(loss).next().filter(|_| is_first_owner)?;
    let text =
        format!("{by} wrote the output for the later input {} of that partition", token(next));
    let sent = history.batches_of(next).next().map(|batch| batch.at);
    let at = sent.or(history.inputs()[next].row_times().min())?;
    let found = Explanation::new(Cause::FetchedAndDropped, by).with_fact(at, text);
    Some(if follows_error { found.with_advice(AFTER_FAILED_FETCH) } else { found })
}

#[cfg(test)]
mod tests {
    use seedlog::message::Api;

    use crate::diagnosis::Cause::{FetchedAndDropped, Unknown};
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::{Backlog, Kill, ServerError, Terminate};
    use crate::fault::{Fault, When};
    use crate::fixtures::{Builder, copier};
    use crate::history::EventKind;

    pub const EXAMPLES: &[Example] = &[
        lost(FetchedAndDropped, copier, Builder::drop_second_input),
        // The stop came long after the loss.
        lost(FetchedAndDropped, copier, |app| app.drop_second_input().fault(Terminate).exit()),
        lost(Unknown, copier, |app| app.drop_second_input().fault(Kill)),
        lost(FetchedAndDropped, copier, |app| {
            let fault = Fault::new(ServerError, "app", When::Before, Api::Fetch);
            app.drop_second_input().event(EventKind::Fault(fault))
        }),
        lost(Unknown, copier, |app| app.drop_second_input().fault(ServerError)),
        // The stock of one product may have run out.
        lost(Unknown, copier, |app| {
            app.fault(Backlog).inputs(8).handle(0..9).fetch(9..10).handle(10..12)
        }),
    ];
}
