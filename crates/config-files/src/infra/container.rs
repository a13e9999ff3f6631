//! A container of any platform, and whether it is a broker, a tool or an application.

use seedlog_text::{contains_any, is_listed};

use super::command;
use super::files::base_name;
use super::reader::{Properties, printable};
use crate::client_names::from_any_spelling;
use crate::delivery::{is_kafka_delivery, may_affect_delivery};
use crate::found::Found;
use crate::location::{Addition, Pair};
use crate::manifest::VariableSet;
use crate::model::{Format, Origin};
use crate::text::starts_with_any;

const BROKER_IMAGES: &str = "kafka kafka-native cp-kafka cp-server cp-enterprise-kafka \
    confluent-local";
/// The words in the names of images that do not deliver an application's records.
const TOOLS: &str = "zookeeper kafka-ui kafdrop akhq kowl kafka-manager cmak kafka-exporter \
    kafka_exporter lag-exporter jmx-exporter kminion burrow schema-registry control-center \
    redpandadata/console conduktor topics-ui connect-ui debezium-ui kafkacat /kcat kouncil \
    cruise-control strimzi/operator apicurio ksqldb-cli ksql-cli";
const START_COMMANDS: &str = "kafka-server-start /docker/run kafka/run.sh start-kafka setup.sh";
/// The variables that only a broker has, without `KAFKA_` or `KAFKA_CFG_`.
const NODE_VARIABLES: &str = "ADVERTISED_LISTENERS ADVERTISED_HOST_NAME LISTENERS PROCESS_ROLES \
    BROKER_ID NODE_ID OFFSETS_TOPIC_REPLICATION_FACTOR";
/// The beginnings of other variables that configure a broker.
const BROKER_VARIABLES: &str = "DEFAULT_REPLICATION_FACTOR MIN_INSYNC_ UNCLEAN_ OFFSETS_ \
    TRANSACTION_STATE_ LOG_RETENTION_ LOG_FLUSH_ LOG_CLEAN LOG_SEGMENT_ REPLICA_ CONTROLLER_ \
    GROUP_INITIAL_ AUTO_CREATE_TOPICS_ENABLE";
/// The words in the `KAFKA_` variables of a client.
pub const CLIENT_WORDS: &str = "PRODUCER CONSUMER STREAMS ACKS RETRIES IDEMPOT COMMIT OFFSET_RESET \
    ISOLATION POLL IN_FLIGHT DELIVERY LINGER GROUP_ID TRANSACTIONAL_ID KAFKA_SESSION";

#[derive(Clone)]
pub struct Container {
    /// Its files and notes. The part is its name.
    pub found: Found,
    pub origin: Origin,
    pub image: Option<String>,
    pub build_directory: Option<String>,
    /// A later one replaces an earlier one.
    pub variables: Vec<Pair>,
    pub addition: Addition,
    /// Its command and arguments. The key is their path.
    pub script: Option<Pair>,
    pub replicas: Option<Pair>,
    /// Whether it runs only in a profile that is not active.
    pub is_optional: bool,
    pub server_properties: Option<Properties>,
    /// Its volumes, if a restart erases everything else.
    pub mounts: Option<Vec<Mount>>,
    pub service: Option<Service>,
}

/// The properties of a container that Compose runs.
#[derive(Clone, Copy, Default)]
pub struct Service {
    pub publishes_ports: bool,
    pub restarts: bool,
    pub has_data_volume: bool,
}

#[derive(Clone)]
pub struct Mount {
    pub path: String,
    pub is_persistent: bool,
}

/// Returns the name of a variable without its Kafka prefix.
pub fn suffix(variable: &str) -> Option<&str> {
    variable.strip_prefix("KAFKA_CFG_").or(variable.strip_prefix("KAFKA_"))
}

pub fn is_broker_variable(name: &str) -> bool {
    let is_known = |it| is_listed(NODE_VARIABLES, it) || starts_with_any(it, BROKER_VARIABLES);
    name.starts_with("KAFKA_CFG_") || suffix(name).is_some_and(is_known)
}

