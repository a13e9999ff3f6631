//! The cause `offset-rewound`.

use seedlog::time::Instant;

use super::{Definition, Hooks};
use crate::diagnosis::redelivery::Rewind;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::Commit;

pub const DEFINITION: Definition = Definition {
    text: "a commit moved the group's offset backward, and finished records were processed again",
    fix: "never commit less than before: forget the offsets of revoked partitions, commit from one \
        thread, and do not retry an old commit after a newer one",
    seen: "A lower commit replaced a higher one, so an input was delivered again.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, rewind: &Rewind<'_>) -> Option<Explanation> {
    let backward = rewind.backward?;
    (!follows_rewind(evidence, backward, rewind.commit.at))
        .then(|| Explanation::new(Cause::OffsetRewound, &backward.by))
}

/// Returns whether a commit is low only because its instance has read old records again.
fn follows_rewind(evidence: &Evidence<'_>, commit: &Commit, since: Instant) -> bool {
    evidence.history.inputs().iter().any(|trace| {
        trace.records.iter().any(|record| commit.passes(record))
            && trace.fetches.iter().any(|fetch| {
                let is_own = fetch.by == commit.by && fetch.topic == commit.of.topic;
                is_own && (since..commit.at).contains(&fetch.at)
            })
    })
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::OffsetRewound;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fault::Action::Kill;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[duplicated(OffsetRewound, copier, |app| {
        app.handle(0..4).commit(0).fault(Kill).take_over()
    })];
}
