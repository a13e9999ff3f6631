//! Tests candidate fixes by running the user's scenario with them, over fresh seeds.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::{self, Display, Formatter};
use std::ops::Range;
use std::sync::Arc;

use seedlog_run::delivery::Fix;

use super::progress::is_interrupted;
use super::{execute, parallel};
use crate::run::{Recording, Report, Run, Verdict};
use crate::scenario::Scenario;

/// The maximum number of candidates in one combination.
const DEPTH: usize = 3;
/// The maximum number of fixes that one search tests.
const ATTEMPTS: usize = 24;
/// If fewer fresh seeds than this fail without a fix, they can all pass with it by chance.
const RARE_THRESHOLD: usize = 5;
/// The number of timings with which the shrunk run of a rare failure is tested.
const TIMINGS: usize = 16;
/// The number of fresh seeds that a fix must have passed when its test is stopped early.
const MIN_SEEDS: usize = 10;

/// A failure of a scenario, and the seeds on which fixes for it are tested.
pub struct Experiment<'a> {
    pub file: &'a str,
    pub text: &'a str,
    pub overrides: &'a [String],
    /// A seed that fails. Candidates run with it first, which rejects most of them quickly.
    pub seed: u64,
    /// The seeds that a fix must pass in addition, run as in a sweep. `seed` is not one of them.
    pub fresh: Range<u64>,
    pub threads: usize,
    /// Returns whether a run has the failure.
    pub fails: &'a (dyn Fn(&Report) -> bool + Sync),
    /// Returns the candidate fixes for the failure of a run.
    pub candidates: &'a (dyn Fn(&Report) -> Vec<Fix> + Sync),
    /// Called before every run. Returns whether to cancel the search.
    pub is_canceled: &'a (dyn Fn() -> bool + Sync),
}

/// Returns the result of a scenario with a seed, for example from a cache.
pub type Runner<'a> = &'a (dyn Fn(&Arc<Scenario>, u64) -> Report + Sync);

/// A fix with which no seed had the failure.
#[derive(Clone, Debug)]
pub struct Verified {
    pub fix: Fix,
    /// The number of fresh seeds.
    pub seeds: usize,
    /// The number of those that fail without the fix.
    pub without: usize,
}

impl Display for Verified {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "0 of {} seeds fail with it, {} without", self.seeds, self.without)
    }
}

impl Experiment<'_> {
    /// Returns the first fix that prevents the failure of `report` on all seeds. If a run still
    /// fails with a candidate, the candidates for that run are combined with it.
    pub fn first_fix(&self, report: &Report, runner: Option<Runner<'_>>) -> Option<Verified> {
        let mut search = Search { min_seeds: 0, runner, ..Search::new(self, report, None)? };
        let Passed { fix, seeds, .. } = search.find()?;
        (!search.was_canceled).then_some(Verified {
            fix,
            seeds: seeds.runs,
            without: seeds.without,
        })
    }

    /// Returns the scenario with more overrides, or `None` if they make it invalid.
    fn scenario(&self, set: &[String]) -> Option<Arc<Scenario>> {
        let overrides = [self.overrides, set].concat();
        Scenario::parse(self.file, self.text, &overrides).map(Arc::new).ok()
    }

    fn sample(&self, report: &Report) -> Sample {
        Sample {
            fails: (self.fails)(report),
            is_undecided: report.verdict == Verdict::Undecided,
            records: report.acked + report.count("processed"),
        }
    }
}

/// The result of one run.
#[derive(Clone, Copy)]
struct Sample {
    fails: bool,
    is_undecided: bool,
    /// The records that brokers acknowledged or applications processed.
    records: u64,
}

/// Compares the same runs with and without a fix.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tally {
    pub runs: usize,
    /// The number of runs that fail with the fix.
    pub with: usize,
    /// The number of runs that fail without the fix.
    pub without: usize,
    /// The number of runs that the fix makes undecided, or in which it stops nearly all records.
    pub inconclusive: usize,
    /// The number of inconclusive runs that fail without the fix.
    hidden: usize,
}

