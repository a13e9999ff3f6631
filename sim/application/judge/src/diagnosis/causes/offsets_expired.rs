//! The cause `offsets-expired`.

use seedlog::time::Instant;

use super::{Definition, Hooks};
use crate::diagnosis::loss::LateStart;
use crate::diagnosis::redelivery::Rewind;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::fault::Action;
use crate::history::{Commit, Fetch};

pub const DEFINITION: Definition = Definition {
    text: "the group's offsets expired, and the consumer did not resume where it had stopped",
    fix: "set offsets.retention.minutes above the longest downtime; use \
        auto.offset.reset=earliest, and make repeated records harmless",
    seen: "Records were skipped or repeated after the group's offsets had expired.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_start(start: &LateStart<'_>) -> Option<Explanation> {
    let Commit { by, of, .. } = start.commit;
    let text = format!("{by} began to read {of} at offset {}", start.offset);
    (start.has_expired && start.is_reset)
        .then(|| Explanation::new(Cause::OffsetsExpired, by).with_fact(start.at, text))
}

pub fn of_rewind(evidence: &Evidence<'_>, rewind: &Rewind<'_>) -> Option<Explanation> {
    let Fetch { by, at, .. } = rewind.fetch;
    evidence
        .has_fired(Action::ExpireOffsets, Instant::ZERO..*at)
        .then(|| Explanation::new(Cause::OffsetsExpired, by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::OffsetsExpired;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fault::Action;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[duplicated(OffsetsExpired, copier, |app| {
        app.handle(0..4).fault(Action::ExpireOffsets).take_over()
    })];
}
