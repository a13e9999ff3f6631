//! Where the processes of a network listen, from the tables in its `/proc/net`.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Seek as _};
use std::net::{IpAddr, SocketAddr};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::{Mutex, MutexGuard};

use seedlog_clock::lock;

use crate::proc_net::parse_proc_address;

const TCP_LISTEN: &str = "0A";
const COLUMNS_BEFORE_PATH: usize = 7;

struct Tables {
    tcp: File,
    tcp6: Option<File>,
    unix: File,
    /// The ports on which a process has ever listened. Reading a TCP table takes milliseconds.
    ports: BTreeSet<u16>,
}

pub struct Sockets(Mutex<Tables>);

fn rows(mut table: &File) -> io::Result<impl Iterator<Item = io::Result<Vec<u8>>>> {
    table.rewind()?;
    Ok(BufReader::new(table).split(b'\n').skip(1))
}

fn parse_listener(row: &[u8]) -> Option<SocketAddr> {
    let columns = Vec::from_iter(str::from_utf8(row).ok()?.split_whitespace());
    let [_, local, _, TCP_LISTEN, ..] = columns[..] else { return None };
    parse_proc_address(local)
}

fn parse_path(mut row: &[u8]) -> Option<&Path> {
    for _ in 0..COLUMNS_BEFORE_PATH {
        row = row.trim_ascii_start().splitn(2, |byte| *byte == b' ').nth(1)?;
    }
    Some(Path::new(OsStr::from_bytes(row)))
}

impl Sockets {
    /// Opens the tables of the calling process. They outlive it.
    pub fn open() -> io::Result<Sockets> {
        Ok(Sockets(Mutex::new(Tables {
            tcp: File::open("/proc/self/net/tcp")?,
            tcp6: File::open("/proc/self/net/tcp6").ok(),
            unix: File::open("/proc/self/net/unix")?,
            ports: BTreeSet::new(),
        })))
    }

    fn lock(&self) -> MutexGuard<'_, Tables> {
        lock(&self.0)
    }

    pub fn add_port(&self, port: u16) {
        self.lock().ports.insert(port);
    }

    pub fn listeners(&self) -> io::Result<Vec<SocketAddr>> {
        let tables = self.lock();
        if tables.ports.is_empty() {
            return Ok(Vec::new());
        }
        let mut found = BTreeSet::new();
        for table in tables.tcp6.iter().chain([&tables.tcp]) {
            for row in rows(table)? {
                // The listeners come first.
                let Some(address) = parse_listener(&row?) else { break };
                found.insert(address);
            }
        }
        Ok(found.into_iter().filter(|address| tables.ports.contains(&address.port())).collect())
    }

    pub fn hosts_listening_on(&self, port: u16) -> io::Result<Vec<IpAddr>> {
        if !self.lock().ports.contains(&port) {
            return Ok(Vec::new());
        }
        let listeners = self.listeners()?.into_iter().filter(|address| address.port() == port);
        Ok(listeners.map(|address| address.ip()).collect())
    }

    /// Returns whether a file is a Unix socket of the network. Relative names start at `directory`.
    pub fn is_bound(&self, path: &Path, directory: &Path) -> io::Result<bool> {
        let Ok(wanted) = fs::metadata(directory.join(path)) else { return Ok(false) };
        let tables = self.lock();
        for row in rows(&tables.unix)? {
            if let Some(bound) = parse_path(&row?)
                && let Ok(found) = fs::metadata(directory.join(bound))
                && found.dev() == wanted.dev()
                && found.ino() == wanted.ino()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
