//! How a client library is described.

use seedlog_text::is_listed;

use crate::files::Ecosystem;
use crate::key::{Key, Role};
use crate::text::last_name;

/// The simulated client that behaves most like a library.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preset {
    Java,
    /// The Java client in a listener container of Spring.
    Spring,
    Librdkafka,
    Sarama,
    KafkaJs,
}

/// A client library. Its lists are separated by spaces.
#[derive(Debug)]
pub struct Library {
    pub name: &'static str,
    pub(crate) ecosystem: Ecosystem,
    /// Its names in build files.
    pub(crate) packages: &'static str,
    /// The starts of the paths by which code imports it.
    pub(crate) imports: &'static str,
    pub(crate) producer: Preset,
    pub(crate) consumer: Preset,
    pub(crate) constructors: &'static [Constructor],
    pub(crate) options: &'static [&'static [Spelling]],
    /// The types and functions that create a configuration from their arguments.
    pub(crate) builders: &'static str,
    /// The keys whose values have further options.
    pub(crate) nested: &'static str,
    /// Pairs of `name=value` in Kafka's spelling that replace those of the presets.
    pub(crate) defaults: &'static str,
    /// The defaults of older versions, the oldest first.
    pub(crate) former: &'static [Former],
}

#[derive(Debug)]
pub struct Former {
    /// The first major and minor version without these defaults.
    pub before: [u32; 2],
    pub defaults: &'static str,
}

/// The calls that create one kind of client.
#[derive(Debug)]
pub struct Constructor {
    pub names: &'static str,
    pub role: Role,
    pub takes: Takes,
    pub defaults: &'static str,
    /// The methods of the client that take further options.
    pub methods: &'static str,
    /// Words of which the module must have one.
    pub needs: &'static str,
}

/// Where the configuration of a constructor is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takes {
    Argument(usize),
    Arguments,
    Keywords,
    /// In a struct literal, and in later assignments to its fields.
    Fields,
    /// In the object whose method it is.
    Receiver,
    /// In the methods that are called on its result.
    Methods,
    /// In a Ruby block.
    Block,
    /// In the literal that has this constant.
    Literal,
    /// In the files of a framework, and then in its arguments.
    Overrides,
    /// Only in the files of a framework.
    Nothing,
    /// Somewhere that is not read.
    Unknown,
}

/// How a library writes a setting.
#[derive(Debug)]
pub struct Spelling {
    pub key: Key,
    /// A fix uses the first name.
    pub names: &'static str,
    /// Pairs of the library's and Kafka's value. A fix uses the first that matches.
    pub values: &'static str,
    /// How much the library's number exceeds Kafka's.
    pub excess: u32,
}

/// Returns the value of a key in a list of defaults.
pub fn listed_default(defaults: &'static str, key: Key) -> Option<&'static str> {
    defaults.split(' ').find_map(|pair| pair.strip_prefix(key.name())?.strip_prefix('='))
}

impl Spelling {
    /// Translates a literal or the name of a constant of the library. An empty result means that
    /// the default applies.
    pub fn read(&self, text: &str) -> Option<String> {
        let mut pairs = self.values.split(' ').filter_map(|pair| pair.split_once('='));
        if let Some((_, value)) =
            pairs.find(|(own, _)| last_name(own).trim_end_matches("()") == text)
        {
            return Some(value.into());
        }
        let is_unlimited = is_listed(
            "MAX_VALUE MaxValue MAX_SAFE_INTEGER MaxInt MaxInt32 maxsize Infinity inf",
            text,
        );
        let value = self.key.validated(if is_unlimited { "2147483647" } else { text })?;
        Some(
            value
                .parse::<u32>()
                .map_or(value, |number| number.saturating_sub(self.excess).to_string()),
        )
    }
}

impl Library {
    pub(crate) fn preset(&self, role: Role) -> Preset {
        if role == Role::Consumer { self.consumer } else { self.producer }
    }

    pub(crate) fn spellings(&self) -> impl Iterator<Item = &'static Spelling> + use<> {
        self.options.iter().copied().flatten()
    }

    pub(crate) fn spelling(&self, name: &str) -> Option<&'static Spelling> {
        self.spellings().find(|spelling| is_listed(spelling.names, name))
    }

    pub(crate) fn has_option(&self, key: Key) -> bool {
        self.spellings().any(|spelling| spelling.key == key)
    }

    pub(crate) fn is_imported_by(&self, path: &str) -> bool {
        let mut rests =
            self.imports.split_whitespace().filter_map(|start| path.strip_prefix(start));
        rests.any(|rest| rest.is_empty() || rest.starts_with(['.', '/']))
    }

    /// Returns the instruction that gives a setting a value, or `None` if the library cannot.
    pub(crate) fn fix(&self, key: Key, value: &str) -> Option<String> {
        if self.name == "kafka-go" && key == Key::AutoCommit {
            return Some("read with FetchMessage, and call CommitMessages after processing".into());
        }
        let spelling = self.spellings().find(|spelling| spelling.key == key)?;
        let name = spelling.names.split(' ').next()?;
        let mut pairs = spelling.values.split(' ').filter_map(|pair| pair.split_once('='));
        let written = match pairs.find(|(_, kafkas)| *kafkas == value) {
            Some(("present", _)) => return Some(format!("add {name}()")),
            Some(("absent", _)) => return Some(format!("remove {name}()")),
            Some((own, _)) => own.into(),
            None if let Ok(number) = value.parse::<i32>() => {
                number.saturating_add_unsigned(spelling.excess).to_string()
            }
            None if !matches!(value, "true" | "false") => format!("\"{value}\""),
            None if self.ecosystem == Ecosystem::Python => {
                value.replace('t', "T").replace('f', "F")
            }
            None => value.into(),
        };
        let needs_more = self.producer == Preset::Sarama && key == Key::Idempotence;
        let more = if needs_more {
            ", and Net.MaxOpenRequests to 1"
        } else if key == Key::AutoCommit && self.consumer != Preset::Spring {
            ", and commit after processing"
        } else {
            ""
        };
        Some(format!("set {name} to {written}{more}"))
    }
}
