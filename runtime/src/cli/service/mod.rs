//! `seedlog producer` and `seedlog consumer`: HTTP services in front of a Kafka client.

mod consumer;
mod producer;

use std::future::IntoFuture;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::http::{HeaderName, StatusCode, header};
use seedlog::ids::{CallId, Endpoint};
use seedlog::op::{Op, Outcome};
use serde_json::json;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};

pub use self::consumer::{ConsumerArgs, consumer};
pub use self::producer::{ProducerArgs, producer};
use crate::cli::control::{ControlInput, End};
use crate::cli::error::{CommandError, Error};
use crate::cli::terminal::print;
use crate::client::Client;
use crate::error::SettingError;
use crate::mailbox::{Handle, NodeMessage};
use crate::metrics::Metrics;
use crate::security::listeners::is_loopback;
use crate::socket::bind;
use crate::status::Status;
use crate::{http, log};

/// The default topic.
const TOPIC: &str = "messages";
/// Connect timeout of the check that a broker is reachable.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(300);
/// How long shutdown waits for HTTP requests in progress.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// Translates between HTTP requests and calls to a Kafka client.
trait Service {
    /// A request from an HTTP handler.
    type Request;

    fn on_request(&mut self, request: Self::Request, client: &mut Client);

    /// Handles the outcome of a client call.
    ///
    /// # Errors
    /// Returns the reason if the client cannot continue.
    fn on_outcome(
        &mut self,
        call: CallId,
        outcome: Outcome,
        client: &mut Client,
    ) -> Result<(), CommandError>;

    /// Ends all long polls, so that shutdown is not delayed.
    fn begin_shutdown(&mut self) {}

    fn status(&self) -> Status;

    fn metrics(&self) -> Metrics;
}

/// The name, listen address and bootstrap brokers of a service.
struct ServiceHost {
    name: &'static str,
    listen: Endpoint,
    bootstrap: Arc<[Endpoint]>,
}

impl ServiceHost {
    /// Rejects a non-loopback address, unless `--allow-unauthenticated` is set.
    fn check_exposure(&self, allow_unauthenticated: bool) -> Result<(), Error> {
        if !allow_unauthenticated && !is_loopback(&self.listen) {
            return Err(Error::Usage(SettingError::UnauthenticatedService {
                at: self.listen.clone(),
            }));
        }
        Ok(())
    }

    /// Runs a service until shutdown.
    async fn run<S: Service>(
        self,
        mut client: Client,
        mut service: S,
        routes: impl FnOnce(mpsc::UnboundedSender<S::Request>) -> Router,
    ) -> Result<(), CommandError> {
        log::set_node_name(self.name.to_owned());
        let listener = bind(&self.listen).await?;
        let (mailbox, mut inbox) = mpsc::unbounded_channel();
        let (sender, mut requests) = mpsc::unbounded_channel();
        let (stop, stopped) = oneshot::channel::<()>();
        let routes = http::pages(Handle::new(mailbox)).merge(routes(sender));
        let server = axum::serve(listener, routes).with_graceful_shutdown(async {
            let _ = stopped.await;
        });
        let mut server = tokio::spawn(server.into_future());
        print(format!("{}: http://{}\n", self.name, self.listen));
        let mut control = ControlInput::listen()?;
        let mut stop = Some(stop);
        let mut close_call = None;
        let deadline = tokio::time::sleep(Duration::MAX);
        tokio::pin!(deadline);
        loop {
            tokio::select! {
                input = control.next_status_request(), if stop.is_some() => match input {
                    Ok(format) => {
                        let ready = check_readiness(Arc::clone(&self.bootstrap), service.status());
                        tokio::spawn(async { print(format.line(ready.await)) });
                    }
                    Err(End::Orphaned) => return Ok(()),
                    Err(End::Requested) => {
                        // Requests in progress still get a response.
                        service.begin_shutdown();
                        drop(stop.take());
                        deadline.as_mut().reset(tokio::time::Instant::now() + SHUTDOWN_TIMEOUT);
                    }
                },
                () = &mut deadline => return Ok(()),
                _ = &mut server, if close_call.is_none() => {
                    close_call = Some(client.send(Op::Close));
                }
                Some(message) = inbox.recv() => {
                    if let NodeMessage::Inspect(reply) = message {
                        let ready = check_readiness(Arc::clone(&self.bootstrap), service.status());
                        tokio::spawn(async { reply.send(ready.await) });
                    } else if let NodeMessage::GetMetrics(reply) = message {
                        let _ = reply.send(service.metrics());
                    }
                }
                Some(request) = requests.recv() => service.on_request(request, &mut client),
                (call, outcome) = client.outcome() => match close_call {
                    Some(last) if call == last => return Ok(()),
                    Some(_) => {}
                    None => service.on_outcome(call, outcome, &mut client)?,
                },
            }
        }
    }
}

/// Returns the service's own status, or "not ready" if no bootstrap broker is reachable.
async fn check_readiness(bootstrap: Arc<[Endpoint]>, status: Status) -> Status {
    for at in &*bootstrap {
        let connect = TcpStream::connect((&*at.host, at.port));
        if matches!(tokio::time::timeout(CONNECT_TIMEOUT, connect).await, Ok(Ok(_))) {
            return status;
        }
    }
    Status::not_ready("reaches no broker")
}

/// An HTTP response with a JSON Lines body.
type Lines = (StatusCode, [(HeaderName, &'static str); 1], Vec<u8>);

fn lines(status: StatusCode, lines: Vec<u8>) -> Lines {
    (status, [(header::CONTENT_TYPE, "application/x-ndjson")], lines)
}

fn error_response(status: StatusCode, reason: &str) -> Lines {
    lines(status, format!("{}\n", json!({ "error": reason })).into_bytes())
}
