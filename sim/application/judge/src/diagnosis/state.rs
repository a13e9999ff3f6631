//! The symptoms in the state of an application: tables, windows and totals.

use super::causes::swallowed_error;
use super::symptoms::Symptoms;
use super::{Evidence, Explanation};
use crate::content::{Change, Stability, number};
use crate::history::{Fetch, Partition, Trace};
use crate::instance::Instance;

/// Returns the deliveries of an input from its topic.
pub(super) fn deliveries(trace: &Trace) -> impl DoubleEndedIterator<Item = &Fetch> {
    trace.fetches.iter().filter(|fetch| fetch.topic == trace.partition.topic)
}

impl<'a> Evidence<'a> {
    pub(super) fn explain_change(&self, change: &Change) -> Option<Explanation> {
        if change.is_unfiltered() {
            return None;
        }
        if let Some(table) = change.destination.table() {
            let lost = || self.explain_unfinished_row(change.input?, &change.destination);
            return self.explain_table(Some(table)).or_else(lost);
        }
        if change.input.is_some() && matches!(change.stability, Stability::Constant) {
            let symptoms = Symptoms { changed_constant: Some(change), ..self.symptoms() };
            return symptoms.explain().or_else(|| swallowed_error::of_change(self.history, change));
        }
        // Only a number that moves in one direction shows whether it is ahead or behind.
        let series = self.baseline.content.series(&self.baseline.history, change);
        let expected = number(change.expected.as_ref()?)?;
        let found = number(change.found.as_ref()?)?;
        let is_ahead = match (series.is_sorted(), series.iter().rev().is_sorted()) {
            (true, false) => found > expected,
            (false, true) => found < expected,
            // A single value may be an average.
            (true, true) if expected.fract() == 0.0 && found.fract() == 0.0 && expected > 0.0 => {
                found > expected
            }
            _ => return None,
        };
        let symptoms = if is_ahead {
            Symptoms {
                total_ahead: Some(change),
                repetitions: Some(self.history),
                ..self.symptoms()
            }
        } else {
            Symptoms { total_behind: Some(change), ..self.symptoms() }
        };
        symptoms.explain()
    }

    /// Returns the first delivery, from some input on, to another instance of the process that had
    /// its partition before.
    pub(super) fn successor(&self, first: usize, of: Option<&Instance>) -> Option<&'a Fetch> {
        let mut earlier: Vec<(&Partition, &Instance)> = Vec::new();
        for trace in &self.history.inputs()[first..] {
            for fetch in deliveries(trace) {
                let is_replaced = |(partition, by): &(&Partition, &Instance)| {
                    let is_previous_owner = **partition == trace.partition
                        && **by != fetch.by
                        && by.process() == fetch.by.process();
                    is_previous_owner && of.is_none_or(|instance| instance == *by)
                };
                if earlier.iter().any(is_replaced) {
                    return Some(fetch);
                } else if !earlier.contains(&(&trace.partition, &fetch.by)) {
                    earlier.push((&trace.partition, &fetch.by));
                }
            }
        }
        None
    }

    /// Returns a preloaded topic whose start an instance had not received when it got an input,
    /// although its process reads that topic.
    pub(super) fn unread_table(&self, fetch: &Fetch) -> Option<&'a str> {
        let loaded = &self.history.clients.get(&fetch.by)?.loaded;
        let normal = self.baseline.history.clients.iter();
        let normal = normal.filter(|(name, _)| name.process() == fetch.by.process());
        let mut tables = normal.flat_map(|(_, client)| client.loaded.keys());
        tables
            .find(|topic| loaded.get(*topic).is_none_or(|at| *at > fetch.at))
            .map(|topic| &**topic)
    }
}
