//! The cause `new-partition`.

use super::{Definition, Hooks};
use crate::diagnosis::stuck::Blocked;
use crate::diagnosis::{Cause, Explanation};
use crate::history::History;

pub const DEFINITION: Definition = Definition {
    text: "no instance reads a partition that was added to the topic",
    fix: "subscribe to the topic, or refresh its partitions regularly, and read a new partition \
        from its beginning",
    seen: "No instance read from an added partition.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(
    history: &History,
    blocked: &Blocked<'_>,
    general: &Explanation,
) -> Option<Explanation> {
    let hang = blocked.hang;
    let is_only_added = hang
        .inputs
        .iter()
        .all(|input| history.added_partitions.contains_key(&history.inputs()[*input].partition));
    let is_unread =
        hang.clients.values().all(|client| !client.positions.contains_key(&hang.partition));
    (is_only_added && is_unread).then(|| Explanation::new(Cause::NewPartition, &general.instance))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::NewPartition;
    use crate::diagnosis::causes::tests::{Example, stuck};
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[stuck(NewPartition, copier, |app| {
        let partition = app.input_partition();
        let at = app.history.active;
        app.history.observed.added_partitions.insert(partition, at);
        app.hang()
    })];
}
