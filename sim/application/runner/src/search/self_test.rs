//! Runs a trial of a shell script, to see whether trials work on this machine.

use std::cell::RefCell;

use super::{Console, SearchError, fallback, scheduler, with_context};
use crate::clock::ClockKind;
use crate::spec::Test;
use crate::trial::{Context, run_without_faults};

const MARK: &str = "the script has run";

/// Returns why a test would not work with a clock, or would not use it.
pub fn self_test(clock: ClockKind, is_isolated: bool, console: &Console<'_>) -> Result<(), String> {
    let mut test = Test::without_options().map_err(|error| error.to_string())?;
    // With the simulated clock, this takes no time.
    let wait = if clock.is_simulated() { "sleep 5" } else { ":" };
    test.processes[0].command = vec![format!("{wait} && : > $TMPDIR/file && echo {MARK}; exit 1")];
    test.spec.no_isolation = !is_isolated;
    let secrets = &RefCell::new(test.secrets.clone());
    let result = with_context(&test, None, secrets, console, |context, console| {
        if clock.is_simulated() {
            fallback::check_system(context.test)?;
        }
        let context = &Context { clock, ..*context };
        let trial = |_: usize, is_aborted: &dyn Fn() -> bool| {
            Ok(run_without_faults(context, is_aborted, &|_| {})?)
        };
        let trial = scheduler::run_one(console, "running a trial", &trial)?;
        fallback::check_trial(&trial.observations.clock)?;
        Ok(trial.log)
    });
    match result {
        Ok(log) if log.iter().any(|note| note.message == MARK) => Ok(()),
        Ok(log) => {
            let last = log.last().map_or("it printed nothing", |note| &note.message);
            Err(format!("a shell script did not run in a trial: {last}"))
        }
        Err(SearchError::Clock(reason)) => Err(reason.to_string()),
        Err(error) => Err(error.to_string()),
    }
}
