//! The objects and the uploads of one trial. Every bucket exists.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::SystemTime;

use data_encoding::HEXLOWER;
use seedlog_proxy::{Header, StatementResult, StubResponse};

use super::listing::{Listing, list, list_buckets};
use super::object::{Object, etag_of, md5, metadata_of};
use super::request::{Action, Location, Part, S3Request};
use super::response::{ApiError, document, element, empty, header, stored};
use crate::pattern;
use crate::snapshot::Table;

const MIN_PART_BYTES: usize = 5 << 20;
/// The most that one trial may write.
const MAX_BYTES: usize = 1 << 30;

struct Upload {
    location: Location,
    metadata: Vec<Header>,
    parts: BTreeMap<u32, Vec<u8>>,
}

/// An SDK repeats CompleteMultipartUpload if it has got no response.
struct Completion {
    location: Location,
    parts: Vec<Part>,
    response: StubResponse,
}

pub struct Outcome {
    pub response: StubResponse,
    /// One for each statement of the request.
    pub results: Vec<StatementResult>,
}

fn outcome(response: StubResponse, rows: usize, values: Vec<Vec<u8>>) -> Outcome {
    Outcome { response, results: vec![StatementResult { rows: rows.try_into().ok(), values }] }
}

fn copy_result(root: &str, etag: &str, now: SystemTime) -> StubResponse {
    let modified = element("LastModified", humantime::format_rfc3339_millis(now));
    document(root, &(modified + &element("ETag", etag)))
}

fn names(location: &Location) -> String {
    element("Bucket", &location.bucket) + &element("Key", &location.key)
}

#[derive(Default)]
pub struct Buckets {
    objects: BTreeMap<String, BTreeMap<String, Arc<Object>>>,
    /// The objects of each table.
    members: BTreeMap<String, BTreeSet<Location>>,
    /// The tables that have changed in this trial, with their rows unless those are outdated.
    changed: BTreeMap<String, Option<Arc<Table>>>,
    uploads: BTreeMap<String, Upload>,
    completions: BTreeMap<String, Completion>,
    /// The documents of the buckets' settings. Each has its parameter as the key.
    settings: BTreeMap<Location, Vec<u8>>,
    started_uploads: u64,
    written_bytes: usize,
}

impl Buckets {
    pub fn unchanged_copy(&self) -> Buckets {
        Buckets {
            objects: self.objects.clone(),
            members: self.members.clone(),
            settings: self.settings.clone(),
            ..Buckets::default()
        }
    }

    fn table(&self, name: &str, is_exact: bool) -> Arc<Table> {
        let mut rows = Vec::new();
        for location in &self.members[name] {
            rows.extend(
                self.objects[&location.bucket][&location.key].rows(&location.key, is_exact),
            );
        }
        let columns = Object::columns(rows.len() > self.members[name].len());
        Arc::new(Table { name: name.into(), columns, rows })
    }

    pub fn changed_tables(&mut self) -> Vec<Arc<Table>> {
        let mut changed = std::mem::take(&mut self.changed);
        let tables = changed
            .iter_mut()
            .map(|(name, table)| table.get_or_insert_with(|| self.table(name, false)).clone());
        let tables = Vec::from_iter(tables.filter(|table| !table.rows.is_empty()));
        self.changed = changed;
        tables
    }

    pub fn all_tables(&self) -> Vec<Arc<Table>> {
        self.members.keys().map(|name| self.table(name, true)).collect()
    }

    fn get(&self, location: &Location) -> Result<&Arc<Object>, ApiError> {
        let objects = self.objects.get(&location.bucket);
        objects.and_then(|objects| objects.get(&location.key)).ok_or(ApiError::NO_SUCH_KEY)
    }

    /// Writes or deletes an object, and returns the number of those that it replaces.
    fn set(&mut self, location: &Location, object: Option<Object>) -> usize {
        let table = pattern::of_object(&location.bucket, &location.key);
        self.changed.insert(table.clone(), None);
        let members = self.members.entry(table).or_default();
        let objects = self.objects.entry(location.bucket.clone()).or_default();
        let old = match object {
            Some(object) => {
                members.insert(location.clone());
                objects.insert(location.key.clone(), object.into())
            }
            None => {
                members.remove(location);
                objects.remove(&location.key)
            }
        };
        usize::from(old.is_some())
    }

    fn reserve(&mut self, bytes: usize) -> Result<(), ApiError> {
        self.written_bytes += bytes;
        if self.written_bytes > MAX_BYTES {
            Err(ApiError::invalid("EntityTooLarge"))
        } else {
            Ok(())
        }
    }

