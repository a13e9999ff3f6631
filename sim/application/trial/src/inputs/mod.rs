//! The input records, and the `tokens` that identify them in any output.
//!
//! `source` reads lines, which may each be a `sample`. `pattern` makes a `template` for each part
//! of a record, and a `codec` encodes it. `build` checks all that before the first trial. `decode`
//! reads outputs. The result is a `record`, from which a `bad` one can be derived. `steps` also
//! `bind` the values of an entity, or ask the user's `generator` for a record. `variants` have
//! another value in one field.

mod bad;
mod bind;
mod build;
mod codec;
mod decode;
mod error;
mod generator;
mod json;
mod pattern;
mod record;
mod sample;
mod source;
mod steps;
mod template;
#[cfg(test)]
mod tests;
mod variants;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::client::producer::partitioner::partition_of_key;
use seedlog::collections::CollectTree as _;
use seedlog::ids::TopicName;
pub use seedlog_judge::fields::column_path;
use seedlog_judge::tokens;
use seedlog_schemas::{Format, Registry};
use seedlog_serve::Setup;
use seedlog_serve::server::wall_clock;

pub use self::bind::Captures;
pub use self::build::build;
use self::codec::{Codec, Codecs};
pub use self::decode::{Decoder, add_column};
pub use self::error::InputError;
pub use self::generator::generate;
use self::pattern::Pattern;
pub use self::pattern::default_value_with;
pub use self::record::{BatchFormat, Input, RecordKind, TopicLimits};
pub use self::steps::StepId;
use self::steps::StepTemplates;
use self::template::{Template, Values};
use self::tokens::MAX_TOKENS;
pub use self::tokens::{COMMON_PREFIX_TOKENS, Finder, entity_number, token, uuid};
pub use self::variants::Variant;
use crate::fault::Action;
pub use crate::fault::{Defect, MAX_PADDED_BYTES};
use crate::history::{Control, Partition};
use crate::secrets::Secret;
pub use crate::spec::Header;
use crate::spec::{Fixtures, Framing, Test, Topic};

const MAX_COUNT: usize = 10_000;
/// The limit of the key, the value and the headers of one input together.
const MAX_SIZE: usize = 100_000;
/// One of this many keys moves to an added partition.
const MOVED_KEY_INTERVAL: i32 = 4;
const DAY: i64 = 86_400_000;
/// The event time between the passes of a fixed sequence. It closes the window of a day.
const JUMP: i64 = 2 * DAY;

/// The records of one topic, or of one copy of a step.
#[derive(Clone, Debug)]
pub struct Stream {
    topic: Topic,
    patterns: Vec<Pattern>,
    variants: Vec<(Variant, Pattern)>,
    /// For each index, the position of its key among the distinct keys, which get the partitions in
    /// turn. Without it, the hash of the key decides, as in a Java client.
    key_positions: Vec<i32>,
    /// The time between the first and the last sample.
    span: i64,
    step: Option<Arc<StepTemplates>>,
}

/// An endless sequence that cycles through the user's inputs, each time with new tokens. The topics
/// take turns.
#[derive(Clone, Debug)]
pub struct Inputs {
    streams: Arc<[Stream]>,
    preloads: Arc<[Stream]>,
    fixtures: Arc<Fixtures>,
    steps: Vec<Vec<Arc<StepTemplates>>>,
    /// The path of `--input-http`.
    path: Template,
    codecs: BTreeMap<TopicName, Codecs>,
    /// The registry with which each trial starts.
    pub registry: Registry,
    pub finder: Finder,
    count: usize,
    capacity: usize,
    /// The event time of the first input, and the time from one to the next.
    first_time: i64,
    time_step: i64,
    /// Whether a template or a sample has times, which are then the same in every trial.
    pub has_times: bool,
    /// Whether every trial gets the same two passes, with the same event times. The second closes
    /// the windows of the first.
    pub is_fixed: bool,
    /// Whether the database's sequences are advanced by only a little before the first input.
    pub keeps_ids_short: bool,
    pub control: Option<Control>,
    /// Whether a trial may begin with more partitions.
    pub can_add_partitions: bool,
    /// The faults with whose settings the cluster for these inputs starts.
    pub settings: Vec<Action>,
    pub limits: TopicLimits,
    pub variants: Vec<Variant>,
    pub warnings: Vec<String>,
}

fn to_i64(number: usize) -> i64 {
    number.try_into().unwrap_or(i64::MAX)
}

impl Stream {
    fn pattern(&self, values: &Values) -> &Pattern {
        let kind = self.kind_of(values.index);
        self.patterns.get(kind).unwrap_or_else(|| &self.variants[kind - self.patterns.len()].1)
    }
}

impl Inputs {
    /// Returns the number of inputs in one pass.
    pub const fn count(&self) -> usize {
        self.count
    }

    /// Returns the number of input topics, or of the inputs of all steps.
    pub fn topics(&self) -> usize {
        self.streams.len()
    }

    pub fn has_topic(&self, name: &str) -> bool {
        self.streams.iter().any(|stream| *stream.topic.name == *name)
    }

