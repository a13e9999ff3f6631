//! Names for the ids that a cluster makes up: of topics, deleted ones too, and of groups' members.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::machine::{Effect, LogName};
use seedlog::message::Request;

/// Names by id. Forks share them until one learns another.
#[derive(Clone, Debug, Default)]
pub struct Names(Arc<BTreeMap<String, Arc<str>>>);

/// What a coordinator puts behind a client's name to make a classic member's id of it.
const MEMBER_SUFFIX: &[u8] = b"-00000000-00000000-00000000";

impl Names {
    /// Looks for new ids in an effect of the process `who`.
    #[inline]
    pub fn learn(&mut self, who: &Arc<str>, effect: &Effect) {
        if let Effect::Create { name, .. } = effect
            && let LogName::Partition { topic, id } = &**name
        {
            Arc::make_mut(&mut self.0).insert(id.topic.to_string(), Arc::clone(topic));
        } else if let Effect::Send { request, .. } = effect
            && let Request::ConsumerGroupHeartbeat(beat) = &**request
            && beat.member_epoch == 0
            && !beat.member.is_empty()
        {
            Arc::make_mut(&mut self.0).insert(beat.member.to_string(), Arc::clone(who));
        }
    }

    /// A text with names in the place of ids.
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
    fn a_member_goes_by_the_name_of_its_client() {
        let names = Names(Arc::new([("6e6eb516".to_owned(), "k2".into())].into()));
        let text = "é k1-00000003-0000000a-00000002 and 6e6eb516 hold orders-00000001";
        assert_eq!(names.apply(text.into()), "é k1 and k2 hold orders-00000001");
    }
}
