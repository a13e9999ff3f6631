//! Detects dependency cycles among transactions: G1c and precommitted-read.
//!
//! An operation is a committed transaction. It writes records, and it reads its input from its
//! group's previous offsets up to the offsets that it commits. Kafka does not guarantee the order
//! of concurrent transactions' writes to a partition (G0), so only read dependencies count.

mod graph;

use std::collections::BTreeMap;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::ids::{Offset, PartitionId, ProducerId};

use super::checks::{Check, CheckResults};
pub use graph::{Cycle, Dependency, Graph};

/// The number of operations that are checked together. It exceeds the number of concurrent ones.
const WINDOW: usize = 1 << 12;

/// A coordinator's decision: the producer ID and the offset in the coordinator's log.
type Operation = (ProducerId, Offset);

/// The recent writes and reads of transactions.
#[derive(Clone, Debug, Default)]
pub struct Cycles {
    operations: IndexMap<Operation, Accesses, FxBuildHasher>,
}

/// Offset ranges with exclusive ends.
#[derive(Clone, Debug, Default)]
struct Accesses {
    writes: Vec<(PartitionId, Offset, Offset)>,
    reads: Vec<(PartitionId, Offset, Offset)>,
}

impl Cycles {
    /// Records that a committed transaction wrote these offsets.
    pub fn wrote(
        &mut self,
        operation: Operation,
        range: (PartitionId, Offset, Offset),
        checks: &mut CheckResults,
    ) {
        self.of(operation, checks).writes.push(range);
    }

    /// Records that a committed transaction read these offsets.
    pub fn read(
        &mut self,
        operation: Operation,
        range: (PartitionId, Offset, Offset),
        checks: &mut CheckResults,
    ) {
        self.of(operation, checks).reads.push(range);
    }

    fn of(&mut self, operation: Operation, checks: &mut CheckResults) -> &mut Accesses {
        if self.operations.len() >= 2 * WINDOW && !self.operations.contains_key(&operation) {
            self.judge(checks);
            self.operations.drain(..WINDOW);
        }
        self.operations.entry(operation).or_default()
    }

    /// Checks the remembered operations for cycles.
    pub fn judge(&self, checks: &mut CheckResults) {
        if self.operations.values().all(|accesses| accesses.reads.is_empty()) {
            return;
        }
        let cycles = self.graph().cycles(&[Dependency::WriteRead]);
        let (internal, others): (Vec<_>, Vec<_>) =
            cycles.into_iter().partition(|cycle| cycle.steps.len() == 1);
        for (check, found) in [(Check::PrecommittedRead, internal), (Check::CircularRead, others)] {
            let cycle = found.first();
            checks.expect(check, cycle.is_none(), || {
                cycle.map(ToString::to_string).unwrap_or_default().into()
            });
        }
    }

    fn graph(&self) -> Graph {
        let mut graph = Graph::default();
        let mut written: BTreeMap<(PartitionId, Offset), (Offset, usize)> = BTreeMap::new();
        for ((producer, at), accesses) in &self.operations {
            let node = graph.operation(format!(
                "the transaction of producer id {producer} decided at offset {at}"
            ));
            for (id, from, to) in &accesses.writes {
                written.insert((*id, *to), (*from, node));
            }
        }
        for (node, accesses) in self.operations.values().enumerate() {
            for (id, from, to) in &accesses.reads {
                // A transaction was read if its first record is before the end of the read and its
                // marker is after the start.
                let near = written.range((*id, from.next())..);
                let near = near.take_while(|((other, _), (first, _))| other == id && first < to);
                for (_, (first, writer)) in near {
                    let reason = format!("it wrote {id} offset {first}, which the latter read");
                    graph.edge(*writer, node, Dependency::WriteRead, reason);
                }
            }
        }
        graph
    }

    /// Returns the number of remembered operations.
    #[must_use]
    pub fn size(&self) -> usize {
        self.operations.len()
    }
}
