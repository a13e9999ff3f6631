//! External stores, which a processor asks by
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
use crate::mailbox::{Clock, Mail, Mailbox};

/// The answer to one request. An error says that nobody knows whether the store has done it.
pub type Answer<'a> = Pin<Box<dyn Future<Output = Result<StoreResponse, String>> + Send + 'a>>;

/// Numbers that are checked and changed in one step.
///
/// What the simulator's store does is the contract: each request is done whole or not at all, in
/// some order, and an id that a request names
/// ([`Apply::once`](seedlog::message::store::Apply::once)) is remembered with its effect. A request
/// without an answer is sent again.
pub trait Store: Send + Sync + 'static {
    fn ask(&self, request: StoreRequest) -> Answer<'_>;
}

/// The store of the simulator, in this process's memory. Only this process sees it, and it is gone
/// with it: for tests, and for trying things out.
#[derive(Debug)]
pub struct Memory(Mutex<Machine>, Clock);

impl Default for Memory {
    fn default() -> Self {
        Memory(Mutex::new(Machine::start(&Arc::new(StoreSetup::default()))), Clock::start())
    }
}

impl Store for Memory {
    fn ask(&self, request: StoreRequest) -> Answer<'_> {
        let (from, correlation) = (ConnId::inbound(0), CorrelationId(0));
        let request = Arc::new(Request::Store(request));
        let mut out = Effects::new();
        let input = Input::Request { from, correlation, request };
        self.0.lock().expect("no panic while held").step(self.1.now(), input, &mut out);
        let answer = out.drain().find_map(|effect| {
            let Effect::Respond { response, .. } = effect else { return None };
            let Response::Store(response) = &*response else { return None };
            Some(response.clone())
        });
        Box::pin(async { answer.ok_or_else(|| "the store does not answer".to_owned()) })
    }
}

/// Where an application's machine finds its store: no other connection goes there.
pub fn endpoint() -> Endpoint {
    Endpoint { host: "store".into(), port: 0 }
}

/// Carries requests to the store until one of them has no answer.
pub async fn carry(
    store: Arc<dyn Store>,
    conn: ConnId,
    mut requests: mpsc::UnboundedReceiver<(CorrelationId, Arc<Request>)>,
    mail: Mailbox,
) {
    let _ = mail.send(Mail::Input(Input::Opened { conn }));
    let mut asked = tokio::task::JoinSet::new();
    loop {
        tokio::select! {
            request = requests.recv() => {
                let Some((correlation, request)) = request else { return };
                let Request::Store(request) = &*request else { break };
                let (store, request) = (Arc::clone(&store), request.clone());
                asked.spawn(async move { (correlation, store.ask(request).await) });
            }
            Some(answered) = asked.join_next() => match answered {
                Ok((correlation, Ok(response))) => {
                    let response = Arc::new(Response::Store(response));
                    let input = Input::Response { conn, correlation, response };
                    let _ = mail.send(Mail::Input(input));
                }
                Ok((_, Err(why))) => {
                    warn(format_args!("the store: {why}"));
                    break;
                }
                Err(_) => break,
            },
        }
    }
    let _ = mail.send(Mail::Input(Input::Closed { conn }));
}
