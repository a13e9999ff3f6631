//! How many may come, how much they may ask at a time, and how long they may be silent.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::settings::{Scope, Settings};

/// What memory for requests is counted in.
const UNIT: usize = 1_024;
/// For a limit that is none.
const YEAR: Duration = Duration::from_secs(365 * 86_400);

/// Takes as many files, and so connections, as the system allows: what a process begins with is
/// often 1,024.
pub fn open_files() {
    if let Ok((_, most)) = getrlimit(Resource::RLIMIT_NOFILE) {
        // It goes on with what it has.
        let _ = setrlimit(Resource::RLIMIT_NOFILE, most, most);
    }
}

/// The limits of one node, for all of its listeners together.
pub struct Limits {
    /// Places that are free.
    places: Arc<Semaphore>,
    of_an_address: u32,
    /// For addresses that have a limit of their own.
    others: BTreeMap<IpAddr, u32>,
    guests: Mutex<BTreeMap<IpAddr, u32>>,
    /// Memory for requests, and how much that is.
    pub(super) memory: Option<(Arc<Semaphore>, u32)>,
    /// Bytes of a request.
    pub request: usize,
    /// Bytes of a request before it is known who asks.
    pub login: usize,
    /// How long a connection may be silent.
    pub idle: Duration,
    /// How long somebody waits who was not let in.
    pub delay: Duration,
}

impl Limits {
    pub fn read(settings: &Settings) -> Result<Limits, String> {
        let all = settings.of("");
        let most = Semaphore::MAX_PERMITS;
        let memory: i64 = all.number("queued.max.request.bytes", -1)?;
        let memory = usize::try_from(memory).ok().filter(|bytes| *bytes > 0).map(|bytes| {
            let units = u32::try_from(bytes / UNIT).unwrap_or(u32::MAX).max(1);
            (Arc::new(Semaphore::new(usize::try_from(units).unwrap_or(most).min(most))), units)
        });
        let idle: i64 = all.number("connections.max.idle.ms", 600_000)?;
        Ok(Limits {
            places: Arc::new(Semaphore::new(all.number("max.connections", most)?.min(most))),
            of_an_address: all.number("max.connections.per.ip", u32::MAX)?,
            others: overrides(all)?,
            guests: Mutex::default(),
            memory,
            request: all.number("socket.request.max.bytes", 100 << 20)?,
            login: all.number("sasl.server.max.receive.size", 512 << 10)?,
            idle: u64::try_from(idle).map_or(YEAR, Duration::from_millis).min(YEAR),
            delay: all.millis("connection.failed.authentication.delay.ms", 100)?,
        })
    }

    /// Waits until there is room for one more.
    pub async fn free(&self) -> OwnedSemaphorePermit {
        let places = Arc::clone(&self.places);
        places.acquire_owned().await.expect("nobody closes it")
    }

    /// Lets one in from an address, unless there are too many of it already.
    pub fn admit(
        self: &Arc<Self>,
        from: IpAddr,
        free: Option<OwnedSemaphorePermit>,
    ) -> Option<ConnectionPermit> {
        let most = self.others.get(&from).copied().unwrap_or(self.of_an_address);
        let mut guests = self.guests.lock().expect("no panic while held");
        let there = guests.entry(from).or_default();
        if *there >= most {
            return None;
        }
        *there += 1;
        Some(ConnectionPermit { limits: Arc::clone(self), from, _free: free })
    }

    /// Waits until there is memory for a request of that size, if that has a limit.
    pub async fn memory(&self, size: usize) -> Option<OwnedSemaphorePermit> {
        let (memory, all) = self.memory.as_ref()?;
        // One that is larger than all of it takes all.
        let units = u32::try_from(size.div_ceil(UNIT)).unwrap_or(u32::MAX).min(*all);
        let memory = Arc::clone(memory).acquire_many_owned(units);
        Some(memory.await.expect("nobody closes it"))
    }
}

/// Addresses with a limit of their own: `127.0.0.1:100,10.0.0.7:5`.
fn overrides(settings: Scope<'_>) -> Result<BTreeMap<IpAddr, u32>, String> {
    let Some(given) = settings.get("max.connections.per.ip.overrides") else {
        return Ok(BTreeMap::new());
    };
    given.parse(|list| {
        let items = list.split(',').map(str::trim).filter(|item| !item.is_empty());
        let read = |item: &str| {
            let (address, most) = item.rsplit_once(':')?;
            Some((address.trim_matches(['[', ']']).parse().ok()?, most.parse().ok()?))
        };
        let wrong = |item| format!("{item:?}: expected ADDRESS:NUMBER, such as 127.0.0.1:100");
        items.map(|item| read(item).ok_or_else(|| wrong(item))).collect()
    })
}

/// Somebody's place, which is free again when this is dropped.
pub struct ConnectionPermit {
    limits: Arc<Limits>,
    pub from: IpAddr,
    _free: Option<OwnedSemaphorePermit>,
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut guests = self.limits.guests.lock().expect("no panic while held");
        if let Some(there) = guests.get_mut(&self.from) {
            *there -= 1;
            if *there == 0 {
                guests.remove(&self.from);
            }
        }
    }
}
