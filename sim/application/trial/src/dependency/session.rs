//! Records the calls of one connection. It runs on a thread of its proxy.

use std::ops::Range;
use std::sync::Arc;

use seedlog_postgres::{Refusal, Scope};
use seedlog_proxy::{
    Decision, ErrorKind, Header, Interceptor, Request, Response, Session, Statement,
    StatementDetails, StubResponse, Transaction, Verb,
};
use seedlog_scheduler::{Controller, controller};

use super::request::{Classified, Classifier, Identity, Origin};
use super::rules::{Message, ProxyAction};
use super::safety::Unsafe;
use super::tcp::Stream;
use super::traffic::{HeldCall, Traffic, Usage};
use super::{ApiCall, bulk, fields};
use crate::call::{Access, Call, CallError, Failure, Protocol};
use crate::event::EventKind;
use crate::fault::When;
use crate::history::names_only_entity;
use crate::instance::Instance;
use crate::process::lock;

const MAX_PROBLEMS: usize = 4;
const SERVER_ERROR_STATUS: u16 = 500;
/// The stub's response to an idempotency key that a different request has had.
const KEY_CONFLICT_STATUS: u16 = 400;
const KEY_CONFLICT_BODY: &str = concat!(
    r#"{"error":{"type":"idempotency_error","#,
    r#""message":"This idempotency key was already used for a different request."}}"#
);

/// Returns whether a status says that the request was carried out, as 303 See Other does.
const fn is_success(status: u16) -> bool {
    matches!(status, 200..300 | 303)
}

/// One dependency, as one instance or the other commands see it.
#[derive(Clone)]
pub struct Endpoint {
    pub instance: Option<Instance>,
    pub classifier: Arc<Classifier>,
    pub traffic: Arc<Traffic>,
    pub scope: Option<Arc<Scope>>,
}

impl Endpoint {
    /// Blocks while the dependency is silent.
    fn is_reachable(&self) -> bool {
        let Endpoint { instance: Some(instance), classifier, traffic, .. } = self else {
            return true;
        };
        if !traffic.rules.is_unreachable(instance, &classifier.name) {
            return true;
        }
        traffic.add_event(instance, EventKind::Unreachable(classifier.name.clone()));
        !traffic.rules.refuses_connections(instance, &classifier.name)
    }

    fn session(&self) -> Box<dyn Session> {
        let mut state = self.traffic.lock();
        if self.instance.is_some() || self.classifier.protocol == Protocol::Store {
            state.usage.entry(self.classifier.name.clone()).or_default();
        }
        state.connections += usize::from(self.scope.is_some());
        state.max_connections = state.max_connections.max(state.connections);
        Box::new(Connection {
            endpoint: self.clone(),
            open: Vec::new(),
            current: 0,
            is_in_flight: false,
            is_committing: false,
            stream: Stream::default(),
            details: Vec::new(),
            exchange: Exchange::default(),
        })
    }
}

impl Interceptor for Endpoint {
    fn connect(&self) -> Option<Box<dyn Session>> {
        self.is_reachable().then(|| self.session())
    }
}

/// What applies only to the current request and its response.
#[derive(Default)]
struct Exchange {
    /// One for each call of an HTTP request.
    identities: Vec<Identity>,
    /// The items of an HTTP request, if it is a bulk request.
    items: Vec<bulk::Item>,
    /// The error that it gets instead of its effect.
    error: Option<ErrorKind>,
    /// The code of that error, if a fault has chosen one.
    code: Option<&'static str>,
    http_response: Option<StubResponse>,
    /// What it gets although it has taken effect.
    replacement_status: Option<u16>,
    replacement_error: Option<ErrorKind>,
    /// What the queries of invariants get to see of it.
    api_call: Option<ApiCall>,
}

struct OpenCall {
    /// Its index in the history, once it is worth recording.
    index: Option<usize>,
    call: Call,
    /// Whether it has no effect, even if the rest of its request is committed.
    has_failed_alone: bool,
}

