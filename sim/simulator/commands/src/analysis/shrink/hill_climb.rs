//! Hill climbing: changes a script one edit at a time, until it is small and fails with most seeds.
//!
//! A simpler draft is kept if it fails as reliably. Any other draft is kept only if it fails more
//! reliably. Work is measured in events instead of seconds, so the result is the same on every
//! machine.

use std::cell::OnceCell;
use std::collections::BTreeSet;

use seedlog::record::crc32c;
use seedlog::rng::Rng;
use seedlog::time::Duration;

use super::changes::adds_fault;
use super::draft::{Draft, endless_delays, unmatched_ends};
use super::observations::{Observations, watch};
use super::recorded::fails_with_other_delays;
use super::search::halves;
use super::variants::{Goal, RunVariant, Score};
use super::{reliable, roles, simpler};
use crate::analysis::parallel::until;

/// The number of seeds in a final round. Up to `ROUNDS` rounds run, each with new seeds.
const SEEDS: usize = 24;
const ROUNDS: usize = 4;

/// A search strategy, with the event limits of its stages.
struct Plan {
    /// The search uses its own seeds, so that a script cannot overfit to the validation seeds.
    first_seed: u64,
    /// The number of seeds at the start.
    seeds: usize,
    /// The event budget of the first simplification, counted from its start.
    simpler: u64,
    /// The event limit for edits that improve reliability without adding size. `reliable` is the
    /// limit for larger edits, and `all` for the final polish.
    small_steps: u64,
    reliable: u64,
    all: u64,
}

/// Uses few trials while runs are long, and more once they are short.
const FAST: Plan = Plan {
    first_seed: 1_000,
    seeds: 3,
    simpler: 2_400_000,
    small_steps: 4_500_000,
    reliable: 7_500_000,
    all: 8_500_000,
};
/// Uses more trials from the start, because few trials can remove what made a script reliable.
const THOROUGH: Plan = Plan {
    first_seed: 50_000,
    seeds: 12,
    simpler: 1_500_000,
    small_steps: 3_000_000,
    reliable: 5_000_000,
    all: 6_000_000,
};
/// The event budget for each of: finding a first failing trial, the first drafts, and rounding
/// times.
const SETUP_EVENTS: u64 = 700_000;
/// How much later than before a violation may occur before the trial is abandoned.
const TIME_SLACK: Duration = Duration::from_secs(5);
/// A draft is abandoned if it still passes with this many of the seeds that passed before.
const MAX_PASSES: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Objective {
    /// Accept a simpler draft if at least this many trials fail, or as many as before if that is
    /// fewer.
    Simpler(usize),
    MoreReliable,
}

struct HillClimb<'a> {
    goal: &'a Goal<'a>,
    plan: &'static Plan,
    draft: Draft,
    score: Score,
    seen: OnceCell<Observations>,
    /// Whether the draft holds without the injected bug. Once true, every later draft must hold
    /// too.
    holds_without_bug: bool,
    /// Whether a draft may have faults that the previous one does not have.
    may_add_faults: bool,
    /// The drafts already tested with the current trials.
    tried: BTreeSet<String>,
    events: u64,
    limit: u64,
    first_seed: u64,
}

/// Returns the best draft reachable from `first`, or `None` if `first` fails with no seed.
pub fn best(goal: &Goal<'_>, first: &Draft) -> Option<Draft> {
    let mut climb = HillClimb::begin(goal, first, &FAST)?;
    // Prefer a script that has only the scenario's own faults.
    climb.may_add_faults =
        goal.has_defect() || !fails_with_other_delays(goal.recording, goal.failure, goal.effort);
    climb.run();
    if climb.percent() < 85
        && let Some(mut other) = HillClimb::begin(goal, first, &THOROUGH)
    {
        other.run();
        if other.percent() > climb.percent() && other.trials() >= SEEDS {
            climb = other;
        }
    }
    Some(climb.draft)
}

impl<'a> HillClimb<'a> {
    fn begin(goal: &'a Goal<'a>, first: &Draft, plan: &'static Plan) -> Option<Self> {
        let others = (plan.first_seed..)
            .take(SEEDS)
            .flat_map(|it| [RunVariant::Delays(it), RunVariant::Seed(it)]);
        let trials: Vec<RunVariant> = std::iter::once(RunVariant::Recorded).chain(others).collect();
        let can_succeed = |score: &Score| score.failing.is_empty() && score.events < SETUP_EVENTS;
        let mut drafts = std::iter::once(first.clone())
            .chain(reliable::constant_traffic(first).into_iter().take(1));
        drafts.find_map(|draft| {
            let score = goal.score(&draft, &trials, Duration::MAX, can_succeed);
            let first_failing = *score.failing.first()?;
            let holds_without_bug =
                goal.has_defect() && goal.holds_without_bug(&draft, first_failing);
            let events = score.events;
            Some(HillClimb {
                goal,
                draft,
                score,
                seen: OnceCell::new(),
                holds_without_bug,
                may_add_faults: true,
                tried: BTreeSet::new(),
                events,
                plan,
                first_seed: plan.first_seed,
                limit: events + SETUP_EVENTS,
            })
        })
    }

