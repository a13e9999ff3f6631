//! A command outside the trials that responds to each line with a line.

use std::io::{self, BufRead as _, BufReader, PipeWriter, Read as _, Write as _};
use std::process::Command;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use super::environment::REGISTRY_VARIABLES;
use super::{
    COMMAND_TIMEOUT, Client, Gate, KnownServers, Log, POLL_INTERVAL, Policy, ProcessError, Refusal,
    Scope, Workspace,
};
use crate::shell;
use crate::spec::Test;

const MAX_LINE: u64 = 1 << 20;
/// The first response may need a compiler.
const START_TIMEOUT: Duration = Duration::from_mins(2);
/// How long the last lines on stderr may take after stdout is closed.
const LOG_TIME: Duration = Duration::from_millis(200);

#[derive(Clone, Debug, thiserror::Error)]
pub enum DialogError {
    #[error("it ended without a response{0}")]
    Ended(String),
    #[error("it did not respond within {0} s; print one line for each line of input, and flush it")]
    TimedOut(u64),
    #[error("it printed several lines for one request; print everything else to stderr")]
    ExtraLine,
    #[error("it printed a line of more than 1 MiB; make the record smaller")]
    LongLine,
    #[error("it was interrupted")]
    Interrupted,
    #[error(transparent)]
    Refused(Box<Refusal>),
    #[error("{failure}; {refusal}")]
    AfterRefusal { failure: Box<DialogError>, refusal: Box<Refusal> },
}

/// Dropping it closes the input of the command. The workspace kills what remains.
pub struct Dialog {
    stdin: PipeWriter,
    lines: Receiver<String>,
    log: Log,
    gate: Arc<Gate>,
    timeout: Duration,
    /// After a failure, a response could belong to an earlier request.
    failure: Option<DialogError>,
    is_interrupted: fn() -> bool,
}

impl Workspace {
    /// Starts a shell command that has `{registry}`, and the variables for it.
    pub fn start_dialog(
        &self,
        command: &str,
        test: &Test,
        registry: &str,
    ) -> Result<Dialog, ProcessError> {
        let (reader, stdin) = io::pipe().map_err(|source| ProcessError::Shell { source })?;
        let prepare = &|command: &mut Command| {
            command.envs(&test.file_variables).stdin(reader.try_clone()?);
            command.envs(REGISTRY_VARIABLES.iter().map(|name| (name, registry)));
            Ok(())
        };
        let value_of = |name: &str| (name == "registry").then(|| registry.to_owned());
        let gate = Gate::new(Some(Policy::new(test, self, KnownServers::default()).into()));
        let scope = Scope::Generator { observer: gate.observer(Client::Generator), prepare };
        let mut group = self.start_shell(&shell::fill(command, true, &value_of), test, scope)?;
        let mut stdout = BufReader::new(group.take_stdout());
        let (sender, lines) = mpsc::sync_channel(1);
        thread::spawn(move || {
            let mut bytes = Vec::new();
            while matches!((&mut stdout).take(MAX_LINE).read_until(b'\n', &mut bytes), Ok(1..))
                && sender.send(String::from_utf8_lossy(&bytes).into_owned()).is_ok()
            {
                bytes.clear();
            }
        });
        let log = group.log.clone();
        // It has to outlive this borrow of the workspace.
        std::mem::forget(group);
        let is_interrupted = self.is_interrupted;
        Ok(Dialog {
            stdin,
            lines,
            log,
            gate,
            timeout: START_TIMEOUT,
            failure: None,
            is_interrupted,
        })
    }
}

impl Dialog {
    pub fn ask(&mut self, line: &str) -> Result<String, DialogError> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        let has_extra_line = self.lines.try_recv().is_ok();
        // If it has ended, the read shows that.
        let _ = self.stdin.write_all(format!("{line}\n").as_bytes());
        let response = if has_extra_line { Err(DialogError::ExtraLine) } else { self.receive() };
        let refusal = self.gate.refusals().into_iter().min_by_key(|refusal| refusal.is_optional);
        let response = match refusal.map(Box::new) {
            Some(refusal) if refusal.is_optional => response
                .map_err(|failure| DialogError::AfterRefusal { failure: failure.into(), refusal }),
            Some(refusal) => Err(DialogError::Refused(refusal)),
            None => response,
        };
        self.timeout = COMMAND_TIMEOUT;
        self.failure = response.as_ref().err().cloned();
        response
    }

    fn receive(&self) -> Result<String, DialogError> {
        let deadline = Instant::now() + self.timeout;
        while !(self.is_interrupted)() {
            match self.lines.recv_timeout(POLL_INTERVAL) {
                Ok(line) if line.len().try_into().is_ok_and(|length: u64| length >= MAX_LINE) => {
                    return Err(DialogError::LongLine);
                }
                Ok(line) => return Ok(line),
                Err(RecvTimeoutError::Disconnected) => {
                    thread::sleep(LOG_TIME);
                    return Err(DialogError::Ended(self.log.cause_suffix()));
                }
                Err(RecvTimeoutError::Timeout) if Instant::now() > deadline => {
                    return Err(DialogError::TimedOut(self.timeout.as_secs()));
                }
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
        Err(DialogError::Interrupted)
    }
}
