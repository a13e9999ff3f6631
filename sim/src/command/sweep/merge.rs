//! `sim merge`: combines the shards of a sweep. A missing shard must never count as a pass.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::outcome::{self, Outcome};
use super::totals::Totals;
use crate::command::cli::MergeArgs;
use crate::command::output::{FileError, Output};
use crate::command::print;
use crate::scenario::text::decoded;

/// The runs by their index in the sweep, each with its JSON line if `--json` is set.
type Runs = BTreeMap<u64, (Outcome, Option<String>)>;

const HINT: &str = "pass the output of `sim sweep --json`";

#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    #[error("these files contain no runs; {HINT}")]
    NoRuns,
    #[error("{}: cannot be read: {source}; {HINT}", path.display())]
    Unreadable { path: PathBuf, source: std::io::Error },
    #[error("{location}: is not a sweep result ({source}); {HINT}")]
    NotAResult { location: String, source: serde_json::Error },
    #[error(
        "{location}: belongs to a different sweep; run all shards with the same scenarios, seeds \
         and --set"
    )]
    OtherSweep { location: String },
    #[error(
        "{location}: {scenario} seed {seed} has a different result in another shard; build all \
         shards from the same commit"
    )]
    OtherResult { location: String, scenario: String, seed: u64 },
    #[error(transparent)]
    File(#[from] FileError),
}

/// Merges the shards, and returns the exit code of the worst verdict.
pub fn command(args: &MergeArgs) -> Result<u8, MergeError> {
    let output = Output { json: args.json, junit: args.junit.as_deref(), html: None };
    output.check(&args.files)?;
    let mut runs = Runs::new();
    let mut totals = Totals::default();
    for file in &args.files {
        read(file, args.json, &mut runs, &mut totals)?;
    }
    let (mut outcomes, lines): (Vec<Outcome>, Vec<Option<String>>) = runs.into_values().unzip();
    let all = outcomes.first().ok_or(MergeError::NoRuns)?.sweep.runs;
    let missing = all.saturating_sub(u64::try_from(outcomes.len()).expect("a count fits"));
    let gap = (missing > 0).then(|| {
        format!(
            "{missing} of {all} runs are missing: a shard is not among these files, or stopped \
             early"
        )
    });
    let failures: String =
        outcomes.iter().filter(|it| it.fails()).map(Outcome::describe_failure).collect();
    outcome::tolerate_undecided(args.tolerance, &mut outcomes);
    let text = failures + &outcome::summary(&outcomes) + &totals.print(args.verbose);
    let exit_code = output.write(outcome::report(&outcomes, gap.as_deref(), text));
    lines.iter().flatten().for_each(|line| print::out(&format!("{line}\n")));
    if let Some(gap) = gap {
        eprintln!("sim: {gap}");
    }
    Ok(exit_code?)
}

fn read(
    file: &Path,
    keeps_lines: bool,
    runs: &mut Runs,
    totals: &mut Totals,
) -> Result<(), MergeError> {
    let unreadable = |source| MergeError::Unreadable { path: file.into(), source };
    let bytes = std::fs::read(file).map_err(unreadable)?;
    let text = decoded(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned());
    for (line, number) in text.trim_start_matches('\u{feff}').lines().zip(1_u64..) {
        let location = format!("{}:{number}", file.display());
        // A scheduler's log also contains the job's other output, in any encoding.
        if !line.starts_with('{') {
            continue;
        }
        let outcome: Outcome = match serde_json::from_str(line) {
            Ok(outcome) => outcome,
            // The job was killed while writing this line. The run counts as missing.
            Err(error) if error.is_eof() => continue,
            Err(source) => return Err(MergeError::NotAResult { location, source }),
        };
        if runs.values().next().is_some_and(|(first, _)| first.sweep.id != outcome.sweep.id) {
            return Err(MergeError::OtherSweep { location });
        }
        // A retried job reports its runs twice.
        if runs.get(&outcome.sweep.run).is_some_and(|(known, _)| *known != outcome) {
            let Outcome { scenario, seed, .. } = outcome;
            return Err(MergeError::OtherResult { location, scenario, seed });
        }
        if !runs.contains_key(&outcome.sweep.run) {
            totals.add(serde_json::from_str(line).unwrap_or_default());
        }
        runs.insert(outcome.sweep.run, (outcome, keeps_lines.then(|| line.to_owned())));
    }
    Ok(())
}
