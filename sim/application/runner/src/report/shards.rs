//! Says how much of its plan a search has covered, and joins the results of its shards.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use seedlog::collections::CollectTree as _;
use seedlog_judge::untested::still_missing;
use seedlog_run::delivery::counted;
use seedlog_run::run::Verdict;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::conclusion::{Conclusion, help};
use super::{ClassTable, judged_claims, number, rows_text};
use crate::conclusion::Pass;
use crate::coverage::Share;
use crate::results::{Results, Settings};
use crate::undecided::{ReasonId, UndecidedReason};
use crate::unsatisfied::{describe_unsatisfied, unsatisfied_names};

/// The most missing shards that a message lists.
const MAX_LISTED: usize = 8;

pub fn describe_share(Share { covered, chains, .. }: Share) -> String {
    let planned = counted(number(covered), "planned fault");
    if chains == 0 {
        return planned;
    }
    format!("{planned} and {} of faults", counted(number(chains), "random chain"))
}

/// The key `plan` of the JSON.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct PlanResult {
    planned: usize,
    covered: usize,
    #[serde(default)]
    chains: usize,
    /// It counts from 1.
    shard: u64,
    shards: u64,
    /// It is the same in all shards of one test.
    test: String,
    #[serde(default)]
    build: Option<String>,
    claims: String,
    skip: Vec<String>,
    named_classes: Option<String>,
    /// What another shard may make up for: the `sometimes` invariants without a row, and the
    /// classes of `--faults` without a covered fault.
    unsatisfied_invariants: BTreeSet<String>,
    untested_classes: BTreeSet<String>,
    /// The same for the tables and fields that an invariant needs, by their probes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    missing_data: BTreeMap<String, Option<UndecidedReason>>,
}

impl PlanResult {
    pub fn new(test: &Settings, results: &Results, classes: &ClassTable) -> PlanResult {
        let Share { covered, planned, chains } = results.coverage.share();
        let baseline = results.baseline.iter().filter(|_| results.has_plan);
        let untested = classes.uncovered().into_iter().filter(|_| test.names_classes);
        PlanResult {
            planned,
            covered,
            chains,
            shard: test.shard.index + 1,
            shards: test.shard.count,
            test: format!("{:016x}", test.digest),
            build: test.build.map(|hash| format!("{hash:016x}")),
            claims: judged_claims(test, results),
            skip: test.skip.clone(),
            named_classes: test
                .names_classes
                .then(|| Vec::from_iter(test.classes.iter().map(|class| class.name())).join(", ")),
            missing_data: (baseline.clone())
                .flat_map(|baseline| still_missing(baseline, &results.coverage.evaluations))
                .map(|data| (data.probe.to_string(), data.reason))
                .collect_tree(),
            unsatisfied_invariants: baseline
                .flat_map(|baseline| unsatisfied_names(baseline, &results.coverage))
                .collect_tree(),
            untested_classes: untested.map(Into::into).collect_tree(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
enum ShardVerdict {
    Held,
    Undecided,
    Violated,
}

/// The part of the output of `sim test --json` that [`merge_shards`] reads.
#[derive(Clone, Debug, Deserialize)]
pub struct ShardResult {
    verdict: ShardVerdict,
    summary: String,
    text: String,
    cause: Option<String>,
    reason_id: Option<String>,
    trials: u64,
    doubts: Vec<String>,
    classes: Vec<Value>,
    quick: Option<Value>,
    plan: PlanResult,
}

impl ShardResult {
    /// Returns the conclusion of a test that this shard keeps from holding.
    fn failure(&self) -> Conclusion {
        match self.verdict {
            ShardVerdict::Violated => Conclusion::Violated,
            ShardVerdict::Held => Conclusion::Undecided(ReasonId::MissingShard),
            ShardVerdict::Undecided => {
                let id = self.reason_id.as_ref().and_then(|name| name.parse().ok());
                Conclusion::Undecided(id.unwrap_or(ReasonId::OldRecording))
            }
        }
    }

    /// Returns its verdict, without the doubts that another shard may remove.
    fn own_verdict(&self) -> ShardVerdict {
        let unsatisfied = self.plan.unsatisfied_invariants.iter();
        let mut removable = Vec::from_iter(unsatisfied.map(|name| describe_unsatisfied(name).text));
        removable.extend(self.plan.missing_data.values().flatten().map(ToString::to_string));
        let has_other_doubt = self.cause.is_some()
            || self.doubts.is_empty()
            || self.doubts.iter().any(|doubt| !removable.contains(doubt));
        // A replay has no plan, and a quick search need not have covered its essential faults.
        let is_shard = !self.classes.is_empty() && self.quick.is_none();
        match self.verdict {
            ShardVerdict::Held | ShardVerdict::Undecided if !is_shard => ShardVerdict::Undecided,
            ShardVerdict::Undecided if !has_other_doubt => ShardVerdict::Held,
            ShardVerdict::Held | ShardVerdict::Undecided | ShardVerdict::Violated => self.verdict,
        }
    }
}

/// A result is not a shard of the same test as the first.
#[derive(Debug, thiserror::Error)]
#[error("{difference}")]
pub struct ShardError {
    index: usize,
    difference: Difference,
}

#[derive(Debug, thiserror::Error)]
enum Difference {
    #[error(
        "belongs to a different test; run all shards with the same version, commands, options and \
         number of shards"
    )]
    Test,
    #[error(
        "comes from a different build; run all shards with the same build of seedlog and the same \
         files, and list generated files in .gitignore"
    )]
    Build,
}

