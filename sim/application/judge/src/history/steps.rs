//! How the inputs of a test with steps form entities. Without steps, each input is its own entity.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

use super::{Destination, Field, Fields, History};
use crate::tokens::{entity_number, token};

/// A position in the cycle of inputs, which has one entity of each sequence.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Slot {
    /// The positions of all inputs of its entity, and of all copies of its step.
    pub entity: Range<usize>,
    pub copies: Range<usize>,
    /// The name of its sequence.
    #[serde(default)]
    pub sequence: Option<String>,
    /// The name of its step, such as `step 2 of refund`.
    #[serde(default)]
    pub label: Option<String>,
    #[serde(default)]
    pub may_be_rejected: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum StepResult {
    Done,
    Retried,
    /// A client may have given up in the same way. The later steps are not sent.
    Failed,
    /// The test itself could not carry it out, so its entity shows nothing.
    Impossible,
}

/// What no trace shows of a step.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct StepEvent {
    pub at: Instant,
    /// The first input of its entity.
    pub entity: usize,
    pub result: StepResult,
    pub text: String,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Steps {
    pub slots: Vec<Slot>,
    /// The longest time that one entity spends in `wait` steps.
    pub wait: Duration,
    /// The tables that `sql` steps name.
    pub prepared_tables: BTreeSet<String>,
    /// The first inputs of the entities with steps left, and of those whose steps ended early.
    pub open: BTreeSet<usize>,
    pub abandoned: BTreeSet<usize>,
    pub events: Vec<StepEvent>,
}

impl Steps {
    pub const fn exist(&self) -> bool {
        !self.slots.is_empty()
    }

    pub fn have_copies(&self) -> bool {
        self.slots.iter().any(|slot| slot.copies.len() > 1)
    }

    pub fn position(&self, input: usize) -> usize {
        input % self.slots.len().max(1)
    }

    /// Names the entity of an input, with its sequence.
    pub fn describe_entity(&self, input: usize) -> String {
        let slot = self.slots.get(self.position(input));
        match slot.and_then(|slot| slot.sequence.as_ref()) {
            Some(name) => format!("entity {} of the sequence {name}", entity_number(input)),
            None => format!("entity {}", entity_number(input)),
        }
    }

    pub fn first_event(&self, result: StepResult) -> Option<&StepEvent> {
        self.events.iter().find(|event| event.result == result)
    }
}

/// Returns whether a write belongs to an input only because it has the number of its entity.
pub fn names_only_entity(fields: &Fields, input: usize) -> bool {
    let has =
        |number: String| fields.values().filter_map(Field::text).any(|text| text.contains(&number));
    has(entity_number(input).to_string()) && !has(token(input))
}

impl History {
    fn inputs_at(&self, input: usize, positions: fn(&Slot) -> &Range<usize>) -> Range<usize> {
        let position = self.steps.position(input);
        let Some(range) = self.steps.slots.get(position).map(positions) else {
            return input..input + 1;
        };
        let cycle = input - position;
        input.min(cycle + range.start)..self.inputs.len().min(cycle + range.end)
    }

    /// Returns all inputs of the entity of an input.
    pub fn entity_of(&self, input: usize) -> Range<usize> {
        self.inputs_at(input, |slot| &slot.entity)
    }

    /// Returns the inputs that are sent at the same time as an input, including itself.
    pub fn copies_of(&self, input: usize) -> Range<usize> {
        self.inputs_at(input, |slot| &slot.copies)
    }

    pub fn entity_count(&self) -> usize {
        (0..self.inputs.len()).filter(|input| self.entity_of(*input).start == *input).count()
    }

    /// Returns whether any step of its entity may have caused the outputs of an input.
    pub fn is_shared_by_steps(&self, input: usize, destination: &Destination) -> bool {
        self.entity_of(input).len() > 1
            && self.inputs[input]
                .fields_in(destination)
                .into_iter()
                .any(|fields| names_only_entity(fields, input))
    }

    /// Returns whether the application has committed an input, or has got it and commits nothing.
    pub fn is_finished(&self, input: usize) -> bool {
        let trace = &self.inputs[input];
        if self.has_reader(input) {
            self.is_passed(input)
        } else {
            trace.is_accepted() || !trace.fetches.is_empty()
        }
    }
}
