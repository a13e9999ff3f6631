//! Simulated applications, both built-in and user-defined.
//!
//! An application is a state machine that uses the client API, usually through
//! `seedlog::client::app`. A scenario selects its kind in `[[app]]`, and a `[[feed]]` produces its
//! input. A [`Registry`] maps names to kinds. Built-in and user-defined kinds are registered in the
//! same way.
//!
//! Applications and feeds have a [`ValueFormat`]. A type declares its Avro schema by implementing
//! [`Described`]. A processor gets its format from [`HostSetup::format`], a feed from
//! [`Feed::write_in`], and a custom invariant from [`ValueFormat::of`].

/// Implements the `Invariant` methods that all built-in invariants share. `$check` is the check
/// that violations are reported under. The type must have a `judged` counter.
macro_rules! common_methods {
    ($name:ident, $check:ident) => {
        fn name(&self) -> &str {
            stringify!($name)
        }

        fn reported_as(&self) -> seedlog_invariants::Check {
            seedlog_invariants::Check::$check
        }

        fn judged(&self) -> Option<u64> {
            Some(self.judged)
        }

        fn follows_replication(&self) -> bool {
            false
        }

        fn clone_box(&self) -> Box<dyn Invariant> {
            Box::new(self.clone())
        }
    };
}

mod avro;
mod copy;
mod counted;
mod feed;
mod format;
mod hosted;
mod kind;
mod ledger;
mod processor;
mod progress;
mod registry;
mod retry;
mod store;
mod table;
mod tickets;

pub use avro::{Avro, Described};
pub use counted::Counted;
pub use feed::{Feed, HostedFeed, keyed};
pub use format::ValueFormat;
pub use hosted::{Application, HostedApp};
pub use kind::{AppKind, Begin, HostSetup, TableError};
pub use processor::{ProcessorKind, host};
pub use progress::{AppTally, Progress};
pub use registry::{Registry, STORE};
pub use table::{AppTable, FeedTable, duration, number, probability};
