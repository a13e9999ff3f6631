//! Prepares the commands of a trial besides the application.

use super::Context;
use super::router::TrialRouter;
use crate::process::{Client, Parameters, Script};
use crate::sink::Sink;
use crate::source::{CommandSource, HttpSource, Source, StepRunner, TopicSource};
use crate::spec::Transport;
use crate::trial::error::Fatal;

/// The only source of a trial's scripts. Each is in a private network.
pub struct Commands<'a> {
    pub context: &'a Context<'a>,
    pub parameters: Parameters,
    pub router: Option<TrialRouter>,
}

impl<'a> Commands<'a> {
    pub fn script(&self, client: Client, command: &'a str) -> Result<Script<'a>, Fatal> {
        let Context { test, workspace, .. } = *self.context;
        let mut parameters = self.parameters.clone();
        if let Some(router) = &self.router {
            parameters.network = Some(TrialRouter { client, ..router.clone() }.into_network()?);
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
}
