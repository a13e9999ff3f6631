//! The cluster that a trial runs against.

mod batches;
mod committed;
mod error;
mod feeder;
mod kafka;
mod log;
mod producer;
mod recorder;
mod simulated;
mod status;
mod topics;

use std::time::Duration;

use seedlog::time::Instant;
use seedlog_serve::Control;
use seedlog_serve::server::BrokerPorts;

use crate::history::{History, Name, Partition};
use crate::inputs::Input;
use crate::instance::Instance;
use crate::spec::StoredTopic;
pub use committed::{CommittedRecord, CommittedRecords};
pub use error::ClusterError;
pub use kafka::{KafkaCluster, Target as Kafka, TargetError};
pub use log::stored_records;
pub use simulated::SimulatedCluster;
#[cfg(test)]
pub use status::LookupTimes;
pub use status::{ClusterStatus, OpenTransaction, may_bring_work};

pub fn session_timeout(history: &History, instance: &str) -> Duration {
    let requested = history.clients.get(instance).and_then(|client| client.session_timeout);
    requested.unwrap_or(crate::recovery::DEFAULT_SESSION_TIMEOUT)
}

/// A rule has fired at a message of an instance.
pub struct Firing {
    pub rule: String,
    pub instance: Instance,
    pub broker: u32,
    /// When the instance sent the request.
    pub sent: Instant,
    pub at: Instant,
}

/// What a trial needs from Kafka. All times are on the cluster's clock.
pub trait Cluster {
    fn now(&self) -> Instant;

    /// Converts a time of the trial's clock.
    fn time_of(&self, real: std::time::Instant) -> Instant;

    /// Returns the bootstrap servers for commands whose requests are not recorded.
    fn bootstrap(&self) -> String;

    /// Returns the bootstrap servers for an instance. A `slot` belongs to one running instance at a
    /// time. `port` is that of the first broker, or 0.
    fn listen(&mut self, slot: usize, instance: &Name, port: u16) -> Result<String, ClusterError>;

    /// Returns the brokers that can take a connection which was accepted elsewhere.
    fn ports(&self) -> BrokerPorts {
        BrokerPorts::default()
    }

    /// Begins to write records, each exactly once.
    fn write(&mut self, records: &[Input]);

    /// Begins to delete the records that some partitions have. That counts as writing.
    fn delete_records(&mut self, partitions: Vec<Partition>);

    fn is_writing(&self) -> bool;

    /// Waits up to `longest` for traffic, and records it.
    fn poll(&mut self, history: &mut History, longest: Duration) -> Vec<Firing>;

    /// Advances to the present on the simulated clock, and accepts no request.
    fn catch_up(&mut self) {}

    /// Passes on the messages that are due while the simulated clock is idle. Returns whether there
    /// were any.
    fn deliver(&mut self) -> bool {
        false
    }

    /// Skips the simulated clock to the next message, within some limits.
    fn skip(&mut self, _earliest: Instant, _limit: Instant) {}

    /// Records the traffic of [`Cluster::deliver`] and [`Cluster::skip`].
    fn record(&mut self, history: &mut History) -> Vec<Firing> {
        self.poll(history, Duration::ZERO)
    }

    /// Records the new records and the committed offsets. Fails if the cluster cannot be trusted.
    fn read(&mut self, history: &mut History) -> Result<(), ClusterError>;

    /// Returns what [`Cluster::read`] has found for the queries of invariants.
    fn committed(&mut self) -> &mut CommittedRecords;

    /// Returns the user's topics, if the cluster is simulated and all their records are decided.
    fn stored_topics(&self) -> Option<Vec<StoredTopic>> {
        None
    }

    /// Fails if the whole test must stop.
    fn check(&self) -> Result<(), ClusterError> {
        Ok(())
    }

    fn apply(&mut self, control: &Control);

    /// Returns how often a rule has taken effect.
    fn times_fired(&self, rule: &str) -> u64;

    /// Begins to end the group memberships of an instance, as their timeouts would.
    fn expire_sessions(&mut self, history: &mut History, instance: &Instance);

    /// Begins to end a transaction, as its timeout would.
    fn expire_transaction(&mut self, history: &mut History, transaction: OpenTransaction);

    fn status(&self) -> ClusterStatus;

    /// Returns why a connection that did not speak Kafka's protocol was closed.
    fn protocol_error(&self) -> Option<&str>;

    /// Completes the history.
    fn finish(&mut self, history: &mut History);
}
