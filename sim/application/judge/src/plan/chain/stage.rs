//! What an application is doing after a fault, and so which requests come next.

use seedlog::message::Api;

use super::pool::{Family, Link, Occasion};
use crate::fault::{Action, Fault, Target, When};

/// The steps of a start in their order. A rebalance begins at `Join`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    Connect,
    Join,
    Sync,
    FindPosition,
    Restore,
    /// The first heartbeat, fetch, send and commit after a recovery.
    Resume,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stage {
    Working,
    /// An instance starts or rejoins its group, and has come to this step.
    Recovering(Step),
    /// It finishes its work after SIGTERM, and another then starts.
    ShuttingDown,
    /// It repeats a request that has failed.
    Retrying(Target),
    /// A request is delayed, or keeps failing. The application then continues as before.
    Waiting(Box<Stage>),
}

fn step_of(link: &Link) -> Step {
    match (link.occasion, link.fault.request.api()) {
        (Occasion::Restore, _) => Step::Restore,
        (Occasion::Work, _) => Step::Resume,
        (Occasion::Recovery, Some(Api::JoinGroup)) => Step::Join,
        (Occasion::Recovery, Some(Api::SyncGroup)) => Step::Sync,
        (Occasion::Recovery, Some(Api::OffsetFetch | Api::ListOffsets)) => Step::FindPosition,
        (Occasion::Recovery, _) => Step::Connect,
    }
}

/// Returns whether clients send a request whatever the application is waiting for.
fn is_heartbeat(fault: &Fault) -> bool {
    fault.request == Api::Heartbeat || fault.request == Api::ConsumerGroupHeartbeat
}

/// Returns whether a client sends one request to find out where to repeat another.
fn is_lookup_for(lookup: Target, failed: Target) -> bool {
    let is_for_leader = [Api::Produce, Api::Fetch].iter().any(|api| failed == *api);
    failed.api().is_some()
        && lookup == if is_for_leader { Api::Metadata } else { Api::FindCoordinator }
}

impl Stage {
    /// Returns whether a fault is likely to fire now. `process` is that of the fault before it.
    pub fn admits(&self, link: &Link, process: Option<&String>) -> bool {
        let fault = &link.fault;
        let is_at_work = link.occasion == Occasion::Work;
        match self {
            Stage::Working => is_at_work,
            _ if process != Some(&fault.process) => false,
            Stage::Recovering(step) => {
                let needs_rebalance = fault.request.is_none() || is_heartbeat(fault);
                if is_at_work {
                    *step >= Step::FindPosition || (needs_rebalance && *step > Step::Connect)
                } else {
                    step_of(link) >= *step
                }
            }
            // A second SIGTERM goes only to the next instance.
            Stage::ShuttingDown if is_at_work => {
                fault.action != Action::Terminate
                    && fault.request != Api::Fetch
                    && !is_heartbeat(fault)
            }
            Stage::ShuttingDown => true,
            Stage::Retrying(failed) => {
                fault.request == *failed
                    || fault.request.is_none()
                    || is_lookup_for(fault.request, *failed)
            }
            Stage::Waiting(_) => {
                is_at_work
                    && (fault.request.is_none()
                        || is_heartbeat(fault)
                        || (link.family == Family::Election && fault.when == When::Before))
            }
        }
    }

    /// Returns how likely the next fault is of a family.
    pub const fn weight(&self, family: Family) -> usize {
        match (self, family) {
            (Stage::Working, Family::Restart | Family::Rebalance | Family::Error) => 3,
            (Stage::Working, Family::Delay) => 2,
            (Stage::Recovering(_) | Stage::ShuttingDown, Family::Error | Family::Delay) => 4,
            (Stage::Recovering(Step::Restore), Family::Rebalance) => 6,
            (Stage::Retrying(_), Family::Error) => 5,
            (Stage::Waiting(_), Family::Rebalance) => 5,
            (Stage::Waiting(_), Family::Restart) => 2,
            _ => 1,
        }
    }

    pub fn after(&self, link: &Link) -> Stage {
        let step = step_of(link);
        let unchanged = match self {
            Stage::Waiting(before) => (**before).clone(),
            _ if step < Step::Resume => Stage::Recovering(step),
            Stage::ShuttingDown => Stage::Recovering(Step::Connect),
            Stage::Working | Stage::Recovering(_) | Stage::Retrying(_) => Stage::Working,
        };
        match link.family {
            Family::Restart if link.fault.action == Action::Terminate => Stage::ShuttingDown,
            Family::Restart => Stage::Recovering(Step::Connect),
            Family::Rebalance if link.fault.action.needs_second_instance() => {
                Stage::Recovering(Step::Connect)
            }
            Family::Rebalance => Stage::Recovering(Step::Join),
            Family::Delay if matches!(link.fault.action, Action::Slow | Action::Throttle) => {
                unchanged
            }
            // A member sends no heartbeat until it has joined.
            Family::Delay if step <= Step::Sync => Stage::Recovering(step.max(Step::Sync)),
            Family::Delay | Family::Outage => Stage::Waiting(unchanged.into()),
            Family::Error | Family::Election if unchanged != Stage::Working => unchanged,
            Family::Error | Family::Election if link.fault.request.is_none() => Stage::Working,
            Family::Error | Family::Election => Stage::Retrying(link.fault.request),
        }
    }
}
