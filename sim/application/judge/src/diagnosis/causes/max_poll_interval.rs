//! The cause `max-poll-interval`.

use seedlog::message::Api;
use seedlog::time::Instant;

use super::{Definition, Hooks};
use crate::diagnosis::redelivery::Redelivery;
use crate::diagnosis::stuck::Blocked;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::{EventKind, Fetch, describe_duration};

pub const DEFINITION: Definition = Definition {
    text: "the work between two polls takes longer than max.poll.interval.ms, so the consumer \
        leaves its group before it commits",
    fix: "take fewer records in each poll (max.poll.records), raise max.poll.interval.ms, or pause \
        the partitions and keep polling during the work",
    seen: "A running instance left its group after working for longer than \
        `max.poll.interval.ms`.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_redelivery(evidence: &Evidence<'_>, redelivery: &Redelivery<'_>) -> Option<Explanation> {
    explain_slow_poll(evidence, redelivery.first, redelivery.second.at)
}

pub fn of_hang(evidence: &Evidence<'_>, blocked: &Blocked<'_>) -> Option<Explanation> {
    blocked
        .trace
        .fetches
        .iter()
        .find_map(|fetch| explain_slow_poll(evidence, fetch, blocked.hang.at))
}

/// Explains an uncommitted input whose instance left its group by itself, when it had had the
/// input for `max.poll.interval.ms`.
fn explain_slow_poll(
    evidence: &Evidence<'_>,
    fetch: &Fetch,
    until: Instant,
) -> Option<Explanation> {
    let by = &fetch.by;
    let interval = evidence.history.clients.get(by)?.max_poll_interval?;
    let mut events = evidence.history.events_of(by, fetch.at).filter(|event| event.at <= until);
    let left = events.find(|event| {
        matches!(
            event.kind,
            EventKind::Left | EventKind::Joined | EventKind::Restarted | EventKind::Unresponsive(_)
        )
    })?;
    let elapsed = left.at.since(fetch.at);
    // A client that closes also leaves, but does not go on.
    let has_continued = evidence.stopped(by).is_none_or(|at| at > until)
        || events.any(|event| {
            matches!(event.kind, EventKind::Joined | EventKind::Error(Api::OffsetCommit, _))
        });
    let has_left_late = left.kind == EventKind::Left && elapsed >= interval - interval / 20;
    let is_closing = !has_continued || evidence.terminated(by).is_some_and(|at| at <= left.at);
    let is_explained = has_left_late && !is_closing && evidence.is_orderly_during(fetch.at..until);
    let text = format!(
        "{by} left its group {} after the fetch; its max.poll.interval.ms is {}",
        describe_duration(elapsed),
        interval.as_millis()
    );
    is_explained.then(|| Explanation::new(Cause::MaxPollInterval, by).with_fact(left.at, text))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{MaxPollInterval, Unknown};
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fault::Action::Backlog;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[
        duplicated(MaxPollInterval, copier, |app| {
            app.fault(Backlog).copy_all().leave_after(300_000).handle(0..4)
        }),
        duplicated(Unknown, copier, |app| {
            app.fault(Backlog).copy_all().leave_after(9_000).handle(0..4)
        }),
    ];
}
