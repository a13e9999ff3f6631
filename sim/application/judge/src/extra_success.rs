//! Finds the steps of which more copies have succeeded than do one after another.
//!
//! That needs no invariant, and none excuses it. It is a violation if the reads and writes show the
//! race, and otherwise leaves the test undecided.

use std::collections::BTreeSet;
use std::ops::Range;

use seedlog::collections::CollectTree as _;
use seedlog::time::Instant;
use seedlog_catalog::text::shell_word;

use crate::baseline::Baseline;
use crate::call::{Access, Call};
use crate::content::InputIn;
use crate::diagnosis::{Diagnosis, diagnose_extra_success};
use crate::fault::Action;
use crate::fields::field_name;
use crate::history::{Destination, Event, History, names_only_entity};
use crate::outcome::copies_with;
use crate::scope::Subject;
use crate::serial::{Effect, count_with, first_copies, first_output, in_order, output_times};
use crate::undecided::{ReasonId, UndecidedReason};

/// The most entities of one trial in which a race is looked for.
const MAX_EXAMINED: usize = 30;

pub struct ExtraSuccess {
    /// The first of the copies.
    pub input: usize,
    effect: Effect,
    count: usize,
    limit: usize,
}

impl ExtraSuccess {
    /// Returns those among some inputs that the application has finished.
    pub fn all(baseline: &Baseline, history: &History, inputs: Range<usize>) -> Vec<ExtraSuccess> {
        first_copies(history)
            .filter(|first| inputs.start <= *first && history.copies_of(*first).end <= inputs.end)
            .filter_map(|first| {
                ExtraSuccess::of_copies(baseline, history, first)
                    .or_else(|| ExtraSuccess::of_entity(baseline, history, first))
                    .or_else(|| ExtraSuccess::of_missing_rejection(baseline, history, first))
            })
            .collect()
    }

    /// Compares the outputs that name their copy.
    fn of_copies(baseline: &Baseline, history: &History, first: usize) -> Option<ExtraSuccess> {
        let serial = &baseline.serial;
        let successes = serial.successes(history, first);
        successes.first()?;
        let mut copies = serial.effects_of(history, history.copies_of(first));
        let in_outputs =
            Vec::from_iter(successes.iter().filter(|effect| effect.destination().is_some()));
        // A service may accept a request at once, and decline it in a later output.
        copies.retain(|own| {
            let has_output = own.iter().any(|effect| effect.destination().is_some());
            !has_output
                || in_outputs.is_empty()
                || in_outputs.iter().any(|effect| own.contains(effect))
        });
        successes.iter().find_map(|effect| {
            let count = count_with(&copies, effect);
            let limit = serial.limit(first, effect).max(1);
            (count > limit).then(|| ExtraSuccess {
                input: first,
                effect: effect.clone(),
                count,
                limit,
            })
        })
    }

    /// Compares the writes that name only the entity. After a redelivery or a retry, one more of
    /// those may be an ordinary duplicate.
    fn of_entity(baseline: &Baseline, history: &History, first: usize) -> Option<ExtraSuccess> {
        let normal = &baseline.history;
        let base = first % baseline.count();
        let normal_entity = normal.entity_of(base).start;
        let entity = history.entity_of(first).start;
        let order = in_order(normal, base);
        let before_last_copy =
            normal.inputs()[order[0]].written..normal.inputs()[*order.last()?].written;
        let mut outputs = baseline
            .judged
            .iter()
            .filter(|output| normal.is_shared_by_steps(normal_entity, output));
        outputs.find_map(|output| {
            let usual = write_times(normal, normal_entity, output, before_last_copy.start);
            let count = write_times(history, entity, output, history.inputs()[first].written).len();
            let is_success =
                !usual.is_empty() && usual.iter().all(|at| before_last_copy.contains(at));
            if !is_success || count <= usual.len() || may_have_duplicates(history, first) {
                return None;
            }
            let has_more_outputs = history.inputs()[entity].arrivals(output).len()
                > normal.inputs()[normal_entity].arrivals(output).len();
            let expected = InputIn { history: normal, input: normal_entity };
            let deviations =
                baseline.content.deviations(output, expected, InputIn { history, input: entity });
            // A second update does no harm if it repeats or undoes the first.
            let has_other_result = has_more_outputs || !deviations.is_empty();
            let effect = Effect::Output(output.clone());
            has_other_result.then_some(ExtraSuccess {
                input: first,
                effect,
                count,
                limit: usual.len(),
            })
        })
    }

    /// Compares the rejections, if a success has no output of its own.
    fn of_missing_rejection(
        baseline: &Baseline,
        history: &History,
        first: usize,
    ) -> Option<ExtraSuccess> {
        let mut shares = baseline.model.competition.shares(first);
        let (output, share) =
            shares.find(|(output, share)| copies_with(history, first, output) < *share.start())?;
        let copies = history.copies_of(first);
        let is_explained = may_have_duplicates(history, first)
            || !baseline.refused_copies(history, first).is_empty()
            || !copies.clone().all(|copy| history.is_finished(copy));
        let is_counted = baseline.judged.contains(output)
            && baseline.serial.successes(history, first).is_empty();
        (is_counted && !is_explained).then(|| ExtraSuccess {
            input: first,
            effect: Effect::NoOutput(output.clone()),
            count: copies.len() - copies_with(history, first, output),
            limit: copies.len() - share.start(),
        })
    }

    fn summary(&self, history: &History) -> String {
        let ExtraSuccess { input, effect, count, limit } = self;
        let entity = history.steps.describe_entity(history.entity_of(*input).start);
        format!(
            "{count} competing copies for {entity} {effect} (only {limit} if they are sent one \
             at a time)"
        )
    }

