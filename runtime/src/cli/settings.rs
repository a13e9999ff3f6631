//! The `--config` and `--set` options of servers, and the help text that lists their settings.

use std::path::PathBuf;

use clap::Args;
use seedlog::config::{BrokerConfig, Pair, known};

use crate::log::warn_no_effect;
use crate::settings::{Settings, argument};

/// Where a server's settings may come from.
#[derive(Args)]
pub struct SettingsArgs {
    /// A file of settings: Kafka's `server.properties`, or the same names in TOML.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// A setting by Kafka's name (`--help` lists them); may be given again, and wins over the
    /// environment (`SEEDLOG_SET_LOG_RETENTION_MS`), which wins over the file.
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = argument)]
    settings: Vec<Pair>,
}

impl SettingsArgs {
    /// Returns the settings from the file, the environment and the command line.
    pub fn gather(&self) -> Result<Settings, String> {
        Settings::gather(self.config.as_deref(), &self.settings)
    }
}

/// What `--help` ends with.
pub fn listed(names: &[&str]) -> String {
    format!("Settings: {}", names.join(", "))
}

/// Returns the part of `--help` that lists the settings of a server.
pub fn settings_help() -> String {
    let own = listed(BrokerConfig::NAMES);
    format!(
        "{own}\n\nEvery other setting of Kafka's brokers is taken as well: some are what topics \
         have that do not say otherwise (log.retention.ms, min.insync.replicas), and those that \
         do nothing here are named when they are set."
    )
}

/// Names the given settings that do nothing here.
pub fn without_effect(config: &BrokerConfig, settings: &Settings) {
    let applies = |name| known::broker_applies(name) || known::listeners_heed(name);
    for name in config.others.keys().filter(|name| !applies(name)) {
        // An argument shows itself.
        let place = settings.get(name).map(|given| &*given.place);
        warn_no_effect(name, place.filter(|place| !place.starts_with("--set")));
    }
}
