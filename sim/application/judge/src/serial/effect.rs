//! Describes how one copy of a step has ended, so that different copies can be compared.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};

use crate::content::number;
use crate::fields::{field_name, is_status};
use crate::history::{Destination, Field, History};
use crate::outcome::destinations_of;
use crate::rules::Rule;
use crate::tokens::{entity_number, token};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    Status(String),
    /// Any other text or flag.
    Text(String),
    Number(String),
    /// Whether the field is neither null, empty nor 0.
    IsSet(bool),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    Output(Destination),
    NoOutput(Destination),
    /// Without a destination, it is in the response to the copy.
    Field {
        destination: Option<Destination>,
        value: Value,
        path: String,
    },
    /// Its request or its command has succeeded.
    Accepted,
    Rejected,
}

impl Effect {
    pub const fn destination(&self) -> Option<&Destination> {
        match self {
            Effect::Output(destination) | Effect::NoOutput(destination) => Some(destination),
            Effect::Field { destination, .. } => destination.as_ref(),
            Effect::Accepted | Effect::Rejected => None,
        }
    }

    pub fn path(&self) -> Option<&str> {
        if let Effect::Field { path, .. } = self { Some(path) } else { None }
    }

    pub const fn is_number(&self) -> bool {
        matches!(self, Effect::Field { value: Value::Number(_), .. })
    }

    pub fn text(&self) -> Option<&str> {
        let Effect::Field { value: Value::Status(text) | Value::Text(text), .. } = self else {
            return None;
        };
        Some(text)
    }

    /// Orders the effects in one destination. The lowest shows a decision most directly.
    pub const fn rank(&self) -> u8 {
        match self {
            Effect::Field { value: Value::Status(_), .. } => 0,
            Effect::Output(_) | Effect::NoOutput(_) | Effect::Accepted | Effect::Rejected => 1,
            Effect::Field { value: Value::Text(_), .. } => 2,
            Effect::Field { value: Value::IsSet(_), .. } => 3,
            Effect::Field { value: Value::Number(_), .. } => 4,
        }
    }

    /// Returns those of an input, without the outputs that name only its entity.
    pub fn all_of(history: &History, input: usize) -> BTreeSet<Effect> {
        let trace = &history.inputs()[input];
        let mut effects = BTreeSet::new();
        effects.extend(trace.is_accepted().then_some(Effect::Accepted));
        effects.extend(trace.failure().map(|_| Effect::Rejected));
        for (path, field) in trace.response.iter().flat_map(|fields| fields.iter()) {
            effects.extend(values(history, input, path, field).map(|value| Effect::Field {
                destination: None,
                value,
                path: path.clone(),
            }));
        }
        for destination in destinations_of(trace) {
            if history.is_shared_by_steps(input, &destination) {
                continue;
            }
            for (path, field) in trace.fields_in(&destination).into_iter().flatten() {
                effects.extend(values(history, input, path, field).map(|value| Effect::Field {
                    destination: Some(destination.clone()),
                    value,
                    path: path.clone(),
                }));
            }
            effects.insert(Effect::Output(destination));
        }
        effects
    }
}

fn values(
    history: &History,
    input: usize,
    path: &str,
    field: &Field,
) -> impl Iterator<Item = Value> {
    let is_unset = |text| matches!(text, "null" | "\"\"") || number(text) == Some(0.0);
    let is_set = !field.text().is_some_and(is_unset);
    let exact = field.text().and_then(|text| {
        let entity = entity_number(history.entity_of(input).start).to_string();
        let template = text.replace(&token(input), "{token}").replace(&entity, "{entity}");
        if is_status(path, field) {
            Some(Value::Status(template))
        } else if number(text).is_some() {
            Some(Value::Number(template))
        } else {
            is_set.then_some(Value::Text(template))
        }
    });
    let is_about_retries = Rule::RetryField.matches(path.trim_start_matches("headers."))
        && !Rule::ErrorField.matches(path)
        && !is_status(path, field);
    exact.into_iter().chain([Value::IsSet(is_set)]).filter(move |_| !is_about_retries)
}

/// Completes a sentence such as "2 copies ...".
impl Display for Effect {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Effect::Output(destination) => write!(f, "reached {destination}"),
            Effect::Field { destination, value, path } => {
                let name = field_name(path);
                match value {
                    Value::Status(text) | Value::Text(text) | Value::Number(text) => {
                        write!(f, "had {name} = {text}")
                    }
                    Value::IsSet(true) => write!(f, "had a value for {name}"),
                    Value::IsSet(false) => write!(f, "had no value for {name}"),
                }?;
                match destination {
                    Some(destination) => write!(f, " in {destination}"),
                    None => f.write_str(" in the response"),
                }
            }
            Effect::NoOutput(destination) => write!(f, "had no output in {destination}"),
            Effect::Accepted => f.write_str("were accepted"),
            Effect::Rejected => f.write_str("were rejected"),
        }
    }
}
