//! Serves the schema registry of a cluster on loopback.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::request::Parts;
use seedlog_schemas::{Registry, Response};
use serde_json::Value;
use tokio::sync::{oneshot, watch};

use super::http::{Failure, check_sender, read_body, response};

const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";
/// A client may retry without a backoff. After this many errors in one outage, each further one is
/// delayed, so that the rest of a long outage takes little work.
const PROMPT_ERRORS: u64 = 1_000;
const ERROR_DELAY: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Default)]
enum Outage {
    #[default]
    None,
    Until(Instant),
    /// Every request after this many fails.
    After(u64),
}

/// The requests that a registry has received.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RegistryTraffic {
    pub requests: u64,
    /// Those that failed because of an outage.
    pub failed: u64,
    /// The path of the last request for something that the registry does not have.
    pub not_found: Option<String>,
}

#[derive(Default)]
struct State {
    registry: Registry,
    outage: Outage,
    /// The requests that fail get no response until this is dropped.
    silence: Option<watch::Sender<()>>,
    traffic: RegistryTraffic,
    /// Its names besides those of the loopback address.
    hosts: BTreeSet<String>,
}

impl State {
    const fn delays_errors(&self) -> bool {
        match self.outage {
            Outage::None | Outage::Until(_) => false,
            Outage::After(requests) => {
                self.traffic.requests.saturating_sub(requests) > PROMPT_ERRORS
            }
        }
    }
}

/// A running registry. It stops when its last clone is dropped.
#[derive(Clone)]
pub struct RegistryServer {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
    _stop: Arc<oneshot::Sender<()>>,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn handle(state: &Mutex<State>, request: Request) -> Result<Response, Failure> {
    let (head, body) = request.into_parts();
    if !lock(state).hosts.iter().any(|host| check_sender(&head.headers, Some(host)).is_ok()) {
        check_sender(&head.headers, None)?;
    }
    let body = read_body(body).await?;
    let result = respond(&mut lock(state), &head, &body);
    let silence = lock(state).silence.as_ref().map(watch::Sender::subscribe);
    if let Some(mut silence) = silence.filter(|_| result.is_err()) {
        let _ = silence.changed().await;
    } else if lock(state).delays_errors() {
        tokio::time::sleep(ERROR_DELAY).await;
    }
    result
}

fn respond(state: &mut State, head: &Parts, body: &[u8]) -> Result<Response, Failure> {
    let State { registry, outage, traffic, .. } = state;
    traffic.requests += 1;
    let is_down = match *outage {
        Outage::None => false,
        Outage::Until(end) => Instant::now() < end,
        Outage::After(requests) => traffic.requests > requests,
    };
    if is_down {
        traffic.failed += 1;
        return Err((StatusCode::SERVICE_UNAVAILABLE, "Service Unavailable".into()));
    }
    let path = head.uri.path_and_query().map_or("/", |it| it.as_str());
    let response = registry.handle(head.method.as_str(), path, body);
    if response.status == StatusCode::NOT_FOUND {
        traffic.not_found = Some(head.uri.path().into());
    }
    Ok(response)
}

impl RegistryServer {
    /// Listens on `port`, or on any port if that is 0 or in use. Needs a tokio runtime.
    ///
    /// # Errors
    /// Returns a one-line message if no port is free.
    pub fn start(registry: Registry, port: u16) -> Result<RegistryServer, String> {
        let failed = |error| format!("the schema registry cannot listen: {error}");
        let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
        let listener = bind(port).or_else(|_| bind(0)).map_err(failed)?;
        listener.set_nonblocking(true).map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let listener = tokio::net::TcpListener::from_std(listener).map_err(failed)?;
        let state = Arc::new(Mutex::new(State { registry, ..State::default() }));
        let shared = Arc::clone(&state);
        let routes = Router::new().fallback(move |request: Request| async move {
            let result = handle(&shared, request).await.unwrap_or_else(|(status, reason)| {
                Response::error(status.as_u16(), status.as_u16().into(), &reason)
            });
            let status = result.status.try_into().unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            response(status, CONTENT_TYPE, result.body)
        });
        let (stop, stopped) = oneshot::channel();
        tokio::spawn(async move {
            tokio::select! {
                _ = axum::serve(listener, routes).into_future() => {}
                _ = stopped => {}
            }
        });
        Ok(RegistryServer { address, state, _stop: Arc::new(stop) })
    }

    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Returns the schemas that it has now.
    #[must_use]
    pub fn contents(&self) -> Registry {
        lock(&self.state).registry.clone()
    }

    /// Also accepts requests for this host name.
    pub fn add_host(&self, name: &str) {
        lock(&self.state).hosts.insert(name.into());
    }

    /// Decodes a key or a value that starts with the ID of a registered schema.
    #[must_use]
    pub fn decode(&self, framed: &[u8]) -> Option<Value> {
        lock(&self.state).registry.decode(framed)
    }

    #[must_use]
    pub fn traffic(&self) -> RegistryTraffic {
        lock(&self.state).traffic.clone()
    }

    /// Fails all requests for some time.
    pub fn fail_for(&self, time: Duration) {
        let end = Instant::now().checked_add(time);
        lock(&self.state).outage = end.map_or(Outage::After(0), Outage::Until);
    }

    /// Handles some more requests, and then fails all until [`RegistryServer::recover`].
    pub fn fail_after(&self, requests: u64) {
        let mut state = lock(&self.state);
        state.outage = Outage::After(state.traffic.requests.saturating_add(requests));
    }

    /// Is like [`RegistryServer::fail_after`], but the errors come only at the recovery.
    pub fn silence_after(&self, requests: u64) {
        lock(&self.state).silence = Some(watch::Sender::new(()));
        self.fail_after(requests);
    }

    pub fn recover(&self) {
        let mut state = lock(&self.state);
        state.outage = Outage::None;
        state.silence = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_errors_after_the_first_thousand_of_an_outage_are_delayed() {
        let mut state = State { outage: Outage::After(5_000), ..State::default() };
        state.traffic.requests = 6_000;
        assert!(!state.delays_errors());
        state.traffic.requests = 6_001;
        assert!(state.delays_errors());
        state.outage = Outage::None;
        assert!(!state.delays_errors());
    }
}
