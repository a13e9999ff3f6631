//! What an application is set to, under Kafka's names: by its code, by a file and by the
//! environment. The later of these wins.

use std::path::Path;
use std::sync::Arc;

use seedlog::config::{AppConfig, ConsumerConfig, OffsetReset, ProducerConfig, suggestion};
use seedlog::ids::Endpoint;
use seedlog::time::Duration;

use crate::address::endpoints;
use crate::security::{CLIENT_SECURITY_SETTINGS, Connector};
use crate::settings::{Settings, environment_variables, lines};

/// Before a setting's name in the environment.
const PREFIX: &str = "KAFKA_";
/// Names a file of settings.
const FILE: &str = "KAFKA_CONFIG";

/// What the environment calls otherwise than Kafka does.
const WORDS: [(&str, &str); 4] = [
    ("BROKERS", "bootstrap.servers"),
    ("CONSUMER_GROUP_ID", "group.id"),
    ("CONSUMER_WORKERS", "workers"),
    ("PRODUCER_IDEMPOTENT", "producer.enable.idempotence"),
];

const OWN: [&str; 4] = ["bootstrap.servers", "client.id", "group.id", "group.instance.id"];

/// Settings of clients and applications: Kafka's names, with `producer.` or `consumer.` before
/// those that shall hold for one of both only.
///
/// ```
/// # use seedlog_runtime::Config;
/// let config = Config::new().set("bootstrap.servers", "127.0.0.1:9092").set("linger.ms", "0");
/// # assert!(config.environment_of([("KAFKA_CONSUMER_WORKERS".into(), "4".into())]).is_ok());
/// ```
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// Each with the place where it was said.
    said: Vec<(String, String, String)>,
}

/// What all of that comes to.
pub struct Resolved {
    pub bootstrap: Arc<[Endpoint]>,
    pub client_id: Option<Arc<str>>,
    pub group: Option<Arc<str>>,
    /// Not two processes' (KIP-345).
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

    /// Says it in code. What is wrong with it shows when somebody starts with these settings.
    #[must_use]
    pub fn set(mut self, name: &str, value: &str) -> Self {
        self.said.push((name.to_owned(), value.to_owned(), "in the program".to_owned()));
        self
    }

    /// Adds a file as Kafka's clients take it (`client.properties`), or the same names in TOML.
    ///
    /// # Errors
    /// It cannot be read: where, and why.
    pub fn file(mut self, path: impl AsRef<Path>) -> Result<Self, String> {
        self.said.extend(lines(path.as_ref())?);
        Ok(self)
    }

    /// Adds what the environment says: `KAFKA_BROKERS`, `KAFKA_PRODUCER_ACKS`,
    /// `KAFKA_CONSUMER_FETCH_MIN_BYTES`, `KAFKA_SECURITY_PROTOCOL` and so on, and before them the
    /// file that `KAFKA_CONFIG` names.
    ///
    /// # Errors
    /// A variable for a producer or a consumer has no setting's name, or the file cannot be read.
    pub fn environment(self) -> Result<Self, String> {
        self.environment_of(environment_variables())
    }

    /// Adds what these variables say.
    ///
    /// # Errors
    /// As [`Self::environment`].
    pub fn environment_of(
        mut self,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, String> {
        let mut variables: Vec<_> = variables.into_iter().collect();
        variables.sort_unstable();
        if let Some((_, path)) = variables.iter().find(|(variable, _)| variable == FILE) {
            self = self.file(path)?;
        }
        for (variable, value) in variables {
            let Some(word) = variable.strip_prefix(PREFIX) else { continue };
            let own = WORDS.iter().find(|(own, _)| *own == word);
            let plain = || word.replace('_', ".").to_lowercase();
            let name = own.map_or_else(plain, |(_, name)| (*name).to_owned());
            // Kafka's own scripts have variables that are no settings, such as KAFKA_OPTS.
            let is_ours = ["producer.", "consumer."].iter().any(|of| name.starts_with(of));
            if is_ours || is_known(&name) {
                self.said.push((name, value, format!("environment variable {variable}")));
            }
        }
        Ok(self)
    }

    /// Whether somebody has said that.
    pub(crate) fn names(&self, name: &str) -> bool {
        self.said.iter().any(|(said, ..)| said == name)
    }

    /// Puts all of it together.
    pub(crate) fn resolve(&self) -> Result<Resolved, String> {
        let mut resolved = Resolved {
            bootstrap: endpoints("127.0.0.1:9092")?,
            client_id: None,
            group: None,
            instance: None,
            producer: ProducerConfig::default(),
            consumer: ConsumerConfig {
                // Whoever comes new to a topic has all of it to do.
                auto_offset_reset: OffsetReset::Earliest,
                ..ConsumerConfig::default()
            },
            app: AppConfig::default(),
            connector: Connector::default(),
        };
        resolved.rest();
        let mut of_way = Settings::default();
        for (name, value, place) in &self.said {
            if CLIENT_SECURITY_SETTINGS.contains(&&**name) {
                of_way.put(name, value, place.clone());
            } else {
                resolved.set(name, value).map_err(|why| format!("{place}: {why}"))?;
            }
        }
        resolved.connector = Connector::of_client(&of_way)?;
        resolved.producer.max_block =
            resolved.producer.max_block.min(resolved.producer.delivery_timeout);
        Ok(resolved)
    }
}

/// The names that need no word before them.
fn known() -> impl Iterator<Item = &'static str> {
    let lists = [
        ProducerConfig::NAMES,
        ConsumerConfig::NAMES,
        AppConfig::NAMES,
        &OWN,
        &CLIENT_SECURITY_SETTINGS,
    ];
    lists.into_iter().flatten().copied()
}

