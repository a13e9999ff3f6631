//! Runs kcat and Python's confluent-kafka against `seedlog up`.

use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use crate::support::{Brokers as _, TestProcess, cluster, kcat, python, run, run_client};

#[test]
fn kcat_reads_back_acknowledged_records() {
    let Some(kcat) = kcat() else { return };
    let (_cluster, bootstrap) = cluster();
    let mut expected = String::new();
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let lines: String = (0..50).map(|i| format!("k{i}:{codec}-{i}\n")).collect();
        let all = ["-X", "acks=all", "-X", "enable.idempotence=true", "-z", codec];
        let to = ["-P", "-b", &bootstrap, "-t", "orders", "-K:", "-H", "codec=x"];
        run(kcat, &[&to[..], &all[..]].concat(), &lines);
        expected.extend((0..50).map(|i| format!("k{i} {codec}-{i} codec=x\n")));
    }
    // With -Z, an empty value is sent as null, which has length -1.
    run(kcat, &["-P", "-b", &bootstrap, "-t", "orders", "-K:", "-Z"], "gone:\n");
    expected.push_str("gone  \n");
    let from = ["-C", "-b", &bootstrap, "-t", "orders", "-o", "beginning", "-e", "-q"];
    let read = run(kcat, &[&from[..], &["-f", "%k %s %h\n"]].concat(), "");
    assert_eq!(read, expected);
    let sizes = run(kcat, &[&from[..], &["-f", "%S\n"]].concat(), "");
    assert_eq!(sizes.lines().last(), Some("-1"));
}

#[test]
fn kcat_loses_and_repeats_nothing_while_its_leader_stops() {
    let Some(kcat) = kcat() else { return };
    let (mut cluster, bootstrap) = cluster();
    let lines: Vec<String> = (0..600).map(|i| format!("spend {i}")).collect();
    // Create the topic first, so that its only partition has a leader.
    run(kcat, &["-P", "-b", &bootstrap, "-t", "spends"], "first\n");
    let listed = run(kcat, &["-L", "-b", &bootstrap, "-t", "spends"], "");
    let leader = listed.lines().find_map(|line| {
        let leader = line.trim().strip_prefix("partition 0, leader ")?;
        leader.split(',').next()
    });
    let leader = leader.expect("kcat should list the leader");
    let mut producer = Command::new(kcat);
    producer.args(["-P", "-E", "-b", &bootstrap, "-t", "spends", "-X", "acks=all"]);
    producer.args(["-X", "enable.idempotence=true", "-X", "linger.ms=2"]);
    let mut producer = TestProcess::start(&mut producer);
    let sent = AtomicUsize::new(0);
    thread::scope(|scope| {
        scope.spawn(|| {
            for line in &lines {
                producer.send_line(line);
                sent.fetch_add(1, Ordering::Relaxed);
                thread::sleep(Duration::from_millis(5));
            }
            producer.stdin = None;
        });
        while sent.load(Ordering::Relaxed) < 200 {
            thread::sleep(Duration::from_millis(1));
        }
        cluster.stop(leader.parse().expect("a number"));
        assert!(
            sent.load(Ordering::Relaxed) < lines.len(),
            "the producer finished before the stop"
        );
    });
    // kcat exits once all records are acknowledged.
    assert!(producer.wait().success());
    let from = ["-C", "-b", &bootstrap, "-t", "spends", "-o", "beginning", "-e", "-q"];
    let read = run(kcat, &from, "");
    let expected = ["first".to_owned()].into_iter().chain(lines);
    assert!(read.lines().eq(expected), "duplicate, missing or reordered records: {read}");
}

#[test]
fn kcat_and_the_core_clients_open_each_others_batches() {
    let Some(kcat) = kcat() else { return };
    let (_cluster, bootstrap) = cluster();
    for codec in ["gzip", "snappy", "lz4", "zstd"] {
        let lines: String = (0..500).map(|i| format!("{codec} of a line, {i}\n")).collect();
        run(kcat, &["-P", "-b", &bootstrap, "-t", codec, "-z", codec], &lines);
        run_client(&bootstrap, &format!("produce --topic {codec} --compression {codec}"), &lines);
        let expected = lines.repeat(2);
        let consume = format!("consume --topic {codec} --from-beginning --count 1000");
        let read = run_client(&bootstrap, &consume, "");
        let values = read.lines().map(|line| line.rsplit('\t').next().unwrap_or_default());
        assert!(values.eq(expected.lines()), "{codec} by kcat");
        let args = ["-C", "-b", &bootstrap, "-t", codec, "-o", "beginning", "-e", "-q"];
        assert!(run(kcat, &args, "") == expected, "{codec} by seedlog");
    }
}

#[test]
fn confluent_kafka_loses_and_repeats_nothing_while_leaders_stop() {
    let Some(python) = python() else { return };
    let (mut cluster, bootstrap) = cluster();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/confluent.py");
    let mut client = TestProcess::start(Command::new(python).args([script, &bootstrap]));
    let mut stopped = 0;
    loop {
        let line = client.next();
        let words: Vec<&str> = line.split(' ').collect();
        match &words[..] {
            ["stop", leader] => {
                stopped += 1;
                cluster.stop(leader.parse().expect("a number"));
            }
            ["start", leader] => {
                cluster.start(leader.parse().expect("a number"));
                client.send_line("started");
            }
            ["done"] => break,
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(stopped, 2);
    assert!(client.wait().success());
}

#[test]
fn the_core_clients_speak_the_same_protocol() {
    let (mut cluster, bootstrap) = cluster();
    let produce = "produce --topic own --key-separator :";
    let lines: String = (0..1_000).map(|i| format!("key:{i}\n")).collect();
    run_client(&bootstrap, produce, &lines);
    let read = run_client(&bootstrap, "consume --topic own --from-beginning --count 1000", "");
    let expected: String = (0..1_000).map(|i| format!("0\t{i}\tkey\t{i}\n")).collect();
    assert_eq!(read, expected);
    let mut whole = expected;
    for (number, codec) in (1..).zip(["gzip", "snappy", "lz4", "zstd"]) {
        run_client(&bootstrap, &format!("{produce} --compression {codec}"), &lines);
        whole.extend((0..1_000).map(|i| format!("0\t{}\tkey\t{i}\n", number * 1_000 + i)));
    }
    let read = run_client(&bootstrap, "consume --topic own --from-beginning --count 5000", "");
    assert!(read == whole, "compressed records should read back");
    cluster.assert_serving(3);
    assert!(cluster.request("nonsense").starts_with("unknown command"));
}

#[test]
fn closing_stdin_stops_the_cluster() {
    let (mut cluster, _) = cluster();
    assert!(cluster.close().success());
}
