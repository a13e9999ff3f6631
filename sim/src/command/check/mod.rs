//! `sim check`: a risk report for the configuration files that a user deploys.
//!
//! - `failures` has the scenarios, and `analysis` runs them through the `cache` for its `results`.
//! - `remedy` verifies fixes, and `clients` words them for each client library.
//! - `summary` arranges the results for people, and `formats` builds the report.
//! - For a directory, `scan` lists the files, and `overview` reports on all applications.

mod analysis;
mod cache;
mod clients;
mod failures;
mod formats;
mod overview;
mod remedy;
mod results;
mod scan;
mod summary;

use std::path::Path;

use self::analysis::{Cache, Plan, PlanError, Progress};
use self::overview::Checked;
use self::summary::Summary;
use super::cli::CheckArgs;
use super::output::{CommandReport, Output, check_file};
use super::progress::{INTERRUPTED, bar, catch_ctrl_c};
use super::{execute, parallel};
use crate::scenario::Client;
use crate::scenario::deployment::{Application, Deployment, Options, Repository};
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
    let output =
        Output { json: args.json, junit: args.junit.as_deref(), html: args.html.as_deref() };
    match &args.write {
        Some(path) if is_one_file(path) => check_file(path, &args.files)?,
        Some(path) => std::fs::create_dir_all(path)
            .map_err(|error| format!("--write {}: cannot be created: {error}", path.display()))?,
        None => {}
    }
    output.check(&args.files)?;
    let progress = Progress(bar(0, "{spinner} {pos} runs: {msg}"));
    let checker = Checker { args, claims, progress, cache: Cache::default() };
    let report = match args.files.iter().any(|path| path.is_dir()) {
        true => checker.directories(&options),
        false => checker.files(&options),
    };
    checker.progress.0.finish_and_clear();
    let Some(report) = report? else { return Ok(INTERRUPTED) };
    if let Some(path) = &args.write {
        eprintln!("saved {}", path.display());
    }
    output.write(report)
}

/// Its methods return `None` after Ctrl-C.
struct Checker<'a> {
    args: &'a CheckArgs,
    claims: toml::Table,
    progress: Progress,
    cache: Cache,
}

impl Checker<'_> {
    fn check<'a>(&'a self, deployment: &'a Deployment) -> Result<Option<Summary<'a>>, PlanError> {
        let Checker { args, claims, progress, cache } = self;
        let mut analyses = Vec::new();
        for deployment in &deployment.applications() {
            let plan = Plan {
                deployment,
                claims,
                seeds: args.seeds,
                per_record: args.processing_time,
                workers: args.workers,
                threads: args.jobs.map_or_else(parallel::cores, usize::from),
                progress,
                cache,
            };
            for topics in chosen_topics(deployment, &args.topic) {
                let Some(analysis) = plan.analyze(topics)? else { return Ok(None) };
                analyses.push(analysis);
            }
        }
        let has_consumer = deployment.has_consumer();
        Ok(Some(Summary { deployment, analyses, args, has_consumer, prefix: String::new() }))
    }

    fn files(&self, options: &Options) -> Result<Option<CommandReport>, String> {
        if !self.args.application.is_empty() {
            return Err("--application: chooses among those of a directory; name one".into());
        }
        let deployment =
            Deployment::read(&self.args.files, options).map_err(|it| it.to_string())?;
        expect_topics(&[&deployment], &self.args.topic)?;
        catch_ctrl_c();
        let result = self.check(&deployment).map_err(|error| error.into_inner().to_string());
        let Some(summary) = result? else { return Ok(None) };
        write_scenarios(&summary)?;
        Ok(Some(formats::report(&summary)))
    }

    fn directories(&self, options: &Options) -> Result<Option<CommandReport>, String> {
        let args = self.args;
        if args.write.as_deref().is_some_and(is_one_file) {
            return Err("--write: a directory has many scenarios; name a directory for them".into());
        }
        self.progress.stage("looking for Kafka configuration".into());
        let scan = scan::scan(&args.files)?;
        let repository = Repository::read(&scan.candidates, options);
        let chosen = chosen_applications(&repository, args)?;
        let variants = chosen.iter().flat_map(|application| &application.variants);
        let deployments: Vec<&Deployment> = variants.flat_map(|it| &it.deployment).collect();
        expect_topics(&deployments, &args.topic)?;
        let has_consumer = deployments.iter().any(|deployment| deployment.has_consumer());
        catch_ctrl_c();
        let mut all = Vec::new();
        for (number, &application) in (1..).zip(&chosen) {
            let name = application.name.escape_debug();
            self.progress
                .0
                .suspend(|| eprintln!("sim: checking {name} ({number} of {})", chosen.len()));
            let mut results = Vec::new();
            for (number, variant) in (1..).zip(&application.variants) {
                let prefix = summary::slug(&format!("{name} {number}"));
                let deployment =
                    variant.deployment.as_ref().map_err(|it| PlanError::Settings(it.clone()));
                results.push(match deployment.and_then(|it| self.check(it)) {
                    Ok(Some(summary)) => Ok(Summary { has_consumer, prefix, ..summary }),
                    Ok(None) => return Ok(None),
                    Err(PlanError::Claim(error)) => return Err(error.to_string()),
                    Err(PlanError::Settings(error)) => Err(error.to_string()),
                });
            }
            results.iter().flatten().try_for_each(write_scenarios)?;
            if !results.iter().all(|it| it.as_ref().is_ok_and(|it| it.analyses.is_empty())) {
                all.push(Checked { application, results });
            }
        }
        Ok(Some(overview::report(&repository, scan.files, all, args)))
    }
}

