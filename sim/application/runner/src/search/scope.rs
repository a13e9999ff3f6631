//! Decides which faults a test has, and which of the absent ones keep it from holding.

use strum::VariantArray as _;

use super::Search;
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::coverage::Coverage;
use crate::diagnosis::Cause;
use crate::fault::{Action, Class};
use crate::obstacle::instance_conflict;
use crate::plan::{Plan, Scope};
use crate::spec::{CHAINS, EVENT_TYPES, LONG_FAULTS, cause_hint, known_causes};
use crate::trial::{Context, silent_member};
use crate::undecided::{ReasonId, UndecidedReason};

/// The classes that have faults at commits.
const AT_COMMITS: [Class; 3] = [Class::Crashes, Class::Errors, Class::Outages];
const DEFAULT_BROKERS: u32 = 3;

#[derive(Debug, thiserror::Error)]
#[error("skip: {name:?} is neither a fault, a class of faults nor a known cause; {hint}")]
pub struct InvalidSkip {
    name: String,
    hint: String,
}

/// What `--skip` names.
#[derive(Default)]
pub struct Skipped {
    actions: Vec<Action>,
    pub causes: Vec<Cause>,
    pub long_faults: bool,
    chains: bool,
    pub event_types: bool,
}

impl Skipped {
    pub fn parse(names: &[String]) -> Result<Skipped, InvalidSkip> {
        let causes = known_causes();
        let actions = Action::VARIANTS;
        let mut skipped = Skipped::default();
        // The test already lacks these classes, and the claim `stuck`.
        let mut applied = Vec::from_iter(Class::VARIANTS.iter().map(|class| class.name()));
        applied.push(Kind::Stuck.key());
        for name in names.iter().filter(|name| !applied.contains(&name.as_str())) {
            if name == LONG_FAULTS {
                skipped.long_faults = true;
            } else if name == CHAINS {
                skipped.chains = true;
            } else if name == EVENT_TYPES {
                skipped.event_types = true;
            } else if let Some(action) = actions.iter().find(|action| action.name() == name) {
                skipped.actions.push(*action);
            } else if let Some(cause) = causes.iter().find(|cause| cause.id() == name) {
                skipped.causes.push(*cause);
            } else {
                let mut known: Vec<&str> = actions.iter().map(|action| action.name()).collect();
                known.extend(causes.iter().map(|cause| cause.id()));
                known.extend(applied.into_iter().chain([LONG_FAULTS, CHAINS, EVENT_TYPES]));
                let hint = cause_hint(name, &known);
                return Err(InvalidSkip { name: name.clone(), hint });
            }
        }
        Ok(skipped)
    }
}

