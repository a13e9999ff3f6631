//! A command outside the trials that responds to each line with a line.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, PipeWriter, Read as _, Write as _};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use seedlog_clock::Clock;
use seedlog_isolation::Network;
use seedlog_serve::server::RegistryServer;

use super::dialog_router::{DialogRouter, Refusal};
use super::environment::REGISTRY_VARIABLES;
use super::{COMMAND_TIMEOUT, Log, POLL_INTERVAL, ProcessError, Scope, Workspace, lock};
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
    Refused(Refusal),
}

struct Isolated {
    network: Network,
    router: Arc<DialogRouter>,
}

/// Dropping it closes the input of the command. The workspace kills what remains.
pub struct Dialog {
    stdin: PipeWriter,
    lines: Receiver<String>,
    log: Log,
    isolated: Option<Isolated>,
    timeout: Duration,
    /// After a failure, a response could belong to an earlier request.
    failure: Option<DialogError>,
    is_interrupted: fn() -> bool,
}

impl Workspace {
    fn isolate_dialog(
        &self,
        test: &Test,
        registry: &RegistryServer,
    ) -> Result<Option<Isolated>, ProcessError> {
        static STARTED: AtomicUsize = AtomicUsize::new(0);
        let Some(isolation) = &test.isolation else { return Ok(None) };
        let name = format!("generator-{}", STARTED.fetch_add(1, Ordering::Relaxed));
        let files = self.files(test, isolation, self.directory.join(name))?;
        let router = Arc::new(DialogRouter {
            registry: registry.address(),
            direct: isolation.direct.clone(),
            refusal: Mutex::default(),
        });
        let network = Network::new(0, files, router.clone(), &Clock::real())?;
        Ok(Some(Isolated { network, router }))
    }

    /// Starts a shell command that has `{registry}`, and the variables for it.
    pub fn start_dialog(
        &self,
        command: &str,
        test: &Test,
        registry: &RegistryServer,
    ) -> Result<Dialog, ProcessError> {
        let isolated = self.isolate_dialog(test, registry)?;
        let registry = &registry.url();
        let (reader, stdin) = io::pipe().map_err(|source| ProcessError::Shell { source })?;
        let prepare = &|command: &mut Command| {
            command.envs(&test.file_variables).stdin(reader.try_clone()?);
            command.envs(REGISTRY_VARIABLES.iter().map(|name| (name, registry)));
            isolated.iter().try_for_each(|own| own.network.isolate(command, &BTreeMap::new()))
        };
        let value_of = |name: &str| (name == "registry").then(|| registry.to_owned());
        let scope = Scope::Generator { prepare };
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
            isolated,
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
        // A command that has failed to reach a server may have built its record from defaults.
        let refusal = self.isolated.as_ref().and_then(|own| lock(&own.router.refusal).clone());
        let response = refusal.map_or(response, |refusal| Err(DialogError::Refused(refusal)));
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