    /// Returns the violation, if the reads and writes of any of these show a race.
    pub fn diagnose(
        all: &[ExtraSuccess],
        baseline: &Baseline,
        history: &History,
    ) -> Option<Diagnosis> {
        all.iter().take(MAX_EXAMINED).find_map(|extra| {
            diagnose_extra_success(&baseline.scope, history, extra.input, extra.summary(history))
        })
    }

    /// Returns why the test cannot hold, unless another order of the steps may explain it.
    pub fn doubt(&self, history: &History) -> Option<UndecidedReason> {
        if has_other_step_order(history, self.input) {
            return None;
        }
        let waiver = match self.effect.path() {
            Some(path) => Some(format!("--ignore-field {}", shell_word(field_name(path)))),
            None => {
                self.effect.destination().map(|output| Subject::Output(output.clone()).waiver())
            }
        };
        let mut text = format!(
            "{}; look for a decision that rests on memory or on a stale read",
            self.summary(history)
        );
        text.extend(
            waiver
                .filter(|option| !option.is_empty())
                .map(|option| format!("; if that is no success, pass {option}")),
        );
        Some(ReasonId::CompetingCopies.with(text))
    }
}

/// Returns when an entity got new outputs, or additions to its rows, from some time on.
fn write_times(
    history: &History,
    entity: usize,
    output: &Destination,
    since: Instant,
) -> Vec<Instant> {
    let mut times = history.inputs()[entity].arrivals(output);
    if output.table().is_some() {
        let is_counted = |call: &&Call| call.operation.access == Access::Insert || !call.overwrites;
        let writes =
            history.calls_of(entity).filter(|call| call.has_effect() && output.is_written_by(call));
        times = writes.filter(is_counted).map(|call| call.at).collect();
    }
    times.retain(|at| *at >= since);
    times
}

fn may_have_duplicates(history: &History, input: usize) -> bool {
    let mut faults =
        history.events_of_round_at(history.inputs()[input].written).filter_map(Event::fault);
    faults.any(|fault| !matches!(fault.action, Action::Race | Action::Join))
        || history.entity_of(input).any(|step| history.is_redelivered(step))
}

/// Returns whether a fault has let another step of the entity overtake the copies, or fall behind
/// them. After a deposit, for example, both withdrawals may be covered.
fn has_other_step_order(history: &History, first: usize) -> bool {
    let copies = history.copies_of(first);
    let mut faults =
        history.events_of_round_at(history.inputs()[first].written).filter_map(Event::fault);
    if !faults.any(|fault| fault.action == Action::Lag || fault.overlaps_steps) {
        return false;
    }
    let outputs: BTreeSet<Instant> =
        copies.clone().map(|copy| first_output(history, copy)).collect_tree();
    let entity = history.entity_of(first);
    let is_overtaken = (copies.end..entity.end)
        .any(|later| Some(&history.inputs()[later].written) <= outputs.last());
    let has_overtaken = (entity.start..copies.start)
        .any(|earlier| Some(&first_output(history, earlier)) >= outputs.first());
    is_overtaken || has_overtaken
}

/// Returns whether the application may have worked on a copy after the next one was sent.
fn was_unfinished(history: &History, copy: usize, next: usize) -> bool {
    let calls = history
        .calls_of(copy)
        .filter(|call| call.has_effect() && !names_only_entity(&call.sent, copy));
    let last = calls.map(|call| call.at).chain(output_times(history, copy)).max();
    last.is_none_or(|at| at > history.inputs()[next].written)
}

/// Returns whether a row was read for a copy and for the next, and was only then changed twice.
fn read_before_either_wrote(history: &History, copy: usize, next: usize) -> bool {
    let sent = history.inputs()[copy].written..history.inputs()[next].written;
    let steps = history.entity_of(copy).start..history.copies_of(copy).end;
    let indexes =
        BTreeSet::from_iter(history.inputs()[steps].iter().flat_map(|trace| &trace.calls));
    let calls = Vec::from_iter(indexes.into_iter().map(|index| &history.calls()[*index]));
    let reads = calls.iter().filter(|call| call.is_read() && !call.locks_rows);
    reads.clone().filter(|read| sent.contains(&read.at)).any(|read| {
        let mut writes = calls.iter().filter(|call| {
            call.has_effect()
                && call.at > read.at
                && call.operation.has_same_object(&read.operation)
        });
        let Some((write, _)) = writes.next().zip(writes.next()) else { return false };
        let mut later =
            reads.clone().filter(|other| other.at >= sent.end && other.has_same_row(read));
        later.any(|other| Some(other.at) < write.committed)
    })
}

/// Returns a reason if copies have raced in the baseline itself, so that it shows nothing normal.
pub fn race_in_baseline(baseline: &Baseline) -> Option<UndecidedReason> {
    let history = &baseline.history;
    let first = first_copies(history).take(MAX_EXAMINED).find(|first| {
        let order = in_order(history, *first);
        let overlaps = order.windows(2).any(|pair| was_unfinished(history, pair[0], pair[1]));
        let shows_race =
            || diagnose_extra_success(&baseline.scope, history, *first, String::new()).is_some();
        overlaps
            && (order.windows(2).any(|pair| read_before_either_wrote(history, pair[0], pair[1]))
                || shows_race())
    })?;
    Some(ReasonId::CompetingCopies.with(format!(
        "without faults, a copy for {} was sent before the previous one was finished, and their \
         handlers raced; pass --idle with a time that is longer than a handler takes",
        history.steps.describe_entity(history.entity_of(first).start)
    )))
}
