use std::collections::BTreeMap;

use crate::Dialect::{self, BracesOnly, Compose};
use crate::{Expander, Problem, entries, quoted};

/// Returns the value of `V`.
fn read(lines: &str, dialect: Dialect) -> Result<String, Problem> {
    let mut expander = Expander::new(dialect);
    let mut known = BTreeMap::new();
    for entry in entries(&format!("HOST=db\nEMPTY=\n{lines}")) {
        entry.problem.clone().map_or(Ok(()), Err)?;
        if let Some(value) = expander.value(&entry, &|name| known.get(name).cloned().into()) {
            value.problem.map_or(Ok(()), Err)?;
            known.insert(entry.name, value.text);
        }
    }
    Ok(known.remove("V").unwrap_or_default())
}

#[test]
fn both_dialects_read_these_forms_as_compose_does() {
    for [line, expected] in [
        ["V=${HOST}:5432", "db:5432"],
        ["V=${UNSET-all}|${EMPTY-all}|${EMPTY:-all}", "all||all"],
        ["V=${HOST:?set it}${EMPTY?set it}", "db"],
        ["V=${HOST:+a}|${EMPTY:+b}|${EMPTY+c}|${UNSET+d}", "a||c|"],
        ["V=${UNSET:-${HOST}}|${HOST:-${UNSET}}", "db|db"],
        ["V=${UNSET:-{\"a\":1}}", "{\"a\":1}"],
        ["V: yes", "yes"],
        ["export\tV = one # note", "one"],
        ["V=a#b=c:d 5$", "a#b=c:d 5$"],
        ["V='${HOST} \\n #' # note", "${HOST} \\n #"],
        ["V='it\\'s'", "it's"],
        ["V=\"a\\n\\\"${HOST}\\\"\r\nB=\\é\"", "a\n\"db\"\nB=\\é"],
    ] {
        for dialect in [Compose, BracesOnly] {
            assert_eq!(read(line, dialect).as_deref(), Ok(expected), "{line} in {dialect:?}");
        }
    }
}

#[test]
fn only_compose_changes_dollar_signs_and_backslashes() {
    for [line, in_compose, in_env_file] in [
        ["V=$HOST:5432", "db:5432", "$HOST:5432"],
        ["V=a$$b", "a$b", "a$$b"],
        ["V=$${HOST}", "${HOST}", "$db"],
        [r#"V="a\\.b\t\$c""#, "a\\.b\t$c", r"a\\.b\t\$c"],
    ] {
        assert_eq!(read(line, Compose).unwrap(), in_compose);
        assert_eq!(read(line, BracesOnly).unwrap(), in_env_file);
    }
}

#[test]
fn released_forms_that_compose_lacks_keep_their_meaning() {
    for [lines, expected] in [
        [r"V='C:\data\'", r"C:\data\"],
        ["V=\"\"\"a\n\"b\" c\"\"\"", "a\n\"b\" c"],
        ["V='a''b'", "a''b"],
        ["V= # note", ""],
        ["V= #ff0000 # note", "#ff0000"],
        ["V=a${b", "a${b"],
        ["a.b-c=1\nV=${a.b-c}${d-e:-2}", "12"],
    ] {
        assert_eq!(read(lines, BracesOnly).as_deref(), Ok(expected), "{lines}");
    }
}

#[test]
fn nothing_is_dropped_without_a_problem() {
    for (lines, expected) in [
        ("source other.env", Problem::NoAssignment),
        ("=1", Problem::NoAssignment),
        ("V=\"a\nB=1", Problem::UnclosedQuote),
        ("V='a'b", Problem::TextAfterQuote),
        ("V=${HOST:5432}", Problem::InvalidReference),
        ("V=${HOST/a/b}", Problem::InvalidReference),
        ("V=${}", Problem::InvalidReference),
        ("V=$${UNSET}", Problem::InvalidReference),
        ("V=${EMPTY:?}", Problem::Required("EMPTY".into())),
        (&"HOST=${HOST}${HOST}\n".repeat(99), Problem::TooLarge),
        (&format!("V={}{}", "${A:-".repeat(999), "}".repeat(999)), Problem::TooLarge),
    ] {
        assert_eq!(read(lines, BracesOnly), Err(expected), "{lines}");
    }
}

#[test]
fn an_entry_has_its_line_with_any_line_end() {
    for line_end in ["\n", "\r\n", "\r"] {
        let file = "# A=0\nA='1\n2'\n\n  B\nC=".replace('\n', line_end);
        assert_eq!(Vec::from_iter(entries(&file).iter().map(|entry| entry.line)), [2, 5, 6]);
    }
}

#[test]
fn a_quoted_value_is_read_back_and_no_text_panics() {
    let parts = ["", "'", "\"", "\\", "${", "}", "\n", " #", "é"];
    for index in 0..parts.len().pow(4) {
        let part = |place| parts[index / parts.len().pow(place) % parts.len()];
        let value = String::from_iter((0..4).map(part));
        let _ = read(&format!("V={value}"), Compose);
        match quoted(&value) {
            Some(text) => assert_eq!(read(&format!("V={text}\nW=''"), BracesOnly), Ok(value)),
            None => assert!(value.contains('\''), "{value}"),
        }
    }
}
