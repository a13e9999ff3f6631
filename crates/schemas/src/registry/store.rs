//! Subjects, their versions, and the rules for changing them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost_reflect::FileDescriptor;
use serde_json::Value;

use super::entry::{Entry, Parsed, Reference};
use super::response::{ApiError, Code};
use crate::error::SchemaError;
use crate::limits::{
    IMPORTS, MAX_SCHEMA_BYTES, RECORD_BYTES, REGISTRY_BYTES, REGISTRY_ENTRIES, SCHEMA_DEPTH,
};
use crate::protobuf::Sources;
use crate::schema::{Codec, Schema};
use crate::value::FieldError;
use crate::wire::read_schema_id;

/// The first byte of a framing that has a GUID instead of an ID.
const GUID_MAGIC: u8 = 1;

/// A schema registry without I/O or a clock. Clones are independent.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Registry {
    /// Kept after a deletion, so that IDs are not reused and old records can be decoded.
    schemas: BTreeMap<u32, Arc<Entry>>,
    /// In the order of registration.
    pub(super) versions: Vec<Version>,
    pub(super) levels: Setting,
    pub(super) modes: Setting,
}

/// A value for each subject. The empty subject has the global value.
pub type Setting = BTreeMap<String, &'static str>;
pub const DEFAULT_LEVEL: &str = "BACKWARD";

pub fn effective(setting: &Setting, subject: &str) -> Option<&'static str> {
    setting.get(subject).or(setting.get("")).copied()
}

#[derive(Clone, Debug)]
pub struct Version {
    pub subject: String,
    pub number: i32,
    pub id: u32,
    pub entry: Arc<Entry>,
    pub deleted: bool,
}

pub enum Compatibility {
    Compatible,
    Incompatible(String),
    Unchecked,
}

impl Registry {
    /// Registers a schema and returns its ID. Protobuf imports are registered first, each under
    /// its import path.
    pub fn register(&mut self, subject: &str, schema: &Schema) -> Result<u32, String> {
        let entry = match &*schema.codec {
            Codec::Avro(avro) => self.parse("AVRO", &avro.text, Vec::new()),
            Codec::Json(json) => self.parse("JSON", &json.root.to_string(), Vec::new()),
            Codec::Protobuf(proto) => {
                self.add_imports(&proto.message.parent_file(), &proto.sources, &mut BTreeMap::new())
            }
        };
        let version = entry.and_then(|entry| self.add(subject, entry));
        version.map(|version| version.id).map_err(|error| schema.error(error.message))
    }

    /// Decodes a record in Confluent's framing with the schema that its ID or GUID names. If
    /// that is in a header, pass the header's value followed by the record.
    pub fn decode(&self, mut framed: &[u8]) -> Option<Value> {
        if let [GUID_MAGIC, rest @ ..] = framed {
            let (guid, payload) = rest.split_first_chunk()?;
            let entry = self.schemas.values().find(|entry| entry.guid.as_bytes() == guid)?;
            return (payload.len() <= RECORD_BYTES).then(|| entry.decode(payload))?;
        }
        self.schemas.get(&read_schema_id(&mut framed)?)?.decode(framed)
    }

    fn add_imports(
        &mut self,
        file: &FileDescriptor,
        sources: &Sources,
        added: &mut BTreeMap<String, i32>,
    ) -> Result<Entry, ApiError> {
        let mut references = Vec::new();
        for import in file.dependencies().filter(|import| sources.contains_key(import.name())) {
            let name = import.name().to_owned();
            if !added.contains_key(&name) {
                let entry = self.add_imports(&import, sources, added)?;
                added.insert(name.clone(), self.add(&name, entry)?.number);
            }
            references.push(Reference { version: added[&name], subject: name.clone(), name });
        }
        self.parse("PROTOBUF", &sources[file.name()], references)
    }

