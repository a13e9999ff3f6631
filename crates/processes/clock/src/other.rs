//! The platforms that have only the real clock.

use std::io;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use crate::{Child, FindSibling, Idle, Observer, Peer, Role, Unavailable, Unsupported};

pub enum Simulation {}

impl Simulation {
    pub const fn check_counter() -> Result<(), Unavailable> {
        Err(Unavailable::Platform)
    }

    pub const fn start() -> Result<Simulation, Unavailable> {
        Err(Unavailable::Platform)
    }

    pub const fn skipped(&self) -> Duration {
        match *self {}
    }

    pub const fn keep_real_time(&self) {
        match *self {}
    }

    pub fn spawn(
        &self,
        _: &Command,
        _: Role,
        _: Option<Arc<dyn Observer>>,
        _: FindSibling<'_>,
    ) -> io::Result<Child> {
        match *self {}
    }

    pub const fn track_current_thread(&self) {
        match *self {}
    }

    pub const fn await_server(&self) -> Arc<()> {
        match *self {}
    }

    pub const fn hold(&self) -> Arc<()> {
        match *self {}
    }

    pub const fn add_server(&self, _: u16) {
        match *self {}
    }

    pub const fn outside_servers(&self) -> Vec<(Peer, Duration)> {
        match *self {}
    }

    pub const fn unsupported(&self) -> Option<Unsupported> {
        match *self {}
    }

    pub const fn cpu_time(&self) -> Duration {
        match *self {}
    }

    pub const fn has_other_peers(&self) -> bool {
        match *self {}
    }

    pub const fn idle(&self) -> Option<Idle> {
        match *self {}
    }

    pub const fn skip(&self, _: Duration) {
        match *self {}
    }
}
