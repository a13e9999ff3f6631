//! Probes the instances as a kubelet does.
//!
//! Failures count only after an instance of the same process has passed, so that a wrong path
//! restarts nothing. Restarts would hide a hang.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use seedlog::time::Instant;
use seedlog_proxy::http1::{ResponseHead, find};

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
/// The time between two looks at a request without a response.
const RESPONSE_PERIOD: Duration = Duration::from_millis(200);
const MAX_RESPONSE: u64 = 64 << 10;
/// A kubelet fails a probe at its tenth redirect.
const MAX_REQUESTS: u32 = 10;
const HOST: &str = "localhost";

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProbeFailure {
    #[error("no connection")]
    NoConnection,
    #[error("no response")]
    NoResponse,
    #[error("status {0}")]
    Status(u16),
    #[error("too many redirects")]
    Redirects,
    #[error("a redirect to HTTPS, or to another port with --no-isolation, which is not followed")]
    NotFollowed,
}

#[derive(Debug, PartialEq, Eq)]
struct Url {
    port: u16,
    /// It includes the query.
    path: String,
}

fn without_dot_segments(target: &str) -> String {
    let (path, query) = target.split_at(target.find('?').unwrap_or(target.len()));
    let mut segments = Vec::new();
    for segment in path.split('/').skip(1) {
        match segment {
            "." => {}
            ".." => _ = segments.pop(),
            _ => segments.push(segment),
        }
    }
    segments.extend((path.ends_with("/.") || path.ends_with("/..")).then_some(""));
    format!("/{}{query}", segments.join("/"))
}

impl Url {
    /// Resolves the `Location` of a redirect. Returns `None` if it names another host.
    fn join(&self, location: &str) -> Result<Option<Url>, ProbeFailure> {
        let location = location.split('#').next().unwrap_or(location).replace(' ', "%20");
        let own_path = self.path.split('?').next().unwrap_or_default();
        let mut port = self.port;
        let path = if let Some((scheme, rest)) = location.split_once("//")
            && (scheme.is_empty() || (scheme.ends_with(':') && !scheme.contains(['/', '?'])))
        {
            let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
            let (host, digits) = authority.split_once(':').unwrap_or((authority, "80"));
            if host != HOST {
                return Ok(None);
            }
            let is_http = scheme.is_empty() || scheme.eq_ignore_ascii_case("http:");
            port = digits.parse().ok().filter(|_| is_http).ok_or(ProbeFailure::NotFollowed)?;
            path.into()
        } else if location.starts_with('/') {
            location
        } else if location.is_empty() || location.starts_with('?') {
            format!("{own_path}{location}")
        } else {
            format!("{}{location}", own_path.trim_end_matches(|last| last != '/'))
        };
        Ok(Some(Url { port, path: without_dot_segments(&path) }))
    }

    /// Returns where a probe continues after a response, or `None` if it has succeeded.
    fn after(&self, response: &[u8]) -> Result<Option<Url>, ProbeFailure> {
        let head = ResponseHead::parse(response).ok().flatten().ok_or(ProbeFailure::NoResponse)?;
        let location = find(&head.headers, "location").filter(|bytes| !bytes.is_empty());
        match (head.status, location) {
            (301..=303 | 307 | 308, Some(bytes)) => self.join(&String::from_utf8_lossy(bytes)),
            (200..400, _) => Ok(None),
            (status, _) => Err(ProbeFailure::Status(status)),
        }
    }
}

/// Connects to a port of the probed instance.
type Connect<'a> = &'a dyn Fn(u16) -> Option<TcpStream>;

struct Request {
    url: Url,
    /// Its number in the probe, from 1.
    number: u32,
    stream: TcpStream,
    response: Vec<u8>,
    deadline: Instant,
}

impl Request {
    fn send(url: Url, connect: Connect<'_>, now: Instant) -> Option<Request> {
        let Url { port, path } = &url;
        let mut stream = connect(*port)?;
        let head =
            format!("GET {path} HTTP/1.1\r\nHost: {HOST}:{port}\r\nConnection: close\r\n\r\n");
        stream.write_all(head.as_bytes()).and_then(|()| stream.set_nonblocking(true)).ok()?;
        Some(Request { url, number: 1, stream, response: Vec::new(), deadline: now + PERIOD })
    }

