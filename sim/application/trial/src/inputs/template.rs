//! The templates of keys, values, headers and paths.

use std::ops::Range;
use std::time::{Duration, SystemTime};

use data_encoding::HEXLOWER_PERMISSIVE as HEX;
use seedlog::config::suggestion;
use seedlog::ids::TopicName;
use strum::{EnumString, VariantNames};

use super::error::{InputError, PlaceholderError};
use super::json::{FieldSpan, find_field};
use super::to_i64;
use super::tokens::{token_number, uuid};

/// `{key}` has this many values.
pub const KEYS: usize = 8;
const MAX_PLACEHOLDER: usize = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, VariantNames)]
#[strum(serialize_all = "lowercase")]
enum Variable {
    Token,
    Uuid,
    Index,
    Key,
    Time,
    Now,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString)]
#[strum(serialize_all = "lowercase")]
enum Notation {
    #[strum(serialize = "ms")]
    Text,
    Int32,
    Int64,
    Bytes,
    #[strum(serialize = "s")]
    Seconds,
    #[strum(serialize = "us")]
    Micros,
    Iso,
}

impl Variable {
    const fn notations(self) -> &'static [&'static str] {
        match self {
            Variable::Token | Variable::Index | Variable::Key => &["int32", "int64"],
            Variable::Uuid => &["bytes"],
            Variable::Time | Variable::Now => &["iso", "s", "ms", "us", "int64"],
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Literal(Vec<u8>),
    /// `topic` is the index of another input topic, whose token it takes.
    Variable {
        variable: Variable,
        notation: Notation,
        topic: Option<usize>,
    },
}

/// What the placeholders stand for in one input.
#[derive(Clone, Copy, Debug, Default)]
pub struct Values {
    pub number: usize,
    /// The number of the first topic's input with the same index.
    pub first_number: usize,
    /// The position among the user's inputs of its topic, from 0.
    pub index: usize,
    /// The event time and the real time, in milliseconds.
    pub time: i64,
    pub now: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Template(Vec<Part>);

/// Parses the text between two braces. Returns `None` if it is not a placeholder.
fn parse_part(text: &str, topics: &[TopicName]) -> Result<Option<Part>, PlaceholderError> {
    let (name, argument) = text.split_once(':').map_or((text, None), |(name, it)| (name, Some(it)));
    let literal = match (name, argument) {
        ("hex", Some(digits)) => {
            Some(HEX.decode(digits.as_bytes()).map_err(|_| PlaceholderError::Hex)?)
        }
        ("env", Some(name)) => {
            Some(std::env::var(name).map_err(|_| PlaceholderError::UnsetVariable)?.into())
        }
        _ => None,
    };
    let (topic, name) = name.rsplit_once('.').map_or((None, name), |(it, name)| (Some(it), name));
    let Ok(variable) = name.parse::<Variable>() else { return Ok(literal.map(Part::Literal)) };
    let index = topics.iter().position(|it| Some(&**it) == topic);
    if let (Some(topic), None) = (topic, index) {
        if topics.len() == 1 {
            return Ok(None);
        }
        let known: Vec<&str> = topics.iter().map(|it| &**it).collect();
        return Err(PlaceholderError::UnknownTopic {
            topic: topic.into(),
            hint: suggestion(topic, &known),
        });
    }
    let notation = match argument {
        None => Notation::Text,
        Some(given) => {
            let known = variable.notations();
            let notation = given.parse().ok().filter(|_| known.contains(&given));
            notation.ok_or_else(|| PlaceholderError::Notation {
                name: name.into(),
                known: known.join(", "),
            })?
        }
    };
    Ok(Some(Part::Variable { variable, notation, topic: index }))
}

/// Returns the places of the words in braces, with the braces.
fn braced(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices('{').filter_map(|(at, _)| {
        let mut rest = text[at + 1..].bytes().take(MAX_PLACEHOLDER);
        let length = rest.position(|it| !it.is_ascii_alphanumeric() && !b"_.:-".contains(&it))?;
        (length > 0 && text[at + 1 + length..].starts_with('}')).then_some(at..at + length + 2)
    })
}

/// Replaces each placeholder with as many digits, which turns a template of JSON into JSON.
pub fn masked(text: &str, topics: &[TopicName]) -> String {
    let mut masked = text.to_owned();
    for span in braced(text) {
        if let Ok(Some(_)) = parse_part(&text[span.start + 1..span.end - 1], topics) {
            masked.replace_range(span.clone(), &"1".repeat(span.len()));
        }
    }
    masked
}

/// Describes the first word in braces that is not a placeholder.
pub fn unknown_placeholder(text: &str, topics: &[TopicName]) -> Option<String> {
    let mut words = braced(text).map(|span| &text[span.start + 1..span.end - 1]);
    let word = words.find(|word| parse_part(word, topics) == Ok(None))?;
    let hint = suggestion(&word.to_lowercase(), Variable::VARIANTS);
    Some(format!("{{{word}}} is not a placeholder, and stays as it is; {hint}"))
}

impl Template {
    pub fn literal(bytes: impl Into<Vec<u8>>) -> Template {
        Template(vec![Part::Literal(bytes.into())])
    }

    /// Returns `{uuid}` or `{token}`.
    pub fn token(is_uuid: bool) -> Template {
        let variable = if is_uuid { Variable::Uuid } else { Variable::Token };
        Template(vec![Part::Variable { variable, notation: Notation::Text, topic: None }])
    }

    /// Parses a template. `topics` are the input topics.
    pub fn parse(text: &str, topics: &[TopicName]) -> Result<Template, InputError> {
        let mut parts = Vec::new();
        let mut copied = 0;
        for span in braced(text) {
            let part = parse_part(&text[span.start + 1..span.end - 1], topics);
            let part = part.map_err(|error| InputError::from(error).at(&text[span.clone()]))?;
            if let Some(part) = part {
                parts.extend([Part::Literal(text[copied..span.start].into()), part]);
                copied = span.end;
            }
        }
        parts.push(Part::Literal(text[copied..].into()));
        Ok(Template(parts))
    }

    pub fn concat(templates: impl IntoIterator<Item = Template>) -> Template {
        Template(templates.into_iter().flat_map(|template| template.0).collect())
    }

    /// Returns whether it has the token of its input, or of one in another topic.
    pub fn has_token(&self) -> bool {
        self.has(Variable::Token) || self.has(Variable::Uuid)
    }

    /// Replaces further placeholders. `value_of` gets a name, and the template before it.
    pub fn bind(
        &self,
        mut value_of: impl FnMut(&str, &[u8]) -> Result<Option<String>, InputError>,
    ) -> Result<Template, InputError> {
        let mut parts = Vec::new();
        let mut before = Vec::new();
        for part in &self.0 {
            let Some(text) = part.as_text() else {
                parts.push(part.clone());
                before.push(b'0');
                continue;
            };
            let mut filled = String::new();
            let mut copied = 0;
            for span in braced(text) {
                let preceding = [&before, &text.as_bytes()[..span.start]].concat();
                if let Some(value) = value_of(&text[span.start + 1..span.end - 1], &preceding)? {
                    filled.extend([&text[copied..span.start], &value]);
                    copied = span.end;
                }
            }
            parts.push(Part::Literal((filled + &text[copied..]).into()));
            before.extend(text.as_bytes());
        }
        Ok(Template(parts))
    }

    /// Returns its text with one digit for each placeholder, so that a template of JSON gives JSON.
    pub fn masked(&self, digit: char) -> Option<String> {
        let digit = digit.to_string();
        let texts = self.0.iter().map(|part| match part {
            Part::Literal(_) => part.as_text(),
            Part::Variable { .. } => Some(&*digit),
        });
        texts.collect()
    }

    /// Returns the parts in a range of its masked text.
    fn slice(&self, range: Range<usize>) -> Template {
        let mut end = 0;
        let parts = self.0.iter().filter_map(|part| {
            let start = end;
            let Part::Literal(bytes) = part else {
                end += 1;
                return range.contains(&start).then(|| part.clone());
            };
            end += bytes.len();
            let [from, to] = [range.start, range.end].map(|at| at.clamp(start, end) - start);
            Some(Part::Literal(bytes[from..to].into()))
        });
        Template(parts.collect())
    }

    /// Returns a template of a JSON object with another value in a field, which may be new.
    pub fn with_field(&self, path: &str, value: &str) -> Result<Template, InputError> {
        let text = self.masked('1').ok_or(InputError::NotAnObject)?;
        let FieldSpan { replaced, before, after } = find_field(&text, path)?;
        let quoted = serde_json::Value::from(value).to_string();
        let middle = Template::literal([&before, &quoted[1..quoted.len() - 1], &after].concat());
        Ok(Template::concat([
            self.slice(0..replaced.start),
            middle,
            self.slice(replaced.end..text.len()),
        ]))
    }

    pub fn has_event_time(&self) -> bool {
        self.has(Variable::Time)
    }

    fn has(&self, target: Variable) -> bool {
        self.0.iter().any(|it| matches!(it, Part::Variable { variable, .. } if *variable == target))
    }

    pub fn render(&self, values: &Values) -> Vec<u8> {
        Vec::from_iter(self.0.iter().map(|part| part.render(values))).concat()
    }

    /// Returns the bytes before, between and after its tokens.
    pub fn around_tokens(&self, values: &Values) -> Vec<Vec<u8>> {
        let is_token = |part: &Part| {
            matches!(part, Part::Variable { variable: Variable::Token | Variable::Uuid, .. })
        };
        let render = |parts: &[Part]| parts.iter().flat_map(|part| part.render(values)).collect();
        self.0.split(is_token).map(render).collect()
    }
}

impl Part {
    fn as_text(&self) -> Option<&str> {
        if let Part::Literal(bytes) = self { str::from_utf8(bytes).ok() } else { None }
    }

    fn render(&self, values: &Values) -> Vec<u8> {
        let (variable, notation, topic) = match self {
            Part::Literal(bytes) => return bytes.clone(),
            Part::Variable { variable, notation, topic } => (*variable, *notation, *topic),
        };
        let input = topic.map_or(values.number, |topic| values.first_number + topic);
        let number = match variable {
            Variable::Uuid if notation == Notation::Bytes => {
                return HEX.decode(uuid(input).replace('-', "").as_bytes()).unwrap_or_default();
            }
            Variable::Uuid => return uuid(input).into(),
            Variable::Token => to_i64(token_number(input)),
            Variable::Index => to_i64(values.index + 1),
            Variable::Key => to_i64(values.index % KEYS),
            Variable::Time => values.time,
            Variable::Now => values.now,
        };
        match notation {
            Notation::Text | Notation::Bytes => number.to_string().into(),
            Notation::Int32 => number.to_be_bytes()[4..].into(),
            Notation::Int64 => number.to_be_bytes().into(),
            Notation::Seconds => (number / 1_000).to_string().into(),
            Notation::Micros => (number * 1_000).to_string().into(),
            Notation::Iso => {
                let time = SystemTime::UNIX_EPOCH + Duration::from_millis(number.unsigned_abs());
                humantime::format_rfc3339_millis(time).to_string().into()
            }
        }
    }
}
