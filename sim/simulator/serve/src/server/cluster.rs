//! The thread of one cluster.

use std::sync::mpsc;

use seedlog_schemas::Registry;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::driver::{Driver, Message, Placement};
use super::registry::RegistryServer;
use crate::server::error::ServerError;
use crate::session::SessionReport;
use crate::setup::Setup;

/// The usual port of the schema registry is this far above the first broker's.
const REGISTRY_OFFSET: u16 = 101;

/// The handle of a running cluster.
#[derive(Clone)]
pub struct Cluster {
    pub bootstrap: String,
    pub registry: RegistryServer,
    mailbox: mpsc::Sender<Message>,
}

impl Cluster {
    /// Boots a cluster on a new thread.
    pub async fn start(setup: Setup, placement: Placement) -> Result<Cluster, ServerError> {
        let port = placement.port.checked_add(REGISTRY_OFFSET).filter(|_| placement.port != 0);
        let registry = RegistryServer::start(Registry::default(), port.unwrap_or(0))
            .map_err(ServerError::Registry)?;
        let runtime = Handle::current();
        let (ready, started) = oneshot::channel();
        let spawned = std::thread::Builder::new().name("cluster".into()).spawn(move || {
            let _context = runtime.enter();
            match Driver::public(&setup, placement) {
                Ok((driver, bootstrap)) => {
                    if ready
                        .send(Ok(Cluster { bootstrap, registry, mailbox: driver.mailbox() }))
                        .is_ok()
                    {
                        driver.run();
                    }
                }
                Err(reason) => drop(ready.send(Err(reason))),
            }
        });
        spawned.map_err(|error| ServerError::Thread { source: error })?;
        started.await.map_err(|_| ServerError::Panicked)?
    }

    /// Sends a message, and returns the response. Returns `None` if the cluster has stopped.
    pub async fn call<T>(&self, message: impl FnOnce(oneshot::Sender<T>) -> Message) -> Option<T> {
        let (sender, response) = oneshot::channel();
        self.mailbox.send(message(sender)).ok()?;
        response.await.ok()
    }

    /// Stops the cluster, and returns its final report once its ports are free.
    pub async fn stop(&self) -> Option<SessionReport> {
        let (report, ports) = self.call(Message::Stop).await?;
        for port in ports {
            port.abort();
            let _ = port.await;
        }
        Some(report)
    }
}
