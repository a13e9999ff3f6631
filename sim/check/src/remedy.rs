//! Finds a verified fix for a problem, and the other results that this fix makes worse.

use std::ops::Range;
use std::slice;
use std::sync::Arc;

use seedlog_run::cause::Cause;

use super::cache::Cache;
use super::clients::Clients;
use super::failures::Needs;
use super::results::{Results, Risk, Row, RunId, SEVERITY, VerifiedFix, incomplete_reason};
use seedlog_cluster::scenario::Scenario;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_cluster::scenario::deployment::{Change, Deployment};
use seedlog_commands::analysis::parallel;
use seedlog_commands::analysis::verify::{Experiment, Verified, combined, key};
use seedlog_commands::command::progress::is_interrupted;
use seedlog_run::delivery::{Fix, Statement, seconds, thousands};
use seedlog_run::run::Report;

/// The name of the generated scenarios.
pub const FILE: &str = "check.toml";

/// The seeds with which a difference between two configurations is confirmed.
const CONFIRM_SEEDS: Range<u64> = 1..5;

/// Turns fixes into changes to the user's files.
#[derive(Clone, Copy)]
pub struct Editor<'a> {
    pub deployment: &'a Deployment,
    pub topic: &'a str,
    pub clients: Clients<'a>,
}

impl Editor<'_> {
    /// Returns `None` if the user cannot apply the fix.
    fn changes(self, fix: &Fix) -> Option<Vec<Change>> {
        let mut changes =
            self.deployment.changes(self.topic, &self.clients.explicit_settings(fix))?;
        if !self.deployment.is_configured_in_code() {
            changes.extend(self.clients.code_changes(fix));
        }
        changes.extend(self.clients.precaution(fix));
        Some(changes)
    }

    /// Moves the fixes in the results of equal settings to these files, if all of them apply.
    pub fn adopt(self, mut results: Results) -> Option<Results> {
        for fix in results.risks.iter_mut().flat_map(|risk| &mut risk.fix) {
            fix.changes = match fix.verified.fix.set.is_empty() {
                true => vec![self.deployment.ephemeral_storage()?],
                false => self.changes(&fix.verified.fix)?,
            };
        }
        Some(results)
    }
}

/// Runs the failures of one topic, with and without fixes.
pub struct Trials<'a> {
    pub editor: Editor<'a>,
    /// The scenario without a failure.
    pub base: &'a Scenario,
    pub seeds: u64,
    pub threads: usize,
    pub cache: &'a Cache,
    pub rows: Vec<Row>,
    /// The same failures with persistent storage, without reports.
    pub persistent: Vec<Row>,
}

/// The results that a fix makes worse.
#[derive(Default)]
struct SideEffects {
    /// The most serious one is the first.
    texts: Vec<String>,
    /// Those that would be findings, each with its position in [`SEVERITY`].
    risks: Vec<(usize, Statement)>,
}

impl SideEffects {
    fn worst(&self) -> Option<&(usize, Statement)> {
        self.risks.iter().min_by_key(|(rank, _)| *rank)
    }
}

/// Returns the highest count of a kind of problem in some runs, or their longest stall.
fn amount(reports: &[Report], kind: ClaimKind) -> u64 {
    let of = |report: &Report| match kind == ClaimKind::Blocked {
        true => report.longest_stall_ms(),
        false => report.statements.iter().filter(|it| it.kind == kind).map(|it| it.count).sum(),
    };
    reports.iter().map(of).max().unwrap_or(0)
}

/// Counts the runs of `with` that are worse than all of `without`, by more than seeds differ.
fn worse_runs(with: &Row, without: &Row, kind: ClaimKind) -> usize {
    let limit = match (kind == ClaimKind::Blocked, amount(&without.reports, kind)) {
        // The stall of a slow consumer is the time that it needs for a poll.
        (true, _) if with.failure.needs == Needs::PollLoop => u64::MAX,
        (true, ms) => ms + (ms / 3).max(15_000),
        (false, 0) => 0,
        (false, count) => count * 2 + 10,
    };
    with.reports.iter().filter(|it| amount(slice::from_ref(it), kind) > limit).count()
}

