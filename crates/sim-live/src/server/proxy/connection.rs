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
use seedlog_sim_world::ProcessId;
use seedlog_wire::{self as wire, Body, CodecError, Head, Role, ServerContext, relay};
use tokio::sync::mpsc::UnboundedSender;

use super::{Backend, Injected, Proxy, rewrite};
use crate::rule::apply::{self, BROKEN_FOR, Gate, Match, Partial, Rejection};
use crate::rule::{RuleEffect, Subject};
use crate::session::{Observed, Stage};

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
}

struct Exchange {
    head: Head,
    frame: Bytes,
    /// `None` for the requests that the codec handles, such as ApiVersions.
    seen: Option<Observed>,
    /// The gate of the request until it is sent, and then that of the response.
    gate: Gate,
    /// What the last rule matched.
    subject: Subject,
    partial: Option<Partial>,
    reply: Option<Reply>,
}

enum Reply {
    Encoded(Bytes),
    /// `frame` is what the broker sent, unless a rule has changed the response.
    Response {
        response: Arc<Response>,
        frame: Option<Bytes>,
    },
}

fn codec_failure(error: CodecError) -> String {
    format!("the proxy cannot relay a message: {error}")
}

impl Exchange {
    fn response(&self) -> Option<&Response> {
        if let Some(Reply::Response { response, .. }) = &self.reply { Some(response) } else { None }
    }

    fn observe(&self, proxy: &mut Proxy, stage: Stage) {
        if let Some(seen) = &self.seen {
            proxy.observed.push((Observed { at: proxy.now(), ..seen.clone() }, stage));
        }
    }

    /// Gives the subject an error, and returns the gate of the message.
    fn reject(&mut self, error: ErrorCode, image: &Image) -> Gate {
        let Some(Observed { request, .. }) = &self.seen else { return Gate::Open };
        match apply::reject(request, self.response(), &self.subject, error, image) {
            Rejection::Close => return Gate::Closing,
            Rejection::Partial(partial) => self.partial = Some(partial),
            // The list of brokers comes from the real response.
            Rejection::Whole(rejected @ Response::Metadata(_)) if self.reply.is_none() => {
                self.partial = Some(Partial { rest: Arc::clone(request), rejected });
            }
            Rejection::Whole(response) => {
                self.reply = Some(Reply::Response { response: Arc::new(response), frame: None });
            }
        }
        Gate::Open
    }

    fn apply_rules(
        &mut self,
        proxy: &mut Proxy,
        backend: &mut dyn Backend,
    ) -> Result<Gate, String> {
        let Some(Observed { client, request, .. }) = &self.seen else { return Ok(Gate::Open) };
        let matched =
            apply::next_rule(&mut proxy.rules, client, request, self.response(), &proxy.image);
        let Some(Match { rule, subject }) = matched else { return Ok(Gate::Open) };
        self.subject = subject;
        proxy.rules[rule].begun += 1;
        // No command can name a real broker.
        self.observe(proxy, Stage::Fired(proxy.rules[rule].name.clone(), ProcessId(0)));
        let gate = match proxy.rules[rule].effect {
            RuleEffect::Hold => Gate::Held(rule),
            RuleEffect::Delay(delay) => Gate::Until(proxy.now() + delay),
            RuleEffect::Drop => Gate::Dropped,
            RuleEffect::Close => Gate::Closing,
            RuleEffect::Error(error) => self.reject(error, &proxy.image),
            RuleEffect::Do(_) => match backend.inject(proxy.effects[rule], client, request)? {
                Injected::Done => Gate::Open,
                Injected::Rejected(error) => self.reject(error, &proxy.image),
                Injected::NoEffect => return Ok(Gate::Open),
            },
        };
        proxy.rules[rule].fired += 1;
        Ok(gate)
    }

