//! An embedded cluster.

use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use crate::address::LOOPBACK;
use crate::cluster::{BrokerOptions, Cluster, Hosting, Ports, defaults};
use crate::config::Config;
use crate::error::NodeError;
use crate::settings::Settings;

/// Startup normally takes a fraction of a second.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

/// An in-memory cluster that runs in this process, for tests and experiments. Any Kafka client can
/// connect to it on the loopback interface.
pub struct Brokers(Cluster);

impl Brokers {
    /// Starts `count` brokers on free ports, and waits until they are ready.
    ///
    /// # Errors
    /// Returns an error if no ports are free or startup times out.
    pub async fn start(count: u16) -> Result<Self, NodeError> {
        let ports = Ports { host: Ipv4Addr::LOCALHOST.into(), first: free(count)?, http: None };
        let config = defaults(count);
        let options = BrokerOptions { config, settings: Settings::default(), racks: Vec::new() };
        let mut cluster =
            Cluster::start(count, 1, ports, options, Hosting::Shared, None, None).await?;
        match tokio::time::timeout(STARTUP_TIMEOUT, cluster.ready()).await {
            Ok(ready) => ready.map(|()| Brokers(cluster)),
            Err(_) => Err(NodeError::StartupTimeout),
        }
    }

    /// Returns `config` if it names brokers. Otherwise starts three, and returns them too.
    pub(crate) async fn unless_named_in(
        config: Config,
    ) -> Result<(Option<Self>, Config), NodeError> {
        if config.names("bootstrap.servers") {
            return Ok((None, config));
        }
        let brokers = Brokers::start(3).await?;
        let config = config.set("bootstrap.servers", &brokers.bootstrap());
        Ok((Some(brokers), config))
    }

    /// Returns the value for `bootstrap.servers`.
    #[must_use]
    pub fn bootstrap(&self) -> String {
        self.0.bootstrap()
    }

    /// Stops one broker. Brokers are numbered from 1.
    pub async fn stop(&mut self, broker: usize) {
        self.0.stop_broker(broker).await;
    }

    /// Starts a stopped broker, which keeps its records.
    ///
    /// # Errors
    /// Returns an error if its port is in use.
    pub async fn restart(&mut self, broker: usize) -> Result<(), NodeError> {
        self.0.start_broker(broker).await
    }

    /// Stops all brokers.
    pub async fn end(self) {
        self.0.shut_down(false).await;
    }
}

/// The ports to choose from. They are below the ephemeral port range.
const PORTS: Range<u16> = 12_000..30_000;
/// Ports are allocated in blocks of this size.
const SLOT: u16 = 10;

/// Returns the first of `count` consecutive free ports. The ports must stay free until they are
/// bound, so each process starts at a different block, and concurrent calls never try the same one.
fn free(count: u16) -> Result<u16, NodeError> {
    static NEXT_PORT: AtomicU32 = AtomicU32::new(0);
    let slots = u32::from((PORTS.end - PORTS.start) / SLOT);
    let next_block = |_| {
        let taken = NEXT_PORT.fetch_add(count.div_ceil(SLOT).into(), Ordering::Relaxed);
        let slot = (std::process::id() % slots + taken) % slots;
        PORTS.start + SLOT * u16::try_from(slot).expect("the slot number should fit")
    };
    let is_free = |port: u16| TcpListener::bind((LOOPBACK, port)).is_ok();
    let found = (0..slots).map(next_block).find(|first| (*first..*first + count).all(is_free));
    found.ok_or(NodeError::NoBrokerPorts { count })
}
