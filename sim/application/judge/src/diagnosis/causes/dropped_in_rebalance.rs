//! The cause `dropped-in-rebalance`.

use std::ops::RangeInclusive;

use seedlog::time::Instant;

use super::{Definition, Hooks};
use crate::diagnosis::dropped::REJOIN_TIME;
use crate::diagnosis::loss::Loss;
use crate::diagnosis::{Cause, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "records that were fetched before a rebalance got no output, and their offsets were \
        committed",
    fix: "when partitions are revoked, finish and flush their records before the commit; if you \
        discard records instead, do not commit them, and seek back to them",
    seen: "A rebalance came between the fetch and the commit of each lost input, and nothing was \
        sent for it.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    let by = &loss.commit.by;
    let rebalances = evidence.rebalances(by.process());
    let at = *rebalances.range(loss.fetches.first()?.at..).next()?;
    let spans_rebalance = |time: RangeInclusive<Instant>| {
        rebalances.range(*time.start()..=*time.end() + REJOIN_TIME).next().is_some()
    };
    let text = format!("the group of {by} rebalanced");
    (evidence.is_dropped(loss) && evidence.were_all_lost(loss, spans_rebalance))
        .then(|| Explanation::new(Cause::DroppedInRebalance, by).with_fact(at, text))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::DroppedInRebalance;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::event::EventKind;
    use crate::fault::Action::Join;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[lost(DroppedInRebalance, copier, |app| {
        app.fetch(0..2).fault(Join).event(EventKind::Joined).handle(2..4)
    })];
}
