//! Relays one connection between a client and a real broker.
//!
//! As in a served cluster, a message that waits at its gate also stops the later ones in its
//! direction, and the requests of a client that has gone still arrive.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::error::ErrorCode;
use seedlog::ids::CorrelationId;
use seedlog::message::{Request, Response};
use seedlog::metadata::{Image, TopicImage};
use seedlog::time::Instant;
use seedlog_wire::{self as wire, Body, Role, ServerContext, relay};
use seedlog_world::ProcessId;
use tokio::sync::mpsc::UnboundedSender;

use super::{Backend, Injected, Proxy, rewrite};
use crate::fetch;
use crate::rule::RuleEffect;
use crate::server::error::ProxyError;
use crate::session::Stage;
use crate::session::exchange::{self, CLOSE_DELAY, Gate, Partial, Reply};

pub struct Connection {
    id: u32,
    listener: usize,
    client: Arc<str>,
    to_broker: UnboundedSender<Bytes>,
    /// `None` once the client's socket is closed.
    to_client: Option<UnboundedSender<Bytes>>,
    /// The requests whose response the client does not have, oldest first.
    exchanges: VecDeque<Exchange>,
    /// The number of exchanges, from the front, whose request has passed its gate.
    sent: usize,
    received: u32,
    /// When it closes because it has lost a message.
    broken_at: Option<Instant>,
    /// The end of the last throttle time, before which no further request is forwarded.
    muted_until: Instant,
}

/// Its context is the frame of the request.
type Exchange = exchange::Exchange<Bytes>;

/// Gives the subject of an exchange an error, and returns the gate of the message.
fn reject(exchange: &mut Exchange, error: ErrorCode, image: &Image) -> Gate {
    let is_request = exchange.reply.is_none();
    let gate = exchange.reject(error, image);
    // The list of brokers comes from the real response.
    if is_request && let Some(rejected @ Response::Metadata(_)) = exchange.response().cloned() {
        exchange.partial = exchange.request.clone().map(|rest| Partial { rest, rejected });
        exchange.reply = None;
    }
    gate
}

/// Returns the frame for the broker, and opens the exchange for the response.
fn forward(exchange: &mut Exchange, transactional_prefix: &str) -> wire::Result<Bytes> {
    let frame = exchange.context.clone();
    let Some(request) = exchange.forward() else { return relay::with_length(&frame) };
    match rewrite::request(&request, transactional_prefix) {
        Some(rewritten) => relay::replace_request(frame, &rewritten),
        None if exchange.partial.is_some() => relay::replace_request(frame, &request),
        None => relay::with_length(&frame),
    }
}

impl Connection {
    pub const fn new(
        id: u32,
        listener: usize,
        client: Arc<str>,
        to_broker: UnboundedSender<Bytes>,
        to_client: UnboundedSender<Bytes>,
    ) -> Connection {
        Connection {
            id,
            listener,
            client,
            to_broker,
            to_client: Some(to_client),
            exchanges: VecDeque::new(),
            sent: 0,
            received: 0,
            broken_at: None,
            muted_until: Instant::ZERO,
        }
    }

    pub fn in_flight(&self) -> impl Iterator<Item = (&str, &Request)> {
        let waiting =
            self.exchanges.iter().take(self.sent).filter(|exchange| exchange.reply.is_none());
        waiting.filter_map(|exchange| Some((&*self.client, exchange.request.as_deref()?)))
    }

    pub fn is_finished(&self) -> bool {
        self.to_client.is_none()
            && self.exchanges.get(self.sent).is_none_or(|next| next.gate == Gate::Dropped)
            && self.in_flight().next().is_none()
    }

    pub fn on_client_closed(&mut self) {
        self.to_client = None;
    }

    /// Closes the client's socket, and discards the requests that were not forwarded.
    fn close(&mut self) {
        self.to_client = None;
        self.exchanges.truncate(self.sent);
    }

