//! The option `--quick`: its seed, its budget, and the saved replay files of a test.

use std::hash::BuildHasher as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustc_hash::FxBuildHasher;
use seedlog_cluster::scenario::starter::read_scenario;
use seedlog_cluster::scenario::text::read_file;
use toml::Table;

use super::budget::Budget;
use super::replay::{find_test_file, located};
use super::{ContainerOptions, Spec, SpecError, Test, file};
use crate::code::Changes;
use crate::coverage::Extent;

/// What a quick search starts from.
#[derive(Clone)]
pub struct Quick {
    pub changes: Arc<Changes>,
    /// The replay files that must hold before the search.
    pub replays: Vec<PathBuf>,
    /// Those that are not run, although they may belong to this test.
    pub unassigned: Vec<PathBuf>,
}

enum Owner {
    ThisTest,
    OtherTestFile,
    Unknown,
}

/// Returns whether a file is meant as a replay file. Other tools also have a table `[test]`.
fn has_faults(text: &str) -> bool {
    match text.parse::<Table>() {
        Ok(root) => root.get("test").is_some_and(|test| test.get("fault").is_some()),
        // A damaged replay file must be reported, and not left out.
        Err(_) => text.contains("[[test.fault]]"),
    }
}

impl Test {
    /// Lets the search pass on the faults for which it has time, and returns the replay files that
    /// the caller must run first. `given` has the options of the command line.
    ///
    /// # Errors
    /// Returns a one-line message if Git fails, or a replay file of this test is invalid.
    pub fn use_quick(&mut self, base: Option<&str>, given: &Spec) -> Result<Vec<PathBuf>, String> {
        self.prepare_quick(base, given).map_err(|error| error.to_string())
    }

    fn prepare_quick(
        &mut self,
        base: Option<&str>,
        given: &Spec,
    ) -> Result<Vec<PathBuf>, SpecError> {
        // The budget and the seed of a test file are for the whole search.
        let budget = Budget::parse(given.budget.as_ref())?;
        if budget.extent != Extent::Unlimited {
            return Err(SpecError::QuickWithoutTime);
        }
        self.budget = budget.time;
        self.extent = budget.extent;
        // The budget begins with the faults, so it does not limit the runs before them.
        self.has_time_limit = false;
        // A new replay file must not get it, because there it would limit all runs.
        self.spec.budget = None;
        let changes = Changes::new(&self.sources, base)?;
        let seed_of_commit = u32::try_from(FxBuildHasher.hash_one(&changes.commit) >> 32).ok();
        self.spec.seed = given.seed.or(seed_of_commit);
        let files = changes.tracked_toml_files()?;
        let mut quick =
            Quick { changes: changes.into(), replays: Vec::new(), unassigned: Vec::new() };
        self.add_replays(&files, &mut quick)?;
        Ok(self.quick.insert(quick).replays.clone())
    }

    fn add_replays(&self, files: &[PathBuf], quick: &mut Quick) -> Result<(), SpecError> {
        let current = Path::new(".").canonicalize().unwrap_or_default();
        let own_directory = self.directory.canonicalize().unwrap_or_default();
        for path in files {
            // A search writes its replay files to the current directory.
            let is_nearby = path.starts_with(&own_directory) || path.parent() == Some(&current);
            let path = path.strip_prefix(&current).unwrap_or(path);
            if !read_file(path, "").is_ok_and(|text| has_faults(&text)) {
                continue;
            }
            match self.owner_of(path, is_nearby) {
                Ok(Owner::ThisTest) => quick.replays.push(path.into()),
                Ok(Owner::Unknown) if is_nearby => quick.unassigned.push(path.into()),
                Ok(Owner::Unknown | Owner::OtherTestFile) => {}
                Err(error) if is_nearby => return Err(error),
                // It is probably of another service, whose mistakes must not fail this test.
                Err(_) => quick.unassigned.push(path.into()),
            }
        }
        Ok(())
    }

    /// A replay file belongs to the test file that it names. One that names none belongs to a
    /// nearby test of the same application.
    fn owner_of(&self, path: &Path, is_nearby: bool) -> Result<Owner, SpecError> {
        let spec = file::parse(path, &read_scenario(path)?)?.spec.unwrap_or_default();
        if let Some(name) = &spec.test_file {
            let named = located(&find_test_file(path, name)?);
            let is_own = self.test_file().is_some_and(|own| located(own) == named);
            return Ok(if is_own { Owner::ThisTest } else { Owner::OtherTestFile });
        }
        let has_same_name = spec.processes()?[0].name == self.name();
        // A script can be renamed, and many are named `main`, so the topics say more.
        let is_same_application = if self.spec.input.is_empty() {
            has_same_name
        } else {
            let has_same_topics = spec.input == self.spec.input && spec.output == self.spec.output;
            has_same_topics || (has_same_name && spec.command == self.spec.command)
        };
        Ok(if is_nearby && is_same_application { Owner::ThisTest } else { Owner::Unknown })
    }

    /// Returns the test of a replay file that [`Test::use_quick`] has returned. From the command
    /// line, it gets only the options that say what to run, and where. Others, such as claims,
    /// could let it hold although its bug is back.
    ///
    /// # Errors
    /// Returns a one-line message that names the place and the fix.
    pub fn saved_replay(&self, path: &Path, given: &Spec) -> Result<Test, String> {
        let spec = Spec {
            command: given.command.clone(),
            container: ContainerOptions {
                image: given.container.image.clone(),
                ..ContainerOptions::default()
            },
            allow_remote: given.allow_remote,
            no_isolation: given.no_isolation,
            jobs: given.jobs,
            ..Spec::default()
        };
        let test = Test::validate(Some(path), spec, &self.application_directory);
        Ok(Test { kafka: self.kafka.clone(), ..test.map_err(|error| error.to_string())? })
    }
}
