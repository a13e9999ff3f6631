//! The platforms that have no private networks.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use seedlog_clock::Clock;

use crate::{Contained, Container, Router, Unavailable};

pub enum Network {}

impl Network {
    pub const fn check() -> Result<(), Unavailable> {
        Err(Unavailable::Platform)
    }

    pub fn new(_: u16, _: Arc<dyn Router>, _: &Clock) -> Result<Network, Unavailable> {
        Err(Unavailable::Platform)
    }

    pub const fn isolate(&self, _: &mut Command, _: &BTreeMap<PathBuf, PathBuf>) -> io::Result<()> {
        match *self {}
    }

    pub const fn check_containers(_: &Path) -> Result<(), Unavailable> {
        Err(Unavailable::Platform)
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

    pub const fn owns_socket(&self, _: &Path) -> bool {
        match *self {}
    }
}
