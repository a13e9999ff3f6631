//! The producer and consumer services of `seedlog up --services`, each in a child process.

use std::ffi::OsString;

use seedlog::ids::Endpoint;

use crate::child::{Child, Program};
use crate::error::NodeError;

pub const SERVICES: [&str; 2] = ["producer", "consumer"];

struct Service {
    name: &'static str,
    listen: Endpoint,
    child: Child,
}

/// Both services, or none.
#[derive(Default)]
pub struct Services(Vec<Service>);

impl Services {
    /// Creates the services with these listen addresses and bootstrap brokers.
    pub fn new(listen: impl Iterator<Item = Endpoint>, bootstrap: &str) -> Self {
        let service = |(name, listen): (&'static str, Endpoint)| {
            let at = listen.to_string();
            let mut args: Vec<OsString> =
                [name, "--listen", &at, "--bootstrap", bootstrap].map(Into::into).into();
            if name == "consumer" {
                args.push("--instance=up".into());
            }
            let health = Some(listen.clone());
            let name_of = name.to_owned();
            let child = Child::new(Program { name: name_of, args, settings: Vec::new(), health });
            Service { name, listen, child }
        };
        Services(SERVICES.into_iter().zip(listen).map(service).collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn child(&mut self, name: &str) -> Option<&mut Child> {
        self.0.iter_mut().find(|service| service.name == name).map(|service| &mut service.child)
    }

    pub fn is_running(&self, name: &str) -> bool {
        self.0.iter().any(|service| service.name == name && service.child.is_running())
    }

    /// Starts a service, if it exists, and waits until it is listening.
    pub async fn start(&mut self, name: &str) -> Result<(), NodeError> {
        let Some(child) = self.child(name) else { return Ok(()) };
        child.start(&[]);
        child.started().await
    }

    /// Stops a service after it has completed its requests in progress.
    pub async fn stop(&mut self, name: &str) {
        if let Some(child) = self.child(name) {
            child.stop(true).await;
        }
    }

    /// Stops all services. A graceful stop needs the brokers to be running.
    pub async fn shut_down(&mut self, graceful: bool) {
        for service in &mut self.0 {
            service.child.stop(graceful).await;
        }
    }

    /// Returns a status line for each service.
    pub async fn status(&self) -> String {
        let mut lines = String::new();
        for Service { name, listen, child } in &self.0 {
            lines += &format!("{name} {listen}: {}\n", child.status().await.text);
        }
        lines
    }

    /// Returns a line with the URL of each service.
    pub fn addresses(&self) -> String {
        let line = |service: &Service| format!("{}: http://{}\n", service.name, service.listen);
        self.0.iter().map(line).collect()
    }
}
