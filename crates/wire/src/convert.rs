//! Conversions between the core's types and the wire types.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use kafka_protocol::messages as wire;
use kafka_protocol::protocol::StrBytes;
use seedlog::error::ErrorCode;
use seedlog::ids::{
    BrokerEpoch, LeaderEpoch, LogPoint, NodeId, Offset, PartitionEpoch, ProducerEpoch, ProducerId,
    TopicRef, Uuid,
};
use seedlog::message::Records;
use seedlog::message::admin::ConfigSource;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::fetch::Isolation;
use seedlog::message::produce::Acks;
use seedlog::time::{Duration, Timestamp};

/// Replaces the error `new` with `old` if the client's version does not support `new`.
pub fn downgrade_error(error: &mut i16, supported: bool, new: ErrorCode, old: ErrorCode) {
    if !supported && *error == new.code() {
        *error = old.code();
    }
}

/// KIP-588: older versions report a fenced producer as INVALID_PRODUCER_EPOCH.
pub fn fence(error: &mut i16, supported: bool) {
    downgrade_error(error, supported, ErrorCode::ProducerFenced, ErrorCode::InvalidProducerEpoch);
}

macro_rules! wire {
    ($($core:ty = $wire:ty: |$ours:ident| $to_wire:expr, |$theirs:ident| $from_wire:expr;)*) => {$(
        impl Wire<$wire> for $core {
            fn to_wire(&self, _version: i16) -> $wire {
                let $ours = self;
                $to_wire
            }
            fn from_wire($theirs: $wire, _version: i16) -> Self {
                $from_wire
            }
        }
    )*};
}

wire! {
    bool = bool: |value| *value, |flag| flag;
    i16 = i16: |value| *value, |number| number;
    i32 = i32: |value| *value, |number| number;
    u32 = i32: |value| i32::try_from(*value).unwrap_or(i32::MAX), |n| u32::try_from(n).unwrap_or(0);
    u16 = i32: |value| i32::from(*value), |number| u16::try_from(number).unwrap_or(0);
    Arc<str> = StrBytes: |value| string(value), |text| text.as_str().into();
    Arc<str> = Option<StrBytes>: |value| Some(string(value)),
        |text| text.map_or("".into(), |text| text.as_str().into());
    String = StrBytes: |value| string(value), |text| text.as_str().to_owned();
    Arc<str> = wire::TopicName: |value| string(value).into(), |name| name.0.as_str().into();
    Arc<str> = wire::GroupId: |value| string(value).into(), |id| id.0.as_str().into();
    Bytes = Bytes: |value| value.clone(), |bytes| bytes;
    Arc<str> = wire::TransactionalId: |value| string(value).into(), |id| id.0.as_str().into();
    Offset = i64: |value| value.0, |number| Offset(number);
    Timestamp = i64: |value| value.0, |number| Timestamp(number);
    LeaderEpoch = i32: |value| value.0, |number| LeaderEpoch(number);
    PartitionEpoch = i32: |value| value.0, |number| PartitionEpoch(number);
    BrokerEpoch = i64: |value| value.0, |number| BrokerEpoch(number);
    ProducerEpoch = i16: |value| value.0, |number| ProducerEpoch(number);
    ProducerId = wire::ProducerId: |value| value.0.into(), |id| ProducerId(id.0);
    NodeId = wire::BrokerId: |value| value.0.into(), |id| NodeId(id.0);
    // A replica sends its ID, and a client sends a negative one.
    Option<NodeId> = wire::BrokerId: |value| value.unwrap_or(NodeId::NONE).0.into(),
        |id| (id.0 >= 0).then_some(NodeId(id.0));
    Arc<[NodeId]> = Vec<wire::BrokerId>: |value| value.iter().map(|node| node.0.into()).collect(),
        |nodes| nodes.into_iter().map(|id| NodeId(id.0)).collect();
    ErrorCode = i16: |value| value.code(), |code| ErrorCode::from_code(code);
    Duration = i32: |value| i32::try_from(value.as_millis()).unwrap_or(i32::MAX),
        |millis| Duration::from_millis(u64::try_from(millis).unwrap_or(0));
    Option<CoordinatorKind> = i8:
        |value| value.map_or(-1, |kind| i8::from(kind == CoordinatorKind::Transaction)),
    |kind| match kind {
        0 => Some(CoordinatorKind::Group),
        1 => Some(CoordinatorKind::Transaction),
        _ => None,
    };
    Isolation = i8: |value| i8::from(*value == Isolation::ReadCommitted),
        |level| if level == 1 { Isolation::ReadCommitted } else { Isolation::ReadUncommitted };
    Uuid = uuid::Uuid: |value| uuid::Uuid::from_bytes(value.to_bytes()),
        |id| Uuid::from_bytes(id.into_bytes());
    Records = Option<Bytes>: |value| Some(joined(value.chunks())),
        |bytes| Records::Inline(bytes.into_iter().collect());
    ConfigSource = i8: |value| match value {
        ConfigSource::Topic => 1,
        ConfigSource::Broker => 2,
        ConfigSource::Brokers => 3,
        ConfigSource::Static => 4,
        ConfigSource::Default => 5,
        ConfigSource::Logger => 6,
        ConfigSource::ClientMetrics => 7,
        ConfigSource::Group => 8,
    }, |number| match number {
        1 => ConfigSource::Topic,
        2 => ConfigSource::Broker,
        3 => ConfigSource::Brokers,
        4 => ConfigSource::Static,
        6 => ConfigSource::Logger,
        7 => ConfigSource::ClientMetrics,
        8 => ConfigSource::Group,
        _ => ConfigSource::Default,
    };
    Acks = i16: |value| match value {
        Acks::None => 0,
        Acks::Leader => 1,
        Acks::All => -1,
        Acks::Invalid => i16::MAX,
    }, |number| match number {
        0 => Acks::None,
        1 => Acks::Leader,
        -1 => Acks::All,
        _ => Acks::Invalid,
    };
    u64 = i64: |value| i64::try_from(*value).unwrap_or(i64::MAX), |n| u64::try_from(n).unwrap_or(0);
}

