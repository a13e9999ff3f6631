//! The runs of a sweep, in their order.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::command::cli::{Shard, SweepArgs};
use crate::command::execute;
use crate::scenario::Scenario;
use crate::scenario::starter::read_scenario;
use crate::world::Digest;

/// One run to be made.
pub struct Job {
    pub scenario: Arc<Scenario>,
    pub seed: u64,
    pub place: Place,
}

/// Where a run stands in its sweep, whichever machine makes it: `sweep` in its JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// A hash of the sweep's scenarios, overrides and seeds.
    pub id: u64,
    /// From 0.
    pub run: u64,
    pub runs: u64,
    /// Whether `--zoo` has brought it.
    pub zoo: bool,
}

/// The runs of one part of a sweep.
///
/// # Errors
/// The line to show to the user.
pub fn jobs(args: &SweepArgs, shard: Shard) -> Result<Vec<Job>, String> {
    let mut scenarios = execute::load_all(&args.scenarios, &args.set)?;
    let own = scenarios.len();
    if let Some(folder) = &args.zoo {
        // Other overrides might undo what a script rests on.
        let conduct = args.set.iter().filter(|set| set.starts_with("conduct")).cloned();
        let set: Vec<String> = conduct.chain(["defects=none".into()]).collect();
        scenarios.extend(execute::load_all(&files(folder)?, &set)?);
    }
    let first =
        args.seeds.first.wrapping_add(args.fresh.as_deref().map_or(0, |it| hash(it.trim())));
    let seeds = args.seeds.end - args.seeds.first;
    let texts: String = scenarios.iter().map(|scenario| text_of(scenario)).collect();
    let id = hash(&format!("{texts} {} {first} {seeds}", args.set.join(" ")));
    let runs = u64::try_from(scenarios.len()).expect("a count fits").saturating_mul(seeds);
    let job = |run: u64| {
        let index = usize::try_from(run / seeds).expect("the place of a scenario");
        let place = Place { id, run, runs, zoo: index >= own };
        Job {
            scenario: Arc::clone(&scenarios[index]),
            seed: first.wrapping_add(run % seeds),
            place,
        }
    };
    let step = usize::try_from(shard.count).unwrap_or(usize::MAX);
    Ok((shard.index..runs).step_by(step).map(job).collect())
}

/// Its name and its lines: the same on every machine that has the same scenario.
fn text_of(scenario: &Scenario) -> String {
    // A pipe cannot be read again.
    let file = Some(Path::new(&*scenario.file)).filter(|file| file.is_file());
    let text = file.and_then(|file| read_scenario(file).ok()).unwrap_or_default();
    std::iter::once(&*scenario.name).chain(text.lines()).flat_map(|line| [line, "\n"]).collect()
}

/// 48 bits: tools that read JSON numbers as floating point keep them exact.
fn hash(text: &str) -> u64 {
    let mut digest = Digest::default();
    digest.absorb(&text);
    u64::try_from(digest.value() >> 80).expect("48 bits are left")
}

fn files(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    files.retain(|file| file.extension().is_some_and(|ending| ending == "toml"));
    files.sort();
    if files.is_empty() {
        return Err(format!("--zoo {}: no scenarios there; name their folder", folder.display()));
    }
    Ok(files)
}
