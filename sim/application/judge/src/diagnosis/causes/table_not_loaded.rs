//! The cause `table-not-loaded`.

use super::{Definition, Hooks};
use crate::content::Change;
use crate::diagnosis::loss::Loss;
use crate::diagnosis::state::deliveries;
use crate::diagnosis::{Cause, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "an instance processes inputs before it has read a table from its beginning",
    fix: "after every start and assignment, read that topic from its beginning to its end before \
        any input, and do not resume it at committed offsets",
    seen: "An instance got an input before the first record of its preloaded topic.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_loss(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    let by = &loss.commit.by;
    evidence.unread_table(loss.fetches.last()?)?;
    (loss.attempts.is_empty() && evidence.stopped(by).is_none())
        .then(|| Explanation::new(Cause::TableNotLoaded, by))
}

pub fn of_change(evidence: &Evidence<'_>, change: &Change) -> Option<Explanation> {
    let fetch = deliveries(&evidence.history.inputs()[change.input?])
        .rfind(|fetch| fetch.at <= change.at)?;
    evidence.unread_table(fetch).map(|_| Explanation::new(Cause::TableNotLoaded, &fetch.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{TableNotLoaded, Unknown};
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::tests::diagnosis::{joiner, load_table};

    pub const EXAMPLES: &[Example] = &[
        lost(TableNotLoaded, joiner, |app| {
            app.client();
            app.fetch(0..4).commit(4)
        }),
        lost(Unknown, joiner, |app| load_table(app).fetch(0..4).commit(4)),
    ];
}
