//! Runs services built on seedlog while they and their brokers are killed repeatedly. This module
//! checks exactly-once copying, and `accounts` checks the ledger.
//!
//! Set `SEEDLOG_TEST_STORM=300` to run for that many seconds.

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::broker_kills::{duration, random_index};
use crate::data::seedlog;
use crate::processes::{Nodes, REPLICAS};
use crate::support::{FAST_SETTINGS, SEEDLOG, TestProcess, run_client, skipped};
use crate::transactions::SetOnDrop;

const SECONDS: u64 = 25;
/// The interval between kills, for both brokers and services.
const PACE: Duration = Duration::from_secs(3);
/// How long to wait for progress after the last kill.
const TIMEOUT: Duration = Duration::from_secs(90);
const COPIERS: usize = 3;
/// The number of distinct record keys.
const CUSTOMERS: usize = 20;

/// Kills one of three brokers, and waits until it is serving again.
pub type Replace<'a> = &'a mut (dyn FnMut(usize) + Send);

/// Returns the command for a service, or `None` if Cargo has not built it next to `seedlog`. A
/// restarted process replaces its predecessor immediately, through its `group.instance.id`.
pub fn member(service: &str, bootstrap: &str, number: usize) -> Option<Command> {
    let program = Path::new(SEEDLOG).with_file_name(service);
    if !program.exists() {
        skipped(&format!("the {service} service is missing; run cargo build --release"));
        return None;
    }
    let mut member = Command::new(program);
    let name = format!("{service}-{number}");
    member.env("KAFKA_BROKERS", bootstrap).env("KAFKA_CLIENT_ID", &name);
    member.env("KAFKA_GROUP_INSTANCE_ID", &name).stderr(Stdio::null());
    Some(member)
}

/// Creates topics that tolerate the loss of any one broker.
pub fn create(bootstrap: &str, topics: &[&str]) {
    let options = "--partitions 6 --replication-factor 3 --set min.insync.replicas=2";
    run_client(bootstrap, &format!("topic create {} {options}", topics.join(" ")), "");
}

/// Kills brokers and group members, one of each at a time, for the duration of the test. Returns
/// how many of each were killed.
pub fn kill_repeatedly(
    replace: Replace<'_>,
    members: &mut [TestProcess],
    start: impl Fn(usize) -> TestProcess,
) -> [usize; 2] {
    let started = Instant::now();
    let kill_phase = duration(SECONDS);
    let each = |of: usize, seed: u32, replace: &mut dyn FnMut(usize)| {
        let mut kills = 0;
        let mut rng = std::process::id() ^ seed;
        while started.elapsed() < kill_phase {
            thread::sleep(PACE);
            replace(random_index(&mut rng, of));
            kills += 1;
        }
        kills
    };
    thread::scope(|scope| {
        let brokers = scope.spawn(|| each(3, 0, replace));
        let members = each(members.len(), 1 << 16, &mut |number| {
            members[number].kill();
            members[number] = start(number);
        });
        [brokers.join().expect("brokers should restart"), members]
    })
}

/// Sends numbered, timestamped records for each customer until `over` is set. Returns the count.
fn send(bootstrap: &str, started: Instant, over: &AtomicBool) -> usize {
    let mut producer = seedlog();
    producer.args(["produce", "--topic", "orders", "--bootstrap", bootstrap]);
    producer.args(["--key-separator", ":"]);
    let mut producer = TestProcess::start(&mut producer);
    let mut sent = 0;
    while !over.load(Ordering::Relaxed) {
        let now = started.elapsed().as_millis();
        for customer in 0..CUSTOMERS {
            producer.send_line(&format!("{customer}:{sent} {now}"));
            sent += 1;
        }
        thread::sleep(Duration::from_millis(20));
    }
    assert!(producer.close().success(), "some records were not acknowledged");
    sent
}

/// The records read from the output topic.
struct Copies {
    /// The numbers for each customer, in the order read.
    numbers: Vec<Vec<usize>>,
    /// The highest end-to-end latency.
    slowest: Duration,
}

