//! Application kinds, and the inputs for starting a process of one.

use std::fmt;
use std::sync::Arc;

use seedlog::client::app::format::Format;
use seedlog::config::Delivery;
use seedlog::defect::Defects;
use seedlog::ids::{Endpoint, TopicName};
use seedlog::machine::{Effects, Survived};
use seedlog::time::Now;
use seedlog_invariants::{Invariant, Pipeline, ProcessingSpec};

use super::{AppTable, Described, HostedApp, ValueFormat};

/// The configuration of one application process.
#[derive(Clone, Debug)]
pub struct HostSetup {
    /// The name of the process: x1, x2, ...
    pub client_id: Arc<str>,
    /// The one-based number of the process within its `[[app]]`.
    pub instance: u32,
    #[doc(hidden)]
    pub bootstrap: Arc<[Endpoint]>,
    /// The address of the external store, if the application uses it.
    #[doc(hidden)]
    pub store: Option<Endpoint>,
    pub defects: Defects,
    /// The settings from `[[app]]`.
    #[doc(hidden)]
    pub table: Arc<AppTable>,
}

impl HostSetup {
    /// Returns the first output topic.
    ///
    /// # Panics
    /// If the `[[app]]` has no output.
    #[must_use]
    pub fn output(&self) -> TopicName {
        self.table.output.first().expect("the [[app]] has an output").clone()
    }

    /// Returns the value of a user-defined key of the `[[app]]`.
    #[must_use]
    pub fn own(&self, key: &str) -> Option<&str> {
        self.table.own.get(key).map(|value| &**value)
    }

    /// Returns the codec for `T` in the format of the `[[app]]`.
    ///
    /// # Panics
    /// If the format is `bytes`.
    #[must_use]
    pub fn format<T: Described>(&self) -> Format<T> {
        self.table.format.of()
    }
}

/// The seed, time and disk contents with which a process starts.
#[derive(Debug)]
pub struct Begin {
    pub seed: [u8; 32],
    pub now: Now,
    pub survived: Survived,
}

/// A problem with an `[[app]]`: the key, a description, and a suggested fix.
pub type TableError = (&'static str, String, &'static str);

/// A kind of application that `[[app]]` can name.
pub trait AppKind: Send + Sync {
    /// Returns the `[[app]]` keys that are specific to this kind.
    fn keys(&self) -> &'static [&'static str] {
        &[]
    }

    /// Sets one of [`AppKind::keys`].
    ///
    /// # Errors
    /// Returns a description of what is wrong with the value.
    fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        Err(format!("{key} = {value:?} is not supported by this kind"))
    }

    /// Returns the supported value formats. The first is the default.
    fn formats(&self) -> &'static [ValueFormat] {
        ValueFormat::OPAQUE
    }

    /// Returns whether the kind always needs the external store, even without `store = true`.
    fn wants_store(&self) -> bool {
        false
    }

    /// Returns whether the kind requires an output topic.
    fn needs_output(&self) -> bool {
        false
    }

    /// Returns the delivery mode, if the kind supports only one.
    fn delivery(&self) -> Option<Delivery> {
        None
    }

    /// Returns the topics that it writes to, other than its outputs and its changelog.
    fn writes(&self, table: &AppTable) -> Vec<TopicName> {
        let _ = table;
        Vec::new()
    }

    /// Validates the table, and returns the first problem.
    fn refuses(&self, table: &AppTable) -> Option<TableError> {
        let _ = table;
        None
    }

    /// Returns its input-to-output pipelines, for the pipeline checkers.
    fn pipelines(&self, table: &AppTable) -> Vec<Pipeline> {
        let _ = table;
        Vec::new()
    }

    /// Returns the required outputs for input that only the application can decode. Return
    /// [`AppTable::processing_spec`] if the processes report the records that they process.
    fn processing_spec(&self, table: &AppTable) -> Option<ProcessingSpec> {
        let _ = table;
        None
    }

    /// Returns additional invariants of this kind.
    fn invariants(&self, table: &AppTable) -> Vec<Box<dyn Invariant>> {
        let _ = table;
        Vec::new()
    }

    /// Starts one process.
    fn start(&self, setup: &HostSetup, begin: Begin, out: &mut Effects) -> Box<dyn HostedApp>;

    fn clone_box(&self) -> Box<dyn AppKind>;
}

impl fmt::Debug for dyn AppKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AppKind")
    }
}

impl Clone for Box<dyn AppKind> {
    fn clone(&self) -> Self {
        (**self).clone_box()
    }
}