impl ShardError {
    /// Returns the position of that result.
    #[must_use]
    pub const fn index(&self) -> usize {
        self.index
    }
}

/// The result of a whole test.
#[derive(Debug)]
#[non_exhaustive]
pub struct MergedShards {
    pub verdict: Verdict,
    pub summary: String,
    pub text: String,
    pub json: Value,
}

fn describe_missing(shards: &BTreeMap<u64, &ShardResult>, count: u64) -> Option<UndecidedReason> {
    let missing = (1..=count).filter(|shard| !shards.contains_key(shard)).take(MAX_LISTED);
    let names = Vec::from_iter(missing.map(|shard| format!("{shard}/{count}")));
    (!names.is_empty()).then(|| {
        ReasonId::MissingShard
            .with(format!("these files lack the result of shard {}", names.join(", ")))
    })
}

/// Returns what every shard has left to the others.
fn common_doubt(shards: &BTreeMap<u64, &ShardResult>) -> Option<UndecidedReason> {
    let in_all = |names: fn(&PlanResult) -> &BTreeSet<String>| {
        let all = shards.values().map(|shard| names(&shard.plan).clone());
        all.reduce(|common, names| &common & &names)?.pop_first()
    };
    let invariant = in_all(|plan| &plan.unsatisfied_invariants);
    let missing = (shards.values().flat_map(|shard| &shard.plan.missing_data))
        .filter(|(probe, _)| {
            shards.values().all(|shard| shard.plan.missing_data.contains_key(*probe))
        })
        .find_map(|(_, reason)| reason.clone());
    invariant.map(|name| describe_unsatisfied(&name)).or(missing).or_else(|| {
        let class = in_all(|plan| &plan.untested_classes)?;
        Some(
            ReasonId::NoFaultApplies.with(format!(
                "no shard tested a fault of the class {class}; remove it from --faults"
            )),
        )
    })
}

/// Joins the shards of a test. Of several results for one shard, the worst counts.
///
/// # Errors
/// Fails if the results are from different tests.
///
/// # Panics
/// Panics if there is no result.
pub fn merge_shards(results: &[ShardResult]) -> Result<MergedShards, ShardError> {
    let first = &results[0].plan;
    let mut shards: BTreeMap<u64, &ShardResult> = BTreeMap::new();
    for (index, result) in results.iter().enumerate() {
        let PlanResult { test, shard, shards: count, .. } = &result.plan;
        if *test != first.test || *count != first.shards || !(1..=*count).contains(shard) {
            return Err(ShardError { index, difference: Difference::Test });
        } else if result.plan.build != first.build {
            return Err(ShardError { index, difference: Difference::Build });
        }
        let known = shards.entry(result.plan.shard).or_insert(result);
        if result.own_verdict() > known.own_verdict() {
            *known = result;
        }
    }
    let mut share = Share::default();
    let mut trials: u64 = 0;
    for ShardResult { plan, trials: own_trials, .. } in shards.values() {
        share.covered = share.covered.saturating_add(plan.covered);
        share.planned = share.planned.saturating_add(plan.planned);
        share.chains = share.chains.saturating_add(plan.chains);
        trials = trials.saturating_add(*own_trials);
    }
    let worst = shards.values().rev().max_by_key(|shard| shard.own_verdict());
    let failure = worst.filter(|shard| shard.own_verdict() != ShardVerdict::Held);
    let doubt = describe_missing(&shards, first.shards).or_else(|| common_doubt(&shards));
    let passed = shards.values().filter(|shard| shard.own_verdict() == ShardVerdict::Held).count();
    let pass = match doubt {
        Some(doubt) => Err(doubt),
        None => Pass::of_shards(number(passed), first.shards, trials, share).ok_or_else(|| {
            ReasonId::BudgetTooShort.with("no shard tested a planned fault; raise --budget")
        }),
    };
    let conclusion = match (failure, &pass) {
        (Some(shard), _) => shard.failure(),
        (None, Ok(pass)) => Conclusion::Held(*pass),
        (None, Err(doubt)) => Conclusion::Undecided(doubt.id),
    };
    let verdict = conclusion.verdict();
    let reason = conclusion.reason().map(ReasonId::name);
    let summary = match failure {
        Some(shard) if shard.verdict == ShardVerdict::Held => {
            "a replay or a quick search is no shard of a search".into()
        }
        Some(shard) => format!("in shard {}/{}, {}", shard.plan.shard, first.shards, shard.summary),
        None => pass.map_or_else(|doubt| doubt.text, |pass| describe_pass(first, pass)),
    };
    let mut text = format!("{}: {summary}\n", verdict.name());
    text += &rows_text(reason.map(help).as_slice());
    for (number, shard) in &shards {
        let lines = if shard.own_verdict() == ShardVerdict::Held { 1 } else { usize::MAX };
        let report = Vec::from_iter(shard.text.lines().take(lines)).join("\n");
        let _ = writeln!(text, "shard {number}/{}: {report}", first.shards);
    }
    let json = json!({
        "verdict": verdict.name(), "summary": summary, "text": text, "trials": trials,
        "cause": failure.and_then(|shard| shard.cause.as_ref()),
        "reason_id": reason,
        "planned": share.planned, "covered": share.covered, "shards": shards.len(),
    });
    Ok(MergedShards { verdict, summary, text, json })
}

