//! Finds the operation and the tokens of a request, and the response of a stub.

use std::hash::BuildHasher as _;
use std::sync::{Arc, Mutex};

use percent_encoding::percent_decode;
use rustc_hash::FxBuildHasher;
use seedlog::time::Instant;
use seedlog_proxy::{Header, Request, Statement, StatementDetails, StubResponse, Verb};
use seedlog_stores::{Product, product_named};

use super::bulk::{self, Documents, Item};
use super::fields::{self, header, path_of};
use super::paths::Paths;
use super::tcp::Stream;
use crate::call::{ANY_SCHEMA, Access, Call, Operation, Protocol, TableName};
use crate::history::Name;
use crate::inputs::{Finder, Inputs, token, uuid};
use crate::instance::Instance;
use crate::process::lock;
use crate::spec::{BULK_FAILURE, Backend, Effect, Route, Test};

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

/// What a request does.
#[derive(Default)]
pub struct Classified {
    pub calls: Vec<Call>,
    /// One for each call of an HTTP request.
    pub identities: Vec<Identity>,
    /// One for each call of an HTTP bulk request.
    pub items: Vec<Item>,
    /// The route whose failure response applies to it.
    pub failing_route: Option<String>,
}

#[derive(Clone, Copy)]
struct HttpRequest<'a> {
    method: &'a str,
    target: &'a str,
    headers: &'a [Header],
    body: &'a Vec<u8>,
}

impl HttpRequest<'_> {
    fn of(request: &Request) -> Option<HttpRequest<'_>> {
        let Request::Http { method, target, headers, body } = request else { return None };
        Some(HttpRequest { method, target, headers, body })
    }
}

/// Fills in the token of the first input, and repeats the text in `{each}...{end}` for each input.
fn fill(template: &str, first: Option<usize>, inputs: &[usize]) -> String {
    if let Some((before, rest)) = template.split_once("{each}")
        && let Some((item, after)) = rest.split_once("{end}")
    {
        let items = Vec::from_iter(inputs.iter().map(|input| fill(item, Some(*input), &[])));
        return [fill(before, first, &[]), items.join(","), fill(after, first, inputs)].concat();
    }
    match first {
        Some(input) => template.replace("{token}", &token(input)).replace("{uuid}", &uuid(input)),
        None => template.into(),
    }
}

pub struct Classifier {
    pub name: Name,
    pub protocol: Protocol,
    pub product: Option<&'static Product>,
    pub finder: Finder,
    pub is_stub: bool,
    /// Whether an invariant may read what its calls change.
    pub is_queried: bool,
    pub has_copies: bool,
    /// The number of inputs in one pass, and of those with the same `{index}`.
    count: usize,
    cycle: usize,
    pub paths: Mutex<Paths>,
    pub documents: Mutex<Documents>,
    routes: Vec<Route>,
    failing_routes: Vec<Route>,
    idempotency_header: String,
}