    pub(super) fn parse(
        &self,
        kind: &str,
        text: &str,
        mut references: Vec<Reference>,
    ) -> Result<Entry, ApiError> {
        if text.len() > MAX_SCHEMA_BYTES {
            return Err(Code::TOO_LARGE.with("The schema is larger than 1 MiB; split it"));
        }
        let mut imports = Sources::new();
        self.collect(&mut references, 0, &mut imports)
            .and_then(|()| Entry::parse(kind, text, references, imports))
            .map_err(|error| Code::INVALID_SCHEMA.with(format!("Invalid schema: {error}")))
    }

    /// Collects the text of all direct and indirect references, and resolves the version -1.
    fn collect(
        &self,
        references: &mut [Reference],
        depth: usize,
        imports: &mut Sources,
    ) -> Result<(), SchemaError> {
        for (index, Reference { name, subject, version }) in references.iter_mut().enumerate() {
            let found = self.version(subject, &version.to_string(), false);
            let found = found.map_err(|error| SchemaError::UnknownReference {
                name: name.to_string(),
                reason: error.message,
            })?;
            *version = found.number;
            let is_new = imports.insert(name.clone(), found.entry.text.clone()).is_none();
            if imports.len().max(index) > IMPORTS || depth >= SCHEMA_DEPTH {
                return Err(SchemaError::TooManyImports);
            }
            if is_new {
                self.collect(&mut found.entry.references.clone(), depth + 1, imports)?;
            }
        }
        Ok(())
    }

    pub(super) fn add(&mut self, subject: &str, entry: Entry) -> Result<Version, ApiError> {
        check_subject(subject)?;
        let live = self.subject(subject, false).unwrap_or_default();
        if let Some(known) = live.iter().find(|version| version.entry.is_same(&entry)) {
            return Ok((*known).clone());
        }
        self.check_writable(subject)?;
        if let Compatibility::Incompatible(reason) = self.compatibility(subject, &entry, &live) {
            let message = format!("The schema is incompatible with subject '{subject}': {reason}");
            return Err(Code::INCOMPATIBLE.with(message));
        }
        let bytes = entry.bytes + self.schemas.values().map(|known| known.bytes).sum::<usize>();
        if self.versions.len().max(self.schemas.len()) >= REGISTRY_ENTRIES || bytes > REGISTRY_BYTES
        {
            return Err(full());
        }
        let known = self
            .schemas
            .iter()
            .find(|(_, known)| known.is_same(&entry) && known.references == entry.references);
        let id = known.map_or(self.schemas.keys().next_back().unwrap_or(&0) + 1, |(id, _)| *id);
        let number = self.version(subject, "latest", true).map_or(0, |last| last.number) + 1;
        let entry = self.schemas.entry(id).or_insert_with(|| Arc::new(entry)).clone();
        let version = Version { subject: subject.into(), number, id, entry, deleted: false };
        self.versions.push(version.clone());
        Ok(version)
    }

    pub(super) fn compatibility(
        &self,
        subject: &str,
        entry: &Entry,
        earlier: &[&Version],
    ) -> Compatibility {
        let level = effective(&self.levels, subject).unwrap_or(DEFAULT_LEVEL);
        let count =
            if level.ends_with("TRANSITIVE") { earlier.len() } else { (level != "NONE").into() };
        let mut verdict = Compatibility::Compatible;
        for version in earlier.iter().rev().take(count).filter(|v| !v.entry.is_same(entry)) {
            let result = match (&entry.parsed, &version.entry.parsed) {
                (Parsed::Avro(new), Parsed::Avro(old)) => match level.split('_').next() {
                    Some("BACKWARD") => new.can_read(old),
                    Some("FORWARD") => old.can_read(new),
                    _ => new.can_read(old).and_then(|()| old.can_read(new)),
                },
                _ if entry.kind() != version.entry.kind() => {
                    Err(FieldError::new("the schema type differs"))
                }
                _ => {
                    verdict = Compatibility::Unchecked;
                    Ok(())
                }
            };
            if let Err(error) = result {
                let number = version.number;
                return Compatibility::Incompatible(format!("{level}, version {number}: {error}"));
            }
        }
        verdict
    }

    pub(super) fn visible(&self, deleted: bool) -> impl Iterator<Item = &Version> {
        self.versions.iter().filter(move |version| deleted || !version.deleted)
    }