    /// Sets the gate of the messages that a rule holds, or gives them an error.
    pub fn release(&mut self, rule: usize, gate: Gate, error: Option<ErrorCode>, image: &Image) {
        for exchange in
            self.exchanges.iter_mut().filter(|exchange| exchange.gate == Gate::Held(rule))
        {
            exchange.gate = error.map_or(gate, |error| reject(exchange, error, image));
        }
    }

    pub fn on_request(
        &mut self,
        proxy: &mut Proxy,
        backend: &mut dyn Backend,
        frame: Bytes,
    ) -> Result<(), ProxyError> {
        if self.to_client.is_none() {
            return Ok(());
        }
        let server = ServerContext::new(Role::Broker);
        let incoming = match wire::decode_request(frame.clone(), &server, &"".into(), || [0; 16]) {
            Ok(incoming) => incoming,
            Err(error) => {
                let reason = format!("a connection was closed after an invalid request: {error}");
                proxy.protocol_error.get_or_insert(reason);
                self.close();
                return Ok(());
            }
        };
        proxy.software.entry(Arc::clone(&self.client)).or_default().observe(&frame);
        self.received = self.received.wrapping_add(1);
        if let Body::Request(request) = &incoming.body {
            backend.admit(&self.client, request, &proxy.image).map_err(ProxyError::Backend)?;
        }
        let correlation = CorrelationId(self.received);
        let now = proxy.now();
        let mut exchange = Exchange::new(correlation, incoming.head, incoming.body, now, frame);
        if relay::is_versions_request(&exchange.context) {
            // The broker must say which versions it has.
            exchange.reply = None;
        }
        proxy.observe(exchange.observed(self.id, &self.client, now), Stage::Sent);
        self.exchanges.push_back(exchange);
        Ok(())
    }

    pub fn on_response(
        &mut self,
        proxy: &mut Proxy,
        backend: &mut dyn Backend,
        frame: Bytes,
    ) -> Result<(), ProxyError> {
        let exchange =
            self.exchanges.iter_mut().take(self.sent).find(|exchange| exchange.reply.is_none());
        let exchange = exchange.ok_or(ProxyError::UnexpectedResponse)?;
        let Some(request) = &exchange.request else {
            let versions = relay::limit_versions(exchange.head, frame)?;
            exchange.reply = Some(Reply::Encoded(versions));
            return Ok(());
        };
        let response = relay::decode_response(exchange.head, request, frame.clone())?;
        backend.on_response(&self.client, request, &response);
        learn_topics(&mut proxy.image, &response);
        let compacted = proxy.emulates_compaction.then(|| fetch::compacted(&response)).flatten();
        let frame = compacted.is_none().then_some(frame);
        let response = Arc::new(compacted.unwrap_or(response));
        let stage = Stage::Responded(exchange.on_response(response, frame));
        proxy.observe(exchange.observed(self.id, &self.client, proxy.now()), stage);
        Ok(())
    }

    /// Passes on every message that can pass.
    pub fn pump(&mut self, proxy: &mut Proxy, backend: &mut dyn Backend) -> Result<(), ProxyError> {
        if self.broken_at.is_some_and(|at| at <= proxy.now()) {
            self.close();
        }
        while self.muted_until <= proxy.now()
            && self.sent < self.exchanges.len()
            && self.passes(self.sent, proxy, backend)?
        {
            let exchange = &mut self.exchanges[self.sent];
            if exchange.reply.is_none() {
                let frame = forward(exchange, &proxy.transactional_prefix)?;
                let _ = self.to_broker.send(frame);
            }
            self.sent += 1;
        }
        while self.to_client.is_some()
            && self.sent > 0
            && self.exchanges[0].reply.is_some()
            && self.passes(0, proxy, backend)?
            && let Some(exchange) = self.exchanges.pop_front()
        {
            self.sent -= 1;
            self.deliver(proxy, &exchange)?;
        }
        Ok(())
    }

