//! Draws chains: an input shape, and several faults that overlap.
//!
//! As in a swarm, each chain uses only some kinds of fault. `pool` has the faults that are
//! possible, `stage` says which requests follow each, and `shape` draws the inputs.

mod pool;
mod shape;
mod stage;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use seedlog::message::Api;
use seedlog::rng::Rng;
use strum::VariantArray as _;

use self::pool::{Family, Link, Occasion, Pool};
use self::shape::Shapes;
use self::stage::Stage;
use super::{Case, Planner, Position, early_kill};
use crate::fault::Action::{self, *};
use crate::fault::{
    Class, EPOCH_ERRORS, Fault, MAX_SLOW_MILLIS, REPLICATION_ERRORS, retriable_errors,
    temporary_statuses,
};

/// The numbers of faults in a chain, each as often as it is drawn.
const LENGTHS: [usize; 10] = [2, 2, 3, 3, 3, 4, 4, 4, 5, MAX_LENGTH];
const MAX_LENGTH: usize = 6;
/// How often a chain is drawn before the plan counts as having no new one.
const MAX_DRAWS: usize = 500;
const MIN_DELAY_MILLIS: u64 = 50;
/// A delay in a recovery must leave time for the next fault, such as one at a heartbeat.
const MIN_RECOVERY_DELAY_MILLIS: u64 = 1_500;
const MIN_SLOW_MILLIS: u64 = 20;
/// A slow server stays slow while the other faults happen.
const MIN_SLOW_SECONDS: u64 = 10;
const MAX_ATTEMPTS: u64 = 30;

pub(super) struct Chains {
    pool: Pool,
    shapes: Shapes,
    rng: Rng,
    /// The possible settings of the brokers. They have their own generator, so that a setting that
    /// the user has fixed or skipped leaves the rest of each chain as it is.
    settings: Vec<Fault>,
    settings_rng: Rng,
    drawn: BTreeSet<Vec<Fault>>,
    /// The faults of each known failure.
    avoided: Vec<Vec<Fault>>,
}

/// Returns a number for which each order of magnitude in the range is equally likely.
fn scaled(rng: &mut Rng, min: u64, max: u64) -> u64 {
    let min = min.clamp(1, max.max(1));
    let low = min << rng.below(u64::from((max.max(min) / min).ilog2()) + 1);
    let high = (low * 2 - 1).min(max.max(low));
    low + rng.below(high - low + 1)
}

/// Returns whether some faults have those of a failure in the same order, whatever their moments
/// and their lengths are.
pub fn includes(faults: &[Fault], failure: &[Fault]) -> bool {
    let mut rest = faults.iter();
    failure.iter().all(|known| {
        rest.any(|fault| {
            fault.action == known.action
                && fault.process == known.process
                && (known.request.is_none() || fault.request == known.request)
                && fault.call == known.call
        })
    })
}

impl Chains {
    /// `singles` are the single faults of the plan.
    pub fn new(planner: &Planner<'_>, singles: &[Fault]) -> Chains {
        let scope = planner.scope;
        let seed =
            scope.seed ^ (scope.shard.index << 32) ^ (u64::from(scope.earlier_searches) << 48);
        Chains {
            pool: Pool::new(planner, singles),
            shapes: Shapes::new(planner),
            rng: Rng::from_number(seed),
            settings: if scope.has_any(&[Class::Load]) { planner.settings() } else { Vec::new() },
            settings_rng: Rng::from_number(!seed),
            drawn: BTreeSet::new(),
            avoided: Vec::new(),
        }
    }

    /// Keeps later chains from having these faults.
    pub fn avoid(&mut self, faults: &[Fault]) {
        if !faults.is_empty() {
            self.avoided.push(faults.to_vec());
        }
    }

    /// Draws a new chain. `begins_trial` says whether it may choose its cluster.
    pub fn draw(&mut self, begins_trial: bool) -> Option<Case> {
        (0..MAX_DRAWS).find_map(|_| {
            // A shape alone costs little, because nothing has to recover.
            let is_shape = self.shapes.are_tested_alone && self.rng.chance(1, 4);
            let links = if is_shape { Vec::new() } else { self.draw_links() };
            if links.is_empty() && !self.shapes.are_tested_alone {
                return None;
            }
            let mut faults = self.shapes.draw(&mut self.rng, begins_trial, &links);
            if begins_trial && !links.is_empty() {
                let settings = self.settings.iter().filter(|_| self.settings_rng.chance(1, 5));
                faults.splice(..0, settings.cloned());
            }
            let has_own_cluster = faults.iter().any(Fault::affects_later_rounds);
            faults.extend(links);
            let is_known = self.avoided.iter().any(|failure| includes(&faults, failure));
            let is_new = !faults.is_empty() && !is_known && self.drawn.insert(faults.clone());
            let position = if has_own_cluster { Position::First } else { Position::Middle };
            is_new.then(|| Case::new(faults, position, false))
        })
    }

    /// Returns the actions that the next chain may use.
    fn draw_swarm(&mut self) -> Vec<Action> {
        let mut families = Family::VARIANTS.to_vec();
        families.retain(|_| self.rng.chance(3, 4));
        let actions = BTreeSet::from_iter(
            self.pool
                .links
                .iter()
                .filter_map(|link| families.contains(&link.family).then_some(link.fault.action)),
        );
        // A long pause costs as much as five usual chains.
        let is_kept =
            |action: &Action| self.rng.chance(if *action == LongPause { 1 } else { 4 }, 5);
        actions.into_iter().filter(is_kept).collect()
    }

