//! The routes of Confluent's REST API.

use std::collections::{BTreeMap, BTreeSet};

use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use super::entry::Entry;
use super::response::{ApiError, Code, Response};
use super::store::{
    Compatibility, DEFAULT_LEVEL, Registry, Setting, Version, check_subject, effective, full,
    is_latest,
};
use crate::limits::{MAX_SCHEMA_BYTES, REGISTRY_ENTRIES};
use crate::value::{list, shorten};

type Reply = Result<Value, ApiError>;

struct Request<'a> {
    method: &'a str,
    path: &'a str,
    query: BTreeMap<&'a str, String>,
    body: &'a [u8],
}

impl Request<'_> {
    fn parameter(&self, name: &str) -> &str {
        self.query.get(name).map_or("", String::as_str)
    }

    fn flag(&self, name: &str) -> bool {
        self.parameter(name).eq_ignore_ascii_case("true")
    }

    fn json(&self) -> Reply {
        if self.body.len() > 4 * MAX_SCHEMA_BYTES {
            return Err(Code::TOO_LARGE.with("The request is larger than 4 MiB"));
        }
        serde_json::from_slice(self.body).map_err(bad_request)
    }

    fn page(&self, items: impl IntoIterator<Item = impl Into<Value>>) -> Value {
        let offset = self.parameter("offset").parse().unwrap_or(0);
        let limit = self.parameter("limit").parse().unwrap_or(usize::MAX);
        items.into_iter().skip(offset).take(limit).collect()
    }

    fn describe(&self, version: &Version) -> Value {
        let mut body = version.entry.describe(self.parameter("format"));
        body["subject"] = version.subject.as_str().into();
        body["version"] = version.number.into();
        body["id"] = version.id.into();
        body
    }

    fn no_route(&self) -> ApiError {
        Code::NO_ROUTE.with(shorten(format!("No route for {} {}", self.method, self.path)))
    }
}

fn bad_request(error: serde_json::Error) -> ApiError {
    Code::BAD_REQUEST.with(shorten(format!("Invalid request body: {error}")))
}

impl Registry {
    /// Responds to one HTTP request. `path_and_query` is still percent-encoded.
    pub fn handle(&mut self, method: &str, path_and_query: &str, body: &[u8]) -> Response {
        let unescape = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let (path, query) = path_and_query.split_once('?').unwrap_or((path_and_query, ""));
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        let query = pairs.map(|(name, value)| (name, unescape(value))).collect();
        let segments = Vec::from_iter(path.split('/').filter(|s| !s.is_empty()).map(unescape));
        let segments = Vec::from_iter(segments.iter().map(String::as_str));
        let (["apis", "ccompat", "v6" | "v7", route @ ..] | route) = segments.as_slice();
        match self.route(route, &Request { method, path, query, body }) {
            // The routes that end in `/schema` return the bare text.
            Ok(Value::String(body)) => Response { status: 200, body },
            Ok(json) => Response { status: 200, body: json.to_string() },
            Err(error) => error.response(),
        }
    }

    fn route(&mut self, route: &[&str], request: &Request) -> Reply {
        let permanent = request.flag("permanent");
        match (request.method, route) {
            ("GET" | "HEAD" | "POST", []) => Ok(json!({})),
            (_, ["config", subject @ ..]) => LEVEL.handle(&mut self.levels, subject, request),
            (_, ["mode", subject @ ..]) => MODE.handle(&mut self.modes, subject, request),
            ("GET" | "HEAD", ["schemas", "ids", id, rest @ ..]) => self.by_id(id, rest, request),
            ("GET" | "HEAD", ["schemas", "guids", guid, rest @ ..]) => {
                self.by_guid(guid, rest, request)
            }
            ("GET" | "HEAD", _) => self.get(route, request),
            ("POST", ["subjects", subject, "versions"]) => {
                Ok(request.describe(&self.add(subject, self.submitted(request)?)?))
            }
            ("POST", ["subjects", subject]) => {
                let versions = self.subject(subject, request.flag("deleted"))?;
                let entry = self.submitted(request)?;
                let found = versions.iter().rfind(|version| version.entry.is_same(&entry));
                Ok(request.describe(found.ok_or(Code::SCHEMA_NOT_FOUND.with("Schema not found"))?))
            }
            ("POST", ["compatibility", "subjects", subject, "versions", number @ ..]) => {
                self.test(subject, number, request)
            }
            ("DELETE", ["subjects", subject]) => Ok(self.delete(subject, None, permanent)?.into()),
            ("DELETE", ["subjects", subject, "versions", number]) => {
                Ok(self.delete(subject, Some(number), permanent)?.pop().into())
            }
            _ => Err(request.no_route()),
        }
    }

