//! Finds what a verdict cannot see of an application. Any such thing keeps a test from holding.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::CollectTree as _;
use seedlog_catalog::text::shell_word;

use crate::baseline::Baseline;
use crate::call::{Call, CallError};
use crate::claim::{Claim, Kind, highest_bound};
use crate::fault_free::end_of_outputs;
use crate::history::{Destination, DirectServer, StepResult};
use crate::intent::{InputSet, Proposal};
use crate::invariant::Condition;
use crate::outcome::destinations_of;
use crate::scope::Scope;
use crate::tokens::token;
use crate::undecided::{ReasonId, UndecidedReason};
use crate::untested::mistakes;
use crate::verdict::{is_unordered, ordered_tables};

/// Returns why the claims cannot be judged in full for this application.
pub fn blind_spots(baseline: &Baseline, claims: &[Claim]) -> Vec<UndecidedReason> {
    let mut all = Vec::from_iter(container(baseline));
    all.extend(logged_errors(baseline));
    all.extend(untested_rules(baseline));
    for reason in unused_rules(baseline) {
        if !all.contains(&reason) {
            all.push(reason);
        }
    }
    if !baseline.can_repeat && !baseline.history.is_fixed && Kind::Lost.bound(claims).is_some() {
        all.extend(end_of_outputs(&baseline.history, baseline.count()));
    }
    all.extend(undeclared_filter(baseline));
    all.extend(invisible_progress(baseline));
    all.extend(unjudged_order(baseline, claims));
    if Kind::Changed.bound(claims).is_some() {
        let reasons = baseline.content.blind_spots().into_iter();
        all.extend(reasons.map(|reason| reason.prefixed("the claim changed cannot be judged: ")));
    }
    all.extend(baseline.inventory.unknown());
    let bound = highest_bound(claims);
    let count = baseline.count();
    if !baseline.can_repeat && bound.saturating_mul(4) >= count && bound > 0 {
        all.push(ReasonId::BoundTooHigh.with(format!(
            "too few of the {count} inputs follow a fault to exceed a bound of {bound}; raise \
             --count"
        )));
    }
    all
}

/// Returns whether an input has left any trace without faults that the user has not waived.
fn has_any_result(baseline: &Baseline, input: usize) -> bool {
    let Baseline { history, scope, .. } = baseline;
    let is_work = |call: &Call| {
        let table = Destination::Table(call.operation.object.clone());
        call.has_effect()
            && !scope.waives_output(&table)
            && !scope.waives_output(&Destination::Route(call.operation.clone()))
    };
    baseline.has_output(input)
        // Its sender knows that it has failed.
        || history.inputs()[input].failure().is_some()
        || baseline.expected(input).keys().any(|other| {
            !scope.waives_output(other) && !baseline.steps.contains(other)
        })
        || history.calls_of(input).any(is_work)
}

/// Returns the inputs that have no result without faults, if others have. Only the user knows
/// whether that is a filter or a bug.
pub fn dropped_inputs(baseline: &Baseline) -> InputSet {
    let history = &baseline.history;
    let dropped = (0..baseline.count()).filter(|input| {
        let mut entity = history.entity_of(*input);
        entity.start == *input && !entity.any(|step| has_any_result(baseline, step))
    });
    InputSet(dropped.filter(|_| !baseline.is_check_only()).collect_tree())
}

pub fn undeclared_filter(baseline: &Baseline) -> Option<UndecidedReason> {
    let Scope { intent, .. } = &baseline.scope;
    let dropped = dropped_inputs(baseline);
    let first = *dropped.0.difference(&intent.filtered.0).next()?;
    let reason = ReasonId::NoOutput.with(format!(
        "without faults, {} of {} inputs have no output, such as number {} with the token {}; they \
         are lost, unless the service filters them; {}",
        dropped.0.len(),
        baseline.count(),
        first + 1,
        token(first),
        Proposal::new("it does", "filtered", &dropped)
    ));
    (intent.doubts_normal_runs && baseline.scope.claims(Kind::Lost)).then_some(reason)
}

/// Returns a reason if an application that has stopped working would look like one that is done.
fn invisible_progress(baseline: &Baseline) -> Option<UndecidedReason> {
    let Baseline { history, scope, .. } = baseline;
    let mut invariants = scope.invariants.iter();
    let has_final_state = scope.has_check()
        || scope.claims(Kind::Changed)
        || invariants.any(|invariant| invariant.condition == Condition::NeverAtRest);
    let is_consumer = history.inputs().iter().all(|trace| trace.submission.is_none());
    let is_invisible =
        baseline.is_check_only() && is_consumer && history.commits.is_empty() && !has_final_state;
    (is_invisible && scope.intent.doubts_normal_runs).then(|| {
        ReasonId::NoToken.with(
            "the application neither commits nor writes a token, so a hang would not be seen; put \
             {token} in a field that reaches an output, or add a never-at-rest invariant",
        )
    })
}

