//! The log on stderr: what the process complains of, and what its nodes do if that is asked for.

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

/// The environment's word for `--log`.
pub const VARIABLE: &str = "SEEDLOG_LOG";

/// What is said, and how.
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
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut log = Log::default();
        for word in text.split(',') {
            match word.trim() {
                "text" => log.json = false,
                "json" => log.json = true,
                "warn" => log.level = Level::WARN,
                "info" => log.level = Level::INFO,
                "debug" => log.level = Level::DEBUG,
                _ => {
                    return Err(format!(
                        "{word:?}: expected text or json, and warn, info or debug behind a comma"
                    ));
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

/// Takes complaints as long as a line is typed on the terminal that shows them.
static ABOVE_THE_LINE: OnceLock<mpsc::Sender<String>> = OnceLock::new();

/// Says everything that way from now on: as the command line says, or else the environment.
pub fn open(given: Option<Log>) -> Result<(), String> {
    let is_first = open_as(given)?;
    assert!(is_first, "a process opens its log once");
    Ok(())
}

/// Writes what this crate has to say on stderr, as `SEEDLOG_LOG` says (`json,info`), unless the
/// program has a `tracing` subscriber already.
///
/// # Errors
/// `SEEDLOG_LOG` says nothing that is known.
pub fn open_once() -> Result<(), String> {
    open_as(None).map(drop)
}

fn open_as(given: Option<Log>) -> Result<bool, String> {
    let of_environment = || match std::env::var(VARIABLE) {
        Ok(text) => text.parse().map_err(|why| format!("environment variable {VARIABLE}: {why}")),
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

/// What was asked for, for processes that this one starts.
pub fn opened() -> Log {
    OPENED.get().copied().unwrap_or_default()
}

/// Says from now on that all is said by that node, which has the process to itself.
pub fn speak_as(node: String) {
    let _ = NODE.set(node);
}

pub fn warn(what: impl Display) {
    tracing::warn!(node = NODE.get().map(String::as_str), "{what}");
}

/// Writes a line, with its end, to stderr.
fn write_line(line: &[u8]) {
    let above = ABOVE_THE_LINE.get();
    let line = String::from_utf8_lossy(line);
    if above.is_none_or(|printer| printer.send(line.to_string()).is_err()) {
        // Nobody reads what is wrong: there is nobody to tell.
        let _ = io::stderr().write_all(line.as_bytes());
    }
}

/// Gives complaints to `print` from now on, if they would go to a terminal. It may wait until the
/// line is touched, and has a thread for that: nobody who complains may wait.
pub fn warn_above_prompt(mut print: impl FnMut(String) -> bool + Send + 'static) {
    if !io::stderr().is_terminal() {
        return;
    }
    let (sender, lines) = mpsc::channel();
    std::thread::spawn(move || while lines.recv().is_ok_and(&mut print) {});
    let _ = ABOVE_THE_LINE.set(sender);
}

/// Names a setting of Kafka's that is taken and does nothing here: once, and with the place where
/// it was given if that helps.
pub fn warn_no_effect(name: &str, place: Option<&str>) {
    static NAMED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if NAMED.lock().expect("no panic while held").insert(name.to_owned()) {
        let place = place.map(|place| format!("{place}: ")).unwrap_or_default();
        warn(format_args!("{place}{name} is taken, and has no effect here"));
    }
}

/// Says what a node has done. What happens with every record is for those who debug.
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

/// Takes a line at a time.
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

/// Lines for people, who know which cluster they have started.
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
        let mut said = Said::default();
        event.record(&mut said);
        let Said { node, message } = said;
        if *event.metadata().level() == Level::WARN {
            writeln!(writer, "seedlog: {message}")
        } else {
            writeln!(writer, "seedlog: {node}: {message}")
        }
    }
}

#[derive(Default)]
struct Said {
    node: String,
    message: String,
}

impl Visit for Said {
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
    fn what_is_asked_for_is_passed_on_as_it_was_understood() {
        for (text, log) in [
            ("json", "json,warn"),
            ("text", "text,warn"),
            ("debug", "text,debug"),
            ("json, info", "json,info"),
        ] {
            let log_of = |text: &str| text.parse::<Log>().expect("it is right");
            assert_eq!(log_of(text).to_string(), log);
            assert_eq!(log_of(log), log_of(text));
        }
        let wrong = "jsn".parse::<Log>().expect_err("it is wrong");
        assert!(wrong.starts_with("\"jsn\": expected text or json"), "{wrong}");
    }
}
