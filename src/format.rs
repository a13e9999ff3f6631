//! The identity that a node stores on its disk: Kafka's `meta.properties`.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;

use bytes::Bytes;

use crate::ids::{NodeId, Uuid};
use crate::machine::{Effect, Effects, FileKey};
use crate::message::raft::ReplicaKey;
use crate::rng::Rng;

/// The identity written when a disk is formatted. A wiped disk gets a new directory id, so the node
/// no longer counts as the same voter (KIP-853).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MetaProperties {
    pub cluster_id: Arc<str>,
    pub node: NodeId,
    pub directory: Uuid,
}

impl MetaProperties {
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let MetaProperties { cluster_id, node, directory } = self;
        format!("version=1\ncluster.id={cluster_id}\nnode.id={node}\ndirectory.id={directory}\n")
            .into()
    }

    /// Parses the file. Returns `None` if it is corrupt.
    #[must_use]
    pub fn decode(file: &[u8]) -> Option<Self> {
        let text = core::str::from_utf8(file).ok()?;
        let field =
            |name: &str| text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        let directory = u128::from_str_radix(field("directory.id")?, 16).ok()?;
        Some(MetaProperties {
            cluster_id: field("cluster.id")?.into(),
            node: NodeId(field("node.id")?.parse().ok()?),
            directory: Uuid::from_bytes(directory.to_be_bytes()),
        })
    }
}

/// Returns the directory id stored in `file`. If the file is missing, corrupt or belongs to another
/// node, returns a new id and the file content to write.
#[must_use]
pub fn identity(
    file: Option<&Bytes>,
    cluster_id: &Arc<str>,
    node: NodeId,
    rng: &mut Rng,
) -> (Uuid, Option<Bytes>) {
    let known = file.and_then(|file| MetaProperties::decode(file));
    if let Some(properties) = known.filter(|properties| properties.node == node) {
        return (properties.directory, None);
    }
    let directory = Uuid::random(rng);
    let properties = MetaProperties { cluster_id: Arc::clone(cluster_id), node, directory };
    (directory, Some(properties.encode()))
}

/// Generates a cluster id in Kafka's format: 16 bytes in URL-safe Base64 (KIP-78).
pub(crate) fn new_cluster_id(rng: &mut Rng) -> Arc<str> {
    // Without `-` and `_`, a command line cannot mistake the id for an option.
    const DIGITS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    // The last digit has only two bits of the id.
    const LAST: &[u8] = b"AQgw";
    let alphabets = [DIGITS; 21].into_iter().chain([LAST]);
    alphabets.map(|digits| char::from(digits[rng.index(digits.len())])).collect::<String>().into()
}

/// Stores the cluster id that the controllers generated, where operators look for it.
pub(crate) fn save_cluster_id(
    id: &Arc<str>,
    ReplicaKey { node, directory }: ReplicaKey,
    out: &mut Effects,
) {
    let value = MetaProperties { cluster_id: Arc::clone(id), node, directory }.encode();
    out.push(Effect::Save { file: FileKey::MetaProperties, value });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_round_trips() {
        let properties = MetaProperties {
            cluster_id: "test".into(),
            node: NodeId(3),
            directory: Uuid([1, 2, 3, u32::MAX]),
        };
        assert_eq!(MetaProperties::decode(&properties.encode()), Some(properties));
        assert_eq!(MetaProperties::decode(b"version=1"), None);
    }

    #[test]
    fn a_disk_keeps_its_identity_and_a_blank_or_foreign_one_gets_another() {
        let cluster = Arc::from("test");
        let mut rng = Rng::from_number(1);
        let (first, file) = identity(None, &cluster, NodeId(3), &mut rng);
        assert!(file.is_some());
        assert_eq!(identity(file.as_ref(), &cluster, NodeId(3), &mut rng), (first, None));
        let (other, rewritten) = identity(file.as_ref(), &cluster, NodeId(4), &mut rng);
        assert!(other != first && rewritten.is_some());
    }
}
