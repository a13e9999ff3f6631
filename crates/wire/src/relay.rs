//! The codec of a proxy, which forwards most frames as they are and rewrites a few.

use bytes::{BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages as wire;
use seedlog::message::{Request, Response};

use super::{
    API_VERSIONS, API_VERSIONS_MAX, CodecError, Head, Result, Role, decode, head_of,
    response_frame, supported_apis, table,
};

/// Puts the length prefix before a frame.
pub fn with_length(frame: &[u8]) -> Result<Bytes> {
    let mut bytes = BytesMut::with_capacity(frame.len() + 4);
    bytes.put_i32(frame.len().try_into().map_err(CodecError::new)?);
    bytes.put_slice(frame);
    Ok(bytes.freeze())
}

/// Returns whether a frame is an ApiVersions request whose response [`limit_versions`] can read.
pub fn is_versions_request(frame: &Bytes) -> bool {
    head_of(frame).is_ok_and(|(key, head)| key == API_VERSIONS && head.version <= API_VERSIONS_MAX)
}

/// Removes the APIs and versions that this crate cannot decode from an ApiVersions response.
pub fn limit_versions(head: Head, mut frame: Bytes) -> Result<Bytes> {
    // A response with an error may have version 0, whatever the version of the request (KIP-511).
    if frame.get(4..6) != Some(&[0, 0]) {
        return with_length(&frame);
    }
    decode::<wire::ResponseHeader>(&mut frame, 0)?;
    let mut response: wire::ApiVersionsResponse = decode(&mut frame, head.version)?;
    let supported = supported_apis(Role::Broker);
    response.api_keys.retain_mut(|api| {
        let Some(known) = supported.iter().find(|it| it.api_key == api.api_key) else {
            return false;
        };
        api.min_version = api.min_version.max(known.min_version);
        api.max_version = api.max_version.min(known.max_version);
        api.min_version <= api.max_version
    });
    response_frame(head, &response)
}

/// Encodes a changed request with the header of the frame that it replaces.
pub fn replace_request(mut frame: Bytes, request: &Request) -> Result<Bytes> {
    let (_, head) = head_of(&frame)?;
    let row = table::by_api(request.api())?;
    let header = decode(&mut frame, (row.request_header)(head.version))?;
    (row.write_request)(&header, request)
}

/// Decodes the response to a forwarded request.
pub fn decode_response(head: Head, request: &Request, frame: Bytes) -> Result<Response> {
    if super::correlation_id(&frame)? != head.correlation {
        return Err(CodecError::new("the response has the wrong correlation ID"));
    }
    super::decode_response(request, head.version, frame)
}
