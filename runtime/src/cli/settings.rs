//! The `--config` and `--set` options of servers, and the help text that lists their settings.

use std::ffi::OsStr;
use std::path::PathBuf;

use clap::builder::TypedValueParser;
use clap::error::{ContextKind, ContextValue};
use clap::{Arg, Args, Command};
use seedlog::config::{BrokerConfig, Pair, known};

use crate::error::SettingError;
use crate::log::{warn, warn_no_effect};
use crate::settings::{Settings, argument};

/// Options that supply server settings.
#[derive(Args)]
pub struct SettingsArgs {
    /// Settings file: a Kafka `server.properties` file, or TOML with the same names.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Set a Kafka broker setting (repeatable; `--help` lists them). Overrides environment
    /// variables such as SEEDLOG_SET_LOG_RETENTION_MS, which override the --config file.
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = SettingParser(argument))]
    settings: Vec<Pair>,
}

impl SettingsArgs {
    /// Returns the settings from the file, the environment and the command line.
    pub fn load(&self) -> Result<Settings, SettingError> {
        Settings::load(self.config.as_deref(), &self.settings)
    }
}

/// Parses a `--set` argument of a server or a client. An error quotes only the name of the
/// argument, because a misspelled name does not show whether its value is a secret.
#[derive(Clone)]
pub struct SettingParser(pub fn(&str) -> Result<Pair, SettingError>);

impl TypedValueParser for SettingParser {
    type Value = Pair;

    fn parse_ref(
        &self,
        cmd: &Command,
        arg: Option<&Arg>,
        raw: &OsStr,
    ) -> Result<Pair, clap::Error> {
        self.0.parse_ref(cmd, arg, raw).map_err(|mut error| {
            // The separator may be a colon or a space by mistake, as in a properties file.
            let ends_name = |c: char| !c.is_alphanumeric() && !"._-".contains(c);
            if let Some((name, _)) = raw.to_string_lossy().trim().split_once(ends_name) {
                error.insert(ContextKind::InvalidValue, ContextValue::String(format!("{name}...")));
            }
            error
        })
    }
}

/// Formats setting names for `--help`.
pub fn listed(names: &[&str]) -> String {
    format!("Settings: {}", names.join(", "))
}

/// Returns the part of `--help` that lists the settings of a server.
pub fn settings_help() -> String {
    let names = listed(BrokerConfig::NAMES);
    format!(
        "{names}\n\nAll other Kafka broker settings are accepted too. Some set topic defaults, \
         such as log.retention.ms and min.insync.replicas. A setting that has no effect in \
         seedlog causes a warning."
    )
}

/// Warns about each given setting that has no effect. The command itself uses those in `used`.
pub fn warn_about_ignored(config: &BrokerConfig, settings: &Settings, used: &[&str]) {
    let applies =
        |name| known::broker_applies(name) || known::listeners_heed(name) || used.contains(&name);
    for name in config.others.keys().filter(|name| !applies(name)) {
        // The source of a `--set` argument is obvious, so omit it.
        let source = settings.get(name).map(|given| &*given.location);
        warn_no_effect(name, if settings.is_argument(name) { None } else { source });
    }
    for (name, source) in &settings.ignored {
        warn(format_args!(
            "{source}: {name} is not a broker setting of Kafka 4, and has no effect"
        ));
    }
}
