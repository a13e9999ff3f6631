//! Builds the records, the requests and the statements of steps.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::config::suggestion;
use seedlog::ids::TopicName;
use seedlog_schemas::Registry;
use serde_json::Map;

use super::bind::{Captures, Syntax, plain};
use super::codec::Codecs;
use super::generator::{Generator, Generators};
use super::pattern::{Builder, Pattern};
use super::template::{Template, Values};
use super::tokens::{entity_number, entity_uuid};
use super::{Input, InputError, Inputs, Stream, token, uuid};
use crate::spec::{EntityStep, Format, StepAction, Test, Topic};

#[derive(Debug)]
pub struct StepTemplates {
    pattern: Pattern,
    key_syntax: Syntax,
    value_syntax: Syntax,
    /// The path or the SQL.
    text: Template,
    text_syntax: Syntax,
    /// The key of its codecs.
    codecs: TopicName,
    /// The position of the first input of its entity, and of its own first input.
    entity: usize,
    first: usize,
    /// Whether its record has a captured value.
    has_captures: bool,
    generated: Option<Generated>,
}

/// The source of a step whose command builds its records.
#[derive(Debug)]
struct Generated {
    generator: Arc<Generator>,
    /// The fields of each request. What earlier steps capture is 0 until they have run.
    request: Captures,
}

/// One copy of a step for one entity.
#[derive(Clone, Copy, Debug)]
pub struct StepId {
    pub sequence: usize,
    pub step: usize,
    pub copy: usize,
    /// The first input of the entity.
    pub entity: usize,
    pub input: Option<usize>,
}

#[derive(Clone, Copy)]
struct Bindings<'a> {
    entity: usize,
    copy: usize,
    captures: &'a Captures,
}

impl Bindings<'_> {
    fn built_in(self) -> BTreeMap<String, String> {
        BTreeMap::from([
            ("entity".into(), entity_number(self.entity).to_string()),
            ("entity:uuid".into(), entity_uuid(self.entity)),
            ("copy".into(), (self.copy + 1).to_string()),
        ])
    }

    fn with_input(self, input: usize, index: usize) -> BTreeMap<String, String> {
        let mut all = self.built_in();
        all.insert("token".into(), token(input));
        all.insert("uuid".into(), uuid(input));
        all.insert("index".into(), (index + 1).to_string());
        all
    }

    fn fill(self, template: &Template, syntax: Syntax) -> Result<Template, InputError> {
        template.bind(|name, before| match self.captures.get(name) {
            Some(value) => syntax.quote(value, before).map(Some),
            None => Ok(self.built_in().remove(name)),
        })
    }
}

fn syntax_of(text: Option<&String>, headers: &[String]) -> Syntax {
    let start = text.map(|text| text.split_whitespace().collect::<String>()).unwrap_or_default();
    if start.starts_with("{\"") || start.starts_with('[') {
        Syntax::Json
    } else if headers.iter().any(|header| header.contains("application/x-www-form-urlencoded")) {
        Syntax::Url
    } else {
        Syntax::Text
    }
}

impl StepTemplates {
    fn bound_pattern(&self, bindings: Bindings<'_>) -> Result<Pattern, InputError> {
        let mut pattern = self.pattern.clone();
        let fill = |template: &mut Option<Template>, syntax| {
            *template =
                template.as_ref().map(|template| bindings.fill(template, syntax)).transpose()?;
            Ok::<(), InputError>(())
        };
        fill(&mut pattern.key, self.key_syntax)?;
        fill(&mut pattern.value, self.value_syntax)?;
        pattern
            .headers
            .iter_mut()
            .try_for_each(|header| fill(&mut header.value, Syntax::Header))?;
        Ok(pattern)
    }

    /// Returns the pattern of one record. The step's key applies unless its command has one.
    fn record(&self, bindings: Bindings<'_>, values: &Values) -> Result<Pattern, InputError> {
        let mut pattern = self.bound_pattern(bindings)?;
        let Some(Generated { generator, request }) = &self.generated else { return Ok(pattern) };
        let mut request = Map::from_iter(request.clone());
        let variables = bindings.with_input(values.number, values.index);
        request.extend(variables.into_iter().map(|(name, value)| (name, value.into())));
        request.extend(bindings.captures.clone());
        let record = generator.record(request);
        let record = record.map_err(|error| InputError::from(error).at(&pattern.location))?;
        pattern.headers.extend(record.headers);
        Ok(Pattern { key: record.key.or(pattern.key), value: record.value, ..pattern })
    }

