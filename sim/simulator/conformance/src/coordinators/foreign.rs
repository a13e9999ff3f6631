//! Tests that a group coordinator reads other record versions like its own, and skips unknown ones.
//! No broker of a run writes these records. The layouts are those that the core expects, and have
//! not been verified against Kafka.

use std::sync::Arc;

use seedlog::config::BrokerConfig;
use seedlog::coordinator::group::{GroupCoordinator, reads_back};
use seedlog::coordinator::{Context, Coordinator as _};
use seedlog::defect::Defects;
use seedlog::ids::NodeId;
use seedlog::record::Builder;
use seedlog::record::schema::Writer;
use seedlog::time::{Now, Timestamp};

/// A version and record type that no Kafka release uses.
const UNKNOWN: i16 = 99;
const TOPIC: [u8; 16] = [1; 16];
/// The epoch of a member and of each of its partitions.
const EPOCH: i32 = 5;

/// A key and a value.
type Record = (Vec<u8>, Vec<u8>);

#[test]
fn records_of_other_versions_are_read_or_skipped() {
    assert_eq!((0..9 * 4).try_for_each(run_case), Ok(()));
}

fn run_case(number: u64) -> Result<(), String> {
    let version = i16::try_from(number / 9 % 4).expect("the version is less than 4");
    let (foreign, native) = match number % 9 {
        0 => (offset(version), Some(offset(3))),
        1 => (offset(4), Some(offset(3))),
        2 => (classic(version, version), Some(classic(3, version))),
        3 => (topics(2), Some(topics(0))),
        4 => (member(true), Some(member(false))),
        5 => (assignment(&[EPOCH + 1][..usize::from(version > 1)]), Some(assignment(&[EPOCH; 2]))),
        6 => (offset(UNKNOWN), None),
        7 => (classic(UNKNOWN, 3), None),
        _ => (pattern(UNKNOWN), None),
    };
    let read = replayed(Some(&foreign));
    let expected = replayed(native.as_ref());
    let read = read.inside().groups;
    let expected = expected.inside().groups;
    let mut groups = read.values().zip(expected.values());
    let is_same = read.len() == expected.len()
        && groups.all(|(read, expected)| {
            (&read.kind, &read.offsets) == (&expected.kind, &expected.offsets)
        });
    if is_same && native.is_none_or(|(key, value)| reads_back(&key, Some(&value))) {
        return Ok(());
    }
    Err(format!("misread {foreign:?} (case {number})"))
}

fn replayed(record: Option<&Record>) -> GroupCoordinator {
    let mut coordinator = GroupCoordinator::new(0);
    let config = &BrokerConfig::default();
    let image = &Arc::default();
    if let Some((key, value)) = record {
        let mut batch = Builder::new();
        batch.append(Timestamp(0), Some(key), Some(value));
        let ctx =
            Context { now: Now::default(), node: NodeId(1), image, config, defects: Defects::NONE };
        coordinator.replay(&ctx, &batch.build());
    }
    coordinator
}

/// Starts a key for the group `g` and a value of the given version.
fn begin(kind: i16, names: &[&str], version: i16) -> (Writer, Writer) {
    let mut key = Writer::new();
    let mut value = Writer::new();
    key.i16(kind);
    ["g"].iter().chain(names).for_each(|name| key.string(name));
    value.i16(version);
    (key, value)
}

/// OffsetCommitValue, without a leader epoch or a topic id.
fn offset(version: i16) -> Record {
    let (mut key, mut value) = begin(version.min(1), &["t"], version);
    key.i32(0);
    value.i64(7);
    if version >= 3 {
        value.i32(-1);
    }
    if version >= 4 {
        value.compact_string("note")
    } else {
        value.string("note")
    }
    value.i64(1_000);
    if version == 1 {
        // The expiration timestamp.
        value.i64(2_000);
    } else if version >= 4 {
        value.tagged(&[]);
    }
    (key.finish(), value.finish())
}

/// GroupMetadataValue, with only the information that version `oldest` can hold.
fn classic(version: i16, oldest: i16) -> Record {
    let (key, mut value) = begin(2, &[], version);
    value.string("consumer");
    value.i32(EPOCH);
    value.nullable(Some("range"));
    value.nullable(Some("m"));
    if version >= 2 {
        value.i64(if oldest >= 2 { 1_000 } else { -1 });
    }
    value.length(1);
    value.string("m");
    if version >= 3 {
        value.nullable(None);
    }
    value.string("client");
    value.string("host");
    if version >= 1 {
        value.i32(if oldest >= 1 { 9_000 } else { 3_000 });
    }
    value.i32(3_000);
    value.blob(b"subscription");
    value.blob(b"assignment");
    (key.finish(), value.finish())
}

/// ConsumerGroupPartitionMetadataValue, with racks for `racked` partitions.
fn topics(racked: usize) -> Record {
    let (key, mut value) = begin(4, &[], 0);
    value.compact_length(2);
    for name in ["t", "u"] {
        value.raw(&TOPIC);
        value.compact_string(name);
        value.i32(2);
        value.compact_length(racked);
        for partition in (0..).take(racked) {
            value.i32(partition);
            value.compact_length(1);
            value.compact_string("east");
            value.tagged(&[]);
        }
        value.tagged(&[]);
    }
    value.tagged(&[]);
    (key.finish(), value.finish())
}

/// ConsumerGroupMemberMetadataValue. Kafka encodes the absent pattern and classic metadata
/// explicitly.
fn member(is_explicit: bool) -> Record {
    let (key, mut value) = begin(5, &["m"], 0);
    [None, None, Some("client"), Some("host")]
        .into_iter()
        .for_each(|it| value.compact_nullable(it));
    value.compact_length(1);
    value.compact_string("t");
    value.compact_nullable(is_explicit.then_some(""));
    value.i32(9_000);
    value.compact_nullable(None);
    value.tagged(is_explicit.then(|| (0, vec![0])).as_slice());
    (key.finish(), value.finish())
}

/// ConsumerGroupCurrentMemberAssignmentValue of two partitions, with these epochs (KIP-1251).
fn assignment(epochs: &[i32]) -> Record {
    let (key, mut value) = begin(8, &["m"], 0);
    let mut list = Writer::new();
    list.compact_length(epochs.len());
    epochs.iter().for_each(|epoch| list.i32(*epoch));
    value.i32(EPOCH);
    value.i32(EPOCH - 1);
    value.i8(0);
    value.compact_length(1);
    value.raw(&TOPIC);
    value.compact_length(2);
    (0..2).for_each(|partition| value.i32(partition));
    value.tagged((!epochs.is_empty()).then(|| (0, list.finish())).as_slice());
    value.compact_length(0);
    value.tagged(&[]);
    (key.finish(), value.finish())
}

/// ConsumerGroupRegularExpressionValue, under a key of record type `kind`.
fn pattern(kind: i16) -> Record {
    let (key, mut value) = begin(kind, &["t.*"], 0);
    value.compact_length(0);
    value.i64(0);
    value.i64(1_000);
    value.tagged(&[]);
    (key.finish(), value.finish())
}