    fn upload(&mut self, request: &S3Request<'_>) -> Result<&mut Upload, ApiError> {
        let upload = self.uploads.get_mut(request.upload_id());
        upload.filter(|upload| upload.location == request.location).ok_or(ApiError::NO_SUCH_UPLOAD)
    }

    /// Returns the earlier response if a request completes an upload again.
    pub fn repeated_completion(&self, request: &S3Request<'_>) -> Option<&StubResponse> {
        let Action::CompleteMultipartUpload(parts) = &request.action else { return None };
        let first = self.completions.get(request.upload_id())?;
        (first.location == request.location && first.parts == *parts).then_some(&first.response)
    }

    fn assemble(
        &mut self,
        request: &S3Request<'_>,
        parts: &[Part],
        now: SystemTime,
    ) -> Result<Object, ApiError> {
        let upload = self.upload(request)?;
        if !parts.is_sorted_by(|one, next| one.number < next.number) {
            return Err(ApiError::invalid("InvalidPartOrder"));
        }
        let mut content = Vec::new();
        let mut ranges = Vec::new();
        let mut digests = Vec::new();
        for (position, Part { number, etag }) in (1..).zip(parts) {
            let part = upload
                .parts
                .get(number)
                .filter(|part| HEXLOWER.encode(&md5(part)) == etag.trim_matches('"'));
            let part = part.ok_or(ApiError::invalid("InvalidPart"))?;
            if position < parts.len() && part.len() < MIN_PART_BYTES {
                return Err(ApiError::invalid("EntityTooSmall"));
            }
            ranges.push(content.len()..content.len() + part.len());
            content.extend(part);
            digests.extend(md5(part));
        }
        let etag = format!("\"{}-{}\"", HEXLOWER.encode(&md5(&digests)), parts.len());
        Ok(Object { etag, parts: ranges, ..Object::new(content, upload.metadata.clone(), now) })
    }

    fn source(&self, request: &S3Request<'_>, from: &Location) -> Result<&Object, ApiError> {
        let source = self.get(from)?;
        if source.check_read(request, "x-amz-copy-source-")? {
            return Err(ApiError::PRECONDITION);
        }
        Ok(source)
    }

    /// Returns the object that a request would write now.
    pub fn new_object(
        &mut self,
        request: &S3Request<'_>,
        now: SystemTime,
    ) -> Result<Object, ApiError> {
        if let Action::CopyObject(from) = &request.action {
            let source = self.source(request, from)?;
            let is_replaced = request.header("x-amz-metadata-directive") == Some("REPLACE");
            let metadata = if is_replaced { metadata_of(request) } else { source.metadata.clone() };
            Ok(Object::new(source.content.clone(), metadata, now))
        } else if let Action::CompleteMultipartUpload(parts) = &request.action {
            self.assemble(request, parts, now)
        } else {
            Ok(Object::new(request.body.clone(), metadata_of(request), now))
        }
    }

    fn check_conditions(&self, request: &S3Request<'_>) -> Result<(), ApiError> {
        let old = self.get(&request.location);
        if let Some(list) = request.header("if-match")
            && !old?.has_etag(list)
        {
            return Err(ApiError::PRECONDITION);
        }
        let exists = request.header("if-none-match").is_some() && old.is_ok();
        if exists { Err(ApiError::PRECONDITION) } else { Ok(()) }
    }

    fn write(&mut self, request: &S3Request<'_>, now: SystemTime) -> Result<Outcome, ApiError> {
        if let Some(response) = self.repeated_completion(request) {
            return Ok(outcome(response.clone(), 1, Vec::new()));
        }
        let object = self.new_object(request, now)?;
        self.check_conditions(request)?;
        self.reserve(object.content.len())?;
        let response = if let Action::CompleteMultipartUpload(parts) = &request.action {
            self.uploads.remove(request.upload_id());
            let content = names(&request.location) + &element("ETag", &object.etag);
            let response = document("CompleteMultipartUploadResult", &content);
            let location = request.location.clone();
            let completion =
                Completion { location, parts: parts.clone(), response: response.clone() };
            self.completions.insert(request.upload_id().into(), completion);
            response
        } else if request.action == Action::PutObject {
            stored(&object.etag, request.checksum.as_ref())
        } else {
            copy_result("CopyObjectResult", &object.etag, now)
        };
        self.set(&request.location, Some(object));
        Ok(outcome(response, 1, Vec::new()))
    }