    /// Returns whether the probe has succeeded yet. A response is complete once the server has
    /// closed the connection, or at the deadline.
    fn poll(
        &mut self,
        probe: &Liveness,
        connect: Connect<'_>,
        now: Instant,
    ) -> Result<bool, ProbeFailure> {
        let read = (&self.stream).take(MAX_RESPONSE).read_to_end(&mut self.response);
        let is_open = read.is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
        if is_open && now < self.deadline {
            return Ok(false);
        }
        let Some(url) = self.url.after(&self.response)? else { return Ok(true) };
        if self.number == MAX_REQUESTS {
            return Err(ProbeFailure::Redirects);
        } else if url.port != self.url.port && !probe.is_isolated {
            // That port may be one of the user's own servers.
            return Err(ProbeFailure::NotFollowed);
        }
        let next = Request::send(url, connect, now).ok_or(ProbeFailure::NoConnection)?;
        *self = Request { number: self.number + 1, ..next };
        Ok(false)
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
    /// The processes of which an instance has passed, also in a run without faults.
    pub passed: BTreeSet<String>,
    last_failure: Option<ProbeFailure>,
    /// The next poll is due then. Skipping further would make the probes minutes apart.
    pub deadline: Option<Instant>,
}

impl Prober {
    pub fn new(passed: BTreeSet<String>) -> Prober {
        Prober { passed, ..Prober::default() }
    }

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
            let connect = &|port| instances.connect(&instance, port);
            if target.request.is_none() && now >= target.next {
                target.next = now + if is_starting { START_PERIOD } else { PERIOD };
                let port = target.port.filter(|_| target.has_passed).or(probe.port);
                target.port = port.or_else(|| instances.http_port(&instance));
                let url = target.port.map(|port| Url { port, path: probe.path.clone() });
                target.request = url.and_then(|url| Request::send(url, connect, now));
            } else if target.request.is_none() {
                continue;
            }
            let result = match &mut target.request {
                Some(request) => request.poll(probe, connect, now),
                None => Err(ProbeFailure::NoConnection),
            };
            if result == Ok(false) {
                continue;
            }
            target.request = None;
            let Err(failure) = result else {
                target.has_passed = true;
                target.failures = 0;
                self.passed.insert(instance.process().into());
                continue;
            };
            self.last_failure = Some(failure);
            // A kubelet might have succeeded there, and a wrong restart would hide a hang.
            target.failures += u32::from(!is_starting && failure != ProbeFailure::NotFollowed);
            if target.failures >= FAILURE_THRESHOLD && self.passed.contains(instance.process()) {
                events.push(Event::ProbeFailed { instance, reason: failure.to_string() });
            }
        }
        let due = |target: &Target| {
            target.request.as_ref().map_or(target.next, |_| now + RESPONSE_PERIOD)
        };
        self.deadline = self.targets.values().map(due).min();
        events
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_location_is_relative_to_the_request() {
        let url = Url { port: 81, path: "/a/health?b=/c".into() };
        for [location, path] in [
            ["/health/#top", "/health/"],
            ["live", "/a/live"],
            ["../live?to=http://b/..", "/live?to=http://b/.."],
            ["?full", "/a/health?full"],
            ["http://localhost:81", "/"],
            ["//localhost:81/live", "/live"],
        ] {
            assert_eq!(url.join(location), Ok(Some(Url { port: 81, path: path.into() })));
        }
    }

    /// Probes a server that gives these responses, each from its status on.
    fn probe(responses: &[&str]) -> Result<bool, ProbeFailure> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (sender, accepted) = mpsc::channel();
        let connect = &|_| {
            let stream = TcpStream::connect(listener.local_addr().unwrap()).ok();
            sender.send(listener.accept().unwrap().0).unwrap();
            stream
        };
        let probe = Liveness { port: None, path: "/".into(), is_isolated: false };
        let url = Url { port: 81, path: "/".into() };
        let mut request = Request::send(url, connect, Instant::ZERO).unwrap();
        let mut result = Ok(false);
        for response in responses {
            let mut server = accepted.try_recv().unwrap();
            write!(server, "HTTP/1.1 {response}\r\n\r\n").unwrap();
            server.shutdown(std::net::Shutdown::Write).unwrap();
            request.stream.set_nonblocking(false).unwrap();
            result = request.poll(&probe, connect, Instant::ZERO);
        }
        result
    }

    #[test]
    fn only_local_redirects_are_followed() {
        let to = |location| format!("308 Moved\r\nLocation: {location}");
        assert_eq!(probe(&[&to("/a"), "503 Down"]), Err(ProbeFailure::Status(503)));
        assert_eq!(probe(&[&to("/a"), &to("b"), "200 OK"]), Ok(true));
        assert_eq!(probe(&[to("/").as_str(); 10]), Err(ProbeFailure::Redirects));
        assert_eq!(probe(&[&to("https://login.test/")]), Ok(true));
        assert_eq!(probe(&["302 Found"]), Ok(true));
        for location in ["https://localhost:81/", "http://localhost:82/"] {
            assert_eq!(probe(&[&to(location)]), Err(ProbeFailure::NotFollowed));
        }
    }
}
