//! A replica that has lost flushed records is reported, and does not lead over intact ones.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use crate::data::{Directory, consumed_from, copy, produce, seedlog, up};
use crate::support::{TestProcess, free_ports};

fn cut(log: &Path) {
    let file = fs::File::options().write(true).open(log.join("00000000000000000000.log"));
    let file = file.expect("the segment should exist");
    file.set_len(file.metadata().expect("a size").len() - 20).expect("the file should be cut");
}

fn remove(log: &Path) {
    fs::remove_dir_all(log).expect("the directory should exist");
}

/// Any broker may have been the last leader, so each one is damaged in turn.
#[test]
fn a_damaged_replica_is_logged_and_repaired() {
    let data = Directory::new("undamaged");
    let (mut cluster, bootstrap) = up(&data.0, free_ports(3), &[]);
    ["1\n", "2\n", "3\n"].iter().for_each(|line| produce(&bootstrap, line));
    cluster.send_line("quit");
    cluster.process.wait().expect("the process should exit");
    let kinds: [(fn(&Path), _); 2] = [(cut, "--in-process"), (remove, "--processes")];
    for (broker, (damage, more)) in (1..=3).flat_map(|broker| kinds.map(|kind| (broker, kind))) {
        let damaged = Directory::new("damaged");
        copy(&data.0, &damaged.0);
        let log = |broker| damaged.0.join(format!("broker-{broker}/orders-0"));
        damage(&log(broker));
        let mut command = seedlog();
        command.args(["up", "--port", &free_ports(3).to_string(), "--data"]).arg(&damaged.0);
        let mut cluster = TestProcess::start(command.arg(more).stderr(Stdio::piped()));
        let bootstrap = cluster.next().split_off("bootstrap: ".len());
        assert_eq!(
            consumed_from(&bootstrap, "orders", 3),
            ["1", "2", "3"],
            "broker {broker} {more:?}"
        );
        cluster.send_line("quit");
        let output = std::io::read_to_string(cluster.process.stderr.take().expect("piped"));
        let (output, message) =
            (output.expect("text"), format!("broker {broker}: the log of orders-0 has lost"));
        assert!(output.contains(&message) && output.matches("has lost").count() == 1, "{output}");
    }
}
