//! Malformed requests: the broker closes the connection and keeps serving other clients.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::process::Stdio;
use std::time::Duration;

use seedlog::record::{Builder, Compression, HEADER_BYTES, repack, verify};
use seedlog::time::Timestamp;

use crate::processes::Nodes;
use crate::support::{FAST_SETTINGS, cluster, cluster_with, run_client, wait_until};

pub fn dial(bootstrap: &str) -> TcpStream {
    let first = bootstrap.split(',').next().expect("the list should not be empty");
    let stream = TcpStream::connect(first).expect("the connection should be open");
    stream
        .set_read_timeout(Some(Duration::from_secs(20)))
        .expect("setting a timeout should succeed");
    stream
}

/// Sends bytes, closes the write side, and returns everything received until the broker
/// disconnects.
fn response_to(bootstrap: &str, bytes: &[u8]) -> Vec<u8> {
    let mut stream = dial(bootstrap);
    // The broker may disconnect before it has read everything.
    let _ = stream.write_all(bytes);
    let _ = stream.shutdown(Shutdown::Write);
    let mut response = Vec::new();
    match stream.read_to_end(&mut response) {
        Ok(_) => response,
        Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => response,
        Err(error) => panic!("the connection stayed open: {error}"),
    }
}

pub fn frame(key: i16, version: i16, body: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    let length = i32::try_from(10 + body.len()).expect("small");
    frame.extend(length.to_be_bytes());
    frame.extend(key.to_be_bytes());
    frame.extend(version.to_be_bytes());
    frame.extend([0, 0, 0, 7, 0xff, 0xff]);
    frame.extend(body);
    frame
}

fn i16_at(bytes: &[u8], at: usize) -> i16 {
    i16::from_be_bytes([bytes[at], bytes[at + 1]])
}

/// Sends one request, and returns the response without its length prefix.
pub fn exchange(bootstrap: &str, frame: &[u8]) -> Vec<u8> {
    let mut stream = dial(bootstrap);
    stream.write_all(frame).expect("I/O should succeed");
    let mut length = [0; 4];
    stream.read_exact(&mut length).expect("a response should arrive");
    let mut response = vec![0; usize::try_from(i32::from_be_bytes(length)).expect("a length")];
    stream.read_exact(&mut response).expect("the response should be complete");
    response
}

/// Returns the key and version range of each advertised API.
fn served(bootstrap: &str) -> Vec<(i16, i16, i16)> {
    let response = exchange(bootstrap, &frame(18, 0, &[]));
    assert_eq!(response[..6], [0, 0, 0, 7, 0, 0]);
    let rows = response[10..].as_chunks::<6>().0.iter();
    rows.map(|row| (i16_at(row, 0), i16_at(row, 2), i16_at(row, 4))).collect()
}

/// Sends garbage in every version of every API, and checks the server's health after each API.
fn send_garbage(at: &str, mut check_health: impl FnMut()) {
    let apis = served(at);
    assert!(apis.len() >= 12, "{apis:?}");
    for (key, from, to) in apis {
        for version in from..=to {
            let mut bodies = vec![vec![]];
            bodies.extend([0, 0x7f, 0x80, 0xff].map(|byte| vec![byte; 64]));
            // Put a maximal array length at each early position, after zeros and after nulls.
            for before in 0..24 {
                bodies.push([&vec![0; before][..], &[0x7f, 0xff, 0xff, 0xff]].concat());
                bodies.push([&vec![0; before][..], &[0xff, 0xff, 0xff, 0xff, 0x0f]].concat());
                bodies.push([&[0xff, 0xff], &vec![0; before][..], &[0x7f; 4]].concat());
            }
            for body in bodies {
                response_to(at, &frame(key, version, &body));
            }
        }
        check_health();
    }
}

#[test]
fn garbage_in_any_api_version_affects_only_its_connection() {
    let (mut cluster, bootstrap) = cluster_with(Stdio::null());
    send_garbage(&bootstrap, || cluster.assert_serving(3));
}

#[test]
fn garbage_sent_to_a_controller_affects_only_its_connection() {
    let nodes = Nodes::new("garbage");
    let mut controller = nodes.controller(FAST_SETTINGS);
    // The controller becomes leader only after it has stored its own vote.
    let mut is_leader = || controller.request("status") == "leads the quorum";
    wait_until(20, "the controller did not become leader", &mut is_leader);
    send_garbage(&nodes.at(3), || assert!(is_leader()));
    let _broker = nodes.broker(0, FAST_SETTINGS);
    let of_controllers: Vec<i16> = [52, 53, 54, 56, 59, 62, 63, 67].into();
    let offered = |at: &str| served(at).into_iter().map(|(key, ..)| key).collect::<Vec<_>>();
    let controllers = offered(&nodes.at(3));
    let brokers = offered(&nodes.at(0));
    assert!(of_controllers.iter().all(|key| controllers.contains(key)), "{controllers:?}");
    assert!(!of_controllers.iter().any(|key| brokers.contains(key)), "{brokers:?}");
    for key in of_controllers {
        assert!(response_to(&nodes.at(0), &frame(key, 1, &[0; 64])).is_empty(), "API {key}");
    }
}