    /// Returns whether the next message of an exchange may pass its gate now.
    fn passes(
        &mut self,
        index: usize,
        proxy: &mut Proxy,
        backend: &mut dyn Backend,
    ) -> Result<bool, ProxyError> {
        if self.exchanges[index].gate == Gate::Unchecked {
            self.exchanges[index].gate = self.apply_rules(index, proxy, backend)?;
        }
        match self.exchanges[index].gate {
            Gate::Open => return Ok(true),
            Gate::Until(at) => return Ok(at <= proxy.now()),
            Gate::Dropped => self.broken_at = self.broken_at.or(Some(proxy.now() + CLOSE_DELAY)),
            Gate::Closing => self.close(),
            Gate::Unchecked | Gate::Held(_) | Gate::Busy => {}
        }
        Ok(false)
    }

    fn apply_rules(
        &mut self,
        index: usize,
        proxy: &mut Proxy,
        backend: &mut dyn Backend,
    ) -> Result<Gate, ProxyError> {
        let exchange = &mut self.exchanges[index];
        let client = &self.client;
        if exchange.request.is_none() {
            return Ok(Gate::of_handshake(&mut proxy.rules, client));
        }
        let rule = exchange.next_rule(&mut proxy.rules, client, &proxy.image);
        let (Some(rule), Some(request)) = (rule, &exchange.request) else { return Ok(Gate::Open) };
        // No command can name a real broker.
        let fired = Stage::Fired(proxy.rules[rule].name.clone(), ProcessId(0));
        proxy.observe(exchange.observed(self.id, client, proxy.now()), fired);
        let gate = match proxy.rules[rule].effect {
            RuleEffect::Hold => Gate::Held(rule),
            RuleEffect::Delay(delay) => Gate::Until(proxy.now() + delay),
            RuleEffect::Throttle(time) => {
                exchange.throttle(time);
                self.muted_until = proxy.now() + time;
                Gate::Open
            }
            RuleEffect::Drop => Gate::Dropped,
            RuleEffect::Close => Gate::Closing,
            RuleEffect::Error(error) => reject(exchange, error, &proxy.image),
            RuleEffect::Do(_) => match backend
                .inject(proxy.effects[rule], client, request)
                .map_err(ProxyError::Backend)?
            {
                Injected::Done => Gate::Open,
                Injected::Rejected(error) => reject(exchange, error, &proxy.image),
                Injected::NoEffect => return Ok(Gate::Open),
            },
        };
        proxy.rules[rule].fired += 1;
        Ok(gate)
    }

    fn deliver(&self, proxy: &mut Proxy, exchange: &Exchange) -> Result<(), ProxyError> {
        let Some(reply) = &exchange.reply else {
            return Ok(());
        };
        let Some(to_client) = &self.to_client else {
            return Ok(());
        };
        let bytes = match reply {
            Reply::Encoded(bytes) => Ok(bytes.clone()),
            Reply::Response(response, frame) => {
                let stage = Stage::Delivered(Arc::clone(response));
                proxy.observe(exchange.observed(self.id, &self.client, proxy.now()), stage);
                let addresses = &proxy.listeners[&self.listener].addresses;
                let rewritten = rewrite::response(response, &proxy.transactional_prefix, addresses)
                    .map_err(|node| ProxyError::NewBroker { node })?;
                match (&rewritten, frame) {
                    (Some(rewritten), _) => wire::encode_response(exchange.head, rewritten),
                    (None, Some(frame)) => relay::with_length(frame),
                    (None, None) => wire::encode_response(exchange.head, response),
                }
            }
        };
        let _ = to_client.send(bytes?);
        Ok(())
    }
}

/// Notes the names of topics, which later requests identify by their IDs.
fn learn_topics(image: &mut Image, response: &Response) {
    let Response::Metadata(metadata) = response else { return };
    for topic in metadata.topics.iter().filter(|topic| topic.error.is_ok()) {
        if let Some(name) = topic.name.clone() {
            let new = || TopicImage { name, partitions: Vec::new(), config: Arc::default() };
            image.topics.entry(topic.id).or_insert_with(new);
        }
    }
}
