//! The console of `seedlog up`. Commands come from stdin or from `seedlog ctl`.

mod prompt;
pub mod socket;

use std::io::IsTerminal;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::{mpsc, oneshot};

use self::prompt::Prompt;
use self::socket::Socket;
use crate::cli::terminal::{input_ends, print};
use crate::cluster::Cluster;
use crate::error::NodeError;
use crate::services::{SERVICES, Services};

/// Why a console command failed.
#[derive(Debug, thiserror::Error)]
pub enum ConsoleError {
    #[error(transparent)]
    Service(#[from] NodeError),
    #[error("no broker {which}: broker IDs are 1 to {count}")]
    UnknownBroker { which: String, count: usize },
    #[error("unknown command; {help}")]
    UnknownCommand { help: String },
    #[error("this cluster has no {name} service; start it with --services")]
    NoServices { name: String },
    #[error("broker {number}: {source}")]
    Broker { number: usize, source: NodeError },
    #[error(
        "replicas did not catch up within {seconds} s, so broker {number} and later brokers were \
         not restarted:\n{status}"
    )]
    ReplicasLag { seconds: u64, number: usize, status: String },
}

/// The commands, as `help` lists them. `N` is a broker ID.
pub const COMMANDS: [&str; 14] = [
    "broker list",
    "broker stop N",
    "broker start N",
    "broker restart N",
    "producer stop",
    "producer start",
    "producer restart",
    "consumer stop",
    "consumer start",
    "consumer restart",
    "restart all",
    "status",
    "help",
    "quit",
];

/// Returns the commands that are available in a cluster with or without services.
fn words(with_services: bool) -> impl Iterator<Item = &'static str> {
    let is_of_service = |words: &str| SERVICES.iter().any(|name| words.starts_with(name));
    COMMANDS.into_iter().filter(move |words| with_services || !is_of_service(words))
}

fn help(cluster: &Cluster) -> String {
    words(!cluster.services.is_empty()).collect::<Vec<_>>().join(" | ")
}

/// How long a rolling restart waits for replicas to catch up before it stops the next broker.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

/// The output of a command, or its error message.
type Reply = Result<String, ConsoleError>;

/// A command line and the channel for its reply.
struct PendingCommand {
    words: String,
    reply: oneshot::Sender<Reply>,
}

/// Sends commands to the console.
#[derive(Clone)]
struct CommandSender(mpsc::UnboundedSender<PendingCommand>);

impl CommandSender {
    /// Queues a command. The returned channel closes without a reply if the cluster shuts down.
    fn submit(&self, words: &str) -> oneshot::Receiver<Reply> {
        let (reply, receiver) = oneshot::channel();
        let _ = self.0.send(PendingCommand { words: words.to_owned(), reply });
        receiver
    }
}

/// The queue of commands from stdin and from the control socket.
pub struct Console {
    sender: CommandSender,
    pending: mpsc::UnboundedReceiver<PendingCommand>,
    /// Removes the socket file on drop.
    _socket: Option<Socket>,
}

impl Console {
    /// Creates the console and starts listening on the control socket.
    pub fn open(port: u16) -> Self {
        let (sender, pending) = mpsc::unbounded_channel();
        let sender = CommandSender(sender);
        Console { _socket: socket::open(port, &sender), sender, pending }
    }

    /// Executes commands until it receives `quit` or `exit`.
    pub async fn serve(mut self, cluster: &mut Cluster) {
        let terminal = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
        let with_services = !cluster.services.is_empty();
        let open = || Prompt::open(&self.sender, cluster.len(), with_services);
        let prompt = terminal.then(open).flatten();
        if prompt.is_none() {
            tokio::spawn(read_lines(self.sender.clone()));
        }
        loop {
            let pending = tokio::select! {
                pending = self.pending.recv() => pending,
                () = cluster.watch() => continue,
            };
            let Some(PendingCommand { words, reply }) = pending else { return };
            if is_quit(&words) {
                let _ = reply.send(Ok(String::new()));
                return;
            }
            let _ = reply.send(command(cluster, &words).await);
        }
    }
}

fn is_quit(words: &str) -> bool {
    matches!(words.trim(), "quit" | "exit")
}

