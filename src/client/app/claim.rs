//! Acquires the fencing token that allows a process to write to the external store for a partition.
//!
//! The group generation cannot serve as the token. It restarts at 1 after the group is deleted or
//! expires, and the store would then reject every new owner as a zombie. The store therefore issues
//! the tokens. Before a new owner processes any record of the partition, it takes three steps:
//!
//! 1. It reads the latest token from the store.
//! 2. It commits its offset for the partition. The coordinator accepts the commit only from the
//!    current generation (the fencing of KIP-447).
//! 3. It claims the token that follows the one from step 1. The store issues each token only once.
//!
//! A zombie cannot take the token from the owner. Suppose that the owner holds token n. It read n -
//! 1 in step 1, and its commit in step 2 proves that all earlier owners had lost the partition by
//! then. An earlier owner that read less than n cannot claim more than n, and n is taken. An
//! earlier owner that read n still has to commit, which the coordinator rejects. All writes of
//! earlier owners therefore happened before n was issued, and so before the owner started
//! processing.
//!
//! With exactly-once delivery, step 2 is a separate transaction. A delayed non-transactional commit
//! would not be fenced, and could overwrite the offset of a later transaction.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;

use crate::client::app::AppSetup;
use crate::client::app::commit::{Reached, to_positions};
use crate::client::app::engine::{Command, Engine, Partition, Purpose, TurnOutput};
use crate::client::app::partition_state::{PartitionState, Work, WriteAccess};
use crate::client::app::processor::Processor;
use crate::client::app::task::TaskRef;
use crate::defect::Defect;
use crate::ids::Offset;
use crate::message::Response;
use crate::message::store::{Apply, Fence, StoreRequest, StoreResponse};
use crate::op::{Op, Outcome};
use crate::time::Instant;

/// The partitions that are being claimed. They go through the steps together.
#[derive(Clone, Debug, Default)]
pub(super) struct Claims {
    stage: ClaimStage,
    targets: Vec<Target>,
}

#[derive(Clone, Debug)]
struct Target {
    partition: Partition,
    ownership: u64,
    /// The token to claim.
    token: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClaimStage {
    Idle {
        not_before: Instant,
    },
    /// Step 1: waiting for the latest tokens.
    FetchingTokens,
    /// The latest tokens have arrived. Waiting until no other commit is in flight, or for a
    /// transaction.
    Seen,
    Committing,
    Claiming,
}

impl Default for ClaimStage {
    fn default() -> Self {
        ClaimStage::Idle { not_before: Instant::ZERO }
    }
}

impl Claims {
    /// Returns whether step 2 is due.
    pub fn is_seen(&self) -> bool {
        self.stage == ClaimStage::Seen
    }

    fn is_committing(&self) -> bool {
        self.stage == ClaimStage::Committing
    }
}

/// Returns the name under which the store tracks a partition's tokens.
fn scope(setup: &AppSetup, (topic, partition): &Partition) -> Arc<str> {
    format!("{}/{topic}-{partition}", setup.group).into()
}

/// Returns the token to attach to each write, so that the store rejects a process that has lost the
/// partition.
pub(super) fn fence(setup: &AppSetup, partition: &Partition, right: WriteAccess) -> Option<Fence> {
    // A member may not have detected yet that it lost its partitions, and must not write. KIP-447
    // applies the same rule to commits. The defect ignores this.
    if setup.defects.has(Defect::ZombieConsumerEffect) {
        return None;
    }
    match right {
        WriteAccess::Held(token) => Some(Fence { scope: scope(setup, partition), token }),
        WriteAccess::Needed | WriteAccess::Free => None,
    }
}

/// Returns the token attached to a request.
fn token(request: &StoreRequest) -> Option<i64> {
    match request {
        StoreRequest::Put { fence, .. } | StoreRequest::Apply(Apply { fence, .. }) => {
            fence.as_ref().map(|fence| fence.token)
        }
        StoreRequest::Get { .. } | StoreRequest::Tokens { .. } | StoreRequest::Claim { .. } => None,
    }
}

/// Returns the store's response, or `None` if the call failed.
pub(super) fn store_response(outcome: &Outcome) -> Option<&StoreResponse> {
    let Outcome::Answered(response) = outcome else { return None };
    let Response::Store(response) = &**response else { return None };
    Some(response)
}

impl<P: Processor> Engine<P> {
    /// Advances the claim for partitions that need a token.
    pub(super) fn claim_partitions(&mut self, now: Instant, turn: &mut TurnOutput) {
        match self.claims.stage {
            ClaimStage::Idle { not_before } => {
                let targets = self.claimable();
                if targets.is_empty() || self.commit.is_rewinding() {
                    return;
                }
                if not_before > now {
                    return self.wake_at(not_before);
                }
                let scopes = targets.iter().map(|target| scope(&self.setup, &target.partition));
                let request = StoreRequest::Tokens { scopes: scopes.collect() };
                turn.commands.push(Command::Store(Purpose::Tokens, request));
                self.claims = Claims { stage: ClaimStage::FetchingTokens, targets };
            }
            ClaimStage::Seen if !self.is_transactional() && self.commit.in_flight.is_none() => {
                self.commit_claimed(now, turn);
            }
            ClaimStage::Seen
            | ClaimStage::FetchingTokens
            | ClaimStage::Committing
            | ClaimStage::Claiming => {}
        }
    }

