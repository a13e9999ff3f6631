//! Runs kcat against brokers that have racks or quotas.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::malformed::{exchange, frame};
use crate::support::{cluster_of, kcat, run};

#[test]
fn kcat_reads_from_the_replica_in_its_rack() {
    let Some(kcat) = kcat() else { return };
    let selector =
        "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector";
    let (_cluster, bootstrap) = cluster_of(3, &["--racks", "a,b,c"], &[selector], Stdio::inherit());
    run(kcat, &["-P", "-b", &bootstrap, "-t", "orders", "-X", "acks=all"], "one\ntwo\n");
    let is_redirected = |rack: &&str| {
        let mut command = Command::new(kcat);
        command.args(["-C", "-b", &bootstrap, "-t", "orders", "-o", "beginning", "-c", "2"]);
        command.args(["-d", "topic,fetch", "-X", &format!("client.rack={rack}")]);
        let output = command.output().expect("kcat should run");
        assert_eq!(output.stdout, b"one\ntwo\n");
        String::from_utf8_lossy(&output.stderr).contains("preferred replica")
    };
    // The leader is in one of the racks.
    assert_eq!(["a", "b", "c"].into_iter().filter(is_redirected).count(), 2);
}

/// Sets the default `producer_byte_rate` of client ids with AlterClientQuotas version 0.
fn limit_producers(broker: &str, rate: f64) {
    let one = 1_i32.to_be_bytes();
    let entity: [&[u8]; 4] = [&one, &one, b"\0\x09client-id", &[0xff, 0xff]];
    let change: [&[u8]; 4] = [&one, b"\0\x12producer_byte_rate", &rate.to_be_bytes(), &[0, 0]];
    let response = exchange(broker, &frame(49, 0, &[entity.concat(), change.concat()].concat()));
    // The error code follows the correlation id, the throttle time and the number of entries.
    assert_eq!(response[12..14], [0, 0]);
}

#[test]
fn a_quota_slows_kcat_down_and_loses_nothing() {
    let Some(kcat) = kcat() else { return };
    let (_cluster, bootstrap) = cluster_of(1, &[], &["quota.window.num=2"], Stdio::inherit());
    limit_producers(&bootstrap, 20_000.0);
    let to = ["-P", "-b", &bootstrap, "-t", "orders", "-X", "batch.num.messages=1"];
    run(kcat, &to, "first\n");
    // The quota allows one second's worth at once, and the rest takes three more seconds.
    let lines = format!("{}\n", "x".repeat(2_000)).repeat(40);
    let start = Instant::now();
    run(kcat, &to, &lines);
    assert!(start.elapsed() >= Duration::from_secs(2), "{:?}", start.elapsed());
    let read = run(kcat, &["-C", "-b", &bootstrap, "-t", "orders", "-o", "1", "-e", "-q"], "");
    assert_eq!(read, lines);
}
