//! Limits on connections, request sizes, request memory and idle time.

use std::collections::BTreeMap;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use seedlog::config::known::items;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::error::SettingError;
use crate::settings::{Scope, Settings};

/// The number of bytes per permit of request memory.
const UNIT: usize = 1_024;
/// Stands for an unlimited duration.
const YEAR: Duration = Duration::from_secs(365 * 86_400);

/// The limits of one node, shared by all its listeners.
pub struct Limits {
    /// The available connection slots (`max.connections`).
    slots: Arc<Semaphore>,
    per_address: u32,
    /// The limits from `max.connections.per.ip.overrides`.
    overrides: BTreeMap<IpAddr, u32>,
    connections: Mutex<BTreeMap<IpAddr, u32>>,
    /// The available request memory, and its total in permits.
    pub(super) memory: Option<(Arc<Semaphore>, u32)>,
    /// The maximum size of a request.
    pub request: usize,
    /// The maximum size of a request before authentication.
    pub login: usize,
    /// How long a connection may be idle.
    pub idle: Duration,
    /// The delay before the response to a failed authentication.
    pub delay: Duration,
}

impl Limits {
    pub fn read(settings: &Settings) -> Result<Limits, SettingError> {
        let all = settings.of("");
        let max = Semaphore::MAX_PERMITS;
        let memory: i64 = all.number("queued.max.request.bytes", -1)?;
        let memory = usize::try_from(memory).ok().filter(|bytes| *bytes > 0).map(|bytes| {
            let units = u32::try_from(bytes / UNIT).unwrap_or(u32::MAX).max(1);
            (Arc::new(Semaphore::new(usize::try_from(units).unwrap_or(max).min(max))), units)
        });
        let idle: i64 = all.number("connections.max.idle.ms", 600_000)?;
        Ok(Limits {
            slots: Arc::new(Semaphore::new(all.number("max.connections", max)?.min(max))),
            per_address: all.number("max.connections.per.ip", u32::MAX)?,
            overrides: overrides(all)?,
            connections: Mutex::default(),
            memory,
            request: all.number("socket.request.max.bytes", 100 << 20)?,
            login: all.number("sasl.server.max.receive.size", 512 << 10)?,
            idle: u64::try_from(idle).map_or(YEAR, Duration::from_millis).min(YEAR),
            delay: all.millis("connection.failed.authentication.delay.ms", 100)?,
        })
    }

    /// Waits for a free connection slot.
    pub async fn free(&self) -> OwnedSemaphorePermit {
        let slots = Arc::clone(&self.slots);
        slots.acquire_owned().await.expect("the semaphore is never closed")
    }

    /// Admits a connection. Returns `None` if its address has reached its limit.
    pub fn admit(
        self: &Arc<Self>,
        from: IpAddr,
        free: Option<OwnedSemaphorePermit>,
    ) -> Option<ConnectionPermit> {
        let max = self.overrides.get(&from).copied().unwrap_or(self.per_address);
        let mut connections = self.connections.lock().expect("the lock should not be poisoned");
        let count = connections.entry(from).or_default();
        if *count >= max {
            return None;
        }
        *count += 1;
        Some(ConnectionPermit { limits: Arc::clone(self), from, _free: free })
    }

    /// Reserves memory for a request, waiting if needed. Returns `None` if memory is unlimited.
    pub async fn memory(&self, size: usize) -> Option<OwnedSemaphorePermit> {
        let (memory, all) = self.memory.as_ref()?;
        // A request that exceeds the total reserves all of it.
        let units = u32::try_from(size.div_ceil(UNIT)).unwrap_or(u32::MAX).min(*all);
        let memory = Arc::clone(memory).acquire_many_owned(units);
        Some(memory.await.expect("the semaphore is never closed"))
    }
}

/// Parses per-address limits such as `localhost:100,10.0.0.7:5`.
fn overrides(settings: Scope<'_>) -> Result<BTreeMap<IpAddr, u32>, SettingError> {
    let mut all = BTreeMap::new();
    let Some(given) = settings.get("max.connections.per.ip.overrides") else { return Ok(all) };
    for item in items(&given.value) {
        let parts = item.rsplit_once(':').and_then(|(host, max)| Some((host, max.parse().ok()?)));
        let to_error =
            || given.error(SettingError::InvalidConnectionLimit { item: item.to_string() });
        let (host, max): (&str, u32) = parts.ok_or_else(to_error)?;
        let found = (host.trim_matches(['[', ']']), 0).to_socket_addrs();
        let found = found.map_err(|error| {
            given.error(SettingError::UnknownHost { host: host.to_string(), source: error })
        })?;
        all.extend(found.map(|address| (address.ip(), max)));
    }
    Ok(all)
}

/// A connection slot, which is released on drop.
pub struct ConnectionPermit {
    limits: Arc<Limits>,
    pub from: IpAddr,
    _free: Option<OwnedSemaphorePermit>,
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut connections =
            self.limits.connections.lock().expect("the lock should not be poisoned");
        if let Some(count) = connections.get_mut(&self.from) {
            *count -= 1;
            if *count == 0 {
                connections.remove(&self.from);
            }
        }
    }
}