#[test]
fn malformed_frames_close_the_connection() {
    let (mut cluster, bootstrap) = cluster_with(Stdio::null());
    let metadata = frame(3, 1, &[0xff, 0xff, 0xff, 0xff]);
    assert!(!response_to(&bootstrap, &metadata).is_empty(), "a valid request got no response");
    let over_long = (100_i32 << 20) + 1;
    let malformed: [&[u8]; 9] = [
        &[],
        &[0, 0],
        &[0, 0, 0, 0],
        &[0, 0, 0, 4, 0, 3, 0, 1],
        &[0x80, 0, 0, 0, 0, 3, 0, 1],
        &[0xff, 0xff, 0xff, 0xff],
        &over_long.to_be_bytes(),
        &metadata[..metadata.len() - 1],
        // A client ID that is longer than the frame.
        &[0, 0, 0, 10, 0, 3, 0, 1, 0, 0, 0, 7, 0x7f, 0xff],
    ];
    for bytes in malformed {
        assert!(response_to(&bootstrap, bytes).is_empty(), "{bytes:?}");
    }
    for key in [-1, 4, 77, 999, i16::MAX] {
        assert!(response_to(&bootstrap, &frame(key, 0, &[0; 16])).is_empty(), "API {key}");
    }
    for (key, _, to) in served(&bootstrap).into_iter().filter(|(key, ..)| *key != 18) {
        for version in [-1, to + 1, i16::MAX] {
            let response = response_to(&bootstrap, &frame(key, version, &[0; 16]));
            assert!(response.is_empty(), "version {version} of API {key}");
        }
    }
    cluster.assert_serving(3);
}

#[cfg(target_os = "linux")]
#[test]
fn an_announced_frame_length_does_not_allocate() {
    let (mut cluster, bootstrap) = cluster_with(Stdio::null());
    let announced = (100_i32 << 20).to_be_bytes();
    let mut waiting: Vec<TcpStream> = (0..200).map(|_| dial(&bootstrap)).collect();
    waiting.iter_mut().for_each(|stream| stream.write_all(&announced).expect("I/O should succeed"));
    cluster.assert_serving(3);
    let kib = cluster.memory_kib("VmSize:");
    assert!(kib < 4 << 20, "200 announced frames of 100 MiB reserved {kib} KiB");
}

#[test]
fn an_unknown_api_versions_version_keeps_the_connection_open() {
    let (_cluster, bootstrap) = cluster();
    for version in [5, 6, 99, i16::MAX] {
        let sent = [frame(18, version, &[0x7f; 40]), frame(18, 0, &[])].concat();
        let response = response_to(&bootstrap, &sent);
        let length = usize::try_from(i16_at(&response, 2)).expect("a length");
        assert_eq!(
            response[4..10],
            [0, 0, 0, 7, 0, 35],
            "expected UNSUPPORTED_VERSION in version 0"
        );
        let next = &response[4 + length..];
        assert_eq!(next[4..10], [0, 0, 0, 7, 0, 0], "the next request should succeed");
        assert_eq!(response[10..16], [0, 0, 0, 1, 0, 18], "the error should list only ApiVersions");
    }
}

#[test]
fn an_invalid_compressed_batch_is_rejected() {
    let (_cluster, bootstrap) = cluster();
    run_client(&bootstrap, "produce --topic broken", "good\n");
    let mut builder = Builder::new();
    builder.append(Timestamp(1), None, Some(b"lost"));
    let good = builder.build();
    let header = verify(&good).expect("whole");
    let bad = repack(&header, Compression::Zstd, &good[HEADER_BYTES..]);
    let length = |bytes: &[u8]| i32::try_from(bytes.len()).expect("small").to_be_bytes();
    // Produce version 3: no transactional ID, acks=all, a 5 s timeout, one topic, partition 0.
    let mut body = vec![0xff, 0xff, 0xff, 0xff, 0, 0, 0x13, 0x88, 0, 0, 0, 1, 0, 6];
    body.extend(b"broken\0\0\0\x01\0\0\0\0");
    body.extend(length(&bad));
    body.extend(&bad[..]);
    // Skip the correlation ID, topic count, topic name, partition count and index.
    let error_code = |broker| i16_at(&exchange(broker, &frame(0, 3, &body)), 4 + 4 + 2 + 6 + 4 + 4);
    let mut responses: Vec<i16> = bootstrap.split(',').map(error_code).collect();
    responses.sort_unstable();
    assert_eq!(responses, [6, 6, 87], "the leader should return INVALID_RECORD");
    run_client(&bootstrap, "produce --topic broken", "more\n");
    let read = run_client(&bootstrap, "consume --topic broken --from-beginning --count 2", "");
    assert_eq!(read, "0\t0\tnull\tgood\n0\t1\tnull\tmore\n");
}