impl Tally {
    fn add(&mut self, with: Sample, without: Sample) {
        let is_inconclusive = !with.fails
            && !without.is_undecided
            && (with.is_undecided || with.records * 10 < without.records);
        self.runs += 1;
        self.with += usize::from(with.fails);
        self.without += usize::from(without.fails);
        self.inconclusive += usize::from(is_inconclusive);
        self.hidden += usize::from(is_inconclusive && without.fails);
    }

    /// Returns whether the fix leaves enough work in the runs for their results to count.
    fn is_conclusive(&self) -> bool {
        self.inconclusive * 4 <= self.runs && self.hidden * 2 <= self.without
    }
}

/// A fix with which no run failed.
pub struct Passed {
    pub fix: Fix,
    pub seeds: Tally,
    /// For a rare failure: the results of the shrunk run with different timings.
    pub timings: Option<Tally>,
}

/// Why a fix does not count.
pub enum Rejection {
    /// This run of the scenario still fails.
    Fails(Box<Report>),
    /// The shrunk run still fails with some timing.
    ShrunkRunFails(Box<Report>),
    Inconclusive(Tally),
    Canceled,
}

/// The search for a fix, and the fixes that it has rejected.
pub struct Search<'a> {
    experiment: &'a Experiment<'a>,
    report: &'a Report,
    shrunk: Option<&'a Recording>,
    original: Arc<Scenario>,
    /// The failing seed, then the seeds that have rejected a fix, then the other fresh seeds.
    seeds: Vec<u64>,
    /// The results without a fix, by seed.
    baseline: BTreeMap<u64, Sample>,
    /// Once a test has begun, only Ctrl-C stops it before this many fresh seeds.
    min_seeds: usize,
    runner: Option<Runner<'a>>,
    pub rejected: Vec<(Fix, Rejection)>,
    pub was_canceled: bool,
}

impl<'a> Search<'a> {
    /// Prepares a search for the failure of `report`. If that failure is rare, a fix must also
    /// prevent it in `shrunk`. Returns `None` if the scenario is invalid.
    pub fn new(
        experiment: &'a Experiment<'a>,
        report: &'a Report,
        shrunk: Option<&'a Recording>,
    ) -> Option<Self> {
        let fresh = experiment.fresh.clone().filter(|seed| *seed != experiment.seed);
        Some(Search {
            experiment,
            report,
            shrunk,
            original: experiment.scenario(&[])?,
            seeds: std::iter::once(experiment.seed).chain(fresh).collect(),
            baseline: BTreeMap::from([(experiment.seed, experiment.sample(report))]),
            min_seeds: MIN_SEEDS,
            runner: None,
            rejected: Vec::new(),
            was_canceled: false,
        })
    }

    /// Returns the first fix that passes. Tests single candidates before combinations.
    pub fn find(&mut self) -> Option<Passed> {
        let candidates = self.experiment.candidates;
        let mut queue: VecDeque<(Fix, usize)> =
            candidates(self.report).into_iter().map(|fix| (fix, 1)).collect();
        let mut tried: BTreeSet<BTreeSet<String>> = BTreeSet::new();
        while let Some((fix, depth)) = queue.pop_front()
            && self.rejected.len() < ATTEMPTS
            && !self.was_canceled
        {
            let is_new = tried.insert(fix.set.iter().cloned().collect());
            let scenario = is_new.then(|| self.experiment.scenario(&fix.set)).flatten();
            let Some(scenario) = scenario else { continue };
            let rejection = match self.test(&fix, &scenario) {
                Ok(passed) => return Some(passed),
                Err(rejection) => rejection,
            };
            if let Rejection::Fails(failed) | Rejection::ShrunkRunFails(failed) = &rejection
                && depth < DEPTH
            {
                let more = candidates(failed).into_iter();
                queue.extend(more.map(|next| (combined(&fix, &next), depth + 1)));
            }
            self.rejected.push((fix, rejection));
        }
        None
    }

