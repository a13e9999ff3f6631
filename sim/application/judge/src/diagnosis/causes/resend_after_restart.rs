//! The cause `resend-after-restart`.

use super::{Definition, Hooks};
use crate::diagnosis::duplicate::Copies;
use crate::diagnosis::{Cause, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "a new instance sends a record again, because the old one had not marked it as sent",
    fix: "give each record an ID, and let the readers deduplicate",
    seen: "In an application without commits, a new instance repeated a send that had succeeded.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, copies: &Copies<'_>) -> Option<Explanation> {
    let Copies { first, last, .. } = copies;
    let is_relay = !evidence.history.is_consumer(first.by.process());
    let is_replaced = first.by != last.by && evidence.stopped(&first.by).is_some();
    (is_relay && is_replaced && !copies.is_refetched)
        .then(|| Explanation::new(Cause::ResendAfterRestart, &last.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::ResendAfterRestart;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fault::Action::Kill;
    use crate::fixtures::Sent::Written;
    use crate::fixtures::producer;

    pub const EXAMPLES: &[Example] = &[duplicated(ResendAfterRestart, producer, |app| {
        app.accept(None).send(0..4, Written).fault(Kill).by("app#2").send(0..4, Written)
    })];
}
