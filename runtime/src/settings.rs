//! Server settings under Kafka's names. They come from a file, the environment and the command
//! line, and later sources take precedence.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use java_properties::{LineContent, PropertiesIter};
use seedlog::config::{BrokerConfig, Pair, is_misspelled, known};
use toml::de::{DeTable, DeValue};

use crate::credentials::{Jaas, Mechanism};
use crate::error::SettingError;
use crate::providers::{Entry, Providers};

/// The prefix of environment variables that hold settings. The name follows in upper case, with `_`
/// for a dot and `__` for an underscore.
pub const PREFIX: &str = "SEEDLOG_SET_";

/// The setting that lists the controllers.
pub const VOTERS: &str = "controller.quorum.voters";

/// The settings that are specific to one node.
pub const PER_NODE_SETTINGS: [&str; 10] = [
    "node.id",
    "broker.id",
    VOTERS,
    "log.dirs",
    "log.dir",
    "listeners",
    "advertised.listeners",
    "inter.broker.listener.name",
    "controller.listener.names",
    "listener.security.protocol.map",
];

/// Returns the environment variables of this process whose names are valid Unicode.
pub fn environment_variables() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os().filter_map(|(name, value)| {
        Some((name.into_string().ok()?, value.to_string_lossy().into_owned()))
    })
}

/// Returns the environment variable for a setting.
pub fn variable(name: &str) -> String {
    let words: Vec<String> = name.split('_').map(|word| word.replace('.', "_")).collect();
    format!("{PREFIX}{}", words.join("__").to_uppercase())
}

/// The prefix of a per-listener setting: `listener.name.NAME.SETTING` or
/// `listener.name.NAME.MECHANISM.SETTING`.
const LISTENER_PREFIX: &str = "listener.name.";

/// Returns a setting name without its listener and mechanism prefix.
pub fn base_name(name: &str) -> &str {
    let Some(rest) = name.strip_prefix(LISTENER_PREFIX) else { return name };
    let rest = rest.split_once('.').map_or("", |(_, setting)| setting);
    let behind = |mechanism: Mechanism| {
        rest.strip_prefix(&mechanism.name().to_lowercase()).and_then(|rest| rest.strip_prefix('.'))
    };
    Mechanism::ALL.into_iter().find_map(behind).unwrap_or(rest)
}

/// Returns the listener that a setting applies to, in upper case, if it applies to only one.
pub fn listener_of(name: &str) -> Option<String> {
    Some(name.strip_prefix(LISTENER_PREFIX)?.split('.').next()?.to_uppercase())
}

/// The words in the names of the settings that concern security.
const SECURITY_WORDS: [&str; 12] = [
    "acl",
    "acls",
    "auth",
    "authorizer",
    "listener",
    "listeners",
    "principal",
    "sasl",
    "security",
    "ssl",
    "super",
    "tls",
];

/// Returns whether a file may have this name although it is not a setting. Kafka ignores such
/// names, which come from vendors, plugins and older versions. A typing error or a security setting
/// must not be ignored.
fn may_ignore(name: &str) -> bool {
    let plain = name.to_lowercase().replace(['_', '-'], ".");
    BrokerConfig::default().get(base_name(name)).is_none()
        && known::of_broker(base_name(name)).is_none()
        && !plain.split('.').any(|word| SECURITY_WORDS.contains(&word))
        && !["ssl", "sasl", "listener", "advertised.listener", "allow.everyone"]
            .iter()
            .any(|prefix| plain.starts_with(prefix))
        && !is_misspelled(&plain, &BrokerConfig::all_names())
}

/// Parses `name=value` for a server or one of its listeners.
fn pair(text: &str) -> Result<Pair, SettingError> {
    let (name, value) = text.split_once('=').ok_or(SettingError::NotAPair)?;
    let name = name.trim();
    if base_name(name).is_empty() {
        return Err(SettingError::NoSettingAfterListener);
    }
    let (_, value) = BrokerConfig::pair(&format!("{}={value}", base_name(name)))
        .map_err(SettingError::Rejected)?;
    // Kafka uses lower-case listener names in these prefixes.
    let key = if name.starts_with(LISTENER_PREFIX) { name.to_lowercase() } else { name.to_owned() };
    Ok((key, value))
}

