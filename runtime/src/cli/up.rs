//! `seedlog up`: runs a cluster until a signal or a console command stops it.

use std::net::IpAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use clap::{Args, value_parser};
use seedlog_wire::Role;
use tokio::signal::unix::{SignalKind, signal};

use super::console::Console;
use super::error::Error;
use super::outputs::{check_data, check_recording};
use super::settings::{SettingsArgs, warn_about_ignored};
use super::terminal::{print, warn_if_slow};
use crate::address::LOOPBACK;
use crate::cluster::{self, BrokerOptions, Cluster, Hosting, Ports};
use crate::descriptors;
use crate::entropy::random_bytes;
use crate::error::{NodeError, SettingError, StorageError};
use crate::log::warn;
use crate::security::listeners::{LISTENERS, addresses};
use crate::security::{Listener, warn_about_unused};
use crate::settings::Settings;

#[derive(Args)]
pub struct UpArgs {
    /// Number of brokers. They listen on consecutive ports.
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u16).range(1..=100))]
    brokers: u16,
    /// Port of the first broker.
    #[arg(long, default_value_t = 9092, value_parser = value_parser!(u16).range(1..=65_000))]
    port: u16,
    /// Address on which the brokers listen. In a container, use 0.0.0.0, and set
    /// advertised.listeners to the address at which clients reach the first broker.
    #[arg(long, value_name = "IP", default_value = LOOPBACK)]
    host: IpAddr,
    /// Allow a --host other than loopback although the brokers do not authenticate clients.
    #[arg(long)]
    allow_unauthenticated: bool,
    /// Number of controllers in the metadata quorum.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u16).range(1..=5))]
    controllers: u16,
    /// Assign these racks to the brokers round-robin, as their `broker.rack`.
    #[arg(long, value_name = "RACK,...", value_delimiter = ',')]
    racks: Vec<String>,
    /// Store data in this directory, so that it survives restarts. By default, data is discarded on
    /// exit.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Run all nodes in this process (the default).
    #[arg(long, conflicts_with_all = ["processes", "services"])]
    in_process: bool,
    /// Run each node in its own process, and restart it if it dies.
    #[arg(long)]
    processes: bool,
    /// Also run the HTTP producer and consumer services, on the two ports after the last broker.
    /// Implies --processes.
    #[arg(long)]
    services: bool,
    /// Serve /healthz, /readyz and /metrics for each broker, on consecutive ports starting at this
    /// one.
    #[arg(long, value_name = "PORT", value_parser = value_parser!(u16).range(1..=65_000))]
    http: Option<u16>,
    /// Record each node's inputs and effects in this directory, for `sim replay`. The files contain
    /// everything that clients send, including records.
    #[arg(long, value_name = "DIR")]
    record: Option<PathBuf>,
    #[command(flatten)]
    settings: SettingsArgs,
}

fn check_outputs(args: &UpArgs) -> Result<(), SettingError> {
    let controllers = (1..=args.controllers).map(|number| format!("controller-{number}"));
    for node in controllers.chain((1..=args.brokers).map(|number| format!("broker-{number}"))) {
        if let Some(record) = &args.record {
            check_recording(&record.join(format!("{node}.rec")), args.settings.config.as_deref())?;
        }
        if let Some(data) = &args.data {
            check_data(&data.join(node))?;
        }
    }
    Ok(())
}

