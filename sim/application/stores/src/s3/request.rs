//! Recognizes the operation of an HTTP request.

use std::collections::BTreeMap;
use std::ops::Range;

use percent_encoding::percent_decode_str;
use seedlog_proxy::Header;
use seedlog_proxy::http1::{find, without_chunks};

use super::response::{ApiError, header};

/// The parameters that name no other operation. So do those of a presigned URL.
const PLAIN_PARAMETERS: &str = "x-id list-type prefix delimiter max-keys marker start-after \
    continuation-token encoding-type fetch-owner uploads uploadId partNumber delete location \
    AWSAccessKeyId Signature Expires max-buckets bucket-region";
/// The settings of a bucket that can be stored without being applied. Versioning, object locks and
/// notifications are not among them, because an application's outputs may depend on those.
const SETTINGS: [Setting; 7] = [
    Setting { parameter: "lifecycle", missing: "NoSuchLifecycleConfiguration" },
    Setting { parameter: "cors", missing: "NoSuchCORSConfiguration" },
    Setting { parameter: "tagging", missing: "NoSuchTagSet" },
    Setting { parameter: "policy", missing: "NoSuchBucketPolicy" },
    Setting { parameter: "encryption", missing: "ServerSideEncryptionConfigurationNotFoundError" },
    Setting { parameter: "publicAccessBlock", missing: "NoSuchPublicAccessBlockConfiguration" },
    Setting { parameter: "ownershipControls", missing: "OwnershipControlsNotFoundError" },
];
const CHECKSUMS: [&str; 5] = ["crc32", "crc32c", "crc64nvme", "sha1", "sha256"];
const MALFORMED_XML: ApiError = ApiError::invalid("MalformedXML");
const INVALID_ARGUMENT: ApiError = ApiError::invalid("InvalidArgument");
const MAX_PART_NUMBER: u32 = 10_000;

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Location {
    pub bucket: String,
    pub key: String,
}

impl Location {
    fn parse(path: &str) -> Location {
        let path = decoded(path.strip_prefix('/').unwrap_or(path));
        let (bucket, key) = path.split_once('/').unwrap_or((&path, ""));
        Location { bucket: bucket.into(), key: key.into() }
    }

    pub fn with_key(&self, key: &str) -> Location {
        Location { bucket: self.bucket.clone(), key: key.into() }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setting {
    pub parameter: &'static str,
    /// The error code for a bucket without it.
    pub missing: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    pub number: u32,
    pub etag: String,
}

/// The variants have the names of the API's actions.
#[derive(Debug, PartialEq, Eq, strum::IntoStaticStr)]
pub enum Action {
    ListBuckets,
    CreateBucket,
    HeadBucket,
    GetBucketLocation,
    GetBucketSetting(Setting),
    PutBucketSetting(Setting),
    DeleteBucketSetting(Setting),
    ListObjects,
    GetObject,
    HeadObject,
    PutObject,
    CopyObject(Location),
    DeleteObject,
    DeleteObjects(Vec<String>),
    CreateMultipartUpload,
    UploadPart(u32),
    UploadPartCopy(u32, Location),
    CompleteMultipartUpload(Vec<Part>),
    AbortMultipartUpload,
}

pub struct S3Request<'a> {
    pub action: Action,
    pub location: Location,
    pub parameters: BTreeMap<String, String>,
    pub headers: &'a [Header],
    pub body: Vec<u8>,
    /// The checksum that the client has sent for the body.
    pub checksum: Option<Header>,
}

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into()
}

fn text_of<'a>(headers: &'a [Header], name: &str) -> Option<&'a str> {
    str::from_utf8(find(headers, name)?).ok()
}

/// Returns the bucket in a host such as `archive.s3.eu-west-1.amazonaws.com`.
fn bucket_in_host(host: &str) -> Option<&str> {
    let markers = [".s3.", ".s3-", ".s3:", ".localhost"];
    markers.iter().find_map(|marker| Some(host.rsplit_once(marker)?.0)).filter(|name| *name != "s3")
}

/// Returns some fields of each element with a name.
fn items<const N: usize>(body: &[u8], name: &str, fields: [&str; N]) -> Option<Vec<[String; N]>> {
    let document = roxmltree::Document::parse(str::from_utf8(body).ok()?).ok()?;
    let nodes = document.descendants().filter(|node| node.has_tag_name(name));
    let items = Vec::from_iter(nodes.map(|node| {
        fields.map(|field| {
            let child = node.children().find(|child| child.has_tag_name(field));
            child.and_then(|child| child.text()).unwrap_or_default().to_owned()
        })
    }));
    (!items.is_empty()).then_some(items)
}

fn parts(body: &[u8]) -> Option<Vec<Part>> {
    let parts = items(body, "Part", ["PartNumber", "ETag"])?.into_iter();
    parts.map(|[number, etag]| Some(Part { number: number.parse().ok()?, etag })).collect()
}

/// Returns the checksum in a header, or in the trailer after the last chunk.
fn checksum(headers: &[Header], body: &[u8]) -> Option<Header> {
    if let Some(name) = text_of(headers, "x-amz-trailer") {
        let mut lines = body.rsplit(|byte| *byte == b'\n').flat_map(str::from_utf8);
        let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
        return Some(header(name, value.trim()));
    }
    let mut names = CHECKSUMS.iter().map(|algorithm| format!("x-amz-checksum-{algorithm}"));
    names.find_map(|name| Some(header(&name, text_of(headers, &name)?)))
}

