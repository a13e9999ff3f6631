//! What is written is read, whatever it is and wherever it was cut.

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

use crate::form::{Form, Sink, Source, structs};
use crate::{Entry, FORMAT, HEAD, Reader, Replay, Setup, Start, Step, Writer, end_of};

fn written(value: &impl Form, format: u32) -> Bytes {
    let mut to = Sink { bytes: Vec::new(), format };
    value.write(&mut to);
    to.bytes.into()
}

/// A message of that number, made of small numbers and short lists.
fn drawn<M: Form>(number: u8, rng: &mut Rng) -> Option<M> {
    // An odd byte is a number below zero, which no length is.
    const BYTES: [u8; 7] = [0, 0, 2, 2, 2, 4, 1];
    let drawn = (0..4_000).map(|_| BYTES[rng.index(BYTES.len())]);
    let bytes: Vec<u8> = [number].into_iter().chain(drawn).collect();
    M::read(&mut Source::new(bytes.into(), FORMAT)).ok()
}

fn survives<M: Form + PartialEq + std::fmt::Debug>(message: &M) {
    let mut from = Source::new(written(message, FORMAT), FORMAT);
    assert_eq!(M::read(&mut from).as_ref(), Ok(message));
    assert!(from.is_empty(), "{message:?}");
}

#[test]
fn every_message_survives_its_bytes() {
    let mut rng = Rng::from_number(1);
    let mut seen = (Vec::new(), Vec::new());
    for number in 0..u8::try_from(Api::ALL.len()).expect("they are few") {
        for _ in 0..200 {
            if let Some(request) = drawn::<Request>(number, &mut rng) {
                survives(&request);
                seen.0.push(request.api());
            }
            if let Some(response) = drawn::<Response>(number, &mut rng) {
                survives(&response);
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
struct Grown {
    old: u32,
    new: u32,
}

structs! {
    Grown { old, new [2] }
}

#[test]
fn an_older_recording_is_read_without_what_came_later() {
    let grown = Grown { old: 7, new: 8 };
    let mut from = Source::new(written(&grown, 1), 1);
    assert_eq!(Grown::read(&mut from), Ok(Grown { old: 7, new: 0 }));
    assert!(from.is_empty());
    let mut from = Source::new(written(&grown, 2), 2);
    assert_eq!(Grown::read(&mut from), Ok(grown));
}

fn start() -> Start {
    let mut broker = BrokerConfig::default();
    for (name, value) in [("log.retention.ms", "5"), ("num.partitions", "3")] {
        broker.set(name, value).expect("it is a setting");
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

/// A start and some steps, each block with one more.
fn recorded(steps: u64) -> (Vec<u8>, Vec<usize>) {
    let (mut file, mut ends) = (HEAD.to_vec(), vec![HEAD.len()]);
    let mut writer = Writer::default();
    let mut end = |writer: &mut Writer| {
        let written = writer.end(|block| {
            file.extend_from_slice(block);
            Ok(())
        });
        written.expect("a vector takes all");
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
    let mut reader = Reader::new(file).expect("it is one");
    let mut entries = Vec::new();
    while let Some(entry) = reader.entry().expect("it reads") {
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
        let whole = ends.iter().rposition(|end| *end <= cut).expect("the first line is whole");
        let (entries, is_torn) = read(&file[..cut]);
        assert_eq!(entries, all[..whole]);
        assert_eq!(is_torn, ends[whole] != cut);
        let end = end_of(Cursor::new(&file[..cut])).expect("it reads");
        assert_eq!(end, u64::try_from(ends[whole]).ok());
    }
}

#[test]
fn damage_ends_a_recording_and_anything_else_is_none() {
    let (mut file, ends) = recorded(4);
    file[ends[2] + 9] ^= 1;
    let (entries, is_torn) = read(&file);
    assert_eq!((entries.len(), is_torn), (2, true));
    let mut replay = Replay::new(&file[..]).expect("it is one");
    while replay.start().expect("it reads").is_some() {}
    assert!(replay.is_torn(), "what follows the damage does not hide it");
    for other in [&b""[..], b"seedlog", b"# A recorded run: `sim replay` carries it out again.\n"] {
        assert!(Reader::new(other).is_err());
        assert_eq!(end_of(Cursor::new(other)).expect("it reads"), None);
    }
}

#[test]
fn a_newer_format_is_refused_with_who_wrote_it() {
    let (mut file, ends) = recorded(0);
    let mut held = file.split_off(ends[0])[8..].to_vec();
    // Behind the kind of the entry.
    let newer = written(&(FORMAT + 1), FORMAT);
    held[1..=newer.len()].copy_from_slice(&newer);
    let length = u32::try_from(held.len()).expect("it is small");
    file.extend(length.to_be_bytes());
    file.extend(seedlog::record::crc32c(&held).to_be_bytes());
    file.extend(held);
    let mut replay = Replay::new(&file[..]).expect("its first line is the same");
    let said = replay.start().expect_err("it is refused").to_string();
    assert_eq!(said, "it has format 2, and this version reads up to 1: seedlog 0.1.0 wrote it");
}

/// `released/*-N.rec` was written when `N` was the newest format, and is never changed: whatever
/// people have kept is read by every later release.
#[test]
fn what_an_earlier_release_recorded_is_read_and_taken() {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    for (file, recorded) in [("broker-1.rec", 259), ("controller-1.rec", 187)] {
        let mut replay = Replay::open(&released.join(file)).expect("it is one");
        let mut steps = 0;
        while replay.start().expect("it reads").is_some() {
            let mut is_as_recorded = true;
            while let Some(step) = replay.read().expect("it reads") {
                steps += 1;
                // A later release may do something else, and what follows then does not fit it.
                is_as_recorded = is_as_recorded && replay.take(&step).is_none();
            }
        }
        assert_eq!(steps, recorded, "{file}");
    }
}
