//! The results of the failures, and the problems in them.

use std::collections::BTreeSet;
use std::sync::Arc;

use seedlog::time::Duration;
use seedlog_run::cause::Cause;

use super::causes;
use super::failures::Failure;
use seedlog_cluster::scenario::claims::{Claim, ClaimKind};
use seedlog_cluster::scenario::deployment::Change;
use seedlog_commands::analysis::verify::{Verified, key};
use seedlog_commands::command::output::Labeled;
use seedlog_run::delivery::{Statement, broken};
use seedlog_run::run::{Report, Verdict};

/// A group without a coordinator processes one poll after each failed commit, which splits its
/// stall into parts. A part that is longer than this is therefore a finding.
const WITHOUT_COORDINATOR: Duration = Duration::from_secs(10);

const ROUTINE_CAUSES: [Cause; 5] = [
    Cause::CrashBeforeCommit,
    Cause::RebalanceBeforeCommit,
    Cause::SessionTimeout,
    Cause::RequestTimeout,
    Cause::Unknown,
];

/// The results of all failures with some settings.
#[derive(Clone)]
pub struct Results {
    pub rows: Arc<[Row]>,
    pub risks: Vec<Risk>,
}

#[derive(Clone, Copy)]
pub struct RunId {
    /// The index of its row.
    pub row: usize,
    pub seed: u64,
}

pub struct FailedRun {
    pub seed: u64,
    pub reason: String,
}

/// The runs of one failure.
#[derive(Clone)]
pub struct Row {
    pub failure: &'static Failure,
    /// The text of the scenario.
    pub text: String,
    /// One report for each seed, or none if the failure does not apply.
    pub reports: Vec<Report>,
}

/// One kind of problem with one cause.
#[derive(Clone)]
pub struct Risk {
    /// The problem in its first run.
    pub statement: Statement,
    /// The first run with the problem, for each row that has it.
    pub seen: Vec<RunId>,
    pub fix: Option<VerifiedFix>,
    /// What to say if there is no fix.
    pub without_fix: &'static str,
}

/// A fix that removed a problem from every failure that had it.
#[derive(Clone)]
pub struct VerifiedFix {
    pub verified: Verified,
    pub changes: Vec<Change>,
    /// The results that the fix makes worse, one for each failure.
    pub side_effects: Vec<String>,
}

impl Risk {
    /// Returns whether correct at-least-once clients have the problem too, and no claim limits it.
    pub fn is_routine(&self, claims: &[Claim]) -> bool {
        let Statement { kind, cause, .. } = self.statement;
        matches!(kind, ClaimKind::Reprocessed | ClaimKind::Blocked)
            && ROUTINE_CAUSES.map(Cause::id).contains(&cause)
            && claims.iter().all(|claim| claim.kind != kind)
    }

    /// Returns the first seed with which a row has the problem.
    pub fn seed_in(&self, row: usize) -> Option<u64> {
        self.seen.iter().find(|run| run.row == row).map(|run| run.seed)
    }

    /// Returns the names of the settings that the fix changes.
    pub fn changed_settings(&self) -> Vec<&str> {
        let set = self.fix.iter().flat_map(|fix| &fix.verified.fix.set);
        set.filter_map(|set| setting_name(key(set))).collect()
    }

    /// Returns the rows that say how the fix was tested, and what it costs.
    pub fn verification(&self) -> Vec<Labeled> {
        let Some(VerifiedFix { verified, side_effects, .. }) = &self.fix else {
            return vec![("no fix", self.without_fix.into())];
        };
        // The runs that showed the problem were repeated with the fix, besides the fresh seeds.
        let runs = verified.seeds + self.seen.len();
        let failed = verified.without + self.seen.len();
        let text = format!(
            "on a model of the client: {failed} of {runs} runs fail without the fix, and none with \
                it"
        );
        let mut rows = vec![("verified", text)];
        if !verified.fix.cost.is_empty() {
            rows.push(("trade-off", verified.fix.cost.clone()));
        }
        rows.extend(side_effects.iter().map(|effect| ("side effect", effect.clone())));
        rows
    }
}

