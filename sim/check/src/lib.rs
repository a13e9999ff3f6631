//! `sim check`: tests the Kafka settings that a user deploys against everyday failures.
//!
//! - `scan` lists the files of a directory, `render` expands overlays and charts, and `checker`
//!   chooses what to simulate.
//! - `failures` has the scenarios, and `analysis` runs them through the `cache` for its `results`.
//! - `remedy` verifies fixes, and `clients` words them for each client library.
//! - `verdict` judges one application, `outcome` all of them, and `findings` merges their problems.
//! - `report`, `details` and `overview` are for people, and `formats` and `sarif` for programs.

mod analysis;
mod args;
mod cache;
mod causes;
mod checker;
mod clients;
mod details;
mod error;
mod failures;
mod findings;
mod formats;
mod ignored;
mod names;
mod outcome;
mod overview;
mod progress;
mod remedy;
mod render;
mod report;
mod results;
pub mod rules;
mod sarif;
mod saved;
mod scan;
mod verdict;

pub use self::args::CheckArgs;
use self::checker::{Checker, Premises};
use self::error::CheckError;
use self::outcome::Outcome;
use self::overview::Overview;
use self::report::Report;
use seedlog_commands::command::output::{self, CommandReport, FileKind, Output};
use seedlog_commands::command::progress::INTERRUPTED;

/// Runs `sim check`, and returns its exit code.
pub fn command(args: &CheckArgs) -> Result<u8, CheckError> {
    let checker = Checker::new(args)?;
    prepare_outputs(args)?;
    let result = match args.files.iter().any(|path| path.is_dir()) {
        true => check_directories(checker, args),
        false => check_files(checker, args),
    };
    if matches!(result, Err(CheckError::Interrupted)) { Ok(INTERRUPTED) } else { result }
}

fn formats_of(args: &CheckArgs) -> Output<'_> {
    Output { json: args.json, junit: args.junit.as_deref(), html: args.html.as_deref() }
}

/// Checks the output files before the long work begins.
fn prepare_outputs(args: &CheckArgs) -> Result<(), CheckError> {
    let mut files = match &args.write {
        Some(path) if saved::is_one_file(path) => vec![FileKind::CheckScenario.at(path)],
        Some(path) => {
            std::fs::create_dir_all(path)
                .map_err(|source| CheckError::CreateDirectory { path: path.clone(), source })?;
            FileKind::CheckScenario.in_directory(path, saved::may_choose)
        }
        None => Vec::new(),
    };
    files.extend(formats_of(args).files());
    files.extend(FileKind::Sarif.at_option(args.sarif.as_ref()));
    Ok(output::check_files(files, &args.files)?)
}

fn check_files(mut checker: Checker<'_>, args: &CheckArgs) -> Result<u8, CheckError> {
    if !args.application.is_empty() {
        return Err(CheckError::ApplicationWithoutDirectory);
    }
    let deployment = checker.read_files()?;
    let summary = checker.check_files(&deployment)?;
    let summaries = vec![&summary];
    let Premises { claims, assumptions, rendered } = checker.finish(&summaries)?;
    write(
        &Outcome {
            args,
            claims,
            assumptions,
            rendered,
            summaries,
            applications: &[],
            development: &[],
        },
        None,
    )
}

fn check_directories(mut checker: Checker<'_>, args: &CheckArgs) -> Result<u8, CheckError> {
    if args.write.as_deref().is_some_and(saved::is_one_file) {
        return Err(CheckError::OneScenarioOfDirectory);
    }
    let scan = scan::scan(&args.files, &args.exclude, &checker.progress)?;
    let repository = &checker.read_repository(scan.candidates, scan.others)?;
    let applications = &checker.check_repository(repository)?;
    let summaries =
        Vec::from_iter(applications.iter().flat_map(|checked| &checked.results).flatten());
    let Premises { claims, assumptions, rendered } = checker.finish(&summaries)?;
    let development = &repository.development;
    let outcome =
        &Outcome { args, claims, assumptions, rendered, summaries, applications, development };
    write(outcome, Some(&Overview { outcome, repository, files: scan.files }))
}

/// Writes the formats that the user has chosen. Named files have no overview, and one summary.
fn write(outcome: &Outcome<'_>, overview: Option<&Overview<'_>>) -> Result<u8, CheckError> {
    let args = outcome.args;
    if let Some(path) = &args.write {
        outcome.summaries.iter().copied().try_for_each(saved::write)?;
        output::warn(&format!("saved {}", path.display()));
    }
    let findings = &findings::collect(outcome);
    let mut report = CommandReport { verdict: outcome.verdict(), ..CommandReport::default() };
    let is_full = args.is_full();
    if args.json {
        report.json = overview.map_or_else(|| formats::json(outcome.summaries[0]), Overview::json);
        report.json["findings"] = findings.iter().map(formats::finding).collect();
        report.json["assumed"] = outcome.assumptions.used().map(ToString::to_string).collect();
        report.json["rendered"] = outcome.rendered.iter().map(formats::rendered).collect();
    } else {
        report.blocks = Report { outcome, findings, is_full }.blocks(match overview {
            Some(overview) if is_full => overview.details(true),
            Some(_) => Vec::new(),
            None => outcome.summaries[0].details(is_full),
        });
    }
    if args.junit.is_some() {
        report.suites =
            overview.map_or_else(|| formats::suites(outcome.summaries[0]), Overview::suites);
        formats::add_assumptions(&mut report.suites, &outcome.assumptions);
    }
    if args.html.is_some() {
        let blocks = Report { outcome, findings, is_full: true }.blocks(match overview {
            Some(overview) => overview.details(is_full),
            None => outcome.summaries[0].details(true),
        });
        report.page = Some(output::html(&blocks));
    }
    let sarif = FileKind::Sarif.at_option(args.sarif.as_ref());
    let written = sarif.map(|file| file.write(&format!("{:#}\n", sarif::log(outcome, findings))));
    let exit_code = formats_of(args).write(report)?;
    written.transpose()?;
    Ok(exit_code)
}