impl Classifier {
    pub fn new(name: &str, protocol: Protocol, test: &Test, inputs: &Inputs) -> Arc<Classifier> {
        let header = test.spec.idempotency_header.as_deref().unwrap_or("Idempotency-Key");
        Arc::new(Classifier {
            name: name.into(),
            protocol,
            product: product_named(name).filter(|_| protocol == Protocol::Store),
            finder: inputs.finder.clone(),
            is_stub: test
                .services
                .iter()
                .any(|service| *service.name == *name && matches!(service.backend, Backend::Stub)),
            paths: Mutex::default(),
            is_queried: match protocol {
                Protocol::Store => !test.queries.is_empty(),
                Protocol::Http => test.queries_table("calls"),
                Protocol::Tcp => false,
            },
            has_copies: test.step_layout().have_copies(),
            count: inputs.count(),
            cycle: inputs.topics(),
            documents: Mutex::default(),
            failing_routes: test
                .failing_routes
                .iter()
                .filter(|route| route.is_for(name))
                .cloned()
                .collect(),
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

    pub fn classify(
        &self,
        request: &Request,
        details: &[StatementDetails],
        origin: Origin<'_>,
        stream: &mut Stream,
    ) -> Classified {
        let calls = match request {
            Request::Sql { statements, commits } => {
                let calls = statements.iter().zip(details).map(|(statement, details)| Call {
                    is_in_transaction: !commits,
                    ..self.sql_call(origin, statement, details)
                });
                calls.collect()
            }
            Request::Http { method, target, headers, body } => {
                return self.classify_http(origin, HttpRequest { method, target, headers, body });
            }
            Request::Tcp(bytes) => Vec::from_iter(self.tcp_call(origin, bytes, stream)),
        };
        Classified { calls, ..Classified::default() }
    }

    pub fn sql_call(
        &self,
        origin: Origin<'_>,
        statement: &Statement,
        details: &StatementDetails,
    ) -> Call {
        let Statement { verb, object, values, filter, overwrites } = statement;
        let prefix = if details.is_ambiguous { ANY_SCHEMA } else { "" };
        let mut name = format!("{prefix}{}", details.name);
        if let Some(product) = self.product.filter(|_| !name.is_empty()) {
            name = TableName { product: product.kind, local: &name }.qualified();
        }
        let mut call = match verb {
            Verb::Select => self.call(origin, Access::Read, "SELECT", &name),
            Verb::Insert => self.call(origin, Access::Insert, "INSERT", &name),
            Verb::Update => self.call(origin, Access::Update, "UPDATE", &name),
            Verb::Delete => self.call(origin, Access::Delete, "DELETE", &name),
            Verb::Call => self.call(
                origin,
                Access::Write,
                details.keyword.as_deref().unwrap_or("CALL"),
                &name,
            ),
        };
        if let Some(command) = &details.command {
            call.operation.verb = command.escape_debug().to_string().into();
        }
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
            expiry: details.expiry,
            is_unacknowledged: details.is_unacknowledged,
            is_bulk_item: details.is_bulk_item,
            is_guarded: details.is_guarded,
            is_conditional: details.is_conditional,
            replication: details.replication,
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

    fn http_call(&self, origin: Origin<'_>, request: HttpRequest<'_>) -> Call {
        let HttpRequest { method, target, headers, body } = request;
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

    fn failing_route(&self, request: HttpRequest<'_>) -> Option<&Route> {
        let path = path_of(request.target);
        self.failing_routes.iter().find(|route| route.matches(request.method, path).is_some())
    }

    fn failure_body(&self, request: HttpRequest<'_>) -> Option<&str> {
        self.failing_route(request)?.failure.as_deref().filter(|body| *body != BULK_FAILURE)
    }

    /// Returns the items of a request if the user has asked for that, or has left it to the stub.
    fn bulk_items(&self, request: HttpRequest<'_>) -> Option<Vec<Item>> {
        let path = path_of(request.target);
        let is_chosen =
            self.failing_route(request).is_some() && self.failure_body(request).is_none();
        let is_default = self.is_stub
            && path.trim_end_matches('/').ends_with("/_bulk")
            && header(request.headers, &self.idempotency_header).is_none()
            && !self.route(request.method, request.target).is_some_and(Route::has_response);
        if is_chosen || is_default { bulk::parse(path, request.body) } else { None }
    }

    fn classify_http(&self, origin: Origin<'_>, request: HttpRequest<'_>) -> Classified {
        let HttpRequest { method, target, headers, body } = request;
        let items = self.bulk_items(request).unwrap_or_default();
        let has_failure_response = !items.is_empty() || self.failure_body(request).is_some();
        let whole = Call { has_failure_response, ..self.http_call(origin, request) };
        let effect = self.route(method, target).and_then(|route| route.effect);
        let mut calls = Vec::new();
        let mut identities = Vec::new();
        for item in &items {
            let call = self.item_call(&whole, item);
            identities.push(Identity {
                // The fields leave out the current time, which a repeated document often has.
                fingerprint: FxBuildHasher.hash_one(format!("{:?}", call.sent)),
                is_idempotent: effect == Some(Effect::Idempotent) || item.is_idempotent(),
            });
            calls.push(call);
        }
        if items.is_empty() {
            calls.push(whole);
            identities.push(Identity {
                fingerprint: fields::fingerprint(target, headers, body),
                is_idempotent: self.effect(method, target) == Effect::Idempotent,
            });
        }
        let route = self.failing_route(request).filter(|_| has_failure_response);
        let failing_route = route.map(|route| route.request.clone());
        Classified { calls, identities, items, failing_route }
    }

    fn item_call(&self, whole: &Call, item: &Item) -> Call {
        let path = item.path();
        Call {
            inputs: self.http_tokens(&path, &[], &item.source),
            tokens: self.finder.in_field(&item.source).collect(),
            sent: fields::of_request(&path, &[], &item.source, None),
            is_bulk_item: true,
            has_failure_response: true,
            ..Call::new(whole.at, whole.by.clone(), whole.operation.clone())
        }
    }

    fn tcp_call(&self, origin: Origin<'_>, bytes: &Vec<u8>, stream: &mut Stream) -> Option<Call> {
        let inputs = self.finder.in_values([bytes]);
        let command = stream.classify(bytes, !inputs.is_empty())?;
        let alias = command.verb.contains(['.', '_']).then(|| "request".into());
        Some(Call { inputs, alias, ..self.call(origin, command.access, &command.verb, "") })
    }

    fn render(&self, template: &str, request: HttpRequest<'_>) -> Vec<u8> {
        let first =
            self.http_tokens(request.target, request.headers, request.body).first().copied();
        let body = fields::decoded_body(request.headers, request.body);
        let mut inputs = Vec::from_iter(self.finder.in_field(&body));
        inputs.dedup();
        fill(template, first, &inputs).into()
    }

    /// A retry gets the same status, and so does the same input in every trial.
    fn status_by_input(&self, route: &Route, request: HttpRequest<'_>) -> Option<u16> {
        route.statuses.first()?;
        let input = *self.http_tokens(request.target, request.headers, request.body).first()?;
        Some(route.statuses[input % self.count / self.cycle % route.statuses.len()])
    }

    /// Returns the response of the built-in stub.
    pub fn respond(&self, request: &Request) -> StubResponse {
        let mut response = StubResponse { status: 200, headers: Vec::new(), body: b"{}".to_vec() };
        let Some(request) = HttpRequest::of(request) else { return response };
        if let Some(route) = self.route(request.method, request.target) {
            response.status =
                self.status_by_input(route, request).or(route.status).unwrap_or(response.status);
            if let Some(body) = &route.body {
                response.body = self.render(body, request);
            }
            for (name, value) in &route.headers {
                response
                    .headers
                    .push(Header { name: name.clone(), value: self.render(value, request) });
            }
        }
        let product = bulk::product_header();
        if header(request.headers, "x-elastic-client-meta").is_some()
            && header(&response.headers, &product.name).is_none()
        {
            response.headers.push(product);
        }
        response
    }

    /// Returns the failure response of a request's route, if the user has written one.
    pub fn failure_response(&self, request: &Request) -> Option<StubResponse> {
        let http = HttpRequest::of(request)?;
        let body = self.render(self.failure_body(http)?, http);
        Some(StubResponse { status: 200, body, ..self.respond(request) })
    }
}
