//! The cause `assumed-order`.

use super::{Definition, Hooks};
use crate::call::Call;
use crate::diagnosis::entity::Entity;
use crate::diagnosis::invariant::Failure;
use crate::diagnosis::{Cause, Explanation};
use crate::fault::Action;
use crate::history::{Fetch, History};
use crate::tokens::token;

pub const DEFINITION: Definition = Definition {
    text: "the result depends on the order of inputs in different partitions, which Kafka does not \
        keep",
    fix: "store an input that comes early until the other arrives, or send both to one topic with \
        the same key; if the second is written only after the first was handled, pass --skip lag",
    seen: "An input was handled before one from another partition that it refers to, or that \
        precedes it in its entity.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// Finds an input that has overtaken an earlier one, if nothing but a lag has disturbed them.
pub fn of_lag(entity: &Entity<'_>) -> Option<Explanation> {
    let history = entity.history;
    let events = history.events_of_round_at(history.inputs()[*entity.inputs.first()?].written);
    let faults = Vec::from_iter(events.filter_map(|event| event.disruption()));
    let [lag] = faults[..] else { return None };
    if lag.action != Action::Lag || entity.inputs.iter().any(|input| history.is_disturbed(*input)) {
        return None;
    }
    let is_late = |input: &usize| history.inputs()[*input].partition.lags_in(lag);
    entity.inputs.iter().filter(|input| is_late(input)).find_map(|&late| {
        let arrival = first_fetch(history, late)?;
        let mut others = entity
            .inputs
            .iter()
            .filter(|other| !is_late(other) && (!history.steps.exist() || **other > late));
        let early = *others.find(|other| {
            first_fetch(history, **other).is_some_and(|fetch| fetch.at < arrival.at)
        })?;
        let fetch = first_fetch(history, early)?;
        let text = format!(
            "{} had not yet got input {} from {}",
            fetch.by,
            token(late),
            history.inputs()[late].partition
        );
        Some(Explanation::new(Cause::AssumedOrder, &fetch.by).with_fact(fetch.at, text))
    })
}

pub fn of_invariant(failure: &Failure<'_>) -> Option<Explanation> {
    of_lag(&failure.entity)
}

pub fn of_early_call(call: &Call) -> Option<Explanation> {
    Some(Explanation::new(Cause::AssumedOrder, &call.by))
}

/// Returns the first delivery of an input from its topic.
fn first_fetch(history: &History, input: usize) -> Option<&Fetch> {
    let trace = &history.inputs()[input];
    trace.fetches.iter().find(|fetch| fetch.topic == trace.partition.topic)
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{AssumedOrder, Unknown};
    use crate::diagnosis::Diagnosis;
    use crate::diagnosis::causes::tests::Example;
    use crate::event::EventKind;
    use crate::fault::{Action, Fault};
    use crate::fixtures::{Builder, ORDERS};
    use crate::tests::races::{diagnose_accounts, wrong_accounts};

    pub const EXAMPLES: &[Example] = &[
        Example::Other(AssumedOrder, || fetched_in_order([1, 0])),
        Example::Other(Unknown, || fetched_in_order([0, 1])),
    ];

    fn fetched_in_order(inputs: [usize; 2]) -> Diagnosis {
        let mut app = Builder::new();
        app.inputs(2).history.inputs_mut()[1].partition.index = 1;
        let lag = Fault {
            topic: Some(ORDERS.into()),
            partition: Some(0),
            ..Fault::without_request(Action::Lag, "app")
        };
        app.event(EventKind::Fault(lag));
        for input in inputs {
            app.fetch(input..input + 1).ok("UPDATE accounts", input..input + 1);
        }
        diagnose_accounts(&app, &wrong_accounts(&app))
    }
}