/// Runs `seedlog up`.
pub async fn up(args: UpArgs) -> Result<(), Error> {
    check_outputs(&args).map_err(Error::Usage)?;
    let UpArgs { brokers, port, controllers, data, services, http, record, settings, .. } = args;
    let processes = !args.in_process && (args.processes || services);
    let mut config = cluster::defaults(brokers);
    descriptors::raise_limit();
    // Liveness checks need the brokers' HTTP endpoints. These use the ports after the services.
    let http = http.or(services.then_some(port + brokers + 2));
    let ports = Ports { host: args.host, first: port, http };
    let given = settings.load().and_then(|settings| {
        settings.apply(&mut config)?;
        let allow_unauthenticated = args.allow_unauthenticated;
        let options = cluster::ListenerOptions { processes, services, allow_unauthenticated };
        Ok((cluster::check_listener(&settings, ports, brokers, options)?, settings))
    });
    let (listener, settings) = given.map_err(Error::Usage)?;
    warn_about_ignored(&config, &settings, &[]);
    warn_about_listeners(&settings, listener);
    config.check_replicas(brokers).map_err(SettingError::Rejected).map_err(Error::Usage)?;
    let temporary = if processes && data.is_none() { Some(temporary()?) } else { None };
    let storage_notice = match (&data, &temporary) {
        (Some(data), _) => format!("records are stored in {}", data.display()),
        (None, Some(dir)) => {
            format!(
                "records are stored in {}, which is deleted on exit; use --data DIR to keep them",
                dir.display()
            )
        }
        (None, None) => {
            "records are stored in memory and lost on exit; use --data DIR to keep them".to_owned()
        }
    };
    let hosting = if processes {
        Hosting::Processes { temporary: temporary.is_some(), with_services: services }
    } else {
        Hosting::Shared
    };
    let data = data.or_else(|| temporary.clone());
    let racks = args.racks.into_iter().map(Into::into).collect();
    let options = BrokerOptions { config, settings, racks };
    let start = Cluster::start(brokers, controllers, ports, options, hosting, data, record);
    let done = match start.await {
        Ok(cluster) => supervise(cluster, port, &storage_notice).await,
        Err(error) => Err(error),
    };
    if let Some(dir) = temporary {
        let _ = std::fs::remove_dir_all(dir);
    }
    Ok(done?)
}

/// Warns about the parts of the listener settings that `seedlog up` does not use.
fn warn_about_listeners(settings: &Settings, listener: Listener) {
    let roles = [Role::Broker, Role::Controller];
    for (name, at) in roles.iter().flat_map(|role| addresses(settings, LISTENERS, *role)).flatten()
    {
        let is_local_host = [&*listener.at.host, "localhost", ""].contains(&&*at.host);
        if name != *listener.name {
            warn(format_args!(
                "{LISTENERS}: {name} has no effect; `seedlog up` opens only {}",
                listener.name
            ));
        } else if at.port != listener.at.port || !is_local_host {
            warn(format_args!(
                "{LISTENERS}: the address {at} has no effect; use --host and --port"
            ));
        }
    }
    warn_about_unused(settings, &[listener]);
}

/// Creates a temporary directory that only the current user can access.
fn temporary() -> Result<PathBuf, StorageError> {
    let name = format!("seedlog-{:08x}", u32::from_be_bytes(random_bytes()));
    let dir = std::env::temp_dir().join(name);
    let created = std::fs::DirBuilder::new().mode(0o700).create(&dir);
    created.map_err(|error| StorageError::Io { path: dir.to_path_buf(), source: error })?;
    Ok(dir)
}

/// Waits for the brokers to start, then runs the console until shutdown.
async fn supervise(mut cluster: Cluster, port: u16, storage_notice: &str) -> Result<(), NodeError> {
    let mut terminate = signal(SignalKind::terminate()).map_err(NodeError::Signal)?;
    let ready = tokio::select! {
        ready = cluster.ready() => ready.map(|()| true),
        () = warn_if_slow("some brokers are not ready") => Ok(false),
        _ = tokio::signal::ctrl_c() => Ok(false),
        _ = terminate.recv() => Ok(false),
    };
    if !matches!(ready, Ok(true)) {
        cluster.shut_down(false).await;
        return ready.map(drop);
    }
    warn(storage_notice);
    let advertised = (1..=cluster.len()).filter_map(|number| cluster.advertised(number));
    let advertised: Vec<String> = advertised.map(|at| at.to_string()).collect();
    if !advertised.is_empty() {
        warn(format_args!(
            "clients are directed to {} (advertised.listeners)",
            advertised.join(",")
        ));
    }
    let console = Console::open(port);
    let services = cluster.services.addresses();
    if print(format!("bootstrap: {}\n{services}", cluster.bootstrap())) {
        tokio::select! {
            _ = tokio::signal::ctrl_c() => {}
            _ = terminate.recv() => {}
            () = console.serve(&mut cluster) => {}
        }
    }
    cluster.shut_down(true).await;
    Ok(())
}
