//! Derives the faults from the requests of the baseline, the most promising first.

mod aim;
mod calls;
mod case;
mod chain;
mod combined;
mod deploys;
mod load;
mod long;
mod order;
mod quick;
mod races;
mod records;
mod recovery;
mod replay;
mod requests;
mod restarts;
mod scope;
mod sites;
mod stores;
mod templates;
mod traffic;

use std::collections::BTreeSet;

use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::message::Api;

pub use self::aim::{has_state, lets_pass, states_at_kill};
use self::calls::{CallGroup, main_calls};
pub use self::case::{Case, Position};
use self::chain::Chains;
pub use self::chain::includes;
pub(crate) use self::order::costs_per_bug;
use self::order::{Ranked, Tier};
pub use self::quick::OwnRequest;
pub use self::races::{may_be_reply, race_at};
pub use self::records::Obstacle;
pub use self::recovery::Recovery;
pub use self::replay::{at_corresponding_calls, in_transaction};
pub use self::scope::{Scope, Shard};
pub use self::sites::leads_to_request;
pub use self::traffic::lookup_timeout;
use self::traffic::{is_repeated_lookup, is_steady, provokes_known_hang, steady_since};
use crate::baseline::Baseline;
use crate::expiry::Locks;
use crate::fault::Action::{self, *};
use crate::fault::When::{self, After, Before};
use crate::fault::{Class, Fault, InvalidFault};
use crate::history::{Destination, History, RequestKind};
use crate::pace::Pace;
use crate::rules::Rule;

pub struct Plan {
    /// The essential cases come first.
    pub cases: Vec<Case>,
    /// What the search leaves out, and why.
    pub omitted: Vec<String>,
    scope: Scope,
    actions: Vec<Action>,
    /// The main fault of each case that has only one.
    singles: Vec<Fault>,
    chains: Option<Chains>,
    /// The number of chains that run with the essential cases.
    pub early_chains: usize,
    /// The requests of recoveries that have got their faults.
    recoveries: BTreeSet<recovery::Point>,
    /// The processes that the whole plan scales out and in.
    scaled_processes: BTreeSet<String>,
}

/// The chains of a search that ends with its essential cases, and of one with slow starts.
const EARLY_CHAINS: u64 = 8;
const EARLY_CHAINS_WITH_SLOW_START: u64 = 4;

impl Plan {
    pub fn new(baseline: &Baseline, scope: &Scope) -> Plan {
        let mut plan = Plan {
            cases: Vec::new(),
            omitted: scope.omitted(baseline),
            scope: scope.clone(),
            actions: scope.actions(baseline),
            singles: Vec::new(),
            chains: None,
            early_chains: 0,
            recoveries: BTreeSet::new(),
            scaled_processes: BTreeSet::new(),
        };
        let planner = Planner::new(baseline, scope, &plan.actions);
        let mut ranked = planner.single_faults(&mut plan.omitted);
        plan.singles = ranked.iter().map(|entry| entry.case.main_fault().clone()).collect();
        plan.chains = (!scope.skips_chains).then(|| Chains::new(&planner, &plan.singles));
        let is_slow = baseline.has_slow_start();
        let chains = if is_slow { EARLY_CHAINS_WITH_SLOW_START } else { EARLY_CHAINS };
        plan.early_chains = chains.div_ceil(scope.shard.count).try_into().unwrap_or(0);
        ranked.extend(planner.pairs());
        let repeated: Vec<Case> =
            ranked.iter().flat_map(|entry| planner.under_load(&entry.case)).collect();
        let mut loaded = planner.deploys();
        loaded.extend(planner.input_cases(&mut plan.omitted));
        loaded.retain(|case| plan.allows(case));
        order::demote_subsumed(&mut ranked, &loaded, !planner.main_calls.is_empty());
        ranked.extend(loaded.into_iter().map(Ranked::listed));
        for case in planner.recurrences(&plan.singles) {
            let mut entry = Ranked::listed(case);
            entry.postpone();
            ranked.push(entry);
        }
        ranked.extend(repeated.into_iter().map(|case| Ranked::new(Tier::Loaded, 0, case)));
        let upgrades = scope.upgraded.iter().flat_map(|process| planner.upgrades(process));
        ranked.extend(upgrades.map(|case| Ranked::listed(case).first_if_essential()));
        if scope.has_any(&[Class::Races]) {
            let mut cases = planner.lags(&mut plan.omitted);
            cases.extend(planner.races(&mut plan.omitted));
            ranked.extend(cases.into_iter().map(|case| Ranked::listed(case).first_if_essential()));
        }
        if scope.has_any(&[Class::Crashes, Class::Outages]) {
            ranked.extend(planner.store_crashes());
            ranked.extend(planner.downtimes_beyond_markers());
            ranked.extend(planner.registry_outages());
            ranked.extend(planner.long_faults(&mut plan.omitted));
        }
        ranked.retain(|entry| plan.allows(&entry.case));
        let repeats = ranked.iter_mut().filter(|entry| planner.repeats_output(&entry.case));
        repeats.for_each(Ranked::make_optional);
        planner.postpone_common_failures(&mut ranked);
        // These come first, because their failures repeat with any seed.
        let aimed = Vec::from_iter(ranked.iter().flat_map(|entry| planner.at_each_site(entry)));
        ranked.splice(..0, aimed);
        plan.cases = order::sort(ranked);
        let faults = plan.cases.iter().flat_map(|case| &case.faults);
        let scalings = faults.filter(|fault| fault.action == ScaleOutAndIn);
        plan.scaled_processes = scalings.map(|fault| fault.process.clone()).collect_tree();
        plan.cases.retain(|case| case.shard(scope.shard.count) == scope.shard.index);
        plan
    }

