//! Assigns a process of the world to each client ID.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog_cluster::cluster::Cluster;
use seedlog_cluster::scenario::script::Role;
use seedlog_world::ProcessId;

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
    pub software: ClientSoftware,
}

/// What the requests of a client say about its software.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientSoftware {
    /// The version for each library name in its ApiVersions requests (KIP-511).
    pub libraries: BTreeMap<String, String>,
    /// The client IDs in the headers of its requests.
    pub client_ids: BTreeSet<String>,
}

impl ClientSoftware {
    /// Reads the header of a valid request, and the body of an ApiVersions request.
    pub(crate) fn observe(&mut self, frame: &[u8]) {
        const MAX_NAMES: usize = 32;
        let id = client_id(frame);
        // From version 3, the header ends with a count of tagged fields, and two strings follow.
        if let [0, 18, 0, 3..=4, ..] = frame
            && let Some([0, body @ ..]) = frame.get(10 + id.len()..)
            && let Some((name, rest)) = short_string(body)
            && let Some((version, _)) = short_string(rest)
            && self.libraries.len() < MAX_NAMES
        {
            self.libraries.insert(name, version);
        }
        if self.client_ids.len() < MAX_NAMES {
            self.client_ids.insert(id);
        }
    }
}

/// Splits off a compact string whose length fits in one byte, and that is printable.
fn short_string(bytes: &[u8]) -> Option<(String, &[u8])> {
    let (length @ 1..=127, rest) = bytes.split_first()? else { return None };
    let (text, rest) = rest.split_at_checked(usize::from(length - 1))?;
    text.iter().all(u8::is_ascii_graphic).then(|| (String::from_utf8_lossy(text).into(), rest))
}

/// Reads the client ID from the header of a request.
pub fn client_id(frame: &[u8]) -> String {
    let id = frame
        .get(8..)
        .and_then(<[u8]>::split_first_chunk)
        .and_then(|(length, rest)| rest.get(..usize::try_from(i16::from_be_bytes(*length)).ok()?));
    String::from_utf8_lossy(id.unwrap_or_default()).into_owned()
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
        let new = |id: &Arc<str>| Client {
            id: Arc::clone(id),
            process,
            acked: 0,
            fetched: 0,
            software: ClientSoftware::default(),
        };
        self.known.entry(id.into()).or_insert_with_key(new)
    }
}