/// Returns whether errors must omit the value of a `--set` argument, whose name may be misspelled.
#[cfg(feature = "cli")]
fn must_hide(name: &str, value: &str) -> bool {
    use seedlog_config_files::{holds_secret, is_secret_name};
    // A malformed value can name a secret without assigning it, as in `password "x"`.
    is_secret_name(name) || is_secret_name(value) || holds_secret(value)
}

/// Parses a `--set` argument. Config providers and their references are validated later, when all
/// providers are known.
#[cfg(feature = "cli")]
pub fn argument(text: &str) -> Result<Pair, SettingError> {
    let is_deferred = |name, value: &str| value.contains("${") || Providers::is_declaration(name);
    pair(text).or_else(|reason| match text.split_once('=') {
        Some((name, value)) if is_deferred(name, value) => Ok((name.into(), value.into())),
        _ => Err(reason),
    })
}

/// A setting's value and its source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourcedValue {
    pub value: String,
    pub location: String,
}

impl SourcedValue {
    pub fn parse<T>(
        &self,
        read: impl FnOnce(&str) -> Result<T, SettingError>,
    ) -> Result<T, SettingError> {
        read(&self.value).map_err(|reason| self.error(reason))
    }

    /// Formats an error about this value, prefixed with its source.
    pub fn error(&self, reason: impl Into<SettingError>) -> SettingError {
        reason.into().at(&self.location)
    }
}

/// The settings as they apply to one listener. For a client, the listener name is empty.
#[derive(Clone, Copy)]
pub struct Scope<'a> {
    pub settings: &'a Settings,
    pub listener: &'a str,
}

impl<'a> Scope<'a> {
    /// Returns the listener-specific value of a setting.
    pub fn prefixed(self, name: &str) -> Option<&'a SourcedValue> {
        let listener = self.listener.to_lowercase();
        self.settings.get(&format!("{LISTENER_PREFIX}{listener}.{name}"))
    }

    /// Returns the listener-specific value, or else the general one.
    pub fn get(self, name: &str) -> Option<&'a SourcedValue> {
        self.prefixed(name).or_else(|| self.settings.get(name))
    }

    pub fn number<T: FromStr>(self, name: &str, default: T) -> Result<T, SettingError> {
        let read = |text: &str| {
            text.trim().parse().map_err(|_| SettingError::NotNumeric { name: name.to_string() })
        };
        self.get(name).map_or(Ok(default), |given| given.parse(read))
    }

    pub fn millis(self, name: &str, default: u64) -> Result<Duration, SettingError> {
        self.number(name, default).map(Duration::from_millis)
    }

    /// Returns the name of the JAAS setting for a mechanism.
    pub fn jaas_name(self, mechanism: Mechanism) -> String {
        if self.listener.is_empty() {
            return JAAS.to_owned();
        }
        let scope = format!("{}.{}", self.listener, mechanism.name()).to_lowercase();
        format!("{LISTENER_PREFIX}{scope}.{JAAS}")
    }

    pub fn jaas(self, mechanism: Mechanism) -> Result<Option<Jaas>, SettingError> {
        let given = self.settings.get(&self.jaas_name(mechanism));
        given.map(|given| given.parse(|text| Jaas::read(text, mechanism))).transpose()
    }
}

const JAAS: &str = "sasl.jaas.config";

/// Settings by name.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Settings {
    values: BTreeMap<String, SourcedValue>,
    /// The name and source of each line of the file that is not a setting.
    pub ignored: Vec<(String, String)>,
    /// The names in the `--set` arguments of a server.
    argument_names: Vec<String>,
}

impl Settings {
    /// Merges the file, the environment and the `--set` arguments. Later sources take precedence.
    #[cfg(feature = "cli")]
    pub fn load(file: Option<&Path>, arguments: &[Pair]) -> Result<Settings, SettingError> {
        let mut others = from_variables(environment_variables());
        others.extend(arguments.iter().map(|(name, value)| {
            let shown = if must_hide(name, value) { String::new() } else { format!("={value}") };
            (name.clone(), value.clone(), format!("--set {name}{shown}"))
        }));
        let merged = Settings::merge(file.map_or_else(|| Ok(Vec::new()), lines)?, others)?;
        let argument_names = arguments.iter().map(|(name, _)| name.trim().to_owned()).collect();
        Ok(Settings { argument_names, ..merged })
    }

