//! Adapts causes and fixes to the user's client libraries.

use seedlog::config::{ConsumerConfig, ProducerConfig};

use seedlog_cluster::scenario::catalog::{Section, name_in, setting_in};
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_cluster::scenario::deployment::Change;
use seedlog_cluster::scenario::{Client, Scenario};
use seedlog_commands::analysis::verify::combined;
use seedlog_run::delivery::{Fix, Statement};

const IDEMPOTENCE: &str = "producer.enable.idempotence=true";
const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";

/// Sarama allocates memory for each possible retry of each partition, so a huge limit crashes it.
/// With its default backoff, this one lasts five minutes.
const SARAMA_RETRIES: u32 = 3_000;

pub const KAFKAJS_IDEMPOTENCE: &str =
    "let readers deduplicate, because the idempotent producer of KafkaJS can lose records";

/// The keys of the scenario that the files give, which include the client libraries.
#[derive(Clone, Copy)]
pub struct Clients<'a>(pub &'a toml::Table);

/// Returns the section, name and value of a `--set` argument that configures a client.
fn setting(set: &str) -> Option<(Section, &str, &str)> {
    let (key, value) = set.split_once('=')?;
    match key.split_once('.')? {
        ("producer", name) => Some((Section::Producer, name, value)),
        ("consumer", name) => Some((Section::Consumer, name, value)),
        ("group", "commit") => Some((Section::Consumer, "enable.auto.commit", "false")),
        _ => None,
    }
}

impl Clients<'_> {
    fn of(self, section: Section) -> Client {
        let name = self.0.get("client").map(|both| both.get(section.name()).unwrap_or(both));
        name.and_then(|name| Client::parse(name.as_str()?)).unwrap_or(Client::Java)
    }

    /// Returns whether a key of the user's files stands for a simulated setting.
    pub fn is_name_of(self, key: &str, setting: &str) -> bool {
        let mut sections = [Section::Producer, Section::Consumer].into_iter();
        key == setting
            || setting == "replicas" && key == "default.replication.factor"
            || sections.any(|section| name_in(self.of(section), section, setting) == Some(key))
    }

    /// Rewrites each `name=value` in a cause as the client's users write it.
    pub fn reword(self, statement: &mut Statement) {
        let native_name = |word: &str| -> Option<String> {
            let (name, value) = word.split_once('=')?;
            let is_in = |names: &[&str]| names.contains(&name);
            let section = match (is_in(ProducerConfig::NAMES), is_in(ConsumerConfig::NAMES)) {
                (false, false) => return None,
                (true, is_both) if !is_both || statement.group.is_none() => Section::Producer,
                _ => Section::Consumer,
            };
            setting_in(self.of(section), section, name, value)
        };
        let words = statement.why.split(' ').map(|word| {
            let bare = word.trim_matches(['(', ')', ',', ';', ':']);
            native_name(bare).map_or_else(|| word.into(), |name| word.replace(bare, &name))
        });
        statement.why = words.collect::<Vec<_>>().join(" ");
    }

    /// Returns whether idempotence would risk a loss for a benefit that no claim asks for.
    pub fn avoids_idempotence(self) -> bool {
        let claims = self.0.get("claims").and_then(toml::Value::as_table);
        let needs_it = [ClaimKind::Duplicated, ClaimKind::Reordered, ClaimKind::Misordered];
        let mut keys = claims.into_iter().flat_map(toml::Table::keys);
        self.of(Section::Producer) == Client::KafkaJs
            && !keys.any(|key| {
                needs_it.iter().any(|kind| [kind.key(), kind.json_key()].contains(&&**key))
            })
    }

    /// Returns a fix for these clients that avoids their known issues, or `None` if there is none.
    pub fn adapt(self, mut fix: Fix) -> Option<Fix> {
        if fix.set.iter().any(|set| set == IDEMPOTENCE) {
            if self.avoids_idempotence() {
                return None;
            } else if self.of(Section::Producer) == Client::Librdkafka {
                let cost = "one request at a time, which avoids a known loss in librdkafka".into();
                fix = combined(&fix, &Fix { set: vec![format!("producer.{IN_FLIGHT}=1")], cost });
            }
        }
        for set in &mut fix.set {
            let Some((section, name, value)) = setting(set) else { continue };
            let client = self.of(section);
            name_in(client, section, name)?;
            // A timeout that suffices for one failure is rarely enough for the next.
            if name == "delivery.timeout.ms" {
                let default = client.producer(false).delivery_timeout.as_millis();
                *set = format!("producer.{name}={}", default.max(value.parse().ok()?));
            } else if name == "retries" && client == Client::Sarama {
                *set = format!("producer.{name}={}", SARAMA_RETRIES.min(value.parse().ok()?));
            }
        }
        Some(fix)
    }

    /// Returns the parts of a fix that the user has to write. With idempotence, KafkaJS limits the
    /// requests in flight by itself.
    pub fn explicit_settings(self, fix: &Fix) -> Vec<String> {
        let mut settings = fix.set.clone();
        if self.enables_idempotence_of_kafkajs(fix) {
            settings.retain(|set| setting(set) != Some((Section::Producer, IN_FLIGHT, "5")));
        }
        settings
    }

    fn enables_idempotence_of_kafkajs(self, fix: &Fix) -> bool {
        self.of(Section::Producer) == Client::KafkaJs
            && fix.set.iter().any(|set| set == IDEMPOTENCE)
    }

    /// Returns the change to the code without which a fix would expose a known issue.
    pub fn precaution(self, fix: &Fix) -> Option<Change> {
        let text = "await each send before the next, or KafkaJS can lose records".into();
        let change = Change { file: "producer code".into(), line: None, text, under: None };
        self.enables_idempotence_of_kafkajs(fix).then_some(change)
    }

    /// Returns whether librdkafka, if it is used, starts with the timeouts of a scenario.
    pub fn accept(self, scenario: &Scenario) -> bool {
        let Scenario { producer, consumer, .. } = scenario;
        let is_set = |name: &str| {
            self.0.get("producer").is_some_and(|table| table.get(name).is_some())
                || scenario.overrides.iter().any(|it| it.starts_with(&format!("producer.{name}=")))
        };
        let limit = producer.transaction_timeout;
        let outlasts = is_set("delivery.timeout.ms") && producer.delivery_timeout > limit
            || is_set("request.timeout.ms") && producer.request_timeout >= limit;
        let conflicts = [
            (Section::Producer, scenario.transactions.is_some() && outlasts),
            (Section::Consumer, consumer.max_poll_interval < consumer.session_timeout),
        ];
        !conflicts.iter().any(|(section, has)| *has && self.of(*section) == Client::Librdkafka)
    }

    /// Returns the changes that a fix needs in clients that are configured in code.
    pub fn code_changes(self, fix: &Fix) -> Vec<Change> {
        let change = |(section, name, value): (Section, &str, &str)| {
            let client = self.of(section);
            let more = match client {
                Client::Java | Client::Librdkafka => return None,
                Client::Sarama if name == "enable.idempotence" => " and Net.MaxOpenRequests=1",
                Client::Sarama | Client::KafkaJs => "",
            };
            let text = format!("set {}{more}", setting_in(client, section, name, value)?);
            Some(Change { file: format!("{} code", section.name()), line: None, text, under: None })
        };
        self.explicit_settings(fix).iter().filter_map(|set| change(setting(set)?)).collect()
    }
}