    fn run(&mut self) {
        self.widen(1, self.plan.seeds);
        self.improve(roles::placed);
        self.improve(reliable::last_faults);
        self.limit = self.events + self.plan.simpler;
        self.simplify(self.score.failing.len().min(self.trials() - 1));
        self.limit = self.plan.small_steps;
        self.widen(4, 10);
        self.make_reliable();
        // Some drafts win by luck. Only new seeds can detect that.
        for round in 0..ROUNDS {
            self.first_seed += 1_000;
            self.widen(0, SEEDS);
            if round > 0 && self.is_reliable() {
                break;
            }
            self.limit = self.plan.reliable;
            if self.events >= self.plan.small_steps {
                self.enlarge();
            }
            self.make_reliable();
            if self.score.failing.len() * 2 < self.trials() {
                break;
            }
            self.polish();
            if self.events >= self.plan.reliable {
                break;
            }
        }
    }

    /// Returns the percentage of trials that reproduce the violation.
    fn percent(&self) -> usize {
        self.score.failing.len() * 100 / self.trials()
    }

    fn trials(&self) -> usize {
        self.score.failing.len() + self.score.passing.len()
    }

    /// Switches to a new set of trials: the given number of each kind, and one that is known to
    /// fail.
    fn widen(&mut self, delays: usize, seeds: usize) {
        let seeds = (self.first_seed..).take(seeds).map(RunVariant::Seed);
        let mut trials: Vec<RunVariant> =
            seeds.chain((self.first_seed..).take(delays).map(RunVariant::Delays)).collect();
        let known = self.score.failing[0];
        if !trials.contains(&known) {
            trials.push(known);
        }
        let score = self.goal.score(&self.draft, &trials, Duration::MAX, |_| true);
        self.events += score.events;
        self.tried.clear();
        if !self.goal.effort.is_spent() {
            self.score = score;
            self.seen = OnceCell::new();
        }
    }

    /// Returns the observations from a failing run of the current draft.
    fn seen(&self) -> &Observations {
        self.seen.get_or_init(|| {
            let scenario = self.goal.scenario(&self.draft, &[]).expect("the draft has run before");
            watch(self.goal.begin(&scenario, self.score.failing[0]))
        })
    }

    /// Simplifies the draft, starting with edits that shorten runs. Returns whether it changed.
    fn simplify(&mut self, threshold: usize) -> bool {
        let aim = Objective::Simpler(threshold);
        let first = self.draft.clone();
        loop {
            let before = self.draft.clone();
            self.pass(aim, |it| simpler::quiet(&it.draft, it.seen()));
            self.pass(aim, |it| simpler::shorter_waits(&it.draft, Duration::from_secs(2)));
            self.pass(aim, |it| simpler::shorter_end(&it.draft, it.goal.is_in_script));
            self.pass(aim, |it| roles::all(&it.draft, it.seen()));
            self.pass(aim, |it| simpler::one_partition(&it.draft, it.seen()));
            self.pass(aim, |it| simpler::first_clients(&it.draft));
            self.pass(aim, |it| simpler::fewer_tables(&it.draft));
            for size in halves(self.draft.acts().count()) {
                self.pass(aim, |it| simpler::fewer_actions(&it.draft, size));
            }
            self.pass(aim, |it| simpler::fewer_steps(&it.draft));
            self.pass(aim, |it| simpler::fewer_keys(&it.draft));
            self.pass(aim, |it| simpler::fewer_conditions(&it.draft));
            self.pass(aim, |it| simpler::shorter_waits(&it.draft, Duration::ZERO));
            if self.draft == before {
                return self.draft != first;
            }
        }
    }

    fn is_reliable(&self) -> bool {
        self.score.passing.len() <= self.trials() / 12
    }

    /// Makes the draft more readable without making it less reliable.
    fn polish(&mut self) {
        let aim = Objective::Simpler(self.trials());
        self.limit = self.plan.all;
        self.pass(aim, |it| simpler::states_for_waits(&it.draft, it.seen()));
        self.simplify(self.trials());
        self.limit = self.events + SETUP_EVENTS;
        self.pass(Objective::Simpler(self.score.failing.len().max(2) - 1), |it| {
            simpler::round_waits(&it.draft)
        });
    }

    /// Adds records, delays or repetitions to make the draft more reliable. Returns whether any
    /// helped.
    fn enlarge(&mut self) -> bool {
        self.improve(reliable::more_records)
            || self.improve(reliable::slower)
            || self.pass(Objective::MoreReliable, |it| reliable::repeat_steps(&it.draft))
            || self.pass(Objective::MoreReliable, |it| reliable::constant_traffic(&it.draft))
    }

