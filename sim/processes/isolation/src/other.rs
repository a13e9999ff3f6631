//! The platforms that have no isolation.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use seedlog_clock::Clock;

use crate::{Contained, Container, FileRules, Method, Router, SavedFiles, Unavailable};

pub const fn try_namespaces(_: &Path) -> Result<Method, Unavailable> {
    Err(Unavailable::Platform)
}

pub const fn can_intercept() -> bool {
    false
}

pub const fn check_containers(_: &Path) -> Result<(), Unavailable> {
    Err(Unavailable::Platform)
}

pub enum Files {}

impl Files {
    pub fn new(_: Method, _: FileRules) -> Result<Files, Unavailable> {
        Err(Unavailable::Platform)
    }

    pub const fn root(&self) -> &Path {
        match *self {}
    }

    pub const fn outlasts_trial(&self, _: &Path) -> bool {
        match *self {}
    }

    pub const fn save(&self, _: &Path) -> io::Result<SavedFiles> {
        match *self {}
    }

    pub const fn restore(&self, _: &SavedFiles) -> io::Result<()> {
        match *self {}
    }
}

pub enum Network {}

impl Network {
    pub fn new(_: u16, _: Arc<Files>, _: Arc<dyn Router>, _: &Clock) -> Result<Self, Unavailable> {
        Err(Unavailable::Platform)
    }

    pub const fn isolate(&self, _: &mut Command, _: &BTreeMap<PathBuf, PathBuf>) -> io::Result<()> {
        match *self {}
    }

    pub const fn contain(&self, _: &mut Command, _: &Container) -> io::Result<Contained> {
        match *self {}
    }

    pub const fn address(&self) -> Ipv4Addr {
        match *self {}
    }

    pub const fn listeners(&self) -> io::Result<Vec<SocketAddr>> {
        match *self {}
    }

    pub const fn connect(&self, _: u16) -> io::Result<TcpStream> {
        match *self {}
    }
}
