//! `seedlog up`: runs a cluster until a signal or a console command stops it.

use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use clap::{Args, value_parser};
use tokio::signal::unix::{SignalKind, signal};

use super::console::Console;
use super::error::Error;
use super::settings::{SettingsArgs, without_effect};
use super::terminal::{print, warn_if_slow};
use crate::cluster::{self, Cluster, Home, Ports};
use crate::entropy::random_bytes;
use crate::log::warn;
use crate::security;

#[derive(Args)]
pub struct UpArgs {
    /// Brokers, on consecutive ports.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u16).range(1..=100))]
    brokers: u16,
    /// The first broker's port.
    #[arg(long, default_value_t = 9092, value_parser = value_parser!(u16).range(1..=65_000))]
    port: u16,
    /// Controllers of the metadata quorum.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u16).range(1..=5))]
    controllers: u16,
    /// Keeps everything in this directory, over any end and start; without it, in memory.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Runs all nodes in this one process, as without this flag.
    #[arg(long, conflicts_with_all = ["processes", "services"])]
    in_process: bool,
    /// Runs each node in a process of its own, which is started again when it dies.
    #[arg(long)]
    processes: bool,
    /// Runs a producer and a consumer beside the brokers, on the ports behind theirs, for programs
    /// that speak HTTP; includes --processes.
    #[arg(long)]
    services: bool,
    /// Serves /healthz, /readyz and /metrics of the first broker on that port, and of the others on
    /// those behind it.
    #[arg(long, value_name = "PORT", value_parser = value_parser!(u16).range(1..=65_000))]
    http: Option<u16>,
    /// Writes down in this directory what each node is given and does, for `sim replay`: a file
    /// each, with the records and all else that clients send.
    #[arg(long, value_name = "DIR")]
    record: Option<PathBuf>,
    #[command(flatten)]
    settings: SettingsArgs,
}

/// Runs `seedlog up`.
pub async fn up(args: UpArgs) -> Result<(), Error> {
    let UpArgs { brokers, port, controllers, data, services, http, record, settings, .. } = args;
    let processes = !args.in_process && (args.processes || services);
    let mut config = cluster::defaults(brokers);
    security::open_files();
    let given = settings.gather().and_then(|settings| {
        settings.apply(&mut config)?;
        cluster::check_listener(&settings, (processes, services))?;
        Ok(settings)
    });
    let settings = given.map_err(Error::Usage)?;
    without_effect(&config, &settings);
    config.check_replicas(brokers).map_err(Error::Usage)?;
    let temporary = if processes && data.is_none() { Some(temporary()?) } else { None };
    let kept = match (&data, &temporary) {
        (Some(data), _) => format!("records are kept in {}", data.display()),
        (None, Some(room)) => {
            format!("records are kept in {}, which goes when this process ends", room.display())
        }
        (None, None) => {
            "records are kept in memory, and are gone when this process ends".to_owned()
        }
    };
    let home = if processes {
        Home::Own { temporary: temporary.is_some(), with_services: services }
    } else {
        Home::Shared
    };
    let data = data.or_else(|| temporary.clone());
    // By its pages each broker shows that it lives. These are behind the services'.
    let http = http.or(services.then_some(port + brokers + 2));
    let ports = Ports { first: port, http };
    let config = (config, settings);
    let start = Cluster::start(brokers, controllers, ports, config, home, data, record);
    let done = match start.await {
        Ok(cluster) => attend(cluster, port, &kept).await,
        Err(error) => Err(error),
    };
    if let Some(room) = temporary {
        let _ = std::fs::remove_dir_all(room);
    }
    Ok(done?)
}

/// A new directory that nobody else reads.
fn temporary() -> Result<PathBuf, String> {
    let name = format!("seedlog-{:08x}", u32::from_be_bytes(random_bytes()));
    let room = std::env::temp_dir().join(name);
    let made = std::fs::DirBuilder::new().mode(0o700).create(&room);
    made.map_err(|error| format!("{}: {error}", room.display()))?;
    Ok(room)
}

/// Does what the console says, until something ends the cluster.
async fn attend(mut cluster: Cluster, port: u16, kept: &str) -> Result<(), String> {
    let mut terminate = signal(SignalKind::terminate()).map_err(|error| error.to_string())?;
    let ready = tokio::select! {
        ready = cluster.ready() => ready.map(|()| true),
        () = warn_if_slow("not all brokers serve") => Ok(false),
        _ = tokio::signal::ctrl_c() => Ok(false),
        _ = terminate.recv() => Ok(false),
    };
    if !matches!(ready, Ok(true)) {
        cluster.end(false).await;
        return ready.map(drop);
    }
    warn(kept);
    let console = Console::open(port);
    let services = cluster.services.addresses();
    if print(format!("bootstrap: {}\n{services}", cluster.bootstrap())) {
        tokio::select! {
            _ = tokio::signal::ctrl_c() => {}
            _ = terminate.recv() => {}
            () = console.serve(&mut cluster) => {}
        }
    }
    cluster.end(true).await;
    Ok(())
}
