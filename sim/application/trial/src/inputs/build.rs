//! Builds the inputs of a test, and finds their mistakes before the first trial.

use std::collections::BTreeMap;
use std::time::Duration;

use seedlog::config::{TopicConfig, topic_setting};
use seedlog::ids::TopicName;
use seedlog::time::millis;
use seedlog_schemas::{IdKind, Registry};
use seedlog_serve::server::wall_clock;
use seedlog_world::value::parse_duration;

use super::codec::Codecs;
use super::error::InputError;
use super::generator::Generators;
use super::pattern::{Builder, Pattern};
use super::steps::StepLoader;
use super::template::{KEYS, Template, Values, unknown_placeholder};
use super::tokens::{Finder, MAX_TOKENS};
use super::{
    DAY, Input, Inputs, JUMP, MAX_COUNT, MAX_SIZE, Stream, TopicLimits, Variant, source, to_i64,
};
use crate::claim::Kind;
use crate::process::Workspace;
use crate::spec::{Preload, Test, Topic, Transport};

const DEFAULT_COUNT: usize = 200;
const DEFAULT_ENTITIES: usize = 24;
/// The most lines of a file that `--try` sends.
const MAX_KINDS: usize = 10;
/// The bytes that one trial may write, unless two passes need more.
const TRIAL_SIZE: usize = 64_000_000;
const DEFAULT_TIME_STEP: i64 = 100;
/// Event times are this far from round ones, which tells them from the bounds of windows.
const TIME_OFFSET: i64 = 7;
/// The number of HTTP requests at a time. Each has a partition of the keys.
const CONNECTIONS: u32 = 4;

fn time_step(test: &Test) -> Result<i64, InputError> {
    let Some(text) = &test.spec.time_step else { return Ok(DEFAULT_TIME_STEP) };
    let allowed = Duration::from_millis(1)..=Duration::from_secs(3_600);
    let step = parse_duration(text).filter(|step| allowed.contains(step)).map(millis);
    step.ok_or_else(|| InputError::TimeStep { text: text.into() })
}

/// Loads all schemas. Those of the inputs get the first IDs.
fn codecs(test: &Test, registry: &mut Registry) -> Result<BTreeMap<TopicName, Codecs>, InputError> {
    let mut all = BTreeMap::new();
    for topic in test.origins().into_iter().filter(|_| !test.has_steps()) {
        let subject = if test.transport == Transport::Kafka { &topic } else { "input" };
        let codecs = Codecs::load(test, subject, &test.spec.format_of_input(&topic), registry)?;
        all.insert(topic, codecs);
    }
    for topic in test.spec.formatted_topics() {
        if !all.contains_key(topic) {
            let codecs = Codecs::load(test, topic, &test.spec.format_of(topic), registry)?;
            all.insert(topic.into(), codecs);
        }
    }
    Ok(all)
}

fn preload(test: &Test, preload: &Preload, codecs: &Codecs) -> Result<Stream, InputError> {
    let source = source::read_preload(test, &preload.file)?;
    let mut patterns = Vec::new();
    for line in &source.lines {
        let location = format!("{}:{}", source.name, line.number);
        let pattern = Pattern::of_sample(&line.bytes, codecs);
        let pattern = pattern.map_err(|error| error.at(&location))?;
        patterns.push(Pattern { location, ..pattern });
    }
    Ok(Stream {
        topic: preload.topic.clone(),
        patterns,
        variants: Vec::new(),
        key_positions: Vec::new(),
        span: 0,
        step: None,
    })
}

/// Numbers the keys of a topic, so that few keys can fill all partitions.
pub(super) fn key_positions(stream: &Stream, count: usize) -> Vec<i32> {
    let mut of_key = BTreeMap::new();
    let position = |index| {
        let values = Values { number: index, index, ..Values::default() };
        let next = of_key.len();
        let turn = match &stream.pattern(&values).key {
            // As with a hash, the records with the same `{key}` then go to several partitions.
            Some(key) if key.has_token() => index + index / KEYS,
            Some(key) => *of_key.entry(key.render(&values)).or_insert(next),
            None => index,
        };
        i32::try_from(turn).unwrap_or(0)
    };
    (0..count).map(position).collect()
}

fn http_path(test: &Test, topics: &[TopicName]) -> Result<Template, InputError> {
    let Transport::Http { path, .. } = &test.transport else { return Ok(Template::default()) };
    Template::parse(path, topics).map_err(|error| error.at("input-http"))
}

