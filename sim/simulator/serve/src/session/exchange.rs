//! A request with its response, and what rules do to them. A served cluster and the proxy of a real
//! one share this.

use std::sync::Arc;

use bytes::Bytes;
use seedlog::error::ErrorCode;
use seedlog::ids::{CorrelationId, Endpoint, NodeId};
use seedlog::message::metadata::{PartitionInfo, TopicInfo};
use seedlog::message::{Request, Response, error_response};
use seedlog::metadata::Image;
use seedlog::time::{Duration, Instant};
use seedlog_wire::{Body, Head, expects_response};

use super::Observed;
use crate::rule::{Rule, Subject};

/// How long a connection that has lost a message stays open. The default `request.timeout.ms` is
/// shorter, but some clients keep a connection after a timeout.
pub const CLOSE_DELAY: Duration = Duration::from_secs(40);

/// Whether a message may pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gate {
    /// The rules have not seen it yet.
    Unchecked,
    Open,
    Until(Instant),
    /// The rule with this index holds it.
    Held(usize),
    /// It waits for a procedure.
    Busy,
    Dropped,
    /// The connection closes instead.
    Closing,
}

/// A request of which a rule has rejected some partitions.
#[derive(Debug)]
pub struct Partial {
    /// The request without those partitions.
    pub rest: Arc<Request>,
    /// The error response to the whole request.
    pub rejected: Response,
}

#[derive(Debug)]
pub enum Reply {
    Encoded(Bytes),
    /// It has the frame that a real broker sent, unless a rule has changed the response.
    Response(Arc<Response>, Option<Bytes>),
}

#[derive(Debug)]
pub struct Exchange<T> {
    pub correlation: CorrelationId,
    pub head: Head,
    /// When the client sent the request.
    sent: Instant,
    /// `None` for the requests that the codec handles, such as ApiVersions.
    pub request: Option<Arc<Request>>,
    /// The gate of the request until it is sent, and then that of the response.
    pub gate: Gate,
    /// What the last rule matched.
    pub subject: Subject,
    pub partial: Option<Partial>,
    pub reply: Option<Reply>,
    /// What only the session or only the proxy needs.
    pub context: T,
}

impl<T> Exchange<T> {
    pub fn new(
        correlation: CorrelationId,
        head: Head,
        body: Body,
        sent: Instant,
        context: T,
    ) -> Self {
        let (request, reply) = match body {
            Body::Request(request) => (Some(request), None),
            Body::Response(bytes) => (None, Some(Reply::Encoded(bytes))),
        };
        Exchange {
            correlation,
            head,
            sent,
            request,
            gate: Gate::Unchecked,
            subject: Subject::default(),
            partial: None,
            reply,
            context,
        }
    }

    pub fn response(&self) -> Option<&Response> {
        if let Some(Reply::Response(response, _)) = &self.reply { Some(response) } else { None }
    }

    pub fn observed(&self, conn: u32, client: &Arc<str>, at: Instant) -> Option<Observed> {
        let client = Arc::clone(client);
        let request = self.request.clone()?;
        Some(Observed { at, sent: self.sent, id: (conn, self.correlation), client, request })
    }

    /// Counts the next message for each matching rule, and returns the index of one that begins to
    /// fire. A rule with a limit comes before a standing one.
    pub fn next_rule(&mut self, rules: &mut [Rule], client: &str, image: &Image) -> Option<usize> {
        let request = self.request.as_deref()?;
        let mut matches = Vec::new();
        for (index, rule) in rules.iter_mut().enumerate().filter(|(_, rule)| rule.is_armed()) {
            if let Some(filter) = &rule.filter
                && let Some(subject) = filter.select(client, request, self.response(), image)
            {
                rule.seen += 1;
                if rule.seen >= rule.nth {
                    matches.push((index, subject));
                }
            }
        }
        let (index, subject) =
            matches.into_iter().min_by_key(|(index, _)| rules[*index].times.is_none())?;
        rules[index].triggered += 1;
        self.subject = subject;
        Some(index)
    }

    /// Responds to the request with an error, or replaces its response with one. In a Produce or
    /// Fetch, only the partitions of the subject get the error. Returns the gate of the message.
    pub fn reject(&mut self, error: ErrorCode, image: &Image) -> Gate {
        let (Some(request), subject) = (&self.request, &self.subject) else { return Gate::Open };
        // A broker reports an error for `acks=0` by closing the connection.
        let Some(mut rejected) = error_for(request, error) else { return Gate::Closing };
        if let Some(rest) = without(request, subject, image) {
            let Some(mut kept) = self.response().cloned() else {
                self.partial = Some(Partial { rest: Arc::new(rest), rejected });
                return Gate::Open;
            };
            if let Response::Produce(it) = &mut kept {
                it.partitions.retain(|it| !subject.has(&it.topic, it.partition, image));
            } else if let Response::Fetch(it) = &mut kept {
                it.partitions.retain(|it| !subject.has(&it.topic, it.partition, image));
            }
            rejected = merge(rejected, &kept);
        }
        self.reply = Some(Reply::Response(Arc::new(rejected), None));
        Gate::Open
    }

