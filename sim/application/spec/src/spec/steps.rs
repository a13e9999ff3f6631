//! Checks the `[[test.step]]` tables, and gives each input of a step its position in a cycle.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use schemars::JsonSchema;
use seedlog::ids::TopicName;
use serde::{Deserialize, Serialize};

use super::invariants::mentions;
use super::{
    DEFAULT_PARTITIONS, Format, Framing, Spec, SpecError, Test, Transport, duration, is_name,
    one_or_many,
};
use crate::history::{Slot, Steps};
use crate::shell::PLACEHOLDERS;

const MAX_COPIES: usize = 16;
const MAX_STEPS: usize = 100;
/// The placeholders of all steps.
const VARIABLES: [&str; 8] = ["entity", "copy", "token", "uuid", "index", "key", "time", "now"];

/// One step in the life of an entity, such as an order. It has one of `topic`, `request`, `sql`,
/// `command` and `wait`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
#[schemars(rename = "test.step")]
pub struct StepTable {
    /// A name. Steps with the same name form a sequence, and each sequence has its own entities.
    sequence: Option<String>,
    /// The topic to which it writes a record, such as `orders`, or `orders:6` for six partitions.
    topic: Option<String>,
    /// An HTTP request to the application, such as `POST /orders`.
    pub request: Option<String>,
    /// A statement that runs in the test's database.
    pub sql: Option<String>,
    /// A shell command. With `topic`, it builds the record.
    pub command: Option<String>,
    /// A time that passes on the trial's clock, such as `15m`.
    wait: Option<String>,
    /// The template of the record's key [default: {entity}].
    pub key: Option<String>,
    /// The template of the record's value, or of the request's body.
    pub value: Option<String>,
    /// The headers, as `NAME=TEMPLATE`.
    #[serde(alias = "headers", deserialize_with = "one_or_many")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub header: Vec<String>,
    /// The file with the schema of the value.
    schema: Option<String>,
    /// The file with the schema of the key.
    key_schema: Option<String>,
    #[schemars(skip)]
    framing: Option<Framing>,
    /// How many copies are sent at the same time, up to 16.
    copies: Option<usize>,
    /// Whether a failed request is repeated [default: if its method is idempotent, or it has an
    /// idempotency key].
    retry: Option<bool>,
    /// Whether the test can hold although the application always rejects this step.
    may_be_rejected: Option<bool>,
    /// The process that gets a request [default: one that accepts it].
    pub process: Option<String>,
    /// `postgres` or `mysql`, for `sql` in a test that has both.
    store: Option<String>,
    /// Names for parts of the response, which later steps can use as placeholders.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    capture: BTreeMap<String, String>,
    #[serde(skip)]
    pub place: String,
}

#[derive(Clone, Debug)]
pub enum StepAction {
    Record,
    Request { method: String, path: String },
    Sql { store: usize, text: String },
    Command(String),
    Wait(Duration),
}

/// A validated step.
#[derive(Clone, Debug)]
pub struct EntityStep {
    pub action: StepAction,
    /// Its name in a report, such as `step 2 of refund`.
    pub label: String,
    /// Its topic, its route, or else its label.
    pub origin: TopicName,
    pub format: Format,
    /// The command that builds its records.
    pub generator: Option<String>,
    pub copies: usize,
    pub retries: bool,
    may_be_rejected: bool,
    /// The process that gets its request, if the test does not choose it.
    pub process: Option<String>,
    pub capture: BTreeMap<String, String>,
    /// The positions of its inputs in a cycle. A step that only prepares data has none.
    pub slots: Range<usize>,
    pub place: String,
}

/// The steps of one entity.
#[derive(Clone, Debug)]
pub struct Sequence {
    name: Option<String>,
    pub steps: Vec<EntityStep>,
    pub slots: Range<usize>,
}