/// Null on the wire is `None`.
impl<T: Wire<W>, W> Wire<Option<W>> for Option<T> {
    fn to_wire(&self, version: i16) -> Option<W> {
        self.as_ref().map(|value| value.to_wire(version))
    }
    fn from_wire(wire: Option<W>, version: i16) -> Self {
        wire.map(|wire| T::from_wire(wire, version))
    }
}

/// Lists are converted item by item.
impl<T: Wire<W>, W> Wire<Vec<W>> for Vec<T> {
    fn to_wire(&self, version: i16) -> Vec<W> {
        self.iter().map(|value| value.to_wire(version)).collect()
    }
    fn from_wire(wire: Vec<W>, version: i16) -> Self {
        wire.into_iter().map(|wire| T::from_wire(wire, version)).collect()
    }
}

/// Converts the current leader (KIP-951), for which each API has its own wire type.
macro_rules! leader {
    ($($wire:ty),*) => {$(
        impl Wire<$wire> for Option<(NodeId, LeaderEpoch)> {
            fn to_wire(&self, _version: i16) -> $wire {
                let mut out = <$wire>::default();
                if let Some((node, epoch)) = self {
                    out.leader_id = node.0.into();
                    out.leader_epoch = epoch.0;
                }
                out
            }
            fn from_wire(wire: $wire, _version: i16) -> Self {
                let known = (NodeId(wire.leader_id.0), LeaderEpoch(wire.leader_epoch));
                (known.0.0 >= 0).then_some(known)
            }
        }
    )*};
}
leader!(wire::produce_response::LeaderIdAndEpoch, wire::fetch_response::LeaderIdAndEpoch);

