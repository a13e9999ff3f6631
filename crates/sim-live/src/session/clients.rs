//! Assigns a process of the world to each client ID.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog_sim_cluster::cluster::Cluster;
use seedlog_sim_cluster::scenario::script::Role;
use seedlog_sim_world::ProcessId;

/// The number of processes for client IDs. Further IDs share them.
const SHARED: u32 = 64;
/// The last process sends the requests of named faults.
pub const PROCESSES: u32 = SHARED + 1;

/// The external clients by ID.
#[derive(Debug)]
pub struct Clients {
    first: u32,
    pub known: BTreeMap<Arc<str>, Client>,
}

#[derive(Clone, Debug)]
pub struct Client {
    pub id: Arc<str>,
    pub process: ProcessId,
    /// The number of records that were acknowledged to it, and the number that it received.
    pub acked: u64,
    pub fetched: u64,
}

impl Clients {
    pub fn new(cluster: &Cluster) -> Self {
        let last = cluster.all(Role::App).last().expect("a served run has external processes");
        Clients { first: last.0 + 1 - PROCESSES, known: BTreeMap::new() }
    }

    /// Returns the process that sends the requests of named faults.
    pub fn operator(&self) -> ProcessId {
        ProcessId(self.first + SHARED)
    }

    /// Returns a client, and adds it if its ID is new.
    pub fn named(&mut self, id: &str) -> &mut Client {
        let count = u32::try_from(self.known.len()).unwrap_or(u32::MAX);
        let process = ProcessId(self.first + count % SHARED);
        let new = |id: &Arc<str>| Client { id: Arc::clone(id), process, acked: 0, fetched: 0 };
        self.known.entry(id.into()).or_insert_with_key(new)
    }
}
