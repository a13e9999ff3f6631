//! Reads sections of Kafka settings, which keep Kafka's names.

use super::read::{Table, suggestion};
use super::text::{Error, Place, Text};

/// One section of Kafka settings.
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

/// The same, over what is set already.
pub(super) fn set_all<C>(
    config: &mut C,
    root: &mut Table<'_>,
    section: &'static str,
    known: &[&str],
    set: fn(&mut C, &str, &str) -> Result<(), String>,
) -> Result<(), Error> {
    let Some(table) = root.table(section)? else { return Ok(()) };
    for (place, name, value) in table.settings() {
        set(config, &name, &value).map_err(|what| {
            root.error(&format!("{section}.{name}"), place, what, &setting_cure(&name, known))
        })?;
    }
    Ok(())
}

/// How to mend a setting: its name, unless that is known.
pub(super) fn setting_cure(name: &str, known: &[&str]) -> String {
    if known.contains(&name) { String::new() } else { suggestion(name, known) }
}

/// Where a table gives a setting.
pub(super) fn place_in(table: Table<'_>, name: &str) -> Option<Place> {
    table.settings().into_iter().find(|(_, key, _)| key == name).map(|(place, ..)| place)
}

/// Where the text itself gives a setting of a section.
pub(super) fn place_of_setting(text: &Text, section: &'static str, name: &str) -> Option<Place> {
    place_in(Table::root(text).table(section).ok()??, name)
}
