//! The server of `sim serve`: clusters on real sockets, and the API that controls them.
//!
//! Each cluster has a thread (`cluster`) that runs its `driver`, so that a busy one does not delay
//! the others. One more thread runs all sockets (`socket`) and the HTTP APIs (`control` and
//! `registry`). `proxy` puts the same sockets and rules in front of a real cluster. On a simulated
//! clock, the driver serves most sockets itself (`direct`). Both kinds use `requests`.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "this is the driver")]

mod cluster;
mod control;
mod direct;
pub mod discovery;
mod driver;
mod error;
mod http;
mod proxy;
mod registry;
mod requests;
pub mod security;
mod socket;

use std::io::Write as _;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use seedlog_run::print;
use tokio::net::TcpListener;

use crate::setup::Setup;
use control::Control;

pub use driver::{Driver, wall_clock};
pub use error::ServerError;
pub use proxy::{Backend, Injected, Proxy};
pub use registry::{RegistryServer, RegistryTraffic};
pub use socket::BrokerPorts;

/// The options of `sim serve`.
#[derive(Clone, Debug)]
pub struct Options {
    /// The cluster to create at the start, the port of its first broker, and its first commands.
    pub first: Option<(Setup, u16, Vec<String>)>,
    /// The address on which brokers listen.
    pub host: IpAddr,
    /// The host that brokers advertise.
    pub advertised: String,
    /// The address of the control API. The default is a port on the loopback interface.
    pub control: Option<SocketAddr>,
    pub record: Option<PathBuf>,
    /// The time after which the server stops.
    pub lasts: Option<Duration>,
    pub stops_at_eof: bool,
    pub json: bool,
}

/// The default port of the control API is this far above the first broker's.
const CONTROL_OFFSET: u16 = 100;

/// Serves until the server is told to stop. Prints the report of the first cluster, and returns its
/// exit code.
///
/// # Errors
/// Fails if the server cannot start.
pub fn serve(options: Options) -> Result<u8, ServerError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| ServerError::Runtime { source: error })?;
    runtime.block_on(run(options))
}

async fn run(options: Options) -> Result<u8, ServerError> {
    let mut stops = stop_requests(&options)?;
    let listener = bind_control(&options).await?;
    let address = listener.local_addr().map_err(ServerError::Io)?;
    let control = Arc::new(Control::new(options.clone(), address));
    let mut lines = String::new();
    let mut first = None;
    if let Some((setup, port, commands)) = options.first {
        let (id, cluster) = control
            .create(setup, port, &commands)
            .await
            .map_err(|(_, reason)| ServerError::FirstCluster { reason })?;
        lines = format!("bootstrap: {}\n", cluster.bootstrap);
        // Scripts expect exactly two lines before the report on stdout.
        let _ = writeln!(std::io::stderr(), "registry: {}", cluster.registry.url());
        first = Some(id);
    }
    let _registration = first.map(|_| discovery::Registration::new(address));
    print::out(&format!("{lines}control: http://{address}\n"));
    let routes = Arc::clone(&control).routes();
    tokio::spawn(async move { axum::serve(listener, routes).await });
    stops.recv().await;
    let mut code = 0;
    for (id, report) in control.delete_all().await {
        if Some(id) == first {
            print::out(&if options.json { format!("{}\n", report.json) } else { report.text });
            code = report.report.verdict.exit_code();
        }
    }
    Ok(code)
}

async fn bind_control(options: &Options) -> Result<TcpListener, ServerError> {
    if let Some(address) = options.control {
        let bound = TcpListener::bind(address).await;
        return bound.map_err(|error| socket::bind_error(address, error, "--control"));
    }
    let first = options.first.as_ref().map(|(_, port, _)| *port).filter(|port| *port != 0);
    let default_port = first.and_then(|port| port.checked_add(CONTROL_OFFSET)).unwrap_or(0);
    match TcpListener::bind(("127.0.0.1", default_port)).await {
        Ok(listener) => Ok(listener),
        Err(_) => TcpListener::bind(("127.0.0.1", 0))
            .await
            .map_err(|error| ServerError::NoControlPort { source: error }),
    }
}

/// Returns a channel that receives a message for Ctrl-C, SIGTERM, the end of stdin, or the time
/// limit.
fn stop_requests(options: &Options) -> Result<tokio::sync::mpsc::Receiver<()>, ServerError> {
    let (stop, stops) = tokio::sync::mpsc::channel(1);
    #[cfg(unix)]
    for kind in
        [tokio::signal::unix::SignalKind::interrupt(), tokio::signal::unix::SignalKind::terminate()]
    {
        let mut signal = tokio::signal::unix::signal(kind).map_err(ServerError::Io)?;
        let stop = stop.clone();
        tokio::spawn(async move {
            signal.recv().await;
            stop.send(()).await
        });
    }
    #[cfg(not(unix))]
    tokio::spawn({
        let stop = stop.clone();
        async move {
            let _ = tokio::signal::ctrl_c().await;
            stop.send(()).await
        }
    });
    if options.stops_at_eof {
        let stop = stop.clone();
        std::thread::spawn(move || {
            let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
            stop.try_send(())
        });
    }
    if let Some(lasts) = options.lasts {
        tokio::spawn(async move {
            tokio::time::sleep(lasts).await;
            stop.send(()).await
        });
    }
    Ok(stops)
}
