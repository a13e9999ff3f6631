//! Ranks everything in a repository that may describe the inputs of a topic or a route.

use std::cmp::Reverse;

use seedlog_runner::StubCall;
use seedlog_schemas::IdKind;
use seedlog_text::{contains_any, letters};

use super::accesses;
use super::candidate::Candidate;
use super::handlers::{self, Endpoint, Handler};
use super::samples::{self, Sample};
use super::schemas::{self, Definition};
use super::shape::{Placement, Shape, Variant, is_selector};
use super::types::{self, Declaration, Types};
use crate::hints::spring::Spring;
use crate::repository::{File, Repository};
use crate::text::{capture_all, distinct, has_word, regex, shared_words};

const MAX_CANDIDATES: usize = 6;
const MAX_FILES: usize = 8;
/// The scores of a declared input, of a type in a handler, of the fields that a handler reads, and
/// of each word in common with the topic.
const DECLARED: usize = 80;
const HANDLED: usize = 40;
const ACCESSED: usize = 30;
const PER_WORD: usize = 8;

pub struct Catalog<'a> {
    repository: &'a Repository,
    spring: &'a Spring,
    types: Types<'a>,
    handlers: Vec<Handler<'a>>,
    samples: Vec<Sample<'a>>,
    schemas: Vec<Definition<'a>>,
}

/// The code that receives the inputs of a topic or a route.
struct Receiver<'a> {
    subject: &'a str,
    handlers: &'a [Handler<'a>],
    files: Vec<&'a File>,
}

impl Receiver<'_> {
    fn score_of(&self, handler: &Handler<'_>) -> usize {
        let is_named =
            !self.subject.is_empty() && letters(&handler.context).contains(&letters(self.subject));
        HANDLED
            + PER_WORD * (shared_words(self.subject, &handler.context) + 2 * usize::from(is_named))
    }
}

