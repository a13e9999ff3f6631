//! An application commits processed records, one commit at a time. With at-most-once, it commits
//! before processing. When the committed offsets are uncertain, it fetches them and seeks back.

use seedlog::client::app::journal::{Command, Purpose};
use seedlog::ids::Offset;
use seedlog::op::{Op, Outcome, SeekTo};
use seedlog::time::Instant;

use super::expected::{Expectation, position};
use super::partition::PartitionState;
use super::{Engine, Lifecycle};
use crate::clients::context::Partition;

/// A partition, the id of one ownership of it, and an offset.
pub type OwnedOffset = (Partition, u64, Offset);

#[derive(Clone, Default)]
pub struct Commits {
    pub is_in_flight: bool,
    not_before: Instant,
    /// When the application must fetch the committed offsets.
    rewind: Option<Instant>,
    is_fetching: bool,
    /// The number of seeks in progress.
    seeks: usize,
}

impl Commits {
    pub fn is_rewinding(&self) -> bool {
        self.rewind.is_some() || self.is_fetching || self.seeks > 0
    }

    pub fn must_rewind(&mut self) {
        self.rewind = Some(Instant::ZERO);
        self.seeks = 0;
    }

    pub fn on_seek_done(&mut self) {
        self.seeks = self.seeks.saturating_sub(1);
    }

    pub fn sends(&mut self, reached: Vec<OwnedOffset>, expected: &mut Expectation<'_>) {
        let positions = reached.iter().map(|(it, _, offset)| position(it, *offset)).collect();
        self.is_in_flight = true;
        self.not_before = expected.now + expected.app.config.commit_interval;
        expected.calls(Command::Consumer(Purpose::Commit(reached), Op::Commit(Some(positions))));
    }
}

impl Engine {
    pub(super) fn uncommitted(&self, expected: &Expectation<'_>) -> Vec<OwnedOffset> {
        let ahead = |(partition, state): (&Partition, &PartitionState)| {
            let polled = state.held.back().map(|it| it.offset.next()).or(state.done);
            let reached = match expected.commits_first() {
                true => polled.filter(|_| self.lifecycle == Lifecycle::Working),
                false => state.done,
            };
            let offset = reached.filter(|_| reached > state.committed)?;
            Some((partition.clone(), state.ownership, offset))
        };
        self.partitions.iter().filter_map(ahead).collect()
    }

    pub(super) fn commits(&mut self, expected: &mut Expectation<'_>) {
        let reached = self.uncommitted(expected);
        let is_urgent = expected.commits_first() || self.lifecycle == Lifecycle::Draining;
        let commits = &mut self.commits;
        let is_allowed = !commits.is_in_flight && !commits.is_rewinding() && !reached.is_empty();
        if is_allowed && (is_urgent || expected.is_due(commits.not_before)) {
            commits.sends(reached, expected);
        }
    }

    pub(super) fn committed(
        &mut self,
        reached: &[OwnedOffset],
        is_done: bool,
        expected: &Expectation<'_>,
    ) {
        self.commits.is_in_flight = false;
        if !is_done && expected.commits_first() {
            return self.commits.must_rewind();
        }
        if !is_done {
            self.commits.not_before = expected.later();
        }
        for (partition, ownership, offset) in reached {
            let leaves = self.leaves(partition);
            let state = self.partitions.get_mut(partition).filter(|it| it.ownership == *ownership);
            match state {
                Some(state) if is_done => state.committed = state.committed.max(Some(*offset)),
                // The next owner reprocesses these records.
                Some(state) if leaves => state.done = state.committed,
                Some(_) | None => {}
            }
        }
    }

    pub(super) fn rewinds(&mut self, expected: &mut Expectation<'_>) {
        let is_decided = !expected.app.is_exactly_once() || self.transaction.has_id;
        let is_allowed = is_decided && !self.commits.is_fetching;
        if self.commits.rewind.take_if(|at| is_allowed && expected.is_due(*at)).is_none() {
            return;
        }
        self.forgets(expected);
        self.commits.is_fetching = !self.partitions.is_empty();
        if self.commits.is_fetching {
            let all = self.partitions.keys().cloned().collect();
            expected.calls(Command::Consumer(Purpose::Committed, Op::Committed(all)));
        }
    }

    /// Drops the records that will be polled again, and the state derived from them.
    pub(super) fn forgets(&mut self, expected: &Expectation<'_>) {
        for state in self.partitions.values_mut() {
            state.held.retain(|it| expected.commits_first() && Some(it.offset) < state.committed);
            if !expected.commits_first() {
                self.ownerships += 1;
                state.ownership = self.ownerships;
                state.is_restored = expected.changelog().is_none();
            }
        }
    }

    pub(super) fn on_rewind_offsets(&mut self, outcome: &Outcome, expected: &mut Expectation<'_>) {
        self.commits.is_fetching = false;
        let Outcome::Committed(positions) = outcome else {
            self.commits.rewind = Some(expected.later());
            return;
        };
        // Another rewind became necessary after the request, so the response may be stale.
        if self.commits.rewind.is_some() {
            return;
        }
        for found in positions.iter() {
            let topic = found.topic.clone();
            let partition = found.partition;
            let Some(state) = self.partitions.get_mut(&(topic.clone(), partition)) else {
                continue;
            };
            // A replaced coordinator does not have the last transaction.
            let committed = state.committed.filter(|_| expected.app.is_exactly_once());
            let fetched = Some(found.offset).filter(|offset| *offset != Offset::NONE);
            state.committed = fetched.and(fetched.max(committed));
            state.done =
                state.committed.min(state.held.front().map(|it| it.offset).or(state.committed));
            if let Some(to) = state.committed.or(state.start).map(SeekTo::Offset) {
                expected.calls(Command::Consumer(Purpose::Seek, Op::Seek { topic, partition, to }));
                self.commits.seeks += 1;
            }
        }
    }
}
