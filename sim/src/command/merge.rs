//! `sim merge`: combines the shards of a sweep or a test. A missing shard is never a pass.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use seedlog_runner::{ShardError, merge_shards};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::sweep::outcome::{self, Outcome};
use super::sweep::totals::Totals;
use crate::command::cli::MergeArgs;
use crate::command::output::{Case, CommandReport, FileError, Output, Suite};
use crate::command::print;
use crate::run::Verdict;

/// The runs by their index in the sweep, each with its JSON line if `--json` is set.
type Runs = BTreeMap<u64, (Outcome, Option<String>)>;

const HINT: &str = "pass the output of `sim sweep --json` or `sim test --json`";

#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    #[error("these files contain no runs; {HINT}")]
    NoRuns,
    #[error("{}: cannot be read: {source}; {HINT}", path.display())]
    Unreadable { path: PathBuf, source: std::io::Error },
    #[error("{location}: is not a result ({source}); {HINT}")]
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
    #[error("{location}: has no complete result, and may hide a failure; remove it, or {HINT}")]
    Incomplete { location: String },
    #[error("{location}: {source}")]
    OtherTest { location: String, source: ShardError },
    #[error(transparent)]
    File(#[from] FileError),
}

/// Merges the shards, and returns the exit code of the worst verdict.
pub fn command(args: &MergeArgs) -> Result<u8, MergeError> {
    let output = Output { json: args.json, junit: args.junit.as_deref(), html: None };
    output.check(&args.files)?;
    let mut lines = Vec::new();
    let mut empty_file = None;
    for file in &args.files {
        let found = json_lines(file)?;
        if found.is_empty() {
            empty_file = Some(file.display().to_string());
        }
        lines.extend(found);
    }
    let is_of_test = |line: &Line| {
        line.text.parse::<Value>().is_ok_and(|result| result.get("trials_with").is_some())
    };
    if lines.iter().find(|line| line.text.ends_with('}')).is_some_and(is_of_test) {
        return merge_test(&lines, empty_file, &output);
    }
    let mut runs = Runs::new();
    let mut totals = Totals::default();
    for line in lines {
        add_run(line, args.json, &mut runs, &mut totals)?;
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

/// A line that begins a JSON object.
struct Line {
    location: String,
    text: String,
}

impl Line {
    /// Returns `None` if the job was killed while it wrote the line. Its result is then missing.
    fn parse<T: DeserializeOwned>(&self) -> Result<Option<T>, MergeError> {
        match serde_json::from_str(&self.text) {
            Ok(result) => Ok(Some(result)),
            Err(error) if error.is_eof() => Ok(None),
            Err(source) => Err(MergeError::NotAResult { location: self.location.clone(), source }),
        }
    }
}

fn json_lines(file: &Path) -> Result<Vec<Line>, MergeError> {
    let unreadable = |source| MergeError::Unreadable { path: file.into(), source };
    let bytes = std::fs::read(file).map_err(unreadable)?;
    let text = seedlog_text::decode_lossy(&bytes);
    // A program such as jq may have spread one object over several lines.
    let whole = text.parse::<Value>().ok().map(|object| object.to_string());
    let numbered = whole.as_deref().unwrap_or(&text).lines().zip(1_u64..);
    // A scheduler's log also contains the job's other output, in any encoding. Each of
    // several concatenated files may start with a byte order mark.
    let trimmed = numbered.map(|(line, number)| (line.trim_start_matches('\u{feff}'), number));
    let objects = trimmed.filter(|(line, _)| line.starts_with('{'));
    let lines = objects.map(|(line, number)| Line {
        location: format!("{}:{number}", file.display()),
        text: line.trim_end().into(),
    });
    Ok(lines.collect())
}

/// `incomplete` is a place without a result.
fn merge_test(
    lines: &[Line],
    mut incomplete: Option<String>,
    output: &Output<'_>,
) -> Result<u8, MergeError> {
    let mut locations = Vec::new();
    let mut results = Vec::new();
    for line in lines {
        if let Some(result) = line.parse()? {
            locations.push(&line.location);
            results.push(result);
        } else {
            incomplete = Some(line.location.clone());
        }
    }
    let merged = merge_shards(&results).map_err(|source| MergeError::OtherTest {
        location: locations[source.index()].clone(),
        source,
    })?;
    if let Some(location) = incomplete.filter(|_| merged.verdict == Verdict::Held) {
        return Err(MergeError::Incomplete { location });
    }
    let case = Case {
        name: "all shards".into(),
        verdict: merged.verdict,
        message: merged.summary,
        detail: merged.text.clone(),
    };
    Ok(output.write(CommandReport {
        suites: vec![Suite { name: "sim test".into(), cases: vec![case] }],
        ..CommandReport::new(merged.verdict, merged.text, merged.json)
    })?)
}

fn add_run(
    line: Line,
    keeps_lines: bool,
    runs: &mut Runs,
    totals: &mut Totals,
) -> Result<(), MergeError> {
    let Some(outcome) = line.parse::<Outcome>()? else { return Ok(()) };
    let Line { location, text } = line;
    if runs.values().next().is_some_and(|(first, _)| first.sweep.id != outcome.sweep.id) {
        return Err(MergeError::OtherSweep { location });
    }
    // A retried job reports its runs twice.
    if runs.get(&outcome.sweep.run).is_some_and(|(known, _)| *known != outcome) {
        let Outcome { scenario, seed, .. } = outcome;
        return Err(MergeError::OtherResult { location, scenario, seed });
    }
    if !runs.contains_key(&outcome.sweep.run) {
        totals.add(serde_json::from_str(&text).unwrap_or_default());
    }
    runs.insert(outcome.sweep.run, (outcome, keeps_lines.then_some(text)));
    Ok(())
}
