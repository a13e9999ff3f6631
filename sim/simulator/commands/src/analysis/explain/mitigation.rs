//! Searches for a change that prevents a failure, and describes how it was tested.

use std::ops::Range;

use seedlog::time::Duration;

use super::{Row, short_name};
use crate::analysis::budget::Budget;
use crate::analysis::progress::{bar, is_interrupted};
use crate::analysis::verify::{Experiment, Passed, Rejection, Search, Tally};
use crate::check::Family;
use crate::delivery::Fix;
use crate::run::{Finding, Recording, Report, shell_word};

/// Candidates for violations that no delivery statement explains, each with the families of
/// properties that it addresses. For other properties, it could only change the timing.
const FALLBACK: [(&str, &[Family]); 8] = [
    ("producer.acks=all", &[Family::Scenario]),
    ("topic.min.insync.replicas=2", &[Family::Scenario, Family::Replication]),
    ("topic.unclean.leader.election.enable=false", &[Family::Scenario, Family::Replication]),
    ("producer.enable.idempotence=true", &[Family::Scenario, Family::Producer]),
    ("consumer.isolation.level=read_committed", &[Family::Scenario]),
    ("transaction.protocol=2", &[Family::Transaction]),
    ("app.0.delivery=exactly-once", &[Family::Scenario, Family::Application]),
    ("app.0.design=atomic-apply", &[Family::Ledger, Family::Progress]),
];
/// The number of runs that must fail without a fix for its test to mean anything.
const MIN_FAILURES: usize = 3;
/// The maximum number of rejected fixes that are listed.
const MAX_LISTED: usize = 4;

/// A failed run, and the limits of the search for its fix.
pub struct Mitigation<'a> {
    pub whole: &'a Recording,
    pub report: &'a Report,
    pub shrunk: Option<&'a Recording>,
    pub fresh: Range<u64>,
    pub threads: usize,
    pub budget: Duration,
    /// Whether to list the fixes that were tested but not verified.
    pub lists_rejected: bool,
}

impl Mitigation<'_> {
    /// Searches for a fix with which no run is violated. If there is none and several claims are
    /// violated, searches for a fix for each claim.
    pub fn rows(&self) -> Vec<Row> {
        let budget = Budget::of(self.budget);
        let bar = bar(0, "{spinner} {pos} runs: testing fixes");
        let is_canceled = || {
            bar.inc(1);
            is_interrupted() || budget.is_spent()
        };
        let (mut rows, is_fixed) = self.search(self.report, &[], &is_canceled);
        let claims: Vec<&Finding> =
            self.report.findings.iter().filter(|it| it.is_of_claims()).collect();
        for claim in &claims {
            if claims.len() == 1 || is_fixed || is_canceled() {
                break;
            }
            let others: Vec<&Finding> = claims.iter().copied().filter(|it| it != claim).collect();
            let report = Report { findings: vec![(*claim).clone()], ..self.report.clone() };
            if let (found, true) = self.search(&report, &others, &is_canceled) {
                rows.push(("only for", short_name(claim)));
                rows.extend(found);
            }
        }
        bar.finish_and_clear();
        rows
    }

    /// Searches for a fix that prevents all violations except those like `tolerated`. Returns the
    /// description of the result, and whether it is a verified fix.
    fn search(
        &self,
        report: &Report,
        tolerated: &[&Finding],
        is_canceled: &(dyn Fn() -> bool + Sync),
    ) -> (Vec<Row>, bool) {
        let counts = |finding: &&Finding| tolerated.iter().all(|other| !other.is_like(finding));
        let experiment = Experiment {
            file: &self.whole.file,
            text: &self.whole.text,
            overrides: &self.whole.overrides,
            seed: self.whole.seed,
            fresh: self.fresh.clone(),
            threads: self.threads,
            fails: &|run| run.findings.iter().any(|it| counts(&it)),
            candidates: &|run| {
                run.findings.iter().filter(counts).flat_map(|it| candidates(run, it)).collect()
            },
            is_canceled,
        };
        // The shrunk run has only the first violation.
        let shrunk =
            self.shrunk.filter(|_| report.findings.first() == self.report.findings.first());
        let mut search = Search::new(&experiment, report, shrunk).expect("the scenario has run");
        let Some(passed) = search.find() else {
            return (not_found(&mut search, report, self.lists_rejected), false);
        };
        let Passed { fix, seeds, timings } = &passed;
        let stopped = stopped(&search);
        let tested = evidence(&passed) + &stopped;
        let failures = seeds.without + timings.map_or(0, |it| it.without);
        if failures < MIN_FAILURES && seeds.without < seeds.runs {
            let reason = "none verified: the failure is too rare; test more seeds with --seeds";
            let mut rows = vec![("mitigation", reason.to_owned())];
            if self.lists_rejected {
                rows.push(("tried", format!("{}: {tested}", settings(fix))));
            }
            return (rows, false);
        }
        let flags: Vec<String> =
            fix.set.iter().map(|it| format!("--set {}", shell_word(it))).collect();
        let mut rows = vec![("mitigation", flags.join(" ")), ("verified", tested)];
        if !fix.cost.is_empty() {
            rows.push(("trade-off", fix.cost.clone()));
        }
        (rows, true)
    }
}