impl<'a> S3Request<'a> {
    pub fn parse(
        method: &str,
        target: &str,
        headers: &'a [Header],
        body: &[u8],
    ) -> Result<S3Request<'a>, ApiError> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let pairs = query.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            (decoded(name), decoded(&value.replace('+', " ")))
        });
        let bucket = text_of(headers, "host").and_then(bucket_in_host).unwrap_or_default();
        let hash = text_of(headers, "x-amz-content-sha256").unwrap_or_default();
        let mut request = S3Request {
            action: Action::ListBuckets,
            location: Location::parse(&format!("{bucket}{path}")),
            parameters: pairs.collect(),
            headers,
            checksum: checksum(headers, body),
            body: if hash.starts_with("STREAMING-") { without_chunks(body) } else { body.into() },
        };
        request.action = request.action_of(method)?;
        Ok(request)
    }

    pub fn header(&self, name: &str) -> Option<&'a str> {
        text_of(self.headers, name)
    }

    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.get(name).map(String::as_str)
    }

    pub fn upload_id(&self) -> &str {
        self.parameter("uploadId").unwrap_or_default()
    }

    pub fn part_number(&self) -> Result<Option<u32>, ApiError> {
        let Some(text) = self.parameter("partNumber") else { return Ok(None) };
        let number = text.parse().ok().filter(|number| (1..=MAX_PART_NUMBER).contains(number));
        number.map(Some).ok_or(INVALID_ARGUMENT)
    }

    fn action_of(&self, method: &str) -> Result<Action, ApiError> {
        let is_plain = |name: &String| {
            PLAIN_PARAMETERS.split(' ').any(|plain| plain == name)
                || name.starts_with("X-Amz-")
                || name.starts_with("response-")
        };
        let has = |name| self.parameters.contains_key(name);
        let source = self.header("x-amz-copy-source").map(Location::parse);
        let is_append = self.header("x-amz-write-offset-bytes").is_some();
        let is_for_bucket = !self.location.bucket.is_empty() && self.location.key.is_empty();
        let setting = SETTINGS.into_iter().find(|setting| is_for_bucket && has(setting.parameter));
        Ok(match method {
            "GET" if let Some(setting) = setting => Action::GetBucketSetting(setting),
            "PUT" if let Some(setting) = setting => Action::PutBucketSetting(setting),
            "DELETE" if let Some(setting) = setting => Action::DeleteBucketSetting(setting),
            _ if is_append || !self.parameters.keys().all(is_plain) => {
                return Err(ApiError::NOT_IMPLEMENTED);
            }
            "GET" if self.location.bucket.is_empty() => Action::ListBuckets,
            _ if self.location.key.is_empty() => match method {
                "PUT" if !self.location.bucket.is_empty() => Action::CreateBucket,
                "HEAD" => Action::HeadBucket,
                "GET" if has("location") => Action::GetBucketLocation,
                "GET" if !has("uploads") => Action::ListObjects,
                "POST" if has("delete") => {
                    let keys = items(&self.body, "Object", ["Key"]).ok_or(MALFORMED_XML)?;
                    Action::DeleteObjects(keys.into_iter().flatten().collect())
                }
                _ => return Err(ApiError::NOT_IMPLEMENTED),
            },
            "PUT" if has("uploadId") => {
                let number = self.part_number()?.ok_or(INVALID_ARGUMENT)?;
                source
                    .map_or(Action::UploadPart(number), |from| Action::UploadPartCopy(number, from))
            }
            "POST" if has("uploadId") => {
                Action::CompleteMultipartUpload(parts(&self.body).ok_or(MALFORMED_XML)?)
            }
            "POST" if has("uploads") => Action::CreateMultipartUpload,
            "DELETE" if has("uploadId") => Action::AbortMultipartUpload,
            _ if has("uploadId") => return Err(ApiError::NOT_IMPLEMENTED),
            "GET" => Action::GetObject,
            "HEAD" => Action::HeadObject,
            _ if has("partNumber") => return Err(ApiError::NOT_IMPLEMENTED),
            "PUT" => source.map_or(Action::PutObject, Action::CopyObject),
            "DELETE" => Action::DeleteObject,
            _ => return Err(ApiError::NOT_IMPLEMENTED),
        })
    }

    /// Returns the bytes that a header asks for. One that is not a single range is ignored.
    pub fn range(&self, name: &str, size: usize) -> Result<Option<Range<usize>>, ApiError> {
        let bounds =
            self.header(name).and_then(|text| text.strip_prefix("bytes=")?.split_once('-'));
        let Some((first, last)) = bounds else { return Ok(None) };
        let range = match (first.parse::<usize>(), last.parse::<usize>()) {
            (Ok(first), Ok(last)) if first <= last => first..size.min(last.saturating_add(1)),
            (Ok(first), _) if last.is_empty() => first..size,
            (_, Ok(length)) if first.is_empty() => size.saturating_sub(length)..size,
            _ => return Ok(None),
        };
        if range.is_empty() { Err(ApiError::INVALID_RANGE) } else { Ok(Some(range)) }
    }
}
