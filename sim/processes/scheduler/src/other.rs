//! The platforms that have no scheduler.

use std::os::unix::net::UnixStream;
use std::time::{Duration, SystemTime};

use crate::{Error, Idle, Settings, Usage};

pub enum Controller {}

pub enum Running {}

pub const fn controller() -> Option<&'static Controller> {
    None
}

pub fn real_system_time() -> SystemTime {
    SystemTime::now()
}

pub fn start(_: &Settings, _: &dyn Fn(&'static Controller)) -> Result<Running, Error> {
    Err(Error::Platform)
}

impl Controller {
    pub const fn channel(&self) -> &UnixStream {
        match *self {}
    }

    pub const fn fixed_path(&self) -> Option<&std::path::Path> {
        match *self {}
    }

    pub const fn is_aborted(&self) -> bool {
        match *self {}
    }

    pub const fn idle(&self, _: crate::Activity) -> Option<Idle> {
        match *self {}
    }

    pub const fn note_progress(&self) {
        match *self {}
    }

    pub const fn skipped(&self) -> Duration {
        match *self {}
    }

    pub const fn has_outside_server(&self) -> bool {
        match *self {}
    }

    pub const fn has_unsupported_use(&self) -> bool {
        match *self {}
    }

    pub const fn last_sender(&self) -> Option<i32> {
        match *self {}
    }

    pub const fn usage(&self) -> Usage {
        match *self {}
    }
}

impl Running {
    pub const fn channel(&self) -> &UnixStream {
        match *self {}
    }

    pub const fn abort(&self) {
        match *self {}
    }

    pub const fn wait(self) -> Result<(), Error> {
        match self {}
    }
}
