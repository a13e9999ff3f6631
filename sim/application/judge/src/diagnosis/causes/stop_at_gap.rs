//! The cause `stop-at-gap`.

use super::{Definition, Hooks};
use crate::diagnosis::stuck::{Blocked, RECENT_FETCH};
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::fault::Action;
use crate::history::{ExtraKind, Hang, Record};
use crate::instance::Instance;

pub const DEFINITION: Definition = Definition {
    text: "the consumer does not get past a gap in the offsets, which transactions and compaction \
        leave",
    fix: "do not expect consecutive offsets; after each batch, continue past its last offset, even \
        if it had no record for the application",
    seen: "The consumer does not get past a gap in the offsets, as transactions and compaction \
        leave them.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// So many deliveries of a finished input during a hang show a loop.
const MIN_REWINDS: usize = 3;

/// Explains a hang whose first waiting record follows a gap in the offsets.
pub fn find(
    evidence: &Evidence<'_>,
    blocked: &Blocked<'_>,
    general: &Explanation,
) -> Option<Explanation> {
    let Blocked { hang, record, .. } = *blocked;
    let instance = &general.instance;
    let partition = &record.partition;
    let inputs = (0..evidence.history.inputs().len())
        .filter(|input| !evidence.history.is_aborted(*input))
        .flat_map(|input| &evidence.history.inputs()[input].records);
    let copies = evidence.history.extra_records.iter().filter(|extra| {
        extra.partition == *partition && !matches!(extra.kind, ExtraKind::Aborted(_))
    });
    let earlier: Vec<i64> = inputs
        .filter(|other| other.partition == *partition)
        .map(|other| other.offset)
        .chain(copies.map(|copy| copy.offset))
        .filter(|offset| *offset < record.offset)
        .collect();
    let start = earlier.iter().max().map_or(0, |last| last + 1);
    let is_repeating_fetch = hang.clients.get(instance).is_some_and(|client| {
        client
            .positions
            .get(partition)
            .is_some_and(|offset| (start..record.offset).contains(offset))
            && client
                .last_fetches
                .get(partition)
                .is_some_and(|at| hang.at.since(*at) < RECENT_FETCH)
    });
    // An application that has passed other gaps may stop at this one by chance.
    let is_first_gap = usize::try_from(start) == Ok(earlier.len());
    let has_only_gaps = evidence.actions().all(|action| {
        matches!(
            action,
            Action::CommittedTransactions | Action::AbortedTransactions | Action::CompactedInput
        )
    });
    let has_gaps = evidence.actions().next().is_some() && start < record.offset;
    let rewinds = count_rewinds(evidence, hang, record, instance);
    let is_rewinding = rewinds >= MIN_REWINDS;
    let repeats = if is_rewinding {
        format!("; {instance} went back and fetched earlier records {rewinds} times")
    } else {
        String::new()
    };
    let text = format!(
        "{partition} has no readable record at offset {start}; the next is at offset {}\
         {repeats}",
        record.offset
    );
    let has_no_other_reason = has_only_gaps && (is_first_gap || is_rewinding);
    (has_gaps && (is_repeating_fetch || has_no_other_reason))
        .then(|| Explanation::new(Cause::StopAtGap, instance).with_fact(record.at, text))
}

/// Returns how often an instance fetched the input before a waiting record during a hang.
fn count_rewinds(
    evidence: &Evidence<'_>,
    hang: &Hang,
    waiting: &Record,
    instance: &Instance,
) -> usize {
    let previous = evidence.history.inputs().iter().rfind(|trace| {
        trace.partition == waiting.partition
            && trace.records.first().is_some_and(|record| record.offset < waiting.offset)
    });
    let fetches = previous.into_iter().flat_map(|trace| &trace.fetches);
    fetches
        .filter(|fetch| fetch.by == *instance && (hang.since..hang.at).contains(&fetch.at))
        .count()
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::StopAtGap;
    use crate::diagnosis::causes::tests::{Example, stuck};
    use crate::fault::Action;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[
        stuck(StopAtGap, copier, |app| app.hang_with_rewinds(3)),
        stuck(StopAtGap, copier, |app| {
            app.fault(Action::CommittedTransactions).gap().handle(0..2).hang()
        }),
    ];
}
