use super::*;
use crate::Transaction::{self, Committed, Open, RolledBack, Undone};

const INSERT: &str =
    "P\0insert into t values ($1)\0\0\0|B\0\0\0\0\0\x01\0\0\0\x0242\0\0|E\0\0\0\0\0";
const INSERTED: &str = "1|2|D\0\x01\0\0\0\x017|CINSERT 0 1\0";

fn with_length(body: &str) -> Vec<u8> {
    [&u32::try_from(body.len() + 4).unwrap().to_be_bytes(), body.as_bytes()].concat()
}

/// Encodes messages that are separated by `|`. The first character of each is its type.
fn messages(script: &str) -> Vec<u8> {
    script.split('|').flat_map(|m| [m[..1].into(), with_length(&m[1..])].concat()).collect()
}

/// Reads messages of these types, and returns their bodies.
fn expect_types(wire: &Wire, types: &str) -> String {
    let bodies = types.bytes().flat_map(|kind| {
        wire.expect([kind, 0, 0, 0]);
        wire.take(usize::from(wire.take(1)[0]) - 4)
    });
    String::from_utf8(bodies.collect()).unwrap()
}

fn upstream(address: Address) -> Upstream {
    Upstream::Postgres { address, database: "copy".into() }
}

fn log_in(test: &Fixture) -> Wire {
    test.client.send(with_length("\0\x03\0\x02database\0a\0user\0u\0database\0b\0\0"));
    let server = test.accept();
    server.expect(with_length("\0\x03\0\x02user\0u\0database\0copy\0\0"));
    server.send(messages("R\0\0\0\x03|R\0\0\0\0|ZI"));
    test.client.send(messages("psecret\0"));
    expect_types(&server, "p");
    expect_types(&test.client, "RRZ");
    server
}

fn commits(event: Event) -> bool {
    let Event::Request(Request::Sql { commits, .. }) = event else { panic!("{event:?}") };
    commits
}

fn outcome(event: Event) -> Transaction {
    let Event::Response(Response::Sql { transaction, .. }) = event else { panic!("{event:?}") };
    transaction
}

fn query(test: &Fixture, server: &Wire, sql: &str, reply: &str) -> (bool, Transaction) {
    test.client.send(messages(&format!("Q{sql}\0")));
    let request = test.pass();
    expect_types(server, "Q");
    server.send(messages(reply));
    let response = test.pass();
    test.client.expect(messages(reply));
    (commits(request), outcome(response))
}

#[test]
fn transactions_are_followed() {
    let test = Fixture::new(upstream);
    let server = log_in(&test);
    let run = |sql, reply| query(&test, &server, sql, reply);
    assert_eq!(run("begin; table t; savepoint a", "C\0|C\0|C\0|ZT"), (false, Open));
    assert_eq!(run("table t; table u", "C\0|EC42P01\0\0|ZE"), (false, Open));
    assert_eq!(run("rollback to a", "C\0|ZT"), (false, Undone(2)));
    assert_eq!(run("commit and chain", "C\0|ZT"), (true, Committed));
    assert_eq!(run("table u", "EC42P01\0\0|ZE"), (false, Open));
    assert_eq!(run("commit", "C\0|ZI"), (false, RolledBack));
    assert_eq!(run("begin; commit", "C\0|EC23505\0\0|ZI"), (true, RolledBack));
    assert_eq!(run("table t; commit; table u", "C\0|C\0|EC42P01\0\0|ZI"), (true, Committed));
    server.send(messages("Anotification"));
    expect_types(&test.client, "A");
}

#[test]
fn sync_commits_even_after_a_disconnect() {
    let test = Fixture::new(upstream);
    let server = log_in(&test);
    test.client.send(messages(&format!("{INSERT}|H|S")));
    assert!(!commits(test.pass()));
    expect_types(&server, "PBEH");
    server.send(messages(INSERTED));
    assert_eq!(outcome(test.pass()), Open);
    assert!(commits(test.event()));
    test.proxy.disconnect_all();
    assert_eq!(test.client.rest(), "");
    test.decisions.send(Decision::Forward).unwrap();
    expect_types(&server, "S");
    server.send(messages("ZI"));
    assert_eq!(outcome(test.pass()), Committed);
    assert_eq!(server.rest(), "");
}

#[test]
fn a_failed_commit_is_rolled_back_and_skips_to_sync() {
    let test = Fixture::new(upstream);
    let server = log_in(&test);
    query(&test, &server, "begin", "C\0|ZT");
    test.client.send(messages(&format!("{}|{INSERT}|S", INSERT.replace("insert", "commit --"))));
    assert!(commits(test.decide(Decision::Fail(0))));
    expect_types(&server, "PBH");
    server.send(messages("1|2"));
    assert!(expect_types(&server, "PBECCE").contains("ROLLBACK"));
    server.send(messages("1|2|CROLLBACK\0|3|3|EC34000\0\0"));
    assert_eq!(outcome(test.pass()), RolledBack);
    expect_types(&server, "S");
    server.send(messages("ZI"));
    assert!(expect_types(&test.client, "12EZ").contains("C40001"));
}

#[test]
fn a_disconnect_ends_a_copy() {
    let test = Fixture::new(upstream);
    let server = log_in(&test);
    test.client.send_last(messages("Qcopy t from stdin\0|S|d1\n"));
    test.pass();
    server.send(messages("G\0\0\0"));
    expect_types(&server, "QdfH");
    server.send(messages("EC57014\0\0|ZI"));
    assert_eq!(outcome(test.pass()), RolledBack);
}

#[test]
fn unusable_connections_are_explained() {
    for (bytes, problem) in [
        (b"\x16\x03\x01".to_vec(), "TLS"),
        (b"\0\0\0\x08\x04\xd2\x16\x2f".to_vec(), "TLS"),
        (with_length("\0\x03\0\0replication\0database\0\0"), "private server"),
        (with_length("\0\x03\0\0replication\0true\0\0"), "physical"),
    ] {
        let test = Fixture::new(upstream);
        test.client.send_last(bytes);
        test.expect_problem(problem);
        let refused = Wire::new(TcpStream::connect(test.proxy.address()).unwrap());
        refused.send(with_length("\0\x03\0\0\0"));
        assert!(refused.rest().contains("57P03"));
    }
}

proptest! {
    #[test]
    fn fuzz_startup(bytes in corrupted(with_length("\0\x03\0\0user\0u\0database\0a\0\0"))) {
        let test = Fixture::new(|_| upstream(Address::Tcp(Vec::new())));
        test.client.send_last(bytes);
        assert_eq!(test.finish(), []);
    }

    #[test]
    fn fuzz_messages(
        requests in corrupted(messages(&format!("{INSERT}|S|Qcopy t from stdin\0|d1|c|CS\0|H"))),
        responses in corrupted(messages(&format!("{INSERTED}|ZI|G|CCOPY 1\0|ZI|EC1\0\0"))),
    ) {
        let test = Fixture::new(upstream);
        let server = log_in(&test);
        test.client.send_last(requests);
        let first = test.events.recv_timeout(Duration::from_millis(100));
        assert_ne!(first, Ok(Event::Panic));
        server.send_last(responses);
        let requested = usize::from(matches!(first, Ok(Event::Request(_))));
        assert_eq!(test.finish().len() % 2, requested, "every request gets a response");
    }
}
