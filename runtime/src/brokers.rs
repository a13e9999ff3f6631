//! A cluster inside a program of one's own.

use std::net::TcpListener;
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use crate::address::LOOPBACK;
use crate::cluster::{Cluster, Home, Ports, defaults};
use crate::config::Config;
use crate::settings::Settings;

/// A cluster of this process needs a fraction of a second.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Brokers in this process, with their records in memory: for tests, and for trying things out.
/// Clients of any kind find them on loopback.
pub struct Brokers(Cluster);

impl Brokers {
    /// Starts so many on free ports, and waits until they serve.
    ///
    /// # Errors
    /// There are no ports for them, or they do not serve in time.
    pub async fn start(count: u16) -> Result<Self, String> {
        let ports = Ports { first: free(count)?, http: None };
        let config = (defaults(count), Settings::default());
        let mut cluster = Cluster::start(count, 1, ports, config, Home::Shared, None, None).await?;
        match tokio::time::timeout(STARTUP_TIMEOUT, cluster.ready()).await {
            Ok(ready) => ready.map(|()| Brokers(cluster)),
            Err(_) => Err("the brokers do not serve in time".to_owned()),
        }
    }

    /// Those that the environment names (`KAFKA_BROKERS`), or else three new ones; and how to reach
    /// them.
    ///
    /// # Errors
    /// What the environment says is wrong, or no broker can be started.
    pub async fn at_hand() -> Result<(Option<Self>, Config), String> {
        let config = Config::new().environment()?;
        if config.names("bootstrap.servers") {
            return Ok((None, config));
        }
        let brokers = Brokers::start(3).await?;
        let config = config.set("bootstrap.servers", &brokers.bootstrap());
        Ok((Some(brokers), config))
    }

    /// Where clients find them: `bootstrap.servers`.
    #[must_use]
    pub fn bootstrap(&self) -> String {
        self.0.bootstrap()
    }

    /// Stops a broker, the first of which has the number 1. The others go on.
    pub async fn stop(&mut self, broker: usize) {
        self.0.stop_broker(broker).await;
    }

    /// Starts a stopped broker again, with its records.
    ///
    /// # Errors
    /// Somebody else has its port.
    pub async fn restart(&mut self, broker: usize) -> Result<(), String> {
        self.0.start_broker(broker).await
    }

    /// Ends all of them.
    pub async fn end(self) {
        self.0.end(false).await;
    }
}

/// Ports begin there, and below those that the system gives to clients.
const PORTS: Range<u16> = 12_000..30_000;
/// A cluster's ports are so many, or some times that.
const SLOT: u16 = 10;

/// The first of so many free ports in a row. Others of this process look elsewhere, and so do most
/// other processes: what is free now must be so when it is bound.
fn free(count: u16) -> Result<u16, String> {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    let slots = u32::from((PORTS.end - PORTS.start) / SLOT);
    let taken = TAKEN.fetch_add(count.div_ceil(SLOT).into(), Ordering::Relaxed);
    let begin = std::process::id() % slots + taken;
    let first = |slot: u32| {
        PORTS.start + SLOT * u16::try_from((begin + slot) % slots).expect("slots are few")
    };
    let is_free = |port: u16| TcpListener::bind((LOOPBACK, port)).is_ok();
    let found = (0..slots).map(first).find(|first| (*first..*first + count).all(is_free));
    found.ok_or_else(|| format!("no {count} ports in a row are free"))
}