    /// Returns the most inputs that one trial may write.
    pub const fn capacity(&self) -> usize {
        if self.is_fixed { 2 * self.count } else { self.capacity }
    }

    fn codecs(&self, topic: &str) -> &Codecs {
        self.codecs.get(topic).unwrap_or(&Codecs { key: None, value: None })
    }

    fn stream(&self, number: usize) -> &Stream {
        &self.streams[number % self.topics()]
    }

    /// Returns the inputs of a control. Two passes of fewer inputs stay below the user's number.
    pub fn for_control(&self, control: Control) -> Inputs {
        let fewer = (self.count / self.topics() / 4).max(1) * self.topics();
        let count = if control == Control::FewerInputs { fewer } else { self.count };
        Inputs { control: Some(control), count, ..self.clone() }
    }

    fn values(&self, number: usize) -> Values {
        let jump = if self.is_fixed && number >= self.count { JUMP } else { 0 };
        Values {
            number,
            first_number: number - number % self.topics(),
            index: number % self.count / self.topics(),
            time: self.first_time + to_i64(number / self.topics()) * self.time_step + jump,
            now: wall_clock().0,
        }
    }

    /// Returns the values of an input, but with tokens that no input has.
    fn values_without_token(&self, number: usize) -> Values {
        let values = self.values(number);
        let first_number = values.first_number + MAX_TOKENS;
        Values { number: number + MAX_TOKENS, first_number, ..values }
    }

    fn render(
        &self,
        stream: &Stream,
        values: &Values,
        captures: &Captures,
    ) -> Result<Input, InputError> {
        match &stream.step {
            Some(step) => self.render_step(stream, step, values, captures),
            None => self.render_pattern(
                stream,
                stream.pattern(values),
                self.codecs(&stream.topic.name),
                values,
            ),
        }
    }

    fn render_pattern(
        &self,
        stream: &Stream,
        pattern: &Pattern,
        codecs: &Codecs,
        values: &Values,
    ) -> Result<Input, InputError> {
        let encode = |template: &Option<Template>, codec: &Option<Codec>| match (
            template.as_ref().map(|it| it.render(values)),
            codec,
        ) {
            (Some(json), Some(codec)) => codec.encode(&json).map(Some),
            (bytes, _) => Ok(bytes),
        };
        let location = &pattern.location;
        let key = encode(&pattern.key, &codecs.key)
            .map_err(|error| InputError::Key(error.into()).at(location))?;
        let value = encode(&pattern.value, &codecs.value).map_err(|error| error.at(location))?;
        let partitions = stream.topic.partitions.cast_signed();
        let index = match (stream.key_positions.get(values.index), &key) {
            (Some(position), _) => position % partitions,
            (None, Some(key)) => partition_of_key(key, partitions),
            (None, None) => i32::try_from(values.index).unwrap_or(0) % partitions,
        };
        let is_moved =
            self.control == Some(Control::OtherPartitions) && values.number >= self.count;
        let index = (index + i32::from(is_moved)) % partitions;
        let header = |Header { name, value }: &Header<Template>| Header {
            name: name.clone(),
            value: value.as_ref().map(|it| it.render(values)),
        };
        Ok(Input {
            number: None,
            kind: RecordKind::Regular,
            partition: Partition { topic: stream.topic.name.clone(), index },
            key,
            value,
            headers: pattern.headers.iter().map(header).collect(),
            timestamp: None,
            format: BatchFormat::default(),
        })
    }

    /// Returns input `number % count` with the token of `number`, which must be below the capacity.
    pub fn get(&self, number: usize) -> Result<Input, InputError> {
        self.get_with(number, &Captures::new())
    }

    /// Does the same with the values that earlier steps have captured.
    pub fn get_with(&self, number: usize, captures: &Captures) -> Result<Input, InputError> {
        let stream = self.stream(number);
        let values = self.values(number);
        let pattern = stream.pattern(&values);
        let timestamp = if self.is_fixed || pattern.templates().any(Template::has_event_time) {
            Some(values.time)
        } else {
            // Each repetition of the samples follows the one before it.
            let repetitions = to_i64(number / self.topics() / stream.patterns.len());
            let later = stream.span.saturating_mul(repetitions);
            pattern.timestamp.map(|time| time.saturating_add(later).min(values.now))
        };
        Ok(Input { number: Some(number), timestamp, ..self.render(stream, &values, captures)? })
    }

    /// Returns the value of an input before a schema encodes it.
    pub fn text(&self, number: usize) -> Vec<u8> {
        if let Some(step) = &self.stream(number).step {
            return step.text_of_value(&self.values(number));
        }
        let values = self.values(number);
        let value = self.stream(number).pattern(&values).value.as_ref();
        value.map(|template| template.render(&values)).unwrap_or_default()
    }

    /// Returns the values of some inputs, one per line.
    pub fn lines(&self, numbers: impl IntoIterator<Item = usize>) -> Vec<u8> {
        numbers.into_iter().flat_map(|it| self.text(it).into_iter().chain(*b"\n")).collect()
    }