fn is_known(name: &str) -> bool {
    known().any(|known| known == name)
}

impl Resolved {
    /// A service outlives its brokers, and need not ask for them all the time: after a second, and
    /// then ever more seldom.
    fn rest(&mut self) {
        let (base, max) = (Duration::from_secs(1), Duration::from_secs(30));
        (self.producer.reconnect_backoff, self.producer.reconnect_backoff_max) = (base, max);
        (self.consumer.reconnect_backoff, self.consumer.reconnect_backoff_max) = (base, max);
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "bootstrap.servers" => self.bootstrap = endpoints(value)?,
            "client.id" => self.client_id = Some(value.into()),
            "group.id" => self.group = Some(value.into()),
            "group.instance.id" => self.instance = Some(value.into()),
            _ => return self.set_client(name, value),
        }
        Ok(())
    }

    fn set_client(&mut self, name: &str, value: &str) -> Result<(), String> {
        let own = |prefix: &str| name.strip_prefix(prefix).filter(|_| !is_known(name));
        let (names, bare) = match (own("producer."), own("consumer.")) {
            (Some(own), _) => (ProducerConfig::NAMES.to_vec(), own),
            (None, Some(own)) => (ConsumerConfig::NAMES.to_vec(), own),
            (None, None) => (known().collect(), name),
        };
        if !names.contains(&bare) {
            return Err(format!("{name}: unknown; {}", suggestion(bare, &names)));
        }
        let is_for = |client: &str| name == bare || name.starts_with(client);
        if is_for("producer.") && ProducerConfig::NAMES.contains(&bare) {
            self.producer.set(bare, value)?;
        }
        if is_for("consumer.") && ConsumerConfig::NAMES.contains(&bare) {
            self.consumer.set(bare, value)?;
        }
        if name == bare && AppConfig::NAMES.contains(&bare) {
            self.app.set(bare, value)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use seedlog::config::AcksSetting;

    use super::*;

    fn of(variables: &[(&str, &str)]) -> Result<Resolved, String> {
        let variables = variables.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        let config = Config::new().set("acks", "all").set("workers", "2");
        config.environment_of(variables)?.resolve()
    }

    #[test]
    fn the_environment_wins_over_code_and_says_it_in_its_own_words() {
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
        let resolved = resolved.unwrap_or_else(|why| panic!("{why}"));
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
    fn what_is_wrong_is_named_with_its_place() {
        let wrong = |variables: &[(&str, &str)]| of(variables).err().expect("it is wrong");
        let why = wrong(&[("KAFKA_PRODUCER_AKCS", "1")]);
        assert!(why.starts_with("environment variable KAFKA_PRODUCER_AKCS: "), "{why}");
        assert!(why.ends_with("did you mean \"acks\"?"), "{why}");
        let why = wrong(&[("KAFKA_WORKERS", "many")]);
        assert!(
            why.starts_with("environment variable KAFKA_WORKERS: workers = \"many\": "),
            "{why}"
        );
        let why = Config::new().set("linger", "0").resolve().err().expect("it is wrong");
        assert!(why.starts_with("in the program: linger: unknown; "), "{why}");
    }
}
