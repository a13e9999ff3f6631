//! APIs that seedlog does not implement: delegation tokens, moves between log directories, and
//! feature updates. They get the errors that Kafka returns when these are not configured.

use bytes::Bytes;
use kafka_protocol::messages as wire;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};
use seedlog::error::ErrorCode;

use super::convert::string;
use super::overview::LOG_DIR;
use super::shape::{BYTES, I8, I16, I32, I32S, I64, Shape, TEXT, list, since, until};
use super::{Head, Result, TRANSACTION_VERSION, decode, response_frame, walk};

/// An API that the codec handles without the core.
pub struct Absent {
    pub key: i16,
    pub from: i16,
    pub to: i16,
    respond: fn(Head, Bytes) -> Result<Bytes>,
}

/// Looks up an unimplemented API by key.
pub fn by_key(key: i16) -> Option<&'static Absent> {
    ABSENT.iter().find(|absent| absent.key == key)
}

impl Absent {
    pub fn respond(&self, head: Head, frame: Bytes) -> Result<Bytes> {
        (self.respond)(head, frame)
    }
}

/// Decodes a request, and encodes the response that `reject` builds for it.
fn with<Q: Decodable + HeaderVersion, A: Encodable + HeaderVersion>(
    head: Head,
    mut frame: Bytes,
    shape: Shape,
    reject: impl FnOnce(Q) -> A,
) -> Result<Bytes> {
    let header = Q::header_version(head.version);
    walk(&frame, head.version, header, shape)?;
    decode::<wire::RequestHeader>(&mut frame, header)?;
    response_frame(head, &reject(decode(&mut frame, head.version)?))
}

macro_rules! absent {
    ($($key:literal $from:literal..=$to:literal, $shape:expr, $reject:path;)*) => {
        pub const ABSENT: &[Absent] = &[$(Absent {
            key: $key,
            from: $from,
            to: $to,
            respond: |head, frame| {
                const SHAPE: Shape = $shape;
                with(head, frame, SHAPE, $reject)
            },
        }),*];
    };
}

absent! {
    34 1..=2, &[list(&[TEXT, list(&[TEXT, I32S])])], move_logs;
    38 1..=3, &[since(3, TEXT), since(3, TEXT), list(&[TEXT, TEXT]), I64], create_token;
    39 1..=2, &[BYTES, I64], renew_token;
    40 1..=2, &[BYTES, I64], expire_token;
    41 1..=3, &[list(&[TEXT, TEXT])], describe_tokens;
    57 0..=2, &[I32, list(&[TEXT, I16, until(0, I8), since(1, I8)]), since(1, I8)], update_features;
}

/// Succeeds only for the single log directory, which already holds every replica.
fn move_logs(request: wire::AlterReplicaLogDirsRequest) -> wire::AlterReplicaLogDirsResponse {
    use wire::alter_replica_log_dirs_response::{
        AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
    };
    let mut results = Vec::new();
    for directory in request.dirs {
        let known = &*directory.path == LOG_DIR;
        let error = if known { ErrorCode::None } else { ErrorCode::LogDirNotFound };
        results.extend(directory.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|index| {
                let out = AlterReplicaLogDirPartitionResult::default();
                out.with_partition_index(index).with_error_code(error.code())
            });
            let out = AlterReplicaLogDirTopicResult::default().with_topic_name(topic.name);
            out.with_partitions(partitions.collect())
        }));
    }
    wire::AlterReplicaLogDirsResponse::default().with_results(results)
}

/// The error that Kafka returns to unauthenticated clients.
const NO_TOKENS: i16 = ErrorCode::DelegationTokenRequestNotAllowed.code();

fn create_token(_: wire::CreateDelegationTokenRequest) -> wire::CreateDelegationTokenResponse {
    wire::CreateDelegationTokenResponse::default().with_error_code(NO_TOKENS)
}

fn renew_token(_: wire::RenewDelegationTokenRequest) -> wire::RenewDelegationTokenResponse {
    wire::RenewDelegationTokenResponse::default().with_error_code(NO_TOKENS)
}

fn expire_token(_: wire::ExpireDelegationTokenRequest) -> wire::ExpireDelegationTokenResponse {
    wire::ExpireDelegationTokenResponse::default().with_error_code(NO_TOKENS)
}

fn describe_tokens(
    _: wire::DescribeDelegationTokenRequest,
) -> wire::DescribeDelegationTokenResponse {
    wire::DescribeDelegationTokenResponse::default().with_error_code(NO_TOKENS)
}

/// Accepts only an update that keeps `transaction.version` at its current level.
fn update_features(request: wire::UpdateFeaturesRequest) -> wire::UpdateFeaturesResponse {
    let is_unchanged = |update: &wire::update_features_request::FeatureUpdateKey| {
        &*update.feature == "transaction.version" && update.max_version_level == TRANSACTION_VERSION
    };
    let out = wire::UpdateFeaturesResponse::default();
    let Some(rejected) = request.feature_updates.iter().find(|update| !is_unchanged(update)) else {
        return out;
    };
    let level = rejected.max_version_level;
    let message = format!("seedlog does not support setting {} to {level}", &*rejected.feature);
    out.with_error_code(ErrorCode::InvalidUpdateVersion.code())
        .with_error_message(Some(string(&message)))
}
