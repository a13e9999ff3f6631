//! Client settings, from a `client.properties` file and from `--set`, which takes precedence.

use std::path::PathBuf;

use clap::Args;
use seedlog::config::{AdminConfig, ConsumerConfig, Pair, ProducerConfig, known, suggestion};

use super::error::Error;
use super::settings::listed;
use crate::error::SettingError;
use crate::log::warn_no_effect;
use crate::security::{CLIENT_SECURITY_SETTINGS, Connector};
use crate::settings::{Settings, lines};

#[derive(Args)]
pub struct FileArgs {
    /// Kafka client properties file, for example with TLS and SASL settings.
    #[arg(long, global = true, value_name = "FILE")]
    config: Option<PathBuf>,
}

/// Parses `name=value`. Accepts the security settings, and passes any other to `others`.
pub fn pair(text: &str, others: fn(&str) -> Result<Pair, String>) -> Result<Pair, SettingError> {
    match text.split_once('=') {
        Some((name, value)) if CLIENT_SECURITY_SETTINGS.contains(&name.trim()) => {
            Ok((name.trim().to_owned(), value.trim().to_owned()))
        }
        _ => others(text).map_err(SettingError::Rejected),
    }
}

/// Returns the part of `--help` that lists the settings of a client.
pub fn help(extra: &[&str]) -> String {
    format!("{}\n\nSecurity settings: {}", listed(extra), CLIENT_SECURITY_SETTINGS.join(", "))
}

impl FileArgs {
    /// Returns a connector built from the security settings, and the client's other settings.
    /// Settings in the file are returned only if `extra` lists them.
    pub fn load(
        &self,
        arguments: &[Pair],
        extra: &[&str],
    ) -> Result<(Connector, Vec<Pair>), Error> {
        self.read(arguments, extra).map_err(Error::Usage)
    }

    fn read(
        &self,
        arguments: &[Pair],
        extra: &[&str],
    ) -> Result<(Connector, Vec<Pair>), SettingError> {
        let given = self.config.as_deref().map_or_else(|| Ok(Vec::new()), lines)?;
        let mut settings = Settings::default();
        let mut others = Vec::new();
        for (name, value, source) in given {
            if CLIENT_SECURITY_SETTINGS.contains(&&*name) {
                settings.put(&name, &value, source);
            } else if extra.contains(&&*name) {
                others.push((name, value));
            } else if !is_client_setting(&name) {
                let is_security_setting = ["security.", "sasl.", "ssl."];
                let is_security_setting =
                    is_security_setting.iter().any(|start| name.starts_with(start));
                if is_security_setting && known::of_broker(&name).is_none() {
                    let hint = suggestion(&name, &CLIENT_SECURITY_SETTINGS);
                    return Err(SettingError::Unknown { name, hint }.at(source));
                }
                warn_no_effect(&name, Some(&source));
            }
        }
        for (name, value) in arguments {
            if CLIENT_SECURITY_SETTINGS.contains(&&**name) {
                settings.put(name, value, format!("--set {name}"));
            } else {
                others.push((name.clone(), value.clone()));
            }
        }
        Ok((Connector::of_client(&settings)?, others))
    }
}

/// Returns whether any client supports the setting. One file may configure all clients.
fn is_client_setting(name: &str) -> bool {
    let all = [ProducerConfig::NAMES, ConsumerConfig::NAMES, AdminConfig::NAMES];
    all.iter().any(|names| names.contains(&name))
}
