//! The control socket of `seedlog up`, and its client, `seedlog ctl`.
//!
//! The client sends one line. The server sends dots as a keep-alive while it executes the command.
//! It then sends `ok` or `error` on one line, followed by the output. After `quit`, the
//! connection closes when the process exits.

use std::fs::{Permissions, remove_file, rename, set_permissions};
use std::io::{Error, ErrorKind, Result};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, value_parser};
use nix::unistd::geteuid;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};

use super::{COMMANDS, CommandSender, is_quit};
use crate::cli::error::CommandError;
use crate::cli::terminal::print;
use crate::log::warn;

const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// How long `ctl` waits for any data. Shutdown can take ten seconds, during which none is sent.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum length of a command, in bytes.
const MAX_COMMAND_BYTES: u64 = 1_000;

const EXAMPLE: &str = "Example:\n  seedlog ctl broker stop 2";

#[derive(Args)]
#[command(after_help = format!("Commands: {}\n\n{EXAMPLE}", COMMANDS.join(" | ")))]
pub struct CtlArgs {
    /// The --port that the cluster was started with.
    #[arg(long, default_value_t = 9092, value_parser = value_parser!(u16).range(1..))]
    port: u16,
    /// The console command to run.
    #[arg(required = true, value_name = "COMMAND")]
    words: Vec<String>,
}

/// The path of a control socket. The file is removed on drop.
pub struct Socket(PathBuf);

impl Drop for Socket {
    fn drop(&mut self) {
        let _ = remove_file(&self.0);
    }
}

/// Returns the socket path. It includes the user ID, so that one user's stale file cannot block
/// another user.
fn path(port: u16) -> PathBuf {
    let runtime = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    let folder = runtime.filter(|folder| folder.is_dir()).unwrap_or_else(std::env::temp_dir);
    folder.join(format!("seedlog-{}-{port}.sock", geteuid()))
}

/// Starts listening on the control socket. On failure, warns and returns `None`.
pub(super) fn open(port: u16, sender: &CommandSender) -> Option<Socket> {
    let path = path(port);
    let listener = match bind(&path) {
        Ok(listener) => listener,
        Err(error) => {
            let path = path.display();
            warn(format_args!(
                "cannot listen on {path}: {error}; `seedlog ctl` will not work for this cluster"
            ));
            return None;
        }
    };
    let sender = sender.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, sender.clone()));
        }
    });
    Some(Socket(path))
}

/// Binds a socket that only the current user can open, atomically replacing a stale file.
fn bind(path: &Path) -> Result<UnixListener> {
    if std::os::unix::net::UnixStream::connect(path).is_ok() {
        return Err(Error::new(ErrorKind::AddrInUse, "another cluster is using it"));
    }
    let new = path.with_extension("new");
    let _ = remove_file(&new);
    let listener = UnixListener::bind(&new)?;
    set_permissions(&new, Permissions::from_mode(0o600))?;
    rename(&new, path)?;
    Ok(listener)
}

async fn serve(stream: UnixStream, sender: CommandSender) {
    // The file had default permissions between `bind` and `set_permissions`.
    if !stream.peer_cred().is_ok_and(|peer| peer.uid() == geteuid().as_raw()) {
        return;
    }
    let (read, mut write) = stream.into_split();
    let mut words = String::new();
    if BufReader::new(read.take(MAX_COMMAND_BYTES)).read_line(&mut words).await.is_err() {
        return;
    }
    let mut reply = sender.submit(&words);
    let mut keep_alive = tokio::time::interval(KEEP_ALIVE_INTERVAL);
    let reply = loop {
        tokio::select! {
            reply = &mut reply => break reply,
            _ = keep_alive.tick() => if write.write_all(b".").await.is_err() { return },
        }
    };
    let reply = match reply {
        Ok(Ok(reply)) => format!("ok\n{reply}"),
        Ok(Err(error)) => format!("refused\n{error}"),
        Err(_) => return,
    };
    let _ = write.write_all(reply.as_bytes()).await;
    if is_quit(&words) {
        // Keep the connection open until the process exits.
        std::future::pending::<()>().await;
    }
}

/// Runs `seedlog ctl`.
pub async fn ctl(args: CtlArgs) -> std::result::Result<(), CommandError> {
    let path = path(args.port);
    let none = |error: Error| CommandError::ConsoleUnreachable {
        port: args.port,
        path: path.clone(),
        source: error,
    };
    let mut stream = UnixStream::connect(&path).await.map_err(none)?;
    let words = args.words.join(" ").replace('\n', " ") + "\n";
    stream.write_all(words.as_bytes()).await.map_err(none)?;
    let mut received = Vec::new();
    loop {
        let read = tokio::time::timeout(READ_TIMEOUT, stream.read_buf(&mut received)).await;
        let silent = |_| CommandError::ConsoleTimeout { seconds: READ_TIMEOUT.as_secs() };
        if read.map_err(silent)?.map_err(none)? == 0 {
            break;
        }
    }
    let received = String::from_utf8_lossy(&received);
    match received.trim_start_matches('.').split_once('\n') {
        Some(("ok", "")) => Ok(()),
        Some(("ok", reply)) => {
            print(format!("{reply}\n"));
            Ok(())
        }
        Some((_, error)) => Err(CommandError::ConsoleRefused { reply: error.to_owned() }),
        None => Err(CommandError::ClusterExited),
    }
}