fn read(
    lines: impl Iterator<Item = std::io::Result<String>>,
    started: Instant,
    seen: &AtomicUsize,
) -> Copies {
    let mut copies = Copies { numbers: vec![Vec::new(); CUSTOMERS], slowest: Duration::ZERO };
    for line in lines {
        let line = line.expect("valid UTF-8");
        let fields: Vec<&str> = line.split('\t').collect();
        let [_, _, customer, value] = fields[..] else { panic!("{line:?}") };
        let (number, sent) = value.split_once(' ').expect("a number and a time");
        let sent = Duration::from_millis(sent.parse().expect("a time"));
        copies.slowest = copies.slowest.max(started.elapsed().saturating_sub(sent));
        let customer: usize = customer.parse().expect("a customer");
        copies.numbers[customer].push(number.parse().expect("a number"));
        seen.fetch_add(1, Ordering::Relaxed);
    }
    copies
}

/// Waits for all records, and a little longer for any duplicates.
fn await_records(seen: &AtomicUsize, sent: usize) {
    let mut last = 0;
    let mut since = Instant::now();
    while last < sent && since.elapsed() < TIMEOUT {
        thread::sleep(Duration::from_millis(100));
        let now = seen.load(Ordering::Relaxed);
        if now > last {
            last = now;
            since = Instant::now();
        }
    }
    thread::sleep(Duration::from_secs(3));
}

/// Copies records exactly once while brokers and copiers are killed.
pub fn each_record_has_one_copy(bootstrap: &str, replace: Replace<'_>) {
    if member("copy", bootstrap, 0).is_none() {
        return;
    }
    create(bootstrap, &["orders", "copies"]);
    let start = |number| {
        TestProcess::start(&mut member("copy", bootstrap, number).expect("it should exist"))
    };
    let mut copiers: Vec<TestProcess> = (0..COPIERS).map(start).collect();
    let started = Instant::now();
    let over = AtomicBool::new(false);
    let seen = AtomicUsize::new(0);
    let (kills, sent, copies) = thread::scope(|scope| {
        let mut reader = seedlog();
        reader.args(["consume", "--topic", "copies", "--from-beginning", "--bootstrap", bootstrap]);
        let mut reader =
            TestProcess::start(reader.args(["--set", "isolation.level=read_committed"]));
        let lines = reader.stdout.take().expect("piped");
        let reading = scope.spawn(|| read(lines, started, &seen));
        let until = SetOnDrop(&over);
        let sender = scope.spawn(|| send(bootstrap, started, &over));
        let kills = kill_repeatedly(replace, &mut copiers, start);
        drop(until);
        let sent = sender.join().expect("the sender should not panic");
        await_records(&seen, sent);
        drop(reader);
        (kills, sent, reading.join().expect("the reader should not panic"))
    });
    let [brokers, members] = kills;
    println!(
        "{sent} records, {brokers} brokers and {members} copiers killed; slowest copy: {:?}",
        copies.slowest
    );
    for (customer, numbers) in copies.numbers.iter().enumerate() {
        let expected = (customer..sent).step_by(CUSTOMERS);
        let mismatch = expected.clone().zip(numbers).find(|(expected, number)| expected != *number);
        assert_eq!(mismatch, None, "customer {customer}: duplicate, missing or reordered record");
        assert_eq!(numbers.len(), expected.count(), "customer {customer}");
    }
}

/// Runs a test on three broker processes.
pub fn on_seedlog(name: &str, test: fn(&str, Replace<'_>)) {
    let nodes = Nodes::new(name);
    let settings = [FAST_SETTINGS, REPLICAS].concat();
    let _controller = nodes.controller(&settings);
    let mut brokers = nodes.brokers(&settings);
    test(&nodes.bootstrap(), &mut |index| nodes.replace(index, &mut brokers[index], &settings));
}

#[test]
fn each_record_has_one_copy_whichever_brokers_and_copiers_are_killed() {
    on_seedlog("copied", each_record_has_one_copy);
}
