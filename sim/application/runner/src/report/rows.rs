//! Says in words what a search has covered, and what it has not.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use seedlog_run::delivery::{counted, thousands};
use seedlog_run::print::seconds;

use super::{Row, number};
use crate::baseline::Baseline;
use crate::call::TableName;
use crate::claim::Kind;
use crate::coverage::{Coverage, Entry, Share, Status};
use crate::fault::{Target, describe_all};
use crate::history::{Destination, describe_duration};
use crate::model::Role;
use crate::plan::Case;
use crate::reactions::Novelty;
use crate::results::{Results, Settings};
use crate::spec::Test;
use crate::trial::{End, Finished, Job};
use crate::verdict::Reason;

/// The most fields that a row lists.
const MAX_FIELDS: usize = 12;
/// A search has little left to find if at most one of this many chains shows anything new.
const EXHAUSTED_RATIO: usize = 20;

/// Describes what the application does without faults.
pub fn describe_baseline(baseline: &Baseline) -> String {
    let mut parts = Vec::new();
    for destination in &baseline.judged {
        parts.push(match (baseline.total(destination), destination) {
            (0, Destination::Sink) => "a check that passes".into(),
            _ if baseline.is_opaque(destination) => {
                let totals = baseline
                    .content
                    .describe_aggregates(&baseline.history, &destination.to_string());
                format!("{} in {destination}", totals.unwrap_or("records without tokens".into()))
            }
            (total, Destination::Table(name)) => {
                let row = TableName::parse(name).product.words.row;
                format!("{} in {destination}", counted(number(total), row))
            }
            (total, Destination::Route(_)) => {
                format!("{} to {destination}", counted(number(total), "call"))
            }
            (total, _) => format!("{} in {destination}", counted(number(total), "record")),
        });
    }
    for name in baseline.model.tables_with(Role::State) {
        if let Some(table) = baseline.history.table(name)
            && (baseline.content.compares_table(name) || baseline.model.latest.contains_key(name))
        {
            let name = TableName::parse(name);
            let rows = counted(number(table.rows.len()), name.product.words.row);
            parts.push(format!("the last values of {rows} in {name}"));
        }
    }
    if parts.is_empty() {
        let text = if baseline.scope.has_invariants() {
            "outputs that only the invariants judge"
        } else {
            "no output that can be judged"
        };
        parts.push(text.into());
    }
    let count = baseline.count();
    let mut text = format!("{} give {}", counted(number(count), "input"), parts.join(" and "));
    if baseline.loses_without_faults {
        text += ", but some are missing at times";
    }
    let without = (0..count)
        .filter(|input| !baseline.history.entity_of(*input).any(|step| baseline.has_output(step)))
        .count();
    if (1..count).contains(&without) {
        let _ = write!(text, "; {without} have no output");
        if let topics @ [_, ..] = &baseline.topics_without_output()[..] {
            let _ = write!(text, ", among them all of {}", topics.join(" and "));
        }
    }
    text
}

/// Describes the faults of a case. `lacks_kill` says that no commit was early.
pub fn describe_case(case: &Case, lacks_kill: bool) -> String {
    let others = Vec::from_iter(case.faults.iter().filter(|fault| !fault.is_optional()).cloned());
    if !lacks_kill {
        describe_all(&case.faults)
    } else if others.is_empty() {
        "a kill waited for an early commit".into()
    } else {
        format!("{} (no commit was early, so no kill followed)", describe_all(&others))
    }
}

