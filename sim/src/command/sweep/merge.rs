//! `sim merge`: the parts of a sweep as one. A part that is missing must not look like one that
//! has held.

use std::collections::BTreeMap;
use std::path::Path;

use super::outcome::{self, Outcome};
use crate::command::cli::MergeArgs;
use crate::command::{execute, print};
use crate::run::Verdict;
use crate::scenario::text::decoded;

/// Runs by their place in the sweep, each with its line if that is to be printed.
type Runs = BTreeMap<u64, (Outcome, Option<String>)>;

const CURE: &str = "name what `sim sweep --json` has printed";

/// The worst verdict is the exit code.
///
/// # Errors
/// The line to show to the user.
pub fn command(args: &MergeArgs) -> Result<u8, String> {
    let mut runs = Runs::new();
    for file in &args.files {
        read(file, args.json, &mut runs)?;
    }
    let (mut outcomes, lines): (Vec<Outcome>, Vec<Option<String>>) = runs.into_values().unzip();
    let all =
        outcomes.first().ok_or_else(|| format!("these files have no run; {CURE}"))?.sweep.runs;
    let missing = all.saturating_sub(u64::try_from(outcomes.len()).expect("a count fits"));
    let gap = (missing > 0).then(|| {
        format!(
            "{missing} of {all} runs are missing: a part is not among these files, or has ended \
             early"
        )
    });
    let red: String = outcomes.iter().filter(|it| it.fails()).map(Outcome::red).collect();
    outcome::grant(args.leeway, &mut outcomes);
    if let Some(path) = &args.junit {
        let mut parts = args.files.iter().flat_map(|file| file.canonicalize());
        if path.canonicalize().is_ok_and(|path| parts.any(|part| part == path)) {
            return Err(format!(
                "--junit {}: is one of the parts; name another file",
                path.display()
            ));
        }
        execute::write(path, &outcome::junit(&outcomes, gap.as_deref()))?;
    }
    if args.json {
        lines.iter().flatten().for_each(|line| print::out(&format!("{line}\n")));
    } else {
        print::out(&red);
        print::out(&outcome::summary(&outcomes));
    }
    let mut worst = outcome::worst(&outcomes);
    if let Some(gap) = gap {
        eprintln!("sim: {gap}");
        worst = worst.max(Verdict::Undecided);
    }
    Ok(worst.exit_code())
}

fn read(file: &Path, keeps_lines: bool, runs: &mut Runs) -> Result<(), String> {
    let unreadable = |error| format!("{}: cannot be read: {error}; {CURE}", file.display());
    let bytes = std::fs::read(file).map_err(unreadable)?;
    let text = decoded(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned());
    for (line, number) in text.trim_start_matches('\u{feff}').lines().zip(1_u64..) {
        let place = format!("{}:{number}", file.display());
        // A scheduler's log has what the job said besides, in any encoding.
        if !line.starts_with('{') {
            continue;
        }
        let outcome: Outcome = match serde_json::from_str(line) {
            Ok(outcome) => outcome,
            // Its job was killed: the run counts as missing.
            Err(error) if error.is_eof() => continue,
            Err(error) => return Err(format!("{place}: is no run of a sweep ({error}); {CURE}")),
        };
        if runs.values().next().is_some_and(|(first, _)| first.sweep.id != outcome.sweep.id) {
            return Err(format!(
                "{place}: is of another sweep; give all parts the same scenarios, seeds and --set"
            ));
        }
        // A job that was tried again has made its runs twice.
        if runs.get(&outcome.sweep.run).is_some_and(|(known, _)| *known != outcome) {
            let Outcome { scenario, seed, .. } = outcome;
            return Err(format!(
                "{place}: {scenario} seed {seed} went otherwise in another part; build all from one commit"
            ));
        }
        runs.insert(outcome.sweep.run, (outcome, keeps_lines.then(|| line.to_owned())));
    }
    Ok(())
}
