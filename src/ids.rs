//! Newtypes for Kafka's identifiers, epochs and offsets.

use alloc::sync::Arc;
use core::cmp::Ordering;
use core::fmt;
use core::ops::{Add, AddAssign, Sub};

use crate::rng::Rng;

/// Makes a `Copy` integer newtype with `Display`.
macro_rules! id {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

id!(
    /// The id of a broker or a controller. Both share one id space (KIP-500). A negative id means
    /// an unknown node or a bootstrap server.
    #[doc(hidden)]
    NodeId(i32)
);
id!(
    /// The incarnation of a registered broker: the metadata offset of its registration (KIP-631).
    #[doc(hidden)]
    BrokerEpoch(i64)
);
id!(
    /// A partition's leader epoch, which increases with each leader change (KIP-101).
    #[doc(hidden)]
    LeaderEpoch(i32)
);
id!(
    /// The version of a partition's metadata, which increases with each change of leader, ISR or
    /// replicas (KIP-497).
    #[doc(hidden)]
    PartitionEpoch(i32)
);
id!(
    /// The epoch of a metadata quorum: Raft's term (KIP-595).
    #[doc(hidden)]
    QuorumEpoch(i32)
);
id!(
    /// The id of an idempotent or transactional producer (KIP-98), or -1 for none.
    #[doc(hidden)]
    ProducerId(i64)
);
id!(
    /// The epoch of a producer id, or -1 for none.
    #[doc(hidden)]
    ProducerEpoch(i16)
);
id!(
    /// A process-local connection id. See [`ConnId::outbound`] and [`ConnId::inbound`].
    #[doc(hidden)]
    ConnId(u64)
);
id!(
    /// Matches a response to its request on a connection.
    #[doc(hidden)]
    CorrelationId(u32)
);
id!(
    /// A process-local log id that is stable across restarts.
    #[doc(hidden)]
    LogId(u32)
);
id!(
    /// The id of one application call to a client process.
    #[doc(hidden)]
    CallId(u64)
);
id!(
    /// The position of a record in its partition.
    Offset(i64)
);

impl NodeId {
    pub const NONE: NodeId = NodeId(-1);
}

impl BrokerEpoch {
    pub const NONE: BrokerEpoch = BrokerEpoch(-1);
}

impl LeaderEpoch {
    pub const NONE: LeaderEpoch = LeaderEpoch(-1);
    #[must_use]
    pub fn next(self) -> Self {
        LeaderEpoch(self.0 + 1)
    }
}

impl PartitionEpoch {
    #[must_use]
    pub fn next(self) -> Self {
        PartitionEpoch(self.0 + 1)
    }
}

impl QuorumEpoch {
    #[must_use]
    pub fn next(self) -> Self {
        QuorumEpoch(self.0 + 1)
    }
}

impl ProducerId {
    pub const NONE: ProducerId = ProducerId(-1);
}

impl ProducerEpoch {
    pub const NONE: ProducerEpoch = ProducerEpoch(-1);
}

impl ConnId {
    /// Returns the id of a connection that the process opens. Each component, such as the Raft
    /// client or a fetcher, uses its own `space` (1..=127), so that responses can be routed to it.
    #[must_use]
    pub fn outbound(space: u8, counter: u64) -> Self {
        assert!((1..=127).contains(&space), "an outbound space must be in 1..=127");
        ConnId((u64::from(space) << 56) | (counter & ((1 << 56) - 1)))
    }

    /// Returns the id of an accepted connection. The driver supplies the counter.
    #[must_use]
    pub fn inbound(counter: u64) -> Self {
        ConnId(counter & ((1 << 56) - 1))
    }

    /// Returns the space passed to [`ConnId::outbound`], or 0 for an inbound connection.
    #[must_use]
    pub fn space(self) -> u8 {
        u8::try_from(self.0 >> 56).expect("a shifted u64 fits 8 bits")
    }
}

impl Offset {
    pub const ZERO: Offset = Offset(0);
    /// Kafka's "no offset".
    pub const NONE: Offset = Offset(-1);
    pub const MAX: Offset = Offset(i64::MAX);

    #[must_use]
    pub fn next(self) -> Self {
        Offset(self.0 + 1)
    }
}

impl Add<i64> for Offset {
    type Output = Offset;
    fn add(self, rhs: i64) -> Offset {
        Offset(self.0 + rhs)
    }
}

impl AddAssign<i64> for Offset {
    fn add_assign(&mut self, rhs: i64) {
        self.0 += rhs;
    }
}

impl Sub<Offset> for Offset {
    type Output = i64;
    fn sub(self, rhs: Offset) -> i64 {
        self.0 - rhs.0
    }
}

/// An offset with its leader epoch. Truncation reuses offsets, so an offset alone does not identify
/// a record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[doc(hidden)]
pub struct LogPoint {
    pub epoch: LeaderEpoch,
    pub offset: Offset,
}

/// A 128-bit identifier: Kafka's `Uuid`. Stored as four words so that it aligns to 4 bytes.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
#[doc(hidden)]
pub struct Uuid(pub [u32; 4]);

/// Orders by the words, compared as one integer to avoid branches. Every request looks up
/// partitions by topic id.
impl Ord for Uuid {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        self.number().cmp(&other.number())
    }
}

