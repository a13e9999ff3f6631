//! The input records, and the tokens that identify them in any output.

mod json;
mod source;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use seedlog::record::{RecordView, varint};

use self::source::Line;
use crate::process::Workspace;
use crate::spec::Test;

/// A token is this prefix and five digits. As a number, it fits in 32 bits.
const PREFIX: &str = "7319";
const TOKEN_LENGTH: usize = PREFIX.len() + 5;
const MAX_TOKENS: usize = 99_999;
const MAX_COUNT: usize = 10_000;
const DEFAULT_COUNT: usize = 200;
/// The limit of the key and the value of one input together.
const MAX_SIZE: usize = 100_000;
/// The bytes that one trial may write, unless two cycles through the inputs need more.
const TRIAL_SIZE: usize = 64_000_000;
const KEYS: usize = 8;
const DEFAULT_KEY: &str = "key-{key}";
const DEFAULT_VALUE: &str = r#"{"id":"{token}","amount":{index}}"#;
const PLACEHOLDER: &str = "{token}";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Input {
    pub key: Option<String>,
    pub value: String,
    pub partition: i32,
}

/// A key or a value, split at the places of its token.
#[derive(Debug)]
struct Parts(Vec<String>);

impl Parts {
    fn of_template(template: &str, index: usize) -> Parts {
        let text = template.replace("{index}", &(index + 1).to_string());
        let text = text.replace("{key}", &(index % KEYS).to_string());
        Parts(text.split(PLACEHOLDER).map(str::to_owned).collect())
    }

    fn fill(&self, number: usize) -> String {
        self.0.join(&token(number))
    }

    fn size(&self) -> usize {
        self.0.iter().map(String::len).sum::<usize>() + (self.0.len() - 1) * TOKEN_LENGTH
    }

    fn has_digit_next_to_token(&self) -> bool {
        let is_digit = |it: char| it.is_ascii_digit();
        self.0.windows(2).any(|pair| pair[0].ends_with(is_digit) || pair[1].starts_with(is_digit))
    }
}

/// An input without its token.
#[derive(Debug)]
struct Template {
    key: Option<Parts>,
    value: Parts,
    partition: i32,
}

impl Template {
    fn fields(&self) -> impl Iterator<Item = &Parts> {
        self.key.iter().chain([&self.value])
    }

    fn size(&self) -> usize {
        self.fields().map(Parts::size).sum()
    }
}

/// The digits around a token that is only a part of a longer number in the user's data.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Lookalike {
    before: Vec<u8>,
    after: Vec<u8>,
}

impl Lookalike {
    /// The most digits that are compared on each side.
    const MAX_DIGITS: usize = 20;

    fn around(bytes: &[u8], at: usize) -> Lookalike {
        let is_digit = |byte: &&u8| byte.is_ascii_digit();
        let before = bytes[..at].iter().rev().take(Self::MAX_DIGITS).take_while(is_digit).count();
        let after = bytes[at + TOKEN_LENGTH..].iter().take(Self::MAX_DIGITS).take_while(is_digit);
        Lookalike { before: bytes[at - before..at].to_vec(), after: after.copied().collect() }
    }

    fn is_empty(&self) -> bool {
        self.before.is_empty() && self.after.is_empty()
    }
}

/// An endless sequence that cycles through the user's inputs, each time with new tokens.
#[derive(Debug)]
pub struct Inputs {
    templates: Vec<Template>,
    capacity: usize,
    /// Whether a template puts a digit next to its token, as `{token}{index}` does.
    has_joined_tokens: bool,
    lookalikes: BTreeMap<usize, BTreeSet<Lookalike>>,
}

/// Returns the token of the input with this number.
pub fn token(number: usize) -> String {
    format!("{PREFIX}{:05}", number + 1)
}

/// Nine digits that have the form of a token.
struct Match {
    at: usize,
    number: usize,
}

fn find_matches(bytes: &[u8], limit: usize) -> impl Iterator<Item = Match> {
    bytes.windows(TOKEN_LENGTH).enumerate().filter_map(move |(at, window)| {
        let digits = window.strip_prefix(PREFIX.as_bytes())?;
        let digits = str::from_utf8(digits).ok().filter(|it| !it.starts_with('+'))?;
        let number = digits.parse::<usize>().ok()?.checked_sub(1)?;
        (number < limit).then_some(Match { at, number })
    })
}

/// Returns whether bytes are UTF-8 without control characters other than the allowed ones.
fn is_text(bytes: &[u8], allowed: &[u8]) -> bool {
    bytes.iter().all(|byte| !byte.is_ascii_control() || allowed.contains(byte))
        && str::from_utf8(bytes).is_ok()
}

/// Returns the keys and the values of encoded headers, without their lengths.
fn header_fields(headers: &[u8]) -> Vec<&[u8]> {
    let (mut fields, mut at) = (Vec::new(), 0);
    let _count = varint::read(headers, &mut at);
    while let Some(length) = varint::read(headers, &mut at) {
        // The length of null is -1.
        let end = at.saturating_add(usize::try_from(length).unwrap_or(0));
        let Some(field) = headers.get(at..end) else { break };
        fields.push(field);
        at = end;
    }
    fields
}

impl Inputs {
    /// Returns the number of inputs in one cycle.
    pub fn count(&self) -> usize {
        self.templates.len()
    }

    /// Returns the most inputs that one trial may write.
    pub fn capacity(&self) -> usize {
        self.capacity
    }

