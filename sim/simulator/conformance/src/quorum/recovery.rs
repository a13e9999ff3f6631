//! Probes a node's startup from a copy of its disk that is intact, torn or corrupt. A voter that
//! may have lost data that others rely on must refuse to start, so a run could not continue with
//! such a disk.

use std::sync::Arc;

use bytes::Bytes;
use seedlog::config::{ServerConfig, Voter};
use seedlog::event::RaftRole;
use seedlog::ids::{Endpoint, Offset, Uuid};
use seedlog::machine::{Effect, Effects, FileKey, LogName, Survived, SurvivedLog};
use seedlog::message::raft::ReplicaKey;
use seedlog::raft::{Entry, Raft};
use seedlog::rng::Rng;
use seedlog_cluster::cluster::Cluster;

use super::StepView;
use super::storage::{LOG, Storage};
use crate::context::CheckContext;

/// The number of log batches after the snapshot that the probe uses.
const BATCHES: usize = 3;

/// The damage to a disk. A `usize` is the index of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Damage {
    None,
    Torn(usize),
    Blank(usize),
    Rotten(usize),
    Missing(usize),
    NoVote,
    RottenVote,
    RottenSnapshot,
}

impl Damage {
    fn draw(rng: &mut Rng, has_snapshot: bool) -> Self {
        let batch = rng.index(BATCHES);
        match rng.below(8) {
            0 => Damage::Torn(batch),
            1 => Damage::Blank(batch),
            2 => Damage::Rotten(batch),
            3 => Damage::Missing(batch),
            4 => Damage::NoVote,
            5 => Damage::RottenVote,
            6 if has_snapshot => Damage::RottenSnapshot,
            _ => Damage::None,
        }
    }

    /// Returns whether the damage exceeds what an interrupted write can cause.
    fn is_loss(self) -> bool {
        match self {
            Damage::None | Damage::NoVote => false,
            Damage::Torn(batch) | Damage::Blank(batch) | Damage::Missing(batch) => {
                batch + 1 < BATCHES
            }
            Damage::Rotten(_) | Damage::RottenVote | Damage::RottenSnapshot => true,
        }
    }

    /// Returns whether the startup truncated the unusable data, and left an intact log unchanged.
    fn is_repaired_by(self, effects: &[Effect]) -> bool {
        let is_cut = |it: &Effect| matches!(it, Effect::Truncate { .. } | Effect::Trim { .. });
        match self {
            Damage::None | Damage::NoVote => !effects.iter().any(is_cut),
            Damage::Torn(_) | Damage::Blank(_) | Damage::Rotten(_) => effects.iter().any(is_cut),
            Damage::Missing(_) | Damage::RottenVote | Damage::RottenSnapshot => true,
        }
    }

    /// Returns the expected log end offset of a node that starts despite the damage.
    fn end(self, entries: &[&Entry]) -> Offset {
        match self {
            Damage::None | Damage::NoVote | Damage::RottenVote => entries[BATCHES - 1].last.next(),
            Damage::Torn(batch)
            | Damage::Blank(batch)
            | Damage::Rotten(batch)
            | Damage::Missing(batch) => entries[batch].base,
            Damage::RottenSnapshot => Offset::ZERO,
        }
    }

    fn disk(self, entries: &[&Entry], vote: &Bytes, snapshot: Option<&Bytes>) -> Survived {
        let rot =
            |bytes: &Bytes, damage| if self == damage { flipped(bytes) } else { bytes.clone() };
        let chunks =
            entries.iter().enumerate().filter(|(index, _)| self != Damage::Missing(*index));
        let chunks = chunks.map(|(index, Entry { batch, .. })| {
            if self == Damage::Torn(index) {
                batch.slice(..batch.len() - 1)
            } else if self == Damage::Blank(index) {
                vec![0; batch.len()].into()
            } else {
                rot(batch, Damage::Rotten(index))
            }
        });
        let name = Arc::new(LogName::Metadata);
        let log = SurvivedLog { log: LOG, name, headers: Bytes::new(), chunks: chunks.collect() };
        let vote = (FileKey::QuorumState, rot(vote, Damage::RottenVote));
        let snapshot = snapshot.map(|it| (FileKey::Snapshot, rot(it, Damage::RottenSnapshot)));
        let files = (self != Damage::NoVote).then_some(vote).into_iter().chain(snapshot);
        Survived { files: files.collect(), logs: [log].into() }
    }
}

fn flipped(bytes: &Bytes) -> Bytes {
    let mut bytes = bytes.to_vec();
    if let Some(last) = bytes.last_mut() {
        *last ^= 1;
    }
    bytes.into()
}

/// Returns the config of a quorum whose only voter is `key`.
fn config(key: ReplicaKey, at: StepView<'_>) -> Arc<ServerConfig> {
    let endpoint = Endpoint { host: "copy".into(), port: 0 };
    Arc::new(ServerConfig {
        node: key.node,
        cluster_id: Cluster::ID.into(),
        voters: [Voter { key, endpoint: endpoint.clone() }].into(),
        endpoint,
        listeners: Default::default(),
        rack: None,
        quorum: at.step.scenario.quorum.clone(),
        defects: at.step.scenario.defects,
    })
}

pub fn probe_clone(storage: &Storage, at: StepView<'_>, cx: &mut CheckContext<'_>) {
    let local = at.raft.key();
    let snapshot = storage.snapshot_file.as_ref();
    let start = storage.snapshot.unwrap_or_default().offset;
    let entries: Vec<&Entry> = at.raft.entries(start).take(BATCHES).collect();
    // Only the files saved in this incarnation are known.
    let is_known = storage.is_idle(at.raft)
        && !storage.saves_vote
        && snapshot.cloned().and_then(seedlog::raft::snapshot_point) == storage.snapshot;
    let Some(vote) = storage.vote_file.as_ref().filter(|_| is_known && entries.len() == BATCHES)
    else {
        return;
    };
    let mut rng = Rng::from_number(at.now().as_nanos());
    let damage = Damage::draw(&mut rng, snapshot.is_some());
    let is_voter = rng.chance(2, 3);
    let key = if is_voter { local } else { ReplicaKey { directory: Uuid::ZERO, ..local } };
    let disk = damage.disk(&entries, vote, snapshot);
    let mut out = Effects::new();
    let copy = Raft::start(&config(local, at), key, rng, at.step.now, &disk, LOG, &mut out);
    let must_halt = damage == Damage::RottenVote || (is_voter && damage.is_loss());
    let keeps_vote = match damage == Damage::NoVote {
        true => copy.epoch().0 == entries[BATCHES - 1].epoch.0,
        false => copy.durable_vote() == at.raft.durable_vote(),
    };
    // KAFKA-10527.
    let has_led = is_voter && damage != Damage::NoVote && at.raft.role() == RaftRole::Leader;
    let is_restored = keeps_vote
        && damage.is_repaired_by(out.as_slice())
        && copy.end_offset() == damage.end(&entries)
        && (!has_led || copy.role() == RaftRole::Resigned);
    let is_right =
        out.as_slice().contains(&Effect::Halt) == must_halt && (must_halt || is_restored);
    let role = if is_voter { "a voter" } else { "an observer" };
    rule!(
        cx,
        JustVoter,
        is_right,
        "failed a probe: as {role}, it started incorrectly after this disk damage: {damage:?}"
    );
}