    fn read(&self, request: &S3Request<'_>) -> Result<Outcome, ApiError> {
        let object = self.get(&request.location)?;
        let is_unchanged = object.check_read(request, "")?;
        let mut response =
            StubResponse { status: 200, headers: object.metadata.clone(), body: Vec::new() };
        response.headers.extend([
            header("ETag", &object.etag),
            header("Last-Modified", httpdate::fmt_http_date(object.modified)),
            header("Accept-Ranges", "bytes"),
        ]);
        let size = object.content.len();
        if request.part_number()?.is_some() && !object.parts.is_empty() {
            response.headers.push(header("x-amz-mp-parts-count", object.parts.len()));
        }
        if is_unchanged {
            response.status = 304;
        } else if let Some(range) = object.requested(request)? {
            let text = format!("bytes {}-{}/{size}", range.start, range.end - 1);
            response.status = 206;
            response.headers.push(header("Content-Range", text));
            response.body = object.content[range].into();
        } else {
            response.body.clone_from(&object.content);
        }
        let is_get = request.action == Action::GetObject;
        Ok(outcome(response, 1, if is_get { object.records.clone() } else { Vec::new() }))
    }

    fn add_part(
        &mut self,
        request: &S3Request<'_>,
        number: u32,
        part: Vec<u8>,
    ) -> Result<String, ApiError> {
        self.reserve(part.len())?;
        let etag = etag_of(&part);
        self.upload(request)?.parts.insert(number, part);
        Ok(etag)
    }

    fn delete_all(&mut self, bucket: &Location, keys: &[String]) -> Outcome {
        let results = keys.iter().map(|key| StatementResult {
            rows: self.set(&bucket.with_key(key), None).try_into().ok(),
            values: Vec::new(),
        });
        let deleted = keys.iter().map(|key| format!("<Deleted>{}</Deleted>", element("Key", key)));
        Outcome {
            response: document("DeleteResult", &String::from_iter(deleted)),
            results: results.collect(),
        }
    }

    pub fn execute(
        &mut self,
        request: &S3Request<'_>,
        now: SystemTime,
    ) -> Result<Outcome, ApiError> {
        let location = &request.location;
        let response = match &request.action {
            Action::GetObject | Action::HeadObject => return self.read(request),
            Action::PutObject | Action::CopyObject(_) | Action::CompleteMultipartUpload(_) => {
                return self.write(request, now);
            }
            Action::DeleteObject => {
                self.check_conditions(request)?;
                return Ok(outcome(empty(204), self.set(location, None), Vec::new()));
            }
            Action::DeleteObjects(keys) => return Ok(self.delete_all(location, keys)),
            Action::ListObjects => {
                let objects = self.objects.entry(location.bucket.clone()).or_default();
                let Listing { response, names } = list(objects, request)?;
                return Ok(outcome(
                    response,
                    names.len(),
                    names.into_iter().map(Into::into).collect(),
                ));
            }
            Action::ListBuckets => list_buckets(self.objects.keys(), request)?,
            Action::GetBucketSetting(setting) => {
                let body = self.settings.get(&location.with_key(setting.parameter));
                let body = body.ok_or(ApiError { status: 404, code: setting.missing })?;
                StubResponse { body: body.clone(), ..empty(200) }
            }
            Action::PutBucketSetting(setting) => {
                self.reserve(request.body.len())?;
                self.settings.insert(location.with_key(setting.parameter), request.body.clone());
                empty(if matches!(setting.parameter, "policy" | "tagging") { 204 } else { 200 })
            }
            Action::DeleteBucketSetting(setting) => {
                self.settings.remove(&location.with_key(setting.parameter));
                empty(204)
            }
            Action::CreateBucket | Action::HeadBucket => {
                self.objects.entry(location.bucket.clone()).or_default();
                empty(200)
            }
            Action::GetBucketLocation => document("LocationConstraint", ""),
            Action::CreateMultipartUpload => {
                self.started_uploads += 1;
                let id = format!("upload-{}", self.started_uploads);
                let content = names(location) + &element("UploadId", &id);
                let metadata = metadata_of(request);
                self.uploads.insert(
                    id,
                    Upload { location: location.clone(), metadata, parts: BTreeMap::new() },
                );
                document("InitiateMultipartUploadResult", &content)
            }
            Action::UploadPart(number) => {
                let etag = self.add_part(request, *number, request.body.clone())?;
                stored(&etag, request.checksum.as_ref())
            }
            Action::UploadPartCopy(number, from) => {
                let content = &self.source(request, from)?.content;
                let range = request.range("x-amz-copy-source-range", content.len())?;
                let part = content[range.unwrap_or(0..content.len())].to_vec();
                copy_result("CopyPartResult", &self.add_part(request, *number, part)?, now)
            }
            Action::AbortMultipartUpload => {
                self.upload(request)?;
                self.uploads.remove(request.upload_id());
                empty(204)
            }
        };
        Ok(outcome(response, 1, Vec::new()))
    }
}
