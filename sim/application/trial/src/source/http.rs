//! Sends each input as one HTTP request. A request that may have arrived is never repeated.

use std::collections::{BTreeMap, VecDeque};
use std::io::{ErrorKind, Read, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use seedlog::time::Instant;
use seedlog_clock::{Clock, Hold};
use seedlog_proxy::http1::{ResponseHead, find, without_chunks, write_header};
use seedlog_schemas::Format;

use super::{Server, Source};
use crate::call::{Access, Operation, Protocol};
use crate::cluster::Cluster;
use crate::dependency::response_fields;
use crate::history::{Destination, Field, History, Observation, Submission};
use crate::inputs::{Header, Input, Inputs};
use crate::instance::Instance;
use crate::process::ProcessError;

const TIMEOUT: Duration = Duration::from_secs(10);
/// How long the body of a response may take, which only IDs and error messages need.
const BODY_TIMEOUT: Duration = Duration::from_millis(200);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
const MAX_RESPONSE: usize = 64 << 10;
/// Senders drop a request with one of these. They may repeat it after 401, 408, 409 or 429.
const INVALID_STATUSES: [u16; 3] = [400, 404, 422];

/// Connects to an instance in its private network.
pub type Connector = Arc<dyn Fn(&Server) -> Option<TcpStream> + Send + Sync>;

pub(super) enum Outcome {
    NotConnected,
    Responded { at: std::time::Instant, response: Response },
    Failed(String),
}

/// What the thread of a request reports.
enum Progress {
    Connected(Arc<TcpStream>),
    /// No time is skipped until the trial has the outcome.
    Done {
        outcome: Outcome,
        _hold: Hold,
    },
}

/// Dropping it closes its connection, which ends its thread.
pub(super) struct Request {
    pub to: Instance,
    pub deadline: Instant,
    has_timed_out: bool,
    stream: Option<Arc<TcpStream>>,
    progress: mpsc::Receiver<Progress>,
}

impl Request {
    pub fn start(
        server: &Server,
        connector: Option<Connector>,
        bytes: Vec<u8>,
        clock: &Clock,
        now: Instant,
    ) -> Request {
        let (sender, progress) = mpsc::channel();
        let target = server.clone();
        let thread_clock = clock.clone();
        thread::spawn(move || {
            let outcome = call(&target, connector, &bytes, &thread_clock, &sender);
            let _ = sender.send(Progress::Done { outcome, _hold: thread_clock.hold() });
        });
        let to = server.instance.clone();
        Request { to, deadline: now + TIMEOUT, has_timed_out: false, stream: None, progress }
    }

    pub fn poll(&mut self, now: Instant) -> Option<Outcome> {
        for progress in self.progress.try_iter() {
            match progress {
                Progress::Connected(stream) => self.stream = Some(stream),
                Progress::Done { outcome: Outcome::Failed(_), .. } if self.has_timed_out => {
                    return Some(Outcome::Failed("got no response within 10 s".into()));
                }
                Progress::Done { outcome, .. } => return Some(outcome),
            }
        }
        if now >= self.deadline {
            self.has_timed_out = true;
            self.close();
        }
        None
    }

    fn close(&mut self) {
        if let Some(stream) = self.stream.take() {
            let _ = stream.shutdown(Shutdown::Both);
        }
    }
}

impl Drop for Request {
    fn drop(&mut self) {
        self.close();
    }
}

/// The inputs of one partition, which are sent one after another.
#[derive(Default)]
struct Queue {
    inputs: VecDeque<Input>,
    /// The request for the first.
    request: Option<Request>,
    /// When to connect again after a failure.
    retry_at: Option<Instant>,
}

pub struct HttpSource<'a> {
    inputs: &'a Inputs,
    method: &'a str,
    clock: Clock,
    connector: Option<Connector>,
    queues: BTreeMap<i32, Queue>,
}

impl<'a> HttpSource<'a> {
    pub fn new(
        inputs: &'a Inputs,
        method: &'a str,
        clock: &Clock,
        connector: Option<Connector>,
    ) -> HttpSource<'a> {
        HttpSource { inputs, method, clock: clock.clone(), connector, queues: BTreeMap::new() }
    }
}

