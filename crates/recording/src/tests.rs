//! Round-trip tests for all messages, and tests for truncated and corrupt files.

use std::io::Cursor;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::broker::BrokerSetup;
use seedlog::config::{BrokerConfig, QuorumConfig, ServerConfig};
use seedlog::defect::Defects;
use seedlog::ids::{Endpoint, Listeners, LogId, NodeId};
use seedlog::machine::{Effect, FileKey, Input, Survived};
use seedlog::message::{Api, Request, Response};
use seedlog::rng::Rng;
use seedlog::time::{Instant, Now, Timestamp};

use crate::encoding::{Recordable, Sink, Source, structs};
use crate::{Entry, FORMAT, HEAD, Reader, Replay, Setup, Start, Step, Writer, end_of};

fn written(value: &impl Recordable, format: u32) -> Bytes {
    let mut to = Sink { bytes: Vec::new(), format };
    value.write(&mut to);
    to.bytes.into()
}

/// Generates a random message of the given variant, with small numbers and short lists.
fn random_message<M: Recordable>(number: u8, rng: &mut Rng) -> Option<M> {
    // An odd byte decodes to a negative number, which is not a valid length.
    const BYTES: [u8; 7] = [0, 0, 2, 2, 2, 4, 1];
    let body = (0..4_000).map(|_| BYTES[rng.index(BYTES.len())]);
    let bytes: Vec<u8> = [number].into_iter().chain(body).collect();
    M::read(&mut Source::new(bytes.into(), FORMAT)).ok()
}

fn round_trips<M: Recordable + PartialEq + std::fmt::Debug>(message: &M) {
    let mut from = Source::new(written(message, FORMAT), FORMAT);
    assert_eq!(M::read(&mut from).as_ref(), Ok(message));
    assert!(from.is_empty(), "{message:?}");
}

#[test]
fn every_message_round_trips() {
    let mut rng = Rng::from_number(1);
    let mut seen = (Vec::new(), Vec::new());
    for number in 0..u8::try_from(Api::ALL.len()).expect("the count should fit in u8") {
        for _ in 0..200 {
            if let Some(request) = random_message::<Request>(number, &mut rng) {
                round_trips(&request);
                seen.0.push(request.api());
            }
            if let Some(response) = random_message::<Response>(number, &mut rng) {
                round_trips(&response);
                seen.1.push(response.api());
            }
        }
    }
    for mut seen in [seen.0, seen.1] {
        seen.dedup();
        assert_eq!(seen, Api::ALL);
    }
}

#[derive(Debug, PartialEq)]
struct Extended {
    old: u32,
    new: u32,
}

structs! {
    Extended { old, new [2] }
}

#[test]
fn fields_missing_from_an_older_recording_get_defaults() {
    let extended = Extended { old: 7, new: 8 };
    let mut from = Source::new(written(&extended, 1), 1);
    assert_eq!(Extended::read(&mut from), Ok(Extended { old: 7, new: 0 }));
    assert!(from.is_empty());
    let mut from = Source::new(written(&extended, 2), 2);
    assert_eq!(Extended::read(&mut from), Ok(extended));
}

fn start() -> Start {
    let mut broker = BrokerConfig::default();
    for (name, value) in [("log.retention.ms", "5"), ("num.partitions", "3")] {
        broker.set(name, value).expect("the setting should be valid");
    }
    let server = ServerConfig {
        node: NodeId(1),
        cluster_id: "seedlog".into(),
        endpoint: Endpoint { host: "127.0.0.1".into(), port: 9092 },
        listeners: Listeners::default(),
        rack: None,
        voters: Arc::new([]),
        quorum: QuorumConfig::default(),
        defects: Defects::NONE,
    };
    Start {
        release: "0.1.0".into(),
        setup: Setup::Broker(Arc::new(BrokerSetup { server: Arc::new(server), broker })),
        seed: [7; 32],
        survived: Survived {
            files: vec![(FileKey::LogStart(LogId(3)), Bytes::from_static(b"0"))],
            logs: Vec::new(),
        },
    }
}

fn now(second: u64) -> Now {
    let mono = Instant::from_nanos(second * 1_000_000_000);
    Now { mono, wall: Timestamp(1_800_000_000_000 - i64::try_from(second).expect("small")) }
}

