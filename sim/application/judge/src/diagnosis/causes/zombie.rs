//! The cause `zombie`.

use seedlog::time::Instant;
use seedlog_catalog::stores::StoreKind;

use super::{Definition, Hooks};
use crate::diagnosis::check::Refetch;
use crate::diagnosis::dependency::RepeatedCall;
use crate::diagnosis::duplicate::Copies;
use crate::diagnosis::order::Reordering;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::{Batch, Fetch};

pub const DEFINITION: Definition = Definition {
    text: "an instance keeps writing after it has lost its partitions",
    fix: "check and write in one atomic step of the sink, such as with a unique key; for Kafka \
        output, use a transaction",
    seen: "An instance wrote after another had taken over its partition. This can also reorder \
        records.",
    hooks: Hooks { fix_in_store: Some(fix_in_store), ..Hooks::NONE },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

const WRITE_AFTER_REVOCATION: &str = "when partitions are revoked, finish or discard their \
    fetched records, and flush the producer before the rebalance goes on; or use a transaction";

pub fn of_records(evidence: &Evidence<'_>, copies: &Copies<'_>) -> Option<Explanation> {
    let Copies { first, last, .. } = copies;
    (first.by != last.by && evidence.resumed(&last.by)? <= last.at)
        .then(|| Explanation::new(Cause::Zombie, &last.by))
}

/// An instance did the work after another had, although its check came before that.
pub fn of_call(evidence: &Evidence<'_>, repeated: &RepeatedCall<'_>) -> Option<Explanation> {
    let last = repeated.last;
    let calls = || {
        evidence.history.calls_of(repeated.input).filter(|call| !evidence.locks.is_used_by(call))
    };
    let check = calls().rfind(|call| call.by == last.by && call.is_read())?;
    let mut others = calls().filter(|call| call.by != last.by && call.has_effect());
    others
        .any(|call| call.committed > check.executed)
        .then(|| Explanation::at_call(Cause::Zombie, last))
}

/// An instance received the input only when it was already paused, so it wrote the row afterward.
pub fn of_sink(evidence: &Evidence<'_>, deliveries: &[&Fetch]) -> Option<Explanation> {
    let fetch = deliveries.iter().find(|fetch| {
        let mut faults = evidence.faults(Some(&fetch.by));
        faults.any(|(at, fault)| fault.action.is_pause() && at <= fetch.at)
    })?;
    Some(Explanation::new(Cause::Zombie, &fetch.by))
}

/// The check passed while an instance was paused, and failed once it had continued.
pub fn of_check(evidence: &Evidence<'_>, refetch: &Refetch<'_>) -> Option<Explanation> {
    [refetch.first, refetch.second].into_iter().find_map(|Fetch { by, .. }| {
        let check = evidence.checks(Instant::ZERO, evidence.resumed(by)?).last()?;
        let was_paused = evidence.faults(Some(by)).any(|(at, _)| at <= check.started);
        (was_paused && check.failure.is_none()).then(|| Explanation::new(Cause::Zombie, by))
    })
}

pub fn of_order(evidence: &Evidence<'_>, order: &Reordering<'_>) -> Option<Explanation> {
    let Reordering { input, overtaker, late, early, .. } = *order;
    if is_handover(evidence, input, late, overtaker, early) {
        return Some(Explanation::new(Cause::Zombie, &late.by).with_advice(WRITE_AFTER_REVOCATION));
    }
    let was_paused = evidence.resumed(&late.by).or(evidence.resumed(&early.by)).is_some();
    (late.by != early.by && was_paused).then(|| Explanation::new(Cause::Zombie, &late.by))
}

/// Returns whether a deploy moved the partition from the writer of `late` to that of `early`.
fn is_handover(
    evidence: &Evidence<'_>,
    input: usize,
    late: &Batch,
    overtaker: usize,
    early: &Batch,
) -> bool {
    let Some(old) = fetch_for(evidence, input, late) else { return false };
    let Some(new) = fetch_for(evidence, overtaker, early) else { return false };
    let is_successor = old.by != new.by && old.by.process() == new.by.process() && old.at < new.at;
    let has_rebalanced = evidence.rebalances(old.by.process()).range(..=new.at).next().is_some();
    is_successor && has_rebalanced && evidence.is_orderly_during(old.at..late.at.max(early.at))
}

fn fetch_for<'a>(evidence: &Evidence<'a>, input: usize, batch: &Batch) -> Option<&'a Fetch> {
    let mut fetches = evidence.history.inputs()[input].fetches.iter();
    fetches.rfind(|fetch| fetch.by == batch.by && fetch.at <= batch.at)
}

fn fix_in_store(store: &StoreKind) -> String {
    let insert_once = store.idioms.insert_once;
    format!("check and write in one atomic step, with {insert_once}")
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::Zombie;
    use crate::diagnosis::causes::tests::{Example, duplicated, failed_check};
    use crate::event::EventKind;
    use crate::fault::Action::Pause;
    use crate::fixtures::Sent::Written;
    use crate::fixtures::{adder, copier};

    pub const EXAMPLES: &[Example] = &[
        duplicated(Zombie, copier, |app| {
            app.fetch(0..4).fault(Pause).start("app#2").handle(0..4);
            app.by("app#1").event(EventKind::Resumed).send(0..4, Written)
        }),
        failed_check(Zombie, adder, |app| {
            app.fetch(0..4).fault(Pause).start("app#2").fetch(0..4).check(true);
            app.by("app#1").event(EventKind::Resumed)
        }),
    ];
}