pub(super) fn encode(
    method: &str,
    path: Vec<u8>,
    format: Option<Format>,
    input: &Input,
    to: SocketAddr,
) -> Vec<u8> {
    let escape = |byte: u8| match byte.is_ascii_graphic() {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    let path: String = path.into_iter().map(escape).collect();
    let body = input.value.as_deref().filter(|_| method != "GET").unwrap_or_default();
    let content_type = match (format, body.trim_ascii_start()) {
        (Some(Format::Protobuf), _) => "application/x-protobuf",
        (Some(Format::Avro), _) => "application/octet-stream",
        (_, [b'{' | b'[', ..]) => "application/json",
        _ => "text/plain",
    };
    let mut request = format!("{method} {path} HTTP/1.1\r\n").into_bytes();
    for (name, value) in [
        ("Host", to.to_string()),
        ("Connection", "close".into()),
        ("Content-Type", content_type.into()),
        ("Content-Length", body.len().to_string()),
    ] {
        if !input.headers.iter().any(|header| header.name.eq_ignore_ascii_case(name)) {
            write_header(&mut request, name, value.as_bytes());
        }
    }
    for Header { name, value } in &input.headers {
        let value = value.as_deref().unwrap_or_default();
        write_header(&mut request, name, value);
    }
    [&request[..], b"\r\n", body].concat()
}

/// The final status of a response, and the part of its body that has arrived.
pub(super) struct Response {
    pub status: u16,
    pub headers: Vec<seedlog_proxy::Header>,
    pub body: Vec<u8>,
}

impl Response {
    pub fn describe(&self) -> String {
        let body = String::from_utf8_lossy(&self.body).replace(char::is_control, " ");
        let body = body.split_whitespace().collect::<Vec<&str>>().join(" ");
        let body = &body[..body.floor_char_boundary(300)];
        format!("got status {} {body}", self.status).trim_end().into()
    }

    /// Records the IDs that it returns for an input, and returns the result of that input.
    pub fn submission(
        &self,
        history: &mut History,
        input: Option<usize>,
        at: Instant,
        by: Instance,
    ) -> Submission {
        if is_invalid(self.status, &self.headers) {
            return Submission::Invalid { at, by, reason: self.describe() };
        } else if self.status >= 300 {
            return Submission::Failed(self.describe());
        }
        let mut fields = response_fields(&self.headers, &self.body);
        let status = Field::Value { text: self.status.to_string(), is_round_time: false };
        Arc::make_mut(&mut fields).insert("HTTP status".into(), status);
        history.observe(Observation::Response {
            at,
            route: own_route(),
            inputs: Vec::from_iter(input),
            fields,
        });
        Submission::Accepted { at, by: Some(by) }
    }
}

/// Why a request has no response.
#[derive(Debug, thiserror::Error)]
enum ResponseError {
    #[error("lost its connection before a response")]
    Closed,
    #[error("got a response that is not plain HTTP/1.1")]
    NotHttp,
}

fn read_head(from: &mut impl Read) -> Result<Response, ResponseError> {
    let mut bytes = Vec::new();
    let mut chunk = [0; 4_096];
    loop {
        match ResponseHead::parse(&bytes) {
            Ok(Some(ResponseHead { status: status @ 200.., headers, length, .. })) => {
                return Ok(Response { status, headers, body: bytes.split_off(length) });
            }
            Ok(Some(interim)) => {
                bytes.drain(..interim.length);
            }
            Ok(None) if bytes.len() < MAX_RESPONSE => {
                match from.read(&mut chunk).map_err(|error| error.kind()) {
                    Ok(length @ 1..) => bytes.extend(&chunk[..length]),
                    Err(ErrorKind::Interrupted) => {}
                    Ok(_) | Err(_) => return Err(ResponseError::Closed),
                }
            }
            _ => return Err(ResponseError::NotHttp),
        }
    }
}

/// Names the application's own route as the origin of the IDs that it returns.
fn own_route() -> Destination {
    Destination::Route(Operation {
        protocol: Protocol::Http,
        dependency: "--input-http".into(),
        access: Access::Write,
        verb: "the request".into(),
        object: "".into(),
    })
}

fn call(
    server: &Server,
    connector: Option<Connector>,
    request: &[u8],
    clock: &Clock,
    progress: &mpsc::Sender<Progress>,
) -> Outcome {
    let connecting = clock.hold();
    let stream = match connector {
        Some(connect) => connect(server),
        None => TcpStream::connect_timeout(&server.address, TIMEOUT).ok(),
    };
    let Some(stream) = stream.map(Arc::new) else {
        return Outcome::NotConnected;
    };
    let _ = progress.send(Progress::Connected(stream.clone()));
    drop(connecting);
    let mut stream = &*stream;
    // A server may respond and close before it has read the whole request.
    let _ = stream.write_all(request);
    let Response { status, headers, mut body } = match read_head(&mut stream) {
        Ok(response) => response,
        Err(reason) => return Outcome::Failed(reason.to_string()),
    };
    let received = clock.now();
    let _hold = clock.hold();
    let _ = stream.set_read_timeout(Some(BODY_TIMEOUT));
    let _ = stream.take(MAX_RESPONSE.try_into().unwrap_or(0)).read_to_end(&mut body);
    if find(&headers, "transfer-encoding").is_some() {
        body = without_chunks(&body);
    }
    Outcome::Responded { at: received, response: Response { status, headers, body } }
}

fn is_invalid(status: u16, headers: &[seedlog_proxy::Header]) -> bool {
    INVALID_STATUSES.contains(&status) && find(headers, "retry-after").is_none()
}

impl Source for HttpSource<'_> {
    fn send(&mut self, _: &mut dyn Cluster, inputs: Vec<Input>) {
        for input in inputs {
            self.queues.entry(input.partition.index).or_default().inputs.push_back(input);
        }
    }

    fn poll(
        &mut self,
        cluster: &dyn Cluster,
        history: &mut History,
        servers: &[Server],
    ) -> Result<(), ProcessError> {
        let now = cluster.now();
        for (index, queue) in self.queues.values_mut().enumerate() {
            if let Some(request) = &mut queue.request
                && let Some(outcome) = request.poll(now)
            {
                let to = request.to.clone();
                queue.request = None;
                let submission = match outcome {
                    Outcome::NotConnected => {
                        queue.retry_at = Some(now + RETRY_PAUSE);
                        continue;
                    }
                    Outcome::Responded { at, response } => {
                        let input = queue.inputs.front().and_then(|input| input.number);
                        if response.status < 300 {
                            history.observed.active = now;
                        }
                        response.submission(history, input, cluster.time_of(at), to)
                    }
                    Outcome::Failed(reason) => Submission::Failed(reason),
                };
                if let Some(number) = queue.inputs.pop_front().and_then(|input| input.number) {
                    history.observe(Observation::Submission { input: number, submission });
                }
            }
            queue.retry_at.take_if(|retry_at| now >= *retry_at);
            if queue.request.is_none()
                && queue.retry_at.is_none()
                && !servers.is_empty()
                && let Some(input) = queue.inputs.front()
            {
                let server = &servers[index % servers.len()];
                let bytes = encode(
                    self.method,
                    self.inputs.path_of(input),
                    self.inputs.value_format(),
                    input,
                    server.address,
                );
                queue.request =
                    Some(Request::start(server, self.connector.clone(), bytes, &self.clock, now));
            }
        }
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        let requests = self.queues.values().filter_map(|queue| queue.request.as_ref());
        let retries = self.queues.values().filter_map(|queue| queue.retry_at);
        requests.map(|request| request.deadline).chain(retries).min()
    }

    fn is_done(&self, _: &dyn Cluster, _: &History) -> bool {
        self.queues.values().all(|queue| queue.inputs.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::{is_invalid, read_head, without_chunks};

    #[test]
    fn chunks_are_joined_up_to_the_first_incomplete_one() {
        assert_eq!(without_chunks(b"2\r\nab\r\n1\r\nc\r\n0\r\n\r\n"), b"abc");
        assert_eq!(without_chunks(b"2\r\nab\r\nffffffff\r\nc"), b"ab");
    }

    #[test]
    fn only_a_whole_final_head_is_a_response() {
        let status = |text: &str| read_head(&mut text.as_bytes()).map(|it| it.status).ok();
        assert_eq!(status("HTTP/1.0 202 Accepted\r\nA: b\r\n\r\n{}"), Some(202));
        assert_eq!(status("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 503 \r\n\r\n"), Some(503));
        for text in ["", "HTTP/1.1 200 OK\r\nA:", "\0\0\u{6}\u{4}"] {
            assert_eq!(status(text), None, "{text:?}");
        }
    }

    #[test]
    fn a_response_that_invites_a_retry_is_not_final() {
        let retry = seedlog_proxy::Header { name: "Retry-After".into(), value: b"1"[..].into() };
        assert!(is_invalid(400, &[]) && !is_invalid(400, &[retry]));
        assert!(!is_invalid(429, &[]) && !is_invalid(503, &[]));
    }
}
