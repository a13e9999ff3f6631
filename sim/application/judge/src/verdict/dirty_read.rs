//! Finds the writes that follow from an aborted record of the application's own pipeline.

use seedlog::time::Instant;

use crate::history::{Destination, Fetch, History, Logged};
use crate::outcome::destinations_of;

pub struct DirtyRead<'a> {
    pub fetch: &'a Fetch,
    /// Where its instance has then written.
    pub destinations: Vec<Destination>,
}

/// Returns a fetch after which an instance wrote for an input, before any committed record for it
/// was even sent to that topic.
pub fn dirty_read(history: &History, input: usize) -> Option<DirtyRead<'_>> {
    let trace = &history.inputs()[input];
    let aborted = history.batches_of(input).filter(|batch| {
        batch.transactional_id.is_some() && history.logged(batch) == Logged::Aborted
    });
    let mut fetches = aborted.flat_map(|batch| {
        trace.fetches.iter().filter(|fetch| fetch.topic == batch.to.topic && fetch.at >= batch.at)
    });
    fetches.find_map(|fetch| {
        history.clients.get(&fetch.by).filter(|client| !client.reads_committed)?;
        let others = history.batches_of(input).filter(|batch| {
            batch.to.topic == fetch.topic && history.logged(batch) != Logged::Aborted
        });
        // With the input from another topic, the instance has another reason to write.
        let elsewhere =
            trace.fetches.iter().filter(|other| other.by == fetch.by && other.topic != fetch.topic);
        let end = others.map(|batch| batch.at).chain(elsewhere.map(|other| other.at)).min();
        let period = fetch.at..end.unwrap_or(Instant::FAR);
        let mut destinations = Vec::from_iter(destinations_of(trace));
        destinations.retain(|destination| {
            history.calls_of(input).any(|call| {
                call.by == fetch.by
                    && period.contains(&call.at)
                    && call.has_effect()
                    && destination.is_written_by(call)
            }) || history.batches_of(input).any(|batch| {
                batch.by == fetch.by
                    && period.contains(&batch.at)
                    && destination.topic() == Some(&batch.to.topic)
                    && history.logged(batch) == Logged::Readable
            })
        });
        (!destinations.is_empty()).then_some(DirtyRead { fetch, destinations })
    })
}
