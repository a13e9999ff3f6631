//! Connects the user's debugger to an instance in a trial.
//!
//! A trial has its own network, so the test listens on the machine's loopback interface, and the
//! trial asks it for the bytes. The `protocol` of those tells whether time may pass.

mod protocol;

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use seedlog_clock::lock;
use seedlog_judge::trial::Runtime;
use serde::{Deserialize, Serialize};

use self::protocol::{Sender, Session};

/// The longest real time that a stopped trial waits for the debugger before it asks again.
const MAX_WAIT: Duration = Duration::from_millis(20);
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// Without a standard input, the trial continues when a debugger has sent nothing for this long.
const SETUP_TIME: Duration = Duration::from_secs(3);
/// A command may need a timeout to expire. The clock then advances in steps, each a part of the
/// time so far, and for less than the shortest session of a consumer.
const MIN_STEP: Duration = Duration::from_micros(50);
const STEP_DIVISOR: u32 = 8;
const MAX_COMMAND_TIME: Duration = Duration::from_secs(2);
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// Bytes of one connection. Without any, it has closed.
#[derive(Deserialize, Serialize)]
pub struct Packet {
    pub connection: usize,
    pub bytes: Vec<u8>,
}

/// What the clock of the trial does.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
pub enum Pace {
    Runs,
    Stands,
    /// It stands, but the application cannot respond to the debugger unless this much passes.
    Steps(Duration),
}

#[derive(Deserialize, Serialize)]
pub struct Response {
    pub packets: Vec<Packet>,
    pub pace: Pace,
}

/// The open connections of one side.
#[derive(Default)]
pub struct Streams(pub BTreeMap<usize, TcpStream>);

impl Streams {
    /// Returns what has arrived, without waiting.
    pub fn receive(&mut self) -> Vec<Packet> {
        let mut packets = Vec::new();
        self.0.retain(|&connection, stream| {
            let mut bytes = Vec::new();
            let result = stream.set_nonblocking(true).and_then(|()| stream.read_to_end(&mut bytes));
            let is_open = result.is_err_and(|error| error.kind() == ErrorKind::WouldBlock);
            packets.extend((!bytes.is_empty()).then_some(Packet { connection, bytes }));
            packets.extend((!is_open).then(|| Packet { connection, bytes: Vec::new() }));
            is_open
        });
        packets
    }

    /// The next `receive` reports a connection that has failed.
    pub fn send(&mut self, Packet { connection, bytes }: &Packet) {
        if bytes.is_empty() {
            self.0.remove(connection);
        } else if let Some(stream) = self.0.get_mut(connection) {
            let _ = stream.set_nonblocking(false).and_then(|()| stream.write_all(bytes));
        }
    }
}

/// What the user has done at the terminal.
#[derive(Default)]
struct Keyboard {
    has_pressed_enter: AtomicBool,
    is_closed: AtomicBool,
}

/// One debugged trial.
struct Relay {
    runtime: Runtime,
    listener: TcpListener,
    streams: Streams,
    sessions: BTreeMap<usize, Session>,
    connections: usize,
    /// What to print when the trial has stopped.
    instructions: Vec<String>,
    keyboard: Option<Arc<Keyboard>>,
    has_continued: bool,
    last_command: Option<Instant>,
    /// The simulated time that has passed for that command.
    stepped: Duration,
}

fn read_keyboard() -> Arc<Keyboard> {
    let keyboard = Arc::<Keyboard>::default();
    let shared = keyboard.clone();
    std::thread::spawn(move || match io::stdin().read_line(&mut String::new()) {
        Ok(0) | Err(_) => shared.is_closed.store(true, Ordering::Relaxed),
        Ok(_) => shared.has_pressed_enter.store(true, Ordering::Relaxed),
    });
    keyboard
}

impl Relay {
    fn observe(&mut self, sender: Sender, packets: &[Packet]) {
        for Packet { connection, bytes } in packets {
            if bytes.is_empty() {
                self.sessions.remove(connection);
            } else if let Some(session) = self.sessions.get_mut(connection) {
                session.observe(sender, bytes);
            }
        }
    }

