//! Fills the start cache, and checks that neither it nor the probes change the application.

use super::normal::lacks_server;
use super::{Console, Fallback, Search, SearchError, scheduler};
use crate::clock::ClockKind;
use crate::start_cache::StartCache;
use crate::trial::{Context, End, Finished, run_to_fill_cache};

/// Returns `None` if the trials use the plain command.
pub fn prepare(
    context: &Context<'_>,
    console: &Console<'_>,
) -> Result<Option<StartCache>, SearchError> {
    if context.test.spec.plain_start {
        return Ok(None);
    }
    let Some(mut cache) = StartCache::new(context.test, &context.workspace.directory) else {
        return Ok(None);
    };
    // Only trials with the simulated clock see the cache at the same path in every test.
    if cache.is_filling && context.clock.is_simulated() {
        cache.reuse_kept_files(context.test);
    }
    if !cache.is_filling {
        return Ok(Some(cache));
    }
    let context = &Context { start_cache: Some(&cache), ..*context };
    let trial = |_: usize, is_aborted: &dyn Fn() -> bool| {
        run_to_fill_cache(context, is_aborted).map_err(SearchError::Trial)
    };
    let activity = "starting the application once, so that later starts are quicker";
    match scheduler::run_one_until(console, activity, &console.is_interrupted, &trial) {
        Ok(Some(run)) if run.end == End::Settled && !(console.is_interrupted)() => {
            cache.end_filling();
            Ok(Some(cache))
        }
        Err(SearchError::Trial(fatal)) if fatal.is_harmful() => Err(SearchError::Trial(fatal)),
        // The runs without faults explain a failure to start.
        Ok(_) | Err(_) => Ok(None),
    }
}

fn has_worked(run: &Finished) -> bool {
    run.end == End::Settled && !lacks_server(run) && run.history.evaluations.violation.is_none()
}

impl Search<'_> {
    /// Runs the plain command once, without faults.
    pub(super) fn run_plain(&self, clock: ClockKind) -> Result<Option<Finished>, SearchError> {
        let context = &self.context.plain();
        Ok(Search { context, ..*self }.run_with_seeds(clock, 0..1)?.pop())
    }

    /// Fails if the plain command works, and gives another result than the first of some runs.
    /// `real` is a run of it with the real clock.
    pub(super) fn compare_with_plain_start(
        &self,
        runs: &[Finished],
        real: Option<&Finished>,
    ) -> Result<(), SearchError> {
        let Context { start_cache, probes, .. } = *self.context;
        let Some(run) = runs.first() else { return Ok(()) };
        // A program without probes, such as one in Rust, has only got some variables.
        let may_have_probes = !run.observations.lines.is_empty() || run.history.clients.is_empty();
        if start_cache.is_none() && !(probes.is_some() && may_have_probes) {
            return Ok(());
        }
        let has_unpacked_jar = start_cache.is_some_and(StartCache::has_unpacked_jar);
        // The search that has written a replay file has compared them.
        let is_trusted = has_worked(run) && (self.is_replay || !has_unpacked_jar);
        let is_confirmed = real.is_some_and(|real| !self.contradicts(real, run));
        if is_trusted || is_confirmed || !self.has_time() {
            return Ok(());
        }
        match self.run_plain(self.context.clock)? {
            Some(plain) if has_worked(&plain) && (!has_worked(run) || self.differ(&plain, run)) => {
                Err(Fallback::StartCache.into())
            }
            Some(_) | None => Ok(()),
        }
    }
}
