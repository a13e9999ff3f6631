//! Finds what a verdict cannot see of an application. Any such thing keeps a test from holding.

use std::collections::BTreeSet;

use crate::baseline::Baseline;
use crate::claim::{Claim, Kind, highest_bound};
use crate::history::Destination;
use crate::verdict::is_unordered;

/// Returns why the claims cannot be judged in full for this application.
pub fn blind_spots(baseline: &Baseline, claims: &[Claim]) -> Vec<String> {
    let mut all = Vec::from_iter(unjudged_order(baseline, claims));
    if Kind::Changed.bound(claims).is_some() {
        let reasons = baseline.content.blind_spots().into_iter();
        all.extend(reasons.map(|reason| format!("the claim changed cannot be judged: {reason}")));
    }
    all.extend(baseline.inventory.unknown());
    let bound = highest_bound(claims);
    let count = baseline.count();
    if !baseline.can_repeat && bound.saturating_mul(4) >= count && bound > 0 {
        all.push(format!(
            "too few of the {count} inputs follow a fault to exceed a bound of {bound}; raise \
             --count"
        ));
    }
    all
}

/// Returns why the claim `reordered` cannot be judged, if it is made.
pub fn unjudged_order(baseline: &Baseline, claims: &[Claim]) -> Option<String> {
    Kind::Reordered.bound(claims)?;
    let mut topics = Vec::new();
    for destination in baseline.scope.named.iter().filter(|named| baseline.total(named) > 0) {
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
