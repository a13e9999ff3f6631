//! The trials of a search on the simulated clock, in an order that does not depend on their speed.
//!
//! Each trial gets its cases and its seed when it is planned. Results are counted in the same
//! order, and further trials are planned only after each. So the number of jobs changes nothing.

use std::collections::VecDeque;

use seedlog::collections::CompactSort as _;

use crate::coverage::{Coverage, Extent, Status};
use crate::fault::Fault;
use crate::plan::Case;
use crate::trial::{End, Finished, Job, State};

/// The most trials that are planned, and not counted yet. No more can run at a time.
const WINDOW: usize = 32;
/// More rounds would need fewer starts, but would leave cores idle.
const MAX_ROUNDS: usize = 12;

/// The cases of one trial.
#[derive(Clone)]
pub struct Batch {
    pub index: usize,
    pub jobs: VecDeque<Job>,
}

impl From<Job> for Batch {
    fn from(job: Job) -> Batch {
        Batch { index: job.id, jobs: [job].into() }
    }
}

/// The trials for which there is still time.
#[derive(Clone, Copy)]
pub enum Startable {
    All,
    Essential,
    None,
}

enum Stage {
    Waiting,
    Running,
    Ended(Box<Finished>),
}

struct Slot {
    batch: Batch,
    stage: Stage,
    /// Whether it begins with a case that would only repeat a known bug.
    is_postponed: bool,
}

impl Slot {
    fn is_essential(&self) -> bool {
        self.batch.jobs[0].case.is_essential
    }

    fn may_start(&self, startable: Startable) -> bool {
        match startable {
            Startable::All => true,
            Startable::Essential => self.is_essential(),
            Startable::None => false,
        }
    }

    /// The essential cases that a trial has left over keep their rank among the others.
    fn priority(&self, coverage: &Coverage) -> impl Ord + use<> {
        let Job { id, case } = &self.batch.jobs[0];
        (!case.is_essential, self.is_postponed, case.is_essential.then(|| coverage.rank(*id)))
    }

    /// Gives back the cases. Those that have a result get it afterward.
    fn release(&self, coverage: &mut Coverage) {
        for job in self.batch.jobs.iter().filter(|job| job.id != Job::UNPLANNED) {
            coverage.entries[job.id].status = Status::Waiting;
        }
    }
}

pub struct Sequence {
    extent: Extent,
    max_rounds: usize,
    planned: usize,
    slots: VecDeque<Slot>,
}

impl Sequence {
    /// `can_repeat` says whether a trial can have several rounds.
    pub const fn new(extent: Extent, can_repeat: bool) -> Sequence {
        Sequence {
            extent,
            max_rounds: if can_repeat { MAX_ROUNDS } else { 1 },
            planned: 0,
            slots: VecDeque::new(),
        }
    }

    pub fn has_essential_trial(&self) -> bool {
        self.slots.iter().any(Slot::is_essential)
    }

    /// The other cases wait for all essential ones, which may need further attempts.
    fn take_jobs(&self, coverage: &mut Coverage) -> Option<VecDeque<Job>> {
        coverage.extent = if self.has_essential_trial() { Extent::Essential } else { self.extent };
        let mut next = coverage.take(None);
        if next.as_ref()?.case.is_essential {
            coverage.extent = Extent::Essential;
        }
        let mut jobs = VecDeque::new();
        let mut state = State::default();
        while let Some(job) = next.take() {
            state.rounds += 1;
            state.have_leaders_moved |= job.case.faults.iter().any(|it| it.action.moves_leaders());
            let scale_in = coverage.scale_in_after(&job.case);
            if state.rounds < self.max_rounds && (scale_in.is_some() || !ends_trial(&job.case)) {
                next = coverage.take(Some(state));
            }
            jobs.push_back(job);
            jobs.extend(
                scale_in.filter(|_| next.is_some()).map(|case| Job { id: Job::UNPLANNED, case }),
            );
        }
        Some(jobs)
    }

