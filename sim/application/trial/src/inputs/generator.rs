//! Gets records from the command of a step, which runs for the whole test.
//!
//! The command reads one line of JSON for each record, and responds with one line.

use std::collections::BTreeMap;
use std::fmt::{self, Debug, Formatter};
use std::sync::{Arc, Mutex, Weak};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use seedlog_schemas::Registry;
use seedlog_serve::server::RegistryServer;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::Header;
use super::error::InputError;
use super::pattern::Pattern;
use super::template::Template;
use crate::process::parent::{self, Query};
use crate::process::{Dialog, DialogError, SocketThread, Workspace, lock};
use crate::spec::Test;

#[derive(Debug, thiserror::Error)]
pub enum GeneratorError {
    #[error(transparent)]
    Dialog(#[from] DialogError),
    #[error(
        "its response is invalid: {0}; print one line such as {{\"value\":\"text\"}} for each line \
         of input, and everything else to stderr"
    )]
    Json(#[from] serde_json::Error),
    #[error("its response has invalid Base64: {0}")]
    Base64(#[from] base64::DecodeError),
    #[error("its response needs value or value-base64")]
    NoValue,
    #[error("cannot start its schema registry: {0}")]
    Registry(String),
    /// Another of these errors, from the process of the test.
    #[error("{0}")]
    Forwarded(String),
}

/// A key, a value or a header is text, or any other JSON as it is.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Response {
    key: Option<Value>,
    key_base64: Option<String>,
    value: Option<Value>,
    value_base64: Option<String>,
    #[serde(default)]
    headers: Map<String, Value>,
}

fn literal(value: Value) -> Template {
    Template::literal(if let Value::String(text) = value { text } else { value.to_string() })
}

fn either(json: Option<Value>, base64: Option<String>) -> Result<Option<Template>, GeneratorError> {
    let bytes = base64.map(|text| BASE64_STANDARD.decode(text)).transpose()?;
    Ok(bytes.map(Template::literal).or(json.map(literal)))
}

fn parse(line: &str) -> Result<Pattern, GeneratorError> {
    let Response { key, key_base64, value, value_base64, headers } = serde_json::from_str(line)?;
    let headers =
        headers.into_iter().map(|(name, value)| Header { name, value: Some(literal(value)) });
    Ok(Pattern {
        key: either(key, key_base64)?,
        value: Some(either(value, value_base64)?.ok_or(GeneratorError::NoValue)?),
        headers: headers.collect(),
        ..Pattern::default()
    })
}

/// The schema registry of the commands. Each trial starts with a copy of its schemas.
struct SharedRegistry {
    server: RegistryServer,
    _sockets: SocketThread,
}

impl SharedRegistry {
    fn start(schemas: &Registry) -> Result<SharedRegistry, String> {
        let sockets = SocketThread::start().map_err(|error| error.to_string())?;
        let server = {
            let _runtime = sockets.enter();
            RegistryServer::start(schemas.clone(), 0)?
        };
        Ok(SharedRegistry { server, _sockets: sockets })
    }
}

/// All generators by their numbers, for the trials that run in other processes.
static GENERATORS: Mutex<Vec<Weak<Generator>>> = Mutex::new(Vec::new());

/// Responds to [`Query::Generator`].
pub fn generate(number: usize, request: String) -> Result<String, GeneratorError> {
    let generator = lock(&GENERATORS)[number].upgrade();
    generator.expect("the inputs outlive their trials").respond(request)
}

pub struct Generator {
    number: usize,
    dialog: Mutex<Dialog>,
    /// The response to each request. All trials get the same one, even if it has random values.
    responses: Mutex<BTreeMap<String, String>>,
    _registry: Arc<SharedRegistry>,
}

impl Debug for Generator {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("Generator").finish_non_exhaustive()
    }
}

impl Generator {
    pub fn record(&self, request: Map<String, Value>) -> Result<Pattern, GeneratorError> {
        parse(&self.respond(Value::Object(request).to_string())?)
    }

    fn respond(&self, request: String) -> Result<String, GeneratorError> {
        let mut responses = lock(&self.responses);
        if let Some(response) = responses.get(&request) {
            return Ok(response.clone());
        }
        let query = Query::Generator { number: self.number, request: request.clone() };
        let response = match parent::ask::<Result<String, String>>(&query) {
            Some(forwarded) => forwarded.map_err(GeneratorError::Forwarded)?,
            None => lock(&self.dialog).ask(&request)?,
        };
        responses.insert(request, response.clone());
        Ok(response)
    }
}

/// Starts one process for each distinct command.
pub struct Generators<'a> {
    test: &'a Test,
    workspace: &'a Workspace,
    registry: Option<Arc<SharedRegistry>>,
    by_command: BTreeMap<String, Arc<Generator>>,
}

impl<'a> Generators<'a> {
    pub const fn new(test: &'a Test, workspace: &'a Workspace) -> Generators<'a> {
        Generators { test, workspace, registry: None, by_command: BTreeMap::new() }
    }

    /// The first command gets a registry with some schemas, which the others share.
    pub fn start(
        &mut self,
        command: &str,
        schemas: &Registry,
    ) -> Result<Arc<Generator>, InputError> {
        if let Some(generator) = self.by_command.get(command) {
            return Ok(generator.clone());
        }
        let registry = match &self.registry {
            Some(registry) => registry.clone(),
            None => Arc::new(SharedRegistry::start(schemas).map_err(GeneratorError::Registry)?),
        };
        self.registry = Some(registry.clone());
        let dialog = self.workspace.start_dialog(command, self.test, &registry.server)?;
        let mut all = lock(&GENERATORS);
        let generator = Arc::new(Generator {
            number: all.len(),
            dialog: dialog.into(),
            responses: Mutex::default(),
            _registry: registry,
        });
        all.push(Arc::downgrade(&generator));
        Ok(self.by_command.entry(command.into()).or_insert(generator).clone())
    }

    pub fn registry(&self) -> Option<Registry> {
        Some(self.registry.as_ref()?.server.contents())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inputs::template::Values;

    #[test]
    fn a_response_has_text_json_or_bytes() {
        let bytes = |template: Option<Template>| template.unwrap().render(&Values::default());
        let record = parse(r#"{"key":"{token}","value-base64":"gA=="}"#).unwrap();
        assert_eq!(bytes(record.key), b"{token}");
        assert_eq!(bytes(record.value), [0x80]);
        assert_eq!(bytes(parse(r#"{"value":{"a":1}}"#).unwrap().value), br#"{"a":1}"#);
        assert!(matches!(parse(r#"{"key":"a"}"#), Err(GeneratorError::NoValue)));
        assert!(matches!(parse(r#"{"level":"info"}"#), Err(GeneratorError::Json(_))));
    }
}
