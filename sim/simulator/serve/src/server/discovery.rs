//! Lets `sim do` find the running server. Each server has an empty file that is named after the
//! address of its control API.

use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::time::Duration;

fn directory() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from);
    let base = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")))?;
    Some(base.join("seedlog/serve"))
}

/// The file of this server. It is removed on drop.
pub struct Registration(Option<PathBuf>);

impl Registration {
    /// Creates the file if possible. Without it, `sim do` needs `--control`.
    #[must_use]
    pub fn new(address: SocketAddr) -> Registration {
        Registration(directory().and_then(|directory| {
            let path = directory.join(address.to_string());
            std::fs::create_dir_all(directory).and_then(|()| std::fs::write(&path, "")).ok()?;
            Some(path)
        }))
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        if let Some(path) = &self.0 {
            let _ = std::fs::remove_file(path);
        }
    }
}

/// Returns the control addresses of this user's running servers, and removes the files of others.
#[must_use]
pub fn running() -> Vec<SocketAddr> {
    let files = directory().and_then(|it| it.read_dir().ok()).into_iter().flatten().flatten();
    let running = files.filter_map(|file| {
        let address: SocketAddr = file.file_name().to_str()?.parse().ok()?;
        let connected = TcpStream::connect_timeout(&address, Duration::from_secs(1));
        connected.map(|_| address).map_err(|_| std::fs::remove_file(file.path())).ok()
    });
    let mut running: Vec<SocketAddr> = running.collect();
    running.sort_unstable();
    running
}
