//! Reads sections of Kafka settings, which keep Kafka's names.

use super::read::{Table, suggestion};
use super::text::{Error, Location, Text};

/// Reads one section of Kafka settings over the defaults.
pub(super) fn settings<C: Default>(
    root: &mut Table<'_>,
    section: &'static str,
    known: &[&str],
    set: fn(&mut C, &str, &str) -> Result<(), String>,
) -> Result<C, Error> {
    let mut config = C::default();
    set_all(&mut config, root, section, known, set)?;
    Ok(config)
}

/// Reads one section of Kafka settings into an existing `config`.
pub(super) fn set_all<C>(
    config: &mut C,
    root: &mut Table<'_>,
    section: &'static str,
    known: &[&str],
    set: fn(&mut C, &str, &str) -> Result<(), String>,
) -> Result<(), Error> {
    let Some(table) = root.table(section)? else { return Ok(()) };
    for (location, name, value) in table.settings() {
        set(config, &name, &value).map_err(|message| {
            root.error(&format!("{section}.{name}"), location, message, &setting_hint(&name, known))
        })?;
    }
    Ok(())
}

/// Suggests a setting name, or returns an empty string if `name` is known.
pub(super) fn setting_hint(name: &str, known: &[&str]) -> String {
    if known.contains(&name) { String::new() } else { suggestion(name, known) }
}

/// Returns the location of a setting in `table`.
pub(super) fn location_in(table: Table<'_>, name: &str) -> Option<Location> {
    table.settings().into_iter().find(|(_, key, _)| key == name).map(|(location, ..)| location)
}

/// Returns the location of a setting in `section`, or `None` if the scenario does not set it.
pub(super) fn setting_location(text: &Text, section: &'static str, name: &str) -> Option<Location> {
    location_in(Table::root(text).table(section).ok()??, name)
}