impl Search<'_> {
    /// Returns whether `--faults` and `--skip` ask for an action.
    pub(super) fn is_chosen(&self, action: Action) -> bool {
        self.context.test.classes.contains(&action.class())
            && !self.skipped.actions.iter().any(|skipped| action.is_skipped_by(*skipped))
    }

    /// Returns the faults that a real cluster or the user's settings rule out.
    fn impossible_actions(&self) -> Vec<Action> {
        let Context { test, kafka, .. } = *self.context;
        let is_unsupported =
            |action| kafka.is_some_and(|it| it.unsupported_reason(action).is_some());
        let all = Action::VARIANTS.iter().copied();
        all.filter(|action| is_unsupported(*action) || test.fixes_setting_of(*action)).collect()
    }

    /// Returns whether a test holds without an impossible action only if `--skip` names it.
    fn is_required(&self, action: Action) -> bool {
        self.is_chosen(action) && (action.moves_leaders() || action == Action::SlowBroker)
    }

    /// Describes the other faults that a real cluster rules out.
    pub(super) fn omitted_on_kafka(&self) -> Vec<String> {
        let mut omitted = Vec::new();
        for &action in Action::VARIANTS {
            if let Some(kafka) = self.context.kafka
                && let Some(reason) = kafka.unsupported_reason(action)
                && self.is_chosen(action)
                && !self.is_required(action)
            {
                omitted.push(format!("the faults of the kind {}, because {reason}", action.name()));
            }
        }
        omitted
    }

    /// Says so if a backlog has to keep the few partitions that the test has.
    pub(super) fn omitted_partitions(&self, plan: &Plan) -> Option<String> {
        let mut faults = plan.cases.iter().flat_map(|case| &case.faults);
        let partitions: u32 = self.context.test.inputs.iter().map(|topic| topic.partitions).sum();
        let is_omitted = !self.context.inputs.can_add_partitions
            && (1..=DEFAULT_BROKERS).contains(&partitions)
            && faults.any(|fault| fault.action == Action::Backlog && fault.partitions.is_some());
        is_omitted.then(|| {
            "a backlog on more partitions than brokers, because the test fixes their number".into()
        })
    }

    pub(super) fn scope(&self) -> Scope {
        let Context { test, inputs, .. } = *self.context;
        // The steps of an entity depend on each other, so none can be sent alone.
        let count = if test.has_steps() { 0 } else { inputs.count() };
        Scope {
            is_replicated: test.is_replicated,
            has_fixed_port: test.spec.port.is_some(),
            upgraded: (test.processes.iter().map(|process| process.name.clone()))
                .filter(|name| test.upgrade_of(name).is_some())
                .collect(),
            classes: test.classes.clone(),
            skipped: self.skipped.actions.clone(),
            skips_long_faults: self.skipped.long_faults,
            skips_chains: self.skipped.chains,
            earlier_searches: self.context.test.resume.as_ref().map_or(0, |it| it.searches),
            impossible: self.impossible_actions(),
            event_types: (0..count).map(|input| inputs.event_type_of(input)).collect(),
            shard: test.shard,
            seed: test.spec.seed.unwrap_or(1).into(),
        }
    }

    /// Returns the reasons, known before the search, why some faults cannot be injected.
    pub(super) fn doubts(&self, baseline: &Baseline) -> Vec<UndecidedReason> {
        let test = self.context.test;
        let mut reasons = Vec::new();
        let has_consumer =
            test.processes.iter().any(|process| baseline.history.is_consumer(&process.name));
        if !baseline.can_coexist && has_consumer && self.is_chosen(Action::Pause) {
            reasons.push(ReasonId::NoSecondInstance.with(format!(
                "a paused instance could not be replaced, because two instances cannot run at \
                 once; {}",
                instance_conflict(test)
            )));
        }
        let mut required: Vec<Action> = Vec::new();
        for action in self.impossible_actions() {
            let is_implied = required.iter().any(|general| action.is_skipped_by(*general));
            if self.is_required(action) && !is_implied {
                required.push(action);
            }
        }
        if !required.is_empty() {
            let names: Vec<&str> = required.into_iter().map(Action::name).collect();
            reasons.push(ReasonId::ImpossibleOnKafka.with(format!(
                "a proxy in front of this cluster cannot cause the faults {}; pass --skip {} to \
                 test without them",
                names.join(", "),
                names.join(",")
            )));
        }
        reasons
    }

    /// Returns a reason if the chosen faults needed commits that a member has not sent.
    pub(super) fn missing_commits(
        &self,
        baseline: &Baseline,
        coverage: &Coverage,
    ) -> Option<UndecidedReason> {
        let test = self.context.test;
        let process = silent_member(test, &baseline.history)?;
        let needs_commits = AT_COMMITS.iter().any(|class| test.classes.contains(class));
        (needs_commits && !coverage.keeps_offsets_elsewhere(process)).then(|| {
            ReasonId::MemberNeverCommits.with(format!(
                "{process} is a member of a group but did not commit, so no fault could be placed \
                 at a commit; shorten its commit interval"
            ))
        })
    }
}