/// Describes each round of a trial in one line.
pub fn describe_rounds(trial: &Finished, coverage: &Coverage) -> Vec<String> {
    let mut lines = Vec::new();
    for (index, round) in trial.rounds.iter().enumerate() {
        let result = match (coverage.entries.get(round.job.id), &trial.end) {
            (Some(Entry { status: Status::Waiting, .. }), _) => "stopped".to_owned(),
            (Some(Entry { status, .. }), _) => format!("{} {}", status.key(), status.detail()),
            (None, _) if round.job.id == Job::UNPLANNED && round.is_complete => {
                "not in the plan".to_owned()
            }
            (None, End::Stalled(reason)) if !round.is_complete => {
                format!("rerun stalled: {reason}")
            }
            (None, _) => format!("rerun {}", round.miss.map(|it| it.text()).unwrap_or_default()),
        };
        let end = trial.rounds.get(index + 1).map_or(trial.ended, |next| next.started_at);
        let time = seconds(seedlog::time::millis(end.since(round.started_at)));
        let faults = describe_case(&round.job.case, round.lacks_kill());
        lines.push(format!("{time:>8} round {}: {faults}: {}", index + 1, result.trim_end()));
    }
    lines
}

/// The number of planned faults for one kind of request, and of those that are covered.
#[derive(Clone, Copy, Default)]
pub struct FaultCounts {
    pub covered: u64,
    pub planned: u64,
}

/// Returns the share for each process and request.
pub fn by_request(coverage: &Coverage) -> BTreeMap<(&str, &'static str), FaultCounts> {
    let mut all: BTreeMap<_, FaultCounts> = BTreeMap::new();
    for Entry { case, status, .. } in coverage.planned() {
        let fault = case.main_fault();
        let share = all.entry((&*fault.process, fault.request.name())).or_default();
        share.covered += u64::from(status.is_covered());
        share.planned += 1;
    }
    all
}

/// Returns the rows that say what is normal and how much was tested.
pub fn overview(test: &Settings, results: &Results) -> Vec<Row> {
    let coverage = &results.coverage;
    let mut rows = Vec::new();
    rows.extend(results.baseline.as_ref().map(|it| ("normal", describe_baseline(it))));
    rows.extend(super::invariants::rows(results));
    rows.extend(super::writes::rows(results));
    rows.extend(super::network::rows(test, results));
    rows.extend(super::stores::rows(test, results));
    if let Some(baseline) = results.baseline.as_ref().filter(|_| test.compares_content()) {
        let mut fields = Vec::from_iter(baseline.content.uncompared());
        if fields.len() > MAX_FIELDS {
            let more = fields.split_off(MAX_FIELDS).len();
            fields.push(format!("and {more} more"));
        }
        if !fields.is_empty() {
            let text =
                "the values of fields that vary without faults, or that --ignore-field names";
            rows.push(("unjudged", format!("{text}: {}", fields.join(", "))));
        }
    }
    if let Some(baseline) = results.baseline.as_ref().filter(|_| results.has_fixed_check) {
        let text = format!(
            "any number of inputs but {}, because the check fails both with fewer and with more; \
             let it read them from {{inputs}}",
            baseline.count()
        );
        rows.push(("missed", text));
    }
    if !test.assumed_volumes.is_empty() {
        let text = format!(
            "a VOLUME of the image outlasts a restart, as in Docker: {}; Kubernetes can discard it \
             unless the pod mounts a volume there; if yours does, confirm that with --volume PATH",
            test.assumed_volumes.join(", ")
        );
        rows.push(("assumed", text));
    }
    if let Some(path) = &results.shared_files {
        let text = format!("all trials write to {path}; if that is state, put it in {{dir}}");
        rows.push(("shared", text));
    }
    if !coverage.entries.is_empty() {
        let Share { covered, planned, chains } = coverage.share();
        let mut text = format!(
            "{covered} of {planned} planned faults, and {}, in {}",
            counted(number(chains), "chain"),
            counted(coverage.trials, "trial")
        );
        if test.shard.count > 1 {
            let _ =
                write!(text, "; this is shard {} of {}", test.shard.index + 1, test.shard.count);
        }
        rows.push(("tested", text));
        let has_ended_early = !results.findings.is_empty() && !test.keep_going;
        rows.extend(outlook(coverage).filter(|_| !has_ended_early).map(|text| ("search", text)));
    }
    rows.extend(super::clock::rows(test, results));
    rows
}