    fn get(&self, route: &[&str], request: &Request) -> Reply {
        let only_deleted = request.flag("deletedOnly");
        let deleted = only_deleted || request.flag("deleted");
        let is_listed = |version: &&Version| version.deleted || !only_deleted;
        // `:*:` stands for all contexts.
        let prefix = request.parameter("subjectPrefix").trim_start_matches(":*:");
        let listed =
            self.visible(deleted).filter(is_listed).filter(|v| v.subject.starts_with(prefix));
        Ok(match route {
            ["contexts"] => json!(["."]),
            ["schemas", "types"] => json!(["JSON", "PROTOBUF", "AVRO"]),
            ["schemas"] => {
                let all = !request.flag("latestOnly");
                let sorted =
                    BTreeMap::from_iter(listed.map(|v| ((&v.subject, all.then_some(v.number)), v)));
                request.page(sorted.values().map(|version| request.describe(version)))
            }
            ["subjects"] => request.page(BTreeSet::from_iter(listed.map(|v| v.subject.as_str()))),
            ["subjects", subject, "versions"] => {
                let versions = self.subject(subject, deleted)?.into_iter().filter(is_listed);
                request.page(versions.map(|version| version.number))
            }
            ["subjects", subject, "versions", number, rest @ ..] => {
                let version = self.version(subject, number, deleted)?;
                match rest {
                    [] => request.describe(version),
                    ["schema"] => request.describe(version)["schema"].take(),
                    ["referencedby"] => request.page(self.referenced_by(version)),
                    _ => return Err(request.no_route()),
                }
            }
            _ => return Err(request.no_route()),
        })
    }

    fn by_id(&self, id: &str, rest: &[&str], request: &Request) -> Reply {
        let found = id.parse().ok().and_then(|id: u32| self.versions.iter().find(|v| v.id == id));
        let found = found.ok_or(Code::SCHEMA_NOT_FOUND.with(format!("Schema {id} not found")))?;
        let uses = self.visible(request.flag("deleted")).filter(|version| version.id == found.id);
        Ok(match rest {
            [] => found.entry.describe(request.parameter("format")),
            ["schema"] => request.describe(found)["schema"].take(),
            ["subjects"] => request.page(BTreeSet::from_iter(uses.map(|v| v.subject.as_str()))),
            ["versions"] => {
                request.page(uses.map(|v| json!({ "subject": v.subject, "version": v.number })))
            }
            _ => return Err(request.no_route()),
        })
    }

    fn by_guid(&self, guid: &str, rest: &[&str], request: &Request) -> Reply {
        let parsed = guid.parse().ok();
        let found = self.versions.iter().find(|version| Some(version.entry.guid) == parsed);
        let found = found.ok_or(Code::SCHEMA_NOT_FOUND.with(format!("Schema {guid} not found")))?;
        match rest {
            [] => Ok(found.entry.describe(request.parameter("format"))),
            ["ids"] => Ok(json!([{ "context": ".", "id": found.id }])),
            _ => Err(request.no_route()),
        }
    }