    /// Returns the rejected fix with which the fewest seeds fail, if at most half as many fail as
    /// without it. Tests only the last few fixes with which the failing seed passed.
    pub fn best_rejected(&mut self) -> Option<(Fix, Tally)> {
        const MAX_FIXES: usize = 2;
        let partial = self.rejected.iter().rev().filter(|(_, rejection)| {
            matches!(rejection, Rejection::Fails(failed) if failed.seed != self.experiment.seed)
        });
        let fixes: Vec<Fix> = partial.map(|(fix, _)| fix.clone()).take(MAX_FIXES).collect();
        let tallies = fixes.into_iter().rev().filter_map(|fix| {
            let (tally, _) = self.tally(&self.experiment.scenario(&fix.set)?, false);
            let helps = tally.without >= RARE_THRESHOLD && tally.with * 2 <= tally.without;
            (helps && tally.is_conclusive()).then_some((fix, tally))
        });
        tallies.min_by_key(|(_, tally)| tally.with * 1_000 / tally.runs)
    }

    fn test(&mut self, fix: &Fix, scenario: &Arc<Scenario>) -> Result<Passed, Rejection> {
        let (seeds, failed) = self.tally(scenario, true);
        if let Some(failed) = failed {
            // A seed that rejects one fix is likely to reject the next.
            if let Some(at) = self.seeds[1..].iter().position(|seed| *seed == failed.seed) {
                self.seeds[1..=at + 1].rotate_right(1);
            }
            return Err(Rejection::Fails(Box::new(failed)));
        }
        if self.was_canceled && seeds.runs < MIN_SEEDS {
            return Err(Rejection::Canceled);
        }
        if !seeds.is_conclusive() {
            return Err(Rejection::Inconclusive(seeds));
        }
        let is_rare = seeds.without < RARE_THRESHOLD && seeds.without < seeds.runs;
        let timings = match self.shrunk {
            Some(shrunk) if is_rare => self.retime(shrunk, fix)?,
            Some(_) | None => None,
        };
        Ok(Passed { fix: fix.clone(), seeds, timings })
    }

    /// Runs the seeds with a fix and without it. Returns the results of the fresh seeds, and the
    /// first run that fails with the fix. With `stops`, that run is the last one.
    fn tally(&mut self, scenario: &Arc<Scenario>, stops: bool) -> (Tally, Option<Report>) {
        let Search { experiment, original, seeds, baseline, min_seeds, runner, .. } = &*self;
        let run = |at: usize| {
            let run = |scenario: &Arc<Scenario>| {
                let is_needed = (1..=*min_seeds).contains(&at) && !is_interrupted();
                (!(experiment.is_canceled)() || is_needed).then(|| {
                    if let Some(runner) = runner {
                        return runner(scenario, seeds[at]);
                    }
                    // Only the digest of the failing seed is compared.
                    execute::finish(match at {
                        0 => Run::new(scenario, seeds[at], true),
                        _ => Run::new(&scenario.in_sweep(seeds[at]), seeds[at], true).quick(),
                    })
                })
            };
            let report = run(scenario)?;
            let without = match baseline.get(&seeds[at]) {
                Some(known) => *known,
                None => experiment.sample(&run(original)?),
            };
            Some((experiment.sample(&report), without, report))
        };
        let results = parallel::until(experiment.threads, seeds.len(), run, |result| {
            result.as_ref().is_none_or(|(with, ..)| stops && with.fails)
        });
        self.was_canceled |= results.iter().any(Option::is_none);
        let mut tally = Tally::default();
        let mut failed = None;
        for (with, without, report) in results.into_iter().flatten() {
            self.baseline.insert(report.seed, without);
            if report.seed != self.experiment.seed {
                tally.add(with, without);
            }
            failed = failed.or_else(|| with.fails.then_some(report));
        }
        (tally, failed)
    }

