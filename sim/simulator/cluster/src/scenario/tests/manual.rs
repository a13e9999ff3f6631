//! Checks that the reference (`sim script`) documents every scenario key.

use seedlog::config::AppConfig;

use crate::app::Registry;
use crate::scenario::Scenario;

const MANUAL: &str = include_str!("../language.md");

/// Sections of Kafka settings, whose keys the reference does not list.
const SETTINGS: [&str; 7] =
    ["topic", "broker", "controller", "quorum", "producer", "consumer", "admin"];

/// All other tables: the header, the required keys, and where the reference starts describing it.
const TABLES: [(&str, &str, &str); 16] = [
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
    ("[quota]", "", "\n[quota]"),
    ("[fault-budget]", "", "\n[fault-budget]"),
    ("[[fault]]", "kind = \"crash\"", "\n[[fault]]"),
    ("[[step]]", "", "\n# Scripts"),
];

/// Returns the keys of a table, from the error message for an unknown key.
fn keys(header: &str, needs: &str) -> Vec<String> {
    let text = format!("{header}\n{needs}\n{} = 1\n", "q".repeat(60));
    let error = Scenario::parse("s.toml", &text, &[]);
    let error = error.expect_err("the key is unknown").to_string();
    let (_, keys) = error.split_once("unknown key; one of: ").unwrap_or_else(|| panic!("{error}"));
    keys.split(", ").map(str::to_owned).collect()
}

/// Returns the reference from `from` to the next table or heading.
fn section(from: &str) -> &'static str {
    let (_, rest) = MANUAL.split_once(from).unwrap_or_else(|| panic!("{from:?} is not there"));
    let end = if from.contains('#') { "\n# " } else { "\n[" };
    rest.split(end).next().unwrap_or(rest)
}

/// Returns whether `text` contains `key` as a whole word.
fn names(text: &str, key: &str) -> bool {
    let is_part = |c: char| c.is_ascii_alphanumeric() || c == '-';
    text.match_indices(key).any(|(at, _)| {
        !text[..at].ends_with(is_part) && !text[at + key.len()..].starts_with(is_part)
    })
}

#[test]
fn the_manual_names_every_key_in_the_section_of_its_table() {
    for (header, needs, from) in TABLES {
        for key in keys(header, needs) {
            let is_table = |name: &&str| MANUAL.contains(&format!("[{name}]"));
            let is_documented =
                names(section(from), &key) || (header.is_empty() && is_table(&&*key));
            assert!(is_documented, "{header} {key} is not in `sim script`");
        }
    }
}

#[test]
fn the_manual_names_every_key_of_applications_and_feeds() {
    let registry = Registry::built_in();
    let apps = registry.app_names().into_iter().filter_map(|name| registry.app(name));
    let feeds = registry.feed_names().into_iter().filter_map(|name| registry.feed(name));
    let kind_keys = apps.flat_map(|app| app.keys()).chain(feeds.flat_map(|feed| feed.keys()));
    for key in kind_keys.chain(AppConfig::NAMES) {
        assert!(names(MANUAL, key), "{key} is not in `sim script`");
    }
    for name in registry.app_names().into_iter().chain(registry.feed_names()) {
        assert!(MANUAL.contains(&format!("`{name}`")), "{name} is not in `sim script`");
    }
}

/// Ensures that a new table is added to `TABLES`.
#[test]
fn every_top_level_key_is_covered_by_these_tests() {
    let plain = [
        "seed",
        "defects",
        "violates",
        "swarm",
        "aim",
        "aim-early-commits",
        "conformance",
        "require",
        "client",
        "include",
    ];
    for key in keys("", "") {
        let is_here = TABLES.iter().any(|(header, ..)| header.trim_matches(['[', ']']) == key);
        let is_other = ["app", "feed", "claims"].contains(&&*key) || SETTINGS.contains(&&*key);
        assert!(is_here || is_other || plain.contains(&&*key), "{key}: add it to TABLES");
    }
}