/// Says whether a longer search is likely to find more.
fn outlook(coverage: &Coverage) -> Option<String> {
    let Novelty { new, chains } = coverage.reactions.novelty();
    let Share { covered, planned, .. } = coverage.share();
    let has_untried = coverage.planned().any(|entry| entry.status == Status::Waiting);
    let advice = if new * EXHAUSTED_RATIO > chains {
        "a longer --budget will test more".into()
    } else if has_untried {
        format!(
            "a longer --budget mostly adds the other {}",
            counted(number(planned - covered), "planned fault")
        )
    } else {
        "a longer --budget is unlikely to find more".into()
    };
    (chains > 0).then(|| {
        format!(
            "{new} of the last {} led to a new sequence of errors, rebalances and restarts; {advice}",
            counted(number(chains), "chain")
        )
    })
}

/// Describes the covered faults of each process by their requests.
pub fn describe_requests(test: &Test, coverage: &Coverage) -> Vec<String> {
    let shares = by_request(coverage);
    let mut lines = Vec::new();
    for name in test.processes.iter().map(|it| &*it.name) {
        let shares = shares.iter().filter(|((process, _), _)| *process == name);
        let shares: Vec<String> = shares
            .map(|((_, request), counts)| {
                let name = if *request == Target::None.name() { "no request" } else { request };
                format!("{name} {}/{}", counts.covered, counts.planned)
            })
            .collect();
        if !shares.is_empty() {
            lines.push(format!("covered: {name}: {}", shares.join(", ")));
        }
    }
    lines
}

/// Returns the rows that limit a verdict.
pub fn caveats(coverage: &Coverage) -> Vec<Row> {
    let mut rows: Vec<Row> = coverage.omitted.iter().map(|text| ("missed", text.clone())).collect();
    let mut reasons: BTreeMap<(&'static str, String), u64> = BTreeMap::new();
    for Entry { status, is_chain, .. } in &coverage.entries {
        let reason = match status {
            Status::Skipped(_) => status.detail(),
            _ if *is_chain || status.is_covered() => continue,
            Status::Stalled(_) => "the application stalled".into(),
            Status::Waiting | Status::Running if coverage.is_quick => {
                format!("{}; a search without --quick tests all essential ones", status.detail())
            }
            Status::Waiting | Status::Running => {
                format!("{}; --budget full tests all", status.detail())
            }
            Status::Passed | Status::Allowed(_) | Status::Violated | Status::Missed(_) => {
                status.detail()
            }
        };
        *reasons.entry((status.key(), reason)).or_default() += 1;
    }
    for ((label, reason), count) in reasons {
        rows.push((label, format!("{}: {reason}", counted(count, "fault"))));
    }
    for (reason, count) in
        coverage.not_judged.iter().filter(|(reason, _)| **reason != Reason::Aborted)
    {
        let all = counted(coverage.inputs, "input");
        rows.push(("unjudged", format!("{} of {all} {}", thousands(*count), reason.text())));
    }
    for (kind, seen) in coverage.occurrences.iter().filter(|(_, seen)| seen.faults > 0) {
        let unit = if *kind == Kind::Changed { "output" } else { "input" };
        let kind = kind.key();
        let max = counted(number(seen.max), unit);
        let faults = counted(seen.faults, "fault");
        rows.push((
            "allowed",
            format!("up to {max} {kind}, after {faults}; --claim {kind}=0 explains it"),
        ));
    }
    if let Some(slow) = &coverage.slow_recovery {
        let text = format!(
            "the application needed {} to catch up after {}; {}; --claim 'recovery<=TIME' sets a \
             bound",
            describe_duration(slow.time),
            describe_all(&slow.faults),
            slow.describe_explained()
        );
        rows.push(("slow", text));
    }
    if coverage.diverted > 0 {
        let destinations = Vec::from_iter(coverage.diverted_to.iter().cloned()).join(", ");
        let faults = counted(coverage.diverted, "fault");
        rows.push((
            "allowed",
            format!("inputs went to {destinations} instead of the output, after {faults}"),
        ));
    }
    rows
}