    /// Returns the values of some records for a command, one per line.
    pub fn lines_of(&self, records: &[Input]) -> Vec<u8> {
        let mut lines = Vec::new();
        for record in records {
            lines.extend(match record.kind {
                RecordKind::Bad(_) => record.value.clone().unwrap_or_default(),
                RecordKind::Repeated(number) => self.text(number),
                RecordKind::Regular | RecordKind::Aborted | RecordKind::Superseded => {
                    self.text(record.number.unwrap_or(0))
                }
            });
            lines.push(b'\n');
        }
        lines
    }

    /// Returns the path of the HTTP request for a record.
    pub fn path_of(&self, record: &Input) -> Vec<u8> {
        self.path.render(&match record.kind {
            RecordKind::Bad(number) => self.values_without_token(number),
            RecordKind::Repeated(number) => self.values(number),
            RecordKind::Regular | RecordKind::Aborted | RecordKind::Superseded => {
                self.values(record.number.unwrap_or(0))
            }
        })
    }

    /// Returns these inputs for a trial with a number of partitions, if the test may choose it.
    pub fn with_partitions(mut self, count: Option<u32>) -> Inputs {
        if let Some(count) = count.filter(|_| self.can_add_partitions) {
            Arc::make_mut(&mut self.streams)[0].topic.partitions = count;
        }
        self
    }

    /// Returns the cluster for these inputs. The outputs get as many partitions as the input,
    /// because an application may write to the partition from which it has read.
    pub fn cluster_setup(&self, test: &Test) -> Result<Setup, InputError> {
        let mut setup = test.setup.clone();
        let settings = self.settings.iter().flat_map(|action| action.broker_settings());
        setup.overrides.extend(settings.map(|(name, value)| format!("broker.{name}={value}")));
        let count = self.streams[0].topic.partitions;
        let input = test.inputs.first().filter(|given| self.has_topic(&given.name));
        if !test.has_steps() && input.is_some_and(|given| given.partitions != count) {
            let topics = 0..setup.scenario().map_err(InputError::Cluster)?.topics.len();
            setup
                .overrides
                .extend(topics.map(|index| format!("topics.{index}.partitions={count}")));
        }
        Ok(setup)
    }

    /// Returns the partition that the first input topic gets if it grows.
    pub fn next_partition(&self) -> Partition {
        let Topic { name, partitions } = &self.streams[0].topic;
        Partition { topic: name.clone(), index: partitions.cast_signed() }
    }

    /// Returns whether the key of an input then belongs to that partition.
    pub fn moves_to_added_partition(&self, number: usize) -> bool {
        let position = self.stream(number).key_positions.get(self.values(number).index);
        position.is_some_and(|position| position % MOVED_KEY_INTERVAL == 0)
    }

    /// Returns the values of the headers and the fields that are named like secrets.
    pub fn secrets(&self) -> BTreeSet<Secret> {
        let streams = self.streams.iter().chain(self.preloads.iter());
        streams.flat_map(|stream| &stream.patterns).flat_map(Pattern::secrets).collect_tree()
    }

    pub fn value_format(&self) -> Option<Format> {
        Some(self.codecs(&self.streams[0].topic.name).value.as_ref()?.schema.format())
    }

    /// Returns the records of `--preload` and `--setup`. They are older than all inputs.
    pub fn preloaded(&self) -> Result<Vec<Input>, InputError> {
        let samples = self.streams.iter().flat_map(|it| &it.patterns).filter_map(|it| it.timestamp);
        let timestamp = Some((samples.fold(self.first_time, i64::min) - 1).max(0));
        let mut records = Vec::new();
        for stream in self.preloads.iter() {
            for index in 0..stream.patterns.len() {
                let values = Values { index, ..Values::default() };
                records
                    .push(Input { timestamp, ..self.render(stream, &values, &Captures::new())? });
            }
        }
        for topic in &self.fixtures.topics {
            records.extend(topic.records.iter().cloned().map(|record| Input {
                number: None,
                kind: RecordKind::Regular,
                partition: Partition { topic: topic.name.clone(), index: record.partition },
                key: record.key,
                value: record.value,
                headers: record.headers,
                timestamp,
                format: BatchFormat::default(),
            }));
        }
        Ok(records)
    }

    /// Returns the framing of the first written topic for which the user has not chosen it.
    pub fn guessed_framing(&self) -> Option<Framing> {
        let written = self.streams.iter().chain(self.preloads.iter());
        let codecs = written.map(|stream| self.codecs(&stream.topic.name));
        let mut codecs = codecs.flat_map(|it| it.value.iter().chain(&it.key));
        codecs.find(|codec| codec.is_guessed).map(|codec| codec.framing)
    }

    /// Returns these inputs with a framing, except where the user has chosen one.
    pub fn with_framing(&self, framing: Framing) -> Inputs {
        let mut inputs = self.clone();
        let codecs =
            inputs.codecs.values_mut().flat_map(|it| it.value.iter_mut().chain(&mut it.key));
        codecs.filter(|codec| codec.is_guessed).for_each(|codec| codec.framing = framing);
        inputs
    }

    pub fn fixed(&self) -> Inputs {
        Inputs { is_fixed: true, ..self.clone() }
    }
}