fn chosen_applications<'a>(
    repository: &'a Repository,
    args: &CheckArgs,
) -> Result<Vec<&'a Application>, String> {
    let all = &repository.applications;
    let find = |name: &String| {
        let name = name.trim_start_matches("./").trim_end_matches('/');
        all.iter().find(|application| application.name == name).ok_or_else(|| {
            let hint = suggestion(name, &Vec::from_iter(all.iter().map(|it| &*it.name)));
            format!("--application: there is no {name:?}; {hint}")
        })
    };
    if all.is_empty() {
        let (path, skipped) = (args.files[0].display(), scan::SKIPPED);
        Err(format!("{path}: no Kafka configuration was found; the search skips {skipped}"))
    } else if args.application.is_empty() {
        Ok(all.iter().collect())
    } else {
        args.application.iter().map(find).collect()
    }
}

fn pair(flag: &str, text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or(format!("{flag}: expected NAME=VALUE"))?;
    Ok((name.trim().into(), value.trim().into()))
}

/// Returns the topics to check. Each list has topics with equivalent settings.
fn chosen_topics(deployment: &Deployment, chosen: &[String]) -> Vec<Vec<String>> {
    let groups = deployment.topic_groups();
    if chosen.is_empty() {
        return groups;
    }
    let known = groups.concat();
    chosen.iter().filter(|name| known.contains(name)).map(|name| vec![name.clone()]).collect()
}

fn expect_topics(deployments: &[&Deployment], chosen: &[String]) -> Result<(), String> {
    chosen.iter().try_for_each(|name| {
        let applications = deployments.iter().flat_map(|deployment| deployment.applications());
        let known: Vec<String> = applications.flat_map(|it| it.topic_groups().concat()).collect();
        known.contains(name).then_some(()).ok_or_else(|| {
            let hint = suggestion(name, &Vec::from_iter(known.iter().map(String::as_str)));
            format!("--topic: no file describes {name:?} for these clients; {hint}")
        })
    })
}

/// Returns whether `--write` names one file instead of a directory.
fn is_one_file(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "toml")
}

/// Saves the scenario of every failure, or only that of the most serious finding.
fn write_scenarios(summary: &Summary<'_>) -> Result<(), String> {
    for analysis in &summary.analyses {
        for index in 0..analysis.rows.len() {
            if let Some(file) = summary.saved_as(analysis, index) {
                execute::write(&file, &summary::saved_text(analysis, index))?;
            }
        }
    }
    Ok(())
}
