//! Reads the text files and the SQLite tables in a trial's directory that are outputs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, thread};

use rusqlite::Connection;
use rusqlite::types::ValueRef;
use seedlog::collections::CollectTree as _;
use seedlog_judge::tokens::Finder;
use seedlog_stores::{StoreError, StoreErrorKind, records_so_far};

use super::{Root, files_in, label};
use crate::history::History;
use crate::process::Parameters;
use crate::rules::Rule;
use crate::scope::{Subject, matches_pattern};
use crate::sink::Snapshot;
use crate::spec::Test;

const SQLITE_MAGIC: &[u8] = b"SQLite format 3\0";
/// The files that have the data of a database.
const SUFFIXES: [&str; 3] = ["", "-wal", "-journal"];
const MAX_BYTES: u64 = 256 << 20;
const ATTEMPTS: usize = 400;
const RETRY_DELAY: Duration = Duration::from_millis(5);

/// The input of each row or line, by table. A text file has one table without a name.
type Tokens = BTreeMap<String, Vec<usize>>;
/// The content of a file for each of the suffixes.
type Bytes = [Option<Vec<u8>>; 3];

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

fn read_with_journals(path: &Path) -> Bytes {
    SUFFIXES.map(|suffix| fs::read(with_suffix(path, suffix)).ok())
}

fn failure(label: &str, reason: &str) -> StoreError {
    StoreError::new(StoreErrorKind::Read, format!("cannot read {label}: {reason}"))
}

fn tokens_in_tables(database: &Path, finder: &Finder) -> rusqlite::Result<Tokens> {
    let connection = Connection::open(database)?;
    let mut list = connection.prepare("SELECT name FROM sqlite_schema WHERE type = 'table'")?;
    let mut tokens = Tokens::new();
    for name in list.query_map([], |row| row.get::<_, String>(0))? {
        let name = name?;
        let sql = format!("SELECT * FROM \"{}\"", name.replace('"', "\"\""));
        let mut select = connection.prepare(&sql)?;
        let columns = select.column_count();
        let mut rows = select.query([])?;
        while let Some(row) = rows.next()? {
            let values = (0..columns).filter_map(|column| match row.get_ref_unwrap(column) {
                ValueRef::Text(bytes) | ValueRef::Blob(bytes) => Some(bytes.to_vec()),
                ValueRef::Integer(number) => Some(number.to_string().into()),
                ValueRef::Real(_) | ValueRef::Null => None,
            });
            let inputs = finder.in_values(&Vec::from_iter(values));
            tokens.entry(name.clone()).or_default().extend(inputs);
        }
    }
    Ok(tokens)
}

/// The last read of a file.
struct Known {
    bytes: Bytes,
    tokens: Tokens,
}

pub struct OutputFiles<'a> {
    /// The values of `--output-file`.
    outputs: &'a [String],
    finder: &'a Finder,
    directory: PathBuf,
    /// Where a copy of a database is opened, so that the application sees no lock of the test.
    copy: PathBuf,
    known: BTreeMap<PathBuf, Known>,
}