struct Connection {
    endpoint: Endpoint,
    /// The calls of the open transaction.
    open: Vec<OpenCall>,
    /// The index of the first of them that awaits its response.
    current: usize,
    is_in_flight: bool,
    /// Whether the gate counts the current request.
    is_committing: bool,
    stream: Stream,
    /// The details of the current SQL request.
    details: Vec<StatementDetails>,
    exchange: Exchange,
}

impl Connection {
    fn add_call(&mut self, mut call: Call) {
        let first = self.open.first().filter(|_| call.operation.protocol == Protocol::Store);
        self.endpoint.traffic.lock().number(&mut call, first.map(|open| open.call.transaction));
        // How many of the copies of a step one instance handles differs between trials.
        if call.occurrence > 1
            && self.endpoint.classifier.has_copies
            && call.inputs.iter().any(|input| names_only_entity(&call.sent, *input))
        {
            call.occurrence = 1;
        }
        self.open.push(OpenCall { index: None, call, has_failed_alone: false });
    }

    /// Passes the open calls from `first` on to the trial, except for polls that found nothing.
    fn publish(&mut self, first: usize) {
        let state = &mut *self.endpoint.traffic.lock();
        for OpenCall { index, call, .. } in &mut self.open[first..] {
            let has_rows = call.executed.is_some() && call.rows != Some(0);
            if index.is_none() && (call.has_tokens() || has_rows || call.failure.is_some()) {
                *index = Some(state.calls);
                state.calls += 1;
            } else if index.is_none() && call.rows == Some(0) {
                state.empty_polls.insert(call.operation.clone());
            }
            if let Some(index) = *index {
                state.deduplicate(&mut call.sent);
                state.deduplicate(&mut call.received);
                state.changed.insert(index, call.clone());
            }
        }
    }

    fn fail(&mut self, error: &CallError) {
        self.fail_from(0, error);
    }

    fn fail_from(&mut self, first: usize, error: &CallError) {
        let at = self.endpoint.traffic.now();
        for OpenCall { call, .. } in &mut self.open[first..] {
            call.failure.get_or_insert(Failure { at, error: error.clone() });
        }
        self.publish(first);
    }

    /// Fails some calls of the current request.
    fn fail_alone(&mut self, positions: Range<usize>, error: &CallError) {
        let at = self.endpoint.traffic.now();
        for open in self.open[self.current..].iter_mut().take(positions.end).skip(positions.start) {
            open.has_failed_alone = true;
            open.call.failure = Some(Failure { at, error: error.clone() });
        }
    }

