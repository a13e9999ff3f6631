//! The cause `dropped-with-bad-record`.

use super::{Definition, Hooks};
use crate::diagnosis::loss::Loss;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::Commit;
use crate::verdict::Waits;

pub const DEFINITION: Definition = Definition {
    text: "good records are dropped together with a bad one next to them",
    fix: "handle the error for each record, and process the rest of its batch",
    seen: "Good inputs next to a bad record were committed without an output.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    let Commit { by, of, at, .. } = loss.commit;
    let offset = evidence.history.inputs()[loss.input].records.first()?.offset;
    let earlier = evidence.history.bad_records().filter(|bad| bad.at <= *at);
    let bad = earlier.min_by_key(|bad| (bad.partition != *of, bad.offset.abs_diff(offset)))?;
    let first = evidence.history.bad_records().next()?.at;
    let is_skipped = loss.attempts.is_empty() && !evidence.was_interrupted(by);
    let has_no_other_reason =
        evidence.has_only_bad_records(&[]) && has_recovered_from(evidence, loss);
    let is_explained = is_skipped
        && has_no_other_reason
        && evidence.were_all_lost(loss, |time| first <= *time.end());
    is_explained.then(|| Explanation::new(Cause::DroppedWithBadRecord, by).with_bad_record(bad))
}

fn has_recovered_from(evidence: &Evidence<'_>, loss: &Loss<'_>) -> bool {
    Waits::new(evidence.baseline, evidence.history).has_later_output(loss.input)
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::DroppedWithBadRecord;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::MalformedRecord;
    use crate::fixtures::copier;
    use crate::history::ExtraKind;

    pub const EXAMPLES: &[Example] = &[lost(DroppedWithBadRecord, copier, |app| {
        app.fault(MalformedRecord).extra(ExtraKind::Bad).fetch(0..3).handle(3..4)
    })];
}
