//! Writes replay files, and joins one with the test file that it names.
//!
//! A replay file has only what its test file lacks. So a change to the command or to the inputs of
//! a test applies to all its regression files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use seedlog_cluster::scenario::starter::read_scenario;
use toml::{Table, Value};

use super::commands::ReplayTable;
use super::error::SpecError;
use super::file::{self, File};
use super::{RecordedTrial, Spec, Test};
use crate::claim::Kind;
use crate::code::repository_of;
use crate::diagnosis::Cause;
use crate::fault::Fault;

/// A test file that replay files can name.
#[derive(Clone)]
pub(super) struct TestFile {
    pub path: PathBuf,
    /// What a replay takes from its `[test]` table.
    spec: Spec,
    /// The length of the part of the test's scenario that comes from it.
    scenario_length: usize,
}

fn table_of(spec: &Spec) -> Table {
    Table::try_from(spec).expect("a test is serializable")
}

impl Spec {
    /// Removes the options that only choose the faults and the findings of a search. Otherwise a
    /// replay could hold without having run its faults.
    fn for_replay(mut self) -> Spec {
        // These say what is right.
        self.skip.retain(|name| [Kind::Stuck.key(), Cause::PoisonRecord.id()].contains(&&**name));
        self.faults.clear();
        // The file must also work with --kafka, and on a system without the simulated clock.
        self.clock.take_if(|clock| clock.is_simulated());
        self
    }
}

impl TestFile {
    /// Returns `None` for a file that a later replay could not read, and for a replay file.
    pub fn of(path: &Path, file: &File) -> Option<TestFile> {
        let spec = file.spec.clone().filter(|spec| spec.fault.is_none())?.for_replay();
        // A path such as `/dev/stdin` can lead to a regular file.
        let is_lasting = path.is_file() && !path.starts_with("/dev") && !path.starts_with("/proc");
        let scenario_length = file.scenario.len();
        (is_lasting && path.to_str().is_some()).then(|| TestFile {
            path: path.into(),
            spec,
            scenario_length,
        })
    }

    /// Removes what this file has from the table of a replay file. `plain` is that table with its
    /// secrets.
    fn subtract_from(&self, table: &mut Table, plain: &Table) {
        let own = table_of(&self.spec);
        let mut doubled = self.spec.clone();
        doubled.merge_table(self.spec.clone());
        let doubled = table_of(&doubled);
        for (key, value) in &own {
            let accumulates = doubled.get(key) != Some(value);
            if plain.get(key) == Some(value) {
                table.remove(key);
            } else if accumulates
                && let (Value::Array(known), Some(Value::Array(all))) = (value, plain.get(key))
                && let Some(Value::Array(items)) = table.get_mut(key)
            {
                let mut is_new = all.iter().map(|item| !known.contains(item));
                items.retain(|_| is_new.next().unwrap_or(true));
            }
        }
        table.remove("directory");
        if self.spec.clock.is_some() && !plain.contains_key("clock") {
            table.insert("clock".into(), "simulated".into());
        }
        // This path works in another checkout, and tells the services of one repository apart.
        let current = Path::new(".").canonicalize().unwrap_or_default();
        let path = located(&self.path).unwrap_or_else(|| self.path.clone());
        let path = path.strip_prefix(repository_of(&current).unwrap_or(&current)).unwrap_or(&path);
        table.insert("test-file".into(), path.display().to_string().into());
    }
}

/// Returns the absolute path of a file that exists. If that is a link, its own directory counts.
pub(super) fn located(file: &Path) -> Option<PathBuf> {
    let directory = std::path::absolute(file).ok()?.parent()?.canonicalize().ok()?;
    Some(directory.join(file.file_name()?)).filter(|path| path.is_file())
}