    /// Makes the draft more reliable. Edits that enlarge the script are tried last.
    fn make_reliable(&mut self) {
        while !self.is_reliable() && self.events < self.limit && !self.goal.effort.is_spent() {
            let before = self.events;
            let gains = [
                self.improve(roles::placed),
                self.improve(roles::each),
                self.improve(roles::others),
                self.improve(reliable::all_by_state),
                self.improve(reliable::each_by_state),
                self.improve(reliable::less_randomness),
                self.pass(Objective::MoreReliable, |it| reliable::other_times(&it.draft)),
            ];
            let goes_on = gains.contains(&true)
                || self.simplify(usize::MAX)
                || self.enlarge()
                || self.pass(Objective::MoreReliable, |it| {
                    reliable::pairs(&it.draft, it.seen(), before)
                });
            if !goes_on && self.events == before {
                return;
            }
        }
    }

    /// Keeps the edits of one kind that make the draft more reliable. Returns whether any did.
    fn improve(&mut self, edits: fn(&Draft, &Observations) -> Vec<Draft>) -> bool {
        self.pass(Objective::MoreReliable, |it| edits(&it.draft, it.seen()))
    }

    /// Tests the drafts of one kind in order, and continues from each that meets the aim. Returns
    /// whether any did.
    fn pass(&mut self, aim: Objective, drafts: impl Fn(&Self) -> Vec<Draft>) -> bool {
        /// The number of drafts tested between two checks of the limit.
        const BATCH_SIZE: usize = 16;
        let goal = self.goal;
        let mut from = 0;
        let mut has_changed = false;
        while self.events < self.limit
            && !(aim == Objective::MoreReliable && self.is_reliable())
            && !goal.effort.is_spent()
        {
            let mut texts = BTreeSet::from([self.draft.print()]);
            let all = drafts(self).into_iter().enumerate().skip(from);
            let all = all.filter(|(_, it)| goal.allows(&self.draft, it));
            let all = all.filter(|(_, it)| self.may_add_faults || !adds_fault(&self.draft, it));
            let all =
                all.filter(|(_, it)| !self.tried.contains(&it.print()) && texts.insert(it.print()));
            let next: Vec<(usize, Draft)> = all.take(BATCH_SIZE).collect();
            if next.is_empty() {
                break;
            }
            let before = &self.draft;
            let old = &self.score;
            let must_hold = self.holds_without_bug;
            let attempt = |at: usize| judge(goal, &next[at].1, aim, before, old, must_hold);
            let judged =
                until(goal.effort.threads, next.len(), attempt, |(is_accepted, _)| *is_accepted);
            for ((at, draft), (is_accepted, score)) in next.into_iter().zip(judged) {
                self.events += score.events;
                self.tried.insert(draft.print());
                from = at;
                if is_accepted {
                    self.keep(draft, score);
                    has_changed = true;
                }
            }
        }
        has_changed
    }

    fn keep(&mut self, draft: Draft, score: Score) {
        let goal = self.goal;
        self.holds_without_bug = self.holds_without_bug
            || (goal.has_defect() && goal.holds_without_bug(&draft, score.failing[0]));
        self.draft = draft;
        self.score = score;
        self.seen = OnceCell::new();
        let acts = self.draft.acts().count();
        let failing = self.score.failing.len();
        goal.effort
            .set_status(format!("{acts} actions fail with {failing} of {} seeds", self.trials()));
    }
}

/// Returns whether a draft meets the aim compared with the previous draft, and its score. The
/// trials most likely to reject it run first.
fn judge(
    goal: &Goal<'_>,
    draft: &Draft,
    aim: Objective,
    before: &Draft,
    old: &Score,
    must_hold: bool,
) -> (bool, Score) {
    if unmatched_ends(draft.acts()) > unmatched_ends(before.acts())
        || !endless_delays(draft.acts()).is_subset(&endless_delays(before.acts()))
    {
        return (false, Score::default());
    }
    let (trials, needed, chances) = match aim {
        Objective::Simpler(threshold) => {
            ([&old.failing[..], &old.passing], old.failing.len().min(threshold), 3)
        }
        Objective::MoreReliable => (
            [&old.passing[..], &old.failing],
            old.failing.len() + 1,
            MAX_PASSES.min(old.passing.len()),
        ),
    };
    let mut trials = trials.concat();
    if aim == Objective::MoreReliable {
        // Some seeds never fail. Shuffle, so that they do not come first for every draft.
        let mut rng = Rng::from_number(crc32c(draft.print().as_bytes()).into());
        trials[..old.passing.len()].sort_by_cached_key(|_| rng.next_u64());
    }
    let can_succeed = |score: &Score| {
        let is_vain = score.failing.is_empty() && score.passing.len() >= chances;
        !is_vain && score.passing.len() + needed <= trials.len()
    };
    let waits = |draft: &Draft| draft.steps.iter().map(|step| step.after).sum::<Duration>();
    let time = old.latest + waits(draft).saturating_sub(waits(before)) + TIME_SLACK;
    let score = goal.score(draft, &trials, time, can_succeed);
    let is_accepted = score.failing.len() >= needed
        && !goal.effort.is_spent()
        && (!must_hold || goal.holds_without_bug(draft, score.failing[0]));
    (is_accepted, score)
}
