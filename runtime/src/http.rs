//! Pages for programs that look after a node: whether it lives (`/healthz`), whether it serves
//! (`/readyz`), and what it counts (`/metrics`).

use std::future::IntoFuture;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderName, StatusCode, header};
use axum::routing::get;
use seedlog::ids::Endpoint;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;

use crate::mailbox::{Handle, Mail};
use crate::signal::shutdown_signal;
use crate::socket;

/// A node that is silent for longer is stuck.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// For callers who wait for an answer when a server has to end.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// OpenMetrics, which Prometheus reads.
const KIND: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Opens the port of the pages, if there shall be any.
pub async fn bind(at: Option<&Endpoint>) -> Result<Option<TcpListener>, String> {
    match at {
        Some(at) => socket::bind(at).await.map(Some),
        None => Ok(None),
    }
}

/// Serves the pages of a node as long as this runs.
pub async fn serve(listener: TcpListener, node: Handle) {
    // It goes on over whatever is wrong with a connection.
    let _ = axum::serve(listener, pages(node)).await;
}

/// Serves pages there until the process is told to end (SIGTERM, Ctrl-C), and until whoever has
/// asked has an answer.
///
/// # Errors
/// Nobody can listen there.
pub async fn serve_until_shutdown(at: &str, pages: Router) -> Result<(), String> {
    let wrong = |error: std::io::Error| format!("{at}: {error}");
    let listener = TcpListener::bind(at).await.map_err(wrong)?;
    let (stop, stopped) = oneshot::channel::<()>();
    let server = axum::serve(listener, pages).with_graceful_shutdown(async {
        let _ = stopped.await;
    });
    let server = server.into_future();
    tokio::pin!(server);
    tokio::select! {
        served = &mut server => return served.map_err(wrong),
        signal = shutdown_signal() => signal?,
    }
    drop(stop);
    // A caller who goes on listening does not keep the process.
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, server).await;
    Ok(())
}

/// The pages of a node, or of whoever else answers such mail.
pub fn pages(node: Handle) -> Router {
    Router::new()
        .route("/healthz", get(health))
        .route("/readyz", get(readiness))
        .route("/metrics", get(metrics))
        .with_state(node)
}

/// Whether what serves pages there says that it lives.
pub async fn is_healthy(at: &Endpoint) -> bool {
    const OK: &[u8] = b"HTTP/1.1 200 ";
    let ask = async {
        let mut stream = TcpStream::connect((&*at.host, at.port)).await?;
        let question = format!("GET /healthz HTTP/1.1\r\nHost: {at}\r\nConnection: close\r\n\r\n");
        stream.write_all(question.as_bytes()).await?;
        let mut answer = [0; OK.len()];
        stream.read_exact(&mut answer).await?;
        Ok::<bool, std::io::Error>(answer == OK)
    };
    // The page itself waits that long for an answer.
    matches!(tokio::time::timeout(RESPONSE_TIMEOUT * 2, ask).await, Ok(Ok(true)))
}

pub async fn ask<T>(node: &Handle, question: impl FnOnce(oneshot::Sender<T>) -> Mail) -> Option<T> {
    let (ask, answer) = oneshot::channel();
    node.mail.send(question(ask)).ok()?;
    tokio::time::timeout(RESPONSE_TIMEOUT, answer).await.ok()?.ok()
}

async fn health(State(node): State<Handle>) -> (StatusCode, &'static str) {
    match ask(&node, Mail::Inspect).await {
        Some(_) => (StatusCode::OK, "ok\n"),
        None => (StatusCode::SERVICE_UNAVAILABLE, "the node does not answer\n"),
    }
}

async fn readiness(State(node): State<Handle>) -> (StatusCode, String) {
    match ask(&node, Mail::Inspect).await {
        Some((true, text)) => (StatusCode::OK, text + "\n"),
        Some((false, text)) => (StatusCode::SERVICE_UNAVAILABLE, text + "\n"),
        None => (StatusCode::SERVICE_UNAVAILABLE, "the node does not answer\n".to_owned()),
    }
}

async fn metrics(
    State(node): State<Handle>,
) -> Result<([(HeaderName, &'static str); 1], String), StatusCode> {
    let metrics = ask(&node, Mail::Measure).await.ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
    Ok(([(header::CONTENT_TYPE, KIND)], metrics.page()))
}
