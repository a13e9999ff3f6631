//! Runs the steps and the queries of a test file for the driver.

use super::Driver;
use crate::call::Call;
use crate::queries::{Checker, Occasion, Systems};
use crate::source::StepContext;
use crate::trial::error::{Fatal, Stall, Stop};

impl Driver<'_> {
    /// Tries each query once. The application has made its migrations by now.
    pub(super) fn start_queries(&mut self) -> Result<(), Stop> {
        let context = self.context;
        if !context.test.queries.is_empty() {
            self.checker = Some(Checker::new(
                context.test,
                &context.inputs.finder,
                &context.shared.known_columns,
                self.trial.normal_evaluations(),
            ));
        }
        self.run_queries(Occasion::Start)?;
        self.poll_queries()
    }

    pub(super) fn run_queries(&mut self, occasion: Occasion) -> Result<(), Stop> {
        let Some(checker) = &mut self.checker else { return Ok(()) };
        let mut systems = Systems {
            cluster: &mut *self.cluster,
            stores: &mut self.stores,
            gate: self.proxies.gate(),
            history: self.trial.history_mut(),
            clock: &self.clock,
        };
        checker.run(occasion, &mut systems).map_err(Stall::from)?;
        let Some(error) = checker.error(false) else { return Ok(()) };
        Err(Stall::Unreadable(error.to_string()).into())
    }

    pub(super) fn poll_queries(&mut self) -> Result<(), Stop> {
        self.run_queries(if self.trial.is_loaded() {
            Occasion::Load
        } else {
            Occasion::LightTraffic
        })
    }

    /// Runs the queries if a connection waits for them, and returns whether one did.
    pub(super) fn release_commits(&mut self) -> Result<bool, Stop> {
        let is_awaited = self.checker.is_some() && self.proxies.gate().lock().waiters > 0;
        if is_awaited {
            self.poll_queries()?;
        }
        Ok(is_awaited)
    }

    /// Makes the next queries read the stores again.
    pub(super) fn invalidate_queries(&mut self) {
        if let Some(checker) = &mut self.checker {
            checker.invalidate(self.cluster.now());
        }
    }

    /// Records a query that could not run. Without faults, that is a mistake in the test file.
    pub(super) fn finish_queries(&mut self, stop: Option<&Stop>) -> Result<(), Fatal> {
        let has_faults = self.trial.job().is_some();
        let history = self.trial.history_mut();
        if history.evaluations.violation.is_some() {
            // The trial ends in the middle of its traffic, and the timeline needs the last commit.
            self.proxies.poll(history, self.cluster.now());
            return Ok(());
        }
        let is_at_end = match stop {
            None => true,
            Some(Stop::Stalled(_)) => history.calls_since_first_input().any(Call::has_effect),
            Some(Stop::Aborted | Stop::Fatal(_)) => false,
        };
        let Some(error) = self.checker.as_ref().and_then(|checker| checker.error(is_at_end)) else {
            return Ok(());
        };
        history.observed.evaluations.error = Some(error.to_string());
        if has_faults { Ok(()) } else { Err(Box::new(error.clone()).into()) }
    }

    pub(super) fn poll_steps(&mut self) {
        let Some(steps) = &mut self.steps else { return };
        let servers = &self.trial.servers();
        let named_servers = &self.trial.named_servers();
        steps.poll(&mut StepContext {
            cluster: &*self.cluster,
            stores: &mut self.stores,
            history: self.trial.history_mut(),
            servers,
            named_servers,
        });
        if std::mem::take(&mut steps.has_written) {
            self.invalidate_queries();
        }
    }
}
