//! Tries mistakes on one run after the other, until each is found or the budget ends.
//!
//! Two things save most of the work. A mistake is not tried on a run that never reaches it. And
//! those that have changed no digest so far are tried together, and apart only if that changes one.

use std::sync::{Mutex, MutexGuard};

use seedlog_mutation_switch::Mistake;
use seedlog_sim::run::Verdict;

use crate::row::{Fate, Found, Row};
use crate::suite::{Suite, Trial, Tried};

/// For mistakes that make a function call itself until the switches end that.
const STACK: usize = 1 << 30;

/// After so many runs that were given up, a mistake has used up its budget.
const PATIENCE: u32 = 4;

/// What becomes of each mistake within so many events.
pub fn search(mistakes: &[Mistake], events: u64, threads: usize) -> Result<Vec<Row>, String> {
    let row =
        |mistake: &Mistake| Row { mistake: mistake.clone(), fate: Fate::NeverReached, given_up: 0 };
    let rows = Mutex::new(mistakes.iter().map(row).collect::<Vec<Row>>());
    let suite = Mutex::new(Suite::standing()?);
    let work = || {
        while let Some(turn) = Turn::next(&suite, &rows, events) {
            turn.take();
        }
    };
    std::thread::scope(|scope| {
        let start = |_| std::thread::Builder::new().stack_size(STACK).spawn_scoped(scope, work);
        (0..threads).try_for_each(|thread| start(thread).map(drop))
    })
    .map_err(|error| format!("no thread: {error}; try fewer --jobs"))?;
    Ok(locked(&rows).clone())
}

/// Those that no run comes to within so many events.
pub fn unreached(mut mistakes: Vec<Mistake>, events: u64) -> Result<Vec<Mistake>, String> {
    let mut suite = Suite::standing()?;
    while suite.events() < events && !mistakes.is_empty() {
        let (_, correct) = suite.advance();
        mistakes.retain(|mistake| correct.reached.binary_search(&mistake.number).is_err());
    }
    Ok(mistakes)
}

fn locked<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().expect("a run's panic is caught")
}

/// One trial, for all mistakes that are left.
struct Turn<'a> {
    trial: Trial,
    correct: Tried,
    /// The events of the trials before it.
    before: u64,
    rows: &'a Mutex<Vec<Row>>,
}

impl<'a> Turn<'a> {
    fn next(suite: &Mutex<Suite>, rows: &'a Mutex<Vec<Row>>, budget: u64) -> Option<Self> {
        let mut suite = locked(suite);
        let before = suite.events();
        let left = locked(rows).iter().filter(|row| row.found().is_none()).count();
        if before >= budget || left == 0 {
            return None;
        }
        let (trial, correct) = suite.advance();
        if before * 20 / budget != suite.events() * 20 / budget {
            eprintln!("mutation: {before} of {budget} events, {left} mistakes are not found yet");
        }
        Some(Turn { trial, correct, before, rows })
    }

    fn take(&self) {
        if self.correct.report.is_red() {
            eprintln!(
                "mutation: left out, as it fails without mistakes: {}",
                self.correct.report.repro
            );
            return;
        }
        let (mut loud, mut quiet) = (Vec::new(), Vec::new());
        for Row { mistake, fate, given_up } in locked(self.rows).iter() {
            match fate {
                _ if self.correct.reached.binary_search(&mistake.number).is_err() => {}
                _ if *given_up >= PATIENCE => {}
                Fate::Found(found) if found.events <= self.before => {}
                Fate::SameBehaviour => quiet.push(mistake.number),
                Fate::NeverReached | Fate::Unseen | Fate::Found(_) => loud.push(mistake.number),
            }
        }
        loud.chunks(1).for_each(|one| self.try_together(one));
        self.try_together(&quiet);
    }

    fn try_together(&self, mistakes: &[u16]) {
        if mistakes.is_empty() {
            return;
        }
        let correct = &self.correct.report;
        let tried = self.trial.with(mistakes, &self.correct);
        if (&tried.report.digest, tried.report.verdict) == (&correct.digest, correct.verdict) {
            mistakes.iter().for_each(|number| self.learn(*number, Fate::SameBehaviour, &tried));
        } else if let [number] = *mistakes {
            let found = broken_rule(&self.trial, number, &tried).map(|rule| Found {
                events: self.before + tried.report.events.min(correct.events),
                rule,
                scenario: self.trial.scenario.file.to_string(),
                seed: self.trial.seed,
            });
            self.learn(number, found.map_or(Fate::Unseen, Fate::Found), &tried);
        } else {
            let (some, others) = mistakes.split_at(mistakes.len() / 2);
            self.try_together(some);
            self.try_together(others);
        }
    }

    /// Of two runs that find a mistake the earlier one counts, whichever thread is first.
    fn learn(&self, number: u16, fate: Fate, tried: &Tried) {
        let mut rows = locked(self.rows);
        let row = rows.iter_mut().find(|row| row.mistake.number == number).expect("it was tried");
        row.given_up += u32::from(!tried.has_ended);
        let are_found = row.found().is_some() && matches!(fate, Fate::Found(_));
        if are_found == (fate < row.fate) {
            row.fate = fate;
        }
    }
}

/// The rule by which a run has found a mistake.
///
/// A scenario that is undecided fails a sweep too, but one seed may just have had no luck. So that
/// counts if it is so with three seeds in a row that the correct core holds, and not of the zoo.
pub fn broken_rule(trial: &Trial, mistake: u16, tried: &Tried) -> Option<String> {
    if !tried.has_ended {
        return None;
    }
    let is_undecided = |seed| {
        let trial = Trial { seed, ..trial.clone() };
        let correct = trial.correct();
        let wrong = trial.with(&[mistake], &correct);
        let is_held = |tried: &Tried| tried.report.verdict == Verdict::Held;
        is_held(&correct) && wrong.has_ended && !is_held(&wrong)
    };
    match tried.report.verdict {
        Verdict::Held => None,
        Verdict::Violated | Verdict::Panicked => Some(tried.report.findings[0].code.clone()),
        Verdict::Undecided => {
            let is_of_zoo = !trial.scenario.violates.is_empty();
            (!is_of_zoo && (trial.seed..trial.seed + 3).rev().all(is_undecided))
                .then(|| "undecided".into())
        }
    }
}
