//! Prepares the commands of a trial besides the application, and handles their refused connections.

use std::sync::Arc;
use std::time::Instant as RealInstant;

use seedlog_clock::Clock;

use super::router::TrialRouter;
use super::{Context, Driver, POLL_INTERVAL};
use crate::process::{
    COMMAND_TIMEOUT, Client, Gate, Parameters, Refusal, Script, lock, real_clock,
};
use crate::sink::Sink;
use crate::source::{CommandSource, HttpSource, Source, StepRunner, TopicSource};
use crate::spec::Transport;
use crate::trial::error::{Fatal, Stop};

/// The only source of a trial's scripts. Each is in a private network, or passes the gate.
pub struct Commands<'a> {
    pub context: &'a Context<'a>,
    pub parameters: Parameters,
    pub router: Option<TrialRouter>,
    pub gate: Arc<Gate>,
}

impl<'a> Commands<'a> {
    pub fn script(&self, client: Client, command: &'a str) -> Result<Script<'a>, Fatal> {
        let Context { test, workspace, .. } = *self.context;
        let mut parameters = self.parameters.clone();
        // A check may work under a tracer even if the application does not.
        if !matches!(client, Client::Send | Client::Step) && !parameters.clock.is_simulated() {
            parameters.clock = Clock::real();
        }
        if let Some(router) = &self.router {
            parameters.network = Some(router.clone().into_network(&parameters.clock)?);
        } else {
            parameters.observer = Some(self.gate.observer(client));
            if !parameters.clock.is_traced() {
                parameters.clock = real_clock();
            }
        }
        Ok(Script { test, workspace, command, parameters })
    }

    pub fn source(&self) -> Result<Box<dyn Source + 'a>, Fatal> {
        let Context { test, inputs, .. } = *self.context;
        Ok(match &test.transport {
            _ if test.has_steps() => Box::new(TopicSource),
            Transport::Kafka => Box::new(TopicSource),
            Transport::Http { method, .. } => {
                let connector = self.router.as_ref().map(TrialRouter::connector);
                Box::new(HttpSource::new(inputs, method, &self.parameters.clock, connector))
            }
            Transport::Command(command) => {
                Box::new(CommandSource::new(self.script(Client::Send, command)?, inputs))
            }
        })
    }

    pub fn steps(&self, has_faults: bool) -> Result<Option<StepRunner<'a>>, Fatal> {
        if !self.context.test.has_steps() {
            return Ok(None);
        }
        let script = self.script(Client::Step, "")?;
        let connector = self.router.as_ref().map(TrialRouter::connector);
        Ok(Some(StepRunner::new(script, self.context.inputs, connector, has_faults)))
    }

    pub fn sink(&self) -> Result<Option<Sink<'a>>, Fatal> {
        let Some(check) = &self.context.test.spec.check else { return Ok(None) };
        let script = self.script(Client::Check, check)?;
        Ok(Some(Sink { script, inputs: self.context.inputs, running: None }))
    }

    /// Fails if a script was refused a server that it needs, unless `may_wait` accepts that.
    fn check(&self, may_wait: impl Fn(&Refusal) -> bool) -> Result<(), Fatal> {
        self.gate.check()?;
        let refusals = self.gate.refusals().into_iter();
        for refusal in refusals.filter(|refusal| !refusal.client.is_application()) {
            if refusal.is_optional {
                self.context.shared.warn(refusal.to_string());
            } else if !may_wait(&refusal) {
                return Err(refusal.into());
            }
        }
        Ok(())
    }
}

impl Driver<'_> {
    pub(super) fn poll_refusals(&self) -> Result<(), Fatal> {
        // A run without faults may yet show that the application uses the server of the check.
        let is_without_faults = self.trial.job().is_none();
        self.commands.check(|refusal| is_without_faults && refusal.client == Client::Check)
    }

    /// Fails if the result of a trial may be due to the refused connection of a script.
    pub(super) fn finish_refusals(&self, stop: Option<&Stop>) -> Result<(), Fatal> {
        self.poll_refusals()?;
        // The application's own problem comes first, because it may hide that it uses that server.
        let has_obstacle = self.trial.history().inputs().is_empty()
            || self.commands.gate.has_refused_application();
        let may_wait = has_obstacle && !matches!(stop, Some(Stop::Fatal(_)));
        self.commands.check(|_| may_wait)
    }

    /// Allows the refused servers that `--check` shares with another command in later runs.
    /// Returns whether there are any, so that this run has to be repeated.
    pub(super) fn declare_checked_servers(&self) -> bool {
        let gate = &self.commands.gate;
        let mut needed = gate.refusals().into_iter().filter(|refusal| !refusal.is_optional);
        if gate.check().is_err() || needed.all(|refusal| refusal.client == Client::Check) {
            return false;
        }
        self.run_check();
        let servers = gate.checked_servers();
        if servers.is_empty() || gate.check().is_err() {
            return false;
        }
        lock(&self.context.shared.checked_servers).extend(servers);
        true
    }

    /// Runs the command of `--check`, only so that the gate sees its connections.
    fn run_check(&self) {
        let Some(Ok(mut group)) = self.sink.as_ref().map(|sink| sink.script.start()) else {
            return;
        };
        let started = RealInstant::now();
        while group.output().is_none()
            && self.commands.gate.checked_servers().is_empty()
            && started.elapsed() < COMMAND_TIMEOUT
            && !(self.context.workspace.is_interrupted)()
        {
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}