    /// Returns a value before a schema encodes it, and without its captured values.
    pub fn text_of_value(&self, values: &Values) -> Vec<u8> {
        let copy = values.number - values.first_number - self.first;
        let entity = values.first_number + self.entity;
        let pattern = self.record(Bindings { entity, copy, captures: &Captures::new() }, values);
        pattern.ok().and_then(|pattern| Some(pattern.value?.render(values))).unwrap_or_default()
    }

    /// Fails at a placeholder that would stay as it is. `captures` has those of the earlier steps.
    fn check_placeholders(&mut self, captures: &Captures) -> Result<(), InputError> {
        let bindings = Bindings { entity: 0, copy: 0, captures };
        let text = bindings.fill(&self.text, self.text_syntax)?;
        let pattern = self.bound_pattern(bindings)?;
        self.has_captures = pattern.templates().ne(self
            .bound_pattern(Bindings { captures: &Captures::new(), ..bindings })?
            .templates());
        let known =
            Vec::from_iter(captures.keys().map(String::as_str).chain(["entity", "copy", "token"]));
        for template in pattern.templates().chain([&text]) {
            template.bind(|name, _| {
                // PostgreSQL writes an array as '{1}'.
                if !name.starts_with(char::is_alphabetic) {
                    return Ok(None);
                }
                Err(InputError::NotCaptured { name: name.into(), hint: suggestion(name, &known) })
            })?;
        }
        Ok(())
    }
}

/// Loads the templates of all steps.
pub struct StepLoader<'a, 'g> {
    pub generators: &'a mut Generators<'g>,
    pub test: &'a Test,
    pub codecs: &'a mut BTreeMap<TopicName, Codecs>,
    pub registry: &'a mut Registry,
    pub streams: &'a mut Vec<Stream>,
}

impl StepLoader<'_, '_> {
    /// Steps with one topic can have different schemas.
    fn load_codecs(&mut self, step: &EntityStep) -> Result<TopicName, InputError> {
        let name = TopicName::from(step.label.replace(' ', "-"));
        let first = self.codecs.get(&step.origin).and_then(|codecs| codecs.value.as_ref());
        let is_main = matches!(step.action, StepAction::Record)
            && first.is_none_or(|codec| Some(&codec.file) == step.format.schema.as_ref());
        let codecs = Codecs::load(
            self.test,
            if is_main { &step.origin } else { &name },
            &step.format,
            self.registry,
        )?;
        if is_main {
            self.codecs.insert(step.origin.clone(), codecs.clone());
        }
        self.codecs.insert(name.clone(), codecs);
        Ok(name)
    }

    fn load_step(
        &mut self,
        step: &EntityStep,
        entity: usize,
        topics: &[TopicName],
    ) -> Result<StepTemplates, InputError> {
        let codecs = self.load_codecs(step)?;
        let format = Format {
            key: step.format.key.clone().or(Some("{entity}".into())),
            ..step.format.clone()
        };
        let mut text = "";
        let mut text_syntax = Syntax::Url;
        if let StepAction::Request { path, .. } = &step.action {
            text = path;
        } else if let StepAction::Sql { store, text: sql } = &step.action {
            let is_mysql = self.test.products().nth(*store) == Some(&seedlog_stores::MYSQL);
            text = sql;
            text_syntax = if is_mysql { Syntax::MySql } else { Syntax::Postgres };
        }
        let builder = Builder {
            format: &format,
            codecs: &self.codecs[&codecs],
            topics,
            has_token_in_path: false,
            allows_unique_keys: false,
        };
        let pattern = builder
            .of_step(matches!(step.action, StepAction::Record) || format.schema.is_some())?;
        Ok(StepTemplates {
            pattern: Pattern { location: step.place.clone(), ..pattern },
            key_syntax: syntax_of(format.key.as_ref(), &[]),
            value_syntax: syntax_of(format.value.as_ref(), &format.header),
            text: Template::parse(text, topics)?,
            text_syntax,
            codecs,
            entity,
            first: step.slots.start,
            has_captures: false,
            generated: None,
        })
    }

