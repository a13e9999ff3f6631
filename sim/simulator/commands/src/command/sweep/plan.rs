//! Lists the runs of a sweep in order.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::command::cli::{Shard, SweepArgs};
use crate::command::error::{CommandError, OptionError};
use crate::command::execute;
use crate::scenario::Scenario;
use crate::scenario::starter::read_scenario;
use crate::world::Digest;

/// One run of a sweep.
pub struct Job {
    pub scenario: Arc<Scenario>,
    pub seed: u64,
    pub position: SweepPosition,
}

/// The position of a run in its sweep, independent of sharding. This is `sweep` in the run's JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SweepPosition {
    /// A hash of the sweep's scenarios, overrides and seeds.
    pub id: u64,
    /// The index of the run, from 0.
    pub run: u64,
    pub runs: u64,
    /// Whether `--zoo` added the run.
    pub zoo: bool,
}

/// Returns the runs of one shard.
pub fn jobs(args: &SweepArgs, shard: Shard) -> Result<Vec<Job>, CommandError> {
    let mut scenarios = execute::load_all(&args.scenarios, &args.set)?;
    let first_zoo = scenarios.len();
    if let Some(folder) = &args.zoo {
        // Other overrides could break the assumptions of a script.
        let keys = ["conformance", "conduct"];
        let conformance = args.set.iter().filter(|set| keys.iter().any(|key| set.starts_with(key)));
        let set: Vec<String> = conformance.cloned().chain(["defects=none".into()]).collect();
        scenarios.extend(execute::load_all(&files(folder)?, &set)?);
    }
    let first =
        args.seeds.first.wrapping_add(args.fresh.as_deref().map_or(0, |it| hash(it.trim())));
    let seeds = args.seeds.end - args.seeds.first;
    let texts: String = scenarios.iter().map(|scenario| text_of(scenario)).collect();
    let id = hash(&format!("{texts} {} {first} {seeds}", args.set.join(" ")));
    let runs = u64::try_from(scenarios.len()).expect("a count fits").saturating_mul(seeds);
    let job = |run: u64| {
        let index = usize::try_from(run / seeds).expect("a scenario index fits usize");
        let position = SweepPosition { id, run, runs, zoo: index >= first_zoo };
        Job { scenario: scenarios[index].clone(), seed: first.wrapping_add(run % seeds), position }
    };
    let step = usize::try_from(shard.count).unwrap_or(usize::MAX);
    Ok((shard.index..runs).step_by(step).map(job).collect())
}

/// Returns the scenario files of a sweep.
pub fn inputs(args: &SweepArgs) -> Result<Vec<PathBuf>, OptionError> {
    let zoo = args.zoo.as_deref().map(files).transpose()?;
    Ok([args.scenarios.clone(), zoo.unwrap_or_default()].concat())
}

/// Returns the scenario's name and text with normalized line endings, for the sweep ID.
fn text_of(scenario: &Scenario) -> String {
    // A pipe cannot be read again.
    let file = Some(Path::new(&*scenario.file)).filter(|file| file.is_file());
    let text = file.and_then(|file| read_scenario(file).ok()).unwrap_or_default();
    std::iter::once(&*scenario.name).chain(text.lines()).flat_map(|line| [line, "\n"]).collect()
}

/// Returns a 48-bit hash, which stays exact in tools that read JSON numbers as floating point.
fn hash(text: &str) -> u64 {
    let mut digest = Digest::default();
    digest.absorb(&text);
    u64::try_from(digest.value() >> 80).expect("48 bits are left")
}

fn files(folder: &Path) -> Result<Vec<PathBuf>, OptionError> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    files.retain(|file| file.extension().is_some_and(|ending| ending == "toml"));
    files.sort();
    if files.is_empty() {
        return Err(OptionError::EmptyZoo(folder.into()));
    }
    Ok(files)
}