    /// Returns whether the value of a server's setting comes from `--set`.
    pub fn is_argument(&self, name: &str) -> bool {
        self.argument_names.iter().any(|other| other == name)
    }

    fn merge(mut file: Vec<Entry>, others: Vec<Entry>) -> Result<Settings, SettingError> {
        let providers = Providers::read(file.iter().chain(&others));
        let is_foreign =
            |(name, ..): &mut Entry| may_ignore(name) && !Providers::is_declaration(name);
        let ignored =
            file.extract_if(.., is_foreign).map(|(name, _, location)| (name, location)).collect();
        let mut settings = Settings { ignored, ..Settings::default() };
        for (name, value, location) in file.into_iter().chain(others) {
            if Providers::is_declaration(&name) {
                continue;
            }
            let value = providers.resolve(&value, lines);
            let parsed = value.and_then(|value| pair(&format!("{name}={value}")));
            let (name, value) = parsed.map_err(|error| {
                let has_name = error.to_string().contains(&name);
                if has_name { error.at(&location) } else { error.at(&name).at(&location) }
            })?;
            settings.values.insert(name, SourcedValue { value, location });
        }
        Ok(settings)
    }

    /// Removes and returns a setting.
    pub fn take(&mut self, name: &str) -> Option<SourcedValue> {
        self.values.remove(name)
    }

    pub fn get(&self, name: &str) -> Option<&SourcedValue> {
        self.values.get(name)
    }

    /// Returns the settings as they apply to one listener.
    pub fn of<'a>(&'a self, listener: &'a str) -> Scope<'a> {
        Scope { settings: self, listener }
    }

    /// Inserts a setting without validating it.
    pub fn put(&mut self, name: &str, value: &str, location: String) {
        let value = SourcedValue { value: value.trim().to_owned(), location };
        self.values.insert(name.to_owned(), value);
    }

    /// Applies the settings to the core's configuration, except for per-listener ones.
    pub fn apply(&self, config: &mut BrokerConfig) -> Result<(), SettingError> {
        let mut of_all = self.values.iter().filter(|(name, _)| !name.starts_with(LISTENER_PREFIX));
        of_all.try_for_each(|(name, given)| {
            config
                .set(name, &given.value)
                .map_err(|reason| given.error(SettingError::Rejected(reason)))
        })
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &SourcedValue)> {
        self.values.iter().map(|(name, given)| (&**name, given))
    }
}

/// Returns the settings among environment variables.
fn from_variables(variables: impl IntoIterator<Item = (String, String)>) -> Vec<Entry> {
    let mut entries = Vec::new();
    for (variable, value) in variables {
        let Some(suffix) = variable.strip_prefix(PREFIX) else { continue };
        let words: Vec<String> = suffix.split("__").map(|part| part.replace('_', ".")).collect();
        let name = words.join("_").to_lowercase();
        entries.push((name, value, format!("environment variable {variable}")));
    }
    entries
}

/// Reads a settings file. Returns the name, value and `file:line` of each setting.
pub fn lines(path: &Path) -> Result<Vec<Entry>, SettingError> {
    let shown = path.display();
    let bytes = std::fs::read(path)
        .map_err(|error| SettingError::Unreadable { path: path.into(), source: error })?;
    let is_toml = path.extension().is_some_and(|kind| kind.eq_ignore_ascii_case("toml"));
    let items = if is_toml { from_toml(&bytes) } else { from_properties(&bytes) };
    let items =
        items.map_err(|(line, reason)| SettingError::Syntax { path: path.into(), line, reason })?;
    let with_source = |(line, name, value)| (name, value, format!("{shown}:{line}"));
    Ok(items.into_iter().map(with_source).collect())
}

/// The line number, name and value of each setting, or the first error with its line number.
type Items = Result<Vec<(usize, String, String)>, (usize, String)>;