    fn code_of(&self, kind: ErrorKind) -> Option<&'static str> {
        Some(self.endpoint.classifier.product?.error_of_kind(kind)?.code)
    }

    fn store_error(&self, code: &str) -> CallError {
        match self.endpoint.classifier.product {
            Some(product) => CallError::of_store(product.kind, code),
            None => CallError::Store { code: code.into(), kind: None },
        }
    }

    /// Makes the response to a bulk request, or the failure response of a route.
    fn prepare_http_response(&mut self, request: &Request) {
        let classifier = self.endpoint.classifier.clone();
        let all = 0..self.open.len();
        let mut rejected = 0..0;
        if self.exchange.error.is_some() {
            self.exchange.http_response = classifier.failure_response(request);
            // A mock gets either the whole request or nothing.
            let is_partial = classifier.is_stub && self.exchange.http_response.is_none();
            let position = self.failing_statement();
            rejected = if is_partial { position..position + 1 } else { all };
            self.fail_alone(rejected.clone(), &CallError::FailureResponse);
        }
        let Exchange { items, error, code, http_response, .. } = &mut self.exchange;
        if http_response.is_none() && !items.is_empty() && (classifier.is_stub || error.is_some()) {
            *http_response = Some(lock(&classifier.documents).respond(items, &rejected, *code));
        }
    }

    /// Records the items that the response to a bulk request reports as failed.
    fn record_item_errors(&mut self, body: &[u8]) {
        let errors = bulk::errors(body);
        // With `filter_path`, a response may have only some items, without their positions.
        if errors.len() != self.open.len() {
            return;
        }
        for (position, status) in errors.into_iter().enumerate() {
            match status {
                Some(bulk::CONFLICT) => self.open[position].call.rows = Some(0),
                Some(_) => self.fail_alone(position..position + 1, &CallError::FailureResponse),
                None => {}
            }
        }
    }

    /// Applies the rules to a successful response, and returns whether the client gets any.
    fn release_response(&mut self, is_committed: bool) -> bool {
        match self.apply_rules(When::After, is_committed) {
            ProxyAction::Deliver => {}
            ProxyAction::Fail(status) => {
                self.exchange.replacement_status = Some(status);
                self.fail(&CallError::Status(status));
            }
            ProxyAction::FailStore(kind, _) => {
                let Some(code) = self.code_of(kind) else { return false };
                self.exchange.replacement_error = Some(kind);
                self.fail(&CallError::Store { code: code.into(), kind: Some(kind) });
            }
            ProxyAction::Close | ProxyAction::Discard => return false,
        }
        true
    }

    fn update_usage(&self, update: impl FnOnce(&mut Usage)) {
        if let Endpoint { instance: Some(_), classifier, traffic, .. } = &self.endpoint {
            update(traffic.lock().usage.entry(classifier.name.clone()).or_default());
        }
    }

    fn search_response(&self, bytes: &[u8]) {
        if self.endpoint.classifier.finder.in_field(bytes).next().is_some() {
            self.update_usage(|usage| usage.has_tokens_in_responses = true);
        }
    }

    fn set_in_flight(&mut self, is_in_flight: bool) {
        let mut state = self.endpoint.traffic.lock();
        state.in_flight += usize::from(is_in_flight);
        state.in_flight -= usize::from(std::mem::replace(&mut self.is_in_flight, is_in_flight));
    }

    /// Tells the gate of a request that may change what an invariant reads.
    fn begin_commit(&mut self, request: &Request) {
        let Endpoint { classifier, traffic, instance, .. } = &self.endpoint;
        if !classifier.is_queried || self.is_committing {
            return;
        }
        self.is_committing = match request {
            Request::Sql { commits, .. } => {
                *commits
                    && !self
                        .details
                        .iter()
                        .any(|details| details.is_blocking || details.replication.is_some())
                    && (instance.is_none() || self.open.iter().any(|open| open.call.is_change()))
            }
            Request::Http { method, target, body, .. } => {
                self.exchange.api_call = self.open.last().map(|open| ApiCall {
                    service: classifier.name.clone(),
                    method: method.clone(),
                    target: target.clone(),
                    body: body.clone(),
                    status: 0,
                    input: open.call.inputs.first().copied(),
                });
                true
            }
            Request::Tcp(_) => false,
        };
        if self.is_committing {
            traffic.gate.begin();
        }
    }

    /// Waits until the queries of the invariants have read the new state.
    fn end_commit(&mut self, response: &Response, is_committed: bool) {
        if !std::mem::take(&mut self.is_committing) {
            return;
        }
        let Endpoint { traffic, instance, .. } = &self.endpoint;
        if let Response::Http { status } = response {
            let is_repetition = self.open.iter().all(|open| open.call.rows == Some(0));
            let call = self.exchange.api_call.take().filter(|_| !is_repetition);
            traffic.gate.end(call.is_some(), call.map(|call| ApiCall { status: *status, ..call }));
        } else {
            traffic.gate.end(
                is_committed
                    && (instance.is_none() || self.open.iter().any(|open| open.call.is_change())),
                None,
            );
        }
    }

    /// Never returns if the trial ends with a thread dump at the current request.
    fn hold_if_awaited(&self) {
        let mut state = self.endpoint.traffic.lock();
        let Some(awaited) = &state.awaited else { return };
        if let Some(open) =
            self.open[self.current..].iter().find(|it| awaited.is_repeated_by(&it.call))
        {
            let thread = controller().and_then(Controller::last_sender);
            state.held = Some(HeldCall { by: open.call.by.clone(), thread });
            state.awaited = None;
            drop(state);
            loop {
                std::thread::park();
            }
        }
    }

    fn apply_rules(&mut self, when: When, commits: bool) -> ProxyAction {
        let Endpoint { instance: Some(instance), classifier, traffic, .. } = &self.endpoint else {
            return ProxyAction::Deliver;
        };
        let from = |first: usize| self.open[first..].iter().map(|open| &open.call).collect();
        let proxy_action = traffic.rules.apply(&Message {
            at: traffic.now(),
            instance,
            dependency: &classifier.name,
            when,
            calls: from(self.current),
            commits: from(if commits { 0 } else { self.open.len() }),
        });
        if proxy_action == ProxyAction::Close {
            self.fail(&CallError::Disconnected);
        }
        proxy_action
    }

    fn record_results(&mut self, response: &Response) {
        let Endpoint { classifier, traffic, .. } = &self.endpoint;
        for (position, open) in self.open[self.current..].iter_mut().enumerate() {
            let call = &mut open.call;
            call.executed = Some(traffic.now());
            if let Response::Sql { results, .. } = response
                && let Some(result) = results.get(position)
            {
                // What a routine returns says nothing about what it has changed.
                let is_exact = call.operation.access != Access::Write
                    || self.details.get(position).is_some_and(|details| details.counts_changes);
                call.rows =
                    if open.has_failed_alone { Some(0) } else { result.rows.filter(|_| is_exact) };
                call.received = fields::of_sql(&result.values);
                call.returned = classifier.finder.in_values(&result.values);
                if call.operation.access == Access::Insert && call.inputs.is_empty() {
                    call.inputs = std::mem::take(&mut call.returned);
                }
            } else if matches!(response, Response::Http { status } if is_success(*status))
                && !open.has_failed_alone
                && call.rows.is_none()
                && let Some(identity) = self.exchange.identities.get(position)
            {
                call.rows = traffic.lock().accept(call, *identity).map(u64::from);
            }
        }
    }

    /// Forwards the current request, unless the stub has to reject its idempotency key.
    fn check_key(&mut self) -> Decision {
        let Endpoint { classifier, traffic, .. } = &self.endpoint;
        if classifier.is_stub
            && let Some(OpenCall { call, .. }) = self.open.last_mut()
            && let Some(identity) = self.exchange.identities.last()
            && traffic.lock().has_key_conflict(call, *identity)
        {
            call.has_key_conflict = true;
            call.rows = Some(0);
            let text = format!(
                "{} got status {KEY_CONFLICT_STATUS} because a different request has had its \
                 idempotency key; send the same body for the same key",
                call.operation
            );
            self.problem(&text);
            return Decision::Fail(KEY_CONFLICT_STATUS);
        }
        Decision::Forward
    }

    fn error_of(&self, response: &Response) -> Option<CallError> {
        let is_read = self.open.iter().all(|open| open.call.is_read());
        match response {
            Response::Sql { error, .. } => error.as_deref().map(|code| self.store_error(code)),
            // The client sends the same request to another URL.
            Response::Http { status: 307 | 308 } | Response::Tcp(_) => None,
            Response::Http { status: 300..400 } if is_read => None,
            Response::Http { status } => {
                (!is_success(*status)).then_some(CallError::Status(*status))
            }
        }
    }
}