/// Builds the inputs of a test. Inputs with the same key share a partition.
pub fn build(test: &Test, workspace: &Workspace) -> Result<Inputs, InputError> {
    let spec = &test.spec;
    let topics = if test.has_steps() { Vec::new() } else { test.origins() };
    let cycle = test.sequences.last().map_or(topics.len(), |last| last.slots.end);
    let mut registry = test.fixtures.registry.clone();
    let max_count = MAX_COUNT / cycle;
    let check_count = |count: usize| match (1..=max_count).contains(&count) {
        true => Ok(count),
        false => Err(InputError::Count { max_count, count }),
    };
    spec.count.map(check_count).transpose()?;
    let mut codecs = codecs(test, &mut registry)?;
    let allows_unique_keys =
        test.transport == Transport::Kafka && Kind::Reordered.bound(&test.claims).is_none();
    let path = if test.has_steps() { Template::default() } else { http_path(test, &topics)? };
    let mut streams = Vec::new();
    let mut warnings = Vec::new();
    let mut generators = Generators::new(test, workspace);
    let loader = StepLoader {
        test,
        codecs: &mut codecs,
        registry: &mut registry,
        streams: &mut streams,
        generators: &mut generators,
    };
    let steps = loader.load()?;
    let mut count = if test.has_steps() { DEFAULT_ENTITIES.min(max_count) } else { 0 };
    for name in &topics {
        let format = &spec.format_of_input(name);
        let source = source::read(test, format, workspace)?;
        let codecs = &codecs[name];
        let has_token_in_path = path.has_token();
        let builder =
            Builder { format, codecs, topics: &topics, has_token_in_path, allows_unique_keys };
        let in_topic = |error: InputError| {
            if topics.len() > 1 { error.at(format!("topic {name}")) } else { error }
        };
        let patterns = builder.build(source.as_ref()).map_err(in_topic)?;
        let texts = format.value.iter().chain(&format.key).chain(&format.header);
        warnings
            .extend(texts.chain(&spec.input_http).find_map(|it| unknown_placeholder(it, &topics)));
        warnings.extend(source.as_ref().and_then(|source| builder.warning(source)));
        count = count.max(match source.is_some() && format.input_records.is_none() {
            true => patterns.len(),
            false => DEFAULT_COUNT.next_multiple_of(patterns.len()),
        });
        let times = || patterns.iter().filter_map(|pattern| pattern.timestamp);
        let span = (times().max().unwrap_or(0) - times().min().unwrap_or(0)).saturating_add(1);
        let topic = test.inputs.iter().find(|topic| topic.name == *name).cloned();
        let topic = topic.unwrap_or(Topic { name: name.clone(), partitions: CONNECTIONS });
        let (variants, key_positions) = Default::default();
        streams.push(Stream { topic, patterns, variants, key_positions, span, step: None });
    }
    let kinds = streams.iter().map(|stream| stream.patterns.len()).fold(1, usize::max);
    let given = if test.sends_one_of_each { Some(kinds.min(MAX_KINDS)) } else { spec.count };
    let count = check_count(given.unwrap_or(count))?;
    // The topics of a join need the partitioner that the application expects.
    if let [only] = &mut streams[..]
        && test.filled_topics().next().is_none()
        && !test.has_steps()
    {
        only.key_positions = key_positions(only, count);
    }
    let none = Codecs::default();
    let preloads = test.preloads.iter();
    let preloads =
        preloads.map(|it| preload(test, it, codecs.get(&it.topic.name).unwrap_or(&none)));
    let time_step = time_step(test)?;
    // Brokers reject timestamps in the future, and outputs must show which times are from a clock.
    let today = millis(test.start_time()).min(wall_clock().0 + DAY) - DAY;
    let first_day = (today - to_i64(MAX_TOKENS) * time_step - JUMP - DAY) / DAY;
    let mut patterns = streams.iter().flat_map(|stream| &stream.patterns);
    let mut inputs = Inputs {
        has_times: patterns
            .any(|it| it.timestamp.is_some() || it.templates().any(Template::has_event_time)),
        preloads: preloads.collect::<Result<_, InputError>>()?,
        fixtures: test.fixtures.clone(),
        streams: streams.into(),
        path,
        steps,
        codecs,
        registry,
        finder: Finder::default(),
        count: count * cycle,
        capacity: 0,
        first_time: first_day * DAY + TIME_OFFSET,
        time_step,
        is_fixed: spec.time_step.is_some() || test.compares_content(),
        keeps_ids_short: false,
        control: None,
        can_add_partitions: can_add_partitions(test),
        settings: Vec::new(),
        limits: topic_limits(test)?,
        variants: Vec::new(),
        warnings,
    };
    inputs.check(test)?;
    if !spec.event_type.is_empty() {
        inputs = inputs.with_variants(&given_variants(test, &topics)?, inputs.count, test)?;
    }
    // The commands have registered the schemas of their first records.
    inputs.registry = generators.registry().unwrap_or(inputs.registry);
    Ok(inputs)
}

fn given_variants(test: &Test, topics: &[TopicName]) -> Result<Vec<Variant>, InputError> {
    let parse = |text: &String| match text.parse()? {
        _ if test.has_steps() => Err(InputError::EventTypeWithSteps),
        // The discovery of topics starts without any.
        Variant { topic: Some(topic), .. }
            if !topics.is_empty() && !topics.contains(&topic) && !test.spec.lacks_inputs() =>
        {
            Err(InputError::EventTypeTopic { topic: topic.to_string() })
        }
        variant => Ok(variant),
    };
    test.spec.event_type.iter().map(parse).collect()
}

