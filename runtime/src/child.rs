//! A node or a service of `seedlog up` as a process of its own, which is started again when it
//! dies.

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

use crate::http::is_healthy;
use crate::log::{self, warn};
use crate::settings::PREFIX;

/// Before a process that has died is started again: doubled each time, unless it ran for long.
const REST: Duration = Duration::from_millis(100);
const LONGEST_REST: Duration = Duration::from_secs(5);
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// For the end of a process that was told to end. It has its own patience, which is shorter.
const EXIT_TIMEOUT: Duration = Duration::from_secs(15);
/// How often a process is asked whether it lives, and how long it may give no answer.
const BEAT: Duration = Duration::from_secs(1);
const SILENCE: Duration = Duration::from_secs(10);

/// What its keeper is asked.
enum Ask {
    Status(oneshot::Sender<(bool, String)>),
    /// End in order.
    Quit,
}

/// What a process is, and how it is started.
#[derive(Clone)]
pub struct Program {
    pub name: String,
    /// Of its command.
    pub args: Vec<OsString>,
    /// Its settings, by the names of variables: some are passwords, and everybody sees arguments.
    pub settings: Vec<(String, String)>,
    /// Where it says that it lives; if it does not, it is started again.
    pub health: Option<Endpoint>,
}

/// A program, running or not.
pub struct Child {
    program: Program,
    keeper: Option<Keeper>,
}

struct Keeper {
    asks: mpsc::UnboundedSender<Ask>,
    /// Comes once the process has said that it is there.
    there: Option<oneshot::Receiver<()>>,
    task: JoinHandle<()>,
}

impl Child {
    pub fn new(program: Program) -> Self {
        Child { program, keeper: None }
    }

    pub fn runs(&self) -> bool {
        self.keeper.as_ref().is_some_and(|keeper| !keeper.task.is_finished())
    }

    /// Starts it; what is said `once` is left out when it is started again.
    pub fn start(&mut self, once: &'static [&'static str]) {
        let (asks, taken) = mpsc::unbounded_channel();
        let (started, there) = oneshot::channel();
        let task = tokio::spawn(keep(self.program.clone(), once, started, taken));
        self.keeper = Some(Keeper { asks, there: Some(there), task });
    }

    /// Waits until it is there: a controller and a service listen, a broker serves.
    ///
    /// # Errors
    /// It cannot start, and has said why.
    pub async fn there(&mut self) -> Result<(), String> {
        let there = self.keeper.as_mut().and_then(|keeper| keeper.there.take());
        let Some(there) = there else { return Ok(()) };
        there.await.map_err(|_| format!("{} cannot start", self.program.name))
    }

    /// Whether it serves, and what it does, in words.
    pub async fn status(&self) -> (bool, String) {
        let Some(keeper) = &self.keeper else { return (false, "stopped".to_owned()) };
        let (ask, answer) = oneshot::channel();
        let _ = keeper.asks.send(Ask::Status(ask));
        match tokio::time::timeout(STATUS_TIMEOUT, answer).await {
            Ok(answer) => answer.unwrap_or((false, "failed".to_owned())),
            // Somebody has paused it, or the machine is busy.
            Err(_) => (false, "does not answer".to_owned()),
        }
    }

    /// Ends it in order, or at once.
    pub async fn stop(&mut self, in_order: bool) {
        let Some(Keeper { asks, task, .. }) = self.keeper.take() else { return };
        if in_order {
            let _ = asks.send(Ask::Quit);
        }
        drop(asks);
        let _ = task.await;
    }
}

/// How a process has ended.
enum End {
    Requested,
    Died { status: ExitStatus, was_there: bool },
}