impl Session for Connection {
    fn request(&mut self, request: &Request) -> Decision {
        let Endpoint { instance: Some(instance), classifier, traffic, .. } = &self.endpoint else {
            if let Request::Sql { statements, .. } = request
                && statements
                    .iter()
                    .any(|statement| matches!(statement.verb, Verb::Select | Verb::Call))
            {
                let name = self.endpoint.classifier.name.clone();
                self.endpoint.traffic.lock().read_by_command.insert(name);
            }
            self.begin_commit(request);
            return Decision::Forward;
        };
        let origin = Origin { at: traffic.now(), by: instance };
        let Classified { calls, identities, items, failing_route } =
            classifier.classify(request, &self.details, origin, &mut self.stream);
        self.exchange = Exchange { identities, items, ..Exchange::default() };
        self.update_usage(|usage| usage.failing_routes.extend(failing_route));
        let commits = matches!(request, Request::Sql { commits: true, .. });
        for call in calls {
            self.add_call(call);
        }
        self.hold_if_awaited();
        self.publish(self.current);
        let proxy_action = self.apply_rules(When::Before, commits);
        let may_lack_response = matches!(request, Request::Tcp(_))
            || self.details.iter().any(|details| details.is_blocking);
        let has_tokens = self.open.iter().any(|open| open.call.has_tokens());
        let is_closed = matches!(proxy_action, ProxyAction::Close | ProxyAction::Discard);
        self.set_in_flight(has_tokens && !may_lack_response && !is_closed);
        match proxy_action {
            ProxyAction::Deliver => {
                self.begin_commit(request);
                self.prepare_http_response(request);
                self.check_key()
            }
            ProxyAction::Fail(status) => Decision::Fail(status),
            ProxyAction::FailStore(kind, code) => {
                self.exchange.error = Some(kind);
                self.exchange.code = code;
                if kind == ErrorKind::PartialBulk && matches!(request, Request::Sql { .. }) {
                    self.begin_commit(request);
                }
                if matches!(request, Request::Http { .. }) {
                    self.prepare_http_response(request);
                }
                Decision::Fail(SERVER_ERROR_STATUS)
            }
            ProxyAction::Close | ProxyAction::Discard => Decision::Close,
        }
    }