#[derive(Debug, thiserror::Error)]
pub enum StepError {
    #[error("a step needs exactly one of topic, request, sql, command and wait")]
    Action,
    #[error("{key} does not apply to a step with {action}; remove it")]
    Key { key: &'static str, action: &'static str },
    #[error("{0} cannot be combined with [[test.step]]; describe each input in a step")]
    OtherInputs(&'static str),
    #[error("request: expected a method and a path, such as \"POST /orders\"")]
    Request,
    #[error("copies: expected 1 to {MAX_COPIES}")]
    Copies,
    #[error("sql: the test needs a SQL database; with two, set store to \"postgres\" or \"mysql\"")]
    Store,
    #[error("capture: {0:?} is already a placeholder, or is not a name such as order-id")]
    CaptureName(String),
    #[error("sequence: expected a name of letters, digits, '-' and '_'")]
    SequenceName,
    #[error("process: no [[test.process]] has the name {0:?}")]
    Process(String),
    #[error("a sequence needs a step other than wait")]
    OnlyWaits,
    #[error("a test has at most {MAX_STEPS} steps")]
    TooMany,
}

impl StepTable {
    pub const fn has_schema(&self) -> bool {
        self.schema.is_some() || self.key_schema.is_some()
    }

    fn is_input(&self) -> bool {
        let mut texts = self.sql.iter().chain(&self.command);
        self.topic.is_some()
            || self.request.is_some()
            || texts.any(|text| text.contains("{token}") || text.contains("{uuid}"))
    }

    /// Returns its command, unless that only builds the records for a topic.
    pub fn script(&self) -> Option<&String> {
        self.command.as_ref().filter(|_| self.topic.is_none())
    }

    fn route(&self) -> Result<Option<Transport>, SpecError> {
        let route = self.request.as_deref().map(Transport::http).transpose();
        route.map_err(|_| SpecError::from(StepError::Request).at(&self.place))
    }