/// The topics of a join must keep their numbers of partitions. For HTTP, they are connections.
fn can_add_partitions(test: &Test) -> bool {
    match test.transport {
        _ if test.has_steps() => false,
        Transport::Kafka => {
            test.inputs.len() == 1 && test.preloads.is_empty() && test.has_default_partitions()
        }
        Transport::Http { .. } => true,
        Transport::Command(_) => false,
    }
}

fn topic_limits(test: &Test) -> Result<TopicLimits, InputError> {
    let scenario = test.setup.scenario().map_err(InputError::Cluster)?;
    let mut settings: Vec<(&str, &str)> = Vec::new();
    for (name, value) in &scenario.broker.others {
        settings.extend(topic_setting(name).map(|name| (name, &**value)));
    }
    for topic in scenario.topics.iter().filter(|topic| test.is_input(&topic.name)) {
        settings.extend(topic.config.iter().map(|(name, value)| (&**name, &**value)));
    }
    let mut max_bytes = TopicConfig::default().max_message_bytes;
    let mut needs_keys = false;
    for (name, value) in settings {
        needs_keys |= name == "cleanup.policy" && value.contains("compact");
        if name == "max.message.bytes" {
            max_bytes = max_bytes.min(value.parse().unwrap_or(max_bytes));
        }
    }
    Ok(TopicLimits { max_batch_bytes: max_bytes.try_into().unwrap_or(usize::MAX), needs_keys })
}

/// Returns the size of a record, or why it cannot be sent.
fn check_record(input: &Input, transport: &Transport) -> Result<usize, InputError> {
    let values = input.headers.iter().flat_map(|header| &header.value);
    let size = input.key.iter().chain(&input.value).chain(values).map(Vec::len).sum::<usize>()
        + input.headers.iter().map(|header| header.name.len()).sum::<usize>();
    let unprintable = input.headers.iter().find(|header| {
        header.value.iter().flatten().any(u8::is_ascii_control)
            || header.name.contains(|it: char| !it.is_ascii_graphic() || it == ':')
    });
    match (transport, unprintable) {
        _ if size > MAX_SIZE => Err(InputError::TooLarge),
        (Transport::Http { .. }, Some(header)) => {
            Err(InputError::HttpHeader { name: header.name.clone() })
        }
        _ => Ok(size),
    }
}

impl Inputs {
    /// Returns these inputs with the token in more ID fields of generated values, if they have any.
    pub fn with_unique_ids(&self, test: &Test) -> Option<Inputs> {
        let mut streams = self.streams.to_vec();
        let mut is_changed = false;
        for Stream { topic, patterns, .. } in &mut streams {
            let format = test.spec.format_of_input(&topic.name);
            if format.value_options() == 0
                && !test.has_steps()
                && let Some(codec) = &self.codecs(&topic.name).value
            {
                let kinds = [IdKind::Record, IdKind::Unknown];
                let text = codec.schema.template_with_ids(format.token_field.as_deref(), &kinds);
                let value = Template::parse(&text.ok()?, &[]).ok().filter(Template::has_token)?;
                is_changed |= patterns[0].value.as_ref() != Some(&value);
                patterns[0].value = Some(value);
            }
        }
        streams.iter_mut().try_for_each(|stream| stream.set_variants(&self.variants)).ok()?;
        is_changed.then(|| Inputs { streams: streams.into(), ..self.clone() })
    }

    /// Encodes each of the user's records once, and sets the capacity and the finder.
    pub(super) fn check(&mut self, test: &Test) -> Result<(), InputError> {
        let mut size = 1;
        for number in 0..self.count {
            let location = &self.stream(number).pattern(&self.values(number)).location;
            let is_record = test.has_steps() && test.is_input(&self.stream(number).topic.name);
            size += check_record(
                &self.get(number)?,
                if is_record { &Transport::Kafka } else { &test.transport },
            )
            .map_err(|error| error.at(location))?;
        }
        let capacity = (TRIAL_SIZE / size.div_ceil(self.count)).clamp(2 * self.count, MAX_TOKENS);
        let mut finder = Finder::new(capacity);
        finder.has_entities = test.has_steps();
        let mut scan = |pattern: &Pattern, values: &Values| {
            let mut templates = pattern.templates().chain([&self.path]);
            let scanned = templates.try_for_each(|it| finder.scan(&it.around_tokens(values)));
            scanned.map_err(|error| InputError::from(error).at(&pattern.location))
        };
        for values in (0..self.count).map(|number| self.values(number)) {
            scan(self.stream(values.number).pattern(&values), &values)?;
        }
        let patterns = self.preloads.iter().flat_map(|stream| &stream.patterns);
        for (pattern, record) in patterns.zip(self.preloaded()?) {
            check_record(&record, &Transport::Kafka)
                .map_err(|error| error.at(&pattern.location))?;
            scan(pattern, &Values::default())?;
        }
        self.capacity = finder.capacity - finder.capacity % self.topics();
        self.finder = finder;
        Ok(())
    }
}