    /// Returns the frame for the broker, and opens the exchange for the response.
    fn forward(&mut self, transactional_prefix: &str) -> wire::Result<Bytes> {
        self.gate = Gate::Unchecked;
        let Some(seen) = &self.seen else { return relay::with_length(&self.frame) };
        if !wire::expects_response(&seen.request) {
            (self.gate, self.reply) = (Gate::Open, Some(Reply::Encoded(Bytes::new())));
        }
        let rest = self.partial.as_ref().map(|partial| &*partial.rest);
        let rewritten = rewrite::request(rest.unwrap_or(&seen.request), transactional_prefix);
        match rewritten.as_ref().or(rest) {
            Some(request) => relay::replace_request(self.frame.clone(), request),
            None => relay::with_length(&self.frame),
        }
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
        }
    }

    pub fn in_flight(&self) -> impl Iterator<Item = (&str, &Request)> {
        let waiting = self.exchanges.iter().take(self.sent).filter(|it| it.reply.is_none());
        waiting.filter_map(|it| Some((&*self.client, &*it.seen.as_ref()?.request)))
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
        for exchange in self.exchanges.iter_mut().filter(|it| it.gate == Gate::Held(rule)) {
            exchange.gate = error.map_or(gate, |error| exchange.reject(error, image));
        }
    }

    pub fn on_request(
        &mut self,
        proxy: &mut Proxy,
        backend: &mut dyn Backend,
        frame: Bytes,
    ) -> Result<(), String> {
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
        let (mut seen, mut reply) = (None, None);
        match incoming.body {
            Body::Request(request) => {
                backend.admit(&self.client, &request, &proxy.image)?;
                let (now, client) = (proxy.now(), Arc::clone(&self.client));
                let id = (self.id, CorrelationId(self.received));
                seen = Some(Observed { at: now, sent: now, id, client, request });
            }
            Body::Response(_) if relay::is_versions_request(&frame) => {}
            Body::Response(bytes) => reply = Some(Reply::Encoded(bytes)),
        }
        let exchange = Exchange {
            head: incoming.head,
            frame,
            seen,
            gate: Gate::Unchecked,
            subject: Subject::default(),
            partial: None,
            reply,
        };
        proxy.observed.extend(exchange.seen.clone().map(|seen| (seen, Stage::Sent)));
        self.exchanges.push_back(exchange);
        Ok(())
    }

    pub fn on_response(
        &mut self,
        proxy: &mut Proxy,
        backend: &mut dyn Backend,
        frame: Bytes,
    ) -> Result<(), String> {
        let exchange = self.exchanges.iter_mut().take(self.sent).find(|it| it.reply.is_none());
        let exchange = exchange.ok_or("a broker sent a response without a request")?;
        let Some(Observed { request, .. }) = &exchange.seen else {
            let versions = relay::limit_versions(exchange.head, frame).map_err(codec_failure)?;
            exchange.reply = Some(Reply::Encoded(versions));
            return Ok(());
        };
        let response =
            relay::decode_response(exchange.head, request, frame.clone()).map_err(codec_failure)?;
        backend.on_response(&self.client, request, &response);
        learn_topics(&mut proxy.image, &response);
        let (response, frame) = match exchange.partial.take() {
            Some(partial) => (Arc::new(apply::merge(partial.rejected, &response)), None),
            None => (Arc::new(response), Some(frame)),
        };
        exchange.observe(proxy, Stage::Responded(Arc::clone(&response)));
        exchange.reply = Some(Reply::Response { response, frame });
        Ok(())
    }

    /// Passes on every message that can pass.
    pub fn pump(&mut self, proxy: &mut Proxy, backend: &mut dyn Backend) -> Result<(), String> {
        if self.broken_at.is_some_and(|at| at <= proxy.now()) {
            self.close();
        }
        while self.sent < self.exchanges.len() && self.passes(self.sent, proxy, backend)? {
            let exchange = &mut self.exchanges[self.sent];
            if exchange.reply.is_none() {
                let frame = exchange.forward(&proxy.transactional_prefix).map_err(codec_failure)?;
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
    ) -> Result<bool, String> {
        let exchange = &mut self.exchanges[index];
        if exchange.gate == Gate::Unchecked {
            exchange.gate = exchange.apply_rules(proxy, backend)?;
        }
        match exchange.gate {
            Gate::Open => return Ok(true),
            Gate::Until(at) => return Ok(at <= proxy.now()),
            Gate::Dropped => self.broken_at = self.broken_at.or(Some(proxy.now() + BROKEN_FOR)),
            Gate::Closing => self.close(),
            Gate::Unchecked | Gate::Held(_) | Gate::Busy => {}
        }
        Ok(false)
    }

    fn deliver(&self, proxy: &mut Proxy, exchange: &Exchange) -> Result<(), String> {
        let (Some(reply), Some(to_client)) = (&exchange.reply, &self.to_client) else {
            return Ok(());
        };
        let bytes = match reply {
            Reply::Encoded(bytes) => Ok(bytes.clone()),
            Reply::Response { response, frame } => {
                exchange.observe(proxy, Stage::Delivered(Arc::clone(response)));
                let addresses = &proxy.listeners[&self.listener].addresses;
                let rewritten = rewrite::response(response, &proxy.transactional_prefix, addresses)
                    .map_err(|node| format!("broker {node} joined the cluster during the test"))?;
                match (&rewritten, frame) {
                    (Some(rewritten), _) => wire::encode_response(exchange.head, rewritten),
                    (None, Some(frame)) => relay::with_length(frame),
                    (None, None) => wire::encode_response(exchange.head, response),
                }
            }
        };
        let _ = to_client.send(bytes.map_err(codec_failure)?);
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
