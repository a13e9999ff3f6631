//! Chooses the partition of a record that does not specify one.

use alloc::vec::Vec;

use crate::client::metadata::TopicMetadata;
use crate::config::Partitioner;
use crate::ids::NodeId;
use crate::rng::Rng;

/// Computes Kafka's murmur2 hash (`org.apache.kafka.common.utils.Utils.murmur2`) bit for bit, so
/// that a key goes to the same partition as with other Kafka producers.
#[must_use]
pub fn murmur2(data: &[u8]) -> u32 {
    const M: u32 = 0x5bd1_e995;
    let length = u32::try_from(data.len()).expect("a key is shorter than 4 GiB");
    let mut hash = 0x9747_b28c ^ length;
    let (words, rest) = data.as_chunks::<4>();
    for word in words {
        let mut k = u32::from_le_bytes(*word);
        k = k.wrapping_mul(M);
        k ^= k >> 24;
        k = k.wrapping_mul(M);
        hash = hash.wrapping_mul(M) ^ k;
    }
    if !rest.is_empty() {
        for (byte, shift) in rest.iter().zip([0, 8, 16]) {
            hash ^= u32::from(*byte) << shift;
        }
        hash = hash.wrapping_mul(M);
    }
    hash ^= hash >> 13;
    hash = hash.wrapping_mul(M);
    hash ^ (hash >> 15)
}

/// Returns the partition of a key in a topic with this partition count.
#[must_use]
pub fn partition_of_key(key: &[u8], partitions: i32) -> i32 {
    let positive = i32::try_from(murmur2(key) & 0x7fff_ffff).expect("31 bits fit");
    positive % partitions
}

/// The partitioner state of one topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PartitionerState {
    /// The sticky partition (KIP-480) and the number of bytes sent to it (KIP-794).
    sticky: Option<(i32, u32)>,
    turn: u64,
}

impl PartitionerState {
    /// Picks a partition for a record of `size` bytes.
    pub fn pick(
        &mut self,
        strategy: Partitioner,
        key: Option<&[u8]>,
        size: u32,
        batch_size: u32,
        topic: &TopicMetadata,
        rng: &mut Rng,
    ) -> i32 {
        let count =
            i32::try_from(topic.partitions.len()).expect("the partition count fits in an integer");
        match (strategy, key) {
            (Partitioner::Murmur2, Some(key)) => partition_of_key(key, count),
            (Partitioner::Murmur2, None) | (Partitioner::Sticky, _) => {
                self.stick(size, batch_size, topic, rng)
            }
            (Partitioner::RoundRobin, _) => {
                let available = available(topic);
                let turn = self.turn;
                self.turn = turn.wrapping_add(1);
                let len =
                    u64::try_from(available.len()).expect("the partition count fits in an integer");
                available[usize::try_from(turn % len).expect("an index fits usize")]
            }
        }
    }

    /// Uses one partition for about one batch of bytes, then switches to another.
    fn stick(&mut self, size: u32, batch_size: u32, topic: &TopicMetadata, rng: &mut Rng) -> i32 {
        if let Some((partition, bytes)) = &mut self.sticky
            && *bytes < batch_size
            && usize::try_from(*partition).is_ok_and(|index| index < topic.partitions.len())
        {
            *bytes = bytes.saturating_add(size);
            return *partition;
        }
        let mut choices = available(topic);
        if let Some((old, _)) = self.sticky
            && choices.len() > 1
        {
            choices.retain(|partition| *partition != old);
        }
        let partition = choices[rng.index(choices.len())];
        self.sticky = Some((partition, size));
        partition
    }
}

/// Returns the partitions that have a leader, or all partitions if none has one.
fn available(topic: &TopicMetadata) -> Vec<i32> {
    let all = (0..).zip(&topic.partitions);
    let led: Vec<i32> =
        all.clone().filter(|(_, leader)| leader.node != NodeId::NONE).map(|(i, _)| i).collect();
    if led.is_empty() { all.map(|(i, _)| i).collect() } else { led }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::metadata::Leader;
    use crate::ids::{LeaderEpoch, TopicId};

    /// From Kafka's own `UtilsTest.testMurmur2`.
    #[test]
    fn murmur2_matches_kafka() {
        for (text, hash) in [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            ("abc", 479_470_107),
        ] {
            assert_eq!(murmur2(text.as_bytes()).cast_signed(), hash, "{text}");
        }
    }

    fn topic(leaders: &[i32]) -> TopicMetadata {
        let leader = |node: &i32| Leader { node: NodeId(*node), epoch: LeaderEpoch(0) };
        TopicMetadata { id: TopicId::ZERO, partitions: leaders.iter().map(leader).collect() }
    }

    #[test]
    fn round_robin_visits_every_partition_with_a_leader() {
        let mut spread = PartitionerState::default();
        let mut rng = Rng::from_number(1);
        let topic = topic(&[1, -1, 2]);
        let picks: Vec<i32> = (0..4)
            .map(|_| spread.pick(Partitioner::RoundRobin, None, 1, 9, &topic, &mut rng))
            .collect();
        assert_eq!(picks, [0, 2, 0, 2]);
    }

    #[test]
    fn the_sticky_partition_changes_after_a_batch_of_bytes() {
        let mut spread = PartitionerState::default();
        let mut rng = Rng::from_number(1);
        let topic = topic(&[1, 2]);
        let mut pick = || spread.pick(Partitioner::Sticky, Some(b"k"), 5, 10, &topic, &mut rng);
        let first = pick();
        assert_eq!(pick(), first);
        assert_eq!(pick(), 1 - first);
    }

    #[test]
    fn key_determines_the_partition_even_without_a_leader() {
        let mut spread = PartitionerState::default();
        let mut rng = Rng::from_number(1);
        let topic = topic(&[-1, -1, -1, -1]);
        let pick = spread.pick(Partitioner::Murmur2, Some(b"foobar"), 5, 10, &topic, &mut rng);
        assert_eq!(pick, partition_of_key(b"foobar", 4));
    }
}
