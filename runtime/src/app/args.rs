//! Command line options that services share. Each overrides an environment variable.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;

use crate::brokers::Brokers;
use crate::config::{self, Config};
use crate::log::{self, Log};
use crate::settings::environment_variables;

/// The options of any service. Add them to a clap parser with `#[command(flatten)]`.
#[derive(Args, Debug)]
#[command(about = None, long_about = None)]
pub struct ServiceArgs {
    /// Bootstrap servers. Without them, the service starts its own brokers [env: KAFKA_BROKERS]
    #[arg(long, value_name = "HOST:PORT,..")]
    brokers: Option<String>,
    /// Name of this process, unique and stable across restarts [env: KAFKA_CLIENT_ID]
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// Read client settings from a client.properties or TOML file [env: KAFKA_CONFIG]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Set a client setting, such as producer.acks=all. Can be repeated [env: KAFKA_PRODUCER_ACKS]
    #[arg(long, value_name = "NAME=VALUE")]
    set: Vec<String>,
    /// Address of the HTTP server with /healthz, /readyz and /metrics [env: LISTEN]
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<String>,
    /// Format and level of the log, such as json,info [env: SEEDLOG_LOG]
    #[arg(long, value_name = "FORMAT,LEVEL")]
    log: Option<Log>,
}

/// The options of a service that runs a processor in a consumer group.
#[derive(Args, Debug)]
#[command(about = None, long_about = None)]
pub struct ProcessorArgs {
    #[command(flatten)]
    pub service: ServiceArgs,
    /// Consumer group [env: KAFKA_CONSUMER_GROUP_ID]
    #[arg(long, value_name = "ID")]
    group: Option<String>,
    /// Unique ID for static membership [env: KAFKA_GROUP_INSTANCE_ID]
    #[arg(long, value_name = "ID")]
    instance: Option<String>,
    /// Maximum number of records in progress [env: KAFKA_CONSUMER_WORKERS]
    #[arg(long, value_name = "N")]
    workers: Option<String>,
    /// at-most-once, at-least-once or exactly-once [env: KAFKA_DELIVERY]
    #[arg(long, value_name = "GUARANTEE")]
    delivery: Option<String>,
}

/// An option, the setting that it sets, and its value if it was given.
type Flag<'a> = (&'a str, &'a str, &'a Option<String>);

impl ServiceArgs {
    /// Opens the log and returns the settings. Starts three brokers if the settings name none.
    ///
    /// # Errors
    /// Returns an error if a setting is invalid or the brokers fail to start.
    pub async fn connect(&self) -> Result<(Option<Brokers>, Config), String> {
        self.connect_with(&[]).await
    }

    async fn connect_with(&self, more: &[Flag<'_>]) -> Result<(Option<Brokers>, Config), String> {
        log::open_as(self.log)?;
        let mut config = match &self.config {
            None => Config::new().environment()?,
            Some(path) => {
                let others = environment_variables().filter(|(name, _)| name != config::FILE);
                Config::new().file(path)?.environment_of(others)?
            }
        };
        for pair in &self.set {
            let (name, value) = pair.split_once('=').ok_or("--set: expected NAME=VALUE")?;
            config = config.set_from(name, value, "--set");
        }
        let common = [
            ("--brokers", "bootstrap.servers", &self.brokers),
            ("--client-id", "client.id", &self.client_id),
        ];
        for (flag, name, value) in common.iter().chain(more) {
            if let Some(value) = value {
                config = config.set_from(name, value, flag);
            }
        }
        Ok(Brokers::unless_named_in(config).await?)
    }

    /// Returns the address in `--listen` or `LISTEN`.
    #[must_use]
    pub fn listen(&self) -> Option<String> {
        or_variable(self.listen.as_deref(), "LISTEN")
    }
}

impl ProcessorArgs {
    /// Like [`ServiceArgs::connect`], with the settings of the group.
    ///
    /// # Errors
    /// See [`ServiceArgs::connect`].
    pub async fn connect(&self) -> Result<(Option<Brokers>, Config), String> {
        let flags = [
            ("--group", "group.id", &self.group),
            ("--instance", "group.instance.id", &self.instance),
            ("--workers", "workers", &self.workers),
            ("--delivery", "delivery", &self.delivery),
        ];
        self.service.connect_with(&flags).await
    }
}

/// Returns the value of an option, or else that of an environment variable that is not empty.
#[must_use]
pub fn or_variable(option: Option<&str>, variable: &str) -> Option<String> {
    option.map(str::to_owned).or_else(|| std::env::var(variable).ok().filter(|it| !it.is_empty()))
}

/// Prints the error of a service's `main` function, if any, and returns the exit code.
pub fn exit_code(result: Result<(), String>) -> ExitCode {
    let Err(message) = result else { return ExitCode::SUCCESS };
    eprintln!("error: {message}");
    ExitCode::FAILURE
}
