//! The console of `seedlog up`: the words that a cluster takes, typed into it or sent by
//! `seedlog ctl`.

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
use crate::services::{SERVICES, Services};

/// As `help` shows them; N is a broker's number.
pub const WORDS: [&str; 14] = [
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

/// Those that a cluster takes.
fn words(with_services: bool) -> impl Iterator<Item = &'static str> {
    let is_of_service = |words: &str| SERVICES.iter().any(|name| words.starts_with(name));
    WORDS.into_iter().filter(move |words| with_services || !is_of_service(words))
}

fn help(cluster: &Cluster) -> String {
    words(!cluster.services.is_empty()).collect::<Vec<_>>().join(" | ")
}

/// How long the brokers may take to have everything before the next of them is stopped.
const CATCHING_UP: Duration = Duration::from_secs(60);

/// What came of some words, or why they were refused.
type Answer = Result<String, String>;

/// Words that wait for their answer.
struct Asked {
    words: String,
    answer: oneshot::Sender<Answer>,
}

/// A way to ask the cluster.
#[derive(Clone)]
struct Asker(mpsc::UnboundedSender<Asked>);

impl Asker {
    /// The answer will come that way; never, if the cluster ends.
    fn ask(&self, words: &str) -> oneshot::Receiver<Answer> {
        let (answer, receiver) = oneshot::channel();
        let _ = self.0.send(Asked { words: words.to_owned(), answer });
        receiver
    }
}

/// What a cluster is asked, from wherever it is asked.
pub struct Console {
    asker: Asker,
    asked: mpsc::UnboundedReceiver<Asked>,
    /// Removed with this.
    _socket: Option<Socket>,
}

impl Console {
    /// Takes words from other terminals from now on.
    pub fn open(port: u16) -> Self {
        let (asker, asked) = mpsc::unbounded_channel();
        let asker = Asker(asker);
        Console { _socket: socket::open(port, &asker), asker, asked }
    }

    /// Does what is typed and sent, until somebody asks for the end.
    pub async fn serve(mut self, cluster: &mut Cluster) {
        let terminal = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
        let with_services = !cluster.services.is_empty();
        let open = || Prompt::open(&self.asker, cluster.len(), with_services);
        let prompt = terminal.then(open).flatten();
        if prompt.is_none() {
            tokio::spawn(read_lines(self.asker.clone()));
        }
        loop {
            let asked = tokio::select! {
                asked = self.asked.recv() => asked,
                () = cluster.watch() => continue,
            };
            let Some(Asked { words, answer }) = asked else { return };
            if is_end(&words) {
                let _ = answer.send(Ok(String::new()));
                return;
            }
            let _ = answer.send(command(cluster, &words).await);
        }
    }
}

fn is_end(words: &str) -> bool {
    matches!(words.trim(), "quit" | "exit")
}

/// Takes the lines of the process's input, one after another.
async fn read_lines(asker: Asker) {
    let mut ends = input_ends();
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let Ok(answer) = asker.ask(&line).await else { return };
        if !print(answer.unwrap_or_else(|refused| refused) + "\n") {
            ends = true;
            break;
        }
    }
    if ends {
        asker.ask("quit");
    }
}

async fn command(cluster: &mut Cluster, line: &str) -> Answer {
    let words: Vec<&str> = line.split_whitespace().collect();
    match &words[..] {
        [] => Ok(String::new()),
        ["status"] => {
            let lines = cluster.status().await.1 + &cluster.services.status().await;
            Ok(lines.trim_end().to_owned())
        }
        ["help"] => Ok(help(cluster)),
        ["restart", "all"] => restart_all(cluster).await,
        ["broker", "list"] => Ok(list(cluster)),
        ["broker", what @ ("stop" | "start" | "restart"), which] => {
            let number = which.parse().ok().filter(|number| (1..=cluster.len()).contains(number));
            let none = || format!("no broker {which}: there are 1 to {}", cluster.len());
            let number = number.ok_or_else(none)?;
            match (*what, cluster.runs(number)) {
                ("stop", false) => Ok(format!("broker {number} is stopped already")),
                ("start", true) => Ok(format!("broker {number} is started already")),
                ("stop", true) => {
                    cluster.stop_broker(number).await;
                    Ok(format!("broker {number} stopped"))
                }
                (what, _) => {
                    restart(cluster, number).await?;
                    Ok(format!("broker {number} {what}ed"))
                }
            }
        }
        [name, what @ ("stop" | "start" | "restart")] if SERVICES.contains(name) => {
            steer(&mut cluster.services, name, what).await
        }
        _ => Err(format!("unknown command; {}", help(cluster))),
    }
}

/// Does with a service what is done with a broker.
async fn steer(services: &mut Services, name: &str, what: &str) -> Answer {
    if services.is_empty() {
        return Err(format!("there is no {name} here: start the cluster with --services"));
    }
    match (what, services.runs(name)) {
        ("stop", false) => Ok(format!("{name} is stopped already")),
        ("start", true) => Ok(format!("{name} is started already")),
        ("stop", true) => {
            services.stop(name).await;
            Ok(format!("{name} stopped"))
        }
        (what, _) => {
            services.stop(name).await;
            services.start(name).await?;
            Ok(format!("{name} {what}ed"))
        }
    }
}

fn list(cluster: &Cluster) -> String {
    let bootstrap = cluster.bootstrap();
    let lines = bootstrap.split(',').zip(1..).map(|(endpoint, number)| {
        let state = if cluster.runs(number) { "started" } else { "stopped" };
        format!("broker {number} {endpoint}: {state}")
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Stops a broker, if it runs, and starts it.
async fn restart(cluster: &mut Cluster, number: usize) -> Result<(), String> {
    cluster.stop_broker(number).await;
    cluster.start_broker(number).await.map_err(|error| format!("broker {number}: {error}"))
}

/// Restarts one broker after another, so that each partition keeps a leader: what only one has in
/// sync has none without it.
async fn restart_all(cluster: &mut Cluster) -> Answer {
    for number in 1..=cluster.len() {
        if !cluster.runs(number) {
            restart(cluster, number).await?;
        }
    }
    for number in 1..=cluster.len() {
        if tokio::time::timeout(CATCHING_UP, caught_up(cluster)).await.is_err() {
            let status = cluster.status().await.1;
            let waited = CATCHING_UP.as_secs();
            return Err(format!(
                "not all brokers have caught up within {waited} s, so broker {number} and those \
                 after it were not restarted:\n{}",
                status.trim_end()
            ));
        }
        restart(cluster, number).await?;
    }
    if cluster.services.is_empty() {
        return Ok("all brokers restarted".to_owned());
    }
    for name in SERVICES {
        steer(&mut cluster.services, name, "restart").await?;
    }
    Ok("all brokers and services restarted".to_owned())
}

/// Waits until all brokers serve, and have all that they should.
async fn caught_up(cluster: &Cluster) {
    loop {
        let (all_serve, lines) = cluster.status().await;
        if all_serve && !lines.contains(", behind in ") {
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
