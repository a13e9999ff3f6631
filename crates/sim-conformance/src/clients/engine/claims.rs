//! Before an application processes a partition, it reads the store's newest fencing token, proves
//! its ownership with a commit, and claims the next token.

use std::sync::Arc;

use seedlog::client::app::journal::{Command, Purpose};
use seedlog::message::store::{Fence, StoreRequest, StoreResponse};
use seedlog::op::{Op, Outcome};
use seedlog::time::Instant;

use super::Engine;
use super::commits::Reached;
use super::expected::{Expectation, answer_of_store, position};
use super::partition::PartitionState;
use crate::clients::context::Partition;

#[derive(Clone, Default)]
pub struct Claims {
    stage: Stage,
    not_before: Instant,
    wanted: Vec<PendingClaim>,
    /// The offsets of the commit that proves ownership.
    reached: Vec<Reached>,
}

#[derive(Clone)]
struct PendingClaim {
    partition: Partition,
    ownership: u64,
    fence: Fence,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Idle,
    /// Waiting for the store.
    Calling,
    Seen,
    Committing,
}

impl Claims {
    /// Returns whether the application must now prove that it owns the partitions.
    pub fn is_due(&self) -> bool {
        self.stage == Stage::Seen
    }

    pub fn sees(&mut self, outcome: &Outcome, expected: &Expectation<'_>) {
        let Some(StoreResponse::Tokens(newest)) = answer_of_store(outcome) else {
            return self.fails(expected);
        };
        self.wanted.iter_mut().zip(newest).for_each(|(it, newest)| it.fence.token = newest + 1);
        self.stage = Stage::Seen;
    }

    /// Processes the end of a commit or a transaction.
    pub fn ended(&mut self, is_committed: bool, expected: &mut Expectation<'_>) {
        if self.stage == Stage::Committing && is_committed {
            let fences = self.wanted.iter().map(|it| it.fence.clone()).collect();
            expected.calls(Command::Store(Purpose::Claim, StoreRequest::Claim { fences }));
            self.stage = Stage::Calling;
        } else if self.stage == Stage::Committing {
            self.fails(expected);
        }
    }

    fn fails(&mut self, expected: &Expectation<'_>) {
        *self = Claims { not_before: expected.later(), ..Claims::default() };
    }
}

impl Engine {
    pub(super) fn claims(&mut self, expected: &mut Expectation<'_>) {
        if self.claims.is_due() && !expected.app.is_exactly_once() && !self.commits.is_in_flight {
            let reached = self.confirms(expected);
            let positions = reached.iter().map(|(it, _, offset)| position(it, *offset)).collect();
            self.commits.is_in_flight = !reached.is_empty();
            if self.commits.is_in_flight {
                expected
                    .calls(Command::Consumer(Purpose::CommitClaimed, Op::Commit(Some(positions))));
                self.claims.reached = reached;
            }
        } else if expected.app.store && self.claims.stage == Stage::Idle {
            let wanted =
                self.partitions.iter().filter_map(|(it, lane)| self.wants(it, lane, expected));
            let wanted: Vec<PendingClaim> = wanted.collect();
            let may = !wanted.is_empty() && !self.commits.is_rewinding();
            if may && expected.has_come(self.claims.not_before) {
                let scopes = wanted.iter().map(|it| Arc::clone(&it.fence.scope)).collect();
                expected.calls(Command::Store(Purpose::Tokens, StoreRequest::Tokens { scopes }));
                (self.claims.stage, self.claims.wanted) = (Stage::Calling, wanted);
            }
        }
    }

    fn wants(
        &self,
        partition: &Partition,
        lane: &PartitionState,
        expected: &Expectation<'_>,
    ) -> Option<PendingClaim> {
        let has_work = !lane.held.is_empty()
            && (!self.leaves(partition) || lane.has_unfinished_work(expected));
        (has_work && lane.is_restored && lane.token.is_none()).then(|| {
            let scope = format!("{}/{}-{}", expected.app.group, partition.0, partition.1).into();
            let fence = Fence { scope, token: 0 };
            PendingClaim { partition: partition.clone(), ownership: lane.ownership, fence }
        })
    }

    /// Returns the offsets that prove ownership. They are the current positions, so the commit
    /// moves nothing.
    pub(super) fn confirms(&mut self, expected: &Expectation<'_>) -> Vec<Reached> {
        let stands = |it: &PendingClaim| {
            let lane =
                self.partitions.get(&it.partition).filter(|own| own.ownership == it.ownership)?;
            let offset = if expected.commits_first() { lane.committed } else { lane.done };
            Some((it.partition.clone(), it.ownership, offset.or(lane.start)?))
        };
        self.claims.wanted.retain(|it| stands(it).is_some());
        let reached: Vec<Reached> = self.claims.wanted.iter().filter_map(stands).collect();
        match reached.is_empty() {
            true => self.claims.fails(expected),
            false => self.claims.stage = Stage::Committing,
        }
        reached
    }

    pub(super) fn confirmed(&mut self, is_done: bool, expected: &mut Expectation<'_>) {
        self.commits.is_in_flight = false;
        let reached = std::mem::take(&mut self.claims.reached);
        if is_done {
            self.committed(&reached, true, expected);
        }
        // A partition that is being released is not retried.
        for PendingClaim { partition, .. } in self.claims.wanted.iter().filter(|_| !is_done) {
            let lacks = self.partitions.get(partition).is_some_and(|lane| lane.token.is_none());
            if lacks && self.leaves(partition) {
                self.partitions.remove(partition);
            }
        }
        self.claims.ended(is_done, expected);
    }

    pub(super) fn claimed(&mut self, outcome: &Outcome, expected: &Expectation<'_>) {
        let Some(StoreResponse::Claimed(given)) = answer_of_store(outcome) else {
            return self.claims.fails(expected);
        };
        for (it, is_given) in std::mem::take(&mut self.claims).wanted.iter().zip(given) {
            let lane = self.partitions.get_mut(&it.partition).filter(|_| *is_given);
            if let Some(lane) = lane.filter(|lane| lane.ownership == it.ownership) {
                lane.token = Some(it.fence.token);
            }
        }
        if given.contains(&false) {
            self.claims.fails(expected);
        }
    }
}
