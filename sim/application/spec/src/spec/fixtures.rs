//! What the command of `--setup` leaves for the trials.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use seedlog::ids::TopicName;
use seedlog_isolation::SavedFiles;
use seedlog_schemas::Registry;

use super::{Spec, SpecError, Test, add_topic};

/// A cluster without any topic would get a default one, which the command may want to create.
const UNUSED_TOPIC: &str = "seedlog-setup";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header<T> {
    pub name: String,
    pub value: Option<T>,
}

#[derive(Clone, Debug)]
pub struct StoredRecord {
    pub partition: i32,
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<Header<Vec<u8>>>,
}

#[derive(Clone, Debug)]
pub struct StoredTopic {
    pub name: TopicName,
    pub partitions: usize,
    pub config: BTreeMap<Arc<str>, Arc<str>>,
    pub records: Vec<StoredRecord>,
}

#[derive(Debug, Default)]
pub struct Fixtures {
    pub topics: Vec<StoredTopic>,
    pub registry: Registry,
    /// The original of each trial's `{dir}`.
    pub directory: Option<PathBuf>,
    /// Its changes to other files, with namespaces.
    pub files: SavedFiles,
    /// Without them, the original of each trial's copy of the working directories.
    pub working_copy: Option<PathBuf>,
}

impl Test {
    /// Returns a test with the default inputs, for a cluster that gets none.
    pub fn without_options() -> Result<Test, SpecError> {
        let spec = Spec { command: vec!["true".into()], ..Spec::default() };
        Test::validate(None, spec, Path::new("."))
    }

    /// Returns the test with only the topics of its file, so that its command can create others.
    pub fn for_setup(&self) -> Test {
        let mut test = self.clone();
        test.inputs.clear();
        test.queries.clear();
        test.setup.text.clone_from(&self.own_cluster);
        if add_topic(&mut test.setup, UNUSED_TOPIC).is_err() {
            // The file lists its topics in one line.
            test.setup.text.clone_from(&self.own_cluster);
        }
        test
    }

    /// Returns the test whose trials start with some fixtures.
    pub fn with_fixtures(&self, mut fixtures: Fixtures) -> Result<Test, SpecError> {
        fixtures.topics.retain(|topic| *topic.name != *UNUSED_TOPIC);
        let mut test = self.clone();
        test.setup.text.clone_from(&self.own_cluster);
        for StoredTopic { name, partitions, config, .. } in &fixtures.topics {
            let length = test.setup.text.len();
            add_topic(&mut test.setup, &format!("{name}:{partitions}"))?;
            if test.setup.text.len() > length && !config.is_empty() {
                let settings =
                    config.iter().map(|(name, value)| (name.to_string(), (**value).into()));
                let table = toml::Value::Table(settings.collect());
                let _ = writeln!(test.setup.text, "config = {table}");
            }
        }
        test.fixtures = Arc::new(fixtures);
        test.with_topics(self.spec.input.clone(), self.spec.output.clone())
    }

    /// Returns the topics that have records when the application starts.
    pub fn filled_topics(&self) -> impl Iterator<Item = &TopicName> {
        let stored = self.fixtures.topics.iter().filter(|topic| !topic.records.is_empty());
        let preloaded = self.preloads.iter().map(|preload| &preload.topic.name);
        preloaded.chain(stored.map(|topic| &topic.name))
    }
}