/// Returns the untested fixes for one violation of a run.
fn candidates(report: &Report, finding: &Finding) -> Vec<Fix> {
    let mut statements: Vec<_> =
        report.statements.iter().filter(|it| finding.violates(it.kind)).collect();
    if !statements.is_empty() {
        statements.sort_by_key(|it| std::cmp::Reverse(it.count));
        return statements.into_iter().flat_map(|it| it.fixes.clone()).collect();
    }
    let family = finding.property.family();
    // A script assertion or a limit on a counter can be about any delivery problem.
    let others = report.statements.iter().filter(|_| family == Family::Scenario);
    let fallback = FALLBACK.iter().filter(|(_, families)| families.contains(&family));
    let fallback = fallback.map(|(set, _)| Fix { set: vec![(*set).into()], cost: String::new() });
    report.fixes().iter().chain(others.flat_map(|it| &it.fixes)).cloned().chain(fallback).collect()
}

/// Describes the runs that a fix has passed.
fn evidence(Passed { seeds, timings, .. }: &Passed) -> String {
    let Some(timings) = timings else { return compare(seeds, "seeds") };
    format!(
        "{}; the failure is rare, so the shrunk run was also tested: {}",
        compare(seeds, "seeds"),
        compare(timings, "timings")
    )
}

fn compare(Tally { runs, with, without, inconclusive, .. }: &Tally, noun: &str) -> String {
    let text = format!("{with} of {runs} {noun} fail with it, {without} without");
    match inconclusive {
        0 => text,
        count => format!("{text} ({count} undecided or nearly idle with it)"),
    }
}

/// Describes a search that found no fix: what it tested, and the best partial result.
fn not_found(search: &mut Search<'_>, report: &Report, lists_rejected: bool) -> Vec<Row> {
    let partial = if search.was_canceled { None } else { search.best_rejected() };
    let tried = search.rejected.iter().filter_map(|(fix, rejection)| {
        let result = match rejection {
            // The scenario already has this setting, or it does not apply.
            Rejection::Fails(run) if run.digest == report.digest => return None,
            Rejection::Fails(run) => {
                format!("seed {} violates {}", run.seed, short_name(run.findings.first()?))
            }
            Rejection::ShrunkRunFails(_) => "the shrunk run still fails".into(),
            Rejection::Inconclusive(Tally { runs, inconclusive, .. }) => {
                format!("{inconclusive} of {runs} seeds become undecided or nearly idle")
            }
            Rejection::Canceled => "the test did not finish".into(),
        };
        Some(("tried", format!("{}: {result}", settings(fix))))
    });
    let mut tried: Vec<Row> = tried.collect();
    let summary = match tried.len() {
        0 => "none found: no candidate setting applies to this failure",
        _ => "none found",
    };
    if !lists_rejected {
        tried.clear();
    } else if let Some(more @ 2..) = tried.len().checked_sub(MAX_LISTED) {
        tried.truncate(MAX_LISTED);
        tried.push(("tried", format!("{more} other settings and combinations")));
    }
    let partial = partial.map(|(fix, tally)| {
        (
            "partial",
            format!("{} helps, but is not enough: {}", settings(&fix), compare(&tally, "seeds")),
        )
    });
    let summary = ("mitigation", format!("{summary}{}", stopped(search)));
    std::iter::once(summary).chain(partial).chain(tried).collect()
}

/// Formats a fix without `--set`, which is reserved for verified fixes.
fn settings(fix: &Fix) -> String {
    fix.set.join(" and ")
}

fn stopped(search: &Search<'_>) -> String {
    let reason = if is_interrupted() { "Ctrl-C" } else { "--budget" };
    if search.was_canceled { format!(" ({reason} stopped the search)") } else { String::new() }
}
