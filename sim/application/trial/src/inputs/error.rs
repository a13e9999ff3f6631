//! Why the inputs of a test cannot be built.

use std::io;
use std::path::PathBuf;

use super::generator::GeneratorError;
use super::tokens::TokenCollision;
use super::{MAX_COUNT, MAX_SIZE};
use crate::process::ProcessError;

const FORM: &str = r#"write a line of kcat -C -J, such as {"key":"a","payload":"b"}"#;

#[derive(Debug, thiserror::Error)]
pub enum InputError {
    #[error("{place}: {source}")]
    At { place: String, source: Box<InputError> },
    #[error("key {0}")]
    Key(#[source] Box<InputError>),
    #[error(
        "a captured value must stand alone or inside '...', and must not follow a backslash, $, #, \
         /* or E'...'"
    )]
    CaptureInSql,
    #[error("{{{name}}} is not a placeholder, and no earlier step captures it; {hint}")]
    NotCaptured { name: String, hint: String },
    /// The cluster rejects its scenario, with this message.
    #[error("{0}")]
    Cluster(String),
    /// A schema cannot be loaded or has no place for a token, for this reason.
    #[error("{0}")]
    Schema(String),
    #[error(transparent)]
    Command(#[from] ProcessError),
    #[error("command: {0}")]
    Generator(#[from] GeneratorError),
    #[error(transparent)]
    Placeholder(#[from] PlaceholderError),
    #[error(transparent)]
    Sample(#[from] SampleError),
    #[error(transparent)]
    Token(#[from] TokenCollision),
    #[error("the record has more than {MAX_SIZE} bytes; shorten it")]
    TooLarge,
    #[error("time-step: expected a duration from 1ms to 1h, found {text:?}")]
    TimeStep { text: String },
    #[error("expected 1 to {max_count} inputs, found {count}; set --count")]
    Count { max_count: usize, count: usize },
    #[error("the header {name:?} has a character that HTTP does not allow; remove it")]
    HttpHeader { name: String },
    #[error("event-type: expected [TOPIC:]FIELD=VALUE, such as type=refund")]
    EventTypeSyntax,
    #[error("event-type: {topic} is not an input topic")]
    EventTypeTopic { topic: String },
    #[error("that field has the token; name the one with the type of the event")]
    EventTypeHasToken,
    #[error("event-type does not apply to steps; add a step for each type")]
    EventTypeWithSteps,
    #[error("a schema needs valid JSON: {source}")]
    NotJson { source: serde_json::Error },
    #[error("does not match the schema: {reason}")]
    SchemaMismatch { reason: String },
    #[error("cannot be decoded with {schema}; name the schema that wrote it")]
    Undecodable { schema: String },
    #[error("expected a JSON object, or a value that contains {{token}}")]
    NotAnObject,
    #[error("{first:?} is not an object; change --token-field {field}")]
    TokenField { first: String, field: String },
    #[error(
        "is not valid UTF-8; write it as UTF-8, or for binary values, use --schema or \
         --input-records"
    )]
    NotUtf8,
    #[error("header: write it like type=OrderCreated or id={{uuid}}")]
    HeaderSyntax,
    #[error(
        "the value is not a JSON object, so it has no place for a token; name its schema with \
         --schema, or put {{token}} in the value, --key or a --header"
    )]
    NoPlaceForToken,
    #[error("{name}: there are no values; write one per line")]
    NoValues { name: String },
    #[error("give only one of value, input-file, input-records and input-command")]
    SeveralSources,
    #[error("{name}: at most {MAX_COUNT} records and 16 MiB can be preloaded; shorten it")]
    LargePreload { name: String },
    #[error("{}: cannot be read: {source}; name a JSON Lines file", path.display())]
    UnreadableFile { path: PathBuf, source: io::Error },
    #[error("{name}: the UTF-16 text is invalid or too long; save it as UTF-8")]
    Utf16 { name: String },
    #[error("{name}: cannot be read: {source}")]
    Read { name: String, source: io::Error },
    #[error("{name}:{number}: there are too many empty lines; remove them")]
    EmptyLines { name: String, number: usize },
    #[error("{name}: expected 1 to {MAX_COUNT} inputs, found more; set --count")]
    TooManyLines { name: String },
}

impl InputError {
    /// Adds the option or the line that has the mistake.
    pub(super) fn at(self, place: impl Into<String>) -> InputError {
        InputError::At { place: place.into(), source: Box::new(self) }
    }
}

/// What is wrong with a placeholder of a template.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlaceholderError {
    #[error("write it like {{hex:00ff}}")]
    Hex,
    #[error("set that variable")]
    UnsetVariable,
    #[error("{topic} is not an input; {hint}")]
    UnknownTopic { topic: String, hint: String },
    #[error("the formats of {name} are {known}")]
    Notation { name: String, known: String },
}

/// What is wrong with a line of `kcat -C -J`.
#[derive(Debug, thiserror::Error)]
pub enum SampleError {
    #[error("invalid JSON at column {}; {FORM}", source.column())]
    Json { source: serde_json::Error },
    #[error("\"payload\" is missing; {FORM}")]
    NoPayload,
    #[error("kcat could not decode this record ({reason}); remove the line")]
    Undecoded { reason: String },
    #[error("the JSON in \"payload\" is not valid UTF-8; save the file as UTF-8")]
    NotUtf8,
    #[error("\"headers\" is invalid; write it like [\"name\",\"value\"]")]
    Headers,
}