/// Executes each line of stdin as a command.
async fn read_lines(sender: CommandSender) {
    let mut ends = input_ends();
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let Ok(reply) = sender.submit(&line).await else { return };
        if !print(reply.unwrap_or_else(|error| error.to_string()) + "\n") {
            ends = true;
            break;
        }
    }
    if ends {
        sender.submit("quit");
    }
}

async fn command(cluster: &mut Cluster, line: &str) -> Reply {
    let words: Vec<&str> = line.split_whitespace().collect();
    match &words[..] {
        [] => Ok(String::new()),
        ["status"] => {
            let lines = cluster.status().await.text + &cluster.services.status().await;
            Ok(lines.trim_end().to_owned())
        }
        ["help"] => Ok(help(cluster)),
        ["restart", "all"] => restart_all(cluster).await,
        ["broker", "list"] => Ok(list(cluster)),
        ["broker", verb @ ("stop" | "start" | "restart"), which] => {
            let number = which.parse().ok().filter(|number| (1..=cluster.len()).contains(number));
            let none =
                || ConsoleError::UnknownBroker { which: which.to_string(), count: cluster.len() };
            let number = number.ok_or_else(none)?;
            match (*verb, cluster.is_running(number)) {
                ("stop", false) => Ok(format!("broker {number} is already stopped")),
                ("start", true) => Ok(format!("broker {number} is already running")),
                ("stop", true) => {
                    cluster.stop_broker(number).await;
                    Ok(format!("broker {number} stopped"))
                }
                (verb, _) => {
                    restart(cluster, number).await?;
                    Ok(format!("broker {number} {verb}ed"))
                }
            }
        }
        [name, verb @ ("stop" | "start" | "restart")] if SERVICES.contains(name) => {
            control_service(&mut cluster.services, name, verb).await
        }
        _ => Err(ConsoleError::UnknownCommand { help: help(cluster) }),
    }
}

/// Stops, starts or restarts a service.
async fn control_service(services: &mut Services, name: &str, verb: &str) -> Reply {
    if services.is_empty() {
        return Err(ConsoleError::NoServices { name: name.to_string() });
    }
    match (verb, services.is_running(name)) {
        ("stop", false) => Ok(format!("{name} is already stopped")),
        ("start", true) => Ok(format!("{name} is already running")),
        ("stop", true) => {
            services.stop(name).await;
            Ok(format!("{name} stopped"))
        }
        (verb, _) => {
            services.stop(name).await;
            services.start(name).await?;
            Ok(format!("{name} {verb}ed"))
        }
    }
}

fn list(cluster: &Cluster) -> String {
    let bootstrap = cluster.bootstrap();
    let lines = bootstrap.split(',').zip(1..).map(|(endpoint, number)| {
        let state = if cluster.is_running(number) { "started" } else { "stopped" };
        format!("broker {number} {endpoint}: {state}")
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Stops a broker if it is running, then starts it.
async fn restart(cluster: &mut Cluster, number: usize) -> Result<(), ConsoleError> {
    cluster.stop_broker(number).await;
    cluster
        .start_broker(number)
        .await
        .map_err(|error| ConsoleError::Broker { number, source: error })
}

/// Performs a rolling restart. Waits for replicas to catch up before each stop, because a partition
/// goes offline when its only in-sync replica stops.
async fn restart_all(cluster: &mut Cluster) -> Reply {
    for number in 1..=cluster.len() {
        if !cluster.is_running(number) {
            restart(cluster, number).await?;
        }
    }
    for number in 1..=cluster.len() {
        if tokio::time::timeout(CATCH_UP_TIMEOUT, caught_up(cluster)).await.is_err() {
            let status = cluster.status().await.text;
            let waited = CATCH_UP_TIMEOUT.as_secs();
            return Err(ConsoleError::ReplicasLag {
                seconds: waited,
                number,
                status: status.trim_end().to_string(),
            });
        }
        restart(cluster, number).await?;
    }
    if cluster.services.is_empty() {
        return Ok("all brokers restarted".to_owned());
    }
    for name in SERVICES {
        control_service(&mut cluster.services, name, "restart").await?;
    }
    Ok("all brokers and services restarted".to_owned())
}

/// Waits until all brokers are serving and no replica is lagging.
async fn caught_up(cluster: &Cluster) {
    loop {
        let status = cluster.status().await;
        if status.is_ready && !status.is_lagging {
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
