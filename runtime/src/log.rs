//! The log on stderr: warnings, and at higher levels, the events of the nodes.

use std::collections::BTreeSet;
use std::fmt::{self, Debug, Display};
use std::io::{self, IsTerminal, Write};
use std::str::FromStr;
use std::sync::{Mutex, OnceLock, mpsc};

use seedlog::event::{ApplicationNote, Event};
use tracing::field::{Field, Visit};
use tracing::{Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use crate::error::SettingError;

/// The environment variable equivalent to `--log`.
pub const VARIABLE: &str = "SEEDLOG_LOG";

/// The format and level of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Log {
    json: bool,
    level: Level,
}

impl Default for Log {
    fn default() -> Self {
        Log { json: false, level: Level::WARN }
    }
}

impl FromStr for Log {
    type Err = SettingError;

    fn from_str(text: &str) -> Result<Self, SettingError> {
        let mut log = Log::default();
        for word in text.split(',') {
            match word.trim() {
                "text" => log.json = false,
                "json" => log.json = true,
                "warn" => log.level = Level::WARN,
                "info" => log.level = Level::INFO,
                "debug" => log.level = Level::DEBUG,
                _ => {
                    return Err(SettingError::InvalidLogOption { word: word.to_string() });
                }
            }
        }
        Ok(log)
    }
}

impl Display for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let form = if self.json { "json" } else { "text" };
        write!(f, "{form},{}", self.level.as_str().to_lowercase())
    }
}

static OPENED: OnceLock<Log> = OnceLock::new();
static NODE: OnceLock<String> = OnceLock::new();

/// Receives log lines while the interactive prompt is active.
static PROMPT_PRINTER: OnceLock<mpsc::Sender<String>> = OnceLock::new();

/// Initializes logging from `--log`, or else from the environment.
pub fn open(given: Option<Log>) -> Result<(), SettingError> {
    let is_first = open_as(given)?;
    assert!(is_first, "logging should be initialized only once");
    Ok(())
}

/// Logs to stderr in the format and level of `SEEDLOG_LOG`, such as `json,info`. Does nothing if
/// the program already has a `tracing` subscriber.
///
/// # Errors
/// Returns an error if `SEEDLOG_LOG` is invalid.
pub fn open_once() -> Result<(), SettingError> {
    open_as(None)?;
    Ok(())
}

/// Returns whether this call has opened the log.
pub fn open_as(given: Option<Log>) -> Result<bool, SettingError> {
    let of_environment = || match std::env::var(VARIABLE) {
        Ok(text) => Log::from_str(text.as_str())
            .map_err(|error| error.at(format!("environment variable {VARIABLE}"))),
        Err(_) => Ok(Log::default()),
    };
    let log = given.map_or_else(of_environment, Ok)?;
    let _ = OPENED.set(log);
    let subscriber = tracing_subscriber::fmt().with_max_level(log.level).with_writer(|| Stderr);
    let opened = if log.json {
        subscriber.json().flatten_event(true).with_target(false).try_init()
    } else {
        subscriber.event_format(Text).try_init()
    };
    Ok(opened.is_ok())
}

/// Returns the active configuration, to pass to child processes.
pub fn opened() -> Log {
    OPENED.get().copied().unwrap_or_default()
}

/// Attributes all later warnings to this node. Only for a process that runs a single node.
pub fn set_node_name(node: String) {
    let _ = NODE.set(node);
}

pub fn warn(message: impl Display) {
    tracing::warn!(node = NODE.get().map(String::as_str), "{message}");
}

/// Writes a line, including its newline, to stderr.
fn write_line(line: &[u8]) {
    let above = PROMPT_PRINTER.get();
    let line = String::from_utf8_lossy(line);
    if above.is_none_or(|printer| printer.send(line.to_string()).is_err()) {
        // There is nowhere to report a failure to write to stderr.
        let _ = io::stderr().write_all(line.as_bytes());
    }
}

/// Sends later log lines to `print` if stderr is a terminal. `print` runs on its own thread,
/// because it can block until the next key press and logging must not block.
pub fn warn_above_prompt(mut print: impl FnMut(String) -> bool + Send + 'static) {
    if !io::stderr().is_terminal() {
        return;
    }
    let (sender, lines) = mpsc::channel();
    std::thread::spawn(move || while lines.recv().is_ok_and(&mut print) {});
    let _ = PROMPT_PRINTER.set(sender);
}

/// Warns once that a Kafka setting is accepted but ignored. `source` is where it was set.
pub fn warn_no_effect(name: &str, source: Option<&str>) {
    static NAMED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if NAMED.lock().expect("the lock should not be poisoned").insert(name.to_owned()) {
        let source = source.map(|source| format!("{source}: ")).unwrap_or_default();
        warn(format_args!("{source}{name} is accepted but has no effect in seedlog"));
    }
}

/// Logs an event of a node. Rare events use the info level, and per-record events use debug.
pub fn note(node: &str, event: &Event) {
    let is_rare = matches!(
        event,
        Event::LeaderStarted { .. }
            | Event::FollowerStarted { .. }
            | Event::ReplicaStopped { .. }
            | Event::Isr { .. }
            | Event::Registered { .. }
            | Event::Fenced { .. }
            | Event::Voted { .. }
            | Event::RoleChanged { .. }
            | Event::Snapshot { .. }
            | Event::Group(_)
    );
    let concerns_operators = |note: &ApplicationNote| {
        matches!(
            note,
            ApplicationNote::Rebalanced { .. }
                | ApplicationNote::Restored(_)
                | ApplicationNote::DeadLettered { .. }
        )
    };
    if is_rare || matches!(event, Event::Application(note) if concerns_operators(note)) {
        tracing::info!(node, "{event:?}");
    } else {
        tracing::debug!(node, "{event:?}");
    }
}

/// A writer that expects one complete line per call.
struct Stderr;

impl Write for Stderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        write_line(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The text format: the message, without a timestamp or level.
struct Text;

impl<S, N> FormatEvent<S, N> for Text
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &tracing::Event<'_>,
    ) -> fmt::Result {
        let mut fields = Fields::default();
        event.record(&mut fields);
        let Fields { node, message } = fields;
        if *event.metadata().level() == Level::WARN {
            writeln!(writer, "seedlog: {message}")
        } else {
            writeln!(writer, "seedlog: {node}: {message}")
        }
    }
}

#[derive(Default)]
struct Fields {
    node: String,
    message: String,
}

impl Visit for Fields {
    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "node" {
            value.clone_into(&mut self.node);
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        if field.name() == "message" {
            self.message = format!("{value:?}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_options_round_trip() {
        for (text, log) in [
            ("json", "json,warn"),
            ("text", "text,warn"),
            ("debug", "text,debug"),
            ("json, info", "json,info"),
        ] {
            let log_of = |text: &str| text.parse::<Log>().expect("the input is valid");
            assert_eq!(log_of(text).to_string(), log);
            assert_eq!(log_of(log), log_of(text));
        }
        let error = "jsn".parse::<Log>().expect_err("the input is invalid");
        assert!(error.to_string().starts_with("\"jsn\": expected text or json"), "{error}");
    }
}
