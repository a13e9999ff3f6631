//! Reads the level, the error and the stack trace in a line of a JSON log.

use serde_json::{Map, Value};

use super::{Level, application_error};

pub type Object = Map<String, Value>;

/// Monolog has its own numbers in `level`, so its `level_name` comes first.
const LEVEL_KEYS: &str = "level_name level severity levelname log.level loglevel lvl @l \
                          severitytext severity_text record.level.name";
/// The keys with the text of a line or of an exception, in the order in which they are quoted.
const TEXT_KEYS: &str = "exceptiontype exc_type message msg event @m @mt renderedmessage \
    fields.message fields.error record.message record.exception.value exc_value error err \
    error.message exception exception.message context.exception exc_info @x thrown throwable \
    cause causedby innerexception previous stack_trace error.stack_trace short_message \
    full_message";
/// The same in a line of OpenTelemetry. In other lines, `body` is usually that of a request.
const OPENTELEMETRY_KEYS: &str = "body attributes";
/// Further keys with a stack trace, which may have no message.
const STACK_KEYS: &str = "stack stacktrace exception.stacktrace traceback";
const FILE_KEYS: &str = "pathname file filename file.path source";
const LINE_KEYS: &str = "line lineno linenumber line_number";

/// Parses a line, which may have been cut anywhere.
pub fn parse(line: &str) -> Option<Object> {
    line.strip_prefix('{')?.trim_start().strip_prefix('"')?;
    let value = match line.parse() {
        Ok(value) => value,
        Err(_) => parse_start(line.trim_end_matches(['.', '\\']))?,
    };
    if let Value::Object(object) = value { Some(object) } else { None }
}

/// Closes what is open at the end of a text, or else at its last comma.
fn parse_start(text: &str) -> Option<Value> {
    /// `serde_json` rejects more.
    const MAX_DEPTH: usize = 128;
    let mut closing = String::new();
    let mut last_comma = 0;
    let mut closing_at_comma = String::new();
    let mut is_in_string = false;
    let mut is_escaped = false;
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            _ if is_in_string => {}
            b'{' | b'[' if closing.len() == MAX_DEPTH => return None,
            b'{' => closing.insert(0, '}'),
            b'[' => closing.insert(0, ']'),
            // The object is complete, so the line has another defect.
            b'}' | b']' if closing.len() <= 1 => return None,
            b'}' | b']' => _ = closing.remove(0),
            b',' => {
                last_comma = at;
                closing_at_comma.clone_from(&closing);
            }
            _ => {}
        }
    }
    let with_cut_string = format!("{text}\"{closing}").parse();
    with_cut_string.or_else(|_| format!("{}{closing_at_comma}", &text[..last_comma]).parse()).ok()
}

/// A dot in a key may also stand for a nested object.
fn member<'a>(object: &'a Object, key: &str) -> Option<&'a Value> {
    if let Some((_, value)) = object.iter().find(|(name, _)| name.eq_ignore_ascii_case(key)) {
        return Some(value);
    }
    let (outer, inner) = key.split_once('.')?;
    member(member(object, outer)?.as_object()?, inner)
}

fn members<'a>(object: &'a Object, keys: &'a str) -> impl Iterator<Item = &'a Value> {
    keys.split(' ').filter_map(|key| member(object, key))
}

pub fn level(object: &Object) -> Option<Level> {
    members(object, LEVEL_KEYS).find_map(Level::of_json)
}

fn text_of(value: &Value) -> Option<String> {
    match value {
        Value::Object(inner) => Some(text(inner)),
        // A list has an exception and its causes.
        Value::Array(items) => {
            Some(Vec::from_iter(items.iter().filter_map(Value::as_object).map(text)).join(": "))
        }
        Value::String(text) => error_in_trace(text).or(text.lines().next().map(Into::into)),
        Value::Null | Value::Bool(_) | Value::Number(_) => None,
    }
}

fn error_in_trace(trace: &str) -> Option<String> {
    let trace = trace.replace('\t', " ");
    let lines = Vec::from_iter(trace.lines());
    if lines.len() > 1 { application_error(&lines) } else { None }
}

/// Returns the message, followed by those of its exception and of the causes.
pub fn text(object: &Object) -> String {
    let mut parts: Vec<String> = Vec::new();
    // Log4j and Logback have these keys for the class of an exception.
    if members(object, "extendedstacktrace steparray").next().is_some() {
        parts.extend(members(object, "name classname").find_map(text_of));
    }
    let is_opentelemetry = members(object, "severitytext severity_text").next().is_some();
    let further = members(object, OPENTELEMETRY_KEYS).filter(|_| is_opentelemetry);
    for text in further.chain(members(object, TEXT_KEYS)).filter_map(text_of) {
        if !text.is_empty() && !parts.iter().any(|part| part.contains(&text)) {
            parts.push(text);
        }
    }
    let traces = members(object, STACK_KEYS).filter_map(Value::as_str);
    for text in traces.filter_map(error_in_trace) {
        // Go has only the names of functions there, and Node.js repeats the message.
        if text.contains(": ") && !parts.iter().any(|part| text.ends_with(part)) {
            parts.push(text);
        }
    }
    parts.join(": ")
}

/// Writes an object with a file or a class, and a line number, as a line of a stack trace.
fn frame(object: &Object) -> Option<String> {
    let string = |keys| members(object, keys).find_map(Value::as_str);
    let line = members(object, LINE_KEYS)
        .find_map(|line| line.as_u64().or_else(|| line.as_str()?.parse().ok()))?;
    let file = string(FILE_KEYS);
    if let Some(class) = string("class classname")
        && let Some(method) = string("method methodname")
    {
        let outer_class = class.rsplit('.').next()?.split('$').next()?;
        let file = file.map_or_else(|| format!("{outer_class}.java"), Into::into);
        return Some(format!("at {class}.{method}({file}:{line})"));
    }
    Some(format!("at {}:{line}", file?))
}

/// Returns whether a member is a frame, or the line number of one.
pub fn is_frame_member(name: &str, value: &Value) -> bool {
    LINE_KEYS.split(' ').any(|key| name.eq_ignore_ascii_case(key))
        || value.as_object().and_then(frame).is_some()
}

/// The parts of a line that may name source files.
#[derive(Default)]
pub struct Traces<'a> {
    pub strings: Vec<&'a str>,
    /// The frames that are objects, from the innermost one, followed by the logging statement.
    pub frames: Vec<String>,
}

impl<'a> Traces<'a> {
    pub fn of(object: &'a Object) -> Traces<'a> {
        let mut traces = Traces::default();
        traces.add_object(object);
        traces
    }

    fn add_object(&mut self, object: &'a Object) {
        // The frames of an exception precede those of its cause.
        let lists = object.values().filter(|value| value.is_array());
        let others = object.values().filter(|value| !value.is_array());
        let (single_frames, others): (Vec<_>, Vec<_>) =
            others.partition(|value| value.as_object().and_then(frame).is_some());
        lists.chain(others).chain(single_frames).for_each(|value| self.add(value));
        self.frames.extend(frame(object));
    }

    fn add(&mut self, value: &'a Value) {
        // structlog lists the innermost frame and the innermost cause last.
        let is_of_python = |item: &Value| item.get("lineno").or(item.get("exc_type")).is_some();
        match value {
            Value::Object(object) => self.add_object(object),
            Value::Array(items) if items.first().is_some_and(is_of_python) => {
                items.iter().rev().for_each(|item| self.add(item));
            }
            Value::Array(items) => items.iter().for_each(|item| self.add(item)),
            Value::String(text) => self.strings.push(text),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
}
