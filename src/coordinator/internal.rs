//! The internal topics in which coordinators keep their state, and the mapping from group ids and
//! transactional ids to their partitions.

use crate::ids::PartitionId;
use crate::message::coordinator::CoordinatorKind;
use crate::metadata::Image;

/// Returns the kind of coordinator whose state the partition stores, or `None` if its topic is not
/// an internal topic.
#[must_use]
pub fn kind_of(image: &Image, id: PartitionId) -> Option<CoordinatorKind> {
    let name = &*image.topics.get(&id.topic)?.name;
    let kinds = [CoordinatorKind::Group, CoordinatorKind::Transaction];
    kinds.into_iter().find(|kind| kind.topic() == name)
}

/// Returns the partition that stores a key's state, or `None` if the topic does not exist yet. The
/// result does not change when partitions are added to the topic.
#[must_use]
pub fn shard_of(image: &Image, kind: CoordinatorKind, key: &str) -> Option<PartitionId> {
    let id = *image.names.get(kind.topic())?;
    let all = image.topics.get(&id)?.partitions.len();
    let all = i32::try_from(all).expect("the partition count fits in i32");
    let count = image.shards.get(&id).copied().unwrap_or(all);
    (count > 0).then(|| PartitionId { topic: id, partition: java_hash(key) % count })
}

/// Returns Java's `String.hashCode` with the sign bit cleared. Kafka uses the hash code to map keys
/// to partitions of internal topics.
fn java_hash(key: &str) -> i32 {
    let step = |hash: i32, unit: u16| hash.wrapping_mul(31).wrapping_add(i32::from(unit));
    key.encode_utf16().fold(0, step) & i32::MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_matches_java() {
        assert_eq!(java_hash(""), 0);
        assert_eq!(java_hash("a"), 97);
        assert_eq!(
            java_hash("my-group"),
            "my-group"
                .bytes()
                .fold(0_i32, |hash, byte| { hash.wrapping_mul(31).wrapping_add(i32::from(byte)) })
                & i32::MAX
        );
        // The hashCode() of this string is Integer.MIN_VALUE, whose absolute value overflows in
        // Java.
        assert_eq!(java_hash("polygenelubricants"), 0);
    }
}