/// Returns the mistakes in the steps and the invariants, which no fault can make up for.
pub fn untested_rules(baseline: &Baseline) -> Vec<UndecidedReason> {
    mistakes(&baseline.scope, &baseline.history)
}

/// Returns why the claim `reordered` cannot be judged, if it is made.
pub fn unjudged_order(baseline: &Baseline, claims: &[Claim]) -> Option<UndecidedReason> {
    Kind::Reordered.bound(claims)?;
    let mut topics = Vec::new();
    for destination in baseline.scope.named.iter().filter(|named| baseline.total(named) > 0) {
        if let Destination::Topic(topic) = destination {
            topics.push(topic);
        }
    }
    let keys: BTreeSet<_> = baseline.history.inputs().iter().map(|trace| &trace.key).collect_tree();
    let reason = if topics.is_empty() && ordered_tables(baseline).next().is_some() {
        return None;
    } else if topics.is_empty() {
        ReasonId::NoOrderedOutput
            .with("no output topic has tokens, and no row is overwritten by later inputs")
    } else if keys.iter().all(|key| key.is_none()) {
        ReasonId::InputsWithoutKey.with("the inputs have no key, so they have no order; set --key")
    } else {
        let topic = topics.into_iter().find(|topic| is_unordered(baseline, topic))?;
        ReasonId::OutputsWithoutKey.with(format!(
            "the records in {topic} have no key and go to several partitions, so they have no \
             order even without faults; send each with the key of its input"
        ))
    };
    Some(reason.prefixed("the claim reordered cannot be judged: "))
}

/// Says why a test cannot hold if a command or a server starts containers for the application.
pub fn describe_container(starter: &str) -> String {
    format!(
        "the application uses {starter}, so kills and pauses may not reach it, and the test cannot \
         hold; instead of starting a container, pass its image to --image"
    )
}

fn container(baseline: &Baseline) -> Option<UndecidedReason> {
    let mut servers = baseline.history.direct_servers.iter();
    let engine = servers.find(|(_, reason)| **reason == DirectServer::Containers);
    let starter = baseline.scope.container_command.as_ref().or(engine.map(|(socket, _)| socket))?;
    Some(ReasonId::ContainerEngine.with(describe_container(starter)))
}

/// Returns a reason if most inputs of a topic or a route log an error. The code after that error
/// is never tested.
fn logged_errors(baseline: &Baseline) -> Option<UndecidedReason> {
    let history = &baseline.history;
    let waived = &baseline.scope.ignored.errors;
    let mut by_origin: BTreeMap<&str, Vec<Option<&String>>> = BTreeMap::new();
    for (input, trace) in history.inputs().iter().enumerate().take(baseline.count()) {
        let mut lines = history.input_errors.get(&input).into_iter().flatten();
        let error = lines.find(|line| !waived.iter().any(|text| line.contains(text)));
        by_origin.entry(&trace.partition.topic).or_default().push(error);
    }
    by_origin.into_iter().find_map(|(origin, inputs)| {
        let errors = Vec::from_iter(inputs.iter().flatten());
        let first = errors.first().filter(|_| 2 * errors.len() > inputs.len())?;
        Some(ReasonId::InputsLogErrors.with(format!(
            "without faults, {} of {} inputs of {origin} log an error, such as `{first}`; pass \
             valid inputs with --value, or accept that error with --ignore-error {}",
            errors.len(),
            inputs.len(),
            shell_word(constant_part(first))
        )))
    })
}

/// Returns the longest part of a line without a digit, which the lines of all inputs may share.
fn constant_part(line: &str) -> &str {
    let parts = line.split(|character: char| character.is_ascii_digit());
    parts
        .map(|part| part.trim_matches(|character: char| !character.is_alphabetic()))
        .max_by_key(|part| part.len())
        .unwrap_or(line)
}

/// Describes the parts of a test file that have no effect without faults.
fn unused_rules(baseline: &Baseline) -> Vec<UndecidedReason> {
    let Baseline { history, scope, .. } = baseline;
    let mut all = Vec::new();
    if let Some(event) = history.steps.first_event(StepResult::Failed) {
        all.push(ReasonId::StepFailed.with(format!("without faults, {}", event.text)));
    }
    for (group, names) in scope.one_of.iter().enumerate() {
        if !history
            .inputs()
            .iter()
            .flat_map(destinations_of)
            .any(|output| scope.group_of(&output) == Some(group))
        {
            all.push(ReasonId::UnusedOneOf.with(format!(
                "no input reaches {} without faults; correct the names in one-of",
                names.join(" or ")
            )));
        }
    }
    for status in &scope.chosen_statuses {
        if !history
            .calls()
            .iter()
            .flat_map(|call| &call.failure)
            .any(|failure| failure.error == CallError::Status(*status))
        {
            all.push(ReasonId::UnusedStatus.with(format!(
                "no call got the status {status} of its route; a status is chosen by the input, so \
                 the request must contain {{token}} or {{entity}}"
            )));
        }
    }
    all
}
