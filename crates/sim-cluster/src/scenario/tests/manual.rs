//! `sim script` names every key that a scenario may have.

use seedlog::config::AppConfig;

use super::parse;
use crate::app::Registry;

const MANUAL: &str = include_str!("../language.md");

/// Sections of Kafka's settings, which are not listed.
const SETTINGS: [&str; 7] =
    ["topic", "broker", "controller", "quorum", "producer", "consumer", "admin"];

/// All other tables: their headers, what they cannot do without, and where the manual begins to
/// tell of them.
const TABLES: [(&str, &str, &str); 15] = [
    ("", "", "```toml"),
    ("[transaction]", "", "```toml"),
    ("[cluster]", "", "\n[cluster]"),
    ("[[topics]]", "name = \"a\"", "\n[[topics]]"),
    ("[phases]", "", "\n[phases]"),
    ("[workload]", "", "\n[workload]"),
    ("[group]", "", "\n[group]"),
    ("[transactions]", "", "\n[transactions]"),
    ("[[draw]]", "of = [\"1\"]", "\n[[draw]]"),
    ("[network]", "", "\n[network]"),
    ("[disk]", "", "\n[disk]"),
    ("[clock]", "", "\n[clock]"),
    ("[atlas]", "", "\n[atlas]"),
    ("[[fault]]", "kind = \"crash\"", "\n[[fault]]"),
    ("[[step]]", "", "\n# Scripts"),
];

/// The keys of a table, as it lists them to whoever writes one that is like none of them.
fn keys(header: &str, needs: &str) -> Vec<String> {
    let text = format!("{header}\n{needs}\n{} = 1\n", "q".repeat(60));
    let told = parse(&text).expect_err("there is no such key");
    let (_, keys) = told.split_once("unknown key; one of: ").unwrap_or_else(|| panic!("{told}"));
    keys.split(", ").map(str::to_owned).collect()
}

/// What the manual says from there to the next table, or to the end of the part.
fn section(from: &str) -> &'static str {
    let (_, rest) = MANUAL.split_once(from).unwrap_or_else(|| panic!("{from:?} is not there"));
    let end = if from.contains('#') { "\n# " } else { "\n[" };
    rest.split(end).next().unwrap_or(rest)
}

/// Whether a text has a key as a word of its own.
fn names(text: &str, key: &str) -> bool {
    let is_part = |c: char| c.is_ascii_alphanumeric() || c == '-';
    text.match_indices(key).any(|(at, _)| {
        !text[..at].ends_with(is_part) && !text[at + key.len()..].starts_with(is_part)
    })
}

#[test]
fn the_manual_names_every_key_where_it_tells_of_its_table() {
    for (header, needs, from) in TABLES {
        for key in keys(header, needs) {
            let is_table = |name: &&str| MANUAL.contains(&format!("[{name}]"));
            let is_told = names(section(from), &key) || (header.is_empty() && is_table(&&*key));
            assert!(is_told, "{header} {key} is not in `sim script`");
        }
    }
}

#[test]
fn the_manual_names_every_key_of_applications_and_feeds() {
    let registry = Registry::built_in();
    let apps = registry.app_names().into_iter().filter_map(|name| registry.app(name));
    let feeds = registry.feed_names().into_iter().filter_map(|name| registry.feed(name));
    let own = apps.flat_map(|app| app.keys()).chain(feeds.flat_map(|feed| feed.keys()));
    for key in own.chain(AppConfig::NAMES) {
        assert!(names(MANUAL, key), "{key} is not in `sim script`");
    }
    for name in registry.app_names().into_iter().chain(registry.feed_names()) {
        assert!(MANUAL.contains(&format!("`{name}`")), "{name} is not in `sim script`");
    }
}

/// A table that is new is looked at, too.
#[test]
fn every_key_of_a_scenario_is_a_table_that_is_known_here_or_a_plain_value() {
    let plain = ["seed", "defects", "violates", "swarm", "conduct", "require", "client"];
    for key in keys("", "") {
        let is_here = TABLES.iter().any(|(header, ..)| header.trim_matches(['[', ']']) == key);
        let is_other = ["app", "feed", "claims"].contains(&&*key) || SETTINGS.contains(&&*key);
        assert!(is_here || is_other || plain.contains(&&*key), "{key}: add it to TABLES");
    }
}
