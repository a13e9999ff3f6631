//! Probes the instances as a kubelet does.
//!
//! Failures count only after an instance of the same process has passed, so that a wrong path
//! restarts nothing. Restarts would hide a hang.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use seedlog::time::Instant;
use seedlog_proxy::http1::ResponseHead;

use super::instances::Instances;
use crate::instance::Instance;
use crate::spec::Liveness;
use crate::trial::machine::Event;

/// Kubernetes' defaults. A probe has until the next one for its response.
const PERIOD: Duration = Duration::from_secs(10);
const FAILURE_THRESHOLD: u32 = 3;
/// The period until the first success, and the time that an instance has for that.
const START_PERIOD: Duration = Duration::from_millis(500);
const START_TIME: Duration = Duration::from_mins(2);
const MAX_RESPONSE: u64 = 64 << 10;

#[derive(Clone, Copy, Debug, thiserror::Error)]
pub enum ProbeFailure {
    #[error("no connection")]
    NoConnection,
    #[error("no response")]
    NoResponse,
    #[error("status {0}")]
    Status(u16),
}

struct Request {
    stream: TcpStream,
    response: Vec<u8>,
    deadline: Instant,
}

impl Request {
    fn send(mut stream: TcpStream, path: &str, now: Instant) -> Option<Request> {
        let head = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
        stream.write_all(head.as_bytes()).and_then(|()| stream.set_nonblocking(true)).ok()?;
        Some(Request { stream, response: Vec::new(), deadline: now + PERIOD })
    }

    /// Returns the result once the server has closed the connection, or at the deadline.
    fn poll(&mut self, now: Instant) -> Option<Result<(), ProbeFailure>> {
        let read = (&self.stream).take(MAX_RESPONSE).read_to_end(&mut self.response);
        let is_open = read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
        if is_open && now < self.deadline {
            return None;
        }
        Some(match ResponseHead::parse(&self.response) {
            Ok(Some(head)) if (200..400).contains(&head.status) => Ok(()),
            Ok(Some(head)) => Err(ProbeFailure::Status(head.status)),
            Ok(None) | Err(_) => Err(ProbeFailure::NoResponse),
        })
    }
}

#[derive(Default)]
struct Target {
    started: Instant,
    next: Instant,
    port: Option<u16>,
    request: Option<Request>,
    has_passed: bool,
    failures: u32,
}

#[derive(Default)]
pub struct Prober {
    targets: BTreeMap<Instance, Target>,
    /// The processes of which an instance has passed.
    passed: BTreeSet<String>,
    last_failure: Option<ProbeFailure>,
}

impl Prober {
    /// Returns the last failure if no probe has succeeded.
    pub fn only_failure(&self) -> Option<ProbeFailure> {
        self.last_failure.filter(|_| self.passed.is_empty())
    }

    /// `running` has the instances that are neither paused nor shutting down.
    pub fn poll(
        &mut self,
        probe: &Liveness,
        running: Vec<Instance>,
        instances: &Instances<'_>,
        now: Instant,
    ) -> Vec<Event> {
        self.targets.retain(|instance, _| running.contains(instance));
        let mut events = Vec::new();
        for instance in running {
            let new = || Target { started: now, port: probe.port, ..Target::default() };
            let target = self.targets.entry(instance.clone()).or_insert_with(new);
            let is_starting = !target.has_passed && now < target.started + START_TIME;
            if target.request.is_none() && now >= target.next {
                target.next = now + if is_starting { START_PERIOD } else { PERIOD };
                let port = target.port.filter(|_| target.has_passed).or(probe.port);
                target.port = port.or_else(|| instances.http_port(&instance));
                let stream = target.port.and_then(|port| instances.connect(&instance, port));
                target.request = stream.and_then(|stream| Request::send(stream, &probe.path, now));
            } else if target.request.is_none() {
                continue;
            }
            let result = match &mut target.request {
                Some(request) => request.poll(now),
                None => Some(Err(ProbeFailure::NoConnection)),
            };
            let Some(result) = result else { continue };
            target.request = None;
            let Err(failure) = result else {
                target.has_passed = true;
                target.failures = 0;
                self.passed.insert(instance.process().into());
                continue;
            };
            self.last_failure = Some(failure);
            target.failures += u32::from(!is_starting);
            if target.failures >= FAILURE_THRESHOLD && self.passed.contains(instance.process()) {
                events.push(Event::ProbeFailed { instance, reason: failure.to_string() });
            }
        }
        events
    }
}