    fn check_keys(&self) -> Result<(), StepError> {
        let actions = [
            ("topic", self.topic.as_ref()),
            ("request", self.request.as_ref()),
            ("sql", self.sql.as_ref()),
            ("command", self.script()),
            ("wait", self.wait.as_ref()),
        ];
        let [(action, _)] =
            Vec::from_iter(actions.into_iter().filter(|(_, value)| value.is_some()))[..]
        else {
            return Err(StepError::Action);
        };
        let allow = |key, is_given: bool, actions: &[&str]| {
            if is_given && !actions.contains(&action) {
                Err(StepError::Key { key, action })
            } else {
                Ok(())
            }
        };
        allow("key", self.key.is_some(), &["topic"])?;
        allow("key-schema", self.key_schema.is_some(), &["topic"])?;
        allow("value", self.value.is_some(), &["topic", "request"])?;
        if self.value.is_some() && self.command.is_some() {
            return Err(StepError::Key { key: "value", action: "command" });
        }
        allow("header", !self.header.is_empty(), &["topic", "request"])?;
        allow("schema", self.schema.is_some(), &["topic", "request"])?;
        allow("framing", self.framing.is_some(), &["topic", "request"])?;
        allow("copies", self.copies.is_some(), &["topic", "request", "sql", "command"])?;
        allow("capture", !self.capture.is_empty(), &["request", "sql", "command"])?;
        allow("retry", self.retry.is_some(), &["request", "command"])?;
        allow("may-be-rejected", self.may_be_rejected.is_some(), &["topic", "request"])?;
        allow("process", self.process.is_some(), &["request"])?;
        allow("store", self.store.is_some(), &["sql"])?;
        if self.copies.is_some_and(|copies| !(1..=MAX_COPIES).contains(&copies)) {
            return Err(StepError::Copies);
        }
        if self.sequence.as_deref().is_none_or(is_name) {
            Ok(())
        } else {
            Err(StepError::SequenceName)
        }
    }
}

/// Checks what needs no topic and no store, and returns the transport that the start depends on.
pub fn transport(spec: &Spec) -> Result<Transport, SpecError> {
    let steps = &spec.step;
    if steps.is_empty() {
        return Transport::of(spec);
    }
    let others = [
        ("input-http", spec.input_http.is_some()),
        ("send-command", spec.send_command.is_some()),
        ("a value or a file of inputs", spec.common_format().value_options() > 0),
    ];
    if let Some((option, _)) = others.into_iter().find(|(_, is_given)| *is_given) {
        return Err(StepError::OtherInputs(option).into());
    } else if steps.len() > MAX_STEPS {
        return Err(StepError::TooMany.into());
    }
    let has_step = |input: &String| {
        steps
            .iter()
            .flat_map(|step| &step.topic)
            .any(|topic| topic.split(':').next() == input.split(':').next())
    };
    if !spec.input.iter().all(has_step) {
        return Err(StepError::OtherInputs("an input topic without a step").into());
    }
    let mut http = None;
    for step in steps {
        step.check_keys().map_err(|error| SpecError::from(error).at(&step.place))?;
        http = http.or(step.route()?);
    }
    let commands =
        Transport::Command(steps.iter().filter_map(StepTable::script).cloned().collect());
    let is_kafka = steps.iter().any(|step| step.topic.is_some()) && !commands.needs_server();
    Ok(http.unwrap_or(if is_kafka { Transport::Kafka } else { commands }))
}

/// Returns each input topic once, as `--input` takes it. By default, each copy has a partition.
pub fn input_topics(spec: &Spec) -> Vec<String> {
    let steps = &spec.step;
    if steps.is_empty() {
        return spec.input.clone();
    }
    let copies = steps
        .iter()
        .filter(|step| step.topic.is_some())
        .filter_map(|step| step.copies?.try_into().ok());
    let default = copies.fold(DEFAULT_PARTITIONS, u32::max).to_string();
    let mut all: BTreeMap<&str, &str> = BTreeMap::new();
    for given in steps.iter().flat_map(|step| &step.topic).chain(&spec.input) {
        match given.split_once(':') {
            Some((name, count)) => _ = all.insert(name, count),
            None => _ = all.entry(given).or_insert(&default),
        }
    }
    all.into_iter().map(|(name, count)| format!("{name}:{count}")).collect()
}

impl Test {
    fn step_action(&self, table: &StepTable) -> Result<StepAction, SpecError> {
        Ok(if let Some(Transport::Http { method, path }) = table.route()? {
            StepAction::Request { method, path }
        } else if let Some(text) = table.sql.clone() {
            StepAction::Sql {
                store: self.sql_store(table.store.as_deref()).ok_or(StepError::Store)?,
                text,
            }
        } else if let Some(command) = table.script().cloned() {
            StepAction::Command(command)
        } else if table.wait.is_some() {
            StepAction::Wait(duration("wait", table.wait.as_ref(), 0)?)
        } else {
            StepAction::Record
        })
    }

