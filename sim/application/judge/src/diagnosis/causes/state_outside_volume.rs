//! The cause `state-outside-volume`.

use super::{Definition, Hooks};
use crate::history::Event;
use crate::trial::StoppedContainer;

pub const DEFINITION: Definition = Definition {
    text: "the application keeps state in files that a restart of its container discards",
    fix: "keep those files in a volume that outlasts the container, or in a database; if \
        production mounts such a volume, pass --volume NAME:PATH",
    seen: "A stopped instance had files other than logs in its writable layer. With that layer \
        kept for its replacement, the same faults did no harm.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

const MAX_FILES: usize = 3;

/// Describes an event that suggests this cause. Only reruns can confirm it.
pub fn suggested_by(container: &StoppedContainer, event: &Event) -> Option<String> {
    let instance = &event.instance;
    let files = &container.discarded_files;
    let shown = files[..files.len().min(MAX_FILES)].join(", ");
    let more = if files.len() > MAX_FILES { " and other files" } else { "" };
    (event.is_stop() && !files.is_empty()).then(|| {
        format!(
            "{shown}{more} ended with the writable layer of {instance}; with that layer kept, the \
             reruns passed"
        )
    })
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{CommitBeforeAck, StateOutsideVolume};
    use crate::diagnosis::causes::tests::{Example, in_container};

    pub const EXAMPLES: &[Example] = &[
        Example::Other(StateOutsideVolume, || {
            in_container(StateOutsideVolume, |container| {
                container.discarded_files.push("/spool".into())
            })
        }),
        Example::Other(CommitBeforeAck, || in_container(StateOutsideVolume, |_| {})),
    ];
}
