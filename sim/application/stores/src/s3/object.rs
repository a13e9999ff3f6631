//! An object, and its rows.

use std::ops::Range;
use std::time::SystemTime;

use data_encoding::HEXLOWER;
use httpdate::HttpDate;
use md5::{Digest as _, Md5};
use seedlog_proxy::Header;

use super::request::S3Request;
use super::response::{ApiError, header};
use crate::records::records_in;
use crate::snapshot::{Column, Row};

const STORED_HEADERS: [&str; 5] = [
    "content-type",
    "content-encoding",
    "content-disposition",
    "content-language",
    "cache-control",
];

pub fn md5(bytes: &[u8]) -> Vec<u8> {
    Md5::digest(bytes).to_vec()
}

pub fn etag_of(content: &[u8]) -> String {
    format!("\"{}\"", HEXLOWER.encode(&md5(content)))
}

/// Returns the headers of a request that a later GET returns.
pub fn metadata_of(request: &S3Request<'_>) -> Vec<Header> {
    let mut metadata = Vec::new();
    for Header { name, value } in request.headers {
        let name = name.to_ascii_lowercase();
        let mut value = String::from_utf8_lossy(value).into_owned();
        if name == "content-encoding" {
            value = value.replace("aws-chunked", "").trim_matches([',', ' ']).into();
        }
        if (STORED_HEADERS.contains(&&*name) && !value.is_empty())
            || name.starts_with("x-amz-meta-")
        {
            metadata.push(header(&name, value));
        }
    }
    if request.header("content-type").is_none() {
        metadata.push(header("content-type", "binary/octet-stream"));
    }
    metadata
}

#[derive(Clone)]
pub struct Object {
    pub content: Vec<u8>,
    pub etag: String,
    pub metadata: Vec<Header>,
    pub modified: SystemTime,
    /// The bytes of each part, if it is from a multipart upload.
    pub parts: Vec<Range<usize>>,
    /// There is at least one. A format that cannot be read has only a hash, and so no tokens.
    pub records: Vec<Vec<u8>>,
}

impl Object {
    pub fn new(content: Vec<u8>, metadata: Vec<Header>, modified: SystemTime) -> Object {
        let etag = etag_of(&content);
        let unreadable = || vec![format!("unreadable {etag}").into()];
        let mut records = records_in(&content).unwrap_or_else(unreadable);
        records.resize(records.len().max(1), Vec::new());
        Object { content, etag, metadata, modified, parts: Vec::new(), records }
    }

    pub fn has_etag(&self, list: &str) -> bool {
        let mut etags = list.split(',').map(|etag| etag.trim().trim_matches('"'));
        etags.any(|etag| etag == "*" || etag == self.etag.trim_matches('"'))
    }

    /// Returns whether it is the version that a request names with an ETag, or else with a date.
    fn is_version(&self, etags: Option<&str>, date: Option<&str>) -> Option<bool> {
        let by_date = || Some(HttpDate::from(self.modified) <= date?.parse().ok()?);
        etags.map(|list| self.has_etag(list)).or_else(by_date)
    }

    /// Checks the conditions of a read, whose headers start with `prefix`. Returns whether the
    /// client has this version already.
    pub fn check_read(&self, request: &S3Request<'_>, prefix: &str) -> Result<bool, ApiError> {
        let get = |name| request.header(&format!("{prefix}{name}"));
        if self.is_version(get("if-match"), get("if-unmodified-since")) == Some(false) {
            return Err(ApiError::PRECONDITION);
        }
        Ok(self.is_version(get("if-none-match"), get("if-modified-since")) == Some(true))
    }

    /// Returns the range or the part that a request asks for.
    pub fn requested(&self, request: &S3Request<'_>) -> Result<Option<Range<usize>>, ApiError> {
        let size = self.content.len();
        let part = match request.part_number()? {
            None => return request.range("range", size),
            Some(_) if request.header("range").is_some() => {
                return Err(ApiError::invalid("InvalidRequest"));
            }
            Some(1) if self.parts.is_empty() => 0..size,
            Some(number) => {
                let part = usize::try_from(number - 1).ok().and_then(|at| self.parts.get(at));
                part.ok_or(ApiError::NO_SUCH_PART)?.clone()
            }
        };
        Ok((size > 0).then_some(part))
    }

    pub fn columns(has_batches: bool) -> Vec<Column> {
        vec![
            // Which inputs share an object depends on the timing.
            Column { name: "key".into(), is_key: true, is_generated: has_batches },
            Column { name: "line".into(), is_key: true, is_generated: has_batches },
            Column { name: "value".into(), is_key: false, is_generated: false },
        ]
    }

    /// Unless `is_exact`, only the first row has the key, whose token may be that of any record.
    pub fn rows(&self, key: &str, is_exact: bool) -> impl Iterator<Item = Row> {
        let hash = HEXLOWER.encode(&md5(key.as_bytes()));
        (1..).zip(&self.records).map(move |(line, record): (u64, _)| {
            let key = if is_exact || line == 1 { key } else { &hash };
            Row::new(vec![Some(key.into()), Some(line.to_string().into()), Some(record.clone())])
        })
    }
}
