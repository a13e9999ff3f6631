//! A node that has lost flushed records says so, and does not lead over intact ones.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use crate::data::{Directory, consumed_from, copy, produce, up};
use crate::support::{assert_exits, free_ports, start_cluster, up_command};

const FIRST: &str = "00000000000000000000.log";

/// Writes three records, each to its own segment, and stops the cluster.
fn stopped(name: &str) -> Directory {
    let data = Directory::new(name);
    let (mut cluster, bootstrap) = up(&data.0, free_ports(3), &["--set", "log.segment.bytes=100"]);
    ["1\n", "2\n", "3\n"].iter().for_each(|line| produce(&bootstrap, line));
    cluster.quit();
    data
}

fn cut(segment: &Path) {
    let file = fs::File::options().write(true).open(segment).expect("the segment should exist");
    file.set_len(file.metadata().expect("a size").len() - 20).expect("the file should be cut");
}

fn remove(path: &Path) {
    fs::remove_file(path).or_else(|_| fs::remove_dir_all(path)).expect("it should exist");
}

/// The kinds of damage to a broker's directory.
const DAMAGE: [fn(&Path); 4] = [
    |broker| cut(&broker.join("orders-0/00000000000000000002.log")),
    |broker| remove(&broker.join("orders-0").join(FIRST)),
    |broker| remove(&broker.join("orders-0")),
    |broker| {
        let segment = broker.join("orders-0/00000000000000000002.log");
        remove(&broker.join("checkpoints"));
        remove(&segment.with_extension("batches"));
        remove(&segment);
    },
];

/// Starts a damaged cluster, reads all records, and stops it. Returns its log.
fn recovers(data: &Directory) -> String {
    let (mut cluster, bootstrap) =
        start_cluster(up_command(3).arg("--data").arg(&data.0).stderr(Stdio::piped()));
    assert_eq!(consumed_from(&bootstrap, "orders", 3), ["1", "2", "3"]);
    // This write needs every replica that is in sync.
    produce(&bootstrap, "4\n");
    cluster.send_line("quit");
    cluster.read_stderr()
}

/// Any broker may have been the last leader, so each one is damaged in turn.
#[test]
fn a_damaged_replica_is_logged_and_repaired() {
    let data = stopped("undamaged");
    for (broker, (kind, damage)) in
        (1..=3).flat_map(|it| std::iter::repeat(it).zip(DAMAGE.iter().enumerate()))
    {
        let damaged = Directory::new("damaged");
        copy(&data.0, &damaged.0);
        damage(&damaged.0.join(format!("broker-{broker}")));
        let (log, message) =
            (recovers(&damaged), format!("broker {broker}: the log of orders-0 has lost"));
        assert!(log.contains(&message) && log.matches("has lost").count() == 1, "{kind}: {log}");
        recovers(&damaged);
    }
}

#[test]
fn a_replaced_broker_directory_needs_no_operator() {
    let data = stopped("replaced");
    for broker in 1..=3 {
        let damaged = Directory::new("emptied");
        copy(&data.0, &damaged.0);
        remove(&damaged.0.join(format!("broker-{broker}")));
        recovers(&damaged);
    }
}

#[test]
fn the_only_controller_does_not_start_with_an_incomplete_log() {
    let data = stopped("controller");
    cut(&data.0.join("controller-1/__cluster_metadata-0").join(FIRST));
    for _ in 0..2 {
        let mut command = up_command(3);
        assert_exits(command.arg("--data").arg(&data.0).stdin(Stdio::piped()), 1, "from a backup");
    }
    assert!(data.0.join("broker-1/orders-0").join(FIRST).exists());
}
