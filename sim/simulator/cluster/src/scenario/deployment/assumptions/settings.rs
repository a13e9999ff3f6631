//! The settings whose value a user can state, and what each puts at risk.

use seedlog_config_files::Scope;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    Producer,
    Consumer,
    Streams,
    Topic,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Setting {
    pub name: &'static str,
    pub owner: Owner,
    /// The ends of the keys that stand for it, in lower case and without separators.
    ends: &'static str,
    /// The safe value is the first, and a risky one the second.
    values: &'static [&'static str],
    /// The least valid number, if it takes any number.
    least: Option<u32>,
    pub risk: &'static str,
}

pub const REPLICAS: &str = "replicas";
pub const MIN_IN_SYNC: &str = "min.insync.replicas";

pub static SETTINGS: [Setting; 11] = [
    Setting {
        name: "acks",
        owner: Owner::Producer,
        ends: "acks",
        values: &["all", "1", "0"],
        least: None,
        risk: "acks=1 or acks=0 loses records when a broker fails",
    },
    Setting {
        name: "enable.idempotence",
        owner: Owner::Producer,
        ends: "idempotence idempotent",
        values: &["true", "false"],
        least: None,
        risk: "enable.idempotence=false duplicates and reorders records",
    },
    Setting {
        name: "retries",
        owner: Owner::Producer,
        ends: "producerretries kafkaretries sendmaxretries",
        values: &["2147483647", "0"],
        least: Some(0),
        risk: "few retries make sends fail when a leader changes",
    },
    Setting {
        name: "enable.auto.commit",
        owner: Owner::Consumer,
        ends: "autocommit autocommitenable",
        values: &["false", "true"],
        least: None,
        risk: "enable.auto.commit=true can skip records when a consumer crashes",
    },
    Setting {
        name: "enable.auto.offset.store",
        owner: Owner::Consumer,
        ends: "autooffsetstore",
        values: &["false", "true"],
        least: None,
        risk: "enable.auto.offset.store=true lets automatic commits skip records",
    },
    Setting {
        name: "auto.offset.reset",
        owner: Owner::Consumer,
        ends: "offsetreset",
        values: &["earliest", "latest", "none"],
        least: None,
        risk: "auto.offset.reset=latest skips the first records of a new partition",
    },
    Setting {
        name: "isolation.level",
        owner: Owner::Consumer,
        ends: "isolationlevel",
        values: &["read_committed", "read_uncommitted"],
        least: None,
        risk: "isolation.level=read_uncommitted delivers the records of aborted transactions",
    },
    Setting {
        name: "processing.guarantee",
        owner: Owner::Streams,
        ends: "processingguarantee",
        values: &["exactly_once_v2", "at_least_once"],
        least: None,
        risk: "processing.guarantee=at_least_once duplicates output after a crash",
    },
    Setting {
        name: REPLICAS,
        owner: Owner::Topic,
        ends: "replicationfactor",
        values: &["3", "1"],
        least: Some(1),
        risk: "a topic with one replica loses records when its broker fails",
    },
    Setting {
        name: MIN_IN_SYNC,
        owner: Owner::Topic,
        ends: "mininsyncreplicas",
        values: &["2", "1"],
        least: Some(1),
        risk: "min.insync.replicas=1 loses records if a leader fails while its followers lag",
    },
    Setting {
        name: "unclean.leader.election.enable",
        owner: Owner::Topic,
        ends: "uncleanleaderelectionenable",
        values: &["false", "true"],
        least: None,
        risk: "unclean.leader.election.enable=true lets a broker that lacks records take over",
    },
];

impl Setting {
    pub fn named(name: &str) -> Option<&'static Setting> {
        SETTINGS.iter().find(|setting| setting.name == name)
    }

    /// Returns the setting that a key in any spelling seems to stand for.
    pub fn of_key(key: &str) -> Option<&'static Setting> {
        let letters = key.to_lowercase().replace(['.', '_', '-'], "");
        let is_of_internal_topic =
            ["offsets", "storage", "statelog"].iter().any(|word| letters.contains(word));
        let matches = |setting: &&Setting| {
            setting.ends.split(' ').any(|end| letters.ends_with(end))
                && !(setting.owner == Owner::Topic && is_of_internal_topic)
        };
        Setting::named(key).or_else(|| SETTINGS.iter().find(matches))
    }

    pub fn safe_value(&self) -> &'static str {
        self.values[0]
    }

    pub fn risky_value(&self) -> &'static str {
        self.values[1]
    }

    /// Returns a value in Kafka's spelling, if it is valid.
    pub fn validated(&self, text: &str) -> Option<String> {
        let text = if text == "-1" && self.name == "acks" { "all" } else { text };
        if let Some(least) = self.least {
            let limit = if self.owner == Owner::Topic { 18 } else { i32::MAX.unsigned_abs() };
            let number = text.parse().ok().filter(|number| (least..=limit).contains(number))?;
            return Some(number.to_string());
        }
        self.values
            .iter()
            .find(|value| value.eq_ignore_ascii_case(text))
            .map(|value| (*value).into())
    }

    pub fn expected(&self) -> String {
        match self.least {
            Some(_) => format!("a number such as {}", self.safe_value()),
            None => self.values.join(" or "),
        }
    }

    /// Returns the scope of its entries. Those of a topic are the defaults of the brokers.
    pub fn scope(&self) -> Scope {
        match self.owner {
            Owner::Producer => Scope::Producer,
            Owner::Consumer => Scope::Consumer,
            Owner::Streams => Scope::Streams,
            Owner::Topic => Scope::Broker,
        }
    }

    pub fn entry_name(&self) -> &'static str {
        if self.name == REPLICAS { "default.replication.factor" } else { self.name }
    }
}
