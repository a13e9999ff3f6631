//! Recognizes a protocol by the first bytes that its client sends.

use seedlog_stores::{MONGODB, POSTGRES, REDIS};

use super::ServerKind;
use crate::history::RequestLine;

/// Enough for the header of each binary protocol.
const HEADER_SIZE: usize = 16;
const MAX_LINE: usize = 4_096;
const MAX_SEGMENTS: usize = 4;
const MAX_SEGMENT_LENGTH: usize = 20;
const METHODS: [&str; 8] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "CONNECT"];
const OTLP_PATHS: [&str; 3] = ["/v1/traces", "/v1/metrics", "/v1/logs"];
/// Parts of the User-Agent of exporters. Other APIs may have the same paths.
const OTLP_AGENTS: [&str; 3] = ["otlp", "opentelemetry", "micrometer"];
const INLINE_REDIS_COMMANDS: [&[u8]; 3] = [b"PING\r\n", b"AUTH ", b"HELLO "];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FirstPacket {
    pub kind: ServerKind,
    pub request: Option<RequestLine>,
}

impl FirstPacket {
    pub const UNKNOWN: FirstPacket = FirstPacket { kind: ServerKind::Unknown, request: None };

    /// Returns `None` if further bytes may decide it.
    pub fn parse(bytes: &[u8]) -> Option<FirstPacket> {
        if let Some(kind) = binary_kind(bytes) {
            return Some(FirstPacket { kind, request: None });
        }
        let text = String::from_utf8_lossy(bytes);
        let Some((method, rest)) = text.split_once(' ').filter(|(word, _)| METHODS.contains(word))
        else {
            return (bytes.len() >= HEADER_SIZE).then_some(FirstPacket::UNKNOWN);
        };
        let Some((path, _)) = rest.split_once([' ', '?', '\r']) else {
            return (bytes.len() >= MAX_LINE).then_some(FirstPacket::UNKNOWN);
        };
        if OTLP_PATHS.contains(&path) {
            if text.lines().any(names_otlp_agent) {
                return Some(FirstPacket { kind: ServerKind::OTLP, request: None });
            } else if !text.contains("\r\n\r\n") && bytes.len() < MAX_LINE {
                return None;
            }
        }
        let is_registry = is_registry_path(path) || text.contains("application/vnd.schemaregistry");
        Some(FirstPacket {
            kind: if is_registry { ServerKind::Registry } else { ServerKind::Http },
            request: Some(RequestLine::new(method.into(), printable_path(path))),
        })
    }
}

fn binary_kind(bytes: &[u8]) -> Option<ServerKind> {
    Some(match bytes {
        // The opcodes are OP_QUERY and OP_MSG.
        [_, _, _, 0, _, _, _, _, 0, 0, 0, 0, 0xd4 | 0xdd, 7, 0, 0, ..] => {
            ServerKind::Store(&MONGODB)
        }
        [0x16, 3, 0..=4, _, _, 1, ..] => ServerKind::Tls,
        // A request to cancel, or for TLS or GSSAPI.
        [0, 0, _, _, 4, 0xd2, 0x16, 0x2e..=0x30, ..] => ServerKind::Store(&POSTGRES),
        // Version 3 looks like Kafka's Metadata, but the name of a parameter follows it.
        [0, 0, _, _, 0, 3, 0, 0..=2, rest @ ..] if starts_with_name(rest) => {
            ServerKind::Store(&POSTGRES)
        }
        [b'*', b'1'..=b'9', ..] => ServerKind::Store(&REDIS),
        _ if INLINE_REDIS_COMMANDS.iter().any(|command| bytes.starts_with(command)) => {
            ServerKind::Store(&REDIS)
        }
        _ if bytes.starts_with(b"AMQP") => ServerKind::Other("AMQP"),
        _ if bytes.starts_with(b"PRI * HTTP/2") => ServerKind::Other("gRPC or HTTP/2"),
        // Metadata, FindCoordinator, SaslHandshake or ApiVersions, up to the client ID's length.
        [0, 0, _, _, 0, 3 | 10 | 17 | 18, 0, 0..=32, _, _, _, _, 0..=3 | 0xff, _, ..] => {
            ServerKind::Kafka
        }
        _ => return None,
    })
}

fn names_otlp_agent(header: &str) -> bool {
    let header = header.to_ascii_lowercase();
    header.starts_with("user-agent:") && OTLP_AGENTS.iter().any(|agent| header.contains(agent))
}

fn starts_with_name(bytes: &[u8]) -> bool {
    let is_in_name = |byte: &u8| byte.is_ascii_alphabetic() || *byte == b'_';
    bytes.first_chunk::<4>().is_some_and(|start| start.iter().all(is_in_name))
}

fn is_registry_path(path: &str) -> bool {
    let segments: Vec<&str> = path.split('/').skip(1).collect();
    matches!(
        segments[..],
        ["schemas", "ids" | "guids" | "types", ..]
            | ["subjects", _, "versions", ..]
            | ["compatibility", "subjects", ..]
    )
}

/// Hides the segments that may be IDs or secrets, as in the URL of a webhook.
fn printable_path(path: &str) -> String {
    let segments = path.split('/').skip(1).take(MAX_SEGMENTS);
    segments.flat_map(|segment| ["/", if is_word(segment) { segment } else { "*" }]).collect()
}

fn is_word(segment: &str) -> bool {
    let is_version = segment.starts_with('v') && segment.len() <= "v0.4".len();
    let is_legal = |byte: u8| {
        byte.is_ascii_lowercase() || b"._-".contains(&byte) || (is_version && byte.is_ascii_digit())
    };
    segment.len() <= MAX_SEGMENT_LENGTH && segment.bytes().all(is_legal)
}