    pub(super) fn subject(&self, subject: &str, deleted: bool) -> Result<Vec<&Version>, ApiError> {
        Some(Vec::from_iter(self.visible(deleted).filter(|version| version.subject == subject)))
            .filter(|versions| !versions.is_empty())
            .ok_or_else(|| Code::SUBJECT_NOT_FOUND.with(format!("Subject '{subject}' not found.")))
    }

    pub(super) fn version(
        &self,
        subject: &str,
        number: &str,
        deleted: bool,
    ) -> Result<&Version, ApiError> {
        let requested = number.parse::<i32>().ok().filter(|number| *number > 0);
        if requested.is_none() && !is_latest(number) {
            return Err(Code::INVALID_VERSION.with("A version is a positive integer or 'latest'"));
        }
        let mut versions = self.subject(subject, deleted)?.into_iter();
        versions
            .rfind(|version| requested.is_none_or(|requested| version.number == requested))
            .ok_or_else(|| Code::VERSION_NOT_FOUND.with(format!("Version {number} not found.")))
    }

    pub(super) fn referenced_by(&self, target: &Version) -> BTreeSet<u32> {
        let matches = |r: &Reference| r.subject == target.subject && r.version == target.number;
        let users = self.visible(false).filter(|user| user.entry.references.iter().any(matches));
        users.map(|user| user.id).collect()
    }

    /// Deletes one version or a whole subject, and returns the numbers of the deleted versions.
    pub(super) fn delete(
        &mut self,
        subject: &str,
        number: Option<&str>,
        permanent: bool,
    ) -> Result<Vec<i32>, ApiError> {
        self.check_writable(subject)?;
        let mut targets = match number {
            Some(number) => vec![self.version(subject, number, permanent || !is_latest(number))?],
            None => self.subject(subject, true)?,
        };
        let any_live = targets.iter().any(|version| !version.deleted);
        if permanent && any_live {
            let code =
                number.map_or(Code::SUBJECT_NOT_SOFT_DELETED, |_| Code::VERSION_NOT_SOFT_DELETED);
            return Err(code.with("Delete it without permanent=true first"));
        }
        if !permanent && !any_live {
            let code = number.map_or(Code::SUBJECT_SOFT_DELETED, |_| Code::VERSION_SOFT_DELETED);
            return Err(code.with("It is already soft-deleted; add permanent=true to remove it"));
        }
        targets.retain(|version| version.deleted == permanent);
        if let Some(id) = targets.iter().flat_map(|target| self.referenced_by(target)).next() {
            return Err(Code::REFERENCE_EXISTS.with(format!("Schema {id} still refers to it")));
        }
        let numbers = Vec::from_iter(targets.iter().map(|version| version.number));
        self.versions.retain_mut(|version| {
            let is_target = version.subject == subject && numbers.contains(&version.number);
            version.deleted |= is_target;
            !(is_target && permanent)
        });
        if self.subject(subject, false).is_err() {
            self.levels.remove(subject);
            self.modes.remove(subject);
        }
        Ok(numbers)
    }

    fn check_writable(&self, subject: &str) -> Result<(), ApiError> {
        if self.modes.get("") == Some(&"READONLY_OVERRIDE")
            || effective(&self.modes, subject).is_some_and(|mode| mode != "READWRITE")
        {
            return Err(Code::NOT_PERMITTED.with(format!("Subject '{subject}' is read-only")));
        }
        Ok(())
    }
}

pub fn is_latest(number: &str) -> bool {
    number == "latest" || number == "-1"
}

pub fn check_subject(subject: &str) -> Result<(), ApiError> {
    if !(1..=1000).contains(&subject.len()) || subject.contains(char::is_control) {
        return Err(Code::INVALID_SUBJECT.with("A subject has 1 to 1000 bytes of printable text"));
    }
    Ok(())
}

pub fn full() -> ApiError {
    Code::NOT_PERMITTED.with("The registry is full (10,000 entries or 64 MiB); restart it")
}