/// Converts log positions, for which each message has its own wire type. Offset -1 is `None`.
macro_rules! points {
    ($($wire:ty),* $(,)?) => {$(
        impl Wire<$wire> for LogPoint {
            fn to_wire(&self, _version: i16) -> $wire {
                let mut out = <$wire>::default();
                out.epoch = self.epoch.0;
                out.end_offset = self.offset.0;
                out
            }
            fn from_wire(wire: $wire, _version: i16) -> Self {
                LogPoint { epoch: LeaderEpoch(wire.epoch), offset: Offset(wire.end_offset) }
            }
        }
        impl Wire<$wire> for Option<LogPoint> {
            fn to_wire(&self, version: i16) -> $wire {
                self.map_or_else(Default::default, |point| point.to_wire(version))
            }
            fn from_wire(wire: $wire, version: i16) -> Self {
                Some(LogPoint::from_wire(wire, version)).filter(|it| it.offset >= Offset::ZERO)
            }
        }
    )*};
}
points!(
    wire::fetch_response::EpochEndOffset,
    wire::fetch_response::SnapshotId,
    wire::fetch_snapshot_request::SnapshotId,
    wire::fetch_snapshot_response::SnapshotId,
);

/// Sets a field if the version supports it.
macro_rules! set_field {
    ($slot:expr, $value:expr, $version:expr) => {
        $slot = $crate::convert::Wire::to_wire($value, $version)
    };
    ($slot:expr, $value:expr, $version:expr, $since:expr) => {
        if $version >= $since {
            $slot = $crate::convert::Wire::to_wire($value, $version)
        }
    };
}
pub(super) use set_field;

/// Implements [`Wire`] for a struct whose fields map one to one, as `core = wire`. `[N]` marks a
/// field that exists since version N. These optional sections can follow:
///
/// - `wire`, `core`: values for fields that exist on only one side;
/// - `then`: adjustments for older versions;
/// - `extras`, `fills`: read [`Extras`] from a request, and apply them to a response.
macro_rules! fields {
    ($core:ident = $wire:path { $($ours:ident = $theirs:ident $([$since:expr])?),* $(,)? }
        $(wire |$w:ident| { $($only:ident: $value:expr),* $(,)? })?
        $(core |$c:ident| { $($extra:ident: $none:expr),* $(,)? })?
        $(then |$out:ident, $t:ident| $last:block)?
        $(extras |$a:ident| $extras:block)?
        $(fills |$o:ident, $requested:ident| $fill:block)?
    ) => {
        impl $crate::convert::Wire<$wire> for $core {
            fn to_wire(&self, version: i16) -> $wire {
                let mut out = <$wire>::default();
                $($crate::convert::set_field!(
                    out.$theirs, &self.$ours, version $(, $since)?
                );)*
                $(
                    let $w = version;
                    $(out.$only = $value;)*
                )?
                $(
                    let $out = &mut out;
                    let $t = version;
                    $last
                )?
                out
            }
            fn from_wire(wire: $wire, version: i16) -> Self {
                $(let $c = version;)?
                $core {
                    $($ours: $crate::convert::Wire::from_wire(wire.$theirs, version),)*
                    $($($extra: $none,)*)?
                }
            }
            $(fn extras($a: &$wire) -> $crate::convert::Extras $extras)?
            $(fn fill($o: &mut $wire, $requested: $crate::convert::Extras) $fill)?
        }
    };
}
pub(super) use fields;

/// Implements [`Wire`] for a tuple whose elements map one to one to fields.
macro_rules! tuple {
    ($($core:ty = $wire:path { $($ours:tt = $theirs:ident),* $(,)? };)*) => {$(
        impl $crate::convert::Wire<$wire> for $core {
            fn to_wire(&self, version: i16) -> $wire {
                let mut out = <$wire>::default();
                $(out.$theirs = $crate::convert::Wire::to_wire(&self.$ours, version);)*
                out
            }
            fn from_wire(wire: $wire, version: i16) -> Self {
                ($($crate::convert::Wire::from_wire(wire.$theirs, version),)*)
            }
        }
    )*};
}
pub(super) use tuple;

