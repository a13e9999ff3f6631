//! `seedlog producer` and `seedlog consumer`: a client of the core that others use over HTTP, as a
//! process of its own.

mod consumer;
mod producer;

use std::future::IntoFuture;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::http::{HeaderName, StatusCode, header};
use seedlog::ids::{CallId, Endpoint};
use seedlog::op::{Op, Outcome};
use seedlog::record::Compression;
use serde_json::json;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};

pub use self::consumer::{ConsumerArgs, consumer};
pub use self::producer::{ProducerArgs, producer};
use crate::cli::control::{ControlInput, End};
use crate::cli::error::Error;
use crate::cli::terminal::print;
use crate::client::Client;
use crate::mailbox::{Handle, Mail};
use crate::metrics::Metrics;
use crate::security::listeners::is_loopback;
use crate::socket::{ConnectionContext, bind};
use crate::{http, log};

/// What services write and read unless they are told otherwise.
const TOPIC: &str = "messages";
/// For a broker that is asked whether it is there.
const CONNECT: Duration = Duration::from_millis(300);
/// For whoever waits for an answer when the service has to end.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// What stands between the callers of a service and its client.
trait Service {
    /// What callers ask for over HTTP.
    type Ask;

    fn asked(&mut self, ask: Self::Ask, client: &mut Client);

    /// Takes the outcome of a call of the client's.
    ///
    /// # Errors
    /// The client cannot go on, and why.
    fn returned(
        &mut self,
        call: CallId,
        outcome: Outcome,
        client: &mut Client,
    ) -> Result<(), String>;

    /// Lets nobody wait any longer for what may still come.
    fn hurry(&mut self) {}

    /// Whether it serves, and what it does, in words.
    fn status(&self) -> (bool, String);

    fn metrics(&self) -> Metrics;
}

/// Where a service listens, and the brokers that it needs.
struct ServiceHost {
    name: &'static str,
    listen: Endpoint,
    bootstrap: Arc<[Endpoint]>,
}

impl ServiceHost {
    /// Refuses to listen where anybody comes from anywhere, unless that is wanted.
    fn check_open(&self, allow_anyone: bool) -> Result<(), Error> {
        if !allow_anyone && !is_loopback(&self.listen) {
            return Err(Error::Usage(format!(
                "whoever reaches {} could read and write: say --allow-anyone, if only people whom \
                 you trust reach that address",
                self.listen
            )));
        }
        Ok(())
    }

    /// Runs a service until it is told to end.
    async fn run<S: Service>(
        self,
        mut client: Client,
        mut service: S,
        pages: impl FnOnce(mpsc::UnboundedSender<S::Ask>) -> Router,
    ) -> Result<(), String> {
        log::speak_as(self.name.to_owned());
        let listener = bind(&self.listen).await?;
        let (mail, mut inbox) = mpsc::unbounded_channel();
        let (asker, mut asks) = mpsc::unbounded_channel();
        let (stop, stopped) = oneshot::channel::<()>();
        let pages = http::pages(Handle::new(mail)).merge(pages(asker));
        let server = axum::serve(listener, pages).with_graceful_shutdown(async {
            let _ = stopped.await;
        });
        let mut server = tokio::spawn(server.into_future());
        print(format!("{}: http://{}\n", self.name, self.listen));
        let mut control = ControlInput::listen()?;
        let (mut stop, mut farewell) = (Some(stop), None);
        let late = tokio::time::sleep(Duration::MAX);
        tokio::pin!(late);
        loop {
            tokio::select! {
                asked = control.asked(), if stop.is_some() => match asked {
                    Ok(()) => {
                        let judged = judge(Arc::clone(&self.bootstrap), service.status());
                        tokio::spawn(async { print(judged.await.1 + "\n") });
                    }
                    Err(End::Orphaned) => return Ok(()),
                    Err(End::Requested) => {
                        // Whoever has asked still gets an answer.
                        service.hurry();
                        drop(stop.take());
                        late.as_mut().reset(tokio::time::Instant::now() + SHUTDOWN_TIMEOUT);
                    }
                },
                () = &mut late => return Ok(()),
                _ = &mut server, if farewell.is_none() => {
                    farewell = Some(CallId(client.calls));
                    client.send(Op::Close);
                }
                Some(mail) = inbox.recv() => {
                    if let Mail::Inspect(answer) = mail {
                        let judged = judge(Arc::clone(&self.bootstrap), service.status());
                        tokio::spawn(async { answer.send(judged.await) });
                    } else if let Mail::Measure(answer) = mail {
                        let _ = answer.send(service.metrics());
                    }
                }
                Some(ask) = asks.recv() => service.asked(ask, &mut client),
                (call, outcome) = client.outcome() => match farewell {
                    Some(last) if call == last => return Ok(()),
                    Some(_) => {}
                    None => service.returned(call, outcome, &mut client)?,
                },
            }
        }
    }
}

/// What a service says of itself, unless there is no broker to serve with.
async fn judge(bootstrap: Arc<[Endpoint]>, told: (bool, String)) -> (bool, String) {
    for at in &*bootstrap {
        let connect = TcpStream::connect((&*at.host, at.port));
        if matches!(tokio::time::timeout(CONNECT, connect).await, Ok(Ok(_))) {
            return told;
        }
    }
    (false, "reaches no broker".to_owned())
}

/// A client that goes on whatever becomes of its brokers, and says so only if that lasts.
fn connection_context() -> ConnectionContext {
    ConnectionContext { compression: Some(Compression::None), ..ConnectionContext::default() }
}

/// Lines, each of which is a JSON object.
type Lines = (StatusCode, [(HeaderName, &'static str); 1], Vec<u8>);

fn lines(status: StatusCode, lines: Vec<u8>) -> Lines {
    (status, [(header::CONTENT_TYPE, "application/x-ndjson")], lines)
}

fn refused(status: StatusCode, why: &str) -> Lines {
    lines(status, format!("{}\n", json!({ "error": why })).into_bytes())
}