/// Keeps a program running until it is told to end, or nobody is left who could tell.
async fn keep(
    program: Program,
    once: &[&str],
    there: oneshot::Sender<()>,
    mut asks: mpsc::UnboundedReceiver<Ask>,
) {
    let (mut there, mut rest) = (Some(there), REST);
    let name = &program.name;
    loop {
        let started = Instant::now();
        let once = if there.is_some() { once } else { &[] };
        let process = match spawn(&program, once) {
            Ok(process) => process,
            Err(error) => return warn(format_args!("{name}: {error}")),
        };
        let end = attend(&program, process, &mut there, &mut asks).await;
        let End::Died { status, was_there } = end else { return };
        // What its directory or its port has against it does not pass.
        if !was_there && there.is_some() && status.code().is_some() {
            return;
        }
        warn(format_args!("{name} has died ({status}), and is started again"));
        rest = if started.elapsed() > LONGEST_REST { REST } else { (rest * 2).min(LONGEST_REST) };
        let over = tokio::time::sleep(rest);
        tokio::pin!(over);
        loop {
            tokio::select! {
                () = &mut over => break,
                ask = asks.recv() => match ask {
                    Some(Ask::Status(answer)) => drop(answer.send(starting())),
                    Some(Ask::Quit) | None => return,
                }
            }
        }
    }
}

fn starting() -> (bool, String) {
    (false, "starting".to_owned())
}

/// Its input is a pipe that breaks when this process ends, however that ends: then it ends too.
fn spawn(program: &Program, once: &[&str]) -> std::io::Result<Process> {
    // The program that runs, even if its file was replaced since.
    let own = PathBuf::from("/proc/self/exe");
    let mut command = Command::new(if own.exists() { own } else { std::env::current_exe()? });
    command.arg0("seedlog").args(&program.args).args(once);
    command.env(log::VARIABLE, log::opened().to_string());
    // What this process was set to by its own variables is among the settings, if it is for nodes.
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with(PREFIX) {
            command.env_remove(name);
        }
    }
    command.envs(program.settings.iter().map(|(name, value)| (name, value)));
    // Ctrl-C is for this process, which tells the others.
    command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()
}

/// Passes questions on to a process, and its answers back, until it ends.
async fn attend(
    program: &Program,
    mut process: Process,
    there: &mut Option<oneshot::Sender<()>>,
    asks: &mut mpsc::UnboundedReceiver<Ask>,
) -> End {
    let mut input = process.stdin.take().expect("it is piped");
    let output = process.stdout.take().expect("it is piped");
    let (mut lines, mut open) = (BufReader::new(output).lines(), true);
    let (mut was_there, mut asked) = (false, VecDeque::new());
    let (silence, mut is_silent) = (silence(program.health.as_ref()), false);
    tokio::pin!(silence);
    loop {
        tokio::select! {
            line = lines.next_line(), if open => match line {
                // First it says that it is there, and then only what it is asked.
                Ok(Some(_)) if !was_there => {
                    was_there = true;
                    if let Some(there) = there.take() {
                        let _ = there.send(());
                    }
                }
                Ok(Some(line)) => {
                    let answer: Option<oneshot::Sender<_>> = asked.pop_front();
                    let told = (line.starts_with("serving"), line);
                    answer.into_iter().for_each(|answer| drop(answer.send(told.clone())));
                }
                Ok(None) | Err(_) => open = false,
            },
            status = process.wait(), if !open => {
                let status = status.expect("it is a child of this process");
                return End::Died { status, was_there };
            }
            () = &mut silence, if was_there && !is_silent => {
                is_silent = true;
                let (name, waited) = (&program.name, SILENCE.as_secs());
                warn(format_args!("{name} has not answered for {waited} s, and is killed"));
                let _ = process.start_kill();
            }
            ask = asks.recv() => match ask {
                Some(Ask::Status(answer)) if !was_there => drop(answer.send(starting())),
                Some(Ask::Status(answer)) => {
                    let _ = input.write_all(b"status\n").await;
                    asked.push_back(answer);
                }
                Some(Ask::Quit) => {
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

/// Ends once a process has given no sign of life for too long.
async fn silence(health: Option<&Endpoint>) {
    let Some(health) = health else { return std::future::pending().await };
    let mut heard = Instant::now();
    loop {
        if is_healthy(health).await {
            heard = Instant::now();
        } else if heard.elapsed() > SILENCE {
            return;
        }
        tokio::time::sleep(BEAT).await;
    }
}
