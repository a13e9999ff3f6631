//! Copies bytes, half-closes and resets between a client and its server.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use libc::{POLLERR, POLLIN, POLLOUT, pollfd};

use super::context::Context;
use super::sys;
use crate::{Destination, Progress, Route};

const BUFFER_SIZE: usize = 64 * 1024;

/// The connection to the client or to the server.
struct Side {
    stream: TcpStream,
    buffer: Vec<u8>,
    /// The bytes of the buffer from `sent` to `received` have yet to go to the other side.
    sent: usize,
    received: usize,
    has_ended: bool,
    is_shut_down: bool,
    error: Option<ErrorKind>,
}

impl Side {
    fn new(stream: TcpStream) -> io::Result<Side> {
        stream.set_nonblocking(true)?;
        stream.set_nodelay(true)?;
        Ok(Side {
            stream,
            buffer: vec![0; BUFFER_SIZE],
            sent: 0,
            received: 0,
            has_ended: false,
            is_shut_down: false,
            error: None,
        })
    }

    fn pending(&self) -> &[u8] {
        &self.buffer[self.sent..self.received]
    }

    const fn can_receive(&self) -> bool {
        !self.has_ended && self.received < BUFFER_SIZE
    }

    fn note(&mut self, error: &io::Error) {
        if !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) {
            self.error.get_or_insert(error.kind());
        }
    }

    fn receive(&mut self) {
        if self.can_receive() {
            match self.stream.read(&mut self.buffer[self.received..]) {
                Ok(0) => self.has_ended = true,
                Ok(length) => self.received += length,
                Err(error) => self.note(&error),
            }
        }
    }

    /// Returns whether any bytes were passed on.
    fn pass_to(&mut self, other: &mut Side) -> bool {
        self.receive();
        if self.pending().is_empty() {
            // A read also returns nothing after a reset. The error is EPIPE if a FIN came first.
            let has_fin =
                self.has_ended && matches!(self.error, None | Some(ErrorKind::BrokenPipe));
            if has_fin && !other.is_shut_down {
                let _ = other.stream.shutdown(Shutdown::Write);
                other.is_shut_down = true;
            }
            return false;
        }
        let written = other.stream.write(self.pending()).inspect_err(|error| other.note(error));
        let Ok(length) = written else { return false };
        self.sent += length;
        if self.pending().is_empty() {
            self.sent = 0;
            self.received = 0;
        }
        true
    }

    fn interest(&self, other: &Side) -> pollfd {
        let read = if self.can_receive() { POLLIN } else { 0 };
        let needs_shutdown = other.has_ended && !self.is_shut_down;
        let write = if needs_shutdown || !other.pending().is_empty() { POLLOUT } else { 0 };
        if read | write == 0 && self.is_shut_down {
            // It may report POLLHUP all the time.
            return sys::NO_INTEREST;
        }
        sys::interest(&self.stream, read | write)
    }

    fn handle(&mut self, events: i16, other: &mut Side) {
        if events & POLLERR != 0
            && let Ok(Some(error)) = self.stream.take_error()
        {
            self.note(&error);
        }
        self.pass_to(other);
    }

    /// Passes on a reset, after the bytes that came before it. Returns whether there was one.
    fn pass_reset(&mut self, other: &mut Side) -> bool {
        if self.error.is_some() {
            while self.pass_to(other) {}
            sys::reset(&other.stream);
        }
        self.error.is_some()
    }
}

fn forward(context: &Context, mut client: Side, server: TcpStream) -> io::Result<()> {
    let mut server = Side::new(server)?;
    loop {
        let is_reset = client.pass_reset(&mut server) || server.pass_reset(&mut client);
        if is_reset || (client.is_shut_down && server.is_shut_down) {
            return Ok(());
        }
        let interests = [client.interest(&server), server.interest(&client)];
        let Some(events) = context.wait(interests, None)? else { return Ok(()) };
        client.handle(events[0], &mut server);
        server.handle(events[1], &mut client);
    }
}

fn await_bytes(
    context: &Context,
    client: &mut Side,
    timeout: Option<Duration>,
) -> io::Result<Progress> {
    let _hold = timeout.map(|_| context.clock.hold());
    match context.wait([sys::interest(&client.stream, POLLIN)], timeout)? {
        None => return Ok(Progress::Ended),
        Some([0]) => return Ok(Progress::TimedOut),
        Some(_) => client.receive(),
    }
    let is_open = client.can_receive() && client.error.is_none();
    Ok(if is_open { Progress::Received } else { Progress::Ended })
}

/// Serves an accepted connection until it ends.
pub fn serve(
    context: &Context,
    destination: &Destination,
    client: TcpStream,
    mut route: Route,
) -> io::Result<()> {
    let mut client = Side::new(client)?;
    let mut progress = Progress::Received;
    loop {
        match route {
            Route::Forward(server) => return forward(context, client, server),
            Route::ForwardOutsideClock(server) => {
                let _hold = context.clock.hold();
                return forward(context, client, server);
            }
            Route::Inspect { timeout } if progress != Progress::Ended => {
                progress = await_bytes(context, &mut client, timeout)?;
                let _hold = context.clock.hold();
                route = context.router.inspect(destination, client.pending(), progress);
            }
            Route::Inspect { .. } | Route::Accept(_) | Route::Refuse => {
                sys::reset(&client.stream);
                return Ok(());
            }
        }
    }
}
