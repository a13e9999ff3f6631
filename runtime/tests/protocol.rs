//! Sends single requests of Kafka's protocol.

use std::io::{Read, Write};

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};

use crate::malformed::dial;

pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// Sends a request to the first broker of a list, and returns the response.
pub fn send_request<R: Request>(bootstrap: &str, version: i16, request: &R) -> R::Response {
    send_request_as(bootstrap, "test", version, request).expect("the broker should respond")
}

/// Sends a request with a client ID. Returns `None` if the broker closes the connection.
pub fn send_request_as<R: Request>(
    bootstrap: &str,
    client: &str,
    version: i16,
    request: &R,
) -> Option<R::Response> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_client_id(Some(text(client)));
    let mut body = BytesMut::new();
    header.encode(&mut body, R::header_version(version)).expect("the header should be valid");
    request.encode(&mut body, version).expect("the request should be valid");
    let mut frame = BytesMut::new();
    frame.put_u32(body.len().try_into().expect("the request should fit"));
    frame.put(body);
    let mut stream = dial(bootstrap);
    let mut length = [0; 4];
    stream.write_all(&frame).and_then(|()| stream.read_exact(&mut length)).ok()?;
    let mut response = vec![0; u32::from_be_bytes(length).try_into().expect("a length")];
    stream.read_exact(&mut response).expect("the response should be complete");
    let mut response = Bytes::from(response);
    let header = ResponseHeader::decode(&mut response, R::Response::header_version(version));
    Some(
        header.and_then(|_| R::Response::decode(&mut response, version)).expect("a valid response"),
    )
}
