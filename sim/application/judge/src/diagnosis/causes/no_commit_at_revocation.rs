//! The cause `no-commit-at-revocation`.

use super::{Definition, Hooks};
use crate::diagnosis::redelivery::{Handover, Redelivery};
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::EventKind;

pub const DEFINITION: Definition = Definition {
    text: "an instance gives up a partition without committing all records that it processes",
    fix: "when partitions are revoked, finish and flush the current records, commit them \
        synchronously, and discard the other buffered records of those partitions",
    seen: "An instance gave up a partition without committing its finished work.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, handover: &Handover<'_>) -> Option<Explanation> {
    let Redelivery { record, first, second } = handover.redelivery;
    let by = &first.by;
    let has_left =
        handover.events.iter().any(|event| event.is_stop() || event.kind == EventKind::Left);
    if has_left || handover.terminated.is_some() {
        return None;
    }
    let rebalanced = *evidence.rebalances(by.process()).range(..=second.at).next_back()?;
    let at = handover.rejoined().or((second.by != *by).then_some(rebalanced.max(first.at)))?;
    let partition = &record.partition;
    let text =
        format!("a rebalance revoked {partition} from {by}, which did not commit that input");
    Some(Explanation::new(Cause::NoCommitAtRevocation, by).with_fact(at, text))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::NoCommitAtRevocation;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fault::Action::Join;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] =
        &[duplicated(NoCommitAtRevocation, copier, |app| app.copy_all().fault(Join).take_over())];
}