/// Looks for a test file from the directory of a replay file and from the current one, up to the
/// root of their repositories. So a replay file can be moved, or downloaded from CI.
///
/// The test of another service could hold although the bug is back, so only one file may match. For
/// that reason, a name without a directory is not looked for higher up if there is no repository.
pub(super) fn find_test_file(replay: &Path, name: &Path) -> Result<PathBuf, SpecError> {
    let current = Path::new(".").canonicalize().unwrap_or_default();
    let beside = located(replay).and_then(|path| Some(path.parent()?.to_owned()));
    let is_explicit = name.starts_with(".") || name.starts_with("..");
    let mut directories = Vec::from_iter(beside.as_deref());
    for start in beside.iter().chain([&current]).filter(|_| !is_explicit) {
        let has_directory = name.components().count() > 1;
        let root =
            repository_of(start).unwrap_or(if has_directory { Path::new("/") } else { start });
        directories.extend(start.ancestors().take_while(|parent| parent.starts_with(root)));
    }
    let found = directories.iter().filter_map(|directory| located(&directory.join(name)));
    let found = found.map(|path| path.strip_prefix(&current).map_or(path.clone(), Path::to_owned));
    let mut found = BTreeSet::from_iter(found).into_iter();
    let replay = replay.to_owned();
    match (found.next(), found.next()) {
        (Some(only), None) => Ok(only),
        (Some(one), Some(other)) => Err(SpecError::AmbiguousTestFile { replay, one, other }),
        (None, _) => Err(SpecError::NoTestFile { replay, name: name.into() }),
    }
}

/// Adds the test file that a replay file names, if it names one. Returns that file too.
pub(super) fn with_test_file(
    path: &Path,
    mut replay: File,
) -> Result<(File, Option<TestFile>), SpecError> {
    let Some(mut spec) = replay.spec.take_if(|spec| spec.test_file.is_some()) else {
        let test_file = TestFile::of(path, &replay);
        return Ok((replay, test_file));
    };
    let name = spec.test_file.take().unwrap_or_default();
    let replay_path = path.to_owned();
    let found = find_test_file(path, &name)?;
    let base = file::parse(&found, &read_scenario(&found)?)?;
    let is_plain = base.spec.as_ref().is_some_and(|spec| spec.test_file.is_none());
    let Some(test_file) = TestFile::of(&found, &base).filter(|_| is_plain) else {
        return Err(SpecError::NotATestFile { replay: replay_path, file: found });
    };
    if let Some(directory) = &mut spec.directory {
        // The paths of the result are relative to the test file.
        *directory = std::path::absolute(path.with_file_name(&directory)).unwrap_or_default();
    }
    if [&*base.scenario, &replay.scenario].concat().parse::<Table>().is_err() {
        return Err(SpecError::TableInBoth { replay: replay_path, file: found });
    }
    spec.merge_table(test_file.spec.clone());
    let file = File {
        spec: Some(spec),
        scenario: base.scenario + &replay.scenario,
        cluster: base.cluster + &replay.cluster,
        changed: replay.changed.or(base.changed),
    };
    Ok((file, Some(test_file)))
}

impl Test {
    /// Returns the file that has the options of this test, also if a replay file has named it.
    #[must_use]
    pub fn test_file(&self) -> Option<&Path> {
        self.test_file.as_ref().map(|file| &*file.path)
    }

    /// Returns a scenario that repeats the test with these faults, for the current directory.
    pub fn replay_file(&self, faults: &[Fault], trial: Option<RecordedTrial>) -> String {
        // Replay files are shared, and each user consents to remote servers separately.
        let mut spec =
            Spec { fault: Some(faults.to_vec()), allow_remote: false, ..self.spec.clone() }
                .for_replay();
        spec.allow_repeated_inputs = self.intent.allows_repeated_inputs
            && faults.iter().any(|fault| fault.action.repeats_inputs());
        if trial.is_some() {
            spec.start_time = self.start_time().as_secs().try_into().ok();
        }
        spec.trial = trial;
        let plain = table_of(&spec);
        let directory = &self.application_directory;
        let hidden = self.secrets.redact(ReplayTable { spec, directory, notes: Vec::new() });
        let mut table = table_of(&hidden.spec);
        let mut scenario = &*self.scenario;
        if let Some(file) = &self.test_file {
            file.subtract_from(&mut table, &plain);
            scenario = &scenario[file.scenario_length..];
        }
        let text = toml::to_string(&BTreeMap::from([("test", table)])).expect("it is a table");
        let lines = scenario.lines().filter(|line| !line.trim().is_empty());
        let mut start = String::from_iter(lines.map(|line| format!("{line}\n")));
        start.extend((!start.is_empty()).then_some('\n'));
        for (variable, note) in &hidden.notes {
            if text.contains(&format!("{{env:{variable}}}")) {
                start += &format!("{note}\n");
            }
        }
        start + &text
    }
}
