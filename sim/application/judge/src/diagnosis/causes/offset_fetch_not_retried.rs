//! The cause `offset-fetch-not-retried`.

use seedlog::message::Api;

use super::{Definition, Hooks};
use crate::diagnosis::stuck::second_half;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::{EventKind, Hang};
use crate::instance::Instance;

pub const DEFINITION: Definition = Definition {
    text: "the consumer's request for its committed offsets failed, and it neither repeated the \
        request nor began to read",
    fix: "if a poll reports that the committed offsets could not be fetched, exit or create a new \
        consumer",
    seen: "An instance failed to get its committed offsets, and fetched nothing after that.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, hang: &Hang) -> Option<Explanation> {
    let instance = evidence.awaited_instance(hang)?;
    has_abandoned_offset_fetch(evidence, hang, instance)
        .then(|| Explanation::new(Cause::OffsetFetchNotRetried, instance))
}

/// Returns whether the last OffsetFetch of an instance failed long ago, and no fetch followed.
fn has_abandoned_offset_fetch(evidence: &Evidence<'_>, hang: &Hang, instance: &Instance) -> bool {
    let Some(client) = hang.clients.get(instance) else { return false };
    let Some(&sent) = client.last_requests.get(&Api::OffsetFetch) else { return false };
    client.last_fetches.get(&hang.partition).is_none_or(|fetched| *fetched < sent)
        && evidence.history.events_of(instance, sent).any(|event| {
            matches!(event.kind, EventKind::Error(Api::OffsetFetch, _))
                && event.at < second_half(hang)
        })
}

#[cfg(test)]
mod tests {
    use seedlog::error::ErrorCode::UnknownServerError;
    use seedlog::message::Api;

    use crate::diagnosis::Cause::OffsetFetchNotRetried;
    use crate::diagnosis::causes::tests::{Example, stuck};
    use crate::event::EventKind;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[stuck(OffsetFetchNotRetried, copier, |app| {
        let at = app.handle(0..2).history.active;
        app.client().last_requests.insert(Api::OffsetFetch, at);
        app.event(EventKind::Error(Api::OffsetFetch, UnknownServerError)).hang()
    })];
}
