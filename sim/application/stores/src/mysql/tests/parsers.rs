//! Tests the parsers with examples, and with seeded random input.

use std::os::unix::net::UnixStream;
use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngSeed};
use seedlog_postgres::sql::{MySqlLexer, Operand};
use seedlog_proxy::{Peer, Socket};

use super::framing::GREETING;
use super::support::joined;
use crate::mysql::framing::prepared::Prepared;
use crate::mysql::load::FileStatement;
use crate::mysql::statement::{Parsed, split};
use crate::mysql::wire::handshake::{Greeting, Login};
use crate::mysql::wire::packet::{Channel, Cursor, MAX_PACKET};
use crate::mysql::wire::response::parse_outcome;
use crate::mysql::wire::values::{Type, binary_row, text_row, with_uuid_as_text};

const VERBS: &str = "insert replace update delete select with load set use xa create delimiter";
const FRAGMENTS: &str = "into ignore from using join set update delete key as values statement \
    for database exists a b a. @a ? 1 0x x' , , = ; ( ) ' \" ` \\ /* /*! */ -- # \n $$ é";

fn sql() -> impl Strategy<Value = String> {
    let one_of = |words: &'static str| select(Vec::from_iter(words.split(' ')));
    (one_of(VERBS), vec(one_of(FRAGMENTS), 0..12))
        .prop_map(|(verb, rest)| format!("{verb} {}", rest.join(" ")))
}

/// Favors the bytes that are types, lengths and markers.
fn packet() -> impl Strategy<Value = Vec<u8>> {
    vec(prop_oneof![0..14_u8, 0xfa..=0xff_u8, any::<u8>()], 0..64)
}

proptest! {
    #![proptest_config(Config {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    })]

    #[test]
    fn any_text_is_split_without_a_panic(sql in sql(), has_escapes: bool) {
        split(sql.as_bytes(), has_escapes);
        let mut lexer = MySqlLexer::new(sql.as_bytes());
        while let Some(statement) = FileStatement::read(&mut lexer) {
            prop_assert!(statement.line(&sql) <= sql.lines().count());
        }
    }

    #[test]
    fn an_escaped_value_stays_in_its_statement(value in sql()) {
        let escaped = value.replace('\\', r"\\").replace('\'', r"\'");
        let query = format!("INSERT t VALUES ('{escaped}'); COMMIT");
        let pieces = split(query.as_bytes(), true);
        prop_assert_eq!(pieces.len(), 2);
        prop_assert_eq!(&pieces[0].parsed.operands, &[Operand::Literal(value.into())]);
    }

    #[test]
    fn any_packet_is_parsed_without_a_panic(packet in packet(), codes in vec(0..16_u8, 0..6)) {
        let _ = parse_outcome(&packet);
        Greeting::parse(&[&[10], &packet[..]].concat());
        Login::parse(&packet).unwrap_or_default().change_user(Cursor(&packet));
        text_row(&packet);
        let types = codes.iter().map(|code| Type::of_parameter([*code, 0]));
        binary_row(&packet, &Vec::from_iter(types));
        let mut prepared = Prepared::new(Parsed::default(), codes.len());
        prepared.bind(&packet);
        prepared.long_data.push(packet.clone());
        prepared.bind(&packet);
    }
}

#[test]
fn a_greeting_offers_neither_tls_nor_compression() {
    assert_eq!(Greeting::parse(GREETING).unwrap().packet[18..25], *b"\xdf\xf7\x2d\x02\0\xff\0");
}

#[test]
fn every_execution_has_the_types_of_its_parameters() {
    let header = &b"\x17\x01\0\0\0\0\x01\0\0\0\x02"[..];
    let types = b"\x01\x02\0\x06\0\xfc\0\x0c\0";
    let values = b"\xfe\xff\x04\xea\x07\x01\x1f";
    let first = [header, types, values].concat();
    let mut prepared = Prepared::new(Parsed::default(), 4);
    prepared.long_data = vec![b"\x18\x01\0\0\0\x02\0ab".into(); 2];
    assert_eq!(prepared.bind(&first).unwrap(), first);
    assert_eq!(prepared.bind(&[header, &[0], values].concat()).unwrap(), first);
    let values = Vec::from_iter(prepared.parameters.into_iter().flatten());
    assert_eq!(joined(&values), "-2,abab,2026-01-31 00:00:00");
}

#[test]
fn a_binary_uuid_becomes_text() {
    let uuid = 0x0000_0001_0002_4003_8004_0000_0000_0005_u128.to_be_bytes();
    assert_eq!(with_uuid_as_text(uuid.into()), b"00000001-0002-4003-8004-000000000005");
}

#[test]
fn a_full_packet_is_followed_by_an_empty_one() {
    let socket = Socket::Unix(UnixStream::pair().unwrap().0);
    let mut channel = Channel::new(Peer::new(Arc::new(socket)));
    channel.queue(&vec![0; MAX_PACKET]);
    assert_eq!(channel.peer.output[..4], [0xff, 0xff, 0xff, 0]);
    assert_eq!(channel.peer.output[4 + MAX_PACKET..], [0, 0, 0, 1]);
}
