//! Tests mutants against a sequence of runs until each is killed or the budget is used up.
//!
//! Two optimizations save most of the work. A mutant is not tested on a run that never reaches it.
//! Mutants that have not yet changed a digest are enabled together, and bisected only if the digest
//! changes.

use std::sync::{Mutex, MutexGuard};

use seedlog_mutation_switch::Mutant;
use seedlog_sim::run::Verdict;

use crate::error::HuntError;
use crate::row::{Kill, Outcome, Row};
use crate::suite::{CaseResult, Checks, Suite, TestCase};

/// Thread stack size. A mutant can cause unbounded recursion, and the stack must last until the
/// iteration limit stops it.
const STACK_SIZE: usize = 1 << 30;

/// A mutant is no longer tested after this many aborted runs.
const MAX_ABORTED_RUNS: u32 = 4;

/// Tests each mutant with a budget of `events` and returns the results.
pub fn search(
    mutants: &[Mutant],
    checks: Checks,
    events: u64,
    threads: usize,
) -> Result<Vec<Row>, HuntError> {
    let row = |mutant: &Mutant| Row {
        mutant: mutant.clone(),
        outcome: Outcome::NotReached,
        aborted: 0,
        guarantees: None,
    };
    let rows = Mutex::new(mutants.iter().map(row).collect::<Vec<Row>>());
    let suite = Mutex::new(Suite::load(checks)?);
    let work = || {
        while let Some(round) = Round::next(&suite, &rows, events) {
            round.take();
        }
    };
    std::thread::scope(|scope| {
        let start =
            |_| std::thread::Builder::new().stack_size(STACK_SIZE).spawn_scoped(scope, work);
        (0..threads).try_for_each(|thread| start(thread).map(drop))
    })
    .map_err(|error| HuntError::Thread { source: error })?;
    Ok(locked(&rows).clone())
}

/// Tests each mutant against the guarantees alone, and the survivors again with all checks.
pub fn both(mutants: &[Mutant], events: u64, threads: usize) -> Result<Vec<Row>, HuntError> {
    let mut rows = search(mutants, Checks::Guarantees, events, threads)?;
    rows.iter_mut().for_each(|row| row.guarantees = Some(row.outcome.clone()));
    let mut left: Vec<&mut Row> = rows.iter_mut().filter(|row| row.killed().is_none()).collect();
    let mutants: Vec<Mutant> = left.iter().map(|row| row.mutant.clone()).collect();
    eprintln!("mutation: testing {} survivors with the reference model", mutants.len());
    for (row, again) in left.iter_mut().zip(search(&mutants, Checks::All, events, threads)?) {
        row.outcome = again.outcome.max(row.outcome.clone());
        row.aborted += again.aborted;
    }
    Ok(rows)
}

/// Returns the mutants that no run reaches within `events`.
pub fn unreached(mut mutants: Vec<Mutant>, events: u64) -> Result<Vec<Mutant>, HuntError> {
    let mut suite = Suite::load(Checks::All)?;
    while suite.events() < events && !mutants.is_empty() {
        let (_, baseline) = suite.advance();
        mutants.retain(|mutant| baseline.reached.binary_search(&mutant.number).is_err());
    }
    Ok(mutants)
}

fn locked<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().expect("panics in runs are caught, so the lock is not poisoned")
}

/// One test case, applied to all mutants that are still alive.
struct Round<'a> {
    case: TestCase,
    baseline: CaseResult,
    /// Total events of all earlier test cases.
    before: u64,
    rows: &'a Mutex<Vec<Row>>,
}

impl<'a> Round<'a> {
    fn next(suite: &Mutex<Suite>, rows: &'a Mutex<Vec<Row>>, budget: u64) -> Option<Self> {
        let mut suite = locked(suite);
        let before = suite.events();
        let left = locked(rows).iter().filter(|row| row.killed().is_none()).count();
        if before >= budget || left == 0 {
            return None;
        }
        let (case, baseline) = suite.advance();
        if before * 20 / budget != suite.events() * 20 / budget {
            eprintln!("mutation: {before} of {budget} events, {left} mutants still alive");
        }
        Some(Round { case, baseline, before, rows })
    }

