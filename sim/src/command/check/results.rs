//! The results of the failures, and the problems in them.

use std::collections::BTreeSet;

use seedlog::time::Duration;
use seedlog_sim_run::cause::Cause;

use super::failures::Failure;
use crate::command::verify::Verified;
use crate::delivery::{Statement, broken};
use crate::run::{Report, Verdict};
use crate::scenario::claims::{Claim, ClaimKind};
use crate::scenario::deployment::Change;

/// A group without a coordinator processes one poll after each failed commit, which splits its
/// stall into parts. A part that is longer than this is therefore a finding.
const WITHOUT_COORDINATOR: Duration = Duration::from_secs(10);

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
    /// The index of each row that has the problem, with its first such seed.
    pub seen: Vec<(usize, u64)>,
    pub fix: Option<VerifiedFix>,
}

/// A fix that removed a problem from every failure that had it.
#[derive(Clone)]
pub struct VerifiedFix {
    pub verified: Verified,
    pub changes: Vec<Change>,
    /// The results that the fix makes worse, one for each failure.
    pub side_effects: Vec<String>,
}

impl Row {
    /// Returns the highest count of a kind of problem in any run.
    pub fn worst(&self, kind: ClaimKind) -> u64 {
        let total = |report: &Report| {
            kind.total(report.account.iter().filter(|it| it.harm == kind).map(|it| it.count))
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
    pub fn incomplete_reason(&self) -> Option<(u64, String)> {
        self.reports.iter().find_map(|report| Some((report.seed, incomplete_reason(report)?)))
    }

    /// Returns whether a statement is worth a fix. Every failure causes some stall.
    pub fn is_risk(&self, statement: &Statement, claims: &[Claim]) -> bool {
        let limits = claims.iter().filter(|claim| claim.harm == ClaimKind::Blocked);
        let limit = limits.map(|claim| Duration::from_millis(claim.most)).min();
        let lacks_coordinator = statement.cause == Cause::UnreplicatedOffsets.id();
        let expected = |stall| if lacks_coordinator { WITHOUT_COORDINATOR } else { stall };
        let limit = limit.or(self.failure.expected_stall.map(expected));
        statement.harm != ClaimKind::Blocked
            || limit.is_some_and(|limit| Duration::from_millis(statement.count) > limit)
    }
}

/// Returns why a run did not get to its end, or could not check a claim.
pub fn incomplete_reason(report: &Report) -> Option<String> {
    let stopped = report.findings.iter().find(|finding| finding.code != "S2");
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
    ClaimKind::Doubled,
    ClaimKind::Reordered,
    ClaimKind::Misordered,
    ClaimKind::Fenced,
    ClaimKind::Repeated,
    ClaimKind::Blocked,
];

/// Groups the problems of all runs by kind and cause.
pub fn risks(rows: &[Row], claims: &[Claim]) -> Vec<Risk> {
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
    risks.sort_by_key(|risk| SEVERITY.iter().position(|kind| *kind == risk.statement.harm));
    risks
}