    fn receive(&mut self) -> Vec<Packet> {
        while let Ok((stream, _)) = self.listener.accept() {
            let _ = stream.set_nodelay(true);
            let _ = stream.set_write_timeout(Some(WRITE_TIMEOUT));
            self.connections += 1;
            self.streams.0.insert(self.connections, stream);
            self.sessions.insert(self.connections, Session::new(self.runtime));
        }
        let mut packets = Vec::new();
        for packet @ Packet { connection, .. } in self.streams.receive() {
            let closed = self.sessions.get(&connection).filter(|_| packet.bytes.is_empty());
            let request = closed.and_then(Session::disconnect_request);
            packets.extend(request.map(|bytes| Packet { connection, bytes }));
            self.observe(Sender::Debugger, std::slice::from_ref(&packet));
            packets.push(packet);
        }
        if !packets.is_empty() {
            self.last_command = Some(Instant::now());
            self.stepped = Duration::ZERO;
        }
        packets
    }

    fn is_stopped(&mut self) -> bool {
        let keyboard = self.keyboard.get_or_insert_with(read_keyboard);
        let is_set_up = self.last_command.is_some_and(|at| at.elapsed() >= SETUP_TIME);
        self.has_continued |= keyboard.has_pressed_enter.load(Ordering::Relaxed)
            || (keyboard.is_closed.load(Ordering::Relaxed) && is_set_up);
        !self.has_continued || self.sessions.values().any(Session::is_suspended)
    }

    fn exchange(&mut self, sent: &[Packet]) -> Response {
        sent.iter().for_each(|packet| self.streams.send(packet));
        self.observe(Sender::Application, sent);
        let started = Instant::now();
        loop {
            let packets = self.receive();
            if !self.is_stopped() {
                return Response { packets, pace: Pace::Runs };
            } else if !packets.is_empty() {
                return Response { packets, pace: Pace::Stands };
            } else if self.sessions.values().any(Session::awaits_response)
                && self.stepped < MAX_COMMAND_TIME
            {
                let step = (self.stepped / STEP_DIVISOR).max(MIN_STEP);
                self.stepped += step;
                return Response { packets, pace: Pace::Steps(step) };
            } else if started.elapsed() >= MAX_WAIT {
                return Response { packets, pace: Pace::Stands };
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

/// The side of the test, for `--debug`.
#[derive(Default)]
pub struct Debugger {
    relay: Mutex<Option<Relay>>,
    messages: Mutex<Vec<String>>,
}

impl Debugger {
    /// Listens on a port, or on any if that is in use. The `instructions` for the port are printed
    /// when the trial has stopped.
    pub fn listen(
        &self,
        runtime: Runtime,
        usual_port: u16,
        instructions: &dyn Fn(u16) -> Vec<String>,
    ) -> io::Result<()> {
        let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
        let listener = bind(usual_port).or_else(|_| bind(0))?;
        listener.set_nonblocking(true)?;
        *lock(&self.relay) = Some(Relay {
            runtime,
            instructions: instructions(listener.local_addr()?.port()),
            listener,
            streams: Streams::default(),
            sessions: BTreeMap::new(),
            connections: 0,
            keyboard: None,
            has_continued: false,
            last_command: None,
            stepped: Duration::ZERO,
        });
        Ok(())
    }

    /// Passes on what the application has sent. While it is stopped, this waits for a moment.
    pub fn exchange(&self, sent: &[Packet]) -> Option<Response> {
        let mut relay = lock(&self.relay);
        let relay = relay.as_mut()?;
        lock(&self.messages).append(&mut relay.instructions);
        let had_continued = relay.has_continued;
        let response = relay.exchange(sent);
        if relay.has_continued && !had_continued {
            lock(&self.messages).push("the trial continues".into());
        }
        Some(response)
    }

    /// Returns the lines that the user has not seen yet.
    pub fn take_messages(&self) -> Vec<String> {
        std::mem::take(&mut lock(&self.messages))
    }

    /// Closes the port and the connections. Returns whether the trial had stopped for them.
    pub fn close(&self) -> bool {
        lock(&self.relay).take().is_some_and(|relay| relay.instructions.is_empty())
    }
}
