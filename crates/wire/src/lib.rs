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
//! - [`sasl`] has the messages that authenticate a connection.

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
use seedlog::error::ErrorCode;
use seedlog::message::produce::Acks;
use seedlog::message::{Request, Response};
use wire::api_versions_response::{ApiVersion, FinalizedFeatureKey, SupportedFeatureKey};

use self::convert::Asks;
pub use self::pending::Pending;
use self::shape::{Shape, TEXT, Walk};
pub use self::table::Role;

/// Bytes that are no message of a version that is spoken.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct CodecError(String);

impl CodecError {
    fn new(why: impl std::fmt::Display) -> Self {
        CodecError(why.to_string())
    }

    fn cut() -> Self {
        CodecError::new("a message that ends too early")
    }
}

pub type Result<T> = std::result::Result<T, CodecError>;

/// ApiVersions never reaches the core: its number, its newest version, and its request since
/// version 3.
const API_VERSIONS: i16 = 18;
const API_VERSIONS_TO: i16 = 4;
const API_VERSIONS_SHAPE: Shape = &[TEXT, TEXT];

/// The level of the feature of that name (KIP-890): clients that know it leave it to the brokers to
/// enrol partitions and groups, and get a new epoch with each transaction.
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

/// A request as it came off the wire, and what its answer needs to know of it.
pub struct Incoming {
    pub head: Head,
    pub body: Body,
}

