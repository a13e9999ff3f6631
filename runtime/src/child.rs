//! Runs a node or service of `seedlog up` as a child process, and restarts it if it dies.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use seedlog::ids::Endpoint;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child as Process, Command};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use crate::error::NodeError;
use crate::http::is_healthy;
use crate::log::{self, warn};
use crate::settings::PREFIX;
use crate::status::{ENCODED_STATUS_COMMAND, Status};

/// The initial delay before a restart. It doubles each time, and resets after a long run.
const RESTART_BACKOFF: Duration = Duration::from_millis(100);
const MAX_RESTART_BACKOFF: Duration = Duration::from_secs(5);
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for a child to exit after a shutdown request. Longer than the child's own
/// shutdown timeout.
const EXIT_TIMEOUT: Duration = Duration::from_secs(15);
/// The interval between health checks. A child that fails them for `HEALTH_TIMEOUT` is killed.
const HEALTH_INTERVAL: Duration = Duration::from_secs(1);
const HEALTH_TIMEOUT: Duration = Duration::from_secs(10);

/// A request to the supervisor task.
enum Request {
    Status(oneshot::Sender<Status>),
    /// Shut down gracefully.
    Quit,
}

/// Describes how to start a child process.
#[derive(Clone)]
pub struct Program {
    pub name: String,
    /// The arguments to `seedlog`.
    pub args: Vec<OsString>,
    /// Settings, as environment variables. They can contain passwords, and arguments are visible to
    /// all users.
    pub settings: Vec<(String, String)>,
    /// The address of `/healthz`. The child is restarted if it stops responding there.
    pub health: Option<Endpoint>,
}

/// A supervised child process, which may be stopped.
pub struct Child {
    program: Program,
    supervisor: Option<Supervisor>,
}

struct Supervisor {
    requests: mpsc::UnboundedSender<Request>,
    /// Completes when the child prints its first line, which means that it is ready.
    started: Option<oneshot::Receiver<()>>,
    task: JoinHandle<()>,
}

impl Child {
    pub fn new(program: Program) -> Self {
        Child { program, supervisor: None }
    }

    pub fn is_running(&self) -> bool {
        self.supervisor.as_ref().is_some_and(|supervisor| !supervisor.task.is_finished())
    }

    /// Starts the child. The arguments in `once` are omitted on restarts.
    pub fn start(&mut self, once: &'static [&'static str]) {
        let (requests, taken) = mpsc::unbounded_channel();
        let (on_ready, started) = oneshot::channel();
        let task = tokio::spawn(supervise(self.program.clone(), once, on_ready, taken));
        self.supervisor = Some(Supervisor { requests, started: Some(started), task });
    }

    /// Waits until the child is ready: a controller or service is listening, or a broker is
    /// serving.
    ///
    /// # Errors
    /// Returns an error if the child failed to start. The child has logged the reason.
    pub async fn started(&mut self) -> Result<(), NodeError> {
        let started = self.supervisor.as_mut().and_then(|supervisor| supervisor.started.take());
        let Some(started) = started else { return Ok(()) };
        started.await.map_err(|_| NodeError::ProcessFailed { name: self.program.name.to_string() })
    }

    pub async fn status(&self) -> Status {
        let Some(supervisor) = &self.supervisor else { return Status::not_ready("stopped") };
        let (request, reply) = oneshot::channel();
        let _ = supervisor.requests.send(Request::Status(request));
        match tokio::time::timeout(STATUS_TIMEOUT, reply).await {
            Ok(reply) => reply.unwrap_or(Status::not_ready("failed")),
            // The process is suspended, or the machine is overloaded.
            Err(_) => Status::not_ready("does not respond"),
        }
    }

    /// Stops the child, gracefully or by killing it.
    pub async fn stop(&mut self, graceful: bool) {
        let Some(Supervisor { requests, task, .. }) = self.supervisor.take() else { return };
        if graceful {
            let _ = requests.send(Request::Quit);
        }
        drop(requests);
        let _ = task.await;
    }
}

/// Why a child process exited.
enum End {
    Requested,
    Exited { status: ExitStatus, was_ready: bool },
}

