//! `sim check`: a risk report for the configuration files that a user deploys.
//!
//! - `failures` has the scenarios, and `analysis` runs them and verifies fixes.
//! - `summary` arranges the results for people, and `formats` writes them as text, JSON, JUnit XML
//!   and HTML.

mod analysis;
mod failures;
mod formats;
mod summary;

use std::path::{Path, PathBuf};

use self::analysis::{Analysis, Plan, Progress};
use self::summary::Summary;
use super::cli::CheckArgs;
use super::progress::{INTERRUPTED, bar, catch_ctrl_c};
use super::{execute, parallel, print};
use crate::scenario::Client;
use crate::scenario::deployment::{Deployment, Options};
use crate::scenario::read::suggestion;

/// Runs `sim check`.
///
/// # Errors
/// Returns a one-line message for the user.
pub fn command(args: &CheckArgs) -> Result<u8, String> {
    let options = Options {
        profiles: args.profile.clone(),
        variables: args.var.iter().map(|it| pair("--var", it)).collect::<Result<_, _>>()?,
        client: args.client.as_deref().and_then(Client::parse),
    };
    let claims = args.claim.iter().map(|claim| {
        let (key, bound) = pair("--claim", claim)?;
        Ok((key, bound.parse::<i64>().map_or_else(|_| bound.trim_matches('"').into(), Into::into)))
    });
    let claims = claims.collect::<Result<toml::Table, String>>()?;
    let deployment = Deployment::read(&args.files, &options).map_err(|error| error.to_string())?;
    let groups = topics(&deployment, &args.topic)?;
    check_outputs(args)?;

    catch_ctrl_c();
    let progress = Progress(bar(0, "{spinner} {pos} runs: {msg}"));
    let applications = deployment.applications();
    let analyze = |deployment, topics: &Vec<String>| {
        let plan = Plan {
            deployment,
            claims: &claims,
            seeds: args.seeds,
            per_record: args.processing_time,
            workers: args.workers,
            threads: args.jobs.map_or_else(parallel::cores, usize::from),
            progress: &progress,
        };
        plan.analyze(topics.clone())
    };
    let all = applications.iter().flat_map(|it| groups.iter().map(move |topics| (it, topics)));
    let analyses: Result<Option<Vec<Analysis>>, _> =
        all.map(|(application, topics)| analyze(application, topics)).collect();
    progress.0.finish_and_clear();
    let Some(analyses) = analyses.map_err(|error| error.to_string())? else {
        return Ok(INTERRUPTED);
    };

    let summary = Summary::new(&deployment, &analyses, args);
    if let Some(path) = &args.write {
        write_scenarios(path, &summary)?;
    }
    if let Some(path) = &args.junit {
        execute::write(path, &formats::junit(&summary))?;
    }
    if let Some(path) = &args.html {
        execute::write(path, &formats::html(&summary))?;
        eprintln!("open {} in a browser", path.display());
    }
    print::out(&if args.json { formats::json(&summary) } else { formats::text(&summary) });
    Ok(summary.verdict().map_or(0, |verdict| verdict.exit_code()))
}

fn pair(flag: &str, text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or(format!("{flag}: expected NAME=VALUE"))?;
    Ok((name.trim().into(), value.trim().into()))
}

/// Returns the topics to check. Each list has topics with equivalent settings.
fn topics(deployment: &Deployment, chosen: &[String]) -> Result<Vec<Vec<String>>, String> {
    let groups = deployment.topic_groups();
    if chosen.is_empty() {
        return Ok(groups);
    }
    let known: Vec<&str> = groups.iter().flatten().map(String::as_str).collect();
    let own = |name: &String| match known.contains(&name.as_str()) {
        true => Ok(vec![name.clone()]),
        false => Err(format!("--topic: no file describes {name:?}; {}", suggestion(name, &known))),
    };
    chosen.iter().map(own).collect()
}

/// Returns whether `--write` names one file instead of a directory.
fn is_one_file(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "toml")
}

/// Rejects output files that cannot be written or are inputs, before the long work begins.
fn check_outputs(args: &CheckArgs) -> Result<(), String> {
    let inputs: Vec<PathBuf> = args.files.iter().filter_map(|it| it.canonicalize().ok()).collect();
    if let Some(folder) = args.write.as_ref().filter(|path| !is_one_file(path)) {
        std::fs::create_dir_all(folder)
            .map_err(|error| format!("--write {}: cannot be created: {error}", folder.display()))?;
    }
    let scenario = args.write.iter().filter(|path| is_one_file(path));
    for path in args.junit.iter().chain(&args.html).chain(scenario) {
        if path.canonicalize().is_ok_and(|path| inputs.contains(&path)) {
            return Err(format!("{}: is an input file; choose a different one", path.display()));
        }
        execute::may_write(path)?;
    }
    Ok(())
}

/// Saves the scenario of every failure, or only that of the most serious finding.
fn write_scenarios(path: &Path, summary: &Summary<'_>) -> Result<(), String> {
    for analysis in summary.analyses {
        for index in 0..analysis.rows.len() {
            if let Some(file) = summary.saved_as(analysis, index) {
                execute::write(&file, &summary::saved_text(analysis, index))?;
            }
        }
    }
    eprintln!("saved {}", path.display());
    Ok(())
}