impl Incoming {
    /// What was answered before anybody read it as a request.
    pub fn with_response(answer: Bytes) -> Self {
        Incoming { head: Head::default(), body: Body::Response(answer) }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Head {
    version: i16,
    correlation: i32,
    asks: Asks,
}

pub enum Body {
    /// A request for the core to handle.
    Request(Arc<Request>),
    /// Answered already, by what the connection itself knows.
    Response(Bytes),
}

/// Whether a client waits for an answer: with acks=0 there is none.
pub fn expects_response(request: &Request) -> bool {
    !matches!(request, Request::Produce(produce) if produce.acks == Acks::None)
}

/// The number of a request's API, and how to answer it.
fn head_of(frame: &Bytes) -> Result<(i16, Head)> {
    if frame.len() < 8 {
        return Err(CodecError::cut());
    }
    let mut peek = &frame[..];
    let (key, version, correlation) = (peek.get_i16(), peek.get_i16(), peek.get_i32());
    Ok((key, Head { version, correlation, asks: Asks::default() }))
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
        let body = Body::Response(versions_asked(head, server, frame)?);
        return Ok(Incoming { head, body });
    }
    if sasl::is_step(&frame) {
        return Ok(Incoming { head, body: Body::Response(sasl::needless(frame, server)?) });
    }
    if role == Role::Broker {
        let absent = absent::by_key(key).filter(|row| (row.from..=row.to).contains(&version));
        if let Some(absent) = absent {
            return Ok(Incoming { head, body: Body::Response(absent.answer(head, frame)?) });
        }
        let (alter_configs, to, shape) = configs::ALTER_CONFIGS;
        if key == alter_configs && (0..=to).contains(&version) {
            let header = wire::AlterConfigsRequest::header_version(version);
            walk(&frame, version, header, shape)?;
            decode::<wire::RequestHeader>(&mut frame, header)?;
            let request = configs::altered(decode(&mut frame, version)?, version);
            let body = Body::Request(Arc::new(Request::IncrementalAlterConfigs(request)));
            return Ok(Incoming { head: Head { version: version / 2, ..head }, body });
        }
    }
    let row = role.row(key).filter(|row| row.serves(version));
    let row = row
        .ok_or_else(|| CodecError::new(format!("version {version} of API {key} is not served")))?;
    let header = (row.request_header)(version);
    walk(&frame, version, header, row.shape)?;
    let client = decode::<wire::RequestHeader>(&mut frame, header)?.client_id;
    let (mut request, asks) = (row.read_request)(&mut frame, version)?;
    head.asks = asks;
    let client = || client.as_deref().unwrap_or_default().into();
    if let Request::JoinGroup(join) = &mut request {
        (join.client_id, join.client_host) = (client(), Arc::clone(host));
        // The oldest version has one timeout for both.
        if version == 0 {
            join.rebalance_timeout = join.session_timeout;
        }
    } else if let Request::ConsumerGroupHeartbeat(beat) = &mut request {
        (beat.client_id, beat.client_host) = (client(), Arc::clone(host));
        // KIP-1082: the oldest version leaves the id to the broker.
        if version == 0 && beat.member_epoch == 0 && beat.member.is_empty() {
            beat.member = uuid::Uuid::from_bytes(new_member_id()).to_string().into();
        }
    }
    Ok(Incoming { head, body: Body::Request(Arc::new(request)) })
}

/// Whether everything is there that a request announces.
fn walk(frame: &Bytes, version: i16, header: i16, shape: Shape) -> Result<()> {
    let mut walk = Walk::new(&frame[8..], version, header >= 2);
    walk.header()?;
    walk.body(shape)
}

/// Writes the answer to a request, with its length.
pub fn encode_response(head: Head, response: &Response) -> Result<Bytes> {
    (table::by_api(response.api())?.write_response)(head, response)
}

fn answer<T: Encodable + HeaderVersion>(head: Head, body: &T) -> Result<Bytes> {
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

fn versions_asked(head: Head, server: &ServerContext, mut frame: Bytes) -> Result<Bytes> {
    if !(0..=API_VERSIONS_TO).contains(&head.version) {
        // KIP-511: a version from the future is told in the oldest form what there is.
        return api_versions(Head { version: 0, ..head }, server, ErrorCode::UnsupportedVersion);
    }
    let header = wire::ApiVersionsRequest::header_version(head.version);
    let shape = if head.version >= 3 { API_VERSIONS_SHAPE } else { &[] };
    walk(&frame, head.version, header, shape)?;
    decode::<wire::RequestHeader>(&mut frame, header)?;
    let request: wire::ApiVersionsRequest = decode(&mut frame, head.version)?;
    let names = [request.client_software_name, request.client_software_version];
    if head.version >= 3 && !names.iter().all(|name| is_software_name(name)) {
        let body = wire::ApiVersionsResponse::default();
        return answer(head, &body.with_error_code(ErrorCode::InvalidRequest.code()));
    }
    api_versions(head, server, ErrorCode::None)
}

/// KIP-511: letters, digits, and between them dots and hyphens.
fn is_software_name(name: &str) -> bool {
    let plain = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    let bytes = name.as_bytes();
    let within = bytes.iter().all(|byte| plain(Some(byte)) || matches!(byte, b'.' | b'-'));
    within && plain(bytes.first()) && plain(bytes.last())
}

/// Features are told from version 4 on: they are tagged fields, over which librdkafka before 2.2.0
/// stumbles in version 3, and no librdkafka asks with a newer one.
fn api_versions(head: Head, server: &ServerContext, error: ErrorCode) -> Result<Bytes> {
    let rows = server.role.rows().map(|row| (row.key, row.advertised, row.to));
    let rows = rows.chain([(API_VERSIONS, 0, API_VERSIONS_TO)]).chain(sasl::SASL);
    let (alter_configs, altered_to, _) = configs::ALTER_CONFIGS;
    let absent = absent::ABSENT.iter().map(|row| (row.key, row.from, row.to));
    let of_brokers = absent.chain([(alter_configs, 0, altered_to)]);
    let of_brokers = of_brokers.filter(|_| server.role == Role::Broker);
    let keys = rows.chain(of_brokers).map(|(key, from, to)| {
        ApiVersion::default().with_api_key(key).with_min_version(from).with_max_version(to)
    });
    let mut body = wire::ApiVersionsResponse::default().with_api_keys(keys.collect());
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
    if let Some(id) = server.directory.as_ref().filter(|_| head.version >= 3) {
        body.unknown_tagged_fields.insert(convert::OWN_TAG, id.to_string().into());
    }
    answer(head, &body.with_error_code(error.code()))
}

/// What the other end of an outbound connection says of itself.
pub struct Versions {
    /// The newest version of each API that it speaks.
    newest: Vec<(i16, i16)>,
    /// The id of a controller's directory.
    pub directory: Option<String>,
}

/// In which version the other end is asked for its versions. Every broker knows the first; only in
/// the other one can a controller say more.
const fn asked_in(of_controller: bool) -> i16 {
    if of_controller { 3 } else { 0 }
}

/// The first request on an outbound connection.
pub fn encode_versions_request(of_controller: bool) -> Result<Bytes> {
    let version = asked_in(of_controller);
    let header = wire::RequestHeader::default()
        .with_request_api_key(API_VERSIONS)
        .with_request_api_version(version);
    let mut body = wire::ApiVersionsRequest::default();
    if of_controller {
        body.client_software_name = convert::string("seedlog");
        body.client_software_version = convert::string(env!("CARGO_PKG_VERSION"));
    }
    ask(&header, &body)
}

/// Reads the answer to [`encode_versions_request`], without its length.
pub fn decode_versions_response(mut frame: Bytes, of_controller: bool) -> Result<Versions> {
    decode::<wire::ResponseHeader>(&mut frame, 0)?;
    let response: wire::ApiVersionsResponse = decode(&mut frame, asked_in(of_controller))?;
    let newest = |theirs: &ApiVersion| (theirs.api_key, theirs.max_version);
    let directory = response.unknown_tagged_fields.get(&convert::OWN_TAG);
    let directory = directory.map(|id| String::from_utf8_lossy(id).into_owned());
    Ok(Versions { newest: response.api_keys.iter().map(newest).collect(), directory })
}

/// Writes a request, with its length; the version is needed to read the answer.
pub fn encode_request(
    versions: &Versions,
    correlation: i32,
    client_id: &str,
    request: &Request,
) -> Result<(Bytes, i16)> {
    let row = table::by_api(request.api())?;
    let mut newest = row.to;
    if let Request::AddPartitionsToTxn(ask) = request
        && ask.transactions.iter().any(|transaction| transaction.by_client)
    {
        newest = transaction::ADDED_BY_CLIENTS;
    }
    let theirs = versions.newest.iter().find(|(known, _)| *known == row.key).map(|(_, top)| *top);
    let version = theirs.map(|top| top.min(newest)).filter(|version| row.serves(*version));
    let unknown = || CodecError::new(format!("no common version of {}", row.api.name()));
    let version = version.ok_or_else(unknown)?;
    let header = wire::RequestHeader::default()
        .with_request_api_key(row.key)
        .with_request_api_version(version)
        .with_correlation_id(correlation)
        .with_client_id(Some(convert::string(client_id)));
    Ok(((row.write_request)(&header, request)?, version))
}

fn ask<T: Encodable + HeaderVersion>(header: &wire::RequestHeader, body: &T) -> Result<Bytes> {
    let version = header.request_api_version;
    framed(header, T::header_version(version), body, version)
}

/// The correlation id of an answer, without its length.
pub fn correlation_id(frame: &Bytes) -> Result<i32> {
    let id = frame.first_chunk().ok_or_else(CodecError::cut)?;
    Ok(i32::from_be_bytes(*id))
}

/// Reads the answer to a request, without its length.
pub fn decode_response(request: &Request, version: i16, mut frame: Bytes) -> Result<Response> {
    let row = table::by_api(request.api())?;
    let mut response = (row.read_response)(&mut frame, version)?;
    // The core's clients read answers in the order of what they asked; brokers group by topic.
    macro_rules! sort {
        ($($api:ident),*) => {
            match (request, &mut response) {
                $((Request::$api(asked), Response::$api(answers)) => {
                    let mut pairs = asked.partitions.iter().zip(&answers.partitions);
                    let in_order = pairs.all(|(asked, answer)| {
                        asked.topic == answer.topic && asked.partition == answer.partition
                    });
                    // A follower asks for thousands of partitions, in an order that lasts.
                    if !in_order {
                        answers.partitions.sort_by_key(|answer| {
                            asked.partitions.iter().position(|asked| {
                                asked.topic == answer.topic && asked.partition == answer.partition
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