    fn response(&mut self, response: &Response) -> bool {
        self.record_results(response);
        if let Response::Tcp(bytes) = response {
            self.search_response(bytes);
        }
        let transaction = match response {
            Response::Sql { transaction, .. } => *transaction,
            Response::Http { status } if !is_success(*status) => Transaction::RolledBack,
            Response::Http { .. } | Response::Tcp(_) => Transaction::Committed,
        };
        let is_committed = transaction == Transaction::Committed;
        if is_committed {
            let now = self.endpoint.traffic.now();
            for OpenCall { call, .. } in self.open.iter_mut().filter(|open| !open.has_failed_alone)
            {
                // An earlier error was undone with a savepoint.
                call.committed = Some(now);
                call.failure = None;
            }
        }
        self.publish(if is_committed { 0 } else { self.current });
        self.end_commit(response, is_committed);
        self.set_in_flight(false);
        let mut is_delivered = true;
        match self.error_of(response) {
            // The error has left the earlier statements of the transaction as they were.
            Some(error) if let Transaction::Undone(count) = transaction => {
                self.fail_from(self.open.len().saturating_sub(count), &error);
            }
            Some(error) => self.fail(&error),
            None => is_delivered = self.release_response(is_committed),
        }
        self.open.truncate(match transaction {
            Transaction::Open => self.open.len(),
            Transaction::Undone(count) => self.open.len().saturating_sub(count),
            Transaction::Committed | Transaction::RolledBack => 0,
        });
        self.current = self.open.len();
        is_delivered
    }

    fn started_tls(&mut self) {
        self.update_usage(|usage| usage.uses_tls = true);
    }

    fn scope(&self) -> Option<Arc<Scope>> {
        self.endpoint.scope.clone()
    }

