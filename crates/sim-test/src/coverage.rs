//! Counts the trials of a search, and says what they have covered.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use seedlog_sim_run::delivery::counted;
use seedlog_sim_run::print::seconds;

use crate::baseline::{Baseline, KINDS, count_with_output, outputs};
use crate::fault::{Fault, When};
use crate::history::SINK;
use crate::plan::Plan;
use crate::spec::Test;
use crate::trial::{End, Finished};

/// What the trials have covered.
#[derive(Default)]
pub struct Coverage {
    /// What the application does without faults.
    pub baseline: String,
    /// Whether only the exit code of the check command is judged.
    pub is_check_only: bool,
    /// The planned trials, and whether each has run.
    planned: BTreeMap<Vec<Fault>, bool>,
    /// The essential trials without a result, and how often each has stalled.
    essential: BTreeMap<Vec<Fault>, u32>,
    omitted: Vec<String>,
    pub trials: u64,
    pairs: u64,
    /// The number of trials in which a fault fired and the application finished.
    judged: u64,
    unfired: u64,
    pub stalled: (u64, Option<Finished>),
    /// The number of trials in which the application needed a restart, and the first one's faults.
    restarted: (u64, String),
    /// For each kind of problem, the number of trials that had it and the highest count.
    pub seen: [(u64, u64); 3],
    diverted: u64,
}

/// Describes a trial in one line.
pub fn summarize(trial: &Finished) -> String {
    let result = match &trial.end {
        End::Judged(difference) => {
            let counts = KINDS.map(|kind| format!("{} {}", difference.count(kind), kind.key()));
            counts
                .into_iter()
                .chain(trial.check_failure.iter().map(|it| format!("the check {it}")))
                .collect::<Vec<_>>()
                .join(", ")
        }
        End::Stalled(why) => format!("stalled: {why}"),
        End::Aborted(_) => "stopped".into(),
    };
    let unfired =
        trial.planned[trial.fired.len()..].iter().map(|it| format!(" (did not occur: {it})"));
    let result = trial.notice.iter().fold(result, |result, it| format!("{result} ({it})"));
    let time = seconds(seedlog::time::millis(trial.observed.duration));
    format!("{time:>8} {}{}: {result}", describe(&trial.faults()), unfired.collect::<String>())
}

fn describe(faults: &[Fault]) -> String {
    let all: Vec<String> = faults.iter().map(ToString::to_string).collect();
    if all.is_empty() { "no fault fired".into() } else { all.join(", and ") }
}

fn number(count: usize) -> u64 {
    count.try_into().unwrap_or(u64::MAX)
}

impl Coverage {
    pub fn describe_baseline(&mut self, test: &Test, baseline: &Baseline) {
        let mut totals: BTreeMap<&str, usize> = test.outputs.iter().map(|it| (&**it, 0)).collect();
        for ((_, topic), all) in outputs(test, &baseline.history.found) {
            *totals.entry(topic).or_default() += all.len();
        }
        let mut parts: Vec<String> = totals
            .iter()
            .map(|(topic, it)| format!("{} in {topic}", counted(number(*it), "record")))
            .collect();
        parts.extend(
            (test.spec.check.is_some() && !totals.contains_key(SINK))
                .then(|| "a check that passes".into()),
        );
        self.is_check_only = totals.is_empty();
        let count = baseline.history.traces.len();
        self.baseline = format!("{} give {}", counted(number(count), "input"), parts.join(" and "));
        let done = count_with_output(test, &baseline.history.found);
        if (1..count).contains(&done) {
            let _ = write!(self.baseline, "; {} have no output", count - done);
        }
    }

    pub fn plan(&mut self, plan: &Plan) {
        self.planned = plan.planned.iter().map(|faults| (faults.clone(), false)).collect();
        self.essential =
            plan.planned[..plan.essential].iter().map(|faults| (faults.clone(), 0)).collect();
        self.omitted.clone_from(&plan.omitted);
    }

    pub fn has_run(&self, faults: &[Fault]) -> bool {
        self.planned.get(faults) == Some(&true)
    }

    /// Returns the number of trials, of planned trials that have run, and of all planned trials.
    pub fn status(&self) -> (u64, usize, usize) {
        (self.trials, self.planned.values().filter(|it| **it).count(), self.planned.len())
    }

    /// Returns whether a trial is essential and has stalled for the first time.
    pub fn needs_retry(&self, trial: &Finished) -> bool {
        matches!(trial.end, End::Stalled(_)) && self.essential.get(&trial.planned) == Some(&1)
    }

