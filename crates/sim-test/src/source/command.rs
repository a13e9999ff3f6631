//! Passes each burst of inputs to the command of `--send-command`.

use std::collections::VecDeque;
use std::time::Instant;

use super::{Server, Source};
use crate::cluster::Cluster;
use crate::history::{History, Submission};
use crate::inputs::{Input, Inputs};
use crate::process::{COMMAND_TIMEOUT, Group, Parameters, Workspace, describe};
use crate::spec::Test;

struct Running<'a> {
    group: Group<'a>,
    started: Instant,
    inputs: Vec<Input>,
}

pub struct CommandSource<'a> {
    test: &'a Test,
    workspace: &'a Workspace,
    inputs: &'a Inputs,
    command: &'a str,
    parameters: Parameters,
    bursts: VecDeque<Vec<Input>>,
    running: Option<Running<'a>>,
}

impl<'a> CommandSource<'a> {
    pub const fn new(
        test: &'a Test,
        workspace: &'a Workspace,
        inputs: &'a Inputs,
        command: &'a str,
        parameters: Parameters,
    ) -> CommandSource<'a> {
        CommandSource {
            test,
            workspace,
            inputs,
            command,
            parameters,
            bursts: VecDeque::new(),
            running: None,
        }
    }

    fn start(&self, inputs: Vec<Input>) -> Result<Running<'a>, String> {
        let lines = inputs
            .iter()
            .flat_map(|it| it.number)
            .flat_map(|it| self.inputs.text(it).into_iter().chain(*b"\n"));
        let path = self.parameters.temporary.join("burst");
        std::fs::write(&path, lines.collect::<Vec<u8>>())
            .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        let parameters = Parameters { stdin: Some(path), ..self.parameters.clone() };
        let group = self.workspace.start_script(self.command, self.test, &parameters)?;
        Ok(Running { group, started: Instant::now(), inputs })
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
    ) -> Result<(), String> {
        if let Some(Running { group, started, inputs }) = &mut self.running {
            let submission = match group.output() {
                Some((status, _)) if status.success() => {
                    history.active = cluster.now();
                    Submission::Accepted { at: cluster.now(), by: None }
                }
                Some((status, _)) => {
                    let last = group.log.lines().pop().map(|(_, line)| format!(": {line}"));
                    Submission::Failed(describe(status) + &last.unwrap_or_default())
                }
                None if started.elapsed() < COMMAND_TIMEOUT => return Ok(()),
                None => Submission::Failed("did not end within 30 s".into()),
            };
            for number in inputs.iter().filter_map(|input| input.number) {
                history.inputs[number].submission = Some(submission.clone());
            }
            self.running = None;
        }
        self.parameters.http_port = servers.first().map(|server| server.address.port());
        if (!servers.is_empty() || !self.test.transport.needs_server())
            && let Some(inputs) = self.bursts.pop_front()
        {
            self.running = Some(self.start(inputs)?);
        }
        Ok(())
    }

    fn is_done(&self, _: &dyn Cluster, _: &History) -> bool {
        self.bursts.is_empty() && self.running.is_none()
    }
}