impl<'a> OutputFiles<'a> {
    fn new(outputs: &'a [String], parameters: &Parameters, finder: &'a Finder) -> OutputFiles<'a> {
        let directory = &parameters.directory;
        OutputFiles {
            outputs,
            finder,
            directory: directory.canonicalize().unwrap_or_else(|_| directory.clone()),
            copy: directory.with_file_name("copy.sqlite"),
            known: BTreeMap::new(),
        }
    }

    pub fn of(test: &'a Test, parameters: &Parameters, finder: &'a Finder) -> Option<Self> {
        let outputs = &test.spec.output_file;
        (!outputs.is_empty()).then(|| OutputFiles::new(outputs, parameters, finder))
    }

    /// Returns the files and tables that have every input of a run without faults. A file is left
    /// out if any table has fewer, as a checkpoint, a cache or a total does.
    pub fn find(
        test: &Test,
        parameters: &Parameters,
        finder: &Finder,
        history: &History,
    ) -> Vec<String> {
        let first_pass = history.passes.first().copied().unwrap_or(usize::MAX);
        let traces = history.inputs().iter().enumerate().take(first_pass);
        let read = traces.filter(|(_, trace)| !trace.fetches.is_empty() || trace.is_accepted());
        let read = BTreeSet::from_iter(read.map(|(input, _)| input));
        let mut files = OutputFiles::new(&[], parameters, finder);
        let has_other_outputs = history.inputs().iter().any(|trace| trace.has_outputs());
        let scope = test.judged_scope();
        let mut found = Vec::new();
        for (label, file) in history.files.iter().filter(|_| read.len() > 1) {
            let is_candidate =
                file.may_be_output(label) && !scope.waives(&Subject::File(label.clone()));
            let Some(Ok(mut tables)) = is_candidate.then(|| files.tokens_in(label)) else {
                continue;
            };
            tables.retain(|name, _| {
                !name.starts_with("sqlite_") && !Rule::FrameworkTable.matches(name)
            });
            // Beside another output, a text file may as well be a trace for debugging.
            let may_be_trace = tables.contains_key("") && has_other_outputs;
            if !may_be_trace
                && tables
                    .values()
                    .all(|inputs| read.is_subset(&inputs.iter().copied().collect_tree()))
            {
                let name = |table| format!("{label}#{table}").trim_end_matches('#').to_owned();
                found.extend(tables.keys().map(name));
            }
        }
        found
    }

    /// An input counts only if each output has it.
    pub fn read(&mut self) -> Result<Snapshot, StoreError> {
        let mut all = Vec::new();
        for output in self.outputs {
            let (pattern, table) = output.split_once('#').unwrap_or((output, ""));
            let mut tables = self.tokens_in(pattern)?;
            tables.retain(|name, _| table.is_empty() || name == table);
            all.push(Vec::from_iter(tables.into_values().flatten()));
        }
        let mut rows = all.concat();
        for inputs in all.into_iter().map(BTreeSet::from_iter) {
            rows.retain(|input| inputs.contains(input));
        }
        Ok(Snapshot { rows, exit_code: Some(0), ..Snapshot::default() })
    }

    fn tokens_in(&mut self, pattern: &str) -> Result<Tokens, StoreError> {
        let mut all = Tokens::new();
        let directory = self.directory.clone();
        for path in files_in(&directory) {
            let relative = Path::new("{dir}").join(path.strip_prefix(&directory).unwrap_or(&path));
            let relative = relative.to_string_lossy();
            let label = label(&path, &[Root { path: &directory, label: "{dir}" }]);
            let is_journal = super::JOURNAL_SUFFIXES.iter().any(|end| relative.ends_with(end));
            if !is_journal && (label == pattern || matches_pattern(pattern, &relative)) {
                for (table, inputs) in self.read_file(&path, &label)? {
                    all.entry(table).or_default().extend(inputs);
                }
            }
        }
        Ok(all)
    }

    fn read_file(&mut self, path: &Path, label: &str) -> Result<Tokens, StoreError> {
        let Some(metadata) = path.metadata().ok().filter(fs::Metadata::is_file) else {
            return Ok(Tokens::new());
        };
        if metadata.len() > MAX_BYTES {
            return Err(failure(label, "it has more than 256 MiB"));
        }
        let mut bytes = read_with_journals(path);
        if let Some(known) = self.known.get(path).filter(|known| known.bytes == bytes) {
            return Ok(known.tokens.clone());
        }
        let content = bytes[0].as_deref().unwrap_or_default();
        let tokens = if content.starts_with(SQLITE_MAGIC) {
            self.read_database(path, label, &mut bytes)?
        } else {
            let records = records_so_far(content).unwrap_or_default();
            let inputs = records.iter().flat_map(|record| self.finder.in_values([record]));
            Tokens::from([(String::new(), inputs.collect())])
        };
        self.known.insert(path.into(), Known { bytes, tokens: tokens.clone() });
        Ok(tokens)
    }

    /// Two equal reads show the files as a crash would leave them. SQLite then recovers the copy.
    fn read_database(
        &self,
        path: &Path,
        label: &str,
        bytes: &mut Bytes,
    ) -> Result<Tokens, StoreError> {
        for _ in 0..ATTEMPTS {
            if std::mem::replace(bytes, read_with_journals(path)) != *bytes {
                thread::sleep(RETRY_DELAY);
                continue;
            }
            for (suffix, content) in SUFFIXES.iter().zip(&*bytes) {
                let written = fs::write(
                    with_suffix(&self.copy, suffix),
                    content.as_deref().unwrap_or_default(),
                );
                written.map_err(|error| failure(label, &error.to_string()))?;
            }
            let tokens = tokens_in_tables(&self.copy, self.finder);
            return tokens.map_err(|error| failure(label, &error.to_string()));
        }
        Err(failure(label, "the application writes it without a pause"))
    }
}

#[cfg(test)]
mod tests {
    use seedlog_judge::tokens::token;

    use super::*;
    use crate::process::Workspace;

    #[test]
    fn an_input_needs_a_committed_row_in_each_output() {
        let workspace = Workspace::new(|| false).unwrap();
        let directory = workspace.directory.join("dir");
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("part-17.txt"), [0, 1, 2].map(token).join("\n")).unwrap();
        let database = Connection::open(directory.join("shop.db")).unwrap();
        let insert = |input| format!("INSERT INTO orders VALUES ({});", token(input));
        let schema = "PRAGMA journal_mode = wal; CREATE TABLE orders (id);";
        database.execute_batch(&[schema, &insert(0), "BEGIN;", &insert(1)].concat()).unwrap();
        let outputs = ["{dir}/part-*.txt".into(), "{dir}/shop.db#orders".into()];
        let finder = Finder::new(3);
        let parameters = Parameters { directory, ..Parameters::default() };
        let mut files = OutputFiles::new(&outputs, &parameters, &finder);
        assert_eq!(files.read().unwrap().rows, [0, 0]);
        database.execute_batch("COMMIT").unwrap();
        assert_eq!(files.read().unwrap().rows, [0, 1, 0, 1]);
    }
}
