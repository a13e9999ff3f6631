//! Copies of an input of a topic in which one field has another value, such as another type of
//! event.

use std::fmt::{self, Display, Formatter};
use std::str::FromStr;

use seedlog::ids::TopicName;
use seedlog_lines::Field;
use serde_json::Value;

use super::error::InputError;
use super::pattern::Pattern;
use super::template::Template;
use super::{Header, Inputs, Stream};
use crate::fault::Fault;
use crate::secrets::names_secret;
use crate::spec::Test;

const HEADER_PREFIX: &str = "headers.";
/// Successive inputs go to the two partitions in turn. Each kind of input is sent this many times
/// in a row, so that it is in both.
pub(super) const REPETITIONS: usize = 2;
/// The most lines of a file whose fields are examined.
const MAX_EXAMINED: usize = 50;

/// A value of `--event-type`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Variant {
    /// `None` means every input topic.
    pub topic: Option<TopicName>,
    pub field: Field,
}

impl FromStr for Variant {
    type Err = InputError;

    fn from_str(text: &str) -> Result<Variant, InputError> {
        let (name, value) = text.split_once('=').ok_or(InputError::EventTypeSyntax)?;
        let (topic, path) =
            name.split_once(':').map_or((None, name), |(it, path)| (Some(it), path));
        if path.is_empty() {
            return Err(InputError::EventTypeSyntax);
        }
        let field = Field { path: path.into(), value: value.into() };
        Ok(Variant { topic: topic.map(Into::into), field })
    }
}

impl Display for Variant {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.topic.iter().try_for_each(|topic| write!(f, "{topic}:"))?;
        write!(f, "{}={}", self.field.path, self.field.value)
    }
}

fn add_strings(path: &str, value: &Value, fields: &mut Vec<Field>) {
    if let Value::String(text) = value {
        fields.push(Field { path: path.into(), value: text.clone() });
    }
    for (name, member) in value.as_object().into_iter().flatten() {
        let separator = if path.is_empty() { "" } else { "." };
        add_strings(&format!("{path}{separator}{name}"), member, fields);
    }
}

impl Pattern {
    /// Returns the strings without a placeholder in its value and its headers.
    fn constant_fields(&self) -> Vec<Field> {
        // A string with a placeholder differs between the two.
        let [mut fields, others] = ['1', '2'].map(|digit| {
            let masked = |template: &Template| template.masked(digit);
            let mut fields = Vec::new();
            let value = self.value.as_ref().and_then(masked).unwrap_or_default();
            add_strings("", &serde_json::from_str(&value).unwrap_or_default(), &mut fields);
            fields.extend(self.headers.iter().filter_map(|Header { name, value }| {
                Some(Field {
                    path: format!("{HEADER_PREFIX}{name}"),
                    value: masked(value.as_ref()?)?,
                })
            }));
            fields
        });
        // The constants that a secret is compared with must be neither sent nor printed.
        fields.retain(|it| others.contains(it) && !it.path.is_empty() && !names_secret(&it.path));
        fields
    }

    fn with_field(&self, Field { path, value }: &Field) -> Result<Pattern, InputError> {
        let mut pattern = self.clone();
        if let Some(name) = path.strip_prefix(HEADER_PREFIX) {
            pattern.headers.retain(|header| header.name != name);
            let value = Some(Template::literal(value.as_str()));
            pattern.headers.push(Header { name: name.into(), value });
        } else {
            let template = self.value.as_ref().ok_or(InputError::NotAnObject)?;
            pattern.value = Some(template.with_field(path, value)?);
        }
        if !pattern.templates().any(Template::has_token)
            && self.templates().any(Template::has_token)
        {
            return Err(InputError::EventTypeHasToken);
        }
        Ok(pattern)
    }
}

impl Stream {
    /// Returns the index of the pattern or the variant that an input has. Variants come last.
    pub(super) const fn kind_of(&self, index: usize) -> usize {
        let turn = if self.variants.is_empty() { index } else { index / REPETITIONS };
        turn % (self.patterns.len() + self.variants.len())
    }

    /// Returns the number of inputs that have each of its variants.
    pub(super) const fn variant_cycle(&self) -> usize {
        let kinds = self.patterns.len() + self.variants.len();
        if self.variants.is_empty() { 0 } else { REPETITIONS * kinds }
    }

    pub(super) fn set_variants(&mut self, all: &[Variant]) -> Result<(), InputError> {
        let own = all.iter().filter(|it| it.topic.as_ref().is_none_or(|it| *it == self.topic.name));
        let variants = own.map(|variant| {
            let location = format!("event-type {variant}");
            // A record of this type may have fields that the first one lacks.
            let mut samples = self.patterns.iter().take(MAX_EXAMINED);
            let sample = samples.find(|it| it.constant_fields().contains(&variant.field));
            let pattern = sample.unwrap_or(&self.patterns[0]).with_field(&variant.field);
            let pattern = pattern.map_err(|error| error.at(&location))?;
            Ok((variant.clone(), Pattern { location, ..pattern }))
        });
        self.variants = variants.collect::<Result<_, InputError>>()?;
        Ok(())
    }
}

impl Inputs {
    /// Returns the constant strings in the inputs of each topic, which may be types of events.
    pub fn constant_fields(&self) -> impl Iterator<Item = (&TopicName, Vec<Field>)> {
        self.streams.iter().filter(|stream| stream.step.is_none()).map(|stream| {
            let variants = stream.variants.iter().map(|(_, pattern)| pattern);
            let patterns = stream.patterns.iter().take(MAX_EXAMINED).chain(variants);
            (&stream.topic.name, patterns.flat_map(Pattern::constant_fields).collect())
        })
    }

    pub fn variant_of(&self, number: usize) -> Option<&Variant> {
        let stream = self.stream(number);
        let index = stream.kind_of(self.values(number).index).checked_sub(stream.patterns.len())?;
        Some(&stream.variants[index].0)
    }

    /// Returns the `event-type` by which a fault waits for an input.
    pub fn event_type_of(&self, number: usize) -> String {
        self.variant_of(number).map_or(Fault::DEFAULT_TYPE.into(), ToString::to_string)
    }

    /// Returns these inputs with further variants, and with at least `count` inputs.
    pub fn with_variants(
        &self,
        added: &[Variant],
        count: usize,
        test: &Test,
    ) -> Result<Inputs, InputError> {
        let variants = [&self.variants, added].concat();
        let mut streams = self.streams.to_vec();
        streams.iter_mut().try_for_each(|stream| stream.set_variants(&variants))?;
        let each =
            streams.iter().map(Stream::variant_cycle).fold(count / self.topics(), usize::max);
        for stream in streams.iter_mut().filter(|stream| !stream.key_positions.is_empty()) {
            stream.key_positions = super::build::key_positions(stream, each);
        }
        let count = each * self.topics();
        let mut inputs = Inputs { streams: streams.into(), variants, count, ..self.clone() };
        inputs.check(test)?;
        Ok(inputs)
    }
}
