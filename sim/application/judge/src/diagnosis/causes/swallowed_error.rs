//! The cause `swallowed-error`.

use super::{Definition, Hooks};
use crate::call::Call;
use crate::content::Change;
use crate::diagnosis::dependency::{FailedCall, Unwritten};
use crate::diagnosis::fix::{FixContext, NEXT_COMMIT};
use crate::diagnosis::loss::Loss;
use crate::diagnosis::store_error::{DUPLICATE_IN_BATCH, has_duplicate_in_batch};
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::{Commit, EventKind, History, Name};

pub const DEFINITION: Definition = Definition {
    text: "a call to a database or an API failed, and the application went on without repeating \
        it",
    fix: "after a failed call, retry without a limit, or stop without committing the offset or \
        confirming the request",
    seen: "A call to a database or an API failed and was not repeated. The instance still \
        committed the offset, or responded with success.",
    hooks: Hooks { refine_fix: Some(refine_fix), ..Hooks::NONE },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

const SUCCESS_RESPONSE: &str = "after a failed call, repeat it or respond with an error";

pub fn before_response(unwritten: &Unwritten<'_>) -> Option<Explanation> {
    let is_explained = unwritten.done.commit.is_none() && unwritten.is_skipped;
    is_explained.then(|| {
        Explanation::new(Cause::SwallowedError, unwritten.done.by).with_advice(SUCCESS_RESPONSE)
    })
}

pub fn of_failed_call(evidence: &Evidence<'_>, call: &FailedCall<'_>) -> Option<Explanation> {
    call.explain_if_ignored(evidence, Cause::SwallowedError)
}

pub fn of_call_timeout(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    evidence.calls_timed_out(loss).map(|_| Explanation::new(Cause::SwallowedError, &loss.commit.by))
}

pub fn of_failed_connection(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    let by = &loss.commit.by;
    let fetched = evidence.unreachable_since(loss)?;
    evidence.has_ignored_failure(by, fetched).then(|| Explanation::new(Cause::SwallowedError, by))
}

pub fn of_write(evidence: &Evidence<'_>, write: &Call) -> Option<Explanation> {
    (write.failure.is_some() && !evidence.was_interrupted(&write.by))
        .then(|| Explanation::new(Cause::SwallowedError, &write.by))
}

pub fn of_duplicate_key(history: &History, call: &Call) -> Option<Explanation> {
    has_duplicate_in_batch(history, call)
        .then(|| Explanation::at_call(Cause::SwallowedError, call).with_advice(DUPLICATE_IN_BATCH))
}

pub fn of_idle_connection(
    evidence: &Evidence<'_>,
    unwritten: &Unwritten<'_>,
) -> Option<Explanation> {
    let commit = unwritten.done.commit.filter(|_| unwritten.failed.is_none())?;
    let name = closed_while_idle(evidence, unwritten.input, commit)?;
    let advice = format!(
        "repeat a call that fails because {name} has closed an idle connection, or let the pool \
         check each connection before it is used"
    );
    (!evidence.was_interrupted(&commit.by))
        .then(|| Explanation::new(Cause::SwallowedError, &commit.by).with_advice(advice))
}

/// Names the dependency that got no call for an input, right after it had closed an idle
/// connection. A call on a closed connection never reaches the proxy.
fn closed_while_idle(evidence: &Evidence<'_>, input: usize, commit: &Commit) -> Option<Name> {
    let history = evidence.history;
    let faults = evidence.faults(None).map(|(at, _)| at);
    let last_fault = faults.filter(|at| *at <= commit.at).max()?;
    history.events_of(&commit.by, last_fault).find_map(|event| {
        let EventKind::IdleClosed(name) = &event.kind else { return None };
        let is_to_it = |call: &Call| call.operation.dependency == *name;
        let is_explained = event.at <= history.inputs()[input].written
            && evidence.baseline_calls(input).next().is_some_and(is_to_it)
            && !history.calls_of(input).any(is_to_it);
        is_explained.then(|| name.clone())
    })
}

fn refine_fix(context: &FixContext<'_>, fix: &mut String) {
    if context.may_advise_on_commits {
        *fix = format!(
            "after a failed call, retry without a limit, seek back to the record, or stop without \
             committing; {NEXT_COMMIT}"
        );
    }
}

/// Explains an output with another value by a call for its input that has never succeeded.
pub fn of_change(history: &History, change: &Change) -> Option<Explanation> {
    let input = change.input?;
    let calls = || history.calls_of(input);
    let has_succeeded = |call: &Call| {
        calls().any(|other| other.operation == call.operation && other.failure.is_none())
    };
    let failed = calls().rfind(|call| call.at <= change.at && !has_succeeded(call))?;
    let advice =
        "do not continue with a default value: repeat the call, or stop without committing";
    Some(Explanation::at_call(Cause::SwallowedError, failed).with_advice(advice))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::SwallowedError;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::Kill;
    use crate::fixtures::baseline_of;
    use crate::tests::calls::{caller, charger, fail_to_connect, failed, reconnect};
    use crate::tests::diagnosis::{fail_first_call, rejected, worker_pool};
    use crate::tests::stores::{PAY, payer, rolled_back};

    pub const EXAMPLES: &[Example] = &[
        lost(SwallowedError, worker_pool, fail_first_call),
        lost(SwallowedError, charger, |app| fail_first_call(app).fault(Kill)),
        // The first statement always fails, so its fallback is not a retry.
        lost(
            SwallowedError,
            || {
                baseline_of(|app, inputs| {
                    app.fetch(inputs.clone()).call("POST /charges", inputs.clone(), rejected);
                    app.ok("POST /charges", inputs.clone()).commit(inputs.end);
                })
            },
            |app| {
                app.fetch(0..4).call("POST /charges", 0..4, rejected);
                app.call("POST /charges", 0..4, failed).commit(4)
            },
        ),
        // The second child row is not a retry of the first.
        lost(
            SwallowedError,
            || caller(&["INSERT items", "INSERT items"]),
            |app| {
                app.fetch(0..4)
                    .call("INSERT items", 0..4, rejected)
                    .ok("INSERT items", 0..4)
                    .commit(4)
            },
        ),
        lost(SwallowedError, charger, |app| {
            app.fetch(0..4).call("POST /charges", 0..4, failed).commit(4)
        }),
        lost(SwallowedError, charger, |app| reconnect(app, 3).commit(4)),
        lost(SwallowedError, charger, |app| fail_to_connect(app.fetch(0..4), 3).commit(4)),
        lost(SwallowedError, charger, |app| {
            app.fetch(0..4).commit(4).call("POST /charges", 0..4, failed)
        }),
        lost(SwallowedError, payer, |app| {
            app.fetch(0..4).call(PAY, 0..2, rolled_back).ok(PAY, 2..4).commit(4)
        }),
    ];
}
