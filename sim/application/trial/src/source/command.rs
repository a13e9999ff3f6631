//! Passes each burst of inputs to the command of `--send-command`.

use std::collections::VecDeque;

use seedlog::time::Instant;

use super::balancer::Balancer;
use super::{Server, Source};
use crate::cluster::Cluster;
use crate::history::{History, Observation, Submission};
use crate::inputs::{Input, Inputs};
use crate::process::{COMMAND_TIMEOUT, Group, ProcessError, Script, describe};

struct Running<'a> {
    group: Group<'a>,
    deadline: Instant,
    inputs: Vec<Input>,
}

pub struct CommandSource<'a> {
    script: Script<'a>,
    inputs: &'a Inputs,
    bursts: VecDeque<Vec<Input>>,
    balancer: Balancer,
    running: Option<Running<'a>>,
}

impl<'a> CommandSource<'a> {
    pub fn new(script: Script<'a>, inputs: &'a Inputs) -> CommandSource<'a> {
        CommandSource {
            script,
            inputs,
            bursts: VecDeque::new(),
            balancer: Balancer::default(),
            running: None,
        }
    }

    fn start(&mut self, inputs: Vec<Input>, now: Instant) -> Result<Running<'a>, ProcessError> {
        let path = self.script.parameters.temporary.join("burst");
        std::fs::write(&path, self.inputs.lines_of(&inputs))
            .map_err(|source| ProcessError::Write { path: path.clone(), source })?;
        self.script.parameters.stdin = Some(path);
        Ok(Running { group: self.script.start()?, deadline: now + COMMAND_TIMEOUT, inputs })
    }
}

impl Source for CommandSource<'_> {
    fn send(&mut self, _: &mut dyn Cluster, inputs: Vec<Input>) {
        self.bursts.push_back(inputs);
    }

    fn poll(
        &mut self,
        cluster: &dyn Cluster,
        history: &mut History,
        servers: &[Server],
    ) -> Result<(), ProcessError> {
        if let Some(Running { group, deadline, inputs }) = &mut self.running {
            let submission = match group.output() {
                Some((status, _)) if status.success() => {
                    history.observed.active = cluster.now();
                    Submission::Accepted { at: cluster.now(), by: None }
                }
                Some((status, _)) => {
                    Submission::Failed(describe(status) + &group.log.error_suffix())
                }
                None if cluster.now() < *deadline => return Ok(()),
                None => Submission::Failed("did not end within 30 s".into()),
            };
            for number in inputs.iter().filter_map(|input| input.number) {
                history.observe(Observation::Submission {
                    input: number,
                    submission: submission.clone(),
                });
            }
            self.running = None;
        }
        self.balancer.update(servers, &mut self.script.parameters);
        if (!servers.is_empty() || !self.script.test.transport.needs_server())
            && let Some(inputs) = self.bursts.pop_front()
        {
            self.running = Some(self.start(inputs, cluster.now())?);
        }
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        self.running.as_ref().map(|running| running.deadline)
    }

    fn is_done(&self, _: &dyn Cluster, _: &History) -> bool {
        self.bursts.is_empty() && self.running.is_none()
    }
}