    /// Gives the response a throttle time. As in Kafka, a throttled Fetch response has no records.
    pub fn throttle(&mut self, time: Duration) {
        let Some(Reply::Response(response, frame)) = &mut self.reply else { return };
        *frame = None;
        let response = Arc::make_mut(response);
        if let Response::Produce(produce) = response {
            produce.throttle_time = time;
        } else if let Response::Fetch(fetch) = response {
            fetch.throttle_time = time;
            fetch.partitions.clear();
        }
    }

    /// Sets the gate for the response. Returns the request for the broker, unless it has a reply.
    pub fn forward(&mut self) -> Option<Arc<Request>> {
        if self.reply.is_some() {
            self.gate = Gate::Open;
            return None;
        }
        self.gate = Gate::Unchecked;
        let request = self.partial.as_ref().map(|it| &it.rest).or(self.request.as_ref())?;
        if !expects_response(request) {
            self.gate = Gate::Open;
            self.reply = Some(Reply::Encoded(Bytes::new()));
        }
        Some(Arc::clone(request))
    }

    /// Stores a broker's response together with the rejected partitions, and returns the result.
    pub fn on_response(&mut self, response: Arc<Response>, frame: Option<Bytes>) -> Arc<Response> {
        let (response, frame) = match self.partial.take() {
            Some(partial) => (Arc::new(merge(partial.rejected, &response)), None),
            None => (response, frame),
        };
        self.reply = Some(Reply::Response(Arc::clone(&response), frame));
        response
    }
}

/// Builds the response that gives one error to a whole request.
fn error_for(request: &Request, error: ErrorCode) -> Option<Response> {
    let response = error_response::served(request, error)
        .or_else(|| error_response::coordinated(request, error))
        .or_else(|| error_response::controlled(request, error));
    if expects_response(request) { response } else { None }
}

/// Returns a Produce or Fetch request without the partitions of `subject`, if it has others.
fn without(request: &Request, subject: &Subject, image: &Image) -> Option<Request> {
    let mut rest = request.clone();
    let is_empty = if let Request::Produce(it) = &mut rest {
        it.partitions.retain(|it| !subject.has(&it.topic, it.partition, image));
        it.partitions.is_empty()
    } else if let Request::Fetch(it) = &mut rest {
        it.partitions.retain(|it| !subject.has(&it.topic, it.partition, image));
        it.partitions.is_empty()
    } else {
        true
    };
    (!is_empty).then_some(rest)
}

/// Replaces the partitions or brokers in an error response with the real ones.
fn merge(mut rejected: Response, real: &Response) -> Response {
    macro_rules! replace {
        ($($api:ident),*) => {$(
            if let (Response::$api(rejected), Response::$api(real)) = (&mut rejected, real) {
                for part in &mut rejected.partitions {
                    let mut all = real.partitions.iter();
                    let key = (&part.topic, part.partition);
                    if let Some(found) = all.find(|it| (&it.topic, it.partition) == key) {
                        part.clone_from(found);
                    }
                }
            }
        )*};
    }
    replace!(Produce, Fetch);
    if let (Response::Metadata(rejected), Response::Metadata(real)) = (&mut rejected, real) {
        let topics = std::mem::replace(rejected, real.clone()).topics;
        rejected.topics = topics;
        for topic in &mut rejected.topics {
            let mut existing = real.topics.iter().filter(|real| real.error.is_ok());
            let found = match &topic.name {
                Some(_) => existing.find(|real| real.name == topic.name),
                None => existing.find(|real| real.id == topic.id),
            };
            if let Some(real) = found {
                move_error_to_partitions(topic, real.clone());
            }
        }
    }
    rejected
}

/// Kafka gives LEADER_NOT_AVAILABLE to a whole topic only while it creates that topic. Afterward,
/// the error is in the partitions, so that the leader of a group can still assign them.
pub fn move_error_to_partitions(rejected: &mut TopicInfo, real: TopicInfo) {
    let error = rejected.error;
    if error == ErrorCode::LeaderNotAvailable {
        let partitions = real.partitions.into_iter();
        let partitions =
            partitions.map(|partition| PartitionInfo { error, leader: NodeId::NONE, ..partition });
        *rejected = TopicInfo { partitions: partitions.collect(), ..real };
    }
}

/// Returns the addresses of brokers in a response.
pub fn endpoints(response: &mut Response) -> Vec<(NodeId, &mut Endpoint)> {
    if let Response::Metadata(metadata) = response {
        metadata.brokers.iter_mut().map(|it| (it.node, &mut it.endpoint)).collect()
    } else if let Response::DescribeCluster(cluster) = response {
        cluster.brokers.iter_mut().map(|it| (it.node, &mut it.endpoint)).collect()
    } else if let Response::FindCoordinator(found) = response {
        let coordinators = found.coordinators.iter_mut();
        coordinators.filter_map(|it| Some((it.node, it.endpoint.as_mut()?))).collect()
    } else {
        Vec::new()
    }
}
