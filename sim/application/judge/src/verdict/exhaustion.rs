//! Tells a failure from a stock, a balance or a quota that runs out after many inputs.

use std::collections::BTreeMap;

use super::{Delivery, Judgment};
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::history::{History, Logged};

/// Returns whether the number of inputs alone can explain all problems of a kind.
pub fn may_be_exhausted(
    baseline: &Baseline,
    history: &History,
    judgment: &Judgment,
    kind: Kind,
) -> bool {
    let first = history.inputs().len() - judgment.results.len();
    // The last normal repetition of each of the user's inputs. Partitions advance independently.
    let mut last_delivered = vec![BTreeMap::new(); baseline.count()];
    for (input, delivery) in (first..).zip(&judgment.results) {
        if *delivery == Delivery::Delivered {
            last_delivered[input % baseline.count()]
                .insert(&history.inputs()[input].partition, input);
        }
    }
    // In a backlog, the later inputs of one partition can use up the stock for those of another.
    history.inputs().len() > baseline.history.inputs().len()
        && judgment.of(kind).all(|problem| {
            let input = problem.input;
            let last =
                last_delivered[input % baseline.count()].get(&history.inputs()[input].partition);
            let is_lasting = last.is_none_or(|last| *last < input);
            may_be_intended(history, input, kind) && (is_lasting || was_looked_up(history, input))
        })
}

/// Returns whether the traffic leaves open that the application chose the outputs of an input.
fn may_be_intended(history: &History, input: usize, kind: Kind) -> bool {
    if kind == Kind::Duplicated {
        return !history.is_disturbed(input);
    }
    let trace = &history.inputs()[input];
    let last_send = history.batches_of(input).next_back();
    (trace.submission.is_some() || !trace.fetches.is_empty())
        && last_send.is_none_or(|batch| history.logged(batch) == Logged::Readable)
}

/// Returns whether a store may have refused an input. Other inputs may refill that store.
fn was_looked_up(history: &History, input: usize) -> bool {
    !history.is_disturbed(input) && history.calls_of(input).any(|call| !call.is_change())
}
