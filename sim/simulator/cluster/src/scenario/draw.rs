//! Reads `[[draw]]`: settings that each run picks by seed, because no claim should depend on them.

use super::read::Table;
use super::text::{Error, Location};

/// A setting and its possible values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DrawnSetting {
    /// The dotted key, such as `consumer.partition.assignment.strategy`.
    pub key: String,
    pub of: Vec<String>,
    /// The index of its random stream, which keeps the draws independent of each other.
    pub(super) number: u64,
    pub(super) location: Location,
}

impl DrawnSetting {
    /// Reads all `[[draw]]` tables, except those whose setting is given by `--set`.
    ///
    /// # Errors
    /// Returns the first error, with its location and a suggested fix.
    pub(super) fn read(
        root: &mut Table<'_>,
        overrides: &[String],
    ) -> Result<Vec<DrawnSetting>, Error> {
        let tables = root.tables("draw")?;
        let read = |(number, mut table): (u64, Table<'_>)| {
            let location = table.place_of("key");
            let key = table.string("key")?.unwrap_or_default();
            let of: Vec<String> = table.strings("of")?.into_iter().map(|(_, text)| text).collect();
            if of.is_empty() {
                let fix = "add of = [\"..\", \"..\"]";
                return Err(table.error("of", location, "no values to draw from", fix));
            }
            table.end()?;
            Ok(DrawnSetting { key, of, number, location })
        };
        let mut draws: Vec<DrawnSetting> = (0..).zip(tables).map(read).collect::<Result<_, _>>()?;
        draws.retain(|draw| !overrides.iter().any(|set| draw.is_overridden_by(set)));
        Ok(draws)
    }

    /// Returns whether a `--set` overrides this setting, globally or for one application.
    fn is_overridden_by(&self, set: &str) -> bool {
        let key = set.split_once('=').map_or(set, |(key, _)| key).trim();
        let of_app = key.strip_prefix("app.").and_then(|key| key.split_once('.'));
        let of_apps = self.key.split_once('.').filter(|(section, _)| *section != "group");
        key == self.key
            || of_app.is_some_and(|(_, setting)| of_apps.is_some_and(|(_, name)| setting == name))
    }
}