/// Converts a flat list of structs with a `topic` field to the wire's list grouped by topic.
macro_rules! topics {
    ($core:ident = $topic:path { $name:ident, $parts:ident $(, $id:ident)? } / $part:path {
        $($ours:ident = $wire:ident $([$since:expr])?),* $(,)?
    }) => {
        impl $crate::convert::Wire<Vec<$topic>> for Vec<$core> {
            fn to_wire(&self, version: i16) -> Vec<$topic> {
                $crate::convert::by_topic(self, |item| &item.topic, |topic, items| {
                    let mut group = <$topic>::default();
                    group.$name = $crate::convert::Topic::name(topic);
                    $(group.$id = $crate::convert::Topic::id(topic);)?
                    group.$parts.extend(items.into_iter().map(|item| {
                        let mut part = <$part>::default();
                        $($crate::convert::set_field!(
                            part.$wire, &item.$ours, version $(, $since)?
                        );)*
                        part
                    }));
                    group
                })
            }
            fn from_wire(topics: Vec<$topic>, version: i16) -> Self {
                let mut items = Vec::new();
                for topic in topics {
                    let name = $crate::convert::Topic::of(
                        &topic.$name, &[$(topic.$id)?],
                    );
                    items.extend(topic.$parts.into_iter().map(|part| $core {
                        topic: Clone::clone(&name),
                        $($ours: $crate::convert::Wire::from_wire(part.$wire, version),)*
                    }));
                }
                items
            }
        }
    };
}
pub(super) use topics;

/// Like [`topics`], for tuples whose first element is the topic.
macro_rules! rows {
    ($($core:ty = $topic:path { $name:ident, $parts:ident $(, $id:ident)? } / $part:path {
        $($ours:tt = $wire:ident),* $(,)?
    };)*) => {$(
        impl $crate::convert::Wire<Vec<$topic>> for Vec<$core> {
            fn to_wire(&self, version: i16) -> Vec<$topic> {
                $crate::convert::by_topic(self, |item| &item.0, |topic, items| {
                    let mut group = <$topic>::default();
                    group.$name = $crate::convert::Topic::name(topic);
                    $(group.$id = $crate::convert::Topic::id(topic);)?
                    group.$parts.extend(items.into_iter().map(|item| {
                        let mut part = <$part>::default();
                        $(part.$wire = $crate::convert::Wire::to_wire(&item.$ours, version);)*
                        part
                    }));
                    group
                })
            }
            fn from_wire(topics: Vec<$topic>, version: i16) -> Self {
                let mut items: Self = Vec::new();
                for topic in topics {
                    let name = $crate::convert::Topic::of(
                        &topic.$name, &[$(topic.$id)?],
                    );
                    items.extend(topic.$parts.into_iter().map(|part| (
                        Clone::clone(&name),
                        $($crate::convert::Wire::from_wire(part.$wire, version),)*
                    )));
                }
                items
            }
        }
    )*};
}
pub(super) use rows;

/// Like [`topics`], for topic-partition pairs that the wire lists as plain partition numbers.
macro_rules! numbers {
    ($($core:ty = $topic:path { $name:ident, $parts:ident $(, $id:ident)? };)*) => {$(
        impl $crate::convert::Wire<Vec<$topic>> for Vec<$core> {
            fn to_wire(&self, _version: i16) -> Vec<$topic> {
                $crate::convert::by_topic(self, |item| &item.0, |topic, items| {
                    let mut group = <$topic>::default();
                    group.$name = $crate::convert::Topic::name(topic);
                    $(group.$id = $crate::convert::Topic::id(topic);)?
                    group.$parts.extend(items.into_iter().map(|item| item.1));
                    group
                })
            }
            fn from_wire(topics: Vec<$topic>, _version: i16) -> Self {
                let mut items: Self = Vec::new();
                for topic in topics {
                    let name = $crate::convert::Topic::of(
                        &topic.$name, &[$(topic.$id)?],
                    );
                    let numbers = topic.$parts.into_iter();
                    items.extend(numbers.map(|number| (Clone::clone(&name), number)));
                }
                items
            }
        }
    )*};
}
pub(super) use numbers;