/// Returns a file with a start and some steps, one per block, and the end of each block.
fn recorded(steps: u64) -> (Vec<u8>, Vec<usize>) {
    let mut file = HEAD.to_vec();
    let mut ends = vec![HEAD.len()];
    let mut writer = Writer::default();
    let mut end = |writer: &mut Writer| {
        let written = writer.end(|block| {
            file.extend_from_slice(block);
            Ok(())
        });
        written.expect("writing to a Vec cannot fail");
        ends.push(file.len());
    };
    writer.start(&start());
    end(&mut writer);
    for second in 0..steps {
        let effects = [Effect::Flush { log: LogId(1), upto: Default::default() }, Effect::Halt];
        writer.step(now(second), &Some(Input::Wake), Some(&effects));
        end(&mut writer);
    }
    (file, ends)
}

fn read(file: &[u8]) -> (Vec<Entry>, bool) {
    let mut reader = Reader::new(file).expect("the value should be valid");
    let mut entries = Vec::new();
    while let Some(entry) = reader.entry().expect("I/O should succeed") {
        entries.push(entry);
    }
    (entries, reader.is_torn())
}

#[test]
fn a_recording_is_read_up_to_its_last_whole_step_and_goes_on_there() {
    let (file, ends) = recorded(3);
    let (all, _) = read(&file);
    assert_eq!(all[0], Entry::Start(Box::new(start())));
    let Entry::Step(Step { now: at, input, did: Some(did) }) = &all[3] else { panic!("{all:?}") };
    assert_eq!((*at, input), (now(2), &Some(Input::Wake)));
    assert_eq!(did.iter().map(|did| did.name()).collect::<Vec<_>>(), ["Flush", "Halt"]);
    for cut in HEAD.len()..=file.len() {
        let whole =
            ends.iter().rposition(|end| *end <= cut).expect("the header should be complete");
        let (entries, is_torn) = read(&file[..cut]);
        assert_eq!(entries, all[..whole]);
        assert_eq!(is_torn, ends[whole] != cut);
        let end = end_of(Cursor::new(&file[..cut])).expect("I/O should succeed");
        assert_eq!(end, u64::try_from(ends[whole]).ok());
    }
}

#[test]
fn reading_stops_at_corruption_and_other_files_are_rejected() {
    let (mut file, ends) = recorded(4);
    file[ends[2] + 9] ^= 1;
    let (entries, is_torn) = read(&file);
    assert_eq!((entries.len(), is_torn), (2, true));
    let mut replay = Replay::new(&file[..]).expect("the value should be valid");
    while replay.start().expect("I/O should succeed").is_some() {}
    assert!(replay.is_torn(), "later blocks must not hide the damage");
    for other in [&b""[..], b"seedlog", b"# A recorded run: `sim replay` carries it out again.\n"] {
        assert!(Reader::new(other).is_err());
        assert_eq!(end_of(Cursor::new(other)).expect("I/O should succeed"), None);
    }
}

#[test]
fn a_newer_format_is_rejected_with_the_release_that_wrote_it() {
    let (mut file, ends) = recorded(0);
    let mut held = file.split_off(ends[0])[8..].to_vec();
    // The format follows the entry type.
    let newer = written(&(FORMAT + 1), FORMAT);
    held[1..=newer.len()].copy_from_slice(&newer);
    let length = u32::try_from(held.len()).expect("the block should be small");
    file.extend(length.to_be_bytes());
    file.extend(seedlog::record::crc32c(&held).to_be_bytes());
    file.extend(held);
    let mut replay = Replay::new(&file[..]).expect("the header should be valid");
    let message = replay.start().expect_err("it should be rejected").to_string();
    assert_eq!(
        message,
        "the recording has format 4, but this version supports up to 3; use seedlog 0.1.0"
    );
}

/// `released/*-N.rec` was written when `N` was the latest format. These files never change, because
/// every later release must read them.
#[test]
fn released_recordings_are_still_readable() {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    for (file, recorded) in [("broker-1.rec", 259), ("controller-1.rec", 187), ("broker-2.rec", 54)]
    {
        let mut replay = Replay::open(&released.join(file)).expect("the value should be valid");
        let mut steps = 0;
        while replay.start().expect("I/O should succeed").is_some() {
            let mut is_as_recorded = true;
            while let Some(step) = replay.read().expect("I/O should succeed") {
                steps += 1;
                // A later release may behave differently, and then the remaining inputs no longer
                // apply.
                is_as_recorded = is_as_recorded && replay.take(&step).is_none();
            }
        }
        assert_eq!(steps, recorded, "{file}");
    }
}
