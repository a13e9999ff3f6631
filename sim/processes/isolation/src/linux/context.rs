//! What the threads of a network share.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, PipeReader};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use libc::{POLLIN, pollfd};
use seedlog_clock::Clock;

use super::files::Files;
use super::gateway::Gateway;
use super::listeners::Listeners;
use super::loopback::Loopback;
use super::names::Names;
use super::sys;
use crate::Router;

pub struct Context {
    pub router: Arc<dyn Router>,
    pub files: Arc<Files>,
    pub clock: Clock,
    pub names: Names,
    pub gateway: Gateway,
    pub listeners: Listeners,
    /// It exists exactly if the network has no namespace.
    pub loopback: Option<Loopback>,
    /// The address to which each socket has tried to connect, by a name such as `socket:[8712]`.
    pub peers: Mutex<BTreeMap<PathBuf, SocketAddr>>,
    /// The abstract names of the Unix sockets that its processes have bound.
    pub abstract_names: Mutex<BTreeSet<PathBuf>>,
    /// Is at its end once the network is dropped.
    pub stopped: PipeReader,
}

impl Context {
    /// Starts a thread. The router learns of its failure.
    pub fn spawn(
        self: &Arc<Self>,
        work: impl FnOnce(&Arc<Context>) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let context = self.clone();
        let work = move || {
            if let Err(error) = work(&context) {
                context.router.failed(error);
            }
        };
        thread::Builder::new().name("isolation".into()).spawn(work).map(drop)
    }

    /// Returns the events of each descriptor. Returns `None` if there are none and the network was
    /// dropped, so what a process has sent before its end is still handled.
    pub fn wait<const N: usize>(
        &self,
        interests: [pollfd; N],
        timeout: Option<Duration>,
    ) -> io::Result<Option<[i16; N]>> {
        let mut all = interests.to_vec();
        all.push(sys::interest(&self.stopped, POLLIN));
        sys::poll(&mut all, timeout)?;
        let events = std::array::from_fn(|index| all[index].revents);
        Ok((all[N].revents == 0 || events != [0; N]).then_some(events))
    }
}
