//! External stores, which a processor uses through
//! [`Context::call`](seedlog::client::app::Context::call).

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex};

use seedlog::client::app::store::{Store as Machine, StoreSetup};
use seedlog::ids::{ConnId, CorrelationId, Endpoint};
use seedlog::machine::{Effect, Effects, Input, Machine as _};
use seedlog::message::store::{StoreRequest, StoreResponse};
use seedlog::message::{Request, Response};
use tokio::sync::mpsc;

use crate::log::warn;
use crate::mailbox::{Clock, Mailbox, NodeMessage};

/// The future response to a request. After an error, the request may or may not have been applied.
pub type StoreFuture<'a> = Pin<Box<dyn Future<Output = Result<StoreResponse, String>> + Send + 'a>>;

/// A store of numbers with atomic conditional updates.
///
/// An implementation must behave like the simulator's store. Requests are atomic and serializable.
/// A request ID ([`Apply::once`](seedlog::message::store::Apply::once)) is stored atomically with
/// the request's effect. A request that gets no response is retried.
pub trait Store: Send + Sync + 'static {
    fn ask(&self, request: StoreRequest) -> StoreFuture<'_>;
}

/// The simulator's store, in memory, for tests and experiments. It is private to this process and
/// is lost on exit.
#[derive(Debug)]
pub struct Memory(Mutex<Machine>, Clock);

impl Default for Memory {
    fn default() -> Self {
        Memory(Mutex::new(Machine::start(&Arc::new(StoreSetup::default()))), Clock::start())
    }
}

impl Store for Memory {
    fn ask(&self, request: StoreRequest) -> StoreFuture<'_> {
        let from = ConnId::inbound(0);
        let correlation = CorrelationId(0);
        let request = Arc::new(Request::Store(request));
        let mut out = Effects::new();
        let input = Input::Request { from, correlation, request };
        self.0.lock().expect("the lock should not be poisoned").step(self.1.now(), input, &mut out);
        let response = out.drain().find_map(|effect| {
            let Effect::Respond { response, .. } = effect else { return None };
            let Response::Store(response) = &*response else { return None };
            Some(response.clone())
        });
        Box::pin(async { response.ok_or_else(|| "the store did not respond".to_owned()) })
    }
}

/// Returns the placeholder address to which an application connects to reach its store.
pub fn endpoint() -> Endpoint {
    Endpoint { host: "store".into(), port: 0 }
}

/// Forwards requests to the store. Closes the connection when one fails.
pub async fn forward(
    store: Arc<dyn Store>,
    conn: ConnId,
    mut requests: mpsc::UnboundedReceiver<(CorrelationId, Arc<Request>)>,
    mailbox: Mailbox,
) {
    let _ = mailbox.send(NodeMessage::Input(Input::Opened { conn }));
    let mut in_flight = tokio::task::JoinSet::new();
    loop {
        tokio::select! {
            request = requests.recv() => {
                let Some((correlation, request)) = request else { return };
                let Request::Store(request) = &*request else { break };
                let store = Arc::clone(&store);
                let request = request.clone();
                in_flight.spawn(async move { (correlation, store.ask(request).await) });
            }
            Some(completed) = in_flight.join_next() => match completed {
                Ok((correlation, Ok(response))) => {
                    let response = Arc::new(Response::Store(response));
                    let input = Input::Response { conn, correlation, response };
                    let _ = mailbox.send(NodeMessage::Input(input));
                }
                Ok((_, Err(reason))) => {
                    warn(format_args!("store request failed: {reason}"));
                    break;
                }
                Err(_) => break,
            },
        }
    }
    let _ = mailbox.send(NodeMessage::Input(Input::Closed { conn }));
}
