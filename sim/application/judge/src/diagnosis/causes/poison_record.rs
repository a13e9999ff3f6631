//! The cause `poison-record`.

use super::{Definition, Hooks};
use crate::diagnosis::stuck::Blocked;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::fault::Class;
use crate::history::CommitIndex;

pub const DEFINITION: Definition = Definition {
    text: "the application does not get past a bad record, so the records after it wait",
    fix: "catch the error for each record, also in the deserializer; write that record to a \
        dead-letter topic or skip it, and commit past it",
    seen: "A bad record is never committed, and blocks the inputs after it.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// Explains a hang in which a bad record is not committed, and the input after it waits.
pub fn find(
    evidence: &Evidence<'_>,
    blocked: &Blocked<'_>,
    general: &Explanation,
) -> Option<Explanation> {
    let hang = blocked.hang;
    let instance = &general.instance;
    let history = evidence.history;
    let commits = CommitIndex::new(history.commits.iter().filter(|commit| commit.at <= hang.at));
    let bad = history.bad_records().find(|bad| {
        let next = history.inputs().iter().position(|trace| {
            trace.partition == bad.partition
                && trace.records.first().is_some_and(|record| record.offset > bad.offset)
        });
        commits.first_past_offset(&bad.partition, bad.offset).is_none()
            && next.is_some_and(|next| hang.inputs.contains(&next))
    })?;
    evidence
        .has_only_bad_records(&[Class::Deploys])
        .then(|| Explanation::new(Cause::PoisonRecord, instance).with_bad_record(bad))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::PoisonRecord;
    use crate::diagnosis::causes::tests::{Example, stuck};
    use crate::fault::Action::{BrokerRestart, MalformedRecord};
    use crate::fixtures::copier;
    use crate::history::ExtraKind;

    pub const EXAMPLES: &[Example] = &[
        stuck(PoisonRecord, copier, |app| {
            app.fault(MalformedRecord).extra(ExtraKind::Bad).handle(0..2).hang()
        }),
        // The fault of an earlier round does not hide the cause.
        stuck(PoisonRecord, copier, |app| {
            app.fault(BrokerRestart).next_round();
            app.fault(MalformedRecord).extra(ExtraKind::Bad).handle(0..2).fetch(2..4).hang()
        }),
    ];
}
