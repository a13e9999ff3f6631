//! Tests in which the test acts as the client, the server and the session of a proxy.

mod clock;
mod http;
mod postgres;
mod tcp;

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use proptest::prelude::*;
use seedlog_clock::Clock;

use crate::{
    Address, Decision, Interceptor, Proxy, Request, Response, ServerClock, Session, Upstream,
};

const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, PartialEq)]
enum Event {
    Request(Request),
    Response(Response),
    Problem(String),
    Panic,
}

struct Remote {
    events: Sender<Event>,
    decisions: Receiver<Decision>,
}

impl Session for Remote {
    fn request(&mut self, request: &Request) -> Decision {
        let _ = self.events.send(Event::Request(request.clone()));
        self.decisions.recv().unwrap_or(Decision::Close)
    }

    fn response(&mut self, response: &Response) -> bool {
        let _ = self.events.send(Event::Response(response.clone()));
        self.decisions.recv() == Ok(Decision::Forward)
    }

    fn problem(&mut self, text: &str) {
        let _ = self.events.send(Event::Problem(text.into()));
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let _ = self.events.send(Event::Panic);
        }
    }
}

/// Accepts only the first connection.
impl Interceptor for Mutex<Option<Remote>> {
    fn connect(&self) -> Option<Box<dyn Session>> {
        Some(Box::new(self.lock().unwrap().take()?))
    }
}

struct Wire(TcpStream);

impl Wire {
    fn new(stream: TcpStream) -> Self {
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.set_nodelay(true).unwrap();
        Self(stream)
    }

    fn send(&self, bytes: impl AsRef<[u8]>) {
        (&self.0).write_all(bytes.as_ref()).unwrap();
    }

    fn send_last(&self, bytes: impl AsRef<[u8]>) {
        let _ = (&self.0).write_all(bytes.as_ref());
        let _ = self.0.shutdown(Shutdown::Write);
    }

    fn take(&self, count: usize) -> Vec<u8> {
        let mut bytes = vec![0; count];
        (&self.0).read_exact(&mut bytes).unwrap();
        bytes
    }

    fn expect(&self, bytes: impl AsRef<[u8]>) {
        assert_eq!(self.take(bytes.as_ref().len()), bytes.as_ref());
    }

    fn rest(&self) -> String {
        let mut bytes = Vec::new();
        (&self.0).read_to_end(&mut bytes).unwrap();
        String::from_utf8_lossy(&bytes).into()
    }
}

struct Fixture {
    proxy: Proxy,
    client: Wire,
    listener: TcpListener,
    events: Receiver<Event>,
    decisions: Sender<Decision>,
}

impl Fixture {
    fn new(upstream: impl FnOnce(Address) -> Upstream) -> Self {
        Self::on_clock(upstream, &Clock::real())
    }

    fn on_clock(upstream: impl FnOnce(Address) -> Upstream, clock: &Clock) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let upstream = upstream(Address::Tcp(vec![listener.local_addr().unwrap()]));
        let (sender, events) = channel();
        let (decisions, receiver) = channel();
        let remote = Remote { events: sender, decisions: receiver };
        let interceptor = Arc::new(Mutex::new(Some(remote)));
        let proxy =
            Proxy::start(upstream.into_framing(), interceptor, clock, ServerClock::Own).unwrap();
        let client = Wire::new(TcpStream::connect(proxy.address()).unwrap());
        Self { proxy, client, listener, events, decisions }
    }

    fn accept(&self) -> Wire {
        Wire::new(self.listener.accept().unwrap().0)
    }

    fn event(&self) -> Event {
        self.events.recv_timeout(TIMEOUT).unwrap()
    }

    /// Returns the next request or response, and releases it.
    fn decide(&self, decision: Decision) -> Event {
        let event = self.event();
        self.decisions.send(decision).unwrap();
        event
    }

    fn pass(&self) -> Event {
        self.decide(Decision::Forward)
    }

    fn expect_problem(&self, part: &str) {
        let event = self.event();
        assert!(matches!(&event, Event::Problem(text) if text.contains(part)), "{event:?}");
    }

    /// Forwards everything until the session ends, and returns the requests and responses.
    fn finish(&self) -> Vec<Event> {
        let mut events = Vec::new();
        loop {
            let _ = self.decisions.send(Decision::Forward);
            match self.events.recv_timeout(TIMEOUT) {
                Err(RecvTimeoutError::Disconnected) => return events,
                Ok(Event::Problem(_)) => {}
                Ok(Event::Panic) => panic!("the proxy panicked"),
                event => events.push(event.unwrap()),
            }
        }
    }
}

/// Generates copies of valid input in which a few bytes are replaced.
fn corrupted(valid: Vec<u8>) -> impl Strategy<Value = Vec<u8>> {
    let byte = prop_oneof![any::<u8>(), prop::sample::select(valid.clone())];
    prop::collection::vec((0..valid.len(), byte), 0..4).prop_map(move |edits| {
        let mut bytes = valid.clone();
        edits.into_iter().for_each(|(index, byte)| bytes[index] = byte);
        bytes
    })
}
