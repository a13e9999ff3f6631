//! `sim serve`, and the replay of its recordings.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use clap::Args;
use seedlog::time::Duration;
use seedlog_serve::server::{Options, serve};
use seedlog_serve::{Setup, recording};

use super::cli::{duration, number};
use super::error::{CommandError, OptionError, ValueError};
use super::output::{CommandReport, FileKind, Output, OutputFile, check_files};
use super::page;
use crate::run::{Verdict, shell_word};
use crate::scenario::starter::read_scenario;

#[derive(Args, Debug)]
pub struct ServeArgs {
    /// A scenario file or a built-in scenario [default: three brokers and the topic `orders`].
    pub scenario: Option<PathBuf>,
    /// The port of the first broker. The others use the next ports. 0 picks free ports.
    #[arg(long, default_value_t = 9092)]
    pub port: u16,
    /// Create a topic, such as `orders` or `orders:6` for six partitions. Can be repeated.
    #[arg(long, value_name = "NAME[:PARTITIONS]", value_delimiter = ',')]
    pub topic: Vec<String>,
    /// Override a scenario key, such as `cluster.brokers=5` or `topic.min.insync.replicas=2`.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub set: Vec<String>,
    /// Run a command of `sim do` before the first client connects. Can be repeated.
    #[arg(long, value_name = "COMMAND")]
    pub inject: Vec<String>,
    /// Make the verdict "violated" above a bound: `lost=0`, `duplicated=0` or `skipped=0`.
    #[arg(long, value_name = "CLAIM=BOUND", value_delimiter = ',')]
    pub claim: Vec<String>,
    /// The seed of latencies and random faults [default: the scenario's `seed`].
    #[arg(long, value_parser = number, allow_hyphen_values = true)]
    pub seed: Option<u64>,
    /// Record all requests and commands for `sim replay`. The file includes the records.
    ///
    /// A cluster that is created through the control API gets its ID in the name: `run-2.rec`.
    #[arg(long, value_name = "FILE")]
    pub record: Option<PathBuf>,
    /// Stop after this time, such as `60s`.
    #[arg(long = "for", value_name = "TIME", value_parser = duration)]
    pub lasts: Option<Duration>,
    /// Print the final report as one JSON object.
    #[arg(long)]
    pub json: bool,
    /// The address on which brokers listen. They have no authentication.
    #[arg(long, value_name = "IP", default_value = "127.0.0.1")]
    pub host: IpAddr,
    /// The host name that brokers give to clients [default: the address of `--host`].
    #[arg(long, value_name = "HOST")]
    pub advertise: Option<String>,
    /// The port or `IP:PORT` of the control API, which has no authentication [default: 100 above
    /// `--port` on 127.0.0.1, or a free port].
    #[arg(long, value_name = "ADDRESS", value_parser = control_address)]
    pub control: Option<SocketAddr>,
    /// Start only the control API, through which tests create their clusters.
    #[arg(long, conflicts_with_all = [
        "scenario", "port", "topic", "set", "inject", "claim", "seed", "json",
    ])]
    pub no_cluster: bool,
    /// Stop when standard input closes, so that the server ends with its parent process.
    #[arg(long)]
    pub stop_on_eof: bool,
}

fn control_address(text: &str) -> Result<SocketAddr, ValueError> {
    let local = text.parse().map(|port: u16| SocketAddr::from(([127, 0, 0, 1], port)));
    local.or_else(|_| text.parse()).map_err(|_| ValueError::Address)
}

fn setup(args: &ServeArgs) -> Result<Setup, CommandError> {
    let mut setup = Setup { overrides: args.set.clone(), seed: args.seed, ..Setup::default() };
    setup.overrides.extend(args.claim.iter().map(|claim| format!("claims.{claim}")));
    if let Some(path) = &args.scenario {
        setup.text = read_scenario(path)?;
        setup.file = path.display().to_string();
    }
    for topic in &args.topic {
        let (name, count) = topic.split_once(':').unwrap_or((topic, "1"));
        let count =
            count.parse().map_err(|_| OptionError::InvalidPartitions { topic: topic.clone() })?;
        setup.add_topic(name, count).map_err(|reason| OptionError::InvalidTopic { reason })?;
    }
    let scenario = setup.scenario().map_err(CommandError::Serve)?;
    scenario.notes.warnings.iter().for_each(|warning| eprintln!("sim: warning: {warning}"));
    if scenario.workload.automatic && scenario.workload.producers > 0 {
        eprintln!(
            "sim: the scenario's simulated producers also write binary records; to stop them, add \
             --set workload.automatic=false"
        );
    }
    Ok(setup)
}

/// Returns the file of `--record`, and the existing ones that further clusters would replace.
fn recordings(path: &Path) -> Vec<OutputFile> {
    let stem = format!("{}-", path.file_stem().unwrap_or_default().display());
    let extension = path.extension().map(|extension| format!(".{}", extension.display()));
    let extension = extension.unwrap_or_default();
    let has_id = |name: &str| {
        let id = name.strip_prefix(&stem).and_then(|rest| rest.strip_suffix(&extension));
        id.is_some_and(|id| id.parse::<u64>().is_ok())
    };
    let mut files = vec![FileKind::ServeRecording.at(path)];
    files.extend(FileKind::ServeRecording.in_directory(&path.with_file_name(""), has_id));
    files
}

/// Serves until Ctrl-C, and prints the report.
pub fn command(args: &ServeArgs) -> Result<u8, CommandError> {
    if args.host.is_unspecified() && args.advertise.is_none() {
        return Err(OptionError::NotAdvertised(args.host).into());
    }
    if let Some(path) = &args.record {
        check_files(recordings(path), args.scenario.as_slice())?;
    }
    let first = if args.no_cluster { None } else { Some(setup(args)?) };
    serve(Options {
        first: first.map(|setup| (setup, args.port, args.inject.clone())),
        host: args.host,
        advertised: args.advertise.clone().unwrap_or_else(|| args.host.to_string()),
        control: args.control,
        record: args.record.clone(),
        lasts: args.lasts,
        stops_at_eof: args.stop_on_eof,
        json: args.json,
    })
    .map_err(CommandError::Server)
}

/// Replays the recording of a served cluster, and prints its report.
pub fn replay(path: &Path, html: Option<&Path>, json: bool) -> Result<u8, CommandError> {
    let output = Output { json, junit: None, html };
    output.check(&[path])?;
    let recording::Replayed { mut session, divergence, is_complete } =
        recording::replay(path, html.is_some()).map_err(CommandError::Serve)?;
    let mut result = session.report("");
    let report = &result.report;
    let note = match divergence {
        Some((before, after)) => format!(
            "the replay diverged from the recording between events {before} and {after}: the code \
             has changed since it was recorded, so the recorded requests may no longer fit"
        ),
        None if is_complete => {
            format!("as recorded: digest {} after {} events", report.digest, report.events)
        }
        None => {
            "as recorded, but the recording has no end: its server is running or was killed".into()
        }
    };
    let page = html.map(|html| {
        let [path, html] = [path, html].map(|path| shell_word(&path.display().to_string()));
        page::page_of_served(session.run, &result, &format!("sim replay {path} --html {html}"))
    });
    let verdict =
        if divergence.is_some() { report.verdict.max(Verdict::Undecided) } else { report.verdict };
    result.json["parted"] = divergence.map(|(_, after)| after).into();
    Ok(output.write(CommandReport {
        page,
        ..CommandReport::new(verdict, format!("{}{note}\n", result.text), result.json)
    })?)
}
