//! The cause `failed-send-overtaken`.

use super::{Definition, Hooks};
use crate::diagnosis::order::Reordering;
use crate::diagnosis::{Cause, Explanation};
use crate::history::History;

pub const DEFINITION: Definition = Definition {
    text: "a send failed, and later records were written before its input was delivered again",
    fix: "await each send before the next with the same key, or use a transaction",
    seen: "A send failed, and a later one with the same key was written before the input was \
        delivered again.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(history: &History, order: &Reordering<'_>) -> Option<Explanation> {
    let Reordering { input, first, late, early, .. } = *order;
    let is_redelivered = history.inputs()[input]
        .fetches
        .iter()
        .any(|fetch| first.at < fetch.at && fetch.at <= late.at);
    let is_overtaken = first.failure().is_some() && first.by == early.by && first.at <= early.at;
    (is_overtaken && is_redelivered).then(|| Explanation::new(Cause::FailedSendOvertaken, &late.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::FailedSendOvertaken;
    use crate::diagnosis::causes::tests::{Example, reordered};
    use crate::fixtures::Sent::Written;
    use crate::fixtures::copier;
    use crate::tests::diagnosis::FAILED;

    pub const EXAMPLES: &[Example] = &[reordered(FailedSendOvertaken, copier, |app| {
        app.fetch(0..4).send(0..2, FAILED).send(2..4, Written).start("app#2").handle(0..2)
    })];
}
