//! HTTP endpoints for monitoring: `/healthz` (liveness), `/readyz` (readiness) and `/metrics`.

use std::future::IntoFuture;
use std::net::SocketAddr;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderName, StatusCode, header};
use axum::routing::get;
use axum::serve::Listener;
use seedlog::ids::Endpoint;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;

use crate::error::NodeError;
use crate::mailbox::{Handle, NodeMessage};
use crate::signal::shutdown_signal;
use crate::{descriptors, socket};

/// A node that takes longer than this to respond is considered stuck.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long shutdown waits for requests in progress.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// The content type of OpenMetrics, which Prometheus reads.
const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Binds the HTTP address, if there is one.
pub async fn bind(at: Option<&Endpoint>) -> Result<Option<TcpListener>, NodeError> {
    match at {
        Some(at) => socket::bind(at).await.map(Some),
        None => Ok(None),
    }
}

/// Serves the endpoints of a node until the future is dropped.
pub async fn serve(listener: TcpListener, node: Handle) {
    // The server handles connection errors itself.
    let _ = axum::serve(LimitedListener(listener), pages(node)).await;
}

/// A listener that leaves the node enough descriptors for its files.
struct LimitedListener(TcpListener);

impl Listener for LimitedListener {
    type Io = TcpStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        loop {
            let accepted = Listener::accept(&mut self.0).await;
            if descriptors::is_within_limit(&accepted.0) {
                return accepted;
            }
        }
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

/// Serves `pages` on `at` until SIGTERM or Ctrl-C, then waits for the requests in progress.
///
/// # Errors
/// Returns an error if the address cannot be bound.
pub async fn serve_until_shutdown(at: &str, pages: Router) -> Result<(), String> {
    let listener = TcpListener::bind(at).await.map_err(|error| format!("{at}: {error}"))?;
    serve_listener(listener, pages).await
}

/// Serves `pages` as [`serve`](crate::serve) does, on a listener that the caller has bound.
///
/// # Errors
/// Returns an error if the signal handler cannot be installed.
pub async fn serve_listener(listener: TcpListener, pages: Router) -> Result<(), String> {
    let (stop, stopped) = oneshot::channel::<()>();
    let server = axum::serve(listener, pages).with_graceful_shutdown(async {
        let _ = stopped.await;
    });
    let server = server.into_future();
    tokio::pin!(server);
    tokio::select! {
        served = &mut server => return served.map_err(|error| error.to_string()),
        signal = shutdown_signal() => signal?,
    }
    drop(stop);
    // A long-lived request must not prevent the exit.
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, server).await;
    Ok(())
}

/// Returns the monitoring routes for a node, or for any task that handles the same messages.
pub fn pages(node: Handle) -> Router {
    Router::new()
        .route("/healthz", get(health))
        .route("/readyz", get(readiness))
        .route("/metrics", get(metrics))
        .with_state(node)
}

/// Returns whether `/healthz` at this address responds with 200.
pub async fn is_healthy(at: &Endpoint) -> bool {
    const OK: &[u8] = b"HTTP/1.1 200 ";
    let check = async {
        let mut stream = TcpStream::connect((&*at.host, at.port)).await?;
        let request = format!("GET /healthz HTTP/1.1\r\nHost: {at}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut response = [0; OK.len()];
        stream.read_exact(&mut response).await?;
        Ok::<bool, std::io::Error>(response == OK)
    };
    // The endpoint itself can wait `RESPONSE_TIMEOUT` for the node.
    matches!(tokio::time::timeout(RESPONSE_TIMEOUT * 2, check).await, Ok(Ok(true)))
}

pub async fn query<T>(
    node: &Handle,
    request: impl FnOnce(oneshot::Sender<T>) -> NodeMessage,
) -> Option<T> {
    let (sender, response) = oneshot::channel();
    node.mailbox.send(request(sender)).ok()?;
    tokio::time::timeout(RESPONSE_TIMEOUT, response).await.ok()?.ok()
}

async fn health(State(node): State<Handle>) -> (StatusCode, &'static str) {
    match query(&node, NodeMessage::Inspect).await {
        Some(_) => (StatusCode::OK, "ok\n"),
        None => (StatusCode::SERVICE_UNAVAILABLE, "the node is not responding\n"),
    }
}

async fn readiness(State(node): State<Handle>) -> (StatusCode, String) {
    match query(&node, NodeMessage::Inspect).await {
        Some(status) if status.is_ready => (StatusCode::OK, status.text + "\n"),
        Some(status) => (StatusCode::SERVICE_UNAVAILABLE, status.text + "\n"),
        None => (StatusCode::SERVICE_UNAVAILABLE, "the node is not responding\n".to_owned()),
    }
}

async fn metrics(
    State(node): State<Handle>,
) -> Result<([(HeaderName, &'static str); 1], String), StatusCode> {
    let metrics =
        query(&node, NodeMessage::GetMetrics).await.ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
    Ok(([(header::CONTENT_TYPE, OPENMETRICS)], metrics.page()))
}
