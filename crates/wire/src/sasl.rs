//! SaslHandshake (17) and SaslAuthenticate (36). These never reach the core, which receives only
//! the authenticated principal.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages as wire;
use kafka_protocol::protocol::HeaderVersion;

use super::convert::string;
use super::shape::{BYTES, TEXT};
use super::{API_VERSIONS, CodecError, Head, Result, ServerContext};
use super::{decode, handle_api_versions, head_of, request_frame, response_frame, walk};

const HANDSHAKE: i16 = 17;
const MAX_HANDSHAKE_VERSION: i16 = 1;
const AUTHENTICATE: i16 = 36;
const MAX_AUTHENTICATE_VERSION: i16 = 2;

/// The key and version range of both APIs. Every listener advertises them, as in Kafka.
pub(crate) const SASL: [(i16, i16, i16); 2] =
    [(HANDSHAKE, 0, MAX_HANDSHAKE_VERSION), (AUTHENTICATE, 0, MAX_AUTHENTICATE_VERSION)];

const UNSUPPORTED_MECHANISM: i16 = 33;
const ILLEGAL_STATE: i16 = 34;
const AUTHENTICATION_FAILED: i16 = 58;

/// A request that is allowed before authentication.
pub enum Step {
    /// The encoded response to an ApiVersions request.
    Versions(Bytes),
    /// A SaslHandshake request. If `wrapped`, the tokens follow in SaslAuthenticate requests.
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

/// Returns whether a frame, without its length prefix, is a SASL request.
pub fn is_step(frame: &[u8]) -> bool {
    let key = frame.first_chunk().map(|key| i16::from_be_bytes(*key));
    key.is_some_and(|key| [HANDSHAKE, AUTHENTICATE].contains(&key))
}

/// Decodes a request from an unauthenticated client. Fails for APIs that are not allowed yet.
pub fn decode_step(mut frame: Bytes, server: &ServerContext) -> Result<Step> {
    let (key, head) = head_of(&frame)?;
    if key == API_VERSIONS {
        return handle_api_versions(head, server, frame).map(Step::Versions);
    }
    let offered = SASL.iter().find(|(known, ..)| *known == key);
    if !offered.is_some_and(|(_, from, to)| (*from..=*to).contains(&head.version)) {
        let version = head.version;
        return Err(CodecError::new(format!(
            "received version {version} of API {key} before SASL authentication"
        )));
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

/// Encodes a SaslHandshake response that lists the enabled mechanisms.
pub fn encode_handshake_response(head: Head, is_supported: bool, all: &[&str]) -> Result<Bytes> {
    let error = if is_supported { 0 } else { UNSUPPORTED_MECHANISM };
    let out = wire::SaslHandshakeResponse::default().with_error_code(error);
    response_frame(head, &out.with_mechanisms(all.iter().map(|name| string(name)).collect()))
}

/// Encodes a SaslAuthenticate response. In the final one, `lifetime_ms` is the session lifetime
/// (KIP-368).
pub fn encode_authenticate_response(head: Head, token: Bytes, lifetime_ms: i64) -> Result<Bytes> {
    let out = wire::SaslAuthenticateResponse::default().with_auth_bytes(token);
    response_frame(head, &out.with_session_lifetime_ms(lifetime_ms))
}

pub fn encode_authenticate_error(head: Head, message: &str) -> Result<Bytes> {
    let out = wire::SaslAuthenticateResponse::default().with_error_code(AUTHENTICATION_FAILED);
    response_frame(head, &out.with_error_message(Some(string(message))))
}

/// Responds to a SASL request on a connection that does not expect one.
pub(crate) fn reject_unexpected(frame: Bytes, server: &ServerContext) -> Result<Bytes> {
    match decode_step(frame, server)? {
        Step::Versions(bytes) => Ok(bytes),
        Step::Mechanism { head, .. } => response_frame(
            head,
            &wire::SaslHandshakeResponse::default().with_error_code(ILLEGAL_STATE),
        ),
        Step::Token { head, .. } => {
            let message = "SaslAuthenticate request received after successful authentication";
            let out = wire::SaslAuthenticateResponse::default().with_error_code(ILLEGAL_STATE);
            response_frame(head, &out.with_error_message(Some(string(message))))
        }
    }
}

/// Frames a token without a response around it, as clients of SaslHandshake version 0 expect.
pub fn encode_raw_token(token: &[u8]) -> Bytes {
    let length = u32::try_from(token.len()).expect("a token should be shorter than 4 GiB");
    let mut frame = BytesMut::from(&length.to_be_bytes()[..]);
    frame.extend_from_slice(token);
    frame.freeze()
}

fn header(key: i16, version: i16, client_id: &str) -> wire::RequestHeader {
    let header = wire::RequestHeader::default().with_request_api_key(key);
    header.with_request_api_version(version).with_client_id(Some(string(client_id)))
}

/// Encodes a SaslHandshake request for a mechanism.
pub fn encode_handshake_request(client_id: &str, name: &str) -> Result<Bytes> {
    let body = wire::SaslHandshakeRequest::default().with_mechanism(string(name));
    request_frame(&header(HANDSHAKE, MAX_HANDSHAKE_VERSION, client_id), &body)
}

/// Returns `None` if the mechanism was accepted, and otherwise the server's mechanisms.
pub fn decode_handshake_response(mut frame: Bytes) -> Result<Option<Vec<String>>> {
    decode::<wire::ResponseHeader>(&mut frame, 0)?;
    let response: wire::SaslHandshakeResponse = decode(&mut frame, MAX_HANDSHAKE_VERSION)?;
    let names = response.mechanisms.iter().map(ToString::to_string);
    Ok((response.error_code != 0).then(|| names.collect()))
}

/// The SaslAuthenticate version to send. All brokers since Kafka 2.2 support it.
const TOKENS: i16 = 1;

pub fn encode_authenticate_request(client_id: &str, token: &[u8]) -> Result<Bytes> {
    let body = wire::SaslAuthenticateRequest::default().with_auth_bytes(token.to_vec().into());
    request_frame(&header(AUTHENTICATE, TOKENS, client_id), &body)
}

/// Returns the server's token and the session lifetime in milliseconds (0 if unlimited), or the
/// server's error message.
pub fn decode_authenticate_response(
    mut frame: Bytes,
) -> Result<std::result::Result<(Bytes, u64), String>> {
    decode::<wire::ResponseHeader>(&mut frame, 0)?;
    let response: wire::SaslAuthenticateResponse = decode(&mut frame, TOKENS)?;
    if response.error_code == 0 {
        let lifetime = u64::try_from(response.session_lifetime_ms).unwrap_or_default();
        return Ok(Ok((response.auth_bytes, lifetime)));
    }
    let message = response.error_message.map(|message| message.to_string());
    Ok(Err(message.unwrap_or_else(|| format!("error {}", response.error_code))))
}