    fn submitted(&self, request: &Request) -> Result<Entry, ApiError> {
        let body = request.json()?;
        let text = body["schema"].as_str().filter(|text| !text.is_empty());
        let text = text.ok_or(Code::INVALID_SCHEMA.with("The body needs `schema` as a string"))?;
        let kind = body["schemaType"].as_str().filter(|kind| !kind.is_empty()).unwrap_or("AVRO");
        let references: Option<_> =
            serde_json::from_value(body["references"].clone()).map_err(bad_request)?;
        self.parse(kind, text, references.unwrap_or_default())
    }

    fn test(&self, subject: &str, number: &[&str], request: &Request) -> Reply {
        let earlier = match number {
            [] => self.subject(subject, false).unwrap_or_default(),
            [number] if is_latest(number) => Vec::from_iter(self.version(subject, number, false)),
            [number] => vec![self.version(subject, number, false)?],
            _ => return Err(request.no_route()),
        };
        let messages = match self.compatibility(subject, &self.submitted(request)?, &earlier) {
            Compatibility::Compatible => Vec::new(),
            Compatibility::Incompatible(reason) => vec![reason],
            Compatibility::Unchecked => {
                return Err(
                    Code::NOT_PERMITTED.with("This registry checks compatibility for Avro only")
                );
            }
        };
        let mut body = json!({ "is_compatible": messages.is_empty() });
        if request.flag("verbose") {
            body["messages"] = messages.into();
        }
        Ok(body)
    }
}

/// What differs between `/config` and `/mode`.
struct SettingRoute {
    read_key: &'static str,
    write_key: &'static str,
    /// The first is the default.
    values: &'static [&'static str],
    invalid: Code,
    unset: Code,
}

const LEVEL: SettingRoute = SettingRoute {
    read_key: "compatibilityLevel",
    write_key: "compatibility",
    values: &[
        DEFAULT_LEVEL,
        "BACKWARD_TRANSITIVE",
        "FORWARD",
        "FORWARD_TRANSITIVE",
        "FULL",
        "FULL_TRANSITIVE",
        "NONE",
    ],
    invalid: Code::INVALID_LEVEL,
    unset: Code::NO_SUBJECT_LEVEL,
};

const MODE: SettingRoute = SettingRoute {
    read_key: "mode",
    write_key: "mode",
    values: &["READWRITE", "READONLY", "READONLY_OVERRIDE"],
    invalid: Code::INVALID_MODE,
    unset: Code::NO_SUBJECT_MODE,
};

impl SettingRoute {
    fn handle(&self, setting: &mut Setting, subject: &[&str], request: &Request) -> Reply {
        let subject = match subject {
            [] => "",
            [subject] => check_subject(subject).map(|()| *subject)?,
            _ => return Err(request.no_route()),
        };
        let key = self.write_key;
        let is_set = subject.is_empty() || setting.contains_key(subject);
        let unset = format!("Subject '{subject}' has no {key} of its own");
        let current = effective(setting, subject).unwrap_or(self.values[0]);
        match request.method {
            "GET" if is_set || request.flag("defaultToGlobal") => {}
            "GET" => return Err(self.unset.with(unset)),
            "DELETE" if is_set => {
                setting.remove(subject);
            }
            "DELETE" => return Err(Code::SUBJECT_NOT_FOUND.with(unset)),
            "PUT" if !is_set && setting.len() >= REGISTRY_ENTRIES => return Err(full()),
            "PUT" => {
                let requested = request.json()?[key].as_str().unwrap_or(current).to_uppercase();
                let value =
                    self.values.iter().find(|value| **value == requested).ok_or_else(|| {
                        self.invalid
                            .with(format!("Set `{key}` to one of {}", list(self.values.iter())))
                    })?;
                setting.insert(subject.into(), value);
                return Ok(json!({ key: value }));
            }
            _ => return Err(request.no_route()),
        }
        Ok(json!({ self.read_key: current }))
    }
}
