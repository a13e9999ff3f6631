//! `sim do`: a client of the control API of `sim serve`.

use std::io::{Read as _, Write as _};
use std::net::{TcpStream, ToSocketAddrs as _};

use clap::Args;
use seedlog::time::Duration;
use seedlog_serve::server::discovery;
use serde_json::{Value, json};

use super::cli::duration;
use super::print;
use crate::run::Verdict;
use crate::value::print_duration;

const CONTROL_VARIABLE: &str = "SEEDLOG_CONTROL";
/// How much longer than `--timeout` a response may take. A command takes effect within 20 s.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Args, Debug)]
pub struct DoArgs {
    /// An action, a named fault, a fault rule, `wait CONDITION`, `state` or `report`. Quote each
    /// command.
    /// They run in order, until one fails.
    #[arg(value_name = "COMMAND", required_unless_present = "list")]
    pub commands: Vec<String>,
    /// Print the reference of named faults and rules.
    #[arg(long, exclusive = true)]
    pub list: bool,
    /// The control address that `sim serve` printed [default: $SEEDLOG_CONTROL, or the only
    /// running server].
    #[arg(long, value_name = "URL")]
    pub control: Option<String>,
    /// The ID of the cluster [default: the only one, or the one that `sim serve` started with].
    #[arg(long, value_name = "ID")]
    pub cluster: Option<u64>,
    /// The time limit of each `wait`.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = duration)]
    pub timeout: Duration,
    /// Print each result as one JSON object.
    #[arg(long)]
    pub json: bool,
}

const ADDRESS_HINT: &str = "use the control address that `sim serve` printed";

#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    #[error("no server is running; start one with `sim serve`, or pass --control")]
    NoServer,
    #[error("several servers are running; pass --control with one of: {}", .0.join(", "))]
    SeveralServers(Vec<String>),
    #[error("{address}: {source}; {ADDRESS_HINT}")]
    Unreachable { address: String, source: std::io::Error },
    #[error("{address} is not a control API; {ADDRESS_HINT}")]
    NotControlApi { address: String },
    #[error("the server has no cluster")]
    NoCluster,
    #[error("the server has several clusters; pass --cluster with one of: {}", .0.join(", "))]
    SeveralClusters(Vec<String>),
    /// The server responded with this error.
    #[error("{0}")]
    Rejected(String),
}

/// Returns the host and port of the control API.
#[expect(clippy::disallowed_methods, reason = "the variable stands for an option")]
fn address(args: &DoArgs) -> Result<String, ControlError> {
    let variable = std::env::var(CONTROL_VARIABLE).ok().filter(|it| !it.is_empty());
    if let Some(given) = args.control.clone().or(variable) {
        let address = given.trim_start_matches("http://").trim_end_matches('/');
        let is_port = address.parse::<u16>().is_ok();
        return Ok(if is_port { format!("127.0.0.1:{address}") } else { address.into() });
    }
    let running: Vec<String> = discovery::running().iter().map(ToString::to_string).collect();
    match &running[..] {
        [only] => Ok(only.clone()),
        [] => Err(ControlError::NoServer),
        _ => Err(ControlError::SeveralServers(running)),
    }
}

/// Sends a request, and returns the status and the body of the response.
fn request(
    address: &str,
    path: &str,
    body: Option<Value>,
    timeout: Duration,
) -> Result<(u16, Value), ControlError> {
    let (method, body) = body.map_or(("GET", String::new()), |body| ("POST", body.to_string()));
    let exchange = || -> std::io::Result<String> {
        let mut stream = TcpStream::connect(&*address.to_socket_addrs()?.collect::<Vec<_>>())?;
        stream.set_read_timeout(Some(timeout + RESPONSE_TIMEOUT))?;
        let head =
            format!("Host: {address}\r\nContent-Length: {}\r\nConnection: close", body.len());
        stream.write_all(format!("{method} {path} HTTP/1.1\r\n{head}\r\n\r\n{body}").as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response).map(|_| response)
    };
    let response = exchange()
        .map_err(|source| ControlError::Unreachable { address: address.into(), source })?;
    let parsed = response.split_once("\r\n\r\n").and_then(|(head, body)| {
        Some((head.split(' ').nth(1)?.parse().ok()?, serde_json::from_str(body).ok()?))
    });
    parsed.ok_or_else(|| ControlError::NotControlApi { address: address.into() })
}

/// Returns the ID of the cluster that a command without `--cluster` is for.
fn default_cluster(address: &str) -> Result<String, ControlError> {
    let (_, list) = request(address, "/clusters", None, Duration::ZERO)?;
    let ids = list["clusters"].as_array().into_iter().flatten().filter_map(|it| it["id"].as_str());
    match &ids.collect::<Vec<&str>>()[..] {
        [id] | [id @ "1", ..] => Ok((*id).into()),
        [] => Err(list["error"]
            .as_str()
            .map_or(ControlError::NoCluster, |error| ControlError::Rejected(error.into()))),
        ids => Err(ControlError::SeveralClusters(ids.iter().map(ToString::to_string).collect())),
    }
}

/// Runs the commands. Returns the exit code of the last report, or 3 if a wait timed out.
pub fn command(args: &DoArgs) -> Result<u8, ControlError> {
    if args.list {
        print::out(seedlog_serve::REFERENCE);
        return Ok(0);
    }
    let address = address(args)?;
    let cluster =
        args.cluster.map_or_else(|| default_cluster(&address), |id| Ok(id.to_string()))?;
    let mut code = 0;
    for command in args.commands.iter().map(|command| command.trim()) {
        let (route, body) = match command.split_once(' ').unwrap_or((command, "")) {
            ("state", "") => ("", None),
            ("report", "") => ("/report", None),
            ("wait", condition) => (
                "/wait",
                Some(json!({ "condition": condition, "timeout": print_duration(args.timeout) })),
            ),
            _ => ("/inject", Some(json!({ "command": command }))),
        };
        let (status, result) =
            request(&address, &format!("/clusters/{cluster}{route}"), body, args.timeout)?;
        if let Some(error) = result["error"].as_str() {
            if status != 408 {
                return Err(ControlError::Rejected(error.into()));
            }
            eprintln!("sim: {error}");
            return Ok(Verdict::Undecided.exit_code());
        }
        let verdicts = [Verdict::Violated, Verdict::Undecided, Verdict::Held];
        code = verdicts
            .iter()
            .find(|it| result["verdict"] == it.name())
            .map_or(code, |it| it.exit_code());
        print::out(&match result["text"].as_str().or(result["result"].as_str()) {
            _ if args.json => format!("{result}\n"),
            Some(text) => format!("{}\n", text.trim_end()),
            None => format!("{result:#}\n"),
        });
    }
    Ok(code)
}
