//! Turns the options and the lines of one topic into records with a place for their token.

use seedlog::ids::TopicName;
use seedlog_lines::Field;
use seedlog_schemas::IdKind;

use super::Header;
use super::codec::{Codec, Codecs};
use super::error::InputError;
use super::json;
use super::sample::{self, Sample};
use super::source::Source;
use super::template::{Template, Values, masked};
use crate::secrets::{self, Secret, names_secret};
use crate::spec::Format;

const DEFAULT_KEY: &str = "key-{key}";
const GENERATED: &str = "the generated value, which --value would replace";
const DEFAULT_VALUE: &str = r#"{"id":"{token}","amount":{index}}"#;

/// Returns the default value with a further field.
pub fn default_value_with(Field { path, value }: &Field) -> Option<String> {
    let [name, value] = [path, value].map(|text| serde_json::Value::from(text.as_str()));
    let members = DEFAULT_VALUE.strip_suffix('}').filter(|it| !it.contains(&name.to_string()))?;
    (!names_secret(path)).then(|| format!("{members},{name}:{value}}}"))
}

/// An input without its token.
#[derive(Clone, Debug, Default)]
pub struct Pattern {
    pub key: Option<Template>,
    pub value: Option<Template>,
    pub headers: Vec<Header<Template>>,
    pub timestamp: Option<i64>,
    /// The option or the line that it comes from.
    pub location: String,
}

impl Pattern {
    /// Returns a sample as it is, but with JSON instead of what a schema has encoded.
    pub fn of_sample(line: &[u8], codecs: &Codecs) -> Result<Pattern, InputError> {
        Ok(Pattern::literal(decoded_sample(line, codecs)?))
    }

    fn literal(Sample { key, value, headers, timestamp }: Sample) -> Pattern {
        let literal = |bytes: Option<Vec<u8>>| bytes.map(Template::literal);
        let headers =
            headers.into_iter().map(|it| Header { name: it.name, value: literal(it.value) });
        let key = literal(key);
        let value = literal(value);
        let headers = headers.collect();
        Pattern { key, value, headers, timestamp, location: String::new() }
    }

    pub fn templates(&self) -> impl Iterator<Item = &Template> {
        self.key.iter().chain(&self.value).chain(self.headers.iter().flat_map(|it| &it.value))
    }

    pub fn secrets(&self) -> Vec<Secret> {
        let mut found = Vec::new();
        for template in self.templates() {
            // A value with a token is not a secret. With this character, it matches no output.
            let bytes = template.around_tokens(&Values::default()).join(&0);
            let text = String::from_utf8_lossy(&bytes);
            found.extend(secrets::in_document(&text));
            let mut headers = self.headers.iter().filter(|header| names_secret(&header.name));
            if headers.any(|header| header.value.as_ref() == Some(template)) {
                found.push(text.into());
            }
        }
        found
    }

    fn key_and_headers(&mut self) -> impl Iterator<Item = &mut Template> {
        self.key.iter_mut().chain(self.headers.iter_mut().flat_map(|it| &mut it.value))
    }
}

fn decoded_sample(line: &[u8], codecs: &Codecs) -> Result<Sample, InputError> {
    let mut sample = sample::parse(line)?;
    // These headers name a schema in the registry that the sample came from.
    sample.headers.retain(|header| match header.name.as_str() {
        "__key_schema_id" => codecs.key.is_none(),
        "__value_schema_id" => codecs.value.is_none(),
        _ => true,
    });
    let decode = |codec: &Option<Codec>, bytes| match (codec, bytes) {
        (Some(codec), Some(bytes)) => codec.to_json(bytes).map(Some),
        (_, bytes) => Ok(bytes),
    };
    let key = decode(&codecs.key, sample.key)?;
    let value = decode(&codecs.value, sample.value)?;
    Ok(Sample { key, value, ..sample })
}

/// Returns whether a line of a file is a template.
fn is_template(text: &str) -> bool {
    ["{token}", "{token:", "{uuid}", "{uuid:", ".token}", ".uuid}"]
        .iter()
        .any(|it| text.contains(it))
}

fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text.chars().all(|it| it.is_ascii_hexdigit() || it == '-')
}

pub struct Builder<'a> {
    pub format: &'a Format,
    pub codecs: &'a Codecs,
    /// All input topics.
    pub topics: &'a [TopicName],
    /// Whether the path of an HTTP request has the token.
    pub has_token_in_path: bool,
    /// Whether the records have keys, and no claim needs several records with the same one.
    pub allows_unique_keys: bool,
}

impl Builder<'_> {
    /// Returns one pattern for each line, or the only one.
    pub fn build(&self, source: Option<&Source>) -> Result<Vec<Pattern>, InputError> {
        let mut options = self.key_and_headers()?;
        let Some(source) = source else {
            let (text, location) = match (&self.format.value, &self.codecs.value) {
                (Some(text), _) => (text.clone(), "value"),
                (None, None) => (DEFAULT_VALUE.into(), "value"),
                (None, Some(codec))
                    if let Some(text) = codec.schema.template_without_id()
                        && let Some(key) = self.key_with_token() =>
                {
                    options.key = Some(key);
                    (text, GENERATED)
                }
                (None, Some(codec)) => (
                    codec
                        .schema
                        .template_with_ids(self.format.token_field.as_deref(), &[IdKind::Record])
                        .map_err(InputError::Schema)?,
                    GENERATED,
                ),
            };
            let pattern =
                self.with_value(Pattern { location: location.into(), ..options }, &text, true);
            return Ok(vec![pattern.map_err(|error| error.at(location))?]);
        };
        let mut patterns = Vec::new();
        for line in &source.lines {
            let location = format!("{}:{}", source.name, line.number);
            let pattern = match str::from_utf8(&line.bytes) {
                _ if self.format.input_records.is_some() => self.of_sample(&line.bytes, &options),
                Ok(text) => self.with_value(options.clone(), text, is_template(text)),
                Err(_) => Err(InputError::NotUtf8),
            };
            let pattern = pattern.map_err(|error| error.at(&location))?;
            patterns.push(Pattern { location, ..pattern });
        }
        Ok(patterns)
    }

    /// Returns the record of a step. Its value needs no token, because `{entity}` can replace it.
    pub fn of_step(&self, needs_value: bool) -> Result<Pattern, InputError> {
        if self.format.value.is_none() && needs_value {
            return Ok(self.build(None)?.remove(0));
        }
        let value = self.format.value.as_ref().map(|text| Template::parse(text, self.topics));
        Ok(Pattern { value: value.transpose()?, ..self.key_and_headers()? })
    }

    /// Returns what the user should know about the way in which a file is read.
    pub fn warning(&self, source: &Source) -> Option<String> {
        let name = &source.name;
        let sample = decoded_sample(&source.lines[0].bytes, self.codecs).ok()?;
        if self.format.input_records.is_none() {
            let text =
                format!("{name} looks like the output of kcat -J; pass it to --input-records");
            return sample.timestamp.and(sample.key).map(|_| text);
        }
        let json = String::from_utf8(sample.value?).ok().filter(|text| !is_template(text))?;
        let field = self
            .guessed_field(&json)
            .filter(|it| it != "id" && self.format.token_field.is_none())?;
        Some(format!("{name}: the token replaces {field:?}; --token-field chooses another field"))
    }

    fn guessed_field(&self, json: &str) -> Option<String> {
        match &self.codecs.value {
            Some(codec) => codec.schema.id_field(),
            None => json::id_field(json).filter(|_| self.format.input_records.is_some()),
        }
    }

    /// Returns a key that has the token, unless the user has chosen another key or place.
    fn key_with_token(&self) -> Option<Template> {
        if !self.allows_unique_keys || self.format.token_field.is_some() {
            return None;
        }
        let key = match (&self.format.key, &self.codecs.key) {
            (Some(key), _) => key.clone(),
            (None, Some(codec)) => codec.schema.template(None).ok()?,
            (None, None) => "{token}".into(),
        };
        Template::parse(&key, self.topics).ok().filter(Template::has_token)
    }

    fn key_and_headers(&self) -> Result<Pattern, InputError> {
        let key = match (&self.format.key, &self.codecs.key) {
            (Some(key), _) => key.clone(),
            (None, Some(codec)) => {
                codec.schema.template(None).map_err(InputError::Schema)?.replace("{token}", "{key}")
            }
            (None, None) => DEFAULT_KEY.into(),
        };
        let template = Template::parse(&key, self.topics).map_err(|error| error.at("key"))?;
        let mut pattern =
            Pattern { key: (!key.is_empty()).then_some(template), ..Pattern::default() };
        for header in &self.format.header {
            let Some((name, value)) = header.split_once('=').filter(|it| !it.0.is_empty()) else {
                return Err(InputError::HeaderSyntax);
            };
            let value = Template::parse(value, self.topics);
            let value = Some(value.map_err(|error| error.at(format!("header {name:?}")))?);
            pattern.headers.retain(|earlier| earlier.name != name);
            pattern.headers.push(Header { name: name.into(), value });
        }
        Ok(pattern)
    }

    fn of_sample(&self, line: &[u8], options: &Pattern) -> Result<Pattern, InputError> {
        let sample = decoded_sample(line, self.codecs)?;
        let mut pattern = Pattern::literal(sample.clone());
        let parts = sample.key.iter().chain(sample.headers.iter().flat_map(|it| &it.value));
        for (template, bytes) in pattern.key_and_headers().zip(parts) {
            if let Some(text) = str::from_utf8(bytes).ok().filter(|text| is_template(text)) {
                *template = Template::parse(text, self.topics)?;
            }
        }
        if self.format.key.is_some() {
            pattern.key.clone_from(&options.key);
        }
        pattern.headers.retain(|header| options.headers.iter().all(|it| it.name != header.name));
        pattern.headers.extend(options.headers.iter().cloned());
        let Some(value) = &sample.value else { return Ok(pattern) };
        match str::from_utf8(value) {
            Ok(text) if is_template(text) || text.trim_start().starts_with('{') => {
                self.with_value(pattern, text, is_template(text))
            }
            _ if pattern.templates().any(Template::has_token) => Ok(pattern),
            _ => Err(InputError::NoPlaceForToken),
        }
    }

    /// Adds the value to a pattern. If needed, the token replaces its ID field.
    fn with_value(
        &self,
        mut pattern: Pattern,
        text: &str,
        is_template: bool,
    ) -> Result<Pattern, InputError> {
        let parse = |text: &str| match is_template {
            true => Template::parse(text, self.topics),
            false => Ok(Template::literal(text)),
        };
        pattern.value = Some(parse(text)?);
        if pattern.key.iter().chain(&pattern.value).any(Template::has_token) {
            return Ok(pattern);
        }
        let json = if is_template { masked(text, self.topics) } else { text.into() };
        let schema = self.codecs.value.as_ref().map(|codec| &codec.schema);
        let field = self.format.token_field.clone().or_else(|| self.guessed_field(&json));
        let slot = json::find_field(&json, field.as_deref().unwrap_or("id"));
        let has_token = self.has_token_in_path || pattern.templates().any(Template::has_token);
        if has_token && !slot.as_ref().is_ok_and(|slot| !slot.replaced.is_empty()) {
            return Ok(pattern);
        }
        let json::FieldSpan { replaced, before, after } = slot?;
        let old = text[replaced.clone()].trim_matches('"');
        let generated = schema.filter(|_| old.is_empty()).map(|it| it.template(field.as_deref()));
        let needs_uuid = generated.is_some_and(|it| it.is_ok_and(|text| text.contains("{uuid}")));
        let token = Template::token(is_uuid(old) || needs_uuid);
        // A sample may repeat its ID in the key or in a header. A short one may do so by chance.
        if self.format.input_records.is_some() && old.len() > 2 {
            let copies = pattern.key_and_headers().filter(|it| **it == Template::literal(old));
            copies.for_each(|copy| *copy = token.clone());
        }
        let start = parse(&text[..replaced.start])?;
        let end = parse(&text[replaced.end..])?;
        let parts = [start, Template::literal(before), token, Template::literal(after), end];
        pattern.value = Some(Template::concat(parts));
        Ok(pattern)
    }
}
