//! The cause `sequence-reused`.

use seedlog::error::ErrorCode;

use super::{Definition, Hooks};
use crate::diagnosis::duplicate::Copies;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::Batch;

pub const DEFINITION: Definition = Definition {
    text: "the client used one sequence number for different records, and the broker discarded the \
        later ones as duplicates",
    fix: "wait for each send before the next one to the same partition, or use another client",
    seen: "The client sent different records with the same sequence number.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// The broker discarded a batch because an earlier one had its sequence number.
pub fn of_discarded(evidence: &Evidence<'_>, batch: &Batch) -> Option<Explanation> {
    let mut others = same_sequence(evidence, batch);
    let is_taken = others.any(|other| other.at < batch.at && other.result == Some(ErrorCode::None));
    (is_taken && evidence.is_discarded(batch))
        .then(|| Explanation::new(Cause::SequenceReused, &batch.by))
}

pub fn of_acknowledged(evidence: &Evidence<'_>, batch: &Batch) -> Option<Explanation> {
    batch.acknowledged()?;
    same_sequence(evidence, batch)
        .next()
        .map(|_| Explanation::new(Cause::SequenceReused, &batch.by))
}

pub fn of_resend(evidence: &Evidence<'_>, copies: &Copies<'_>) -> Option<Explanation> {
    same_sequence(evidence, copies.first)
        .next()
        .map(|_| Explanation::new(Cause::SequenceReused, &copies.last.by))
}

/// Returns the batches with the partition and the sequence number of a batch, and other
/// records.
fn same_sequence<'a>(evidence: &Evidence<'a>, batch: &'a Batch) -> impl Iterator<Item = &'a Batch> {
    evidence.history.batches.iter().filter(|other| {
        batch.sequence.is_some()
            && (other.sequence, &other.to) == (batch.sequence, &batch.to)
            && other.content != batch.content
    })
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::SequenceReused;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fixtures::Sent::{Discarded, Unacknowledged};
    use crate::fixtures::copier;
    use crate::tests::diagnosis::from_sequence;

    pub const EXAMPLES: &[Example] = &[lost(SequenceReused, copier, |app| {
        from_sequence(app, 0).fetch(0..4).send(0..2, Unacknowledged);
        from_sequence(app, 0).send(2..4, Discarded).commit(4)
    })];
}
