//! Application settings under Kafka's names. They come from code, a file and the environment, and
//! later sources take precedence.

use std::path::Path;
use std::sync::Arc;

use seedlog::config::{AppConfig, ConsumerConfig, OffsetReset, ProducerConfig, suggestion};
use seedlog::ids::Endpoint;
use seedlog::time::Duration;

use crate::address::endpoints;
use crate::error::SettingError;
use crate::security::{CLIENT_SECURITY_SETTINGS, Connector};
use crate::settings::{Settings, environment_variables, lines};

/// The prefix of environment variables that hold settings.
const PREFIX: &str = "KAFKA_";
/// The environment variable that names a settings file.
pub(crate) const FILE: &str = "KAFKA_CONFIG";

/// Environment variables whose names differ from the settings that they set.
const ALIASES: [(&str, &str); 4] = [
    ("BROKERS", "bootstrap.servers"),
    ("CONSUMER_GROUP_ID", "group.id"),
    ("CONSUMER_WORKERS", "workers"),
    ("PRODUCER_IDEMPOTENT", "producer.enable.idempotence"),
];

const COMMON: [&str; 4] = ["bootstrap.servers", "client.id", "group.id", "group.instance.id"];

/// Settings for clients and applications, under Kafka's names. Prefix a name with `producer.` or
/// `consumer.` to apply it to that client only.
///
/// ```
/// # use seedlog_runtime::Config;
/// let config = Config::new().set("bootstrap.servers", "127.0.0.1:9092").set("linger.ms", "0");
/// # assert!(config.environment_of([("KAFKA_CONSUMER_WORKERS".into(), "4".into())]).is_ok());
/// ```
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// The name, value and source of each setting.
    entries: Vec<(String, String, String)>,
}

/// The validated settings for each client.
pub struct Resolved {
    pub bootstrap: Arc<[Endpoint]>,
    pub client_id: Option<Arc<str>>,
    pub group: Option<Arc<str>>,
    /// The static member ID, which must be unique per process (KIP-345).
    pub instance: Option<Arc<str>>,
    pub producer: ProducerConfig,
    pub consumer: ConsumerConfig,
    pub app: AppConfig,
    pub connector: Connector,
}

impl Config {
    #[must_use]
    pub fn new() -> Self {
        Config::default()
    }

    /// Sets a value. It is validated when a client or service starts with these settings.
    #[must_use]
    pub fn set(self, name: &str, value: &str) -> Self {
        self.set_from(name, value, "in the program")
    }

    /// Sets a value whose errors name `source`.
    pub(crate) fn set_from(mut self, name: &str, value: &str, source: &str) -> Self {
        self.entries.push((name.to_owned(), value.to_owned(), source.to_owned()));
        self
    }

    /// Adds the settings in a Kafka `client.properties` file, or in TOML with the same names.
    ///
    /// # Errors
    /// Returns an error with the location if the file cannot be read or parsed.
    pub fn file(mut self, path: impl AsRef<Path>) -> Result<Self, SettingError> {
        self.entries.extend(lines(path.as_ref())?);
        Ok(self)
    }

    /// Adds the settings in the file that `KAFKA_CONFIG` names, and then those in variables such as
    /// `KAFKA_BROKERS`, `KAFKA_PRODUCER_ACKS`, `KAFKA_CONSUMER_FETCH_MIN_BYTES` and
    /// `KAFKA_SECURITY_PROTOCOL`. An unknown producer or consumer setting is rejected when a client
    /// starts.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read.
    pub fn environment(self) -> Result<Self, SettingError> {
        self.environment_of(environment_variables())
    }

    /// Like [`Self::environment`], but reads the given variables.
    ///
    /// # Errors
    /// See [`Self::environment`].
    pub fn environment_of(
        mut self,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, SettingError> {
        let mut variables: Vec<_> = variables.into_iter().collect();
        variables.sort_unstable();
        if let Some((_, path)) = variables.iter().find(|(variable, _)| variable == FILE) {
            self = self.file(path)?;
        }
        for (variable, value) in variables {
            let Some(word) = variable.strip_prefix(PREFIX) else { continue };
            let alias = ALIASES.iter().find(|(alias, _)| *alias == word);
            let plain = || word.replace('_', ".").to_lowercase();
            let name = alias.map_or_else(plain, |(_, name)| (*name).to_owned());
            // Ignore the variables of Kafka's scripts that are not settings, such as KAFKA_OPTS.
            let is_ours = ["producer.", "consumer."].iter().any(|of| name.starts_with(of));
            if is_ours || is_known(&name) {
                self.entries.push((name, value, format!("environment variable {variable}")));
            }
        }
        Ok(self)
    }

    /// Returns whether the setting was given explicitly.
    pub(crate) fn names(&self, name: &str) -> bool {
        self.entries.iter().any(|(entries, ..)| entries == name)
    }

    /// Validates the settings and applies them to the defaults.
    pub(crate) fn resolve(&self) -> Result<Resolved, SettingError> {
        let mut resolved = Resolved {
            bootstrap: endpoints("127.0.0.1:9092")?,
            client_id: None,
            group: None,
            instance: None,
            producer: ProducerConfig::default(),
            consumer: ConsumerConfig {
                // A new group processes the topic from the beginning.
                auto_offset_reset: OffsetReset::Earliest,
                ..ConsumerConfig::default()
            },
            app: AppConfig::default(),
            connector: Connector::default(),
        };
        resolved.set_reconnect_backoff();
        let mut security = Settings::default();
        for (name, value, source) in &self.entries {
            if CLIENT_SECURITY_SETTINGS.contains(&&**name) {
                security.put(name, value, source.clone());
            } else {
                resolved.set(name, value).map_err(|reason| reason.at(source))?;
            }
        }
        resolved.connector = Connector::of_client(&security)?;
        resolved.producer.max_block =
            resolved.producer.max_block.min(resolved.producer.delivery_timeout);
        Ok(resolved)
    }
}

/// Returns the setting names that need no prefix.
fn known() -> impl Iterator<Item = &'static str> {
    let lists = [
        ProducerConfig::NAMES,
        ConsumerConfig::NAMES,
        AppConfig::NAMES,
        &COMMON,
        &CLIENT_SECURITY_SETTINGS,
    ];
    lists.into_iter().flatten().copied()
}

