//! The log of the decisions of `sim test`.

use tracing_subscriber::filter::LevelFilter;

const VARIABLE: &str = "SEEDLOG_LOG";

/// Logs to stderr in the format and level of `SEEDLOG_LOG`, such as `json,debug`, if that is set.
#[expect(clippy::disallowed_methods, reason = "the environment configures the log")]
pub fn open() {
    let Ok(setting) = std::env::var(VARIABLE) else { return };
    let mut is_json = false;
    let mut level = LevelFilter::WARN;
    for word in setting.split(',').map(str::trim) {
        match word {
            "text" | "json" => is_json = word == "json",
            "warn" => level = LevelFilter::WARN,
            "info" => level = LevelFilter::INFO,
            "debug" => level = LevelFilter::DEBUG,
            _ => eprintln!("warning: {VARIABLE}: {word:?} is not text, json, warn, info or debug"),
        }
    }
    let log = tracing_subscriber::fmt().with_max_level(level).with_target(false);
    let log = log.with_writer(std::io::stderr);
    // A program that embeds the command may have its own subscriber.
    let _ = if is_json { log.json().flatten_event(true).try_init() } else { log.try_init() };
}
