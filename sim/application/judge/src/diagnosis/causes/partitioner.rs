//! The cause `partitioner`.

use super::{Definition, Hooks};
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::verdict::Problem;

pub const DEFINITION: Definition = Definition {
    text: "records with the same key go to several partitions, so they have no order",
    fix: "choose the partition from the bytes of the key alone, with the same partitioner in every \
        producer",
    seen: "Outputs with one key are in several partitions.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, problem: &Problem) -> Option<Explanation> {
    evidence.split_key(problem)?;
    let batch = evidence.written_batch(problem.input, problem.destination.topic()?)?;
    Some(Explanation::new(Cause::Partitioner, &batch.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::Partitioner;
    use crate::diagnosis::causes::tests::{Example, reordered};
    use crate::fixtures::{Builder, copier};

    pub const EXAMPLES: &[Example] = &[reordered(Partitioner, copier, Builder::split_key)];
}
