//! The `replication-offset-checkpoint` file, which stores the high watermark of each partition.
//!
//! A stored value may be too low: a leader recomputes its high watermark from its followers, and a
//! follower truncates by leader epoch, never to the checkpoint (KIP-101). It must not be too high,
//! because retention and compaction rely on it.

use alloc::collections::BTreeMap;
use alloc::string::String;
use core::fmt::Write as _;

use bytes::Bytes;

use crate::collections::CollectTree as _;
use crate::ids::{Offset, PartitionId, Uuid};

/// Encodes the file: a version, the number of entries, and one line per partition. This is Kafka's
/// format, with topic ids instead of names.
pub(super) fn encode(watermarks: &BTreeMap<PartitionId, Offset>) -> Bytes {
    let mut text = String::new();
    let print = "writing to a string cannot fail";
    writeln!(text, "0\n{}", watermarks.len()).expect(print);
    for (PartitionId { topic, partition }, offset) in watermarks {
        writeln!(text, "{topic} {partition} {offset}").expect(print);
    }
    text.into()
}

/// Decodes the file. A corrupt file is treated as missing.
pub(super) fn decode(file: &[u8]) -> BTreeMap<PartitionId, Offset> {
    let Ok(text) = core::str::from_utf8(file) else { return BTreeMap::new() };
    let mut lines = text.lines();
    let counted = lines.next() == Some("0")
        && lines.next().and_then(|count| count.parse().ok()) == Some(lines.clone().count());
    if counted { lines.filter_map(line).collect_tree() } else { BTreeMap::new() }
}

fn line(line: &str) -> Option<(PartitionId, Offset)> {
    let mut words = line.split(' ');
    let topic = u128::from_str_radix(words.next()?, 16).ok()?;
    let topic = Uuid::from_bytes(topic.to_be_bytes());
    let partition = words.next()?.parse().ok()?;
    let offset = Offset(words.next()?.parse().ok()?);
    (offset >= Offset::ZERO).then_some((PartitionId { topic, partition }, offset))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checkpoint_round_trips_and_corrupt_file_decodes_as_empty() {
        let id = |partition| PartitionId { topic: Uuid([1, 2, 3, u32::MAX]), partition };
        let watermarks = BTreeMap::from([(id(0), Offset(5)), (id(3), Offset(0))]);
        let file = encode(&watermarks);
        assert_eq!(decode(&file), watermarks);
        assert_eq!(decode(&file[..file.len() - 40]), BTreeMap::new());
        assert_eq!(decode(b"\xff"), BTreeMap::new());
    }
}
