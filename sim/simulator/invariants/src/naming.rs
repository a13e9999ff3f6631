//! Names for processes, offsets and keys, shared by violation messages and other simulator output.

use bytes::Bytes;
use seedlog::ids::{NodeId, Offset};

/// The number of record sources reserved for each producer, one for each incarnation.
pub const INCARNATIONS: u32 = 1_000;

/// Controller node IDs start above this value. Broker node IDs are at or below it.
pub const CONTROLLER_BASE: i32 = 100;

/// Returns the name of a broker or controller, such as `b1` or `c1`.
pub fn server(NodeId(id): NodeId) -> String {
    if id > CONTROLLER_BASE { format!("c{}", id - CONTROLLER_BASE) } else { format!("b{id}") }
}

/// Returns a list such as `b1, b2`, or `none`.
pub fn servers<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
    let nodes = nodes.into_iter().filter(|node| **node != NodeId::NONE);
    let names: Vec<String> = nodes.map(|node| server(*node)).collect();
    if names.is_empty() { "none".into() } else { names.join(", ") }
}

/// Returns the name of a consumer: `k1` for index 0.
pub fn consumer(index: u32) -> String {
    format!("k{}", index + 1)
}

/// Returns the name of a producer: `p1`, or `p1.2` in its second incarnation. `source` counts
/// producers and incarnations from 0.
pub fn producer(source: u32) -> String {
    match (source / INCARNATIONS + 1, source % INCARNATIONS + 1) {
        (producer, 1) => format!("p{producer}"),
        (producer, incarnation) => format!("p{producer}.{incarnation}"),
    }
}

/// Names the sender of an offset commit. Admin clients and standalone consumers have no member ID.
pub fn member(id: &str) -> String {
    if id.is_empty() { "a client outside the group".into() } else { format!("member {id}") }
}

/// Formats a committed offset, which may be missing or deleted.
pub fn offset(offset: Option<Offset>) -> String {
    let offset = offset.filter(|offset| *offset != Offset::NONE);
    offset.map_or_else(|| "no offset".into(), |offset| format!("offset {offset}"))
}

/// Formats a key or value as a quoted, escaped string, or as `null`.
pub fn bytes(bytes: Option<&Bytes>) -> String {
    bytes.map_or_else(|| "null".into(), |bytes| format!("{bytes:?}").trim_start_matches('b').into())
}

/// Formats a count as `once`, `twice` or `3 times`.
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
        assert_eq!(servers(&[NodeId::NONE]), "none");
        assert_eq!(consumer(0), "k1");
    }
}