/// Groups items by topic, in order of first appearance.
pub fn by_topic<'a, I, T: Ord + 'a, G>(
    items: &'a [I],
    topic: impl Fn(&'a I) -> &'a T,
    group: impl Fn(&'a T, Vec<&'a I>) -> G,
) -> Vec<G> {
    let mut indexes: BTreeMap<&T, usize> = BTreeMap::new();
    let mut groups: Vec<(&T, Vec<&I>)> = Vec::new();
    for item in items {
        let topic = topic(item);
        let index = *indexes.entry(topic).or_insert_with(|| {
            groups.push((topic, Vec::new()));
            groups.len() - 1
        });
        groups[index].1.push(item);
    }
    groups.into_iter().map(|(topic, items)| group(topic, items)).collect()
}

/// A reference to a topic. Older wire versions use the name, and newer ones use the ID.
pub trait Topic: Sized {
    fn name(&self) -> wire::TopicName;
    fn id(&self) -> uuid::Uuid;
    /// Builds the reference from wire fields. An ID takes precedence over a name.
    fn of(name: &wire::TopicName, id: &[uuid::Uuid]) -> Self;
}

impl Topic for TopicRef {
    fn name(&self) -> wire::TopicName {
        match self {
            TopicRef::Name(name) => name.name(),
            TopicRef::Id(_) => StrBytes::new().into(),
        }
    }
    fn id(&self) -> uuid::Uuid {
        match self {
            TopicRef::Name(_) => uuid::Uuid::nil(),
            TopicRef::Id(id) => uuid::Uuid::from_bytes(id.to_bytes()),
        }
    }
    fn of(name: &wire::TopicName, id: &[uuid::Uuid]) -> Self {
        match id {
            [id] if !id.is_nil() => TopicRef::Id(Uuid::from_bytes(id.into_bytes())),
            _ => TopicRef::Name(Topic::of(name, &[])),
        }
    }
}

impl Topic for Arc<str> {
    fn name(&self) -> wire::TopicName {
        string(self).into()
    }
    fn id(&self) -> uuid::Uuid {
        uuid::Uuid::nil()
    }
    fn of(name: &wire::TopicName, _id: &[uuid::Uuid]) -> Self {
        name.0.as_str().into()
    }
}

/// Concatenates chunks, copying only if there are several.
pub fn joined(chunks: &[Bytes]) -> Bytes {
    match chunks {
        [] => Bytes::new(),
        [one] => one.clone(),
        many => many.concat().into(),
    }
}

pub fn string(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Converts a core value to and from its wire type `W` in a given version.
pub trait Wire<W> {
    fn to_wire(&self, version: i16) -> W;
    fn from_wire(wire: W, version: i16) -> Self;
    fn extras(_wire: &W) -> Extras {
        Extras::default()
    }
    /// Adds the optional information that the request selected to a response.
    fn fill(_wire: &mut W, _extras: Extras) {}
}

/// Optional information that a request selects: the authorized operations on the cluster and on
/// each resource (KIP-430), which are all operations without an authorizer, and config synonyms and
/// documentation (KIP-226, KIP-569).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extras {
    pub cluster: bool,
    pub each: bool,
    pub synonyms: bool,
    pub documentation: bool,
}

/// The tag of seedlog-specific tagged fields, far from Kafka's own tags (KIP-482). Only the nodes
/// of a cluster use them, and other implementations skip them.
pub const SEEDLOG_TAG: i32 = 10_000;

/// Bit sets of the `AclOperation`s that apply to each resource type.
pub const ON_CLUSTER: i32 = 0b1_1111_1010_0000;
pub const ON_TOPIC: i32 = 0b0_1101_1111_1000;
pub const ON_GROUP: i32 = 0b0_1101_0100_1000;
