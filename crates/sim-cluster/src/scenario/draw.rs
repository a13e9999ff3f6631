//! Reads `[[draw]]`: settings that every run draws for itself, as no claim should depend on them.

use super::read::Table;
use super::text::{Error, Place};

/// One setting, and what it may be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DrawnSetting {
    /// `consumer.partition.assignment.strategy`.
    pub key: String,
    pub of: Vec<String>,
    /// The number of its random stream: what others draw does not depend on this one.
    pub(super) number: u64,
    pub(super) place: Place,
}

impl DrawnSetting {
    /// Reads all `[[draw]]` but those whose setting a `--set` gives.
    ///
    /// # Errors
    /// The first thing that is wrong, with its place and its cure.
    pub(super) fn read(
        root: &mut Table<'_>,
        overrides: &[String],
    ) -> Result<Vec<DrawnSetting>, Error> {
        let tables = root.tables("draw")?;
        let read = |(number, mut table): (u64, Table<'_>)| {
            let place = table.place_of("key");
            let key = table.string("key")?.unwrap_or_default();
            let of: Vec<String> = table.strings("of")?.into_iter().map(|(_, text)| text).collect();
            if of.is_empty() {
                let cure = "add of = [\"..\", \"..\"]";
                return Err(table.error("of", place, "nothing to draw", cure));
            }
            table.end()?;
            Ok(DrawnSetting { key, of, number, place })
        };
        let mut draws: Vec<DrawnSetting> = (0..).zip(tables).map(read).collect::<Result<_, _>>()?;
        draws.retain(|draw| !overrides.iter().any(|set| draw.is_settled(set)));
        Ok(draws)
    }

    /// Whether a `--set` says what would be drawn, for all or for one application.
    fn is_settled(&self, set: &str) -> bool {
        let key = set.split_once('=').map_or(set, |(key, _)| key).trim();
        let of_app = key.strip_prefix("app.").and_then(|key| key.split_once('.'));
        let of_apps = self.key.split_once('.').filter(|(section, _)| *section != "group");
        key == self.key
            || of_app.is_some_and(|(_, own)| of_apps.is_some_and(|(_, name)| own == name))
    }
}
