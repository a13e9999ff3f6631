//! SaslHandshake (17) and SaslAuthenticate (36): how a connection says whose it is. They never
//! reach the core, which is told of the outcome.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages as wire;
use kafka_protocol::protocol::HeaderVersion;

use super::convert::string;
use super::shape::{BYTES, TEXT};
use super::{API_VERSIONS, CodecError, Head, Result, ServerContext};
use super::{answer, ask, decode, head_of, versions_asked, walk};

const HANDSHAKE: i16 = 17;
const HANDSHAKE_TO: i16 = 1;
const AUTHENTICATE: i16 = 36;
const AUTHENTICATE_TO: i16 = 2;

/// Both, with their oldest and newest versions: every listener offers them, as Kafka's do.
pub(crate) const SASL: [(i16, i16, i16); 2] =
    [(HANDSHAKE, 0, HANDSHAKE_TO), (AUTHENTICATE, 0, AUTHENTICATE_TO)];

const UNSUPPORTED_MECHANISM: i16 = 33;
const ILLEGAL_STATE: i16 = 34;
const AUTHENTICATION_FAILED: i16 = 58;

/// What somebody says who has yet to prove himself.
pub enum Step {
    /// Answered already.
    Versions(Bytes),
    /// Which mechanism he wants, and whether his tokens come in requests of their own.
    Mechanism {
        head: Head,
        name: String,
        wrapped: bool,
    },
    Token {
        head: Head,
        token: Bytes,
    },
}

/// Whether a request, without its length, is one of these.
pub fn is_step(frame: &[u8]) -> bool {
    let key = frame.first_chunk().map(|key| i16::from_be_bytes(*key));
    key.is_some_and(|key| [HANDSHAKE, AUTHENTICATE].contains(&key))
}

/// Reads what comes before anything else may come.
pub fn decode_step(mut frame: Bytes, server: &ServerContext) -> Result<Step> {
    let (key, head) = head_of(&frame)?;
    if key == API_VERSIONS {
        return versions_asked(head, server, frame).map(Step::Versions);
    }
    let offered = SASL.iter().find(|(known, ..)| *known == key);
    if !offered.is_some_and(|(_, from, to)| (*from..=*to).contains(&head.version)) {
        let version = head.version;
        return Err(CodecError::new(format!("version {version} of API {key} in place of a login")));
    }
    if key == HANDSHAKE {
        let header = wire::SaslHandshakeRequest::header_version(head.version);
        walk(&frame, head.version, header, &[TEXT])?;
        decode::<wire::RequestHeader>(&mut frame, header)?;
        let name = decode::<wire::SaslHandshakeRequest>(&mut frame, head.version)?.mechanism;
        return Ok(Step::Mechanism { head, name: name.to_string(), wrapped: head.version > 0 });
    }
    let header = wire::SaslAuthenticateRequest::header_version(head.version);
    walk(&frame, head.version, header, &[BYTES])?;
    decode::<wire::RequestHeader>(&mut frame, header)?;
    let token = decode::<wire::SaslAuthenticateRequest>(&mut frame, head.version)?.auth_bytes;
    Ok(Step::Token { head, token })
}

/// Answers the choice of a mechanism with all that there are.
pub fn encode_handshake_response(head: Head, is_one: bool, all: &[&str]) -> Result<Bytes> {
    let error = if is_one { 0 } else { UNSUPPORTED_MECHANISM };
    let out = wire::SaslHandshakeResponse::default().with_error_code(error);
    answer(head, &out.with_mechanisms(all.iter().map(|name| string(name)).collect()))
}

/// Answers a token; `lifetime_ms` is how long the proof holds (KIP-368), if it is one.
pub fn encode_authenticate_response(head: Head, token: Bytes, lifetime_ms: i64) -> Result<Bytes> {
    let out = wire::SaslAuthenticateResponse::default().with_auth_bytes(token);
    answer(head, &out.with_session_lifetime_ms(lifetime_ms))
}

pub fn encode_authenticate_error(head: Head, why: &str) -> Result<Bytes> {
    let out = wire::SaslAuthenticateResponse::default().with_error_code(AUTHENTICATION_FAILED);
    answer(head, &out.with_error_message(Some(string(why))))
}

/// Answers whoever wants to prove himself where nobody has to.
pub(crate) fn needless(frame: Bytes, server: &ServerContext) -> Result<Bytes> {
    match decode_step(frame, server)? {
        Step::Versions(answer) => Ok(answer),
        Step::Mechanism { head, .. } => {
            answer(head, &wire::SaslHandshakeResponse::default().with_error_code(ILLEGAL_STATE))
        }
        Step::Token { head, .. } => {
            let why = "SaslAuthenticate request received after successful authentication";
            let out = wire::SaslAuthenticateResponse::default().with_error_code(ILLEGAL_STATE);
            answer(head, &out.with_error_message(Some(string(why))))
        }
    }
}

/// A token without a request around it, as the oldest clients expect it.
pub fn encode_raw_token(token: &[u8]) -> Bytes {
    let length = u32::try_from(token.len()).expect("it is short");
    let mut frame = BytesMut::from(&length.to_be_bytes()[..]);
    frame.extend_from_slice(token);
    frame.freeze()
}

fn header(key: i16, version: i16, client_id: &str) -> wire::RequestHeader {
    let header = wire::RequestHeader::default().with_request_api_key(key);
    header.with_request_api_version(version).with_client_id(Some(string(client_id)))
}

/// Asks a server for a mechanism.
pub fn encode_handshake_request(client_id: &str, name: &str) -> Result<Bytes> {
    let body = wire::SaslHandshakeRequest::default().with_mechanism(string(name));
    ask(&header(HANDSHAKE, HANDSHAKE_TO, client_id), &body)
}

/// The mechanisms that a server has, if the one that was asked for is none of them.
pub fn decode_handshake_response(mut frame: Bytes) -> Result<Option<Vec<String>>> {
    decode::<wire::ResponseHeader>(&mut frame, 0)?;
    let told: wire::SaslHandshakeResponse = decode(&mut frame, HANDSHAKE_TO)?;
    let names = told.mechanisms.iter().map(ToString::to_string);
    Ok((told.error_code != 0).then(|| names.collect()))
}

/// The version in which tokens are sent: all brokers since Kafka 2.2 know it.
const TOKENS: i16 = 1;

pub fn encode_authenticate_request(client_id: &str, token: &[u8]) -> Result<Bytes> {
    let body = wire::SaslAuthenticateRequest::default().with_auth_bytes(token.to_vec().into());
    ask(&header(AUTHENTICATE, TOKENS, client_id), &body)
}

/// The server's token, and for how many milliseconds the proof holds, if it is one and that has an
/// end; or why the server refuses.
pub fn decode_authenticate_response(
    mut frame: Bytes,
) -> Result<std::result::Result<(Bytes, u64), String>> {
    decode::<wire::ResponseHeader>(&mut frame, 0)?;
    let told: wire::SaslAuthenticateResponse = decode(&mut frame, TOKENS)?;
    if told.error_code == 0 {
        let lifetime = u64::try_from(told.session_lifetime_ms).unwrap_or_default();
        return Ok(Ok((told.auth_bytes, lifetime)));
    }
    let why = told.error_message.map(|why| why.to_string());
    Ok(Err(why.unwrap_or_else(|| format!("error {}", told.error_code))))
}
