//! Wording that the texts of violations share, so that they name things as the rest of the output
//! does.

use bytes::Bytes;
use seedlog::ids::{NodeId, Offset};

/// So many sources of records belong to one producer.
pub const LIVES: u32 = 1_000;

/// Node ids above are controllers'. Checkers know no cluster, so this repeats how it numbers them.
const CONTROLLER_BASE: i32 = 100;

/// `b1` or `c1`.
pub fn server(NodeId(id): NodeId) -> String {
    if id > CONTROLLER_BASE { format!("c{}", id - CONTROLLER_BASE) } else { format!("b{id}") }
}

/// `b1, b2`, or `nobody`.
pub fn servers<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
    let nodes = nodes.into_iter().filter(|node| **node != NodeId::NONE);
    let names: Vec<String> = nodes.map(|node| server(*node)).collect();
    if names.is_empty() { "nobody".into() } else { names.join(", ") }
}

/// `k1` for index 0.
pub fn consumer(index: u32) -> String {
    format!("k{}", index + 1)
}

/// `p1`, or `p1.2` in its second life. A source counts both producers and lives from 0.
pub fn producer(source: u32) -> String {
    match (source / LIVES + 1, source % LIVES + 1) {
        (producer, 1) => format!("p{producer}"),
        (producer, life) => format!("p{producer}.{life}"),
    }
}

/// Who commits for a group: admins, and consumers that join no group, have no member id.
pub fn member(id: &str) -> String {
    if id.is_empty() { "a client outside the group".into() } else { format!("member {id}") }
}

/// A group's committed offset, which may be missing or removed.
pub fn offset(offset: Option<Offset>) -> String {
    let offset = offset.filter(|offset| *offset != Offset::NONE);
    offset.map_or_else(|| "no offset".into(), |offset| format!("offset {offset}"))
}

/// A key or a value. Escaped as in stories, which look for their keys in these texts.
pub fn bytes(bytes: Option<&Bytes>) -> String {
    bytes.map_or_else(|| "null".into(), |bytes| format!("{bytes:?}").trim_start_matches('b').into())
}

/// `once`, `twice`, `3 times`.
pub fn times(count: u64) -> String {
    match count {
        1 => "once".into(),
        2 => "twice".into(),
        count => format!("{count} times"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_count_from_one() {
        assert_eq!([0, 1, 1_000, 2_002].map(producer), ["p1", "p1.2", "p2", "p3.3"]);
        assert_eq!(servers(&[NodeId(1), NodeId(100), NodeId(101)]), "b1, b100, c1");
        assert_eq!(servers(&[NodeId::NONE]), "nobody");
        assert_eq!(consumer(0), "k1");
    }
}
