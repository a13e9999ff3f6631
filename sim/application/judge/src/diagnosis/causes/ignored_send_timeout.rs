//! The cause `ignored-send-timeout`.

use super::{Definition, Hooks};
use crate::diagnosis::loss::Loss;
use crate::diagnosis::{Cause, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "a send got no response for a long time, and the offset of its input was then committed \
        anyway",
    fix: "treat a timeout of a send or a flush as a failure: send the record again, or stop \
        without committing",
    seen: "A send got no response, and the offset was committed after an unusually long wait.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    evidence
        .has_send_timed_out(loss)
        .then(|| Explanation::new(Cause::IgnoredSendTimeout, &loss.commit.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{IgnoredSendTimeout, Unknown};
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::{Kill, Outage};
    use crate::fixtures::Sent::Dropped;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[
        lost(IgnoredSendTimeout, copier, |app| {
            app.fetch(0..4).fault(Outage).send(0..4, Dropped).wait(120_000).commit(4)
        }),
        // The records may have expired in the producer's queue.
        lost(Unknown, copier, |app| {
            app.fetch(0..4).fault(Outage).wait(120_000).commit(4).fault(Kill)
        }),
    ];
}
