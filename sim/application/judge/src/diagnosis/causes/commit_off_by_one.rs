//! The cause `commit-off-by-one`.

use super::{Definition, Hooks};
use crate::diagnosis::redelivery::Redelivery;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::Commit;

pub const DEFINITION: Definition = Definition {
    text: "the committed offset is that of the last processed record, so the next reader processes \
        it again",
    fix: "commit the offset of the last processed record plus one",
    seen: "The application commits the offset of the last processed record, instead of the next \
        one.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, redelivery: &Redelivery<'_>) -> Option<Explanation> {
    let Commit { by, offset, of, at, .. } = redelivery.commits(evidence.history).next_back()?;
    let is_explained =
        *offset == redelivery.record.offset && commits_last_offsets(evidence, by.process());
    let text = format!("{by} committed offset {offset} of {of}, which is that of the input itself");
    is_explained.then(|| Explanation::new(Cause::CommitOffByOne, by).with_fact(*at, text))
}

/// Returns whether a process ends exactly one record behind in each partition, without faults.
fn commits_last_offsets(evidence: &Evidence<'_>, process: &str) -> bool {
    let normal = &evidence.baseline.history;
    normal.logs.iter().filter(|(_, log)| log.end > 0).all(|(partition, log)| {
        let mut readers = normal.committed(partition).into_iter();
        readers.all(|reader| reader.process != process || reader.offset == log.end - 1)
    })
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::CommitOffByOne;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fault::Action::Kill;
    use crate::tests::production::last_offset_committer;

    pub const EXAMPLES: &[Example] = &[duplicated(CommitOffByOne, last_offset_committer, |app| {
        app.copy_all().commit(3).fault(Kill).start("app#2").handle(3..4)
    })];
}
