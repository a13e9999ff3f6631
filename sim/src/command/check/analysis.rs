//! Runs the failures on one topic, and finds a verified fix for each problem that they cause.

use std::collections::BTreeSet;
use std::sync::Arc;

use indicatif::ProgressBar;
use seedlog::time::Duration;

use super::failures::{FAILURES, Failure, Needs};
use crate::command::progress::is_interrupted;
use crate::command::verify::{Experiment, Verified};
use crate::command::{execute, parallel};
use crate::delivery::{Fix, Statement, broken};
use crate::run::{Report, Run, Verdict};
use crate::scenario::claims::{Claim, ClaimKind};
use crate::scenario::deployment::{Change, Deployment};
use crate::scenario::{Error, Notes, Scenario};

/// The name of the generated scenarios.
const FILE: &str = "check.toml";

/// A group without a coordinator processes one poll after each failed commit, which splits its
/// stall into parts. A part that is longer than this is therefore a finding.
const WITHOUT_COORDINATOR: Duration = Duration::from_secs(10);

/// What to run.
pub struct Plan<'a> {
    pub deployment: &'a Deployment,
    /// `--claim`, as keys of `[claims]` with their values.
    pub claims: &'a toml::Table,
    /// The number of seeds for each failure. Fixes are verified with twice as many.
    pub seeds: u64,
    pub per_record: Duration,
    /// The number of threads in which each consumer processes records.
    pub workers: Option<u16>,
    pub threads: usize,
    pub progress: &'a Progress,
}

/// Shows what is being run: as a spinner on a terminal, and otherwise as one line per stage.
pub struct Progress(pub ProgressBar);

impl Progress {
    fn stage(&self, what: String) {
        if self.0.is_hidden() {
            eprintln!("sim: {what}");
        }
        self.0.set_message(what);
    }
}

/// The results for a list of topics with equivalent settings.
pub struct Analysis {
    pub deployment: Deployment,
    /// The keys of the scenario that the files give.
    pub settings: toml::Table,
    /// The first one was simulated.
    pub topics: Vec<String>,
    /// The partition count and the replication factor of that topic.
    pub layout: (u32, u32),
    pub notes: Notes,
    pub claims: Vec<Claim>,
    pub rows: Vec<Row>,
    pub risks: Vec<Risk>,
}

/// The runs of one failure.
pub struct Row {
    pub failure: &'static Failure,
    /// The text of the scenario.
    pub text: String,
    /// One report for each seed, or none if the failure does not apply.
    pub reports: Vec<Report>,
}

/// One kind of problem with one cause.
pub struct Risk {
    /// The problem in its first run.
    pub statement: Statement,
    /// The index of each row that has the problem, with its first such seed.
    pub seen: Vec<(usize, u64)>,
    pub fix: Option<Remedy>,
}

/// A fix that removed a problem from every failure that had it.
pub struct Remedy {
    pub verified: Verified,
    pub changes: Vec<Change>,
}

impl Row {
    /// Returns the highest count of a kind of problem in any run.
    pub fn worst(&self, harm: ClaimKind) -> u64 {
        let total = |report: &Report| {
            harm.total(report.account.iter().filter(|it| it.harm == harm).map(|it| it.count))
        };
        self.reports.iter().map(total).max().unwrap_or(0)
    }

    pub fn longest_stall_ms(&self) -> u64 {
        self.reports.iter().map(Report::longest_stall_ms).max().unwrap_or(0)
    }

    /// Returns the first run that violates `claim`, and how.
    pub fn violation(&self, claim: &Claim, all: &[Claim]) -> Option<(u64, String)> {
        self.reports.iter().find_map(|it| Some((it.seed, broken(claim, all, &it.account)?.0)))
    }

    /// Returns the first run whose results are incomplete, and why.
    pub fn doubt(&self) -> Option<(u64, String)> {
        self.reports.iter().find_map(|report| Some((report.seed, doubt(report)?)))
    }

    /// Returns whether a statement is worth a fix. Every failure causes some stall.
    fn is_risk(&self, statement: &Statement, claims: &[Claim]) -> bool {
        let limits = claims.iter().filter(|claim| claim.harm == ClaimKind::Blocked);
        let limit = limits.map(|claim| Duration::from_millis(claim.most)).min();
        let lacks_coordinator = statement.cause == "unreplicated-offsets";
        let usual = |stall| if lacks_coordinator { WITHOUT_COORDINATOR } else { stall };
        let limit = limit.or(self.failure.usual_stall.map(usual));
        statement.harm != ClaimKind::Blocked
            || limit.is_some_and(|limit| Duration::from_millis(statement.count) > limit)
    }
}