    /// Returns the partitions whose records are waiting for a token. The state must be restored
    /// first, because the commit in step 2 overwrites the changelog epoch that the previous owner
    /// committed.
    fn claimable(&self) -> Vec<Target> {
        let waits = |(partition, state): &(&Partition, &PartitionState)| {
            let wants =
                state.right == WriteAccess::Needed && state.restored && !state.entries.is_empty();
            wants
                && (!self.leaves(partition)
                    || state.begun().is_some()
                    || self.has_unfinished(state))
        };
        let target = |(partition, state): (&Partition, &PartitionState)| Target {
            partition: partition.clone(),
            ownership: state.ownership,
            token: 0,
        };
        self.partitions.iter().filter(waits).map(target).collect()
    }

    fn claim_again(&mut self, now: Instant) {
        let not_before = now + self.setup.config.retry_backoff;
        self.claims = Claims { stage: ClaimStage::Idle { not_before }, targets: Vec::new() };
    }

    /// Handles the result of step 1: the latest tokens.
    pub(super) fn tokens_received(&mut self, now: Instant, outcome: &Outcome) {
        let Some(StoreResponse::Tokens(newest)) = store_response(outcome) else {
            return self.claim_again(now);
        };
        for (target, newest) in self.claims.targets.iter_mut().zip(newest) {
            target.token = newest + 1;
        }
        self.claims.stage = ClaimStage::Seen;
    }

    /// Returns the offsets to commit in step 2. The result is empty if this process has lost all of
    /// the partitions.
    pub(super) fn claimed_positions(&mut self, now: Instant) -> Vec<Reached> {
        let first = self.commits_first();
        let partitions = &self.partitions;
        let position_of = |state: &PartitionState| {
            let reached: Option<Offset> = if first { state.committed } else { state.done };
            reached.or(state.start)
        };
        let mut positions = Vec::new();
        self.claims.targets.retain(|target| {
            let state = partitions.get(&target.partition);
            let state = state.filter(|state| state.ownership == target.ownership);
            let at = state.and_then(position_of);
            positions.extend(at.map(|offset| (target.partition.clone(), target.ownership, offset)));
            at.is_some()
        });
        if positions.is_empty() {
            self.claim_again(now);
        } else {
            self.claims.stage = ClaimStage::Committing;
        }
        positions
    }

    fn commit_claimed(&mut self, now: Instant, turn: &mut TurnOutput) {
        let positions = self.claimed_positions(now);
        if positions.is_empty() {
            return;
        }
        let op = Op::Commit(Some(to_positions(&positions)));
        // No other commit may be in flight at the same time, or the two could be reordered.
        self.commit.in_flight = Some(positions);
        turn.commands.push(Command::Consumer(Purpose::CommitClaimed, op));
    }

    /// Handles the result of step 2: claims the tokens, or starts over if the commit failed.
    pub(super) fn claimed_committed(
        &mut self,
        now: Instant,
        outcome: &Outcome,
        turn: &mut TurnOutput,
    ) {
        let positions = self.commit.in_flight.take().unwrap_or_default();
        if *outcome == Outcome::Done {
            self.commit_accepted(&positions);
            self.claim(turn);
        } else {
            self.leave_unclaimed();
            self.claim_again(now);
        }
    }

    /// Handles the end of a transaction. If it was step 2 of a claim, continues with step 3, or
    /// starts over if it was aborted.
    pub(super) fn claim_transacted(
        &mut self,
        now: Instant,
        is_committed: bool,
        turn: &mut TurnOutput,
    ) {
        match (self.claims.is_committing(), is_committed) {
            (true, true) => self.claim(turn),
            (true, false) => self.claim_again(now),
            (false, _) => {}
        }
    }

    fn claim(&mut self, turn: &mut TurnOutput) {
        let fence = |target: &Target| Fence {
            scope: scope(&self.setup, &target.partition),
            token: target.token,
        };
        let fences = self.claims.targets.iter().map(fence).collect();
        self.claims.stage = ClaimStage::Claiming;
        turn.commands.push(Command::Store(Purpose::Claim, StoreRequest::Claim { fences }));
    }

    /// Drops the unclaimed partitions that are being given up anyway. There is no time for a retry,
    /// and the next owner processes the remaining records.
    fn leave_unclaimed(&mut self) {
        for target in take(&mut self.claims.targets) {
            let is_match = |state: &PartitionState| state.right == WriteAccess::Needed;
            if self.leaves(&target.partition)
                && self.partitions.get(&target.partition).is_some_and(is_match)
            {
                self.partitions.remove(&target.partition);
                self.transaction.break_off();
            }
        }
    }

    /// Handles the result of step 3: enables writes for the partitions whose tokens were granted.
    pub(super) fn claimed(&mut self, now: Instant, outcome: &Outcome) {
        let Some(StoreResponse::Claimed(given)) = store_response(outcome) else {
            // The store may have issued the tokens. In that case the retry claims the following
            // ones.
            return self.claim_again(now);
        };
        for (target, given) in take(&mut self.claims.targets).into_iter().zip(given) {
            if let Some(state) = self.partitions.get_mut(&target.partition)
                && (state.ownership, *given) == (target.ownership, true)
            {
                state.right = WriteAccess::Held(target.token);
            }
        }
        let not_before =
            if given.contains(&false) { now + self.setup.config.retry_backoff } else { now };
        self.claims.stage = ClaimStage::Idle { not_before };
    }

    /// Handles a request that the store rejected because of its token. The request had no effect,
    /// so the record is queued again and a new token is claimed.
    pub(super) fn fenced(&mut self, task: &TaskRef, request: &StoreRequest) {
        let Some(entry) = self.entry(task) else { return };
        entry.work = Work::Waiting { not_before: Instant::ZERO };
        let state = self
            .partitions
            .get_mut(&task.partition)
            .expect("the partition holds the entry that was just found");
        // This process may already have a newer token.
        if token(request).map(WriteAccess::Held) == Some(state.right) {
            state.right = WriteAccess::Needed;
        }
    }
}
