//! The cause `skipped`.

use super::{Definition, Hooks};
use crate::diagnosis::fix::earliest_offset;
use crate::diagnosis::loss::{LateStart, Loss};
use crate::diagnosis::software::product;
use crate::diagnosis::{Cause, Culprit, Detail, Evidence, Explanation};
use crate::history::{Commit, Record};
use crate::tokens::token;

pub const DEFINITION: Definition = Definition {
    text: "the group moved past records that it never fetched",
    fix: "commit only the offset after the last processed record",
    seen: "An instance committed past a record that it had not fetched. Or it had no committed \
        offset, and began after the record.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

const POSITION_JUMP: &str = "move the fetch position only past records that were received, also \
    if a response has none for a partition; never seek to the end";

pub fn of_reset(evidence: &Evidence<'_>, start: &LateStart<'_>) -> Option<Explanation> {
    let found = Explanation::new(Cause::Skipped, &start.commit.by);
    let process = found.instance.process();
    let setting = earliest_offset(
        evidence.software_of(&found),
        product(process, evidence.history.signatures.get(process)),
    );
    let text = format!(
        "start at the beginning of a partition that has no committed offset, with {setting}"
    );
    (start.is_reset && !start.has_offset)
        .then(|| found.with_detail(Detail::fix(text, Culprit::Settings)))
}

pub fn of_jump(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    let record = evidence.passed_record(loss)?;
    let is_jump = loss.fetches.is_empty() && evidence.late_start(loss).is_none();
    is_jump.then(|| explain_skip(evidence, loss, record))
}

/// Explains a commit past a record that no instance has fetched.
fn explain_skip(evidence: &Evidence<'_>, loss: &Loss<'_>, skipped: &Record) -> Explanation {
    let Commit { by, of, .. } = loss.commit;
    let explanation = Explanation::new(Cause::Skipped, by);
    for trace in &evidence.history.inputs()[loss.input..] {
        let mut records = trace.records.iter().filter(|record| record.partition == *of);
        let mut fetches = trace.fetches.iter().filter(|fetch| fetch.topic == of.topic);
        if let Some(record) = records.find(|record| record.offset > skipped.offset)
            && let Some(fetch) = fetches.find(|fetch| fetch.by == *by && fetch.at <= loss.commit.at)
        {
            let text = format!(
                "{by} went on at offset {} of {of}, without fetching input {} at offset {}",
                record.offset,
                token(loss.input),
                skipped.offset
            );
            return explanation.with_fact(fetch.at, text).with_advice(POSITION_JUMP);
        }
    }
    explanation
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::Skipped;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[lost(Skipped, copier, |app| app.handle(2..4))];
}
