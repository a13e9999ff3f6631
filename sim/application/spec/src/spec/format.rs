//! The options that say what the records of a topic look like, and how inputs are sent.

use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::environment::TemplateArgument;
use super::error::SpecError;
use super::{Spec, one_or_many};

/// Whether an encoded value starts with the ID of its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Framing {
    Registry,
    Plain,
}

/// The format of the inputs of one topic, in place of that in `[test]`.
#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
#[schemars(rename = "test.topic")]
pub struct Format {
    pub value: Option<String>,
    pub key: Option<String>,
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub header: Vec<String>,
    pub input_file: Option<PathBuf>,
    pub input_command: Option<String>,
    pub input_records: Option<PathBuf>,
    pub token_field: Option<String>,
    /// The file with the schema of its values.
    pub schema: Option<String>,
    /// The file with the schema of its keys.
    pub key_schema: Option<String>,
    #[schemars(skip)]
    pub framing: Option<Framing>,
}

impl Format {
    /// Returns the number of options that give the values.
    pub fn value_options(&self) -> usize {
        let Format { value, input_file, input_command, input_records, .. } = self;
        value.iter().chain(input_command).count() + input_file.iter().chain(input_records).count()
    }
}

/// An argument of the form `[TOPIC=]FILE`.
pub struct TopicFile<'a> {
    pub topic: Option<&'a str>,
    pub file: &'a str,
}

impl TopicFile<'_> {
    pub fn parse(text: &str) -> TopicFile<'_> {
        match text.split_once('=') {
            Some((topic, file)) if !topic.contains('/') => TopicFile { topic: Some(topic), file },
            Some(_) | None => TopicFile { topic: None, file: text },
        }
    }
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.into())
}

pub(super) fn make_absolute(path: &mut String) {
    *path = absolute(Path::new(path)).display().to_string();
}

/// Makes the file at the end of an argument absolute.
fn with_absolute_file(argument: &str, file: &str) -> String {
    let prefix = &argument[..argument.len() - file.len()];
    format!("{prefix}{}", absolute(Path::new(file)).display())
}

impl Spec {
    /// Returns the options for all inputs.
    pub fn common_format(&self) -> Format {
        Format {
            value: self.value.clone(),
            key: self.key.clone(),
            header: self.header.clone(),
            input_file: self.input_file.clone(),
            input_command: self.input_command.clone(),
            input_records: self.input_records.clone(),
            token_field: self.token_field.clone(),
            schema: file_for(&self.schema, None),
            key_schema: file_for(&self.key_schema, None),
            framing: self.framing,
        }
    }

    /// Returns the options that name a topic.
    pub fn format_of(&self, topic: &str) -> Format {
        let table = self.topic.get(topic).cloned().unwrap_or_default();
        Format {
            schema: file_for(&self.schema, Some(topic)).or(table.schema),
            key_schema: file_for(&self.key_schema, Some(topic)).or(table.key_schema),
            framing: table.framing.or(self.framing),
            ..table
        }
    }

    /// Returns the options for an input topic.
    pub fn format_of_input(&self, topic: &str) -> Format {
        let specific = self.format_of(topic);
        let common = self.common_format();
        let values = if specific.value_options() > 0 { specific.clone() } else { common.clone() };
        Format {
            key: specific.key.or(common.key),
            header: [common.header, specific.header].concat(),
            token_field: specific.token_field.or(common.token_field),
            schema: specific.schema.or(common.schema),
            key_schema: specific.key_schema.or(common.key_schema),
            framing: specific.framing,
            ..values
        }
    }

    pub fn has_schema(&self) -> bool {
        let mut tables = self.topic.values();
        !(self.schema.is_empty() && self.key_schema.is_empty())
            || tables.any(|it| it.schema.is_some() || it.key_schema.is_some())
    }

    /// Returns the topics that have options.
    pub fn formatted_topics(&self) -> impl Iterator<Item = &str> {
        let schemas = self.schema.iter().chain(&self.key_schema);
        let named = schemas.filter_map(|text| TopicFile::parse(text).topic);
        named.chain(self.topic.keys().map(String::as_str))
    }

    /// Makes the paths of the command line independent of a scenario's directory.
    pub(super) fn make_paths_absolute(&mut self) {
        for path in self.input_file.iter_mut().chain(&mut self.input_records) {
            *path = absolute(path);
        }
        let sql = self
            .postgres
            .iter_mut()
            .filter(|given| !given.is_empty() && !super::is_url(given) && !given.starts_with('{'));
        for text in &mut self.template {
            let file = TemplateArgument::parse(text, Path::new(".")).file;
            *text = with_absolute_file(text, file);
        }
        let lists = [&mut self.password_file, &mut self.env_file, &mut self.writable];
        lists.into_iter().flatten().chain(sql).for_each(make_absolute);
        for store in [&mut self.mysql, &mut self.mongodb, &mut self.redis].into_iter().flatten() {
            store.make_path_absolute();
        }
        self.container.make_paths_absolute();
        for text in self.schema.iter_mut().chain(&mut self.key_schema).chain(&mut self.preload) {
            *text = with_absolute_file(text, TopicFile::parse(text).file);
        }
    }
}

fn file_for(arguments: &[String], topic: Option<&str>) -> Option<String> {
    let mut all = arguments.iter().map(|text| TopicFile::parse(text));
    all.rfind(|it| it.topic == topic).map(|it| it.file.into())
}

/// How inputs reach the application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Transport {
    Kafka,
    Http { method: String, path: String },
    Command(String),
}

impl Transport {
    /// Returns whether inputs go to the port of an instance.
    pub fn needs_server(&self) -> bool {
        match self {
            Transport::Kafka => false,
            Transport::Http { .. } => true,
            Transport::Command(command) => {
                ["{http-port}", "$PORT", "${PORT}"].iter().any(|it| command.contains(it))
            }
        }
    }

    pub(super) fn of(spec: &Spec) -> Result<Transport, SpecError> {
        match (&spec.input_http, &spec.send_command) {
            (None, None) => Ok(Transport::Kafka),
            (None, Some(command)) => Ok(Transport::Command(command.clone())),
            (Some(route), None) if spec.input.is_empty() => Transport::http(route),
            (Some(_), _) => Err(SpecError::SeveralTransports),
        }
    }

    pub(super) fn http(route: &str) -> Result<Transport, SpecError> {
        let (method, path) = match route.split_whitespace().collect::<Vec<&str>>()[..] {
            [path] => ("POST", path),
            [method, path] => (method, path),
            _ => ("", ""),
        };
        if !path.starts_with('/') || !method.chars().all(|it| it.is_ascii_alphabetic()) {
            // A query may have a secret.
            let route = route.split('?').next().unwrap_or(route);
            return Err(SpecError::InputRoute { route: route.into() });
        }
        Ok(Transport::Http { method: method.to_ascii_uppercase(), path: path.into() })
    }
}