/// Keeps a program running until it receives `Quit` or the channel closes.
async fn supervise(
    program: Program,
    once: &[&str],
    started: oneshot::Sender<()>,
    mut requests: mpsc::UnboundedReceiver<Request>,
) {
    let mut started = Some(started);
    let mut backoff = RESTART_BACKOFF;
    let name = &program.name;
    loop {
        let spawned = Instant::now();
        let once = if started.is_some() { once } else { &[] };
        let process = match spawn(&program, once) {
            Ok(process) => process,
            Err(error) => return warn(format_args!("{name}: {error}")),
        };
        let end = relay(&program, process, &mut started, &mut requests).await;
        let End::Exited { status, was_ready } = end else { return };
        // A startup error, such as a bad directory or a port in use, would only repeat.
        if !was_ready && started.is_some() && status.code().is_some() {
            return;
        }
        warn(format_args!("{name} died ({status}); restarting it"));
        backoff = if spawned.elapsed() > MAX_RESTART_BACKOFF {
            RESTART_BACKOFF
        } else {
            (backoff * 2).min(MAX_RESTART_BACKOFF)
        };
        let over = tokio::time::sleep(backoff);
        tokio::pin!(over);
        loop {
            tokio::select! {
                () = &mut over => break,
                request = requests.recv() => match request {
                    Some(Request::Status(reply)) => drop(reply.send(Status::not_ready("starting"))),
                    Some(Request::Quit) | None => return,
                }
            }
        }
    }
}

/// Spawns the child. Its stdin is a pipe that closes when this process exits for any reason, which
/// makes the child exit too.
fn spawn(program: &Program, once: &[&str]) -> std::io::Result<Process> {
    // Use the running executable, even if its file has been replaced.
    let exe = PathBuf::from("/proc/self/exe");
    let mut command = Command::new(if exe.exists() { exe } else { std::env::current_exe()? });
    command.arg0("seedlog").args(&program.args).args(once);
    command.env(log::VARIABLE, log::opened().to_string());
    // `program.settings` already includes the inherited settings that apply to the child.
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with(PREFIX) {
            command.env_remove(name);
        }
    }
    command.envs(program.settings.iter().map(|(name, value)| (name, value)));
    // Use a new process group, so that Ctrl-C reaches only this process, which stops the children.
    command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()
}

/// Forwards requests to the child and returns its replies, until it exits.
async fn relay(
    program: &Program,
    mut process: Process,
    started: &mut Option<oneshot::Sender<()>>,
    requests: &mut mpsc::UnboundedReceiver<Request>,
) -> End {
    let mut input = process.stdin.take().expect("the stream should be piped");
    let output = process.stdout.take().expect("the stream should be piped");
    let mut lines = BufReader::new(output).lines();
    let mut open = true;
    let mut was_ready = false;
    let mut pending = VecDeque::<oneshot::Sender<Status>>::new();
    let unresponsive = unresponsive(program.health.as_ref());
    let mut is_unresponsive = false;
    tokio::pin!(unresponsive);
    loop {
        tokio::select! {
            line = lines.next_line(), if open => match line {
                // The first line signals readiness. Every later line is the reply to a request.
                Ok(Some(_)) if !was_ready => {
                    was_ready = true;
                    if let Some(started) = started.take() {
                        let _ = started.send(());
                    }
                }
                Ok(Some(line)) => {
                    if let Some(reply) = pending.pop_front() {
                        let status = Status::decode(&line);
                        let _ = reply.send(status.unwrap_or_else(|| Status::not_ready(line)));
                    }
                }
                Ok(None) | Err(_) => open = false,
            },
            status = process.wait(), if !open => {
                let status = status.expect("waiting for a child should succeed");
                return End::Exited { status, was_ready };
            }
            () = &mut unresponsive, if was_ready && !is_unresponsive => {
                is_unresponsive = true;
                let name = &program.name;
                let waited = HEALTH_TIMEOUT.as_secs();
                warn(format_args!("{name} has not responded for {waited} s; killing it"));
                let _ = process.start_kill();
            }
            request = requests.recv() => match request {
                Some(Request::Status(reply)) if !was_ready => {
                    let _ = reply.send(Status::not_ready("starting"));
                }
                Some(Request::Status(reply)) => {
                    let _ = input.write_all(format!("{ENCODED_STATUS_COMMAND}\n").as_bytes()).await;
                    pending.push_back(reply);
                }
                Some(Request::Quit) => {
                    let _ = input.write_all(b"quit\n").await;
                    let _ = tokio::time::timeout(EXIT_TIMEOUT, process.wait()).await;
                    break;
                }
                None => break,
            },
        }
    }
    let _ = process.kill().await;
    End::Requested
}

/// Returns once the health check has been failing for `HEALTH_TIMEOUT`.
async fn unresponsive(health: Option<&Endpoint>) {
    let Some(health) = health else { return std::future::pending().await };
    let mut last_healthy = Instant::now();
    loop {
        if is_healthy(health).await {
            last_healthy = Instant::now();
        } else if last_healthy.elapsed() > HEALTH_TIMEOUT {
            return;
        }
        tokio::time::sleep(HEALTH_INTERVAL).await;
    }
}
