//! Tries each part of a test that depends on the machine.

use std::fmt::Display;

use seedlog_clock::Clock;
use seedlog_image::installed_engines;
use seedlog_isolation::{Support, check_containers};
use seedlog_stores::{InitialData, PRODUCTS, Product, Settings, StoreError};

use crate::clock::ClockKind;
use crate::process::{SocketThread, Workspace};
use crate::search::{Console, self_test};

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

/// Returns `clock`, `isolation`, `namespaces` and `images`.
fn try_trials(console: &Console<'_>) -> Vec<Capability> {
    let workspace = match Workspace::new(console.is_interrupted) {
        Ok(workspace) => workspace,
        Err(error) => {
            let names = ["clock", "isolation", "namespaces", "images"];
            return names.map(|name| Capability::new::<()>(name, Err(&error))).into();
        }
    };
    let support = Support::detect(&workspace.directory.join("check"));
    let clock = self_test(ClockKind::Simulated, support.is_ok(), console);
    let isolation = match &support {
        Ok(_) => clock.clone().or_else(|_| self_test(ClockKind::Real, true, console)),
        Err(problem) => Err(format!("{problem}; tests need --no-isolation here")),
    };
    let namespaces = support.and_then(|support| support.namespace_problem.map_or(Ok(()), Err));
    vec![
        Capability::new("clock", clock),
        Capability::new("isolation", isolation),
        Capability::new("namespaces", namespaces),
        Capability::new("images", check_containers(&workspace.directory)),
    ]
}

fn try_store(product: &Product, is_interrupted: fn() -> bool) -> Result<(), StoreError> {
    let store = (product.prepare)(&Settings::new(InitialData::Empty, is_interrupted))?;
    store.start_trial(&Clock::real()).map(drop)
}

/// Runs a trial, creates a container, and starts each store.
pub fn capabilities(console: &Console<'_>) -> Vec<Capability> {
    let engine = installed_engines()
        .into_iter()
        .next()
        .ok_or("neither docker nor podman is installed; without one, pass an archive to --image");
    let untested = engine.ok().map(|name| {
        format!("{name} is in PATH, but no engine was asked; to check, run `{name} info`")
    });
    let mut all = try_trials(console);
    all.push(Capability { untested, ..Capability::new("image-names", engine) });
    let sockets = SocketThread::start();
    let _runtime = sockets.as_ref().map(SocketThread::enter);
    for product in PRODUCTS.iter().take_while(|_| !(console.is_interrupted)()) {
        (console.progress)(&format!("starting {}", product.name));
        all.push(Capability::new(product.option, try_store(product, console.is_interrupted)));
    }
    all
}
