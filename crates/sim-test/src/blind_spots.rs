//! Finds what a verdict cannot see of an application. Any such thing keeps a test from holding.

use std::collections::BTreeSet;

use crate::baseline::Baseline;
use crate::call::{Access, Call, Protocol};
use crate::claim::{Claim, Kind, highest_bound};
use crate::history::{Destination, History};
use crate::verdict::{is_unordered, missing};

/// Returns why the claims cannot be judged in full for this application.
pub fn blind_spots(baseline: &Baseline, claims: &[Claim]) -> Vec<String> {
    let mut all = Vec::from_iter(unjudged_order(baseline, claims));
    if Kind::Changed.bound(claims).is_some() {
        let reasons = baseline.content.blind_spots().into_iter();
        all.extend(reasons.map(|reason| format!("the claim changed cannot be judged: {reason}")));
    } else if !baseline.judged.contains(&Destination::Sink) {
        for destination in baseline.judged.iter().filter(|it| baseline.is_opaque(it)) {
            all.push(format!(
                "no record in {destination} contains the token of an input, so that output cannot \
                 be judged; for counts and totals, pass --claim changed=0; otherwise decode it \
                 with --schema {destination}=FILE or --check"
            ));
        }
    }
    all.extend(service_without_tokens(baseline));
    all.extend(reused_idempotency_key(baseline));
    let (bound, count) = (highest_bound(claims), baseline.count());
    if !baseline.can_repeat && bound.saturating_mul(4) >= count && bound > 0 {
        all.push(format!(
            "too few of the {count} inputs follow a fault to exceed a bound of {bound}; raise \
             --count"
        ));
    }
    all
}

/// Returns a reason if an HTTP call has no effect without faults, which would look like a filter.
fn reused_idempotency_key(baseline: &Baseline) -> Option<String> {
    let route = (0..baseline.count()).find_map(|input| {
        let calls = baseline.history.calls_of(input);
        let ignored =
            calls.filter(|it| it.operation.protocol == Protocol::Http && it.rows == Some(0));
        let mut routes = ignored.map(|call| Destination::Route(call.operation.clone()));
        routes.find(|route| !baseline.expected(input).contains_key(route))
    })?;
    Some(format!(
        "without faults, calls to {route} for different inputs have the same idempotency key, so \
         the later ones have no effect; derive the key from the field with the token"
    ))
}

/// Returns why the claim `reordered` cannot be judged, if it is made.
pub fn unjudged_order(baseline: &Baseline, claims: &[Claim]) -> Option<String> {
    Kind::Reordered.bound(claims)?;
    let mut topics = Vec::new();
    for destination in baseline.judged.iter().filter(|it| baseline.total(it) > 0) {
        if let Destination::Topic(topic) = destination {
            topics.push(topic);
        }
    }
    let keys: BTreeSet<_> = baseline.history.inputs.iter().map(|trace| &trace.key).collect();
    let reason = if topics.is_empty() {
        "no output topic has tokens, and any other output has no order".to_owned()
    } else if keys.iter().all(|key| key.is_none()) {
        "the inputs have no key, so they have no order; set --key".to_owned()
    } else {
        let topic = topics.into_iter().find(|topic| is_unordered(baseline, topic))?;
        format!(
            "the records in {topic} have no key and go to several partitions, so they have no \
             order even without faults; send each with the key of its input"
        )
    };
    Some(format!("the claim reordered cannot be judged: {reason}"))
}

/// Returns a reason if an HTTP service gets writes, and none can be counted.
fn service_without_tokens(baseline: &Baseline) -> Option<String> {
    let calls = baseline.history.calls_since_first_input();
    let mut writes = calls.filter(|it| it.operation.protocol == Protocol::Http && !it.is_read());
    let is_judged = |call: &Call| {
        baseline.judged.iter().any(|it| match it {
            Destination::Route(route) => route.dependency == call.operation.dependency,
            Destination::Sink => true,
            Destination::Topic(_) | Destination::Table(_) => false,
        })
    };
    let route = Destination::Route(writes.find(|call| !is_judged(call))?.operation.clone());
    Some(format!(
        "no successful call to {route} has a token, so those calls cannot be counted; put \
         {{token}} in a field that is sent, or for a lookup, set effect = \"read\" in \
         [[test.route]]"
    ))
}

/// Returns what a trial has shown that the runs without faults did not.
pub fn blind_spots_of_trial(
    baseline: &Baseline,
    history: &History,
    claims: &[Claim],
) -> Vec<String> {
    let mut all = Vec::new();
    for name in history.tables.keys().filter(|name| baseline.role(name).is_none()) {
        let table = Destination::Table(name.clone());
        // No fault explains the row of an input that was delivered once, and had its outputs.
        let is_normal = |input: &usize| {
            let trace = &history.inputs[*input];
            !trace.arrivals(&table).is_empty()
                && trace.fetches.len() <= 1
                && history.calls_of(*input).all(|call| call.failure.is_none())
                && missing(baseline, history, *input).iter().all(|it| trace.has_deleted_row(it))
        };
        if 2 * (0..history.inputs.len()).filter(is_normal).count() > history.inputs.len() {
            all.push(format!(
                "{table} gets its rows too late to be seen as an output; raise --idle"
            ));
        }
    }
    if Kind::Duplicated.bound(claims).is_some() && Kind::Changed.bound(claims).is_none() {
        let adds = |call: &&Call| {
            call.operation.access == Access::Insert
                && !call.overwrites
                && call.has_effect()
                && call.inputs.len() == 1
        };
        let repeated = (0..history.inputs.len()).find_map(|input| {
            let normal = baseline.history.calls_of(input % baseline.count()).filter(adds).count();
            history.calls_of(input).filter(adds).nth(normal)
        });
        all.extend(repeated.map(|Call { operation, .. }| {
            format!(
                "{operation} adds to an existing row, and was repeated for an input; only --claim \
             changed=0 can show whether that is a duplicate"
            )
        }));
    }
    all
}
