//! Where the processes of a network listen, from the tables in `/proc/net`.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Seek as _};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Mutex;

use seedlog_clock::lock;

const TCP_LISTEN: &str = "0A";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Listener {
    /// The address that its process has requested, and sees.
    pub requested: SocketAddr,
    pub actual: SocketAddr,
}

struct Tables {
    tcp: File,
    tcp6: Option<File>,
    /// The sockets that have ever listened, by their names.
    known: BTreeMap<PathBuf, Listener>,
}

pub struct Listeners(Mutex<Tables>);

/// Returns the name of the socket in a row, if that listens.
fn parse_listener(row: &str) -> Option<PathBuf> {
    let columns = Vec::from_iter(row.split_whitespace());
    let [_, _, _, TCP_LISTEN, _, _, _, _, _, inode, ..] = columns[..] else { return None };
    Some(format!("socket:[{inode}]").into())
}

impl Listeners {
    /// Opens the tables of the calling process. They outlive it.
    pub fn open() -> io::Result<Listeners> {
        Ok(Listeners(Mutex::new(Tables {
            tcp: File::open("/proc/self/net/tcp")?,
            tcp6: File::open("/proc/self/net/tcp6").ok(),
            known: BTreeMap::new(),
        })))
    }

    pub fn add(&self, socket: PathBuf, listener: Listener) {
        lock(&self.0).known.insert(socket, listener);
    }

    /// Returns those that are still open, among those that pass a test.
    pub fn find(&self, is_wanted: impl Fn(&Listener) -> bool) -> io::Result<Vec<Listener>> {
        let Tables { tcp, tcp6, known } = &*lock(&self.0);
        let mut found = Vec::new();
        // Reading a table takes milliseconds.
        if !known.values().any(&is_wanted) {
            return Ok(found);
        }
        for mut table in tcp6.iter().chain([tcp]) {
            table.rewind()?;
            for row in BufReader::new(table).lines().skip(1) {
                // The listeners come first.
                let Some(socket) = parse_listener(&row?) else { break };
                found.extend(known.get(&socket).copied().filter(&is_wanted));
            }
        }
        found.sort();
        found.dedup();
        Ok(found)
    }

    pub fn at_port(&self, port: u16) -> io::Result<Vec<Listener>> {
        self.find(|listener| listener.requested.port() == port)
    }
}
