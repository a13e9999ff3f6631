//! Finds the operation and the tokens of a request, and the response of a stub.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use percent_encoding::percent_decode;
use rustc_hash::FxBuildHasher;
use seedlog::time::Instant;
use seedlog_proxy::{Header, Request, Statement, StubResponse, Verb};

use crate::call::{Access, Call, Operation, Protocol};
use crate::history::Name;
use crate::inputs::{Finder, Inputs, token, uuid};
use crate::spec::{Effect, Route, Test};

/// The Redis commands with which applications usually look for a duplicate.
const REDIS_READS: [&str; 9] =
    ["GET", "MGET", "EXISTS", "SISMEMBER", "HGET", "HGETALL", "HEXISTS", "ZSCORE", "WATCH"];
/// The most values of a statement that are kept to identify its row.
const MAX_KEYS: usize = 32;

pub struct Classifier {
    pub name: Name,
    pub protocol: Protocol,
    pub finder: Finder,
    routes: Vec<Route>,
    idempotency_header: String,
}

fn path_of(target: &str) -> &str {
    target.split('?').next().unwrap_or(target)
}

/// Replaces the segments of a path that look like IDs with `*`.
fn pattern_of(path: &str) -> String {
    let segments = path.split('/').map(|segment| {
        let is_version = segment.starts_with('v') && segment.len() <= 3;
        let is_word = segment.chars().all(|it| it.is_ascii_alphabetic() || "-_.:".contains(it));
        let is_random = segment.len() >= 32 || segment.matches(char::is_uppercase).count() > 3;
        if is_version || (is_word && !is_random) { segment } else { "*" }
    });
    segments.collect::<Vec<&str>>().join("/")
}

/// Returns the names of the commands in a request, if it is for Redis.
fn redis_commands(bytes: &[u8]) -> Vec<String> {
    let lines: Vec<&[u8]> = bytes.split(|byte| *byte == b'\n').collect();
    let names = lines.array_windows().filter_map(|[array, length, name]| {
        let name = str::from_utf8(name.strip_suffix(b"\r")?).ok()?;
        let is_name = name.len() <= 20 && name.chars().all(|it| it.is_ascii_alphabetic());
        (array.starts_with(b"*") && length.starts_with(b"$") && is_name)
            .then(|| name.to_uppercase())
    });
    names.collect()
}

impl Classifier {
    pub fn new(name: &str, protocol: Protocol, test: &Test, inputs: &Inputs) -> Arc<Classifier> {
        let header = test.spec.idempotency_header.as_deref().unwrap_or("Idempotency-Key");
        Arc::new(Classifier {
            name: name.into(),
            protocol,
            finder: inputs.finder.clone(),
            routes: test.spec.route.iter().filter(|it| it.is_for(name)).cloned().collect(),
            idempotency_header: header.into(),
        })
    }

    fn http_tokens(&self, target: &str, headers: &[Header], body: &Vec<u8>) -> Vec<usize> {
        let decoded = [target.as_bytes(), body].map(|it| percent_decode(it).collect());
        self.finder
            .in_values(decoded.iter().chain([body]).chain(headers.iter().map(|it| &it.value)))
    }

    fn route(&self, method: &str, target: &str) -> Option<&Route> {
        self.routes.iter().find(|route| route.matches(method, path_of(target)).is_some())
    }

    /// Returns the calls in a request.
    pub fn calls(&self, request: &Request, at: Instant, by: &Name) -> Vec<Call> {
        let new = |access, verb: &str, object: &str| {
            let (protocol, dependency) = (self.protocol, self.name.clone());
            let (verb, object) = (verb.into(), object.escape_debug().to_string().into());
            Call::new(at, by.clone(), Operation { protocol, dependency, access, verb, object })
        };
        match request {
            Request::Sql { statements, .. } => {
                let call = |Statement { verb, object, values, filter, overwrites }: &Statement| {
                    let call = match verb {
                        Verb::Select => new(Access::Read, "SELECT", object),
                        Verb::Insert => new(Access::Insert, "INSERT", object),
                        Verb::Update => new(Access::Update, "UPDATE", object),
                        Verb::Delete => new(Access::Delete, "DELETE", object),
                        Verb::Call => new(Access::Write, "CALL", object),
                    };
                    let keys = if *verb == Verb::Insert { values } else { filter };
                    let keys = keys.iter().take(MAX_KEYS).map(|it| FxBuildHasher.hash_one(it));
                    let (inputs, overwrites) = (self.finder.in_values(values), *overwrites);
                    Call { inputs, keys: keys.collect(), overwrites, ..call }
                };
                statements.iter().map(call).collect()
            }
            Request::Http { method, target, headers, body } => {
                let (route, path) = (self.route(method, target), path_of(target));
                let is_safe = ["GET", "HEAD", "OPTIONS"].contains(&method.as_str());
                let effect = route.and_then(|it| it.effect).or(is_safe.then_some(Effect::Read));
                let is_key = |it: &&Header| it.name.eq_ignore_ascii_case(&self.idempotency_header);
                let key = headers.iter().find(is_key).filter(|header| !header.value.is_empty());
                let idempotency_key = match effect {
                    Some(Effect::Read) => None,
                    Some(Effect::Idempotent) => Some(FxBuildHasher.hash_one((target, body))),
                    Some(Effect::Write) | None => key.map(|it| FxBuildHasher.hash_one(&it.value)),
                };
                let access =
                    if effect == Some(Effect::Read) { Access::Read } else { Access::Write };
                let pattern = route.and_then(|it| it.matches(method, path));
                let call = new(access, method, pattern.unwrap_or(&pattern_of(path)));
                let inputs = self.http_tokens(target, headers, body);
                vec![Call { inputs, idempotency_key, ..call }]
            }
            Request::Tcp(bytes) => {
                let (inputs, commands) = (self.finder.in_values([bytes]), redis_commands(bytes));
                let is_read =
                    !commands.is_empty() && commands.iter().all(|it| REDIS_READS.contains(&&**it));
                let access = if is_read { Access::Read } else { Access::Write };
                let call = new(access, commands.first().map_or("request", String::as_str), "");
                if inputs.is_empty() { Vec::new() } else { vec![Call { inputs, ..call }] }
            }
        }
    }

    /// Returns the response of the built-in stub.
    pub fn respond(&self, request: &Request) -> StubResponse {
        let mut response = StubResponse { status: 200, headers: Vec::new(), body: b"{}".to_vec() };
        if let Request::Http { method, target, headers, body } = request
            && let Some(route) = self.route(method, target)
        {
            let input = self.http_tokens(target, headers, body).first().copied();
            let fill = |text: &String| match input {
                Some(it) => text.replace("{token}", &token(it)).replace("{uuid}", &uuid(it)).into(),
                None => text.clone().into_bytes(),
            };
            response.status = route.status.unwrap_or(response.status);
            response.body = route.body.as_ref().map_or(response.body, fill);
            for (name, value) in &route.headers {
                response.headers.push(Header { name: name.clone(), value: fill(value) });
            }
        }
        response
    }
}
