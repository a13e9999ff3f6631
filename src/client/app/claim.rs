//! Claims the right to write to the external store for a partition: a token that the store gives
//! out.
//!
//! The group's generation cannot be the token. It starts at 1 again after the group was deleted or
//! has expired, and then the store would refuse every new owner as a zombie. So the store numbers
//! the owners itself. A new owner gets its number in three steps, before it processes any record of
//! the partition:
//!
//! 1. it asks the store for the newest token;
//! 2. it commits its position in the partition, which the coordinator accepts only from the present
//!    generation (KIP-447's fencing);
//! 3. it claims the token after the one of step 1, which the store gives out only once.
//!
//! So no zombie can take the token from the owner. Say the owner has token n. It saw n - 1 in step
//! 1, and its commit in step 2 proves that all earlier owners had lost the partition by then. An
//! earlier owner that saw less than n in its own step 1 cannot claim more than n, and n is taken.
//! One that saw n must still commit, and the coordinator refuses that. Whatever earlier owners have
//! written to the store, they wrote before n was given out, and so before the owner began.
//!
//! With exactly-once, step 2 is a transaction of its own. A plain commit that arrives late would
//! not be fenced, and could move the group back behind a later transaction.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;

use crate::client::app::AppSetup;
use crate::client::app::commit::{Reached, carried};
use crate::client::app::engine::{Ask, Engine, Partition, Purpose, Todo};
use crate::client::app::lane::{Lane, Right, Work};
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
    stage: Stage,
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
enum Stage {
    Idle {
        not_before: Instant,
    },
    /// Step 1: waits for the newest tokens.
    Asking,
    /// Has the newest tokens, and waits until no other commit is in flight, or for a transaction.
    Seen,
    Committing,
    Claiming,
}

impl Default for Stage {
    fn default() -> Self {
        Stage::Idle { not_before: Instant::ZERO }
    }
}

impl Claims {
    /// Whether step 2 is due.
    pub fn is_seen(&self) -> bool {
        self.stage == Stage::Seen
    }

    fn is_committing(&self) -> bool {
        self.stage == Stage::Committing
    }
}

/// The name under which the store counts a partition's tokens.
fn scope(setup: &AppSetup, (topic, partition): &Partition) -> Arc<str> {
    format!("{}/{topic}-{partition}", setup.group).into()
}

/// The token that goes with each write, so that the store refuses a process that has lost the
/// partition.
pub(super) fn fence(setup: &AppSetup, partition: &Partition, right: Right) -> Option<Fence> {
    // A member that has lost its partitions may not know it yet, and must not write (as KIP-447 has
    // it for commits).
    if setup.defects.has(Defect::ZombieConsumerEffect) {
        return None;
    }
    match right {
        Right::Held(token) => Some(Fence { scope: scope(setup, partition), token }),
        Right::Wanted | Right::Free => None,
    }
}

/// The token that came with a request.
fn token(request: &StoreRequest) -> Option<i64> {
    match request {
        StoreRequest::Put { fence, .. } | StoreRequest::Apply(Apply { fence, .. }) => {
            fence.as_ref().map(|fence| fence.token)
        }
        StoreRequest::Get { .. } | StoreRequest::Tokens { .. } | StoreRequest::Claim { .. } => None,
    }
}

/// The store's answer; none if the call has failed.
pub(super) fn store_response(outcome: &Outcome) -> Option<&StoreResponse> {
    let Outcome::Answered(response) = outcome else { return None };
    let Response::Store(response) = &**response else { return None };
    Some(response)
}

impl<P: Processor> Engine<P> {
    /// Takes the next step for partitions that need a token.
    pub(super) fn claim_lanes(&mut self, now: Instant, todo: &mut Todo) {
        match self.claims.stage {
            Stage::Idle { not_before } => {
                let targets = self.claimable();
                if targets.is_empty() || self.commit.is_rewinding() {
                    return;
                }
                if not_before > now {
                    return self.wake_at(not_before);
                }
                let scopes = targets.iter().map(|target| scope(&self.setup, &target.partition));
                let request = StoreRequest::Tokens { scopes: scopes.collect() };
                todo.asks.push(Ask::Store(Purpose::Tokens, request));
                self.claims = Claims { stage: Stage::Asking, targets };
            }
            Stage::Seen if !self.is_transactional() && self.commit.in_flight.is_none() => {
                self.commit_claimed(now, todo);
            }
            Stage::Seen | Stage::Asking | Stage::Committing | Stage::Claiming => {}
        }
    }

    /// Partitions whose records wait for a token. Their state comes first: the commit of step 2
    /// replaces what the last owner has noted of the changelog, so that must have been read.
    fn claimable(&self) -> Vec<Target> {
        let waits = |(partition, lane): &(&Partition, &Lane)| {
            let wants = lane.right == Right::Wanted && lane.restored && !lane.entries.is_empty();
            wants
                && (!self.leaves(partition) || lane.begun().is_some() || self.has_unfinished(lane))
        };
        let target = |(partition, lane): (&Partition, &Lane)| Target {
            partition: partition.clone(),
            ownership: lane.ownership,
            token: 0,
        };
        self.lanes.iter().filter(waits).map(target).collect()
    }

