//! The connection to a TCP server. It holds the clock while that server owes any bytes.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use seedlog_clock::Hold;

use super::exchange::Exchange;
use crate::socket::{Address, Link, Socket, lock};

/// The time between two checks of whether the server is still awaited.
const CHECK_INTERVAL_MS: u16 = 50;

struct State {
    exchange: Exchange,
    /// It is false while a fault or the client delays an earlier response.
    is_reading: bool,
    hold: Option<Hold>,
}

pub struct Server<'a> {
    pub socket: Arc<Socket>,
    link: &'a Link,
    /// Whether the client has sent the first bytes of any connection to this server.
    client_starts: &'a AtomicBool,
    state: Mutex<State>,
}

impl<'a> Server<'a> {
    pub fn connect(
        link: &'a Link,
        address: &Address,
        client_starts: &'a AtomicBool,
    ) -> io::Result<Self> {
        let socket = link.connect(address)?;
        let exchange = Exchange::new(!client_starts.load(Ordering::SeqCst), Instant::now());
        let state = Mutex::new(State { exchange, is_reading: false, hold: None });
        Ok(Self { socket, link, client_starts, state })
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        if self.link.has_outside_server {
            let mut state = lock(&self.state);
            change(&mut state);
            let is_waiting = state.is_reading && state.exchange.awaits_server(Instant::now());
            state.hold = is_waiting.then(|| self.link.clock.hold());
        }
    }

    /// Notes that the client has sent a request, which a fault may keep from the server.
    pub fn stop_awaiting_greeting(&self) {
        self.update(|state| {
            if !state.exchange.has_started {
                self.client_starts.store(true, Ordering::SeqCst);
                state.exchange = Exchange::new(false, Instant::now());
            }
        });
    }

    pub fn write(&self, bytes: &[u8]) -> io::Result<()> {
        self.update(|state| state.exchange.add_request(bytes, Instant::now()));
        self.socket.write(bytes)
    }

    /// Returns the next bytes, or `None` if the connection has ended.
    pub fn read(&self) -> Option<Vec<u8>> {
        self.update(|state| state.is_reading = true);
        while self.link.has_outside_server && !self.socket.readable_within(CHECK_INTERVAL_MS) {
            self.update(|_| {});
        }
        let mut bytes = Vec::new();
        self.socket.read(&mut bytes);
        self.update(|state| {
            state.is_reading = false;
            state.exchange.add_response(&bytes, Instant::now());
        });
        (!bytes.is_empty()).then_some(bytes)
    }
}