impl PartialOrd for Uuid {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Uuid {
    pub const ZERO: Uuid = Uuid([0; 4]);

    #[inline]
    fn number(self) -> u128 {
        self.0.iter().fold(0, |all, word| (all << 32) | u128::from(*word))
    }

    #[must_use]
    pub fn random(rng: &mut Rng) -> Self {
        let mut words = [0; 4];
        for word in &mut words {
            *word = u32::try_from(rng.below(1 << 32)).expect("drawn below 2^32");
        }
        Uuid(words)
    }

    #[must_use]
    pub fn to_bytes(self) -> [u8; 16] {
        let mut bytes = [0; 16];
        for (chunk, word) in bytes.as_chunks_mut::<4>().0.iter_mut().zip(self.0) {
            chunk.copy_from_slice(&word.to_be_bytes());
        }
        bytes
    }

    #[must_use]
    pub fn from_bytes(bytes: [u8; 16]) -> Self {
        let mut words = [0; 4];
        for (word, chunk) in words.iter_mut().zip(bytes.as_chunks::<4>().0) {
            *word = u32::from_be_bytes(*chunk);
        }
        Uuid(words)
    }

    /// Parses the `Display` format: 32 hexadecimal digits.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut words = [0; 4];
        for (index, word) in words.iter_mut().enumerate() {
            *word = u32::from_str_radix(text.get(index * 8..index * 8 + 8)?, 16).ok()?;
        }
        (text.len() == 32).then_some(Uuid(words))
    }
}

impl fmt::Display for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.number())
    }
}

impl fmt::Debug for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A topic id. A topic that is deleted and recreated gets a new id (KIP-516).
#[doc(hidden)]
pub type TopicId = Uuid;

/// A topic's name.
pub type TopicName = Arc<str>;

/// Returns the reason that `name` is not a valid topic name, or `None` if it is valid.
#[must_use]
#[doc(hidden)]
pub fn topic_name_fault(name: &str) -> Option<&'static str> {
    const MAX_BYTES: usize = 249;
    let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if name.is_empty() || matches!(name, "." | "..") || name.len() > MAX_BYTES {
        return Some("no legal topic name");
    }
    let message = "a topic name has only letters, digits, '.', '_' and '-'";
    (!name.chars().all(legal)).then_some(message)
}

/// A topic id and a partition index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[doc(hidden)]
pub struct PartitionId {
    pub topic: TopicId,
    pub partition: i32,
}

impl fmt::Display for PartitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// A topic in a request. Newer API versions use the id, and older versions use the name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[doc(hidden)]
pub enum TopicRef {
    Name(TopicName),
    Id(TopicId),
}

/// The host and port on which a process listens.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[doc(hidden)]
pub struct Endpoint {
    pub host: Arc<str>,
    pub port: u16,
}

/// The names and advertised endpoints of a broker's listeners, except the inter-broker listener.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct Listeners(pub Arc<[(Arc<str>, Endpoint)]>);

/// An empty list adds nothing to the hash, which keeps run digests stable.
impl core::hash::Hash for Listeners {
    fn hash<H: core::hash::Hasher>(&self, state: &mut H) {
        if !self.0.is_empty() {
            self.0.hash(state);
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_uuid_round_trips() {
        let id = Uuid([1, 0x8000_0000, u32::MAX, 7]);
        assert_eq!(Uuid::from_bytes(id.to_bytes()), id);
        assert_eq!(alloc::format!("{id}"), "0000000180000000ffffffff00000007");
        assert_eq!(Uuid::parse("0000000180000000ffffffff00000007"), Some(id));
        assert_eq!(Uuid::parse("0000000180000000ffffffff000000070"), None);
    }

    #[test]
    fn a_connection_id_keeps_its_space() {
        assert_eq!(ConnId::outbound(3, 9).space(), 3);
        assert_eq!(ConnId::inbound(9).space(), 0);
        assert_ne!(ConnId::outbound(3, 9), ConnId::outbound(4, 9));
    }
}
