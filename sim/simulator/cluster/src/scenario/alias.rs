//! Former names of scenario keys, which files, `--set` and recordings can still use.
//!
//! `Text::parse_scenario` replaces them before any key is read, so the rest of the parser and its
//! error messages use only the current names.

/// A key that was renamed.
pub(super) struct Alias {
    parent: Parent,
    old: &'static str,
    new: &'static str,
}

/// Where an alias applies.
#[derive(PartialEq, Eq)]
enum Parent {
    /// Directly in the table with this name. The top-level table has an empty name.
    Table(&'static str),
    /// At any depth in `[claims]`. Tables there are topics and groups, and keep their names.
    Claims,
}

pub(super) const ALIASES: &[Alias] = &[
    Alias { parent: Parent::Table(""), old: "conduct", new: "conformance" },
    Alias { parent: Parent::Table(""), old: "atlas", new: "fault-budget" },
    Alias { parent: Parent::Table("workload"), old: "whims", new: "rare-calls" },
    Alias { parent: Parent::Table("phases"), old: "calm", new: "stabilization" },
    Alias { parent: Parent::Claims, old: "doubled", new: "duplicated" },
    Alias { parent: Parent::Claims, old: "repeated", new: "reprocessed" },
];

/// Returns the former name of a claim, or its key if it was never renamed.
pub(super) fn former_claim_key(key: &'static str) -> &'static str {
    let alias = ALIASES.iter().find(|alias| alias.parent == Parent::Claims && alias.new == key);
    alias.map_or(key, |alias| alias.old)
}

/// Returns the full dotted `key`, with every former name in it replaced.
pub(super) fn current_key(aliases: &[Alias], key: &str, names_a_table: bool) -> String {
    let mut parts: Vec<&str> = key.split('.').collect();
    for index in 0..parts.len() {
        let is_table = index + 1 < parts.len() || names_a_table;
        let applies = |alias: &&Alias| match alias.parent {
            Parent::Table(table) => parts[..index].join(".") == table,
            Parent::Claims => parts[0] == "claims" && !is_table,
        };
        let alias = aliases.iter().filter(|alias| alias.old == parts[index]).find(applies);
        if let Some(alias) = alias {
            parts[index] = alias.new;
        }
    }
    parts.join(".")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Scenario;
    use crate::scenario::text::{Kind, Text};

    /// Former key, current key, and two different values. The first is not the default.
    const KEYS: [(&str, &str, &str, &str); 8] = [
        ("conduct", "conformance", "true", "false"),
        ("atlas.brokers", "fault-budget.brokers", "0", "1"),
        ("workload.whims", "workload.rare-calls", "\"1/8\"", "\"1/2\""),
        ("phases.calm", "phases.stabilization", "\"3s\"", "\"5s\""),
        ("claims.doubled", "claims.duplicated", "0", "1"),
        ("claims.repeated", "claims.reprocessed", "0", "1"),
        ("claims.topics.orders.doubled", "claims.topics.orders.duplicated", "0", "1"),
        ("claims.groups.g.repeated", "claims.groups.g.reprocessed", "0", "1"),
    ];

    /// Returns everything that determines a run, or the error message.
    fn parse(text: &str, overrides: &[String]) -> Result<String, String> {
        let text = format!("group.id = \"g\"\n{text}");
        let scenario = Scenario::parse("s.toml", &text, overrides).map_err(|e| e.to_string())?;
        Ok(format!("{:?}", Scenario { overrides: Vec::new(), ..scenario }))
    }

    #[test]
    fn both_names_give_the_same_scenario() {
        for (old, new, value, _) in KEYS {
            let current = parse(&format!("{new} = {value}"), &[]).unwrap();
            assert_ne!(current, parse("", &[]).unwrap(), "{new}");
            assert_eq!(parse(&format!("{old} = {value}"), &[]).unwrap(), current, "{old}");
        }
    }

    #[test]
    fn either_name_overrides_either_name() {
        for (old, new, first, second) in KEYS {
            let expected = parse(&format!("{new} = {second}"), &[]).unwrap();
            for (before, after) in [(old, old), (old, new), (new, old), (new, new)] {
                let sets = [format!("{before}={first}"), format!("{after}={second}")];
                assert_eq!(parse(&sets[0], &sets[1..]).unwrap(), expected, "{sets:?}");
                assert_eq!(parse("", &sets).unwrap(), expected, "{sets:?}");
            }
        }
    }

    #[test]
    fn an_override_keeps_the_other_keys_of_a_renamed_table() {
        let found = parse("[atlas]\nbrokers = 2", &["fault-budget.on=false".into()]).unwrap();
        assert_eq!(found, parse("[fault-budget]\nbrokers = 2\non = false", &[]).unwrap());
    }

    #[test]
    fn former_names_work_in_quoted_keys_and_inline_tables() {
        let expected = parse("claims.groups.g.reprocessed = 1", &[]).unwrap();
        assert_eq!(parse("[claims]\n\"groups.g.repeated\" = 1", &[]).unwrap(), expected);
        assert_eq!(parse("", &["claims.groups.g={ repeated = 1 }".into()]).unwrap(), expected);
    }

    #[test]
    fn both_names_in_one_file_are_an_error() {
        for (old, new, value, _) in KEYS {
            let error = parse(&format!("{new} = {value}\n{old} = {value}"), &[]).unwrap_err();
            assert!(error.starts_with("s.toml:3: ") && error.contains("former name"), "{error}");
        }
        assert_eq!(
            parse("[atlas]\n[fault-budget]", &[]).unwrap_err(),
            "s.toml:2: atlas: this is the former name of fault-budget, which is also set; \
             keep only fault-budget"
        );
    }

    #[test]
    fn a_topic_can_have_the_former_name_of_a_key() {
        let text = "[[topics]]\nname = \"doubled\"\n[claims.topics.doubled]\ndoubled = 0";
        let set = ["claims.topics.doubled.lost=1".into()];
        let claims = Scenario::parse("s.toml", text, &set).unwrap().claims;
        let claims: Vec<String> = claims.iter().map(ToString::to_string).collect();
        assert_eq!(claims, ["topics.doubled.duplicated = 0", "topics.doubled.lost = 1"]);
    }

    #[test]
    fn suggestions_use_only_current_names() {
        for table in ["", "[workload]", "[phases]", "[claims]"] {
            let error = parse(&format!("{table}\n{} = 1", "q".repeat(60)), &[]).unwrap_err();
            assert!(ALIASES.iter().any(|alias| error.contains(alias.new)), "{error}");
            assert!(ALIASES.iter().all(|alias| !error.contains(alias.old)), "{error}");
        }
    }

    /// Recording files have their own top-level key `atlas`.
    #[test]
    fn text_that_is_not_a_scenario_keeps_its_keys() {
        let text = Text::parse("r.toml", "atlas = true", &[]).unwrap();
        assert!(matches!(text.root.kind, Kind::Table(keys) if keys.contains_key("atlas")));
    }
}