    /// Replays the shrunk run with different delays, with a fix and without it. Returns `None` if
    /// the fix does not apply to that run. Only the original property counts, because a shrunk run
    /// can have faults that never end.
    fn retime(&self, shrunk: &Recording, fix: &Fix) -> Result<Option<Tally>, Rejection> {
        let mut fixed = shrunk.clone();
        fixed.overrides.extend_from_slice(&fix.set);
        fixed.drawn.retain(|(drawn, _)| fix.set.iter().all(|set| key(set) != drawn));
        let Some(finding) = self.report.findings.first().filter(|_| fixed.scenario().is_ok())
        else {
            return Ok(None);
        };
        let fails = |recording: &Recording, at: usize| {
            // The first timing is the recorded one.
            let delays = u64::try_from(at).ok().filter(|seed| *seed > 0);
            let report = execute::finish(Run::replaying(recording.clone(), delays).ok()?);
            report.findings.iter().any(|it| it.is_like(finding)).then_some(report)
        };
        let run = |at: usize| match fails(&fixed, at) {
            _ if is_interrupted() => Err(Rejection::Canceled),
            Some(failed) => Err(Rejection::ShrunkRunFails(Box::new(failed))),
            None => Ok(usize::from(fails(shrunk, at).is_some())),
        };
        let results = parallel::until(self.experiment.threads, TIMINGS, run, Result::is_err);
        let without = results.into_iter().sum::<Result<usize, Rejection>>()?;
        Ok(Some(Tally { runs: TIMINGS, without, ..Tally::default() }))
    }
}

/// Returns the key of a `--set` argument.
pub fn key(set: &str) -> &str {
    set.split_once('=').map_or(set, |(key, _)| key)
}

/// Returns both fixes as one. If both set a key, the second takes precedence.
pub fn combined(first: &Fix, second: &Fix) -> Fix {
    let is_kept = |set: &&String| second.set.iter().all(|other| key(other) != key(set));
    let kept: Vec<&String> = first.set.iter().filter(is_kept).collect();
    let mut costs: Vec<&str> = first.cost.split("; ").filter(|_| !kept.is_empty()).collect();
    costs.retain(|cost| !second.cost.contains(cost));
    if !second.cost.is_empty() {
        costs.push(&second.cost);
    }
    Fix { set: kept.into_iter().chain(&second.set).cloned().collect(), cost: costs.join("; ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The response to a send is lost, so the producer sends the record again.
    const RETRY: &str = "# Nothing is duplicated.\nrequire = []\n\
        [producer]\nenable.idempotence = false\n[workload]\nevery = \"100ms\"\n\
        [claims]\nduplicated = 0\nfailed = 0\n\
        [[step]]\nafter = \"2s\"\ndo = [\"hold h Produce response brokers -> p1\"]\n\
        [[step]]\nwhen = \"held(h) >= 1\"\nwithin = \"1s\"\ndo = [\"drop h\", \"reset p1\"]\n";

    fn first_fix(candidates: &[&str]) -> Option<Verified> {
        let fix = |set: &&str| Fix { set: vec![(*set).into()], cost: String::new() };
        let experiment = Experiment {
            file: "retry.toml",
            text: RETRY,
            overrides: &[],
            seed: 1,
            fresh: 0..3,
            threads: 1,
            fails: &Report::is_red,
            candidates: &|_| candidates.iter().map(fix).collect(),
            is_canceled: &|| false,
        };
        let scenario = experiment.scenario(&[]).expect("the scenario is valid");
        experiment.first_fix(&execute(&scenario, 1), None)
    }

    #[test]
    fn a_change_that_violates_another_claim_is_passed_over() {
        let candidates =
            ["producer.retries=0", "no.such.key=1", "producer.enable.idempotence=true"];
        let verified = first_fix(&candidates).expect("idempotence prevents the duplicate");
        assert_eq!(verified.fix.set, candidates[2..]);
        assert_eq!(verified.to_string(), "0 of 2 seeds fail with it, 2 without");
    }

    #[test]
    fn a_change_that_makes_runs_undecided_or_idle_is_not_a_fix() {
        assert!(first_fix(&["step.0.expect=down(b1)"]).is_none());
        assert!(first_fix(&["step=[{ do = \"workload off\" }]"]).is_none());
    }
}
