//! The proxy for unknown protocols.

mod exchange;
pub mod resp;
mod server;

use std::net::Shutdown;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{io, thread};

use self::server::Server;
use crate::intercept::{Decision, Request, Response, Session};
use crate::socket::{Address, Link, MAX_MESSAGE, TLS_HANDSHAKE, lock};

/// Clients may write a request of at least this size in several parts.
const LARGE: usize = 4096;
/// How long to wait for the next part.
const PART_TIMEOUT_MS: u16 = 2;
/// A protocol may negotiate TLS in its first requests, as MySQL does with SSLRequest.
const NEGOTIATION_REQUESTS: usize = 4;
const USES_TLS: &str = "the client uses TLS, which hides its requests from the test; turn TLS off \
    in the client, as with sslMode=DISABLED for MySQL Connector/J, tls=false for MongoDB, or \
    redis:// instead of rediss://";

pub fn serve(
    link: &Link,
    session: &mut dyn Session,
    address: &Address,
    client_starts: &AtomicBool,
) -> io::Result<()> {
    let server = Server::connect(link, address, client_starts)
        .inspect_err(|error| session.problem(&format!("cannot connect to the server: {error}")))?;
    let session = Mutex::new(session);
    let awaits_response = AtomicBool::new(false);
    let relay_responses = || {
        while let Some(bytes) = server.read() {
            link.note_traffic();
            let deliver = !awaits_response.swap(false, Ordering::SeqCst)
                || lock(&session).response(&Response::Tcp(bytes.clone()));
            if !deliver || link.client.write(&bytes).is_err() {
                link.disconnect();
                // The lock waits for the decision about a request, which may need the server.
                let _session = lock(&session);
                if !awaits_response.load(Ordering::SeqCst) {
                    return link.close();
                }
            }
        }
        link.client.shutdown(Shutdown::Write);
    };
    thread::scope(|scope| {
        thread::Builder::new().spawn_scoped(scope, relay_responses)?;
        for (index, bytes) in std::iter::from_fn(|| read_request(link)).enumerate() {
            link.note_traffic();
            server.stop_awaiting_greeting();
            let mut session = lock(&session);
            if index < NEGOTIATION_REQUESTS && has_client_hello(&bytes) {
                session.started_tls();
                session.problem(USES_TLS);
            }
            if link.is_disconnected()
                || session.request(&Request::Tcp(bytes.clone())) != Decision::Forward
            {
                link.disconnect();
                break;
            }
            awaits_response.store(true, Ordering::SeqCst);
            drop(session);
            if server.write(&bytes).is_err() {
                break;
            }
        }
        let finished = link.is_disconnected() && !awaits_response.load(Ordering::SeqCst);
        server.socket.shutdown(if finished { Shutdown::Both } else { Shutdown::Write });
        Ok(())
    })
}

fn read_request(link: &Link) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    while link.client.read(&mut bytes) > 0 && (LARGE..MAX_MESSAGE).contains(&bytes.len()) {
        let _hold = link.clock.hold();
        if !link.client.readable_within(PART_TIMEOUT_MS) {
            break;
        }
    }
    (!bytes.is_empty()).then_some(bytes)
}

/// Returns whether a TLS handshake starts, possibly after a short message that announces it.
fn has_client_hello(bytes: &[u8]) -> bool {
    let mut starts = bytes.array_windows().take(64);
    starts.any(|start| matches!(start, [TLS_HANDSHAKE, 3, 0..=4, _, _, 1, 0, _, _, 3, 0..=4]))
}