/// Returns the name of the Kafka setting that a key of a scenario stands for.
fn setting_name(key: &str) -> Option<&str> {
    Some(match key.split_once('.')? {
        ("topics", rest) => rest.split_once(".config.").map_or("replicas", |(_, name)| name),
        ("group", "commit") => "enable.auto.commit",
        ("workload", "poll-records") => "max.poll.records",
        ("app", "0.delivery") => "processing.guarantee",
        ("app", rest) => rest.split_once('.')?.1,
        (_, name) => name,
    })
}

impl Row {
    /// Returns the highest count of a kind of problem in any run.
    pub fn worst(&self, kind: ClaimKind) -> u64 {
        let total = |report: &Report| {
            kind.total(report.statements.iter().filter(|it| it.kind == kind).map(|it| it.count))
        };
        self.reports.iter().map(total).max().unwrap_or(0)
    }

    pub fn longest_stall_ms(&self) -> u64 {
        self.reports.iter().map(Report::longest_stall_ms).max().unwrap_or(0)
    }

    /// Returns the first run that violates `claim`, and how.
    pub fn violation(&self, claim: &Claim, all: &[Claim]) -> Option<FailedRun> {
        self.reports.iter().find_map(|report| {
            Some(FailedRun { seed: report.seed, reason: broken(claim, all, &report.statements)?.0 })
        })
    }

    /// Returns the first run whose results are incomplete, and why.
    pub fn incomplete_reason(&self) -> Option<FailedRun> {
        self.reports.iter().find_map(|report| {
            Some(FailedRun { seed: report.seed, reason: incomplete_reason(report)? })
        })
    }

    /// Returns whether a statement is worth a fix. Every failure causes some stall.
    pub fn is_risk(&self, statement: &Statement, claims: &[Claim]) -> bool {
        let limits = claims.iter().filter(|claim| claim.kind == ClaimKind::Blocked);
        let limit = limits.map(|claim| Duration::from_millis(claim.max)).min();
        let lacks_coordinator = statement.cause == Cause::UnreplicatedOffsets.id();
        let expected = |stall| if lacks_coordinator { WITHOUT_COORDINATOR } else { stall };
        let limit = limit.or(self.failure.expected_stall.map(expected));
        statement.kind != ClaimKind::Blocked
            || limit.is_some_and(|limit| Duration::from_millis(statement.count) > limit)
    }
}

/// Returns why a run did not get to its end, or could not check a claim.
pub fn incomplete_reason(report: &Report) -> Option<String> {
    let stopped = report.findings.iter().find(|finding| !finding.is_of_claims());
    match stopped {
        Some(finding) => Some(report.cause().unwrap_or_else(|| finding.detail.clone())),
        None if report.verdict == Verdict::Undecided => Some(report.why.clone()),
        None => (report.acked == 0).then(|| "no record was acknowledged".into()),
    }
}

/// The kinds of problem, most serious first.
pub const SEVERITY: [ClaimKind; 11] = [
    ClaimKind::Lost,
    ClaimKind::Skipped,
    ClaimKind::Unflushed,
    ClaimKind::Failed,
    ClaimKind::Aborted,
    ClaimKind::Duplicated,
    ClaimKind::Reordered,
    ClaimKind::Misordered,
    ClaimKind::Fenced,
    ClaimKind::Reprocessed,
    ClaimKind::Blocked,
];

/// Returns the position of a kind in [`SEVERITY`].
pub fn rank(kind: ClaimKind) -> usize {
    SEVERITY.iter().position(|other| *other == kind).unwrap_or(SEVERITY.len())
}

/// Groups the problems of all runs by kind and cause.
pub fn risks(rows: &[Row], claims: &[Claim]) -> Vec<Risk> {
    let mut risks: Vec<Risk> = Vec::new();
    let mut known = BTreeSet::new();
    for (index, row) in rows.iter().enumerate() {
        for report in &row.reports {
            for statement in report.statements.iter().filter(|it| row.is_risk(it, claims)) {
                let key = |it: &Statement| (it.kind, it.cause);
                if !known.insert((index, key(statement))) {
                    continue;
                }
                let seen = RunId { row: index, seed: report.seed };
                match risks.iter_mut().find(|risk| key(&risk.statement) == key(statement)) {
                    Some(risk) => risk.seen.push(seen),
                    None => risks.push(Risk {
                        statement: statement.clone(),
                        seen: vec![seen],
                        fix: None,
                        without_fix: causes::without_fix(statement.kind),
                    }),
                }
            }
        }
    }
    risks.sort_by_key(|risk| rank(risk.statement.kind));
    risks
}
