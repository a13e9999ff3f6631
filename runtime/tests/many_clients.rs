//! Many concurrent clients, clients that do not read their responses, and the limits on both.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Stdio;
use std::thread;
use std::time::Duration;

use crate::malformed::{dial, frame};
use crate::support::{TestProcess, cluster_of, run_client, wait_until};

const IDLE: usize = 1_000;
const BUSY: usize = 200;
const REQUESTS_PER_CLIENT: usize = 20;

/// Returns whether a Metadata request gets a response.
fn is_served(stream: &mut TcpStream) -> bool {
    let mut length = [0; 4];
    let sent = stream.write_all(&frame(3, 1, &[0xff; 4]));
    if sent.and_then(|()| stream.read_exact(&mut length)).is_err() {
        return false;
    }
    let mut response = vec![0; usize::try_from(i32::from_be_bytes(length)).expect("a length")];
    stream.read_exact(&mut response).is_ok() && response[..4] == [0, 0, 0, 7]
}

fn single_broker(settings: &[&str]) -> (TestProcess, String) {
    cluster_of(1, &[], settings, Stdio::null())
}

#[test]
fn idle_clients_do_not_starve_busy_ones() {
    let (_cluster, bootstrap) = single_broker(&[]);
    let mut idle: Vec<TcpStream> = (0..IDLE).map(|_| dial(&bootstrap)).collect();
    thread::scope(|scope| {
        for _ in 0..BUSY {
            scope.spawn(|| {
                let mut stream = dial(&bootstrap);
                assert!((0..REQUESTS_PER_CLIENT).all(|_| is_served(&mut stream)));
            });
        }
    });
    assert!(idle.iter_mut().step_by(100).all(is_served), "an idle client was not served");
}

#[test]
fn connections_per_address_are_limited() {
    let (_cluster, bootstrap) = single_broker(&["max.connections.per.ip=3"]);
    let mut first: Vec<TcpStream> = (0..3).map(|_| dial(&bootstrap)).collect();
    assert!(first.iter_mut().all(is_served));
    assert!(!is_served(&mut dial(&bootstrap)));
    first.pop();
    wait_until(10, "the slot was not released", || is_served(&mut dial(&bootstrap)));
}

#[cfg(target_os = "linux")]
#[test]
fn a_client_that_does_not_read_holds_only_one_response() {
    let (cluster, bootstrap) = single_broker(&[]);
    let lines = format!("{}\n", "x".repeat(900_000)).repeat(20);
    run_client(&bootstrap, "produce --topic large", &lines);
    let memory = || cluster.memory_kib("VmRSS:") >> 10;
    let before = memory();
    // Send 64 Fetch version 4 requests, each for all 18 MB of partition 0.
    let max_bytes = (50_i32 << 20).to_be_bytes();
    let mut body = vec![0xff, 0xff, 0xff, 0xff, 0, 0, 1, 0, 0, 0, 0, 1];
    body.extend(max_bytes);
    body.extend(b"\0\0\0\0\x01\0\x05large\0\0\0\x01\0\0\0\0\0\0\0\0\0\0\0\0");
    body.extend(max_bytes);
    let mut stalled = dial(&bootstrap);
    stalled.write_all(&frame(1, 4, &body).repeat(64)).expect("I/O should succeed");
    let mut length = [0; 4];
    stalled.read_exact(&mut length).expect("a response should arrive");
    assert!(i32::from_be_bytes(length) > 17 << 20, "{length:?}");
    for _ in 0..20 {
        assert!(is_served(&mut dial(&bootstrap)));
        thread::sleep(Duration::from_millis(50));
    }
    let after = memory();
    assert!(after < before + 200, "from {before} to {after} MiB");
}
