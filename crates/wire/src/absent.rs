//! What these brokers do not have, refused as Kafka refuses it where it is not configured:
//! delegation tokens, other directories, other levels of features.

use bytes::Bytes;
use kafka_protocol::messages as wire;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};
use seedlog::error::ErrorCode;

use super::convert::string;
use super::overview::LOG_DIR;
use super::shape::{BYTES, I8, I16, I32, I32S, I64, Shape, TEXT, list, since, until};
use super::{Head, Result, TRANSACTION_VERSION, answer, decode, walk};

/// An API that a connection answers by itself.
pub struct Absent {
    pub key: i16,
    pub from: i16,
    pub to: i16,
    answer: fn(Head, Bytes) -> Result<Bytes>,
}

/// The API of that number, if it is one of these.
pub fn by_key(key: i16) -> Option<&'static Absent> {
    ABSENT.iter().find(|absent| absent.key == key)
}

impl Absent {
    pub fn answer(&self, head: Head, frame: Bytes) -> Result<Bytes> {
        (self.answer)(head, frame)
    }
}

/// Reads a request, and answers it with what a function makes of it.
fn with<Q: Decodable + HeaderVersion, A: Encodable + HeaderVersion>(
    head: Head,
    mut frame: Bytes,
    shape: Shape,
    refuse: impl FnOnce(Q) -> A,
) -> Result<Bytes> {
    let header = Q::header_version(head.version);
    walk(&frame, head.version, header, shape)?;
    decode::<wire::RequestHeader>(&mut frame, header)?;
    answer(head, &refuse(decode(&mut frame, head.version)?))
}

macro_rules! absent {
    ($($key:literal $from:literal..=$to:literal, $shape:expr, $refuse:path;)*) => {
        pub const ABSENT: &[Absent] = &[$(Absent {
            key: $key,
            from: $from,
            to: $to,
            answer: |head, frame| {
                const SHAPE: Shape = $shape;
                with(head, frame, SHAPE, $refuse)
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

/// There is one directory, and everything is there already.
fn move_logs(asked: wire::AlterReplicaLogDirsRequest) -> wire::AlterReplicaLogDirsResponse {
    use wire::alter_replica_log_dirs_response::{
        AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
    };
    let mut results = Vec::new();
    for directory in asked.dirs {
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

/// Who has not proved who he is gets no token.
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

/// There is one feature, and it stays at its level.
fn update_features(asked: wire::UpdateFeaturesRequest) -> wire::UpdateFeaturesResponse {
    let stays = |update: &wire::update_features_request::FeatureUpdateKey| {
        &*update.feature == "transaction.version" && update.max_version_level == TRANSACTION_VERSION
    };
    let out = wire::UpdateFeaturesResponse::default();
    let Some(refused) = asked.feature_updates.iter().find(|update| !stays(update)) else {
        return out;
    };
    let level = refused.max_version_level;
    let what = format!("{} cannot be set to {level} here", &*refused.feature);
    out.with_error_code(ErrorCode::InvalidUpdateVersion.code())
        .with_error_message(Some(string(&what)))
}