impl Trials<'_> {
    /// Returns rows with the reports of these overrides and seeds. Returns `None` after Ctrl-C, or
    /// if the overrides are invalid.
    fn run(&self, rows: &[Row], set: &[String], seeds: Range<u64>) -> Option<Vec<Row>> {
        let mut runs = Vec::new();
        for (index, row) in rows.iter().enumerate().filter(|(_, row)| !row.text.is_empty()) {
            let scenario = Arc::new(Scenario::parse(FILE, &row.text, set).ok()?);
            runs.extend(seeds.clone().map(|seed| (index, Arc::clone(&scenario), seed)));
        }
        let run = |at: usize| {
            let (index, scenario, seed) = &runs[at];
            (!is_interrupted()).then(|| self.report(&rows[*index], scenario, *seed))
        };
        let reports = parallel::until(self.threads, runs.len(), run, Option::is_none);
        let empty = |row: &Row| Row { text: row.text.clone(), reports: Vec::new(), ..*row };
        let mut rows: Vec<Row> = rows.iter().map(empty).collect();
        for ((index, ..), report) in runs.iter().zip(reports) {
            rows[*index].reports.push(report?);
        }
        Some(rows)
    }

    /// Runs one seed. `scenario` is the text of `row`, parsed with any overrides.
    fn report(&self, row: &Row, scenario: &Arc<Scenario>, seed: u64) -> Report {
        let mut scenario = Arc::clone(scenario);
        // Only ephemeral storage makes a script differ from that with persistent storage.
        if self.persistent.iter().all(|persistent| persistent.text != row.text) {
            Arc::make_mut(&mut scenario).has_ephemeral_storage = true;
        }
        self.cache.run(&row.text, &scenario, seed)
    }

    fn run_one(&self, row: &Row, set: &[String], seeds: Range<u64>) -> Option<Row> {
        self.run(slice::from_ref(row), set, seeds)?.pop()
    }

    /// Runs the failures without a fix. Returns `None` after Ctrl-C.
    pub fn run_failures(&mut self) -> Option<()> {
        let mut rows = self.run(&self.rows, &[], 1..self.seeds + 1)?;
        for (row, persistent) in rows.iter_mut().zip(&self.persistent) {
            let is_wiped = row.text != persistent.text;
            for statement in row.reports.iter_mut().flat_map(|report| &mut report.statements) {
                self.editor.clients.reword(statement);
                if is_wiped {
                    self.attribute_to_storage(statement, persistent)?;
                }
            }
        }
        self.rows = rows;
        Some(())
    }

    /// Makes the storage the cause of a problem that the failure lacks with persistent storage.
    fn attribute_to_storage(&self, statement: &mut Statement, persistent: &Row) -> Option<()> {
        let kind = statement.kind;
        if kind != ClaimKind::Blocked
            && self.run_one(persistent, &[], self.all_seeds())?.worst(kind) == 0
        {
            statement.cause = Cause::EphemeralStorage.id();
            statement.why.insert_str(0, "a replaced broker pod starts with an empty disk; ");
        }
        Some(())
    }

    fn all_seeds(&self) -> Range<u64> {
        1..CONFIRM_SEEDS.end.max(self.seeds + 1)
    }

    /// Returns the smallest verified fix. Replaces or extends it if it causes a serious problem.
    pub fn remedy(&self, risk: &Risk) -> Option<VerifiedFix> {
        if let Some(remedy) = self.persistent_storage(risk) {
            return Some(remedy);
        }
        let tested = |start: Option<&Fix>, avoided: &[String]| {
            let verified = self.verify(risk, start, avoided)?;
            Some((self.side_effects(&self.rows, &verified.fix.set)?, verified))
        };
        let first = tested(None, &[])?;
        let better = first.0.worst().filter(|(_, effect)| self.is_serious(effect)).and_then(
            |(rank, effect)| {
                let is_better =
                    |it: &(SideEffects, _)| it.0.worst().is_none_or(|worst| worst.0 > *rank);
                let other = tested(None, &first.1.fix.set).filter(is_better);
                other.or_else(|| {
                    let both = combined(&first.1.fix, &self.fixes(effect).next()?);
                    tested(Some(&both), &[]).filter(is_better)
                })
            },
        );
        let (effects, verified) = better.unwrap_or(first);
        let changes = self.editor.changes(&verified.fix)?;
        Some(VerifiedFix { verified, changes, side_effects: effects.texts })
    }

    /// Returns whether a side effect violates a claim, or is a new loss or outage.
    fn is_serious(&self, effect: &Statement) -> bool {
        use ClaimKind::{Blocked, Failed, Lost, Skipped, Unflushed};
        let kind = effect.kind;
        let mut known =
            self.rows.iter().flat_map(|row| &row.reports).flat_map(|run| &run.statements);
        self.base.claims.iter().any(|claim| claim.kind == kind)
            || matches!(kind, Lost | Skipped | Unflushed | Blocked)
            || kind == Failed
                && !known.any(|other| other.kind == kind && other.cause == effect.cause)
    }

    /// Verifies persistent storage as the fix, if the storage is the cause.
    fn persistent_storage(&self, risk: &Risk) -> Option<VerifiedFix> {
        let Statement { kind, cause, .. } = risk.statement;
        let change = self
            .editor
            .deployment
            .ephemeral_storage()
            .filter(|_| cause == Cause::EphemeralStorage.id())?;
        let fix = Fix { set: Vec::new(), cost: "each broker needs a persistent volume".into() };
        let mut verified = Verified { fix, seeds: 0, without: 0 };
        for RunId { row: index, .. } in &risk.seen {
            let run = |rows: &[Row]| self.run_one(&rows[*index], &[], self.fresh_seeds(risk));
            let with = run(&self.persistent)
                .filter(|it| it.worst(kind) == 0 && it.incomplete_reason().is_none())?;
            verified.seeds += with.reports.len();
            verified.without += worse_runs(&run(&self.rows)?, &with, kind);
        }
        let side_effects = self.side_effects(&self.persistent, &[])?.texts;
        Some(VerifiedFix { verified, changes: vec![change], side_effects })
    }

    /// Runs every failure with a fix and one seed, and confirms a worse result with more seeds.
    fn side_effects(&self, rows: &[Row], set: &[String]) -> Option<SideEffects> {
        let mut effects = SideEffects::default();
        for (with, without) in self.run(rows, set, 1..2)?.iter().zip(&self.rows) {
            let name = with.failure.name;
            if let Some(run) = with.incomplete_reason()
                && without.incomplete_reason().is_none()
            {
                effects.texts.push(format!("{name}: the run is incomplete: {}", run.reason));
            }
            if SEVERITY.iter().all(|kind| worse_runs(with, without, *kind) == 0) {
                continue;
            }
            let without = self.run_one(without, &[], self.all_seeds())?;
            let with = self.run_one(with, set, CONFIRM_SEEDS)?;
            let mut texts = Vec::new();
            let worst_so_far = effects.worst().map(|(rank, _)| *rank);
            let kinds = SEVERITY.into_iter().enumerate();
            for (rank, kind) in kinds.filter(|(_, kind)| worse_runs(&with, &without, *kind) > 1) {
                let new = amount(&with.reports, kind);
                let old = amount(&without.reports, kind);
                texts.push(match kind == ClaimKind::Blocked {
                    true => format!("a stall of {} instead of {}", seconds(new), seconds(old)),
                    false => {
                        format!("{} {} instead of {}", thousands(new), kind.key(), thousands(old))
                    }
                });
                let mut all = with.reports.iter().flat_map(|report| &report.statements);
                let risk = all.find(|it| it.kind == kind && with.is_risk(it, &self.base.claims));
                effects.risks.extend(risk.map(|it| (rank, it.clone())));
            }
            if !texts.is_empty() {
                let is_worst = effects.worst().map(|(rank, _)| *rank) != worst_so_far;
                let index = if is_worst { 0 } else { effects.texts.len() };
                effects.texts.insert(index, format!("{name}: {}", texts.join(", ")));
            }
        }
        Some(effects)
    }

    /// Returns the candidate fixes for a problem that the user can apply.
    fn fixes(&self, statement: &Statement) -> impl Iterator<Item = Fix> {
        let fixes = statement.fixes.iter().filter_map(|fix| self.editor.clients.adapt(fix.clone()));
        fixes.filter(|fix| {
            let scenario = Scenario::parse(FILE, &self.rows[0].text, &fix.set);
            let is_rejected = scenario.is_ok_and(|it| !self.editor.clients.accept(&it));
            self.editor.changes(fix).is_some()
                && !(is_rejected && self.editor.clients.accept(self.base))
        })
    }

    /// Returns a fix that works for every failure in which the risk was seen. Begins with
    /// `start`, and passes over candidates that have only keys of `avoided`.
    fn verify(&self, risk: &Risk, start: Option<&Fix>, avoided: &[String]) -> Option<Verified> {
        let kind = risk.statement.kind;
        let claims = &self.base.claims;
        let is_new = |set: &String| avoided.iter().all(|it| key(it) != key(set));
        let mut all: Vec<Verified> = Vec::new();
        // If a later failure needs a larger fix, that fix is tested again on the earlier ones.
        let mut queue = risk.seen.clone();
        let mut restarts = 0;
        while let Some(RunId { row: index, seed }) = queue.pop() {
            let row = &self.rows[index];
            let first = row.reports.iter().find(|report| report.seed == seed)?;
            // A fix must not replace the problem with the loss of records.
            let new_losses = [ClaimKind::Lost, ClaimKind::Skipped];
            let new_losses: Vec<_> =
                new_losses.into_iter().filter(|it| row.worst(*it) == 0).collect();
            let counts = |it: &&Statement| {
                it.kind == kind && row.is_risk(it, claims) || new_losses.contains(&it.kind)
            };
            let fails = |report: &Report| {
                report.statements.iter().any(|it| counts(&it))
                    || incomplete_reason(report).is_some() && incomplete_reason(first).is_none()
            };
            let so_far = all.last().map(|verified| &verified.fix).or(start).cloned();
            let candidates = |report: &Report| -> Vec<Fix> {
                if let Some(fix) = so_far.clone().filter(|_| std::ptr::eq(report, first)) {
                    return vec![fix];
                }
                // The loss of records from the log also causes failed sends and rewound offsets.
                let of = |kind| report.statements.iter().filter(move |it| it.kind == kind);
                let fixes = of(kind).chain(of(ClaimKind::Lost)).flat_map(|it| self.fixes(it));
                fixes.filter(|fix| fix.set.iter().any(is_new)).collect()
            };
            let experiment = Experiment {
                file: FILE,
                text: &row.text,
                overrides: &[],
                seed,
                fresh: self.fresh_seeds(risk),
                threads: self.threads,
                fails: &fails,
                candidates: &candidates,
                is_canceled: &is_interrupted,
            };
            let run = |scenario: &Arc<Scenario>, seed| self.report(row, scenario, seed);
            let verified = experiment.first_fix(first, Some(&run))?;
            if so_far.is_some_and(|fix| fix.set != verified.fix.set) {
                restarts += 1;
                all.clear();
                queue = risk.seen.iter().copied().filter(|other| other.row != index).collect();
            }
            all.push(verified);
            if restarts > risk.seen.len() {
                return None;
            }
        }
        all.into_iter().reduce(|sum, next| Verified {
            seeds: sum.seeds + next.seeds,
            without: sum.without + next.without,
            ..sum
        })
    }

    /// Returns the seeds on which each failure with a risk tests a fix.
    fn fresh_seeds(&self, risk: &Risk) -> Range<u64> {
        let failures = u64::try_from(risk.seen.len()).expect("a length fits u64");
        self.seeds + 1..self.seeds + 1 + (self.seeds * 2).div_ceil(failures)
    }
}