fn type_names(code: &str) -> impl Iterator<Item = &str> {
    capture_all(regex!(r#""[^"\n]*"|\b([A-Za-z]\w+)"#), code)
}

fn common_fields(one: &Shape, other: &Shape) -> usize {
    let fields = one.fields().iter();
    fields.filter(|field| other.fields().iter().any(|known| known.name == field.name)).count()
}

impl<'a> Catalog<'a> {
    pub fn read(repository: &'a Repository, spring: &'a Spring) -> Catalog<'a> {
        Catalog {
            repository,
            spring,
            types: Types::read(repository, spring.mentions("SNAKE_CASE")),
            handlers: handlers::of_records(repository, spring),
            samples: samples::read(repository),
            schemas: schemas::definitions(repository),
        }
    }

    /// Returns the candidates for a topic, the likeliest first. An unknown topic has no name.
    pub fn for_topic(&self, topic: &str) -> Vec<Candidate> {
        let mut files: Vec<&File> = self.repository.own_code().collect();
        files.retain(|file| {
            handlers::is_consumer(file) || has_word(&file.location(), "handler handlers")
        });
        files.truncate(MAX_FILES);
        let receiver = Receiver { subject: topic, handlers: &self.handlers, files };
        let mut all = self.by_schema(&receiver);
        for Definition { file, name, shape } in schemas::channels(self.repository) {
            let origin = format!("the channel {name} in {}", file.location());
            let shape = shape.filter(|_| letters(&name) == letters(topic));
            all.extend(shape.map(|shape| Candidate::new(origin, topic, shape, DECLARED)));
        }
        for file in self.repository.with_extension("sql") {
            for table in types::tables(&file.text) {
                let origin = format!("the table {} in {}", table.name, file.location());
                let score = 2 + PER_WORD * shared_words(topic, &table.name).min(1);
                all.push(Candidate::new(origin, topic, table.shape, score));
            }
        }
        let mut all = self.ranked(&receiver, all);
        let typed = all.iter().find(|candidate| !candidate.type_name.is_empty());
        let type_header = typed.map(|best| best.encoding.headers.clone()).unwrap_or_default();
        let key = self.spring.key(self.repository);
        for Candidate { encoding, type_name, .. } in &mut all {
            encoding.key = key.map(str::to_owned);
            if type_name.is_empty() && encoding.schema.is_none() {
                encoding.headers.clone_from(&type_header);
            }
        }
        all
    }

    /// Returns the candidates for each route that may lead to a record, the likeliest first.
    pub fn for_routes(&self, given: Option<&str>) -> Vec<Vec<Candidate>> {
        const MAX_ROUTES: usize = 4;
        let mut endpoints = handlers::of_requests(self.repository, self.spring);
        for path in distinct(self.samples.iter().filter_map(|sample| sample.path.as_ref())) {
            let request = format!("POST {path}");
            if endpoints.iter().all(|known| known.request != request) {
                endpoints.push(Endpoint { request, handler: None });
            }
        }
        if let Some(request) = given {
            endpoints.retain(|known| known.request == request);
            endpoints.push(Endpoint { request: request.into(), handler: None });
            endpoints.truncate(1);
        }
        let names = self.repository.names.join(" ");
        endpoints.sort_by_cached_key(|Endpoint { request, handler }| {
            let code =
                handler.as_ref().map_or(String::new(), |handler| handler.context.to_lowercase());
            let produces = contains_any(&code, "kafka produce publish emit outbox");
            [
                handler.is_none(),
                request.contains("}/"),
                !produces,
                shared_words(&names, request) == 0,
            ]
        });
        let routes = endpoints.iter().take(MAX_ROUTES).map(|Endpoint { request, handler }| {
            let files = handler.iter().map(|handler| handler.file).collect();
            let receiver = Receiver { subject: request, handlers: handler.as_slice(), files };
            let mut all = self.ranked(&receiver, Vec::new());
            all.iter_mut().for_each(|candidate| candidate.encoding.headers.clear());
            all
        });
        routes.collect()
    }

    /// Returns the bodies that the client of a stub may expect, the likeliest first.
    pub fn responses(&self, call: &StubCall) -> Vec<String> {
        let object = self.response(call);
        let list = format!("[{object}]");
        let reads_flag = ["Boolean.class", "Boolean.valueOf", "parseBoolean", "<Boolean>"];
        if call.method != "GET" {
            vec![object]
        } else if self.repository.uses(&reads_flag) {
            vec!["true".into(), object]
        } else {
            vec![object, list, "true".into()]
        }
    }

    fn response(&self, call: &StubCall) -> String {
        let path = &call.path;
        let records = self.types.records().filter(|found| {
            found.file.distance == 0
                && has_word(found.name, "response result dto")
                && shared_words(path, found.name) > 0
        });
        let best = records.max_by_key(|found| shared_words(path, found.name));
        let success = serde_json::json!({ "id": "1", "status": "success", "success": true });
        let declared = best.map(|found| self.types.shape(found, &[]));
        let shape = declared.unwrap_or_else(|| Shape::of_sample("", &success));
        let text = shape.render(Variant { placement: Placement::Text, choice: 0, subject: "" });
        // A stub has no clock.
        let text = text.replace("{now:iso}", "2025-01-15T10:00:00Z").replace("{now:s}", "1");
        if call.has_tokens {
            return text;
        }
        text.replace("{token}", "1").replace("{uuid}", "00000000-0000-4000-8000-000000000001")
    }

    fn ranked(&self, receiver: &Receiver<'_>, mut all: Vec<Candidate>) -> Vec<Candidate> {
        let subject = receiver.subject;
        all.extend(self.by_type(receiver));
        all.extend(self.by_access(receiver));
        let best = all.iter().rev().max_by_key(|candidate| candidate.score).cloned();
        all.extend(
            self.samples.iter().filter_map(|sample| by_sample(sample, subject, best.as_ref())),
        );
        all.sort_by_key(|candidate| Reverse(candidate.score));
        all.dedup_by(|one, other| one.origin == other.origin && one.shape == other.shape);
        let usable = all.into_iter().filter(|candidate| !candidate.values().is_empty());
        let mut all: Vec<Candidate> = usable.take(MAX_CANDIDATES).collect();
        for candidate in &mut all {
            self.add_choices(&mut candidate.shape, receiver);
        }
        let mut default = Shape::Object(Vec::new());
        default.at(&["id"]);
        all.push(Candidate::new("the defaults".into(), subject, default, 1));
        all.push(Candidate::new("the defaults".into(), subject, Shape::Text, 0));
        all
    }

    /// Gives fields such as `type` the values that the handlers compare them with.
    fn add_choices(&self, shape: &mut Shape, receiver: &Receiver<'_>) {
        shape.for_each_field(&mut |field| {
            if is_selector(&field.name) && matches!(field.shape, Shape::Text | Shape::Unknown) {
                let values =
                    accesses::compared_values(self.repository, &receiver.files, &field.name);
                field.shape = types::choice(values.into_iter());
            }
        });
    }

    fn by_access(&self, receiver: &Receiver<'_>) -> Vec<Candidate> {
        let Some(first) = receiver.files.first() else { return Vec::new() };
        let mut all_files = receiver.files.clone();
        all_files.extend(self.repository.own_code().take(3 * MAX_FILES));
        let mut all = Vec::new();
        for files in [&receiver.files, &all_files] {
            let mut shape = accesses::shape(self.repository, files, receiver.subject);
            let mut names = shape.fields().iter().map(|field| &field.name);
            if !shape.fields().is_empty() && !names.any(|name| IdKind::of(name).is_some()) {
                shape.at(&["id"]);
            }
            let origin = format!("the code in {}", first.location());
            let is_dynamic = first.has_extension("py js mjs cjs ts rb php");
            let score = if all.is_empty() && is_dynamic { ACCESSED } else { 2 * PER_WORD };
            all.push(Candidate::new(origin, receiver.subject, shape, score));
        }
        all
    }

    fn of_type(&self, found: &Declaration<'_>, subject: &str, score: usize) -> Candidate {
        let origin = format!("the type {} in {}", found.name, found.file.location());
        let score = score + PER_WORD * shared_words(subject, found.name);
        let mut candidate = Candidate::new(origin, subject, self.types.shape(found, &[]), score);
        candidate.type_name = found.name.into();
        let readers = ["JsonDeserializer", "JsonSerde", "JsonMessageConverter"];
        let reads_header =
            self.repository.uses(&readers) || readers.iter().any(|name| self.spring.mentions(name));
        if let Some(class) = found.class_name().filter(|_| reads_header)
            && self.spring.get("json.value.default.type").as_ref() != Some(&class)
        {
            let type_id = self.spring.type_id(self.repository, &class);
            candidate.encoding.headers.push(format!("__TypeId__={type_id}"));
        }
        candidate
    }

    fn by_type(&self, receiver: &Receiver<'_>) -> Vec<Candidate> {
        let subject = receiver.subject;
        let mut records: Vec<&Declaration<'_>> = self.types.records().collect();
        let mut all = Vec::new();
        for handler in receiver.handlers {
            let names = distinct(type_names(&handler.code)).into_iter();
            let names = names.filter(|name| records.iter().any(|record| record.name == *name));
            let found = names.filter_map(|name| self.types.find(name, handler.file));
            let scores = [receiver.score_of(handler), PER_WORD];
            all.extend(found.zip(scores).map(|pair| self.of_type(pair.0, subject, pair.1)));
        }
        let default_type = self.spring.get("json.value.default.type");
        let score_of = |found: &Declaration<'_>| {
            let is_default = default_type.is_some() && found.class_name() == default_type;
            ACCESSED * usize::from(is_default)
                + 4 * usize::from(has_word(found.name, "event message payload"))
                + usize::from(found.file.distance == 0)
        };
        records.sort_by_cached_key(|found| {
            Reverse(score_of(found) + PER_WORD * shared_words(subject, found.name))
        });
        all.extend(
            records.iter().take(3).map(|found| self.of_type(found, subject, score_of(found))),
        );
        all
    }

    fn by_schema(&self, receiver: &Receiver<'_>) -> Vec<Candidate> {
        let uses = |names: &[&str]| {
            self.repository.uses(names) || names.iter().any(|name| self.spring.mentions(name))
        };
        let has_avro = uses(&["Avro", "avro", "avsc", "SchemaRegistry"]);
        let has_protobuf = uses(&[
            "proto.Unmarshal",
            "parseFrom",
            "FromString(b",
            "ParseFromString",
            "ProtobufDeser",
            "protobufjs",
        ]);
        let has_registry = uses(&[
            "chemaRegistry",
            "schema_registry",
            "schemaregistry",
            "srclient",
            "io.confluent",
            "AvroConsumer",
        ]);
        let score_of = |Definition { file, name, shape }: &Definition<'_>| {
            let handlers = receiver.handlers.iter();
            let handlers =
                handlers.filter(|handler| type_names(&handler.code).any(|word| word == name));
            let base = if shape.is_some() { PER_WORD } else { HANDLED };
            handlers.map(|handler| receiver.score_of(handler) + 1).max().unwrap_or(base)
                + PER_WORD * shared_words(receiver.subject, &format!("{name} {}", file.stem()))
        };
        let mut usable: Vec<&Definition<'_>> = self.schemas.iter().collect();
        usable.retain(|found| {
            found.shape.is_some()
                || if found.file.has_extension("proto") { has_protobuf } else { has_avro }
        });
        usable.sort_by_cached_key(|found| Reverse(score_of(found)));
        let mut all = Vec::new();
        for found in usable.into_iter().take(2) {
            let origin = format!("the schema {} in {}", found.name, found.file.location());
            let shape = found.shape.clone().unwrap_or(Shape::Unknown);
            let mut candidate = Candidate::new(origin, receiver.subject, shape, score_of(found));
            if found.shape.is_none() {
                let Some(templates) = self.templates(found) else { continue };
                candidate.templates = templates;
                candidate.encoding.schema = Some(found.reference());
                candidate.encoding.framing = Some(if has_registry { "registry" } else { "plain" });
            } else if has_registry {
                candidate.encoding.schema = Some(found.file.location());
            }
            all.push(candidate);
        }
        all
    }

    fn templates(&self, found: &Definition<'_>) -> Option<Vec<String>> {
        let schema = found.load(self.repository)?;
        let kinds = [IdKind::Record, IdKind::Unknown, IdKind::Shared];
        let mut templates = vec![schema.template_with_ids(None, &kinds[..2]).ok()?];
        for field in [None, Some("name"), Some("title"), Some("message"), Some("description")] {
            templates.extend(schema.template_with_ids(field, &kinds));
        }
        // An ID in text is often parsed as a UUID.
        templates.push(templates[1].replace(r#""{token}""#, r#""{uuid}""#));
        Some(distinct(templates))
    }
}

/// A sample has valid values, so it precedes the best other candidate if it has the same fields.
fn by_sample(sample: &Sample<'_>, subject: &str, best: Option<&Candidate>) -> Option<Candidate> {
    let surroundings = format!("{} {}", sample.file.stem(), sample.context);
    let mut score = PER_WORD * shared_words(subject, &surroundings).min(2);
    let mut shape = sample.shape.clone();
    if sample.path.as_ref().is_some_and(|path| subject.ends_with(&format!(" {path}"))) {
        score = 2 * DECLARED;
    } else if let Some(best) = best {
        let common = common_fields(&shape, &best.shape);
        if common > 0 && common == best.shape.fields().len() {
            score += best.score + 1;
        } else if 2 * common > shape.fields().len() {
            score = best.score.saturating_sub(1);
            shape = best.shape.clone();
            for field in sample.shape.fields() {
                *shape.at(&[&field.name]) = field.shape.clone();
            }
        }
    }
    let origin = format!("a sample in {}", sample.file.location());
    let is_data = sample.file.has_extension("jsonl ndjson")
        || has_word(&surroundings, "sample example kafka");
    (score > 0 || is_data).then(|| Candidate::new(origin, subject, shape, score.max(3)))
}