    fn claim_again(&mut self, now: Instant) {
        let not_before = now + self.setup.config.retry_backoff;
        self.claims = Claims { stage: Stage::Idle { not_before }, targets: Vec::new() };
    }

    /// Step 1 is answered: takes the newest tokens.
    pub(super) fn tokens_received(&mut self, now: Instant, outcome: &Outcome) {
        let Some(StoreResponse::Tokens(newest)) = store_response(outcome) else {
            return self.claim_again(now);
        };
        for (target, newest) in self.claims.targets.iter_mut().zip(newest) {
            target.token = newest + 1;
        }
        self.claims.stage = Stage::Seen;
    }

    /// The positions to commit in step 2; empty if this process has lost all these partitions.
    pub(super) fn claimed_positions(&mut self, now: Instant) -> Vec<Reached> {
        let (first, lanes) = (self.commits_first(), &self.lanes);
        let stands = |lane: &Lane| {
            let reached: Option<Offset> = if first { lane.committed } else { lane.done };
            reached.or(lane.start)
        };
        let mut positions = Vec::new();
        self.claims.targets.retain(|target| {
            let lane = lanes.get(&target.partition);
            let lane = lane.filter(|lane| lane.ownership == target.ownership);
            let at = lane.and_then(stands);
            positions.extend(at.map(|offset| (target.partition.clone(), target.ownership, offset)));
            at.is_some()
        });
        if positions.is_empty() {
            self.claim_again(now);
        } else {
            self.claims.stage = Stage::Committing;
        }
        positions
    }

    fn commit_claimed(&mut self, now: Instant, todo: &mut Todo) {
        let positions = self.claimed_positions(now);
        if positions.is_empty() {
            return;
        }
        let op = Op::Commit(Some(carried(&positions)));
        // No other commit may be in flight at the same time, or one could overtake the other.
        self.commit.in_flight = Some(positions);
        todo.asks.push(Ask::Consumer(Purpose::CommitClaimed, op));
    }

    /// Step 2 is answered: claims the tokens, or starts over.
    pub(super) fn claimed_committed(&mut self, now: Instant, outcome: &Outcome, todo: &mut Todo) {
        let positions = self.commit.in_flight.take().unwrap_or_default();
        if *outcome == Outcome::Done {
            self.commit_accepted(&positions);
            self.claim(todo);
        } else {
            self.leave_unclaimed();
            self.claim_again(now);
        }
    }

    /// A transaction has ended. If it was step 2 of a claim: goes on with step 3, or starts over if
    /// the transaction was aborted.
    pub(super) fn claim_transacted(&mut self, now: Instant, is_committed: bool, todo: &mut Todo) {
        match (self.claims.is_committing(), is_committed) {
            (true, true) => self.claim(todo),
            (true, false) => self.claim_again(now),
            (false, _) => {}
        }
    }

    fn claim(&mut self, todo: &mut Todo) {
        let fence = |target: &Target| Fence {
            scope: scope(&self.setup, &target.partition),
            token: target.token,
        };
        let fences = self.claims.targets.iter().map(fence).collect();
        self.claims.stage = Stage::Claiming;
        todo.asks.push(Ask::Store(Purpose::Claim, StoreRequest::Claim { fences }));
    }

    /// Drops partitions that this process must give up anyway: there is no time for another try,
    /// and the next owner processes the rest.
    fn leave_unclaimed(&mut self) {
        for target in take(&mut self.claims.targets) {
            let is_it = |lane: &Lane| lane.right == Right::Wanted;
            if self.leaves(&target.partition)
                && self.lanes.get(&target.partition).is_some_and(is_it)
            {
                self.lanes.remove(&target.partition);
                self.transaction.break_off();
            }
        }
    }

    /// Step 3 is answered: this process may write for the partitions whose tokens it has got.
    pub(super) fn claimed(&mut self, now: Instant, outcome: &Outcome) {
        let Some(StoreResponse::Claimed(given)) = store_response(outcome) else {
            // The store may have given the tokens out. Then the next try claims the ones after
            // them.
            return self.claim_again(now);
        };
        for (target, given) in take(&mut self.claims.targets).into_iter().zip(given) {
            if let Some(lane) = self.lanes.get_mut(&target.partition)
                && (lane.ownership, *given) == (target.ownership, true)
            {
                lane.right = Right::Held(target.token);
            }
        }
        let not_before =
            if given.contains(&false) { now + self.setup.config.retry_backoff } else { now };
        self.claims.stage = Stage::Idle { not_before };
    }

    /// The store has refused a request because of its token, and has done nothing. The record goes
    /// back to waiting, and a new token is claimed.
    pub(super) fn fenced(&mut self, task: &TaskRef, request: &StoreRequest) {
        let Some(entry) = self.entry(task) else { return };
        entry.work = Work::Waiting { not_before: Instant::ZERO };
        let lane = self.lanes.get_mut(&task.partition).expect("its entry was just found");
        // This process may have a newer token by now.
        if token(request).map(Right::Held) == Some(lane.right) {
            lane.right = Right::Wanted;
        }
    }
}