/// Returns why a run did not get to its end, or could not check a claim.
fn doubt(report: &Report) -> Option<String> {
    let stopped = report.findings.iter().find(|finding| finding.code != "S2");
    match stopped {
        Some(finding) => Some(report.cause().unwrap_or_else(|| finding.detail.clone())),
        None if report.verdict == Verdict::Undecided => Some(report.why.clone()),
        None => (report.acked == 0).then(|| "no record was acknowledged".into()),
    }
}

impl Plan<'_> {
    /// Checks the first of `topics`. Returns `None` after Ctrl-C.
    ///
    /// # Errors
    /// If the settings conflict with each other.
    pub fn analyze(&self, topics: Vec<String>) -> Result<Option<Analysis>, Error> {
        let topic = &topics[0];
        let (mut settings, mut notes) = self.deployment.scenario(Some(topic));
        if let (Some(workers), Some(toml::Value::Table(group))) =
            (self.workers, settings.get_mut("group"))
        {
            group.insert("workers".into(), i64::from(workers).into());
            notes.assumptions.retain(|it| !it.starts_with("consumers process"));
            notes
                .assumptions
                .push(format!("each consumer passes its records to {workers} threads"));
        }
        if !self.claims.is_empty() {
            settings.insert("claims".into(), self.claims.clone().into());
        }
        let locate = |error: Error| match error.key.strip_prefix("claims.") {
            Some(key) => Error { place: "--claim".into(), key: key.into(), ..error },
            None => self.deployment.locate(topic, error),
        };
        let parse = |text: &str| Scenario::parse(FILE, text, &[]).map_err(locate);
        let base = parse(&settings.to_string())?;
        notes.warnings.extend(base.notes.warnings.iter().cloned().map(locate));

        let (mut rows, mut runs) = (Vec::new(), Vec::new());
        for failure in &FAILURES {
            let applies = match failure.needs {
                Needs::Nothing => true,
                Needs::ThreeReplicas => base.topics[0].replication_factor >= 3,
                Needs::Consumer => self.deployment.has_consumer(),
                Needs::PollLoop => self.deployment.has_consumer() && base.group.is_some(),
            };
            let mut text = String::new();
            if applies {
                text = failure.scenario(&settings, &base, self.per_record);
                let scenario = Arc::new(parse(&text)?);
                runs.extend((1..=self.seeds).map(|seed| (rows.len(), Arc::clone(&scenario), seed)));
            }
            rows.push(Row { failure, text, reports: Vec::new() });
        }
        self.progress.stage(format!("running {} simulations of {topic}", runs.len()));
        let begin = |index: usize| Run::new(&runs[index].1, runs[index].2, true).quick();
        let run = |index: usize| (!self.is_canceled()).then(|| execute::finish(begin(index)));
        let reports = parallel::until(self.threads, runs.len(), run, Option::is_none);
        for ((row, ..), report) in runs.iter().zip(reports) {
            let Some(report) = report else { return Ok(None) };
            rows[*row].reports.push(report);
        }

        let mut risks = risks(&rows, &base.claims);
        let count = risks.len();
        for (number, risk) in (1..).zip(&mut risks) {
            self.progress.stage(format!("testing fixes for finding {number} of {count}"));
            risk.fix = self.remedy(topic, risk, &rows, &base.claims);
        }
        let layout = (base.topics[0].partitions, base.topics[0].replication_factor);
        let deployment = self.deployment.clone();
        let analysis = Analysis {
            deployment,
            settings,
            layout,
            topics,
            notes,
            claims: base.claims,
            rows,
            risks,
        };
        Ok((!is_interrupted()).then_some(analysis))
    }

    /// Counts a run, and returns whether to stop instead.
    fn is_canceled(&self) -> bool {
        self.progress.0.inc(1);
        is_interrupted()
    }

    /// Returns a fix that works for every failure in which the risk was seen.
    fn remedy(&self, topic: &str, risk: &Risk, rows: &[Row], claims: &[Claim]) -> Option<Remedy> {
        let harm = risk.statement.harm;
        let mut all: Vec<Verified> = Vec::new();
        // If a later failure needs a larger fix, that fix is tested again on the earlier ones.
        let mut queue: Vec<(usize, u64)> = risk.seen.clone();
        let mut restarts = 0;
        while let Some((index, seed)) = queue.pop() {
            let row = &rows[index];
            let first = row.reports.iter().find(|report| report.seed == seed)?;
            // A fix must not replace the problem with the loss of records.
            let new_losses = [ClaimKind::Lost, ClaimKind::Skipped];
            let new_losses: Vec<_> =
                new_losses.into_iter().filter(|it| row.worst(*it) == 0).collect();
            let counts = |it: &&Statement| {
                it.harm == harm && row.is_risk(it, claims) || new_losses.contains(&it.harm)
            };
            let fails = |report: &Report| {
                report.account.iter().any(|it| counts(&it))
                    || doubt(report).is_some() && doubt(first).is_none()
            };
            let so_far = all.last().map(|verified| verified.fix.clone());
            let candidates = |report: &Report| -> Vec<Fix> {
                if let Some(fix) = so_far.clone().filter(|_| std::ptr::eq(report, first)) {
                    return vec![fix];
                }
                // The loss of records from the log also causes failed sends and rewound offsets.
                let of = |harm| report.account.iter().filter(move |it| it.harm == harm);
                let fixes =
                    of(harm).chain(of(ClaimKind::Lost)).flat_map(|it| it.fixes.iter().cloned());
                fixes.filter(|fix| self.deployment.changes(topic, &fix.set).is_some()).collect()
            };
            let experiment = Experiment {
                file: FILE,
                text: &row.text,
                overrides: &[],
                seed,
                fresh: self.seeds + 1..self.seeds + 1 + self.fresh_seeds(risk.seen.len()),
                threads: self.threads,
                fails: &fails,
                candidates: &candidates,
                is_canceled: &|| self.is_canceled(),
            };
            let verified = experiment.first_fix(first)?;
            if so_far.is_some_and(|fix| fix.set != verified.fix.set) {
                restarts += 1;
                all.clear();
                queue = risk.seen.iter().copied().filter(|(other, _)| *other != index).collect();
            }
            all.push(verified);
            if restarts > risk.seen.len() {
                return None;
            }
        }
        let verified = all.into_iter().reduce(|sum, next| Verified {
            seeds: sum.seeds + next.seeds,
            without: sum.without + next.without,
            ..sum
        })?;
        Some(Remedy { changes: self.deployment.changes(topic, &verified.fix.set)?, verified })
    }

    /// Returns the number of seeds for each of several failures that share one fix.
    fn fresh_seeds(&self, failures: usize) -> u64 {
        (self.seeds * 2).div_ceil(u64::try_from(failures).expect("a length fits u64"))
    }
}

