//! Runs the application's own tests, and tells the user what they have given.

use seedlog_runner::{Console, FirstRunError, IntegrationRun, IntegrationTests};
use seedlog_text::contains_any;

use crate::error::Error;
use crate::files::Scratch;
use crate::planner::Planner;
use crate::recorded::Recorded;
use crate::repository::{BUILD_FILES, CODE, Repository};
use crate::setup::Context;

/// The libraries with which tests start Kafka themselves.
const SERVER_LIBRARIES: &str = "testcontainers Testcontainers dockertest EmbeddedKafka \
    embedded-kafka quarkus-junit";
/// A run ends when the tests ask for a store that it lacks, or for other data in one.
const MAX_RUNS: usize = 4;

/// Returns whether the repository has tests that start Kafka.
pub fn has_own_servers(repository: &Repository) -> bool {
    let mut files = repository.all_files().filter(|file| {
        let is_build_file = seedlog_text::is_listed(BUILD_FILES, file.name());
        file.distance == 0 && (is_build_file || file.has_extension(CODE))
    });
    files.any(|file| contains_any(&file.text, SERVER_LIBRARIES))
}

/// Runs the tests with the servers that the repository suggests, and with any that they ask for.
pub fn run(
    mut planner: Planner<'_>,
    context: Context<'_>,
    mut tests: IntegrationTests,
    console: &Console<'_>,
) -> Result<IntegrationRun, Error> {
    if tests.has_own_servers {
        planner.remove_guesses();
    }
    let mut runs = 0;
    loop {
        runs += 1;
        let scratch = Scratch::new()?;
        let draft = planner.draft_for_tests(&|name| scratch.path_of(name));
        let test = scratch.load(draft, context)?;
        let result = test.and_then(|test| seedlog_runner::integration_run(&test, &tests, console));
        match result {
            Ok(run) if run.requested_stores.is_empty() || runs == MAX_RUNS => return Ok(run),
            Ok(run) => {
                for (store, sql) in run.requested_stores {
                    tests.loaded_stores.extend(sql.is_some().then_some(store));
                    planner.set_store_of_tests(store, sql);
                }
            }
            Err(FirstRunError::Store(reason)) => {
                planner.recover(FirstRunError::Store(reason))?;
            }
            Err(error) => return Err(error.into()),
        }
    }
}

/// Returns the lines for the user.
pub fn describe(run: &IntegrationRun, recorded: &Recorded) -> Vec<String> {
    let parts = recorded.summary();
    let gain = if parts.is_empty() { "nothing was recorded".into() } else { parts.join(", ") };
    let mut lines = vec![format!("tests: {}; {gain}", run.failure.as_deref().unwrap_or("passed"))];
    lines.extend(run.problems.iter().map(|problem| format!("tests: {problem}")));
    // A failed assertion may quote a part of a secret, which cannot be recognized.
    if run.failure.is_some() {
        lines.push("tests: they need not pass; -v prints their output".into());
    }
    if run.records.is_empty() && run.failure.is_none() {
        lines.push(
            "tests: they wrote no record to Kafka; tests that replace the client with a mock show none"
                .into(),
        );
    }
    lines
}