    fn allows(&self, case: &Case) -> bool {
        self.scope.classes.contains(&case.class())
            && case.faults.iter().all(|fault| self.actions.contains(&fault.action))
    }

    /// Draws a new chain of faults. `begins_trial` says whether it is the first round of a trial.
    pub fn chain(&mut self, begins_trial: bool) -> Option<Case> {
        self.chains.as_mut()?.draw(begins_trial)
    }

    /// Keeps later chains from repeating the faults of a failure.
    pub fn avoid(&mut self, faults: &[Fault]) {
        self.chains.iter_mut().for_each(|chains| chains.avoid(faults));
    }

    /// Lets the successor of a paused instance start first. Its migrations may need the locks that
    /// the other holds.
    pub fn start_successor_first(&self, case: &mut Case) {
        if let [pause @ Fault { action: Pause, call: Some(_), .. }] = &case.faults[..]
            && let Some(join) = self
                .singles
                .iter()
                .find(|fault| fault.action == Join && fault.process == pause.process)
        {
            case.faults.insert(0, Fault { after_inputs: 1, last: false, ..join.clone() });
        }
    }

    /// Returns the cases for the lookups that a trial has shown, and whose timer is too slow for
    /// the runs without faults.
    pub fn add_lookups(&mut self, baseline: &Baseline, trial: &History) -> Vec<Case> {
        let planner = Planner::new(baseline, &self.scope, &self.actions);
        let mut cases = Vec::new();
        for kind in trial.requests.keys().filter(|kind| is_repeated_lookup(trial, kind)) {
            let is_planned = self.singles.iter().any(|fault| {
                fault.awaits_lookup() && fault.process == kind.process && fault.request == kind.api
            });
            if !is_planned {
                let ranked = planner.singles(kind, &[Position::Middle]);
                cases.extend(ranked.into_iter().map(|entry| entry.case));
            }
        }
        self.singles.extend(cases.iter().map(|case| case.faults[0].clone()));
        cases.retain(|case| self.allows(case));
        cases
    }

    /// Returns a case again with each of a few further faults: its last one once more, a kill, a
    /// SIGTERM and a failed send.
    pub fn extensions(&self, case: &Case) -> Vec<Case> {
        let Some(last) = case.faults.iter().rfind(|fault| !fault.is_optional()) else {
            return Vec::new();
        };
        // No request may follow the last inputs, and a long case is too costly to repeat.
        if self.scope.skips_chains || case.position != Position::Middle || case.is_long() {
            return Vec::new();
        }
        let first_single = |action| {
            self.singles.iter().find(|fault| {
                let is_in_middle = fault.after_inputs > 1 && !fault.last && !fault.awaits_lookup();
                fault.action == action && fault.process == last.process && is_in_middle
            })
        };
        let repetition = Some(last).filter(|last| !last.request.is_none());
        let others = [Kill, Terminate, ServerError].into_iter().filter_map(first_single);
        let cases = repetition.into_iter().chain(others).map(|next| {
            let mut faults = case.faults.clone();
            faults.retain(|fault| !fault.is_optional());
            faults.push(Fault {
                after_inputs: last.after_inputs,
                event_type: None,
                ..next.clone()
            });
            Case::optional(faults)
        });
        cases.filter(|case| self.allows(case)).collect()
    }