/// The kinds of problem, most serious first.
const SEVERITY: [ClaimKind; 11] = [
    ClaimKind::Lost,
    ClaimKind::Skipped,
    ClaimKind::Unflushed,
    ClaimKind::Failed,
    ClaimKind::Aborted,
    ClaimKind::Doubled,
    ClaimKind::Reordered,
    ClaimKind::Misordered,
    ClaimKind::Fenced,
    ClaimKind::Repeated,
    ClaimKind::Blocked,
];

/// Groups the problems of all runs by kind and cause.
fn risks(rows: &[Row], claims: &[Claim]) -> Vec<Risk> {
    let (mut risks, mut known) = (Vec::<Risk>::new(), BTreeSet::new());
    for (index, row) in rows.iter().enumerate() {
        for report in &row.reports {
            for statement in report.account.iter().filter(|it| row.is_risk(it, claims)) {
                let key = |it: &Statement| (it.harm.name(), it.cause);
                if !known.insert((index, key(statement))) {
                    continue;
                }
                let seen = (index, report.seed);
                match risks.iter_mut().find(|risk| key(&risk.statement) == key(statement)) {
                    Some(risk) => risk.seen.push(seen),
                    None => risks.push(Risk {
                        statement: statement.clone(),
                        seen: vec![seen],
                        fix: None,
                    }),
                }
            }
        }
    }
    risks.sort_by_key(|risk| SEVERITY.iter().position(|harm| *harm == risk.statement.harm));
    risks
}