/// Parses a `.properties` file. If it is not Unicode, it is read as Latin-1, as in Java.
fn from_properties(bytes: &[u8]) -> Items {
    let text = seedlog_text::decode(bytes);
    let lines = match &text {
        Err(error) if bytes.contains(&0) => {
            return Err((error.line, "the file has NUL bytes; save it as UTF-8".to_owned()));
        }
        Ok(text) => PropertiesIter::new_with_encoding(text.as_bytes(), encoding_rs::UTF_8),
        Err(_) => PropertiesIter::new(bytes),
    };
    let mut items = Vec::new();
    for line in lines {
        let line = line.map_err(|error| (error.line_number().unwrap_or(1), error.to_string()))?;
        let number = line.line_number();
        if let LineContent::KVPair(name, value) = line.consume_content() {
            items.push((number, name, value));
        }
    }
    Ok(items)
}

/// Parses TOML with Kafka's names: `log.retention.ms = 1000`, or `retention.ms = 1000` in `[log]`.
fn from_toml(bytes: &[u8]) -> Items {
    let text = seedlog_text::decode(bytes)
        .map_err(|error| (error.line, "the file is not valid UTF-8".to_owned()))?;
    let line_at = |at: usize| 1 + text.bytes().take(at).filter(|byte| *byte == b'\n').count();
    let table = DeTable::parse(&text).map_err(|error| {
        let at = error.span().map_or(0, |span: Range<usize>| span.start);
        (line_at(at), error.message().to_owned())
    })?;
    let mut items = Vec::new();
    flatten(table.get_ref(), "", &line_at, &mut items)?;
    items.sort_unstable();
    Ok(items)
}

fn flatten(
    table: &DeTable<'_>,
    above: &str,
    line_at: &impl Fn(usize) -> usize,
    items: &mut Vec<(usize, String, String)>,
) -> Result<(), (usize, String)> {
    for (key, value) in table {
        let name = format!("{above}{}", key.get_ref());
        if let DeValue::Table(inner) = value.get_ref() {
            flatten(inner, &format!("{name}."), line_at, items)?;
            continue;
        }
        let line = line_at(value.span().start);
        let invalid = || (line, format!("{name}: expected text, a number, true, false or a list"));
        items.push((line, name.clone(), scalar(value.get_ref()).ok_or_else(invalid)?));
    }
    Ok(())
}

