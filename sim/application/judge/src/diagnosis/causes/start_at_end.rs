//! The cause `start-at-end`.

use super::{Definition, Hooks};
use crate::diagnosis::producer::NextReader;
use crate::diagnosis::{Cause, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "the consumer has no committed offsets, and a new instance starts at the end of the \
        topic",
    fix: "use a consumer group with a fixed name, and commit each offset after its output is \
        acknowledged",
    seen: "A new instance began at the end of the partition.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(reader: &NextReader<'_>) -> Option<Explanation> {
    reader.start.is_at_end.then(|| Explanation::new(Cause::StartAtEnd, reader.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::StartAtEnd;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fixtures::Sent::Written;
    use crate::fixtures::producer;
    use crate::history::Start;

    pub const EXAMPLES: &[Example] = &[lost(StartAtEnd, producer, |app| {
        let partition = app.history.inputs()[0].partition.clone();
        let at = app.history.active;
        app.client().starts.insert(partition, Start { at, offset: 2, is_at_end: true });
        app.fetch(2..4).send(2..4, Written).restart()
    })];
}