    /// Returns the cases for a topic that the application wrote only after some faults, such as a
    /// dead-letter topic.
    pub fn follow_ups(&self, faults: &[Fault], kind: &RequestKind) -> Vec<Case> {
        let mut cases = Vec::new();
        for action in [ServerError, HoldAll] {
            let mut faults = faults.to_vec();
            faults.push(fault_at(kind, action, Before));
            if action == HoldAll && self.actions.contains(&Kill) {
                faults.push(early_kill(&kind.process));
            }
            cases.push(Case::optional(faults));
        }
        cases.retain(|case| self.allows(case));
        cases
    }
}

fn fault_at(kind: &RequestKind, action: Action, when: When) -> Fault {
    let topic = kind.topic.as_ref().map(ToString::to_string);
    Fault { topic, ..Fault::new(action, &kind.process, when, kind.api) }
}

fn early_kill(process: &str) -> Fault {
    Fault { after_inputs: 1, ..Fault::new(Kill, process, When::EarlyCommit, Api::OffsetCommit) }
}

struct Planner<'a> {
    baseline: &'a Baseline,
    actions: &'a [Action],
    scope: &'a Scope,
    pace: Pace,
    main_calls: Vec<CallGroup<'a>>,
    locks: Locks<'a>,
}

impl<'a> Planner<'a> {
    fn new(baseline: &'a Baseline, scope: &'a Scope, actions: &'a [Action]) -> Planner<'a> {
        Planner {
            baseline,
            actions,
            scope,
            pace: Pace::of(baseline),
            main_calls: main_calls(baseline),
            locks: Locks::of(&baseline.history),
        }
    }

    fn single_faults(&self, omitted: &mut Vec<String>) -> Vec<Ranked> {
        let mut ranked = self.calls(omitted);
        for kind in self.baseline.history.requests.keys() {
            if self.is_bookkeeping(kind) {
                ranked.extend(self.at_bookkeeping(kind));
            } else {
                ranked.extend(self.singles(kind, self.positions(kind)));
            }
        }
        ranked
    }

    /// Moves the cases at which many services fail behind the others, and makes the known hang of
    /// librdkafka essential.
    fn postpone_common_failures(&self, ranked: &mut [Ranked]) {
        let history = &self.baseline.history;
        let mut hanging = BTreeSet::new();
        for entry in ranked {
            let Case { faults, is_essential, .. } = &mut entry.case;
            let hang = faults.iter().find(|fault| provokes_known_hang(history, fault));
            if hang.is_some_and(|fault| hanging.insert(fault.process.clone())) {
                *is_essential = true;
                entry.rank.tier = Tier::Common;
            }
            // librdkafka commits past unread transactional records when it closes.
            let has = |action| faults.iter().any(|fault| fault.action == action);
            let closes_at_marker = has(Terminate) && has(CommittedTransactions);
            let is_unusual = matches!(Class::of(faults), Class::BadRecords | Class::Operations);
            if hang.is_some() || closes_at_marker || is_unusual {
                entry.postpone();
            }
        }
    }

    /// Returns the cases in which something happens while requests are delayed or fail.
    fn pairs(&self) -> Vec<Ranked> {
        let outputs = self.baseline.history.requests.keys().filter(|kind| kind.api == Api::Produce);
        let mut ranked: Vec<Ranked> = outputs.flat_map(|kind| self.delayed_outputs(kind)).collect();
        for process in self.processes() {
            ranked.extend(self.deploys_during_outages(process).into_iter().map(Ranked::listed));
            ranked.extend(self.delayed_failovers(process).into_iter().map(Ranked::listed));
            ranked.extend(self.second_election(process).map(Ranked::listed));
        }
        ranked
    }

    /// Returns the cases that begin with unusual input.
    fn input_cases(&self, omitted: &mut Vec<String>) -> Vec<Case> {
        let mut cases: Vec<Case> =
            self.processes().into_iter().flat_map(|process| self.in_backlogs(process)).collect();
        if self.scope.has_any(&[Class::Load, Class::Deploys, Class::Crashes]) {
            cases.extend(self.load_cases(omitted));
        }
        cases.extend(self.outages_in_large_backlogs());
        cases.extend(self.record_cases(omitted));
        cases
    }

    fn carries_data(&self, kind: &RequestKind) -> bool {
        kind.topic.as_ref().is_some_and(|topic| {
            self.baseline.history.has_tokens(topic)
                || Rule::StateTopic.matches(topic)
                || self.baseline.judged.contains(&Destination::Topic(topic.clone()))
        })
    }

    fn is_bookkeeping(&self, kind: &RequestKind) -> bool {
        let Some(topic) = &kind.topic else { return false };
        let is_waived = self.baseline.scope.waives_output(&Destination::Topic(topic.clone()));
        (is_waived || Rule::FrameworkTopic.matches(topic)) && !self.carries_data(kind)
    }

    /// Returns whether a kind of request ended soon after the first inputs, as the last writes of a
    /// start do. A round cannot count on it.
    fn has_ceased(&self, kind: &RequestKind) -> bool {
        kind.api == Api::Produce
            && !self.carries_data(kind)
            && self.baseline.history.requests[kind] < steady_since(self.baseline)
    }

    fn at_position(&self, fault: Fault, position: Position) -> Fault {
        let after_inputs = match position {
            Position::Startup => 0,
            Position::First => 1,
            Position::Middle | Position::Last => self.pace.middle(),
        };
        let mut topic = fault.topic.clone();
        if fault.request == Api::Metadata && fault.action == RetriableError {
            // Only a request that names a topic can get an error.
            let requests = self.baseline.history.requests.keys();
            let named = requests
                .filter(|request| request.process == fault.process && request.topic.is_some());
            let first = named.min_by_key(|kind| kind.api != Api::Fetch);
            topic = first.and_then(|kind| kind.topic.as_deref()).map(str::to_owned);
        }
        Fault { after_inputs, topic, last: position == Position::Last, ..fault }
    }

    fn can_commit_early(&self, process: &str) -> bool {
        let mut commits =
            self.baseline.history.commits.iter().filter(|commit| commit.transactional_id.is_none());
        self.actions.contains(&Kill)
            && (commits.any(|commit| commit.by.process() == process && commit.offset > 0)
                || self.baseline.history.reads_changes(process))
    }

    fn works_without_commits(&self, process: &str) -> bool {
        !self.baseline.commits(process) || self.baseline.history.inputs()[0].submission.is_some()
    }

    fn is_simulated(&self) -> bool {
        self.baseline.history.clock.is_simulated()
    }

    /// Returns the requests of one API that every round has, those for judged topics first.
    fn steady_requests(&self, process: &str, api: Api) -> Vec<&RequestKind> {
        let history = &self.baseline.history;
        let mut kinds: Vec<&RequestKind> = (history.requests.keys())
            .filter(|kind| kind.process == process && kind.api == api && is_steady(history, kind))
            .filter(|kind| !self.has_ceased(kind) && !self.is_bookkeeping(kind))
            .collect();
        kinds.compact_sort_by_key(|kind| {
            let topic = kind.topic.clone().map(Destination::Topic);
            topic.is_none_or(|topic| !self.baseline.judged.contains(&topic))
        });
        kinds
    }

    /// Returns a fault at the first of some APIs that a process uses.
    fn at_first_of(&self, process: &str, apis: &[Api], action: Action) -> Option<Fault> {
        let kind = apis.iter().flat_map(|api| self.steady_requests(process, *api)).next()?;
        Some(fault_at(kind, action, if kind.api == Api::Fetch { After } else { Before }))
    }

    fn processes(&self) -> BTreeSet<&str> {
        let senders = self.baseline.history.requests.keys().map(|kind| &*kind.process);
        senders.chain(self.main_calls.iter().map(|group| group.process)).collect_tree()
    }
}

/// Checks a fault of a replay file.
pub fn validate(processes: &[&str], fault: &Fault) -> Result<(), InvalidFault> {
    let mut named = fault.other.iter().map(|other| &other.process).chain([&fault.process]);
    if let Some(unknown) = named.find(|name| !processes.contains(&name.as_str())) {
        return Err(InvalidFault::Process(unknown.clone()));
    }
    fault.parse().map(drop)
}
