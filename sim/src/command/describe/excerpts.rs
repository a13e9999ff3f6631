//! Wrong and corrected code for the common causes, from the applications in `examples/`.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

/// The line that stands for omitted lines.
const GAP: &str = "...";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Version {
    Wrong,
    Corrected,
}

#[derive(Debug, Deserialize, Serialize)]
pub struct Excerpt {
    version: Version,
    /// A path in the repository.
    file: String,
    code: String,
}

pub static BY_CAUSE: LazyLock<BTreeMap<String, Vec<Excerpt>>> = LazyLock::new(|| {
    toml::from_str(include_str!("excerpts.toml")).expect("the excerpts are valid")
});

impl fmt::Display for Excerpt {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let code = self.code.replace('\t', "    ");
        let indent = |line: &str| line.find(|letter| letter != ' ').filter(|_| line != GAP);
        let margin = " ".repeat(code.lines().filter_map(indent).min().unwrap_or(0));
        writeln!(formatter, "{:?} ({}):", self.version, self.file)?;
        for line in code.lines() {
            write!(formatter, "\n    {}", line.strip_prefix(&margin).unwrap_or(line))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::pages::path;
    use super::*;

    fn read(file: &str) -> String {
        std::fs::read_to_string(path(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
    }

    /// Returns whether a file has the lines of an excerpt, in their order.
    fn has_lines(file: &str, code: &str) -> bool {
        let text = format!("\n{}", read(file));
        let mut rest = Some(text.as_str());
        for part in code.split(&format!("{GAP}\n")) {
            rest =
                rest.and_then(|rest| Some(&rest[rest.find(&format!("\n{part}"))? + part.len()..]));
        }
        rest.is_some()
    }

    #[test]
    fn each_excerpt_is_in_its_file_and_not_in_the_other_version() {
        for (cause, excerpts) in BY_CAUSE.iter() {
            assert_eq!(excerpts[0].version, Version::Wrong, "{cause}");
            assert_eq!(excerpts[1].version, Version::Corrected, "{cause}");
            for Excerpt { version, file, code } in excerpts {
                assert!(has_lines(file, code), "copy the lines of {file} to excerpts.toml again");
                let other_name = if *version == Version::Wrong { "fixed" } else { "buggy" };
                assert!(!file.to_lowercase().contains(other_name), "{file} is not {version:?}");
                for other in excerpts.iter().filter(|other| other.version != *version) {
                    assert!(!has_lines(&other.file, code), "{} has the same lines", other.file);
                }
            }
        }
    }

    #[test]
    fn each_excerpt_is_from_an_example_that_is_tested_for_its_cause() {
        let script = read("scripts/test-examples");
        for (cause, excerpts) in BY_CAUSE.iter() {
            for Excerpt { file, .. } in excerpts {
                let example = file.split('/').nth(1).unwrap();
                assert!(script.contains(&format!("\n{example} {cause} ")), "{file}: not {cause}");
            }
        }
    }
}
