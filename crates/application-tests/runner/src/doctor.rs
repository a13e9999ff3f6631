//! Tries each part of a test that depends on the machine.

use std::fmt::Display;

use seedlog_clock::Clock;
use seedlog_image::installed_engines;
use seedlog_isolation::Network;
use seedlog_stores::{InitialData, PRODUCTS, Product, Settings, StoreError};

use crate::process::{SocketThread, Workspace};
use crate::search::Console;

/// A part of `sim test`, and whether it works here.
#[derive(Debug)]
#[non_exhaustive]
pub struct Capability {
    /// Such as `clock` or `postgres`.
    pub name: &'static str,
    /// What is missing, with the step that enables it.
    pub problem: Option<String>,
    /// What was not tried, although nothing seems to be missing.
    pub untested: Option<String>,
}

impl Capability {
    fn new<T>(name: &'static str, result: Result<T, impl Display>) -> Capability {
        Capability { name, problem: result.err().map(|error| error.to_string()), untested: None }
    }
}

fn try_images(is_interrupted: fn() -> bool) -> Capability {
    match Workspace::new(is_interrupted) {
        Ok(workspace) => Capability::new("images", Network::check_containers(&workspace.directory)),
        failure => Capability::new("images", failure),
    }
}

fn try_store(product: &Product, is_interrupted: fn() -> bool) -> Result<(), StoreError> {
    let store = (product.prepare)(&Settings::new(InitialData::Empty, is_interrupted))?;
    store.start_trial(&Clock::real()).map(drop)
}

/// Traces a process, creates a private network and a container, and starts each store.
pub fn capabilities(console: &Console<'_>) -> Vec<Capability> {
    let engine = installed_engines()
        .into_iter()
        .next()
        .ok_or("neither docker nor podman is installed; without one, pass an archive to --image");
    let untested = engine.ok().map(|name| {
        format!("{name} is in PATH, but no engine was asked; to check, run `{name} info`")
    });
    let mut all = vec![
        Capability::new("clock", Clock::simulated()),
        Capability::new("isolation", Network::check()),
        try_images(console.is_interrupted),
        Capability { untested, ..Capability::new("image-names", engine) },
    ];
    let sockets = SocketThread::start();
    let _runtime = sockets.as_ref().map(SocketThread::enter);
    for product in PRODUCTS.iter().take_while(|_| !(console.is_interrupted)()) {
        (console.progress)(&format!("starting {}", product.name));
        all.push(Capability::new(product.option, try_store(product, console.is_interrupted)));
    }
    all
}
