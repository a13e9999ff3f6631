use super::{FirstPacket, Listeners, Opening, Routes};
use crate::history::HostPort;
use crate::spec::{Spec, StoreOption, Test};
use seedlog_spec::fixtures::spec;

const API_VERSIONS: &[u8] = b"\0\0\0\x0a\0\x12\0\0\0\0\0\x01\xff\xff";
const STARTUP: &[u8] = b"\0\0\0\x10\0\x03\0\0user\0a\0\0";
const CLIENT_HELLO: &[u8] = b"\x16\x03\x01\x02\0\x01";
const POST: &[u8] = b"POST /charges HTTP/1.1\r\n";

fn routes() -> Routes {
    let spec = Spec {
        postgres: Some("schema.sql".into()),
        http: vec!["payments".into()],
        tcp: vec!["queue=127.0.0.1:5672".into()],
        mysql: Some(StoreOption::Enabled(true)),
        hosts: vec!["mail=ignore".into(), "127.0.0.1:4318=payments".into()],
        ..spec()
    };
    Routes::new(&Test::new(None, spec).unwrap())
}

fn outcome(routes: &Routes, address: &str, bytes: &[u8]) -> String {
    let to = HostPort::parse(address).unwrap();
    let listeners = Listeners::from([("stock".into(), [8080].into())]);
    let opening = FirstPacket::parse(bytes).map_or(Opening::Silent, Opening::Sent);
    let at_once = routes.decide(&to, &Opening::Connecting, &listeners);
    at_once.or_else(|| routes.decide(&to, &opening, &listeners)).unwrap().outcome.to_string()
}

#[test]
fn a_part_of_a_first_packet_is_never_taken_for_another_protocol() {
    for (bytes, name) in [
        (API_VERSIONS, "Kafka"),
        (b"\0\0\0\x0f\0\x03\0\0\0\0\0\x01\0\x01a\0\0\0\0", "Kafka"),
        (STARTUP, "PostgreSQL"),
        (b"\0\0\0\x08\x04\xd2\x16\x2f", "PostgreSQL"),
        (b"\x2a\x01\0\0\x01\0\0\0\0\0\0\0\xd4\x07\0\0", "MongoDB"),
        (b"*1\r\n$4\r\nPING\r\n", "Redis"),
        (CLIENT_HELLO, "TLS"),
        (POST, "HTTP"),
        (b"GET /schemas/ids/1?a=b HTTP/1.1\r\n", "Schema Registry"),
        (b"\0\0\0\x2c\0\0\0\0\0\0\0\0\0\0\0\0", "unknown protocol"),
    ] {
        assert_eq!(FirstPacket::parse(bytes).unwrap().kind.name(), name);
        let mut parts = (0..bytes.len()).filter_map(|end| FirstPacket::parse(&bytes[..end]));
        assert!(parts.all(|packet| packet.kind.name() == name), "{name}");
    }
}

#[test]
fn a_path_keeps_no_id_or_secret() {
    let packet = FirstPacket::parse(b"POST /v1/hooks/T0Ab/17?key=a HTTP/1.1\r\n").unwrap();
    assert_eq!(packet.request.unwrap().path, "/v1/hooks/*/*");
}

#[test]
fn built_in_addresses_lead_to_the_servers_of_the_trial() {
    let routes = routes();
    for (address, bytes, server) in [
        ("bus:1234", API_VERSIONS, "Kafka"),
        ("bus:9093", CLIENT_HELLO, "Kafka"),
        ("payments:6000", STARTUP, "PostgreSQL"),
        ("db:3307", b"", "MySQL"),
        ("payments-service.shop:80", POST, "payments"),
        ("[::1]:4318", POST, "payments"),
        ("localhost:5672", b"", "queue"),
        ("stock:8080", POST, "process stock"),
        ("0.0.0.0:8080", POST, "process stock"),
    ] {
        assert_eq!(outcome(&routes, address, bytes), format!("led to {server}"), "{address}");
    }
}

#[test]
fn only_a_known_purpose_or_an_option_excuses_a_refusal() {
    let routes = routes();
    for (address, bytes, expected) in [
        ("fraud:8080", POST, "refused"),
        ("fraud:8888", b"GET /scores/17 HTTP/1.1", "refused"),
        ("kafka-rest:8082", POST, "refused"),
        ("usage:80", b"POST /v1/metrics/usage HTTP/1.1\r\n\r\n", "refused"),
        ("usage:80", b"POST /v1/metrics HTTP/1.1\r\nUser-Agent: a\r\n\r\n", "refused"),
        ("a:80", b"POST /v1/logs HTTP/1.1\r\nUser-Agent: OTel-OTLP", "refused as telemetry"),
        ("cache:6379", b"", "refused"),
        ("shop.invalid:443", CLIENT_HELLO, "refused"),
        ("mail:25", b"", "refused, and ignored by --host"),
        ("collector:4317", b"", "refused as telemetry"),
        ("a:80", b"PUT /eureka/apps/A HTTP/1.1", "refused as service discovery"),
        ("a:8888", b"GET /shop/default HTTP/1.1", "refused as remote configuration"),
    ] {
        assert_eq!(outcome(&routes, address, bytes), expected, "{address}");
    }
}
