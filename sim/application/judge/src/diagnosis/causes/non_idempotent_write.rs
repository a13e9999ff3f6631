//! The cause `non-idempotent-write`.

use seedlog_catalog::stores::StoreKind;

use super::{Definition, Hooks};
use crate::call::ErrorKind;
use crate::diagnosis::check::Refetch;
use crate::diagnosis::dependency::{RepeatedCall, RepeatedRequests};
use crate::diagnosis::fix::FixContext;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::{Destination, Fetch, History};
use crate::verdict::excess;

pub const DEFINITION: Definition = Definition {
    text: "records are processed again after a failure, and the write to the sink is not \
        idempotent",
    fix: "use a unique key or an upsert, or store the offset in the same database transaction",
    seen: "An input was fetched twice, and reached a database or another sink twice.",
    hooks: Hooks { refine_fix: Some(refine_fix), fix_in_store: Some(fix_in_store), ..Hooks::NONE },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

const REPEATED_ITEM: &str = "derive the ID and the content of each item from its input, and use no \
    script; if a repeated item is harmless, set effect = \"idempotent\" in its [[test.route]]";
const SEVERAL_RECORDS: &str = "store the ID of each input under a unique key, in the same \
    transaction as the write, and skip the write for a known ID; the offset cannot serve as that \
    ID, because a topic has the input twice";

pub fn of_call(repeated: &RepeatedCall<'_>) -> Option<Explanation> {
    Some(Explanation::at_call(Cause::NonIdempotentWrite, repeated.last))
}

pub fn of_bulk_item(requests: &RepeatedRequests<'_>) -> Option<Explanation> {
    requests.last.is_bulk_item.then(|| {
        Explanation::new(Cause::NonIdempotentWrite, &requests.last.by).with_advice(REPEATED_ITEM)
    })
}

pub fn of_sink(deliveries: &[&Fetch]) -> Option<Explanation> {
    Some(Explanation::new(Cause::NonIdempotentWrite, &deliveries.last()?.by))
}

/// Explains too many writes without a token by any retry or redelivery.
pub fn of_any_input(history: &History) -> Option<Explanation> {
    let retried = history.calls().iter().find(|call| call.has_effect() && call.failure.is_some());
    let refetch = history.inputs().iter().find_map(|trace| trace.fetches.get(1));
    let by = retried.map(|call| &call.by).or(refetch.map(|fetch| &fetch.by))?;
    Some(Explanation::new(Cause::NonIdempotentWrite, by))
}

/// The check passed after the first instance had stopped, until its inputs were repeated.
pub fn of_check(evidence: &Evidence<'_>, refetch: &Refetch<'_>) -> Option<Explanation> {
    let stopped = evidence.stopped(&refetch.first.by)?;
    let was_intact =
        evidence.checks(stopped, refetch.second.at).any(|check| check.failure.is_none());
    was_intact.then(|| Explanation::new(Cause::NonIdempotentWrite, &refetch.second.by))
}

fn refine_fix(context: &FixContext<'_>, fix: &mut String) {
    let evidence = &context.evidence;
    if !context.has_detail
        && context.input.is_some_and(|input| is_read_from_several_records(evidence, input))
    {
        *fix = SEVERAL_RECORDS.into();
    }
    let mut failures = evidence.history.calls().iter().flat_map(|call| &call.failure);
    if failures.any(|failure| failure.error.kind() == Some(ErrorKind::UnknownCommit)) {
        *fix += "; a write whose result is unknown may have taken effect";
    } else if evidence.faults(None).any(|(_, fault)| fault.is_long()) {
        *fix += "; if the application already remembers IDs, keep them for longer";
    }
}

fn is_read_from_several_records(evidence: &Evidence<'_>, input: usize) -> bool {
    let excess = excess(evidence.baseline, evidence.history, input);
    let mut topics = excess.iter().filter_map(Destination::topic);
    topics.any(|topic| evidence.history.is_read(topic))
}

fn fix_in_store(store: &StoreKind) -> String {
    let insert_once = store.idioms.insert_once;
    let atomic_writes = store.idioms.atomic_writes;
    format!(
        "write each input only once, with {insert_once}; or store its ID or offset together with \
         the write, in {atomic_writes}"
    )
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{NonIdempotentWrite, Unknown};
    use crate::diagnosis::causes::tests::{Example, duplicated, failed_check};
    use crate::fault::Action::Kill;
    use crate::fixtures::{adder, inserter};
    use crate::tests::calls::inbox;
    use crate::tests::stores::{LOCK, PAY, cache, claim, locker, payer};

    pub const EXAMPLES: &[Example] = &[
        duplicated(NonIdempotentWrite, inserter, |app| {
            app.fetch(0..4).insert(0..4).fault(Kill).start("app#2").fetch(0..4).insert(0..4)
        }),
        failed_check(NonIdempotentWrite, adder, |app| {
            app.fetch(0..4).fault(Kill).check(true).start("app#2").fetch(0..4)
        }),
        // The check does not say whether too much or too little was added.
        failed_check(Unknown, adder, |app| app.fetch(0..4).fault(Kill).start("app#2").fetch(0..4)),
        duplicated(NonIdempotentWrite, inbox, |app| {
            app.fetch(0..4).ok("INSERT payments", 0..4).kill().ok("INSERT payments", 0..4)
        }),
        // The marker was removed in another way, or is never checked.
        duplicated(NonIdempotentWrite, payer, |app| app.pay_twice(claim, 10_000)),
        duplicated(NonIdempotentWrite, payer, |app| app.pay_twice(cache, 45_000)),
        // The holder of the lock was no longer working.
        duplicated(NonIdempotentWrite, locker, |app| {
            app.fetch(0..4).call(LOCK, 0..1, claim).ok(PAY, 0..1);
            app.kill().wait(45_000).pay_with_lock(0..4)
        }),
    ];
}
