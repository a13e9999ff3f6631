//! What a client is set to: by a file, as Kafka's own tools take it, and by arguments, which win.

use std::path::PathBuf;

use clap::Args;
use seedlog::config::{AdminConfig, ConsumerConfig, Pair, ProducerConfig, known, suggestion};

use super::error::Error;
use super::settings::listed;
use crate::log::warn_no_effect;
use crate::security::{CLIENT_SECURITY_SETTINGS, Connector};
use crate::settings::{Settings, lines};

#[derive(Args)]
pub struct FileArgs {
    /// A file of Kafka's client settings (client.properties): how to log in, for example.
    #[arg(long, global = true, value_name = "FILE")]
    config: Option<PathBuf>,
}

/// Reads `name=value` of how a client comes to its cluster, or of `others`.
pub fn pair(text: &str, others: fn(&str) -> Result<Pair, String>) -> Result<Pair, String> {
    match text.split_once('=') {
        Some((name, value)) if CLIENT_SECURITY_SETTINGS.contains(&name.trim()) => {
            Ok((name.trim().to_owned(), value.trim().to_owned()))
        }
        _ => others(text),
    }
}

/// What `--help` of a client ends with.
pub fn help(own: &[&str]) -> String {
    format!(
        "{}\n\nHow it comes to the cluster: {}",
        listed(own),
        CLIENT_SECURITY_SETTINGS.join(", ")
    )
}

impl FileArgs {
    /// The way to the cluster, and the other settings that are among `own`.
    pub fn gather(
        &self,
        arguments: &[Pair],
        own: &[&str],
    ) -> Result<(Connector, Vec<Pair>), Error> {
        self.read(arguments, own).map_err(Error::Usage)
    }

    fn read(&self, arguments: &[Pair], own: &[&str]) -> Result<(Connector, Vec<Pair>), String> {
        let given = self.config.as_deref().map_or_else(|| Ok(Vec::new()), lines)?;
        let (mut settings, mut others) = (Settings::default(), Vec::new());
        for (name, value, place) in given {
            if CLIENT_SECURITY_SETTINGS.contains(&&*name) {
                settings.put(&name, &value, place);
            } else if own.contains(&&*name) {
                others.push((name, value));
            } else if !is_of_clients(&name) {
                let is_of_security = ["security.", "sasl.", "ssl."];
                let is_of_security = is_of_security.iter().any(|start| name.starts_with(start));
                if is_of_security && known::of_broker(&name).is_none() {
                    let cure = suggestion(&name, &CLIENT_SECURITY_SETTINGS);
                    return Err(format!("{place}: {name}: unknown setting; {cure}"));
                }
                warn_no_effect(&name, Some(&place));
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

/// Whether some client here goes by a setting: one file may do for all of them.
fn is_of_clients(name: &str) -> bool {
    let all = [ProducerConfig::NAMES, ConsumerConfig::NAMES, AdminConfig::NAMES];
    all.iter().any(|names| names.contains(&name))
}