    fn describe(&mut self, details: Vec<StatementDetails>) {
        self.details = details;
    }

    fn refused(&mut self, refusal: &Refusal) {
        let refused =
            Unsafe::Refused { instance: self.endpoint.instance.clone(), refusal: refusal.clone() };
        self.endpoint.traffic.lock().refusal.get_or_insert(refused);
    }

    fn committed_asynchronously(&mut self) {
        for OpenCall { call, .. } in &mut self.open {
            call.has_asynchronous_commit = true;
        }
    }

    fn http_content(&mut self, headers: &[Header], body: &[u8]) {
        self.search_response(body);
        if !self.exchange.items.is_empty() {
            self.record_item_errors(body);
        } else if let Some(open) = self.open.last_mut() {
            open.call.received = fields::of_response(headers, body);
            lock(&self.endpoint.classifier.paths).add_response(&open.call.received);
        }
    }

    fn error_body(&self) -> Option<&str> {
        self.open.last()?.call.has_key_conflict.then_some(KEY_CONFLICT_BODY)
    }

    fn replacement_status(&mut self) -> Option<u16> {
        self.exchange.replacement_status.take()
    }

    fn error_code(&self) -> Option<&str> {
        self.exchange.code.or(self.code_of(self.exchange.error?))
    }

    fn http_response(&mut self) -> Option<StubResponse> {
        self.exchange.http_response.take()
    }

    fn error_kind(&self) -> ErrorKind {
        self.exchange.error.unwrap_or(ErrorKind::Conflict)
    }

    /// Chooses an item that the fault names, near the middle so that others take effect before it.
    fn failing_statement(&self) -> usize {
        let calls = &self.open[self.current..];
        let points = &self.endpoint.traffic.lock().points;
        let best = (0..calls.len()).min_by_key(|position| {
            let call = &calls[*position].call;
            let is_named = points.values().any(|point| point.has_operation_of(call));
            let is_exact = points.values().any(|point| point.matches(call));
            let drawbacks =
                [!call.is_bulk_item, call.is_read(), !is_named, !is_exact, !call.has_tokens()];
            (drawbacks, position.abs_diff(calls.len() / 2))
        });
        best.unwrap_or(0)
    }

    fn statement_failed(&mut self, index: usize, code: &str) {
        self.fail_alone(index..index + 1, &self.store_error(code));
    }

    fn replacement_error(&mut self) -> Option<ErrorKind> {
        self.exchange.replacement_error.take()
    }

    fn nested(&mut self, statements: &[Statement], details: &[StatementDetails]) {
        let Some(instance) = self.endpoint.instance.clone() else { return };
        let origin = Origin { at: self.endpoint.traffic.now(), by: &instance };
        for (statement, details) in statements.iter().zip(details) {
            let call = self.endpoint.classifier.sql_call(origin, statement, details);
            self.add_call(Call { is_nested: true, rows: Some(1), ..call });
        }
    }

    fn heartbeat(&mut self) -> bool {
        self.endpoint.is_reachable()
    }

    fn new_session(&self) -> Option<Box<dyn Session>> {
        Some(self.endpoint.session())
    }

    fn refused_remote(&mut self, reason: &str) {
        let store = self.endpoint.classifier.name.to_string();
        let reason = reason.replace(char::is_control, " ");
        self.endpoint.traffic.lock().refusal.get_or_insert(Unsafe::Remote { store, reason });
    }

    fn problem(&mut self, text: &str) {
        let problems = &mut self.endpoint.traffic.lock().problems;
        if problems.len() < MAX_PROBLEMS {
            let text = text.replace(char::is_control, " ");
            problems.insert(format!("{}: {text}", self.endpoint.classifier.name));
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if self.is_committing {
            self.endpoint.traffic.gate.end(true, None);
        }
        self.set_in_flight(false);
        self.endpoint.traffic.lock().connections -= usize::from(self.endpoint.scope.is_some());
    }
}