fn describe_pass(plan: &PlanResult, pass: Pass) -> String {
    let trials = counted(pass.trials(), "trial");
    let mut summary = format!("{} in {trials} with {}", plan.claims, describe_share(pass.share()));
    summary.extend(plan.named_classes.as_ref().map(|classes| format!(" ({classes})")));
    if !plan.skip.is_empty() {
        let _ = write!(summary, ", except for {}", plan.skip.join(", "));
    }
    summary
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shard(number: u64, verdict: ShardVerdict) -> ShardResult {
        let plan = PlanResult {
            planned: 10,
            covered: 9,
            chains: 0,
            shard: number,
            shards: 2,
            test: "a".into(),
            build: None,
            claims: "lost = 0".into(),
            skip: Vec::new(),
            named_classes: None,
            unsatisfied_invariants: BTreeSet::new(),
            untested_classes: BTreeSet::new(),
            missing_data: BTreeMap::new(),
        };
        let doubts = Vec::from_iter((verdict == ShardVerdict::Undecided).then(|| "why".into()));
        let summary = "why".into();
        let classes = vec![Value::Null];
        ShardResult {
            verdict,
            summary,
            text: "".into(),
            cause: None,
            reason_id: None,
            trials: 3,
            doubts,
            classes,
            quick: None,
            plan,
        }
    }

    fn verdict(results: &[ShardResult]) -> Verdict {
        merge_shards(results).unwrap().verdict
    }

    #[test]
    fn a_test_holds_only_with_a_pass_of_every_shard() {
        let [one, two] = [1, 2].map(|number| shard(number, ShardVerdict::Held));
        let merged = merge_shards(&[two.clone(), one.clone()]).unwrap();
        assert_eq!(merged.summary, "lost = 0 in 6 trials with 18 planned faults");
        assert_eq!(verdict(&[one.clone(), one.clone()]), Verdict::Undecided);
        assert_eq!(verdict(&[one.clone(), shard(2, ShardVerdict::Undecided)]), Verdict::Undecided);
        let mut other = two;
        other.plan.test = "b".into();
        assert!(merge_shards(&[one, other]).is_err());
    }

    #[test]
    fn a_retry_does_not_remove_a_violation() {
        let failed = shard(1, ShardVerdict::Violated);
        assert_eq!(verdict(std::slice::from_ref(&failed)), Verdict::Violated);
        let [one, two] = [1, 2].map(|number| shard(number, ShardVerdict::Held));
        assert_eq!(verdict(&[failed, one, two]), Verdict::Violated);
    }

    #[test]
    fn one_shard_must_have_a_value_for_a_field() {
        let mut lacking = shard(1, ShardVerdict::Undecided);
        lacking
            .plan
            .missing_data
            .insert("0".into(), Some(ReasonId::UnknownFieldInQuery.with("why")));
        lacking.plan = serde_json::from_value(json!(lacking.plan)).unwrap();
        let mut other = shard(2, ShardVerdict::Held);
        assert_eq!(verdict(&[lacking.clone(), other.clone()]), Verdict::Held);
        other.plan.missing_data.insert("0".into(), None);
        assert_eq!(verdict(&[lacking, other]), Verdict::Undecided);
    }

    #[test]
    fn one_shard_is_enough_for_a_sometimes_invariant_and_for_a_class() {
        let [one, two] = [1, 2].map(|number| {
            let mut result = shard(number, ShardVerdict::Undecided);
            result.plan.unsatisfied_invariants.insert("declined".into());
            result.doubts = vec![describe_unsatisfied("declined").text];
            result
        });
        let doubts = vec!["the test was interrupted".into()];
        let interrupted = ShardResult { doubts, ..one.clone() };
        assert_eq!(verdict(&[interrupted, shard(2, ShardVerdict::Held)]), Verdict::Undecided);
        assert_eq!(verdict(&[one.clone(), shard(2, ShardVerdict::Held)]), Verdict::Held);
        assert_eq!(verdict(&[one, two]), Verdict::Undecided);
        let mut all = [1, 2].map(|number| shard(number, ShardVerdict::Held));
        all[0].plan.untested_classes.insert("load".into());
        assert_eq!(verdict(&all), Verdict::Held);
        all[1].plan.untested_classes.insert("load".into());
        assert_eq!(verdict(&all), Verdict::Undecided);
    }
}