impl Container {
    pub fn new(file: &str, name: Option<&str>, line: u32, addition: Addition) -> Self {
        let mut found = Found::new(file, Format::Environment);
        found.part = name.map(|it| printable(it).to_owned());
        Self {
            origin: found.at(line),
            found,
            image: None,
            build_directory: None,
            variables: Vec::new(),
            addition: Addition { scope: None, ..addition },
            script: None,
            replicas: None,
            is_optional: false,
            server_properties: None,
            mounts: None,
            service: None,
        }
    }

    pub fn image(&self) -> &str {
        self.image.as_deref().unwrap_or_default()
    }

    pub fn script(&self) -> &str {
        self.script.as_ref().map_or("", |it| &it.value)
    }

    pub fn variable(&self, name: &str) -> Option<&Pair> {
        self.variables.iter().rfind(|it| it.key == name)
    }

    /// Returns whether these are only variables, of a container that is defined elsewhere.
    pub fn is_partial(&self) -> bool {
        self.image.is_none() && self.build_directory.is_none()
    }

    pub fn has_kafka_image(&self) -> bool {
        is_listed(BROKER_IMAGES, base_name(self.image()).split([':', '@']).next().unwrap_or(""))
    }

    pub fn is_tool(&self) -> bool {
        contains_any(self.image(), TOOLS)
            || self.has_kafka_image() && !self.script().contains("connect")
    }

    /// A quick test that most containers fail.
    fn may_be_broker(&self) -> bool {
        self.script.is_some()
            || self.variables.iter().any(|variable| variable.key.starts_with("KAFKA_"))
            || self.has_kafka_image()
    }

    pub fn is_broker(&self) -> bool {
        let script = self.script();
        let mut names = self.variables.iter().filter(|it| it.value != "ignored").map(|it| &it.key);
        if !self.may_be_broker()
            || contains_any(self.image(), TOOLS)
            || self.image().contains("connect")
        {
            false
        } else if script.contains("kafka-server-start")
            || self.has_kafka_image() && (script.is_empty() || contains_any(script, START_COMMANDS))
        {
            true
        } else if self.is_partial() {
            names.any(|it| is_broker_variable(it))
        } else {
            // An application that shares a broker's `env_file` has its variables too.
            let is_named = |it: &str| contains_any(it, "kafka broker");
            let mut editable = self.variables.iter().filter(|it| it.location.path.is_some());
            let is_node = |it: &str| suffix(it).is_some_and(|it| is_listed(NODE_VARIABLES, it));
            !contains_any(script, "topic kafka-console zookeeper-server infinity /dev/null")
                && names.any(|it| is_node(it))
                && (self.found.part.as_deref().is_some_and(is_named)
                    || is_named(self.image())
                    || editable.any(|it| is_node(&it.key)))
        }
    }

    /// Returns the environment of an application.
    pub fn into_variables(mut self) -> VariableSet {
        if let Some(script) = &self.script {
            for word in command::words(&script.value).filter(|it| it.contains(['-', '='])) {
                let key = word.split('=').next().unwrap_or(word);
                let is_kafka = contains_any(&key.to_lowercase(), "kafka messaging stream acks");
                if is_kafka && may_affect_delivery(key)
                    || contains_any(key, "spring.profiles spring.config quarkus.profile .environm")
                {
                    self.found.unread(&script.location.origin, key, "is not read from a command");
                }
            }
        }
        let Found { file, mut names, part, notes, .. } = self.found;
        names.insert(0, file.to_string());
        let arguments = self.script.iter().flat_map(client_arguments).collect();
        VariableSet {
            names,
            part,
            pairs: self.variables,
            arguments,
            notes,
            addition: self.addition,
        }
    }
}

/// Returns the options of a command that only a Kafka client has, under Kafka's names.
fn client_arguments(script: &Pair) -> Vec<Pair> {
    let words: Vec<&str> = command::words(&script.value).flat_map(|word| word.split('=')).collect();
    let mut arguments = Vec::new();
    for (option, value) in words.iter().zip(words.iter().skip(1)) {
        if option.starts_with("--")
            && !value.starts_with("--")
            && let Some(name) = from_any_spelling(option).filter(|name| is_kafka_delivery(name))
        {
            let location = command::argument(script, &format!("{option}={{value}}"));
            arguments.push(Pair { key: name.to_owned(), value: (*value).to_owned(), location });
        }
    }
    arguments
}
