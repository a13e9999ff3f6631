//! The registry of application and feed kinds.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::client::consumer::assignor::CustomAssignor;
use seedlog_invariants::{ExpectedOutputs, Invariant};

use super::copy::CopyKind;
use super::ledger::{LedgerFeed, LedgerKind};
use super::retry::{MessagesFeed, RetryKind};
use super::store::StoreKind;
use super::tickets::{TicketsFeed, TicketsKind};
use super::{AppKind, HostedFeed};

/// The kind name of the external store.
pub const STORE: &str = "store";

thread_local! {
    static CURRENT: Cell<Registry> = Cell::new(Registry::built_in());
}

/// The built-in and user-defined kinds that `[[app]]` and `[[feed]]` can name.
#[derive(Clone, Debug, Default)]
pub struct Registry {
    apps: BTreeMap<Arc<str>, Box<dyn AppKind>>,
    feeds: BTreeMap<Arc<str>, Box<dyn HostedFeed>>,
    expected_outputs: BTreeMap<Arc<str>, ExpectedOutputs>,
    /// User-defined `[[app]]` keys, by kind.
    keys: BTreeMap<Arc<str>, Vec<Arc<str>>>,
    /// The invariants that every run checks.
    pub invariants: Vec<Box<dyn Invariant>>,
    /// The partition assignor of `[group]`.
    pub assignor: Option<CustomAssignor>,
}

impl Registry {
    /// Returns a registry with the built-in applications and feeds.
    #[must_use]
    pub fn built_in() -> Self {
        let mut registry = Registry::default();
        registry.add_app("copy", Box::new(CopyKind));
        registry.add_app("ledger", Box::new(LedgerKind::default()));
        registry.add_app("retry", Box::new(RetryKind::default()));
        registry.add_app("tickets", Box::new(TicketsKind));
        registry.add_feed("ledger", Box::new(LedgerFeed::default()));
        registry.add_feed("messages", Box::new(MessagesFeed::default()));
        registry.add_feed("tickets", Box::new(TicketsFeed::default()));
        registry.add_app(STORE, Box::new(StoreKind));
        registry
    }

    /// Returns the registry with which this thread parses scenarios and recordings. Outside
    /// [`Registry::scope`], it is the built-in one.
    #[must_use]
    pub fn current() -> Self {
        let current = CURRENT.take();
        CURRENT.set(current.clone());
        current
    }

    /// Makes this the current registry of this thread while `work` runs.
    pub fn scope<R>(&self, work: impl FnOnce() -> R) -> R {
        struct Restore(Registry);
        impl Drop for Restore {
            fn drop(&mut self) {
                CURRENT.set(std::mem::take(&mut self.0));
            }
        }
        let _restore = Restore(CURRENT.replace(self.clone()));
        work()
    }

    /// Adds an application kind.
    ///
    /// # Panics
    /// If the name is taken.
    pub fn add_app(&mut self, name: &str, kind: Box<dyn AppKind>) {
        let before = self.apps.insert(name.into(), kind);
        assert!(
            before.is_none(),
            "an application named {name:?} already exists: choose another name"
        );
    }

    /// Adds a feed kind.
    ///
    /// # Panics
    /// If the name is taken.
    pub fn add_feed(&mut self, name: &str, feed: Box<dyn HostedFeed>) {
        let before = self.feeds.insert(name.into(), feed);
        assert!(before.is_none(), "a feed named {name:?} already exists: choose another name");
    }

    /// Sets the output that applications of this kind must produce for each input record.
    ///
    /// # Panics
    /// If it is already set.
    pub fn add_expected_output(&mut self, name: &str, expected_outputs: ExpectedOutputs) {
        let before = self.expected_outputs.insert(name.into(), expected_outputs);
        assert!(
            before.is_none(),
            "the expected output of {name:?} is already set: call `expect_output` once per kind"
        );
    }

    /// Allows an additional `[[app]]` key for this kind.
    pub fn add_key(&mut self, name: &str, key: &str) {
        self.keys.entry(name.into()).or_default().push(key.into());
    }

    /// Returns the keys that were added for this kind.
    #[must_use]
    pub fn keys(&self, name: &str) -> &[Arc<str>] {
        self.keys.get(name).map_or(&[], Vec::as_slice)
    }

    /// Returns the expected output of this kind, if it is set.
    #[must_use]
    pub fn expected_outputs(&self, name: &str) -> Option<ExpectedOutputs> {
        self.expected_outputs.get(name).cloned()
    }

    #[must_use]
    pub fn app(&self, name: &str) -> Option<Box<dyn AppKind>> {
        self.apps.get(name).cloned()
    }

    #[must_use]
    pub fn feed(&self, name: &str) -> Option<Box<dyn HostedFeed>> {
        self.feeds.get(name).cloned()
    }

    /// Returns the sorted names of the kinds that `[[app]]` can use.
    #[must_use]
    pub fn app_names(&self) -> Vec<&str> {
        self.apps.keys().map(|name| &**name).filter(|name| *name != STORE).collect()
    }

    /// Returns the sorted names of all feed kinds.
    #[must_use]
    pub fn feed_names(&self) -> Vec<&str> {
        self.feeds.keys().map(|name| &**name).collect()
    }
}