    /// Returns input `number % count` with the token of `number`, which must be below the capacity.
    pub fn get(&self, number: usize) -> Input {
        let Template { key, value, partition } = &self.templates[number % self.count()];
        let key = key.as_ref().map(|key| key.fill(number));
        Input { key, value: value.fill(number), partition: *partition }
    }

    /// Returns the number of each token in the output of a command, once for each occurrence.
    pub fn tokens(&self, bytes: &[u8]) -> impl Iterator<Item = usize> {
        self.find(bytes, is_text(bytes, b"\t\r\n"))
    }

    /// Returns the inputs whose tokens are in the key, the value or the headers of a record.
    pub fn tokens_of(&self, record: &RecordView<'_>) -> BTreeSet<usize> {
        let mut found = BTreeSet::new();
        let fields = record.key.into_iter().chain(record.value);
        for field in fields.chain(header_fields(record.headers)) {
            // In Protobuf, a line feed is the tag of field 1, and a tab is the length of a token.
            let is_document = matches!(field.first(), Some(b'{' | b'[' | b'<'));
            let allowed: &[u8] = if is_document { b"\t\r\n" } else { b"" };
            found.extend(self.find(field, is_text(field.trim_ascii_end(), allowed)));
        }
        found
    }

    /// Finds tokens. In text, a token is a whole number. In binary data, a tag or a length next to
    /// it can be a digit, so only the longer numbers of the user's own data are ignored.
    fn find(&self, bytes: &[u8], is_text: bool) -> impl Iterator<Item = usize> {
        find_matches(bytes, self.capacity).filter_map(move |Match { at, number }| {
            let found = Lookalike::around(bytes, at);
            if is_text && !self.has_joined_tokens {
                return found.is_empty().then_some(number);
            }
            let mut known = self.lookalikes.get(&number).into_iter().flatten();
            let is_known = known
                .any(|it| found.before.ends_with(&it.before) && found.after.starts_with(&it.after));
            (!is_known).then_some(number)
        })
    }

    /// Records the numbers in the user's data that contain a token.
    fn find_lookalikes(&mut self, place: impl Fn(usize) -> String) -> Result<(), String> {
        for (index, template) in self.templates.iter().enumerate() {
            for part in template.fields().flat_map(|field| &field.0) {
                for Match { at, number } in find_matches(part.as_bytes(), self.capacity) {
                    let lookalike = Lookalike::around(part.as_bytes(), at);
                    if lookalike.is_empty() {
                        return Err(format!(
                            "{}: the number {} is also the token of an input; change it, or \
                             replace it with {PLACEHOLDER}",
                            place(index),
                            token(number)
                        ));
                    }
                    self.lookalikes.entry(number).or_default().insert(lookalike);
                }
            }
        }
        Ok(())
    }
}

/// Builds the inputs of a test. Inputs with the same key share a partition.
pub fn build(test: &Test, workspace: &Workspace) -> Result<Inputs, String> {
    let spec = &test.spec;
    if let Some(count) = spec.count.filter(|count| !(1..=MAX_COUNT).contains(count)) {
        return Err(format!("expected 1 to {MAX_COUNT} inputs, found {count}; set --count"));
    }
    let source = source::read(test, workspace)?;
    let value = spec.value.as_deref().unwrap_or(DEFAULT_VALUE);
    let value = [Line { number: 0, text: value.into() }];
    let lines = source.as_ref().map_or(&value[..], |source| &source.lines);
    let count = spec.count.unwrap_or(if source.is_some() { lines.len() } else { DEFAULT_COUNT });
    let place = |index: usize| match &source {
        Some(source) => format!("{}:{}", source.name, lines[index % lines.len()].number),
        None => "value".to_owned(),
    };
    let key = spec.key.as_deref().unwrap_or(DEFAULT_KEY);
    let field = spec.token_field.as_deref().unwrap_or("id");
    let mut partitions = BTreeMap::new();
    let mut templates = Vec::new();
    for index in 0..count {
        let line = &lines[index % lines.len()].text;
        let mut value = Parts(vec![line.clone()]);
        if source.is_none() || line.contains(PLACEHOLDER) {
            value = Parts::of_template(line, index);
        }
        if !line.contains(PLACEHOLDER) && !key.contains(PLACEHOLDER) {
            value = json::split_at_field(&value.0[0], field)
                .map_err(|why| format!("{}: {why}", place(index)))?;
        }
        let key = (!key.is_empty()).then(|| Parts::of_template(key, index));
        let turn = if key.is_some() { partitions.len() } else { index };
        let mut partition = (u32::try_from(turn).unwrap_or(0) % test.partitions).cast_signed();
        if let Some(key) = &key {
            partition = *partitions.entry(key.fill(index)).or_insert(partition);
        }
        let template = Template { key, value, partition };
        if template.size() > MAX_SIZE {
            return Err(format!("{}: {}", place(index), too_large()));
        }
        templates.push(template);
    }
    let average = templates.iter().map(Template::size).sum::<usize>().div_ceil(count);
    let has_joined_tokens =
        templates.iter().flat_map(Template::fields).any(Parts::has_digit_next_to_token);
    let mut inputs = Inputs {
        capacity: (TRIAL_SIZE / average).clamp(2 * count, MAX_TOKENS),
        has_joined_tokens,
        templates,
        lookalikes: BTreeMap::new(),
    };
    inputs.find_lookalikes(place)?;
    Ok(inputs)
}

fn too_large() -> String {
    format!("the record has more than {MAX_SIZE} bytes; shorten it")
}