    pub fn add(&mut self, trial: &Finished) {
        match &trial.end {
            End::Aborted(_) => return,
            End::Stalled(_) => {
                let essential = self.essential.get_mut(&trial.planned).map(|stalls| *stalls += 1);
                // Show the latest essential trial, or else the first trial.
                if essential.is_some() || self.stalled.1.is_none() {
                    self.stalled.1 = Some(trial.clone());
                }
                self.stalled.0 += 1;
            }
            End::Judged(difference) => {
                self.essential.remove(&trial.planned);
                self.judged += u64::from(!trial.fired.is_empty());
                let missed = trial.planned.get(trial.fired.len());
                self.unfired += u64::from(missed.is_some_and(|it| it.when != When::EarlyCommit));
                self.diverted += u64::from(difference.diverted > 0);
                for (seen, count) in
                    self.seen.iter_mut().zip(KINDS.map(|kind| difference.count(kind)))
                {
                    *seen = (seen.0 + u64::from(count > 0), seen.1.max(count));
                }
                if trial.was_restarted && self.restarted.0 == 0 {
                    self.restarted.1 = describe(&trial.faults());
                }
                self.restarted.0 += u64::from(trial.was_restarted);
            }
        }
        self.trials += 1;
        match self.planned.get_mut(&trial.planned) {
            Some(has_run) => *has_run = true,
            None => self.pairs += 1,
        }
    }

    /// Returns why a search without a failure shows too little, if it does, and a trial for that.
    pub fn why_undecided(&self) -> Option<(String, Option<Finished>)> {
        match &self.stalled {
            (count, Some(trial @ Finished { end: End::Stalled(why), .. }))
                if count * 4 > self.trials || self.essential.values().any(|it| *it > 0) =>
            {
                let why = format!(
                    "{count} of {} stalled; after {}, {why}",
                    counted(self.trials, "trial"),
                    describe(&trial.faults())
                );
                Some((why, Some(trial.clone())))
            }
            _ if self.judged == 0 => {
                Some(("no trial with a fault finished in time; raise --budget".into(), None))
            }
            _ if !self.essential.is_empty() => {
                let (found, missing) = (counted(self.trials, "trial"), self.essential.len());
                let why = format!(
                    "{found} found nothing, but {missing} of the most important did not finish in \
                     time; raise --budget or lower --count"
                );
                Some((why, None))
            }
            _ => None,
        }
    }

    /// Returns for each process and request how many of its planned trials have run, and of how
    /// many.
    pub fn by_request(&self) -> BTreeMap<(&str, &str), (u64, u64)> {
        let mut all: BTreeMap<_, (u64, u64)> = BTreeMap::new();
        for (faults, has_run) in &self.planned {
            let counts = all.entry((&*faults[0].process, &*faults[0].request)).or_default();
            *counts = (counts.0 + u64::from(*has_run), counts.1 + 1);
        }
        all
    }

    /// Returns the labeled rows that say what was covered and what was not.
    pub fn rows(&self, test: &Test, is_found: bool) -> Vec<(&'static str, String)> {
        let ((trials, run, planned), mut rows) = (self.status(), Vec::new());
        rows.extend((!self.baseline.is_empty()).then(|| ("normal", self.baseline.clone())));
        if planned > 0 {
            let pairs = counted(self.pairs, "random pair");
            rows.push((
                "tested",
                format!(
                    "{}: {run} of {planned} planned faults, and {pairs}",
                    counted(trials, "trial")
                ),
            ));
        }
        if is_found {
            return rows;
        }
        let counts = self.by_request();
        for name in test.processes.iter().map(|it| &*it.name) {
            let own = counts.iter().filter(|((process, _), _)| *process == name);
            let own: Vec<String> =
                own.map(|((_, request), (run, all))| format!("{request} {run}/{all}")).collect();
            rows.extend(
                (!own.is_empty()).then(|| ("covered", format!("{name}: {}", own.join(", ")))),
            );
        }
        rows.extend(self.caveats());
        rows
    }

    /// Returns the rows that limit a verdict of "held".
    fn caveats(&self) -> Vec<(&'static str, String)> {
        let ((_, run, planned), mut rows) = (self.status(), Vec::new());
        let mut missed = self.omitted.clone();
        missed.extend((run < planned).then(|| {
            format!(
                "{} for which there was no time",
                counted(number(planned - run), "planned fault")
            )
        }));
        missed.extend((self.unfired > 0).then(|| {
            format!("{} in which a fault met no matching request", counted(self.unfired, "trial"))
        }));
        rows.extend(missed.into_iter().map(|it| ("missed", it)));
        if let (count, Some(trial @ Finished { end: End::Stalled(why), .. })) = &self.stalled {
            rows.push((
                "stalled",
                format!(
                    "{} without a result; after {}, {why}",
                    counted(*count, "trial"),
                    describe(&trial.faults())
                ),
            ));
        }
        if let (count @ 1.., faults) = &self.restarted {
            rows.push((
                "hung",
                format!(
                    "the application needed a restart in {}, first after {faults}",
                    counted(*count, "trial")
                ),
            ));
        }
        for (kind, (count, most)) in KINDS.iter().zip(self.seen).filter(|(_, seen)| seen.0 > 0) {
            let (kind, most) = (kind.key(), counted(most, "input"));
            rows.push((
                "allowed",
                format!(
                    "up to {most} {kind}, in {}; --claim {kind}=0 explains it",
                    counted(count, "trial")
                ),
            ));
        }
        if self.diverted > 0 {
            rows.push((
                "allowed",
                format!(
                    "inputs went to another topic instead of the output in {}",
                    counted(self.diverted, "trial")
                ),
            ));
        }
        rows
    }
}
