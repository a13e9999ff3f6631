//! The external key-value store of applications.

use std::sync::Arc;

use seedlog::client::app::store::{Store, StoreSetup};
use seedlog::machine::Effects;

use super::{AppKind, Application, Begin, HostSetup, HostedApp};

impl Application for Store {
    fn check(&self) {
        Store::check(self);
    }
}

/// The kind that is registered as [`STORE`](super::STORE). It has no `[[app]]`, and is added when
/// an application needs it. It keeps its state in memory, so fault sources never crash it.
#[derive(Clone)]
pub struct StoreKind;

impl AppKind for StoreKind {
    fn start(&self, setup: &HostSetup, _: Begin, _: &mut Effects) -> Box<dyn HostedApp> {
        let setup = StoreSetup { defects: setup.defects, ..StoreSetup::default() };
        Box::new(Store::start(&Arc::new(setup)))
    }

    fn clone_box(&self) -> Box<dyn AppKind> {
        Box::new(self.clone())
    }
}