/// Formats a TOML value as it would appear in a `.properties` file.
fn scalar(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Integer(number) if number.radix() == 10 => Some(number.as_str().replace('_', "")),
        DeValue::Float(number) => Some(number.as_str().replace('_', "")),
        DeValue::Boolean(value) => Some(value.to_string()),
        DeValue::Array(items) => {
            let items = items.iter().map(|item| scalar(item.get_ref()));
            items.collect::<Option<Vec<String>>>().map(|items| items.join(","))
        }
        DeValue::Integer(_) | DeValue::Datetime(_) | DeValue::Table(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(name: &str, text: &[u8]) -> Result<Settings, String> {
        let path = std::env::temp_dir().join(format!("seedlog-{}-{name}", std::process::id()));
        std::fs::write(&path, text).expect("the write should succeed");
        let settings = lines(&path).and_then(|file| Settings::merge(file, Vec::new()));
        std::fs::remove_file(&path).expect("the file should be removed");
        settings.map_err(|error| {
            error.to_string().split_once(name).expect("the error should name the file").1.to_owned()
        })
    }

    fn retention(settings: &Settings) -> &str {
        &settings.values["log.retention.ms"].value
    }

    #[test]
    fn all_file_formats_yield_the_same_settings() {
        let texts = [
            ("plain.properties", "# mine\nlog.retention.ms=60000\n"),
            ("windows.properties", "\u{feff}log.retention.ms=60000\r\n\r\n"),
            ("spaced.properties", "  log.retention.ms : 60000"),
            ("folded.properties", "log.retention.ms=\\\n   60000\n"),
            ("dotted.toml", "log.retention.ms = 60_000"),
            ("nested.toml", "\u{feff}[log]\r\nretention.ms = \"60000\"\r\n"),
        ];
        for (name, text) in texts {
            let settings = file(name, text.as_bytes()).unwrap_or_else(|e| panic!("{name}{e}"));
            assert_eq!((settings.values.len(), retention(&settings)), (1, "60000"), "{name}");
        }
        let wide = "\u{feff}log.retention.ms=60000".encode_utf16().flat_map(u16::to_le_bytes);
        for bytes in [wide.collect(), b"# \xe9\nlog.retention.ms=60000".to_vec()] {
            assert_eq!(retention(&file("encoded.properties", &bytes).unwrap()), "60000");
        }
    }

    #[test]
    fn errors_name_the_file_and_line() {
        let cases: [(&str, &[u8], &str); 6] = [
            ("a.properties", b"\nlog.retention.ms=soon\n", ":2: log.retention.ms = \"soon\": exp"),
            ("b.properties", b"log.retentoin.ms=1", ":1: log.retentoin.ms: unknown setting; did"),
            ("c.toml", b"a = 1\nlog.retention.ms =\n", ":2: "),
            ("d.toml", b"\n\nlog.retention.ms = 1979-05-27", ":3: log.retention.ms: expected"),
            ("e.toml", b"x = \"\xff\"", ":1: the file is not valid UTF-8"),
            ("f.properties", b"a\0=\x001\0", ":1: the file has NUL bytes; save it as UTF-8"),
        ];
        for (name, text, expected) in cases {
            let error = file(name, text).expect_err(name);
            assert!(error.starts_with(expected), "{name}{error}");
        }
    }

    fn entry(name: &str, value: &str) -> Entry {
        (name.to_owned(), value.to_owned(), "file".to_owned())
    }

    #[test]
    fn the_environment_wins_over_a_file() {
        let merged = |variable: &str| {
            let variables = [variable, "LOG_RETENTION_MS"].map(|name| (name.into(), "5".into()));
            let file = vec![entry("log.retention.ms", "1"), entry("num.partitions", "3")];
            Settings::merge(file, from_variables(variables))
        };
        let settings = merged("SEEDLOG_SET_LOG_RETENTION_MS").expect("the input is valid");
        assert_eq!((settings.values.len(), retention(&settings)), (2, "5"));
        let error = merged("SEEDLOG_SET_LOG_RETENTOIN_MS").expect_err("the name is misspelled");
        assert!(
            error.to_string().starts_with("environment variable SEEDLOG_SET_LOG_RETENTOIN_MS: ")
        );
    }

    #[test]
    fn a_file_may_have_foreign_settings_but_no_unknown_security_setting() {
        let merged = |name| Settings::merge(vec![entry(name, "x")], Vec::new());
        for name in ["confluent.license", "zookeeper.connection.timeout.ms", "port", "retention.ms"]
        {
            assert_eq!(merged(name).expect(name).ignored, [(name.to_owned(), "file".to_owned())]);
        }
        for name in [
            "ssl.client.authentication",
            "SSL_CLIENT_AUTH",
            "listener.name.ssl.own",
            "num.partition",
        ] {
            assert!(merged(name).expect_err(name).to_string().contains(name));
        }
    }

    #[test]
    fn references_to_config_providers_are_replaced() {
        let path = std::env::temp_dir().join(format!("seedlog-{}-provided", std::process::id()));
        std::fs::write(&path, "days=7").expect("the write should succeed");
        let merged = |value: &str| {
            let class = "org.apache.kafka.common.config.provider.FileConfigProvider";
            let value = value.replace("FILE", &path.display().to_string());
            let declared =
                [entry("config.providers", "own"), entry("config.providers.own.class", class)];
            Settings::merge(declared.into(), vec![entry("log.retention.ms", &value)])
        };
        assert_eq!(retention(&merged("1${own:FILE:days}0").expect("the key exists")), "170");
        assert!(
            merged("${own:FILE:weeks}")
                .expect_err("no such key")
                .to_string()
                .contains("does not set weeks")
        );
        assert!(
            merged("${other:days}")
                .expect_err("no provider")
                .to_string()
                .contains("\"${other:days}\"")
        );
        std::fs::remove_file(&path).expect("the file should be removed");
    }
}