    /// Returns the templates of each sequence, and adds a stream for each input of a cycle.
    pub fn load(mut self) -> Result<Vec<Vec<Arc<StepTemplates>>>, InputError> {
        // The registry of the commands starts with the schemas of all steps.
        for step in self.test.sequences.iter().flat_map(|sequence| &sequence.steps) {
            self.load_codecs(step).map_err(|error| error.at(&step.place))?;
        }
        let mut all = Vec::new();
        for sequence in &self.test.sequences {
            // `{orders.token}` names a step of the same sequence.
            let mut topics = vec![TopicName::from(""); sequence.slots.start];
            topics.extend(
                sequence
                    .steps
                    .iter()
                    .flat_map(|step| step.slots.clone().map(|_| step.origin.clone())),
            );
            let mut captures = Captures::new();
            let mut loaded = Vec::new();
            for step in &sequence.steps {
                let mut templates = self
                    .load_step(step, sequence.slots.start, &topics)
                    .map_err(|error| error.at(&step.place))?;
                templates.check_placeholders(&captures).map_err(|error| error.at(&step.place))?;
                if let Some(command) = &step.generator {
                    let mut request = captures.clone();
                    request.insert("topic".into(), (*step.origin).into());
                    let generator = self.generators.start(command, self.registry)?;
                    templates.generated = Some(Generated { generator, request });
                }
                captures.extend(step.capture.keys().map(|name| (name.clone(), 0.into())));
                let templates = Arc::new(templates);
                let topic =
                    self.test.inputs.iter().find(|topic| topic.name == step.origin).cloned();
                let stream = Stream {
                    topic: topic.unwrap_or(Topic { name: step.origin.clone(), partitions: 1 }),
                    patterns: vec![templates.pattern.clone()],
                    variants: Vec::new(),
                    key_positions: Vec::new(),
                    span: 0,
                    step: Some(templates.clone()),
                };
                self.streams.extend(std::iter::repeat_n(stream, step.slots.len()));
                loaded.push(templates);
            }
            all.push(loaded);
        }
        Ok(all)
    }
}

impl Inputs {
    /// Returns the record or the request of a step. Equal keys get the same partition, and the
    /// different keys of copies get those that follow the first one's.
    pub(super) fn render_step(
        &self,
        stream: &Stream,
        step: &StepTemplates,
        values: &Values,
        captures: &Captures,
    ) -> Result<Input, InputError> {
        let no_codecs = Codecs::default();
        let codecs = if step.has_captures && captures.is_empty() {
            &no_codecs
        } else {
            self.codecs(&step.codecs)
        };
        let render = |copy: usize| {
            let bindings = Bindings { entity: values.first_number + step.entity, copy, captures };
            let values = Values { number: values.first_number + step.first + copy, ..*values };
            self.render_pattern(stream, &step.record(bindings, &values)?, codecs, &values)
        };
        let first = render(0)?;
        let copy @ 1.. = values.number - values.first_number - step.first else { return Ok(first) };
        let mut record = render(copy)?;
        if record.key != first.key || record.key.is_none() {
            record.partition.index = (first.partition.index + i32::try_from(copy).unwrap_or(0))
                % stream.topic.partitions.cast_signed();
        }
        Ok(record)
    }

    /// Returns the path or the SQL of a step.
    pub fn step_text(&self, id: StepId, captures: &Captures) -> Result<Vec<u8>, InputError> {
        let step = &self.steps[id.sequence][id.step];
        let text = Bindings { entity: id.entity, copy: id.copy, captures }
            .fill(&step.text, step.text_syntax)?;
        Ok(text.render(&self.values(id.input.unwrap_or(id.entity))))
    }

    pub fn step_format(&self, id: StepId) -> Option<seedlog_schemas::Format> {
        Some(self.codecs(&self.steps[id.sequence][id.step].codecs).value.as_ref()?.schema.format())
    }

    /// Returns the placeholders of a step's command, which the shell gets as quoted words.
    pub fn step_variables(&self, id: StepId, captures: &Captures) -> BTreeMap<String, String> {
        let input = id.input.unwrap_or(id.entity);
        let bindings = Bindings { entity: id.entity, copy: id.copy, captures };
        let mut all = bindings.with_input(input, self.values(input).index);
        all.extend(captures.iter().map(|(name, value)| (name.clone(), plain(value))));
        all
    }
}
