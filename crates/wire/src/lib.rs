//! Kafka's wire protocol for the messages of the `seedlog` core: headers, API versions and SASL.
//!
//! This crate does no I/O, reads no clock or random source, and has no global state. The caller
//! splits the byte stream into frames. Decoders take a frame without its 4-byte length prefix, and
//! encoders return a frame with the prefix. [`kafka_protocol`] provides the byte layout of each
//! version.
//!
//! - A server reads requests with [`decode_request`], keeps them in order with [`Pending`], and
//!   writes responses with [`encode_response`]. After a [`CodecError`] it should close the
//!   connection, as Kafka does.
//! - A client first exchanges [`encode_versions_request`] and [`decode_versions_response`], and
//!   then uses [`encode_request`] and [`decode_response`].
//! - [`sasl`] has the messages that authenticate a connection, and [`relay`] has what a proxy
//!   needs.

// `table` lists the supported APIs and versions. `shape` validates a request before it is decoded.
// `absent` rejects unimplemented APIs. `convert` maps the core's values to wire values. Most other
// modules cover one family of APIs.
mod absent;
mod access;
mod cluster;
mod commit;
mod configs;
mod consumer_group;
mod convert;
mod fetch;
mod group;
mod metadata;
mod offsets;
mod overview;
mod pending;
mod produce;
mod quotas;
mod raft;
pub mod relay;
mod replicas;
pub mod sasl;
mod shape;
mod table;
#[cfg(test)]
mod tests;
mod topics;
mod transaction;

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::messages as wire;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};
use seedlog::collections::CompactSort as _;
use seedlog::error::ErrorCode;
use seedlog::message::fetch::FetchRequest;
use seedlog::message::produce::{Acks, ProduceRequest};
use seedlog::message::{Api, Request, Response};
use wire::api_versions_response::{ApiVersion, FinalizedFeatureKey, SupportedFeatureKey};

use self::convert::Extras;
pub use self::pending::Pending;
use self::shape::{Shape, TEXT, Walk};
pub use self::table::Role;

/// An error in encoding or decoding, such as malformed bytes or an unsupported version.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct CodecError(String);

impl CodecError {
    fn new(message: impl std::fmt::Display) -> Self {
        CodecError(message.to_string())
    }

    fn cut() -> Self {
        CodecError::new("the message is truncated")
    }
}

pub type Result<T> = std::result::Result<T, CodecError>;

/// The API key, highest version and request shape (since version 3) of ApiVersions. This crate
/// handles that API, so it never reaches the core.
const API_VERSIONS: i16 = 18;
const API_VERSIONS_MAX: i16 = 4;
const API_VERSIONS_SHAPE: Shape = &[TEXT, TEXT];

/// The level of the `transaction.version` feature (KIP-890). At level 2, brokers add partitions and
/// groups to transactions, and the producer epoch is bumped with each transaction.
const TRANSACTION_VERSION: i16 = 2;

/// What the codec needs to know about the server that receives a request.
#[derive(Clone, Debug)]
pub struct ServerContext {
    /// Selects the APIs that the server supports.
    pub role: Role,
    /// The id of a controller's data directory. It is sent as a tagged field in ApiVersions
    /// responses of version 3 and later, so that brokers can detect a replaced directory.
    pub directory: Option<Arc<str>>,
}

impl ServerContext {
    /// Returns a context without a directory id.
    pub fn new(role: Role) -> Self {
        ServerContext { role, directory: None }
    }
}

/// A decoded request, with the header fields that are needed to encode its response.
pub struct Incoming {
    pub head: Head,
    pub body: Body,
}

