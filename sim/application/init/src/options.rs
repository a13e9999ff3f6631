//! The options of `sim init`, which have the same meaning in `sim test`.

use clap::Args;
use seedlog_runner::{ClockKind, ContainerOptions, StoreOption};
use serde::Serialize;

/// What the user knows already. The serialized options are copied to the file as they are.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub struct Options {
    /// The command that starts the application. A single argument with spaces is run by `sh`.
    #[arg(last = true, required_unless_present_any = ["image", "compose"])]
    #[serde(skip)]
    pub command: Vec<String>,
    /// Test these services of the Compose project in this directory, or in COMPOSE_FILE. Their
    /// images must be built or pulled.
    #[arg(long, value_name = "SERVICE", num_args = 1.., value_delimiter = ',')]
    #[arg(conflicts_with_all = ["command", "image", "setup"])]
    #[serde(skip)]
    pub compose: Vec<String>,
    /// A shell command that runs your integration tests, such as 'mvn -o verify'. Their records,
    /// schemas, rows and HTTP responses are used for the test file. They may use Testcontainers.
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["compose", "image", "no_isolation"])]
    #[serde(skip)]
    pub tests: Option<String>,
    /// Set an environment variable, such as `BROKERS={bootstrap}`. Can be repeated.
    #[arg(long, value_name = "NAME=TEMPLATE")]
    #[serde(skip)]
    pub env: Vec<String>,
    /// A file with NAME=VALUE lines for the environment. Can be repeated.
    #[arg(long, value_name = "FILE")]
    pub env_file: Vec<String>,
    /// Send inputs only to these topics.
    #[arg(long, value_name = "TOPIC", value_delimiter = ',')]
    #[serde(skip)]
    pub input: Vec<String>,
    /// Send inputs as HTTP requests, such as 'POST /orders'.
    #[arg(long, value_name = "ROUTE", conflicts_with = "input")]
    #[serde(skip)]
    pub input_http: Option<String>,
    /// A topic that the application writes.
    #[arg(long, value_name = "TOPIC", value_delimiter = ',')]
    pub output: Vec<String>,
    /// A valid input, with `{token}` in a field that reaches the output.
    #[arg(long, value_name = "TEMPLATE")]
    #[serde(skip)]
    pub value: Option<String>,
    /// The key of each input.
    #[arg(long, value_name = "TEMPLATE")]
    pub key: Option<String>,
    /// A header of each input.
    #[arg(long, value_name = "NAME=TEMPLATE")]
    pub header: Vec<String>,
    /// The Avro, Protobuf or JSON Schema of --value.
    #[arg(long, value_name = "FILE", requires = "value")]
    pub schema: Option<String>,
    /// Fill a topic with records in the form of `kcat -C -J`.
    #[arg(long, value_name = "TOPIC=FILE")]
    pub preload: Vec<String>,
    /// Copy a configuration file to `{dir}`, and fill in its placeholders.
    #[arg(long, value_name = "FILE")]
    pub template: Vec<String>,
    /// The initial data of PostgreSQL.
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "")]
    #[arg(value_parser = private_store)]
    pub postgres: Option<StoreOption>,
    /// The initial data of MySQL.
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "")]
    pub mysql: Option<StoreOption>,
    /// The initial data of MongoDB.
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "")]
    pub mongodb: Option<StoreOption>,
    /// The initial data of Redis.
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "")]
    pub redis: Option<StoreOption>,
    /// Give each trial an object store.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub s3: bool,
    /// A shell command that runs before the application, such as its migrations.
    #[arg(long, value_name = "COMMAND")]
    pub setup: Option<String>,
    /// A shell command that runs before each trial.
    #[arg(long, value_name = "COMMAND")]
    pub reset: Option<String>,
    /// Say where an address leads, such as `db:5433=postgres` or `mail:25=ignore`.
    #[arg(long = "host", value_name = "ADDRESS=SERVER")]
    #[serde(skip)]
    pub hosts: Vec<String>,
    /// The application's clock.
    #[arg(long)]
    pub clock: Option<ClockKind>,
    /// A file or a directory whose changes are kept. Can be repeated.
    #[arg(long, value_name = "PATH")]
    pub writable: Vec<String>,
    /// Run the command with access to your servers and files, on a system that cannot isolate it.
    #[arg(long)]
    #[serde(skip)]
    pub no_isolation: bool,
    /// Whether it may ask questions if it runs on a terminal.
    #[arg(skip)]
    #[serde(skip)]
    pub is_interactive: bool,
    #[command(flatten)]
    #[serde(flatten)]
    pub container: ContainerOptions,
}

fn private_store(file: &str) -> Result<StoreOption, &'static str> {
    if file.contains("://") {
        return Err("`sim init` uses only private servers; pass a file of SQL");
    }
    Ok(file.to_owned().into())
}

impl Options {
    pub(crate) const fn has_images(&self) -> bool {
        self.container.image.is_some() || !self.compose.is_empty()
    }

    /// Returns the keys that replace those of a draft.
    pub(crate) fn keys(&self) -> toml::Table {
        let mut keys = toml::Table::try_from(self).expect("the options are serializable");
        keys.retain(|_, value| !value.as_array().is_some_and(Vec::is_empty));
        keys
    }
}
