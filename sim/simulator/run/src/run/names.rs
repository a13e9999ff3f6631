//! Readable names for generated IDs: topic IDs, including those of deleted topics, and group member
//! IDs.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::machine::{Effect, LogName};
use seedlog::message::Request;

/// Names by ID. Forks share the map until one of them adds a name.
#[derive(Clone, Debug, Default)]
pub struct Names(Arc<BTreeMap<String, Arc<str>>>);

/// The pattern of the suffix that a coordinator appends to a client ID to form a classic member ID.
const MEMBER_SUFFIX: &[u8] = b"-00000000-00000000-00000000";

impl Names {
    /// Records any new ID in an effect of the process `name`.
    #[inline]
    pub fn learn(&mut self, name: &Arc<str>, effect: &Effect) {
        if let Effect::Create { name, .. } = effect
            && let LogName::Partition { topic, id } = &**name
        {
            Arc::make_mut(&mut self.0).insert(id.topic.to_string(), Arc::clone(topic));
        } else if let Effect::Send { request, .. } = effect
            && let Request::ConsumerGroupHeartbeat(heartbeat) = &**request
            && heartbeat.member_epoch == 0
            && !heartbeat.member.is_empty()
        {
            Arc::make_mut(&mut self.0).insert(heartbeat.member.to_string(), Arc::clone(name));
        }
    }

    /// Returns the text with IDs replaced by names.
    #[must_use]
    pub fn apply(&self, mut text: String) -> String {
        for (id, name) in self.0.iter() {
            if text.contains(id) {
                text = text.replace(id, name);
            }
        }
        let is_suffix = |bytes: &[u8]| {
            let mut pairs = bytes.iter().zip(MEMBER_SUFFIX);
            pairs.all(|(is, like)| if *like == b'-' { is == like } else { is.is_ascii_hexdigit() })
        };
        while let Some(at) = text.as_bytes().windows(MEMBER_SUFFIX.len()).position(is_suffix) {
            text.replace_range(at..at + MEMBER_SUFFIX.len(), "");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_ids_are_replaced_by_client_names() {
        let names = Names(Arc::new([("6e6eb516".to_owned(), "k2".into())].into()));
        let text = "é k1-00000003-0000000a-00000002 and 6e6eb516 hold orders-00000001";
        assert_eq!(names.apply(text.into()), "é k1 and k2 hold orders-00000001");
    }
}