    fn parse_step(&self, table: &StepTable, label: String) -> Result<EntityStep, SpecError> {
        let action = self.step_action(table)?;
        let origin: TopicName = match (&action, &table.topic) {
            (StepAction::Request { method, path }, _) => {
                format!("{method} {}", path.split('?').next().unwrap_or(path)).into()
            }
            (_, Some(topic)) => topic.split(':').next().unwrap_or(topic).into(),
            (_, None) => label.as_str().into(),
        };
        let known = super::stores::placeholders(&self.spec);
        let is_taken = |name: &String| {
            VARIABLES.contains(&&**name) || PLACEHOLDERS.contains(&&**name) || known.contains(name)
        };
        if let Some(name) = table.capture.keys().find(|name| !is_name(name) || is_taken(name)) {
            return Err(StepError::CaptureName(name.clone()).into());
        }
        if let Some(name) = &table.process
            && self.processes.iter().all(|process| process.name != *name)
        {
            return Err(StepError::Process(name.clone()).into());
        }
        let mut common = self.spec.format_of_input(&origin);
        if table.topic.is_none() {
            common = Format { header: common.header, ..Format::default() };
        }
        let format = Format {
            key: table.key.clone().or(common.key),
            value: table.value.clone().or(common.value),
            header: [common.header, table.header.clone()].concat(),
            schema: table.schema.clone().or(common.schema),
            key_schema: table.key_schema.clone().or(common.key_schema),
            framing: table
                .framing
                .or(common.framing)
                .or(table.request.as_ref().map(|_| Framing::Plain)),
            ..common
        };
        let key = self.spec.idempotency_header.as_deref().unwrap_or("Idempotency-Key");
        let has_key = format
            .header
            .iter()
            .filter_map(|header| header.split_once('='))
            .any(|(name, _)| name.eq_ignore_ascii_case(key));
        let is_idempotent = if let StepAction::Request { method, .. } = &action {
            has_key || !["POST", "PATCH"].contains(&&**method)
        } else {
            false
        };
        Ok(EntityStep {
            action,
            label,
            origin,
            format,
            generator: table.command.clone().filter(|_| table.topic.is_some()),
            copies: table.copies.unwrap_or(1),
            retries: table.retry.unwrap_or(is_idempotent),
            may_be_rejected: table.may_be_rejected.unwrap_or(false),
            process: table.process.clone(),
            capture: table.capture.clone(),
            slots: 0..0,
            place: table.place.clone(),
        })
    }

    pub(super) fn add_sequences(&mut self) -> Result<(), SpecError> {
        let mut by_name: BTreeMap<Option<&String>, Vec<&StepTable>> = BTreeMap::new();
        for table in &self.spec.step {
            by_name.entry(table.sequence.as_ref()).or_default().push(table);
        }
        let mut end = 0;
        for (name, tables) in by_name {
            let start = end;
            let has_inputs = tables.iter().any(|table| table.is_input());
            let suffix = name.map(|name| format!(" of {name}")).unwrap_or_default();
            let mut steps = Vec::new();
            for (number, table) in (1..).zip(&tables) {
                let step = self
                    .parse_step(table, format!("step {number}{suffix}"))
                    .map_err(|error| error.at(&table.place))?;
                let is_input = if has_inputs { table.is_input() } else { table.wait.is_none() };
                let slots = end..end + if is_input { step.copies } else { 0 };
                end = slots.end;
                steps.push(EntityStep { slots, ..step });
            }
            if end == start {
                return Err(SpecError::from(StepError::OnlyWaits).at(&tables[0].place));
            }
            self.sequences.push(Sequence { name: name.cloned(), steps, slots: start..end });
        }
        Ok(())
    }

    /// Returns whether a step sends its request to a process by name.
    pub fn is_named_server(&self, process: &str) -> bool {
        self.spec.step.iter().any(|step| step.process.as_deref() == Some(process))
    }

    pub const fn has_steps(&self) -> bool {
        !self.spec.step.is_empty()
    }

    /// Returns what a history knows of the steps before any has run.
    pub fn step_layout(&self) -> Steps {
        let mut layout = Steps::default();
        for sequence in &self.sequences {
            let mut wait = Duration::ZERO;
            for step in &sequence.steps {
                layout.slots.extend(step.slots.clone().map(|_| Slot {
                    entity: sequence.slots.clone(),
                    copies: step.slots.clone(),
                    sequence: sequence.name.clone(),
                    label: Some(step.label.clone()),
                    may_be_rejected: step.may_be_rejected,
                }));
                if let StepAction::Wait(time) = step.action {
                    wait += time;
                } else if let StepAction::Sql { text, .. } = &step.action {
                    layout.prepared_tables.extend(mentions(text).tables);
                }
            }
            layout.wait = layout.wait.max(wait);
        }
        layout
    }
}
