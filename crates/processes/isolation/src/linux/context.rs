//! What the threads of a network share.

use std::io::{self, PipeReader};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use libc::{POLLIN, pollfd};
use seedlog_clock::Clock;

use super::gateway::Gateway;
use super::names::Names;
use super::sockets::Sockets;
use super::sys;
use crate::Router;

pub struct Context {
    pub router: Arc<dyn Router>,
    pub clock: Clock,
    pub names: Names,
    pub gateway: Gateway,
    pub sockets: Sockets,
    /// Is at its end once the network is dropped.
    pub stopped: PipeReader,
}

impl Context {
    /// Starts a thread that the clock tracks. The router learns of its failure.
    pub fn spawn(
        self: &Arc<Self>,
        work: impl FnOnce(&Arc<Context>) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        let context = self.clone();
        let tracked = self.clock.track(move || {
            if let Err(error) = work(&context) {
                context.router.failed(error);
            }
        });
        thread::Builder::new().name("isolation".into()).spawn(tracked).map(drop)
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
