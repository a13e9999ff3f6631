//! A kind of input, and the values in which it can be sent.

use super::shape::{Placement, Shape, Variant};
use crate::text::distinct;

const MAX_CHOICES: usize = 6;

/// What a record needs besides its value. Values with the same one can be sent in one run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Encoding {
    pub key: Option<String>,
    pub headers: Vec<String>,
    pub schema: Option<String>,
    pub framing: Option<&'static str>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Candidate {
    /// Where it was found, such as `the type Order in model.go`.
    pub origin: String,
    /// The topic or the route.
    pub subject: String,
    pub type_name: String,
    pub encoding: Encoding,
    pub shape: Shape,
    /// Templates that replace those of the shape.
    pub templates: Vec<String>,
    /// What tells it from the other types in its topic, as `--event-type` takes it.
    pub event_type: Option<String>,
    /// Whether a secret in its value was replaced.
    pub had_secret: bool,
    /// The strength of the evidence for it.
    pub score: usize,
}

impl Candidate {
    pub fn new(origin: String, subject: &str, shape: Shape, score: usize) -> Candidate {
        let encoding = Encoding::default();
        Candidate {
            origin,
            subject: subject.into(),
            type_name: String::new(),
            encoding,
            shape,
            templates: Vec::new(),
            event_type: None,
            had_secret: false,
            score,
        }
    }

    pub fn of_templates(
        origin: &str,
        subject: &str,
        encoding: Encoding,
        templates: Vec<String>,
    ) -> Candidate {
        Candidate { encoding, templates, ..Candidate::new(origin.into(), subject, Shape::Text, 0) }
    }

    /// Returns its templates that have a token, the likeliest first.
    pub fn values(&self) -> Vec<String> {
        use Placement::{Everywhere, Text, Usual, Uuids, WithoutId};
        if !self.templates.is_empty() {
            return self.templates.clone();
        }
        let subject = &format!("{} {}", self.subject, self.type_name);
        let usual = Variant { placement: Usual, choice: 0, subject };
        let choices = (0..MAX_CHOICES).map(|choice| Variant { choice, ..usual });
        let placements =
            [WithoutId, Text, Everywhere, Uuids].map(|placement| Variant { placement, ..usual });
        let mut values =
            distinct(choices.chain(placements).map(|variant| self.shape.render(variant)));
        values.retain(|value| value.contains("{token}") || value.contains("{uuid}"));
        values
    }
}
