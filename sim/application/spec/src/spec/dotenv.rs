//! Reads the files of `--env-file`, and finds the `.env` files that an application may load.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use seedlog_dotenv::{Dialect, Entry, Expander, entries};

use super::SpecError;
use crate::secrets::{Variables, parse_variables};

const MAX_BYTES: u64 = 1 << 20;

fn read(path: &Path) -> io::Result<Vec<Entry>> {
    let mut bytes = Vec::new();
    let mut file = File::open(path)?.take(MAX_BYTES);
    file.read_to_end(&mut bytes)?;
    if file.limit() == 0 {
        return Err(io::Error::other("it has 1 MiB or more"));
    }
    let text = seedlog_text::decode_lossy(&bytes);
    Ok(entries(&text))
}

/// The content of the files of `--env-file`.
#[derive(Default)]
pub struct EnvFiles {
    pub variables: Variables,
    /// One for each line whose value may not be the intended one. None quotes a value.
    pub warnings: Vec<String>,
}

impl EnvFiles {
    /// Reads some files. With `has_images`, the shell's variables do not reach the application.
    pub fn read(files: &[String], directory: &Path, has_images: bool) -> Result<Self, SpecError> {
        let mut all = EnvFiles::default();
        for file in files {
            let entries = read(&directory.join(file))
                .map_err(|source| SpecError::UnreadableEnvFile { file: file.clone(), source })?;
            all.add(file, entries, has_images)?;
        }
        Ok(all)
    }

    fn add(&mut self, file: &str, entries: Vec<Entry>, has_images: bool) -> Result<(), SpecError> {
        let mut expander = Expander::new(Dialect::BracesOnly);
        let mut compose = Expander::new(Dialect::Compose);
        for entry in entries {
            let Entry { name, line, .. } = &entry;
            let error = |source| SpecError::EnvFile { file: file.into(), line: *line, source };
            let lookup = |name: &str| {
                std::env::var(name).ok().or_else(|| self.variables.get(name).cloned()).into()
            };
            entry.problem.clone().map(error).map_or(Ok(()), Err)?;
            let Some(value) = expander.value(&entry, &lookup) else { continue };
            value.problem.map(error).map_or(Ok(()), Err)?;
            let is_overridden = std::env::var(name).is_ok_and(|other| other != value.text);
            let warning = if is_overridden && !has_images {
                Some(format!("{name} keeps the value from your shell; to use this one, unset it"))
            } else if value.text.contains(char::REPLACEMENT_CHARACTER) {
                Some(format!("{name} has lost bytes that are not UTF-8; save the file as UTF-8"))
            } else if let Some(unset) = value.unset.first() {
                Some(format!(
                    "{unset} is not set, so it is empty in {name}; set it or add a default"
                ))
            } else if compose.value(&entry, &lookup).is_some_and(|other| other.text != value.text) {
                Some(format!(
                    "Compose reads a $ or a backslash in {name} differently; write a reference \
                     as ${{NAME}}, or put the exact value in single quotes"
                ))
            } else {
                None
            };
            self.warnings.extend(warning.map(|text| format!("{file}:{line}: {text}")));
            self.variables.insert(entry.name, value.text);
        }
        Ok(())
    }
}

fn is_dotenv(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_sample =
        ["example", "sample", "template", "dist"].iter().any(|word| name.contains(word));
    (name.starts_with(".env") || name.ends_with(".env")) && !is_sample && path.is_file()
}

/// Returns the variables of each such file in some directories, and in those above them up to the
/// root of their repository.
pub fn nearby(directories: impl Iterator<Item = PathBuf>) -> Vec<Variables> {
    let mut files = std::collections::BTreeSet::new();
    for directory in directories.flat_map(|directory| directory.canonicalize()) {
        let levels = directory.ancestors().position(|parent| parent.join(".git").exists());
        for parent in directory.ancestors().take(levels.unwrap_or(0) + 1) {
            let entries = parent.read_dir().into_iter().flatten().flatten();
            files.extend(entries.map(|entry| entry.path()).filter(|path| is_dotenv(path)));
        }
    }
    files.iter().flat_map(|file| read(file)).flat_map(|entries| parse_variables(&entries)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_line_is_named_but_not_quoted() {
        for line in ["made up", "A='made", "A=${made:up}", "A=${UNSET_IN_TEST:?made}"] {
            let result = EnvFiles::default().add("a.env", entries(&format!("\n{line}")), false);
            let error = result.unwrap_err().to_string();
            assert!(error.contains("a.env:2: ") && !error.contains("made"), "{error}");
        }
    }

    #[test]
    fn a_value_in_another_encoding_has_a_warning() {
        let mut files = EnvFiles::default();
        let text = String::from_utf8_lossy(b"# caf\xe9\nV_A=caf\xe9");
        files.add("a.env", entries(&text), false).unwrap();
        assert!(files.warnings.concat().starts_with("a.env:2: V_A has lost bytes"));
    }

    #[test]
    fn each_doubtful_value_has_a_warning() {
        let mut files = EnvFiles::default();
        files.add("a.env", entries("V_A='a$$b'\nPATH\nUNSET_IN_TEST"), false).unwrap();
        assert_eq!(Vec::from_iter(files.variables.keys()), ["PATH", "V_A"]);
        let text = "V_B=${V_A}\nV_C=a$$b\nV_D=${UNSET_IN_TEST}\nPATH=other";
        files.add("b.env", entries(text), false).unwrap();
        assert_eq!([&files.variables["V_B"], &files.variables["V_C"]], ["a$$b"; 2]);
        let starts = Vec::from_iter(files.warnings.iter().map(|warning| &warning[..12]));
        assert_eq!(starts, ["b.env:2: Com", "b.env:3: UNS", "b.env:4: PAT"]);
        assert!(files.warnings[0].contains(" in V_C "), "{:?}", files.warnings);
    }
}