impl Incoming {
    /// Wraps a response that the caller produced without decoding a request.
    pub fn with_response(bytes: Bytes) -> Self {
        Incoming { head: Head::default(), body: Body::Response(bytes) }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Head {
    version: i16,
    correlation: i32,
    extras: Extras,
}

pub enum Body {
    /// A request for the core to handle.
    Request(Arc<Request>),
    /// An encoded response to a request that the codec handled itself.
    Response(Bytes),
}

/// Returns whether a request gets a response. Only Produce with `acks=0` does not.
pub fn expects_response(request: &Request) -> bool {
    !matches!(request, Request::Produce(produce) if produce.acks == Acks::None)
}

/// Reads the API key, version and correlation ID of a request.
fn head_of(frame: &Bytes) -> Result<(i16, Head)> {
    if frame.len() < 8 {
        return Err(CodecError::cut());
    }
    let mut peek = &frame[..];
    let key = peek.get_i16();
    let version = peek.get_i16();
    let correlation = peek.get_i32();
    Ok((key, Head { version, correlation, extras: Extras::default() }))
}

/// Decodes a request from a client at `host`.
///
/// `new_member_id` supplies the bytes of a UUID. It is called only for a version 0
/// ConsumerGroupHeartbeat that joins a group without a member id (KIP-1082).
pub fn decode_request(
    mut frame: Bytes,
    server: &ServerContext,
    host: &Arc<str>,
    new_member_id: impl FnOnce() -> [u8; 16],
) -> Result<Incoming> {
    let role = server.role;
    let (key, mut head) = head_of(&frame)?;
    let version = head.version;
    if key == API_VERSIONS {
        let body = Body::Response(handle_api_versions(head, server, frame)?);
        return Ok(Incoming { head, body });
    }
    if sasl::is_step(&frame) {
        return Ok(Incoming {
            head,
            body: Body::Response(sasl::reject_unexpected(frame, server)?),
        });
    }
    if role == Role::Broker {
        let absent = absent::by_key(key).filter(|row| (row.from..=row.to).contains(&version));
        if let Some(absent) = absent {
            return Ok(Incoming { head, body: Body::Response(absent.respond(head, frame)?) });
        }
        let (alter_configs, to, shape) = configs::ALTER_CONFIGS;
        if key == alter_configs && (0..=to).contains(&version) {
            let header = wire::AlterConfigsRequest::header_version(version);
            walk(&frame, version, header, shape)?;
            decode::<wire::RequestHeader>(&mut frame, header)?;
            let request = configs::from_legacy_alter(decode(&mut frame, version)?, version);
            let body = Body::Request(Arc::new(Request::IncrementalAlterConfigs(request)));
            return Ok(Incoming { head: Head { version: version / 2, ..head }, body });
        }
    }
    let row = role.row(key).filter(|row| row.serves(version));
    let row = row.ok_or_else(|| {
        let name = role.row(key).map(|row| format!(" ({:?})", row.api)).unwrap_or_default();
        CodecError::new(format!("version {version} of API {key}{name} is not supported"))
    })?;
    let header = (row.request_header)(version);
    walk(&frame, version, header, row.shape)?;
    let client = decode::<wire::RequestHeader>(&mut frame, header)?.client_id;
    let (mut request, extras) = (row.read_request)(&mut frame, version)?;
    head.extras = extras;
    let client = || client.as_deref().unwrap_or_default().into();
    if let Request::Produce(ProduceRequest { client_id, .. })
    | Request::Fetch(FetchRequest { client_id, replica: None, .. }) = &mut request
    {
        *client_id = Some(client());
    } else if let Request::JoinGroup(join) = &mut request {
        join.client_id = client();
        join.client_host = Arc::clone(host);
        // Version 0 uses the session timeout as the rebalance timeout.
        if version == 0 {
            join.rebalance_timeout = join.session_timeout;
        }
    } else if let Request::ConsumerGroupHeartbeat(heartbeat) = &mut request {
        heartbeat.client_id = client();
        heartbeat.client_host = Arc::clone(host);
        // KIP-1082: in version 0, the broker generates the member ID.
        if version == 0 && heartbeat.member_epoch == 0 && heartbeat.member.is_empty() {
            heartbeat.member = uuid::Uuid::from_bytes(new_member_id()).to_string().into();
        }
    }
    Ok(Incoming { head, body: Body::Request(Arc::new(request)) })
}

/// Checks that every length in a request is backed by actual bytes.
fn walk(frame: &Bytes, version: i16, header: i16, shape: Shape) -> Result<()> {
    let mut walk = Walk::new(&frame[8..], version, header >= 2);
    walk.header()?;
    walk.body(shape)
}

/// Encodes a response, with its length prefix.
pub fn encode_response(head: Head, response: &Response) -> Result<Bytes> {
    (table::by_api(response.api())?.write_response)(head, response)
}

fn response_frame<T: Encodable + HeaderVersion>(head: Head, body: &T) -> Result<Bytes> {
    let header = wire::ResponseHeader::default().with_correlation_id(head.correlation);
    framed(&header, T::header_version(head.version), body, head.version)
}

fn framed<H: Encodable, T: Encodable>(
    header: &H,
    header_version: i16,
    body: &T,
    version: i16,
) -> Result<Bytes> {
    let mut frame = BytesMut::new();
    frame.put_i32(0);
    header.encode(&mut frame, header_version).map_err(CodecError::new)?;
    body.encode(&mut frame, version).map_err(CodecError::new)?;
    let length = i32::try_from(frame.len() - 4).map_err(CodecError::new)?;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    Ok(frame.freeze())
}

fn decode<T: Decodable>(frame: &mut Bytes, version: i16) -> Result<T> {
    T::decode(frame, version).map_err(CodecError::new)
}

fn handle_api_versions(head: Head, server: &ServerContext, mut frame: Bytes) -> Result<Bytes> {
    if !(0..=API_VERSIONS_MAX).contains(&head.version) {
        // KIP-511: the response has version 0, which has no features. It lists only this API, so
        // that the client asks again. franz-go accepts a full list, and then misses the features.
        let own = ApiVersion::default().with_api_key(API_VERSIONS);
        let body = wire::ApiVersionsResponse::default()
            .with_error_code(ErrorCode::UnsupportedVersion.code())
            .with_api_keys(vec![own.with_max_version(API_VERSIONS_MAX)]);
        return response_frame(Head { version: 0, ..head }, &body);
    }
    let header = wire::ApiVersionsRequest::header_version(head.version);
    let shape = if head.version >= 3 { API_VERSIONS_SHAPE } else { &[] };
    walk(&frame, head.version, header, shape)?;
    decode::<wire::RequestHeader>(&mut frame, header)?;
    let request: wire::ApiVersionsRequest = decode(&mut frame, head.version)?;
    let names = [request.client_software_name, request.client_software_version];
    if head.version >= 3 && !names.iter().all(|name| is_software_name(name)) {
        let body = wire::ApiVersionsResponse::default();
        return response_frame(head, &body.with_error_code(ErrorCode::InvalidRequest.code()));
    }
    api_versions(head, server)
}

/// KIP-511: a name has letters and digits, and may have dots and hyphens in between.
fn is_software_name(name: &str) -> bool {
    let plain = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    let bytes = name.as_bytes();
    let within = bytes.iter().all(|byte| plain(Some(byte)) || matches!(byte, b'.' | b'-'));
    within && plain(bytes.first()) && plain(bytes.last())
}

fn supported_apis(role: Role) -> Vec<ApiVersion> {
    let rows = role.rows().map(|row| (row.key, row.advertised, row.to));
    let rows = rows.chain([(API_VERSIONS, 0, API_VERSIONS_MAX)]).chain(sasl::SASL);
    let (alter_configs, altered_to, _) = configs::ALTER_CONFIGS;
    let absent = absent::ABSENT.iter().map(|row| (row.key, row.from, row.to));
    let of_brokers = absent.chain([(alter_configs, 0, altered_to)]);
    let of_brokers = of_brokers.filter(|_| role == Role::Broker);
    let keys = rows.chain(of_brokers).map(|(key, from, to)| {
        ApiVersion::default().with_api_key(key).with_min_version(from).with_max_version(to)
    });
    keys.collect()
}

/// Encodes an ApiVersions response. Features are included only from version 4. They are tagged
/// fields, which librdkafka before 2.2.0 misparses in version 3, and librdkafka never requests a
/// later version.
fn api_versions(head: Head, server: &ServerContext) -> Result<Bytes> {
    let mut body = wire::ApiVersionsResponse::default().with_api_keys(supported_apis(server.role));
    if head.version >= 4 {
        let name = || convert::string("transaction.version");
        let supported = SupportedFeatureKey::default().with_name(name());
        let finalized = FinalizedFeatureKey::default().with_name(name());
        body.supported_features = vec![supported.with_max_version(TRANSACTION_VERSION)];
        body.finalized_features = vec![
            finalized
                .with_max_version_level(TRANSACTION_VERSION)
                .with_min_version_level(TRANSACTION_VERSION),
        ];
        body.finalized_features_epoch = 0;
    }
    if let Some(id) = &server.directory
        && head.version >= 3
    {
        body.unknown_tagged_fields.insert(convert::SEEDLOG_TAG, id.to_string().into());
    }
    response_frame(head, &body)
}

/// The result of ApiVersions on an outbound connection.
pub struct Versions {
    /// The highest version of each API that the server supports.
    newest: Vec<(i16, i16)>,
    /// The directory ID, if the server is a controller.
    pub directory: Option<String>,
}

impl Versions {
    /// Keeps requests of an API at or below a version.
    pub fn limit(&mut self, api: Api, version: i16) -> Result<()> {
        let row = table::by_api(api)?;
        for (_, newest) in self.newest.iter_mut().filter(|(key, _)| *key == row.key) {
            *newest = version.min(*newest);
        }
        Ok(())
    }

    /// Returns whether the server has an API.
    pub fn supports(&self, api: Api) -> bool {
        table::by_api(api).is_ok_and(|row| self.newest.iter().any(|(key, _)| *key == row.key))
    }
}

/// Returns the ApiVersions version to request. Every broker supports version 0, but a controller
/// needs version 3 to send its directory ID.
const fn api_versions_version(of_controller: bool) -> i16 {
    if of_controller { 3 } else { 0 }
}

/// Encodes the ApiVersions request that starts an outbound connection.
pub fn encode_versions_request(of_controller: bool) -> Result<Bytes> {
    let version = api_versions_version(of_controller);
    let header = wire::RequestHeader::default()
        .with_request_api_key(API_VERSIONS)
        .with_request_api_version(version);
    let mut body = wire::ApiVersionsRequest::default();
    if of_controller {
        body.client_software_name = convert::string("seedlog");
        body.client_software_version = convert::string(env!("CARGO_PKG_VERSION"));
    }
    request_frame(&header, &body)
}

/// Decodes the response to [`encode_versions_request`], without its length prefix.
pub fn decode_versions_response(mut frame: Bytes, of_controller: bool) -> Result<Versions> {
    decode::<wire::ResponseHeader>(&mut frame, 0)?;
    let response: wire::ApiVersionsResponse =
        decode(&mut frame, api_versions_version(of_controller))?;
    let newest = |theirs: &ApiVersion| (theirs.api_key, theirs.max_version);
    let directory = response.unknown_tagged_fields.get(&convert::SEEDLOG_TAG);
    let directory = directory.map(|id| String::from_utf8_lossy(id).into_owned());
    Ok(Versions { newest: response.api_keys.iter().map(newest).collect(), directory })
}

/// Encodes a request, with its length prefix. Also returns the version, which is needed to decode
/// the response.
pub fn encode_request(
    versions: &Versions,
    correlation: i32,
    client_id: &str,
    request: &Request,
) -> Result<(Bytes, i16)> {
    let row = table::by_api(request.api())?;
    let mut newest = row.to;
    if let Request::AddPartitionsToTxn(add) = request
        && add.transactions.iter().any(|transaction| transaction.by_client)
    {
        newest = transaction::ADDED_BY_CLIENTS;
    }
    let theirs = versions.newest.iter().find(|(known, _)| *known == row.key).map(|(_, top)| *top);
    let version = theirs.map(|top| top.min(newest)).filter(|version| row.serves(*version));
    let unknown = || {
        CodecError::new(format!("the server supports no compatible version of {}", row.api.name()))
    };
    let version = version.ok_or_else(unknown)?;
    let header = wire::RequestHeader::default()
        .with_request_api_key(row.key)
        .with_request_api_version(version)
        .with_correlation_id(correlation)
        .with_client_id(Some(convert::string(client_id)));
    Ok(((row.write_request)(&header, request)?, version))
}

fn request_frame<T: Encodable + HeaderVersion>(
    header: &wire::RequestHeader,
    body: &T,
) -> Result<Bytes> {
    let version = header.request_api_version;
    framed(header, T::header_version(version), body, version)
}

/// Reads the correlation ID of a response without its length prefix.
pub fn correlation_id(frame: &Bytes) -> Result<i32> {
    let id = frame.first_chunk().ok_or_else(CodecError::cut)?;
    Ok(i32::from_be_bytes(*id))
}

/// Decodes the response to a request, without its length prefix.
pub fn decode_response(request: &Request, version: i16, mut frame: Bytes) -> Result<Response> {
    let row = table::by_api(request.api())?;
    let mut response = (row.read_response)(&mut frame, version)?;
    if matches!(request, Request::Fetch(fetch) if fetch.is_incremental()) {
        return Ok(response);
    }
    // The core's clients expect partitions in request order, but brokers group them by topic.
    macro_rules! sort {
        ($($api:ident),*) => {
            match (request, &mut response) {
                $((Request::$api(sent), Response::$api(received)) => {
                    let mut pairs = sent.partitions.iter().zip(&received.partitions);
                    let in_order = pairs.all(|(sent, part)| {
                        sent.topic == part.topic && sent.partition == part.partition
                    });
                    // Skip the sort if possible: a follower fetches thousands of partitions.
                    if !in_order {
                        received.partitions.compact_sort_by_key(|part| {
                            sent.partitions.iter().position(|sent| {
                                sent.topic == part.topic && sent.partition == part.partition
                            })
                        });
                    }
                })*
                _ => {}
            }
        };
    }
    sort!(Produce, Fetch, ListOffsets, OffsetForLeaderEpoch);
    Ok(response)
}
