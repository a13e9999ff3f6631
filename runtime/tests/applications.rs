//! Services that are built on this project, as processes beside their brokers, and both are killed
//! throughout. Here each record has one copy; `accounts` has the ledger.
//!
//! `SEEDLOG_TEST_STORM=300` lets it go on for so many seconds.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crate::data::seedlog;
use crate::processes::{Nodes, REPLICAS};
use crate::storm::{chosen, kill, lasts};
use crate::support::{BRISK, Talker, run, skipped};
use crate::transactions::Over;

const SECONDS: u64 = 25;
/// From one kill to the next, of brokers as of services.
const PACE: Duration = Duration::from_secs(3);
/// How long nothing may come once nobody is killed any more.
const TIMEOUT: Duration = Duration::from_secs(90);
const COPIERS: usize = 3;
/// The keys of the records that are copied.
const CUSTOMERS: usize = 20;

/// Kills a broker of three, and waits until it serves again.
pub type Replace<'a> = &'a mut (dyn FnMut(usize) + Send);

/// A process of a service, if they are built: Cargo puts them beside `seedlog`. Whoever is started
/// after a kill takes the place of its predecessor at once, by its `group.instance.id`.
pub fn member(service: &str, bootstrap: &str, number: usize) -> Option<Command> {
    let program = Path::new(env!("CARGO_BIN_EXE_seedlog")).with_file_name(service);
    if !program.exists() {
        skipped(&format!("there is no {service}: build it with cargo build --workspace"));
        return None;
    }
    let (mut member, name) = (Command::new(program), format!("{service}-{number}"));
    member.env("KAFKA_BROKERS", bootstrap).env("KAFKA_CLIENT_ID", &name);
    member.env("KAFKA_GROUP_INSTANCE_ID", &name).stderr(Stdio::null());
    Some(member)
}

/// Makes topics that any broker can be missing from.
pub fn create(bootstrap: &str, topics: &[&str]) {
    let kept = ["--partitions", "6", "--replication-factor", "3", "--set", "min.insync.replicas=2"];
    let args = [&["topic", "create", "--bootstrap", bootstrap], topics, &kept].concat();
    run(env!("CARGO_BIN_EXE_seedlog"), &args, "");
}

/// Kills brokers and members, one of each after the other, as long as the storm lasts. Says how
/// many.
pub fn storm(
    replace: Replace<'_>,
    members: &mut [Talker],
    start: impl Fn(usize) -> Talker,
) -> [usize; 2] {
    let (started, storm) = (Instant::now(), lasts(SECONDS));
    let each = |of: usize, seed: u32, replace: &mut dyn FnMut(usize)| {
        let (mut kills, mut chance) = (0, std::process::id() ^ seed);
        while started.elapsed() < storm {
            thread::sleep(PACE);
            replace(chosen(&mut chance, of));
            kills += 1;
        }
        kills
    };
    thread::scope(|scope| {
        let brokers = scope.spawn(|| each(3, 0, replace));
        let members = each(members.len(), 1 << 16, &mut |number| {
            kill(&mut members[number]);
            members[number] = start(number);
        });
        [brokers.join().expect("brokers start again"), members]
    })
}

/// Sends each customer numbers in turn, with the time, until it is over. Says how many.
fn send(bootstrap: &str, started: Instant, over: &AtomicBool) -> usize {
    let mut producer = seedlog();
    producer.args(["produce", "--topic", "orders", "--bootstrap", bootstrap]);
    producer.args(["--key-separator", ":"]);
    let mut producer = producer.stdin(Stdio::piped()).spawn().expect("it starts");
    let (mut input, mut sent) = (producer.stdin.take().expect("piped"), 0);
    while !over.load(Ordering::Relaxed) {
        let now = started.elapsed().as_millis();
        for customer in 0..CUSTOMERS {
            writeln!(input, "{customer}:{sent} {now}").expect("it reads");
            sent += 1;
        }
        thread::sleep(Duration::from_millis(20));
    }
    drop(input);
    assert!(producer.wait().expect("it ends").success(), "all are acknowledged");
    sent
}

/// What was read of the copies.
struct Copies {
    /// The numbers of each customer, in their order.
    numbers: Vec<Vec<usize>>,
    /// The longest time until a record had its copy.
    slowest: Duration,
}

fn read(
    lines: impl Iterator<Item = std::io::Result<String>>,
    started: Instant,
    seen: &AtomicUsize,
) -> Copies {
    let mut copies = Copies { numbers: vec![Vec::new(); CUSTOMERS], slowest: Duration::ZERO };
    for line in lines {
        let line = line.expect("text");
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

/// Waits until all are there, and a little longer for any that come twice.
fn settle(seen: &AtomicUsize, sent: usize) {
    let (mut last, mut since) = (0, Instant::now());
    while last < sent && since.elapsed() < TIMEOUT {
        thread::sleep(Duration::from_millis(100));
        let now = seen.load(Ordering::Relaxed);
        if now > last {
            (last, since) = (now, Instant::now());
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
    let start =
        |number| Talker::start(&mut member("copy", bootstrap, number).expect("it is there"));
    let mut copiers: Vec<Talker> = (0..COPIERS).map(start).collect();
    let (started, over, seen) = (Instant::now(), AtomicBool::new(false), AtomicUsize::new(0));
    let (kills, sent, copies) = thread::scope(|scope| {
        let mut reader = seedlog();
        reader.args(["consume", "--topic", "copies", "--from-beginning", "--bootstrap", bootstrap]);
        let mut reader = Talker::start(reader.args(["--set", "isolation.level=read_committed"]));
        let lines = reader.says.take().expect("piped");
        let reading = scope.spawn(|| read(lines, started, &seen));
        let until = Over(&over);
        let sender = scope.spawn(|| send(bootstrap, started, &over));
        let kills = storm(replace, &mut copiers, start);
        drop(until);
        let sent = sender.join().expect("all are sent");
        settle(&seen, sent);
        drop(reader);
        (kills, sent, reading.join().expect("all can be read"))
    });
    let [brokers, members] = kills;
    println!(
        "{sent} records, {brokers} brokers and {members} copiers killed; the slowest copy took {:?}",
        copies.slowest
    );
    for (customer, numbers) in copies.numbers.iter().enumerate() {
        let expected = (customer..sent).step_by(CUSTOMERS);
        let wrong = expected.clone().zip(numbers).find(|(expected, number)| expected != *number);
        assert_eq!(wrong, None, "customer {customer}: each number once, and in order");
        assert_eq!(numbers.len(), expected.count(), "customer {customer}");
    }
}

#[test]
fn each_record_has_one_copy_whichever_brokers_and_copiers_are_killed() {
    let nodes = Nodes::new("copied");
    let settings = [BRISK, REPLICAS].concat();
    let _controller = nodes.controller(&settings);
    let mut brokers = nodes.brokers(&settings);
    let bootstrap = nodes.bootstrap();
    each_record_has_one_copy(&bootstrap, &mut |index| {
        nodes.replace(index, &mut brokers[index], &settings);
    });
}
