//! ListBuckets, ListObjects and ListObjectsV2.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use seedlog_proxy::StubResponse;

use super::object::Object;
use super::request::S3Request;
use super::response::{ApiError, document, element};
use crate::store::url_encoded;

const MAX_KEYS: usize = 1_000;
const MAX_BUCKETS: usize = 10_000;

pub struct Listing {
    pub response: StubResponse,
    /// Its keys and common prefixes.
    pub names: Vec<String>,
}

fn start_of(request: &S3Request<'_>) -> Option<String> {
    match request.parameter("continuation-token") {
        Some(token) => String::from_utf8(BASE64_URL_SAFE_NO_PAD.decode(token).ok()?).ok(),
        None => {
            let start = request.parameter("start-after").or(request.parameter("marker"));
            Some(start.unwrap_or_default().into())
        }
    }
}

pub fn list_buckets<'a>(
    names: impl Iterator<Item = &'a String>,
    request: &S3Request<'_>,
) -> Result<StubResponse, ApiError> {
    let invalid = ApiError::invalid("InvalidArgument");
    let start = start_of(request).ok_or(invalid)?;
    let limit = request.parameter("max-buckets").map_or(Ok(MAX_BUCKETS), str::parse);
    let limit = limit.ok().filter(|limit| (1..=MAX_BUCKETS).contains(limit)).ok_or(invalid)?;
    let prefix = request.parameter("prefix").unwrap_or_default();
    let names = Vec::from_iter(names.filter(|name| **name > start && name.starts_with(prefix)));
    let page = names.iter().take(limit);
    let page = page.map(|name| format!("<Bucket>{}</Bucket>", element("Name", name)));
    let mut xml = format!("<Buckets>{}</Buckets>", String::from_iter(page));
    if names.len() > limit {
        xml += &element("ContinuationToken", BASE64_URL_SAFE_NO_PAD.encode(names[limit - 1]));
    }
    Ok(document("ListAllMyBucketsResult", &xml))
}

pub fn list(
    objects: &BTreeMap<String, Arc<Object>>,
    request: &S3Request<'_>,
) -> Result<Listing, ApiError> {
    let invalid = ApiError::invalid("InvalidArgument");
    let start = start_of(request).ok_or(invalid)?;
    let limit = request.parameter("max-keys").map_or(Ok(MAX_KEYS), str::parse);
    let limit = limit.map_err(|_| invalid)?.min(MAX_KEYS);
    let prefix = request.parameter("prefix").unwrap_or_default();
    let delimiter = request.parameter("delimiter").filter(|text| !text.is_empty());
    let encoding = request.parameter("encoding-type");
    let name_element = |tag, name: &str| match encoding {
        Some(_) => element(tag, url_encoded(name).replace("%2F", "/")),
        None => element(tag, name),
    };
    let mut names: Vec<String> = Vec::new();
    let mut xml = String::new();
    let mut is_truncated = false;
    let later = objects.range::<str, _>((Excluded(start.as_str()), Unbounded));
    for (key, object) in later.filter(|(key, _)| key.starts_with(prefix)) {
        let end = delimiter.and_then(|text| Some(key[prefix.len()..].find(text)? + text.len()));
        let name = end.map_or(key.as_str(), |end| &key[..prefix.len() + end]);
        if name == start || names.last().is_some_and(|last| last == name) {
            continue;
        } else if names.len() == limit {
            is_truncated = limit > 0;
            break;
        }
        names.push(name.into());
        xml += &if end.is_some() {
            format!("<CommonPrefixes>{}</CommonPrefixes>", name_element("Prefix", name))
        } else {
            let fields = [
                name_element("Key", key),
                element("LastModified", humantime::format_rfc3339_millis(object.modified)),
                element("ETag", &object.etag),
                element("Size", object.content.len()),
                element("StorageClass", "STANDARD"),
            ];
            format!("<Contents>{}</Contents>", fields.concat())
        };
    }
    let mut head = vec![
        element("Name", &request.location.bucket),
        name_element("Prefix", prefix),
        element("MaxKeys", limit),
        element("IsTruncated", is_truncated),
    ];
    head.extend(delimiter.map(|text| name_element("Delimiter", text)));
    head.extend(encoding.map(|text| element("EncodingType", text)));
    let next = names.last().filter(|_| is_truncated);
    if request.parameter("list-type").is_some() {
        head.push(element("KeyCount", names.len()));
        let token = next.map(|name| BASE64_URL_SAFE_NO_PAD.encode(name));
        head.extend(token.map(|token| element("NextContinuationToken", token)));
    } else {
        head.extend(next.map(|name| name_element("NextMarker", name)));
    }
    Ok(Listing { response: document("ListBucketResult", &(head.concat() + &xml)), names })
}
