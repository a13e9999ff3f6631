//! Tests the proxy with a scripted server.

use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;
use std::thread;

use seedlog_clock::Clock;
use seedlog_proxy::{Address, ErrorKind, Peer, Socket};

use super::support::Application;
use crate::mysql::changes::Written;
use crate::mysql::databases::Databases;
use crate::mysql::wire::packet::Channel;

/// It offers every capability.
pub const GREETING: &[u8] = b"\x0a9.0\0\x01\0\0\0abcdefgh\0\xff\xff\x2d\x02\0\xff\xff\x15\
    \0\0\0\0\0\0\0\0\0\0ijklmnopqrst\0caching_sha2_password\0";
/// One affected row, with autocommit.
const IDLE: &[u8] = b"\0\x01\0\x02\0\0\0";
const OPEN: &[u8] = b"\0\x01\0\x03\0\0\0";
const DUPLICATE: &[u8] = b"\xff\x26\x04#23000";
const PING: &str = "";

/// Starts a server that expects requests with these beginnings, and responds with these packets.
fn scripted(script: &'static [(&str, &[u8])]) -> Arc<Databases> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = Address::Tcp(vec![listener.local_addr().unwrap()]);
    thread::spawn(move || {
        let socket = Socket::tcp(listener.accept().unwrap().0).unwrap();
        let mut proxy = Channel::new(Peer::new(Arc::new(socket)));
        proxy.send(GREETING).unwrap();
        assert!(proxy.read().unwrap()[32..].starts_with(b"seedlog\0\0"));
        proxy.send(IDLE).unwrap();
        for (request, response) in script {
            assert!(proxy.read().unwrap()[1..].starts_with(request.as_bytes()), "{request}");
            proxy.send(response).unwrap();
        }
        let _end = proxy.read();
    });
    Arc::new(Databases::new(address, &Clock::real(), Arc::default()))
}

#[test]
fn an_error_ends_a_query_and_undoes_only_its_statement() {
    let server = scripted(&[
        ("BEGIN", OPEN),
        ("INSERT a", OPEN),
        ("INSERT b", DUPLICATE),
        (PING, OPEN),
        ("COMMIT", IDLE),
    ]);
    let mut application = Application::connect(server.clone(), "");
    application.check(
        "BEGIN; INSERT a VALUES (';'); INSERT b VALUES (2); INSERT c VALUES (3)",
        "commits Committed; Insert a(;) 1[] Open; Insert b(2) error 1062 Undone(1)",
    );
    let mut written = Written::default();
    server.changes.take_ended(&mut written);
    assert!(written.words.is_empty());
    application.check("COMMIT", "commits Committed");
    server.changes.take_ended(&mut written);
    assert!(written.words.contains("a"));
}

#[test]
fn a_deadlock_and_a_failed_commit_roll_back_but_a_timeout_does_not() {
    let server =
        scripted(&[("BEGIN", OPEN), ("ROLLBACK", IDLE), ("BEGIN", OPEN), ("ROLLBACK", IDLE)]);
    let mut application = Application::connect(server, "");
    application.run("BEGIN").unwrap();
    application.fail_next(ErrorKind::LockTimeout);
    application.check("DELETE FROM a", "Delete a() error 1205 Undone(1)");
    application.fail_next(ErrorKind::Conflict);
    application.check("DELETE FROM a", "Delete a() error 1213 RolledBack");
    application.run("BEGIN").unwrap();
    application.fail_next(ErrorKind::ReadOnly);
    application.check("COMMIT", "commits error 1290 RolledBack");
}

#[test]
fn an_update_counts_the_matched_rows() {
    let server = scripted(&[("UPDATE", b"\0\0\0\x02\0\0\0\x1bRows matched: 2  Changed: 0")]);
    Application::connect(server, "")
        .check("UPDATE a SET b = 1", "Update a(1) commits 2[] Committed");
}