    /// Plans trials. Call it at the start, and after counting each trial.
    pub fn fill(&mut self, coverage: &mut Coverage) {
        while self.slots.len() < WINDOW
            && let Some(jobs) = self.take_jobs(coverage)
        {
            self.slots.push_back(Slot {
                batch: Batch { index: self.planned, jobs },
                stage: Stage::Waiting,
                is_postponed: false,
            });
            self.planned += 1;
        }
        for slot in self.slots.iter_mut().filter(|_| coverage.has_bug()) {
            // The first case may have become a repetition since the trial was planned.
            slot.is_postponed = coverage.repeats(&slot.batch.jobs[0].case);
        }
        self.slots.make_contiguous().compact_sort_by_key(|slot| slot.priority(coverage));
    }

    pub fn start_next(&mut self, startable: Startable) -> Option<Batch> {
        let mut waiting = self.slots.iter_mut().filter(|slot| matches!(slot.stage, Stage::Waiting));
        let slot = waiting.find(|slot| slot.may_start(startable))?;
        slot.stage = Stage::Running;
        Some(slot.batch.clone())
    }

    /// Keeps a result. A trial that the failure of another has cancelled may run again later.
    pub fn end(&mut self, index: usize, trial: Finished, is_cancelled: bool) {
        if let Some(slot) = self.slots.iter_mut().find(|slot| slot.batch.index == index) {
            let runs_again = is_cancelled && matches!(trial.end, End::Aborted(_));
            slot.stage = if runs_again { Stage::Waiting } else { Stage::Ended(trial.into()) };
        }
    }

    /// Returns the next trial to count. It passes over those that will never start.
    pub fn next_result(
        &mut self,
        coverage: &mut Coverage,
        startable: Startable,
    ) -> Option<Finished> {
        let position = self
            .slots
            .iter()
            .position(|slot| slot.may_start(startable) || !matches!(slot.stage, Stage::Waiting))?;
        let Stage::Ended(_) = self.slots[position].stage else { return None };
        let slot = self.slots.remove(position)?;
        slot.release(coverage);
        if let Stage::Ended(trial) = slot.stage { Some(*trial) } else { None }
    }

    /// Gives back the cases of all trials that were not counted.
    pub fn close(&mut self, coverage: &mut Coverage) {
        self.slots.drain(..).for_each(|slot| slot.release(coverage));
    }
}

/// A trial may also end for other reasons. Its remaining cases then go to a later one.
fn ends_trial(case: &Case) -> bool {
    case.faults.iter().any(Fault::affects_later_rounds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{Builder, copier, plan_scope};
    use crate::plan::Plan;

    /// Returns the index of each counted trial, followed by its case. Every trial ends after one
    /// round, and the one that has started last ends first.
    fn counted(jobs: usize) -> Vec<[usize; 2]> {
        let coverage = &mut Coverage::new(Plan::new(&copier(), &plan_scope()));
        let mut sequence = Sequence::new(Extent::Plan, true);
        let mut running: Vec<Batch> = Vec::new();
        let mut counted = Vec::new();
        loop {
            sequence.fill(coverage);
            if let Some(trial) = sequence.next_result(coverage, Startable::All) {
                let case = trial.rounds[0].job.id;
                coverage.entries[case].status = Status::Passed;
                counted.push([trial.id, case]);
            } else if running.len() < jobs
                && let Some(batch) = sequence.start_next(Startable::All)
            {
                running.push(batch);
            } else if let Some(Batch { index, jobs }) = running.pop() {
                let trial = Builder::new().finish(jobs[0].clone());
                sequence.end(index, Finished { id: index, ..trial }, false);
            } else {
                assert!(coverage.entries.iter().all(|entry| entry.status == Status::Passed));
                return counted;
            }
        }
    }

    #[test]
    fn every_case_runs_with_the_same_seed_in_whatever_order_trials_end() {
        assert_eq!(counted(7), counted(1));
    }
}