    fn draw_links(&mut self) -> Vec<Fault> {
        let swarm = self.draw_swarm();
        let mut length = self.rng.pick(&LENGTHS);
        let mut faults: Vec<Fault> = Vec::new();
        let mut stage = Stage::Working;
        while faults.len() < length {
            if self.rng.chance(1, 8) {
                stage = Stage::Working;
            }
            let link = (self.draw_link(&swarm, &faults, &stage))
                .or_else(|| self.draw_link(&swarm, &faults, &Stage::Working));
            let Some(link) = link else { break };
            stage = stage.after(&link);
            faults.push(self.vary(&link));
            // A delay in a recovery matters mostly for what happens meanwhile.
            if link.family == Family::Delay && link.occasion != Occasion::Work {
                length = length.max(faults.len() + 1).min(MAX_LENGTH);
            }
        }
        if let Some(first) = faults.first_mut() {
            first.after_inputs = 1 + self.rng.index(self.pool.middle * 3 / 2);
        }
        if let Some(last) = faults.last().filter(|fault| self.pool.may_commit_early(fault))
            && self.rng.chance(1, 2)
        {
            faults.push(early_kill(&last.process));
        }
        faults
    }

    /// Draws a family, then a request, and then one of the faults there. So a request with few
    /// faults is as likely as one with many.
    fn draw_link(&mut self, swarm: &[Action], earlier: &[Fault], stage: &Stage) -> Option<Link> {
        let process = earlier.last().map(|fault| &fault.process);
        let mut links = Vec::from_iter(self.pool.links.iter().filter(|link| {
            swarm.contains(&link.fault.action)
                && stage.admits(link, process)
                && earlier.iter().all(|fault| can_overlap(fault, &link.fault))
        }));
        let families = BTreeSet::from_iter(links.iter().map(|link| link.family));
        let family = pick_weighted(&mut self.rng, families, |family| stage.weight(*family))?;
        links.retain(|link| link.family == family);
        let points = BTreeSet::from_iter(links.iter().map(|link| link.point()));
        let has_start = earlier.iter().any(|fault| fault.action.starts_instance());
        let point = pick_weighted(&mut self.rng, points, |point| point.weight(has_start))?;
        links.retain(|link| link.point() == point);
        Some(self.rng.pick(&links).clone())
    }

    /// Draws the error, the length and the number of repetitions of a fault.
    fn vary(&mut self, link: &Link) -> Fault {
        let rng = &mut self.rng;
        let mut fault = link.fault.clone();
        let max_seconds = if rng.chance(1, 12) { link.longest } else { link.longest_short() };
        if matches!(fault.action, Slow | Throttle) {
            fault.millis = Some(scaled(rng, MIN_SLOW_MILLIS, MAX_SLOW_MILLIS / 4));
            fault.seconds = Some(scaled(rng, MIN_SLOW_SECONDS, max_seconds));
        } else if fault.action == Hold {
            let least = match link.occasion {
                Occasion::Work => MIN_DELAY_MILLIS * scaled(rng, 1, 20),
                Occasion::Recovery | Occasion::Restore => MIN_RECOVERY_DELAY_MILLIS,
            };
            fault.millis = Some(scaled(rng, least, link.longest_short() * 1_000));
        } else if fault.action.has_length() {
            fault.seconds = Some(scaled(rng, 1, max_seconds));
        }
        if fault.attempts.is_some() || (fault.can_recur() && rng.chance(1, 6)) {
            fault.attempts = Some(scaled(rng, 2, MAX_ATTEMPTS));
        }
        if let (RetriableError | Outage, Some(api)) = (fault.action, fault.request.api()) {
            let mut errors = retriable_errors(api, fault.when).to_vec();
            if api == Api::Produce && !link.waits_for_replicas {
                errors.retain(|error| !REPLICATION_ERRORS.contains(error));
            } else if api != Api::Produce && !link.sends_leader_epochs {
                errors.retain(|error| !EPOCH_ERRORS.contains(error));
            }
            fault.error = (!errors.is_empty()).then(|| rng.pick(&errors).name().into());
        } else if fault.status.is_some() {
            fault.status = Some(rng.pick(temporary_statuses(fault.when)));
        } else if let errors @ [default, _, ..] = &fault.call_errors()[..] {
            fault.error = Some(rng.pick(errors)).filter(|error| error != default).map(Into::into);
        }
        fault
    }
}

fn pick_weighted<T: Clone>(
    rng: &mut Rng,
    items: BTreeSet<T>,
    weight: impl Fn(&T) -> usize,
) -> Option<T> {
    let repeated = items.iter().flat_map(|item| std::iter::repeat_n(item, weight(item)));
    let all = Vec::from_iter(repeated);
    (!all.is_empty()).then(|| rng.pick(&all).clone())
}

/// Returns whether one chain may have both faults.
fn can_overlap(first: &Fault, second: &Fault) -> bool {
    // Two brokers that are down at once would stop the whole cluster.
    let stops_broker = |fault: &Fault| {
        matches!(fault.action, BrokerCrash | BrokerRestart | NewAddress | StaleBroker)
    };
    // These start and stop instances in several steps, and expect to be alone in that.
    let manages_instances = |fault: &Fault| {
        fault.action.is_pause() || matches!(fault.action, RollingReplacement | ScaleOutAndIn)
    };
    let is_slow = |fault: &Fault| matches!(fault.action, Slow | Throttle);
    let exclusive: [&dyn Fn(&Fault) -> bool; 3] = [&stops_broker, &manages_instances, &is_slow];
    !exclusive.iter().any(|is_in_group| is_in_group(first) && is_in_group(second))
}
