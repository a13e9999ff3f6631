//! Finds the operation and the tokens of a request, and the response of a stub.

use std::hash::BuildHasher as _;
use std::sync::{Arc, Mutex};

use percent_encoding::percent_decode;
use rustc_hash::FxBuildHasher;
use seedlog::time::Instant;
use seedlog_proxy::{Header, Request, Statement, StatementDetails, StubResponse, Verb};

use super::fields::{self, header, path_of};
use super::paths::Paths;
use super::tcp::Stream;
use crate::call::{ANY_SCHEMA, Access, Call, Operation, Protocol};
use crate::event::Instance;
use crate::history::Name;
use crate::inputs::{Finder, Inputs, token, uuid};
use crate::process::lock;
use crate::spec::{Backend, Effect, Route, Test};

/// The most values of a statement that are kept to identify its row.
const MAX_KEYS: usize = 32;

/// The instance that sends a request, and the time.
#[derive(Clone, Copy)]
pub struct Origin<'a> {
    pub at: Instant,
    pub by: &'a Instance,
}

/// What decides whether an HTTP request repeats an earlier one.
#[derive(Clone, Copy, Default)]
pub struct Identity {
    pub fingerprint: u64,
    /// Whether an equal request changes nothing, even without an idempotency key.
    pub is_idempotent: bool,
}

pub struct Classifier {
    pub name: Name,
    pub protocol: Protocol,
    pub finder: Finder,
    pub is_stub: bool,
    pub paths: Mutex<Paths>,
    routes: Vec<Route>,
    idempotency_header: String,
}

impl Classifier {
    pub fn new(name: &str, protocol: Protocol, test: &Test, inputs: &Inputs) -> Arc<Classifier> {
        let header = test.spec.idempotency_header.as_deref().unwrap_or("Idempotency-Key");
        Arc::new(Classifier {
            name: name.into(),
            protocol,
            finder: inputs.finder.clone(),
            is_stub: test
                .services
                .iter()
                .any(|service| *service.name == *name && matches!(service.backend, Backend::Stub)),
            paths: Mutex::default(),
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

    fn call(&self, origin: Origin<'_>, access: Access, verb: &str, object: &str) -> Call {
        let operation = Operation {
            protocol: self.protocol,
            dependency: self.name.clone(),
            access,
            verb: verb.into(),
            object: object.escape_debug().to_string().into(),
        };
        Call::new(origin.at, origin.by.clone(), operation)
    }

    /// Returns the calls in a request.
    pub fn calls(
        &self,
        request: &Request,
        details: &[StatementDetails],
        origin: Origin<'_>,
        stream: &mut Stream,
    ) -> Vec<Call> {
        match request {
            Request::Sql { statements, .. } => {
                let described = statements.iter().zip(details);
                described
                    .map(|(statement, details)| self.sql_call(origin, statement, details))
                    .collect()
            }
            Request::Http { method, target, headers, body } => {
                vec![self.http_call(origin, method, target, headers, body)]
            }
            Request::Tcp(bytes) => Vec::from_iter(self.tcp_call(origin, bytes, stream)),
        }
    }

    fn sql_call(
        &self,
        origin: Origin<'_>,
        statement: &Statement,
        details: &StatementDetails,
    ) -> Call {
        let Statement { verb, object, values, filter, overwrites } = statement;
        let name =
            &format!("{}{}", if details.is_ambiguous { ANY_SCHEMA } else { "" }, details.name);
        let call = match verb {
            Verb::Select => self.call(origin, Access::Read, "SELECT", name),
            Verb::Insert => self.call(origin, Access::Insert, "INSERT", name),
            Verb::Update => self.call(origin, Access::Update, "UPDATE", name),
            Verb::Delete => self.call(origin, Access::Delete, "DELETE", name),
            Verb::Call => {
                self.call(origin, Access::Write, details.keyword.as_deref().unwrap_or("CALL"), name)
            }
        };
        // A replay file may omit the schema, and have CALL for a function that only reads.
        let alias_verb = if details.is_function { "CALL" } else { &call.operation.verb };
        let has_alias = details.name == *object || !details.is_name_in_public;
        let keys = if *verb == Verb::Insert { values } else { filter };
        Call {
            inputs: self.finder.in_values(values),
            sent: fields::of_sql(values),
            keys: keys.iter().take(MAX_KEYS).map(|key| FxBuildHasher.hash_one(key)).collect(),
            overwrites: *overwrites,
            alias: has_alias.then(|| format!("{alias_verb} {}", object.escape_debug()).into()),
            locks_rows: details.locks_rows,
            is_foreign: details.is_foreign,
            ..call
        }
    }

    fn effect(&self, method: &str, target: &str) -> Effect {
        self.route(method, target).and_then(|route| route.effect).unwrap_or(match method {
            "GET" | "HEAD" | "OPTIONS" => Effect::Read,
            "PUT" | "DELETE" => Effect::Idempotent,
            _ => Effect::Write,
        })
    }

    fn http_call(
        &self,
        origin: Origin<'_>,
        method: &str,
        target: &str,
        headers: &[Header],
        body: &Vec<u8>,
    ) -> Call {
        let path = path_of(target);
        let pattern = self.route(method, target).and_then(|route| route.matches(method, path));
        let is_read = self.effect(method, target) == Effect::Read;
        let access = if is_read { Access::Read } else { Access::Write };
        let key = header(headers, &self.idempotency_header).filter(|_| !is_read);
        Call {
            inputs: self.http_tokens(target, headers, body),
            tokens: self.finder.in_field(&fields::decoded_body(headers, body)).collect(),
            sent: fields::of_request(target, headers, body, key),
            idempotency_key: key.map(|key| FxBuildHasher.hash_one(key)),
            ..self.call(
                origin,
                access,
                method,
                pattern.unwrap_or(&lock(&self.paths).pattern_of(path)),
            )
        }
    }

    pub fn identity(&self, request: &Request) -> Identity {
        let Request::Http { method, target, headers, body } = request else {
            return Identity::default();
        };
        Identity {
            fingerprint: fields::fingerprint(target, headers, body),
            is_idempotent: self.effect(method, target) == Effect::Idempotent,
        }
    }

    fn tcp_call(&self, origin: Origin<'_>, bytes: &Vec<u8>, stream: &mut Stream) -> Option<Call> {
        let inputs = self.finder.in_values([bytes]);
        let command = stream.classify(bytes, !inputs.is_empty())?;
        let alias = command.verb.contains(['.', '_']).then(|| "request".into());
        Some(Call { inputs, alias, ..self.call(origin, command.access, &command.verb, "") })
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
