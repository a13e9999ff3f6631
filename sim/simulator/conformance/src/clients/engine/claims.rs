//! Before an application processes a partition, it reads the store's newest fencing token, proves
//! its ownership with a commit, and claims the next token.

use std::sync::Arc;

use seedlog::client::app::journal::{Command, Purpose};
use seedlog::message::store::{Fence, StoreRequest, StoreResponse};
use seedlog::op::{Op, Outcome};
use seedlog::time::Instant;

use super::Engine;
use super::commits::OwnedOffset;
use super::expected::{Expectation, position, store_response};
use super::partition::PartitionState;
use crate::clients::context::Partition;

#[derive(Clone, Default)]
pub struct Claims {
    stage: ClaimStage,
    not_before: Instant,
    pending: Vec<PendingClaim>,
    /// The offsets of the commit that proves ownership.
    reached: Vec<OwnedOffset>,
}

#[derive(Clone)]
struct PendingClaim {
    partition: Partition,
    ownership: u64,
    fence: Fence,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum ClaimStage {
    #[default]
    Idle,
    /// Waiting for the store.
    Calling,
    Seen,
    Committing,
}

impl Claims {
    /// Returns whether the application must now prove that it owns the partitions.
    pub fn must_verify(&self) -> bool {
        self.stage == ClaimStage::Seen
    }

    pub fn on_tokens(&mut self, outcome: &Outcome, expected: &Expectation<'_>) {
        let Some(StoreResponse::Tokens(newest)) = store_response(outcome) else {
            return self.fails(expected);
        };
        self.pending.iter_mut().zip(newest).for_each(|(it, newest)| it.fence.token = newest + 1);
        self.stage = ClaimStage::Seen;
    }

    /// Processes the end of a commit or a transaction.
    pub fn ended(&mut self, is_committed: bool, expected: &mut Expectation<'_>) {
        if self.stage == ClaimStage::Committing && is_committed {
            let fences = self.pending.iter().map(|it| it.fence.clone()).collect();
            expected.calls(Command::Store(Purpose::Claim, StoreRequest::Claim { fences }));
            self.stage = ClaimStage::Calling;
        } else if self.stage == ClaimStage::Committing {
            self.fails(expected);
        }
    }

    fn fails(&mut self, expected: &Expectation<'_>) {
        *self = Claims { not_before: expected.later(), ..Claims::default() };
    }
}

impl Engine {
    pub(super) fn claims(&mut self, expected: &mut Expectation<'_>) {
        if self.claims.must_verify()
            && !expected.app.is_exactly_once()
            && !self.commits.is_in_flight
        {
            let reached = self.confirms(expected);
            let positions = reached.iter().map(|(it, _, offset)| position(it, *offset)).collect();
            self.commits.is_in_flight = !reached.is_empty();
            if self.commits.is_in_flight {
                expected
                    .calls(Command::Consumer(Purpose::CommitClaimed, Op::Commit(Some(positions))));
                self.claims.reached = reached;
            }
        } else if expected.app.store && self.claims.stage == ClaimStage::Idle {
            let pending =
                self.partitions.iter().filter_map(|(it, state)| self.wants(it, state, expected));
            let pending: Vec<PendingClaim> = pending.collect();
            let is_allowed = !pending.is_empty() && !self.commits.is_rewinding();
            if is_allowed && expected.is_due(self.claims.not_before) {
                let scopes = pending.iter().map(|it| Arc::clone(&it.fence.scope)).collect();
                expected.calls(Command::Store(Purpose::Tokens, StoreRequest::Tokens { scopes }));
                self.claims.stage = ClaimStage::Calling;
                self.claims.pending = pending;
            }
        }
    }

    fn wants(
        &self,
        partition: &Partition,
        state: &PartitionState,
        expected: &Expectation<'_>,
    ) -> Option<PendingClaim> {
        let has_work = !state.held.is_empty()
            && (!self.leaves(partition) || state.has_unfinished_work(expected));
        (has_work && state.is_restored && state.token.is_none()).then(|| {
            let scope = format!("{}/{}-{}", expected.app.group, partition.0, partition.1).into();
            let fence = Fence { scope, token: 0 };
            PendingClaim { partition: partition.clone(), ownership: state.ownership, fence }
        })
    }

    /// Returns the offsets that prove ownership. They are the current positions, so the commit
    /// moves nothing.
    pub(super) fn confirms(&mut self, expected: &Expectation<'_>) -> Vec<OwnedOffset> {
        let stands = |it: &PendingClaim| {
            let state = self
                .partitions
                .get(&it.partition)
                .filter(|state| state.ownership == it.ownership)?;
            let offset = if expected.commits_first() { state.committed } else { state.done };
            Some((it.partition.clone(), it.ownership, offset.or(state.start)?))
        };
        self.claims.pending.retain(|it| stands(it).is_some());
        let reached: Vec<OwnedOffset> = self.claims.pending.iter().filter_map(stands).collect();
        match reached.is_empty() {
            true => self.claims.fails(expected),
            false => self.claims.stage = ClaimStage::Committing,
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
        if !is_done {
            for PendingClaim { partition, .. } in &self.claims.pending {
                let lacks =
                    self.partitions.get(partition).is_some_and(|state| state.token.is_none());
                if lacks && self.leaves(partition) {
                    self.partitions.remove(partition);
                }
            }
        }
        self.claims.ended(is_done, expected);
    }

    pub(super) fn claimed(&mut self, outcome: &Outcome, expected: &Expectation<'_>) {
        let Some(StoreResponse::Claimed(given)) = store_response(outcome) else {
            return self.claims.fails(expected);
        };
        for (it, is_granted) in std::mem::take(&mut self.claims).pending.iter().zip(given) {
            let state = self.partitions.get_mut(&it.partition).filter(|_| *is_granted);
            if let Some(state) = state.filter(|state| state.ownership == it.ownership) {
                state.token = Some(it.fence.token);
            }
        }
        if given.contains(&false) {
            self.claims.fails(expected);
        }
    }
}
