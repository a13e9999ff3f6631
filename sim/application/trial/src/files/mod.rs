//! Looks for tokens in the files that an application has written.

mod outputs;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use seedlog_isolation::below;
use seedlog_judge::tokens::{Finder, token_number};
use seedlog_stores::decoder_for;

pub use self::outputs::OutputFiles;
use crate::history::WrittenFile;
use crate::logged_error::has_log_level;

/// So much is read at the start of a file, and at its end.
const PART_BYTES: u32 = 512 << 10;
const MAX_LINES: usize = 200;
/// Runtimes unpack their native libraries.
const PROGRAM_MAGIC: &[u8] = b"\x7fELF";
/// Four bytes can equal a token by chance, but not this many of the first tokens.
const MIN_INTEGERS: usize = 5;
const FIRST_TOKENS: usize = 200;
/// SQLite keeps these next to a database.
const JOURNAL_SUFFIXES: [&str; 3] = ["-wal", "-journal", "-shm"];

fn read_parts(path: &Path) -> Option<Vec<u8>> {
    let size = path.metadata().ok().filter(std::fs::Metadata::is_file)?.len();
    let mut file = File::open(path).ok()?;
    let limit = u64::from(PART_BYTES);
    let mut bytes = Vec::new();
    (&file).take(limit).read_to_end(&mut bytes).ok()?;
    if let Some(decoder) = decoder_for(&bytes[..]) {
        let mut plain = Vec::new();
        // A compressed file that is still being written ends with an error.
        let _ = decoder.take(limit).read_to_end(&mut plain);
        return Some(plain);
    }
    file.seek(SeekFrom::Start(size.saturating_sub(limit).max(limit))).ok()?;
    file.take(limit).read_to_end(&mut bytes).ok()?;
    (!bytes.starts_with(PROGRAM_MAGIC)).then_some(bytes)
}

fn has_integer_tokens(bytes: &[u8]) -> bool {
    let tokens = token_number(0)..token_number(FIRST_TOKENS);
    let numbers = bytes
        .array_windows::<4>()
        .flat_map(|word| [u32::from_be_bytes(*word), u32::from_le_bytes(*word)]);
    let found = numbers
        .filter(|number| usize::try_from(*number).is_ok_and(|number| tokens.contains(&number)));
    BTreeSet::from_iter(found).len() >= MIN_INTEGERS
}

fn examine(file: &mut WrittenFile, bytes: &[u8], finder: &Finder) {
    if bytes.contains(&0) {
        file.has_tokens |= finder.in_field(bytes).next().is_some() || has_integer_tokens(bytes);
        return;
    }
    let text = String::from_utf8_lossy(bytes);
    for line in
        text.lines().filter(|line| finder.in_line(line.as_bytes()).next().is_some()).take(MAX_LINES)
    {
        file.has_tokens = true;
        file.lines += 1;
        file.lines_with_level += usize::from(has_log_level(line));
        file.json_lines += usize::from(line.starts_with('{'));
    }
}

/// Returns the text of a log with tokens, without control characters other than line feeds.
pub fn read_log(path: &Path, finder: &Finder) -> Option<String> {
    let bytes = read_parts(path).filter(|bytes| !bytes.contains(&0))?;
    let mut file = WrittenFile::default();
    examine(&mut file, &bytes, finder);
    let text = file.is_log(&path.to_string_lossy()).then(|| String::from_utf8_lossy(&bytes))?;
    Some(text.replace(|character: char| character.is_control() && character != '\n', " "))
}

/// A directory, and what stands for it in a report.
pub struct Root<'a> {
    pub path: &'a Path,
    pub label: &'a str,
}

/// Returns a path that is the same in every trial, with `*` for each word that has a digit.
fn label(path: &Path, roots: &[Root<'_>]) -> String {
    let relative = roots.iter().find_map(|root| {
        Some(Path::new(root.label).join(path.strip_prefix(root.path.canonicalize().ok()?).ok()?))
    });
    let text = relative.as_deref().unwrap_or(path).to_string_lossy().replace(char::is_control, "?");
    let text =
        JOURNAL_SUFFIXES.iter().find_map(|suffix| text.strip_suffix(suffix)).unwrap_or(&text);
    let mut label = String::new();
    for part in text.split_inclusive(|character: char| !character.is_alphanumeric()) {
        let separator = part.trim_start_matches(char::is_alphanumeric);
        let word = &part[..part.len() - separator.len()];
        let is_part_of_uuid = word.bytes().all(|byte| byte.is_ascii_hexdigit())
            && (word.len() >= 8 || (word.len() == 4 && label.ends_with("*-")));
        // A name such as `sqlite3` is not generated.
        let has_number =
            word.starts_with(char::is_numeric) || word.matches(char::is_numeric).count() > 1;
        if has_number || is_part_of_uuid {
            label.push('*');
            label.push_str(separator);
        } else {
            label.push_str(part);
        }
    }
    label
}

/// Returns the files in a directory, without following links.
pub fn files_in(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in directory.read_dir().into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            files.extend(files_in(&entry.path()));
        } else {
            files.push(entry.path());
        }
    }
    files
}

/// Reads the files in `view`, which stands for `/`. The first of the roots that has a file gives it
/// its name.
pub fn survey(
    paths: &BTreeSet<PathBuf>,
    view: &Path,
    roots: &[Root<'_>],
    finder: &Finder,
) -> BTreeMap<String, WrittenFile> {
    let mut files: BTreeMap<String, WrittenFile> = BTreeMap::new();
    for path in paths {
        let label = label(path, roots);
        if files.get(&label).is_some_and(|file| file.has_tokens) {
            continue;
        }
        let Some(bytes) = read_parts(&below(view, path)) else { continue };
        let file = files.entry(label).or_default();
        file.has_tokens = finder
            .in_line(path.file_name().unwrap_or_default().as_encoded_bytes())
            .next()
            .is_some();
        examine(file, &bytes, finder);
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_has_no_generated_parts() {
        for (path, expected) in [
            ("/data/shop.sqlite3-wal", "/data/shop.sqlite3"),
            ("/data/2027/part-a81f.json", "/data/*/part-*.json"),
            ("/abcdefab-aa8f-4abc-abcd-abcdefabcde1.txt", "/*-*-*-*-*.txt"),
        ] {
            assert_eq!(label(Path::new(path), &[]), expected);
        }
    }

    #[test]
    fn binary_integers_count_as_tokens_only_if_there_are_several() {
        let encode = |input| u32::try_from(token_number(input)).unwrap().to_be_bytes();
        assert!(has_integer_tokens(&Vec::from_iter((0..MIN_INTEGERS).flat_map(encode))));
        assert!(!has_integer_tokens(&encode(0).repeat(MIN_INTEGERS)));
    }
}
