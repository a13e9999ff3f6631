//! Replaces references such as `${env:NAME}` in the values of settings (KIP-421).

use std::collections::BTreeMap;
use std::path::Path;

use seedlog::config::known::items;

use crate::error::SettingError;

/// The setting that lists the providers, and the prefix of their own settings.
const PROVIDERS: &str = "config.providers";

/// The package of the providers that come with Kafka.
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

/// The name, value and source of a setting.
pub type Entry = (String, String, String);

/// Reads the settings in a properties file.
type ReadFile = fn(&Path) -> Result<Vec<Entry>, SettingError>;

/// The class of each declared provider.
pub struct Providers(BTreeMap<String, String>);

impl Providers {
    /// Finds the declared providers. Later entries take precedence.
    pub fn read<'a>(entries: impl Iterator<Item = &'a Entry>) -> Providers {
        let all: BTreeMap<&str, &str> =
            entries.map(|(name, value, _)| (&**name, &**value)).collect();
        let class = |name: &str| all.get(&*format!("{PROVIDERS}.{name}.class")).copied();
        let names = items(all.get(PROVIDERS).copied().unwrap_or_default());
        Providers(
            names
                .map(|name| (name.into(), class(name).unwrap_or_default().trim().into()))
                .collect(),
        )
    }

    /// Returns whether a setting declares providers.
    pub fn is_declaration(name: &str) -> bool {
        let rest = name.strip_prefix(PROVIDERS);
        rest.is_some_and(|rest| rest.is_empty() || rest.ends_with(".class"))
    }

    /// Replaces the references to declared providers, and leaves all other text unchanged.
    pub fn resolve(&self, mut rest: &str, read_file: ReadFile) -> Result<String, SettingError> {
        let mut resolved = String::new();
        while let Some((before, behind)) = rest.split_once("${")
            && let Some((reference, after)) = behind.split_once('}')
        {
            let declared =
                reference.split_once(':').and_then(|(name, key)| Some((self.0.get(name)?, key)));
            let value = declared.map(|(class, key)| look_up(class, key, read_file)).transpose();
            let value = value.map_err(|reason| reason.at(format!("${{{reference}}}")))?;
            resolved += before;
            resolved += &value.unwrap_or_else(|| format!("${{{reference}}}"));
            rest = after;
        }
        Ok(resolved + rest)
    }
}

/// Returns the value of `[PATH:]KEY` from a provider.
fn look_up(class: &str, reference: &str, read_file: ReadFile) -> Result<String, SettingError> {
    let (path, key) = reference.split_once(':').unwrap_or(("", reference));
    match class.strip_prefix(PACKAGE) {
        Some("EnvVarConfigProvider") => std::env::var(key).map_err(SettingError::Variable),
        Some("FileConfigProvider") => {
            let found = read_file(Path::new(path))?.into_iter().rfind(|(name, ..)| name == key);
            found.map(|(_, value, _)| value).ok_or_else(|| SettingError::MissingKey {
                path: path.to_string(),
                key: key.to_string(),
            })
        }
        Some("DirectoryConfigProvider") => {
            std::fs::read_to_string(Path::new(path).join(key)).map_err(SettingError::ProviderFile)
        }
        Some(_) | None => Err(SettingError::UnsupportedProvider {
            class: class.to_string(),
            package: PACKAGE.trim_end_matches('.'),
        }),
    }
}
