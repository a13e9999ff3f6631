//! Disk failures in nodes that run as processes.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::thread;

use crate::data::{Directory, seedlog};
use crate::processes::{Nodes, REPLICAS, consumed};
use crate::small_disk::mount_small;
use crate::support::{FAST_SETTINGS, TestProcess, skipped, up_command, wait_until};

const DISK: &str = "40m";
/// The size of the file that initially occupies most of the disk.
const FILLER_BYTES: usize = 36 << 20;
/// The number of 1 kB records per round, which is more than the remaining space.
const ROUND: usize = 6_000;

/// Produces numbers, each padded with zeros to 1 kB.
fn produce(bootstrap: &str, numbers: std::ops::Range<usize>) {
    let mut command = seedlog();
    command.args(["produce", "--topic", "orders", "--set", "acks=all", "--bootstrap", bootstrap]);
    let mut producer = TestProcess::start(command.stderr(Stdio::null()));
    for number in numbers {
        producer.send_line(&format!("{number:01000}"));
    }
    assert!(producer.close().success(), "some records were not acknowledged");
}

fn has_all(bootstrap: &str, count: usize) {
    let mut found: Vec<usize> = consumed(bootstrap, count).into_values().flatten().collect();
    found.sort_unstable();
    assert!(found.iter().copied().eq(0..count), "found {} of {count} records", found.len());
}

fn check_full_disk(nodes: &Nodes) {
    let dir = nodes.data.0.join("1");
    if let Err(reason) = mount_small(&dir, DISK) {
        return skipped(&reason);
    }
    let taken = dir.join("taken");
    fs::write(&taken, vec![0; FILLER_BYTES]).expect("the disk should have space");
    let settings = [FAST_SETTINGS, REPLICAS].concat();
    let _controller = nodes.controller(&settings);
    let log = nodes.data.0.join("log");
    let stderr = File::create(&log).expect("the directory is there");
    let mut full = TestProcess::start(nodes.command("broker", 0, &settings).stderr(stderr));
    let others = [1, 2].map(|index| (index, nodes.start("broker", index, &settings)));
    nodes.await_serving(0, &mut full);
    let mut others = others.map(|(index, mut broker)| {
        nodes.await_serving(index, &mut broker);
        broker
    });

    produce(&nodes.bootstrap(), 0..ROUND);
    assert_eq!(full.wait().code(), Some(1));
    let log = fs::read_to_string(log).expect("valid UTF-8");
    let dir = dir.display().to_string();
    let names_file = |line: &str| line.contains(&dir) && line.contains("No space left on device");
    assert!(log.lines().any(names_file), "{log}");
    assert!(log.contains("its disk has failed; restart the node after fixing the disk"), "{log}");
    produce(&nodes.bootstrap(), ROUND..2 * ROUND);
    has_all(&nodes.bootstrap(), 2 * ROUND);

    let mut early = nodes.start("broker", 0, &settings);
    assert_eq!(early.wait().code(), Some(1), "the disk is still full");
    fs::remove_file(taken).expect("it should exist");
    let mut back = nodes.broker(0, &settings);
    wait_until(60, "the broker did not catch up", || !back.request("status").contains("behind in"));
    for other in &mut others {
        other.quit();
    }
    has_all(&nodes.at(0), 2 * ROUND);
}

#[test]
fn a_broker_stops_on_a_full_disk_and_catches_up_later() {
    let nodes = Nodes::new("full");
    // The mount is private to the thread and its child processes.
    thread::scope(|scope| {
        scope.spawn(|| check_full_disk(&nodes)).join().expect("the test thread should not panic")
    });
}

/// Brokers without a controller wait silently, so the controller must report the failure.
#[test]
fn a_controller_reports_a_failed_disk() {
    let data = Directory::new("voiceless");
    // Block the file in which the controller stores its vote.
    let blocker = data.0.join("controller-1/quorum-state.new");
    fs::create_dir_all(blocker).expect("the directory should be created");
    let mut cluster =
        TestProcess::start(up_command(1).arg("--data").arg(&data.0).stderr(Stdio::piped()));
    let stderr = BufReader::new(cluster.process.stderr.take().expect("piped"));
    let hint = "its disk has failed; restart the cluster";
    let log = format!("seedlog: controller 1 stopped: {hint}");
    assert!(stderr.lines().any(|line| line.expect("valid UTF-8") == log));
}