    fn take(&self) {
        if self.baseline.report.is_red() {
            eprintln!(
                "mutation: skipping a run that fails without mutants: {}",
                self.baseline.report.repro
            );
            return;
        }
        let mut separate = Vec::new();
        let mut batched = Vec::new();
        for Row { mutant, outcome, aborted, .. } in locked(self.rows).iter() {
            match outcome {
                _ if self.baseline.reached.binary_search(&mutant.number).is_err() => {}
                _ if *aborted >= MAX_ABORTED_RUNS => {}
                Outcome::Killed(killed) if killed.events <= self.before => {}
                Outcome::NoEffect => batched.push(mutant.number),
                Outcome::NotReached | Outcome::Undetected | Outcome::Killed(_) => {
                    separate.push(mutant.number);
                }
            }
        }
        separate.chunks(1).for_each(|one| self.run_batch(one));
        self.run_batch(&batched);
    }

    fn run_batch(&self, mutants: &[u16]) {
        if mutants.is_empty() {
            return;
        }
        let baseline = &self.baseline.report;
        let result = self.case.with(mutants, &self.baseline);
        if (&result.report.digest, result.report.verdict) == (&baseline.digest, baseline.verdict) {
            mutants.iter().for_each(|number| self.record(*number, Outcome::NoEffect, &result));
        } else if let [number] = *mutants {
            let killed = failed_check(&self.case, number, &result).map(|rule| Kill {
                events: self.before + result.report.events.min(baseline.events),
                rule,
                scenario: self.case.scenario.file.to_string(),
                seed: self.case.seed,
            });
            self.record(number, killed.map_or(Outcome::Undetected, Outcome::Killed), &result);
        } else {
            let (some, others) = mutants.split_at(mutants.len() / 2);
            self.run_batch(some);
            self.run_batch(others);
        }
    }

    /// Records an outcome. If two runs kill a mutant, the one earlier in the suite counts,
    /// regardless of which thread finishes first.
    fn record(&self, number: u16, outcome: Outcome, result: &CaseResult) {
        let mut rows = locked(self.rows);
        let row = rows
            .iter_mut()
            .find(|row| row.mutant.number == number)
            .expect("every tested mutant has a row");
        row.aborted += u32::from(!result.has_ended);
        let both_killed = row.killed().is_some() && matches!(outcome, Outcome::Killed(_));
        if both_killed == (outcome < row.outcome) {
            row.outcome = outcome;
        }
    }
}

/// Returns the code of the check that killed the mutant in this run, or `None` if it survived.
///
/// An undecided run also fails a sweep, but one seed can be undecided by chance. It counts as a
/// kill only outside the zoo, and only if three consecutive seeds hold without the mutant and do
/// not hold with it.
pub fn failed_check(case: &TestCase, mutant: u16, result: &CaseResult) -> Option<String> {
    if !result.has_ended {
        return None;
    }
    let is_undecided = |seed| {
        let case = TestCase { seed, ..case.clone() };
        let baseline = case.baseline();
        let mutated = case.with(&[mutant], &baseline);
        let is_held = |result: &CaseResult| result.report.verdict == Verdict::Held;
        is_held(&baseline) && mutated.has_ended && !is_held(&mutated)
    };
    match result.report.verdict {
        Verdict::Held => None,
        Verdict::Violated | Verdict::Panicked => {
            Some(result.report.findings[0].property.code().into())
        }
        Verdict::Undecided => {
            let is_zoo = !case.scenario.violates.is_empty();
            (!is_zoo && (case.seed..case.seed + 3).rev().all(is_undecided))
                .then(|| "undecided".into())
        }
    }
}