fn is_known(name: &str) -> bool {
    known().any(|known| known == name)
}

impl Resolved {
    /// Sets a reconnect backoff of 1 to 30 seconds, because a service must outlast long outages.
    fn set_reconnect_backoff(&mut self) {
        let base = Duration::from_secs(1);
        let max = Duration::from_secs(30);
        self.producer.reconnect_backoff = base;
        self.producer.reconnect_backoff_max = max;
        self.consumer.reconnect_backoff = base;
        self.consumer.reconnect_backoff_max = max;
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), SettingError> {
        match name {
            "bootstrap.servers" => self.bootstrap = endpoints(value)?,
            "client.id" => self.client_id = Some(value.into()),
            "group.id" => self.group = Some(value.into()),
            "group.instance.id" => self.instance = Some(value.into()),
            _ => return self.set_client(name, value),
        }
        Ok(())
    }

    fn set_client(&mut self, name: &str, value: &str) -> Result<(), SettingError> {
        let strip = |prefix: &str| name.strip_prefix(prefix).filter(|_| !is_known(name));
        let (names, base_name) = match (strip("producer."), strip("consumer.")) {
            (Some(suffix), _) => (ProducerConfig::NAMES.to_vec(), suffix),
            (None, Some(suffix)) => (ConsumerConfig::NAMES.to_vec(), suffix),
            (None, None) => (known().collect(), name),
        };
        if !names.contains(&base_name) {
            return Err(SettingError::Unknown {
                name: name.to_string(),
                hint: suggestion(base_name, &names),
            });
        }
        let is_for = |client: &str| name == base_name || name.starts_with(client);
        if is_for("producer.") && ProducerConfig::NAMES.contains(&base_name) {
            self.producer.set(base_name, value).map_err(SettingError::Rejected)?;
        }
        if is_for("consumer.") && ConsumerConfig::NAMES.contains(&base_name) {
            self.consumer.set(base_name, value).map_err(SettingError::Rejected)?;
        }
        if name == base_name && AppConfig::NAMES.contains(&base_name) {
            self.app.set(base_name, value).map_err(SettingError::Rejected)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use seedlog::config::AcksSetting;

    use super::*;

    fn of(variables: &[(&str, &str)]) -> Result<Resolved, SettingError> {
        let variables = variables.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        let config = Config::new().set("acks", "all").set("workers", "2");
        config.environment_of(variables).expect("no file is read").resolve()
    }

    #[test]
    fn environment_variables_override_code() {
        let resolved = of(&[
            ("KAFKA_BROKERS", "a:1,b:2"),
            ("KAFKA_CONSUMER_FETCH_MAX_BYTES", "1000"),
            ("KAFKA_CONSUMER_FETCH_MIN_BYTES", "7"),
            ("KAFKA_CONSUMER_GROUP_ID", "clerks"),
            ("KAFKA_CONSUMER_WORKERS", "20"),
            ("KAFKA_HEAP_OPTS", "-Xmx1g"),
            ("KAFKA_PRODUCER_ACKS", "1"),
            ("KAFKA_PRODUCER_IDEMPOTENT", "false"),
            ("KAFKA_PRODUCER_RETRIES", "10"),
            ("KAFKA_REQUEST_TIMEOUT_MS", "900"),
            ("PATH", "/bin"),
        ]);
        let resolved = resolved.unwrap_or_else(|reason| panic!("{reason}"));
        assert_eq!(resolved.bootstrap.len(), 2);
        assert_eq!(resolved.group.as_deref(), Some("clerks"));
        let ProducerConfig { acks, enable_idempotence, retries, request_timeout, .. } =
            resolved.producer;
        assert_eq!((acks, enable_idempotence, retries), (AcksSetting::Leader, false, 10));
        let ConsumerConfig { fetch_max_bytes, fetch_min_bytes, .. } = resolved.consumer;
        assert_eq!((fetch_max_bytes, fetch_min_bytes, resolved.app.workers), (1_000, 7, 20));
        let both = (request_timeout, resolved.consumer.request_timeout);
        assert_eq!(both, (Duration::from_millis(900), Duration::from_millis(900)));
    }

    #[test]
    fn errors_name_the_source_of_the_setting() {
        let error_of = |variables: &[(&str, &str)]| {
            of(variables).err().expect("the input is invalid").to_string()
        };
        let reason = error_of(&[("KAFKA_PRODUCER_AKCS", "1")]);
        assert!(reason.starts_with("environment variable KAFKA_PRODUCER_AKCS: "), "{reason}");
        assert!(reason.ends_with("did you mean \"acks\"?"), "{reason}");
        let reason = error_of(&[("KAFKA_WORKERS", "many")]);
        assert!(
            reason.starts_with("environment variable KAFKA_WORKERS: workers = \"many\": "),
            "{reason}"
        );
        let reason = Config::new()
            .set("linger", "0")
            .resolve()
            .err()
            .expect("the input is invalid")
            .to_string();
        assert!(reason.starts_with("in the program: linger: unknown setting; "), "{reason}");
    }
}
