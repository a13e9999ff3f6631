//! The console from another terminal: a socket file beside each `seedlog up`, and `seedlog ctl`,
//! which writes words to it.
//!
//! One line goes in. Dots come back while the cluster works on it, then `ok` or `refused` on a line
//! and the answer on the next ones. `quit` is over when the connection is.

use std::fs::{Permissions, remove_file, rename, set_permissions};
use std::io::{Error, ErrorKind, Result};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, value_parser};
use nix::unistd::geteuid;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};

use super::{Asker, WORDS, is_end};
use crate::cli::terminal::print;
use crate::log::warn;

const BEAT: Duration = Duration::from_secs(1);
/// How long a cluster may be silent before it counts as stuck; it may take ten seconds to end.
const SILENCE: Duration = Duration::from_secs(30);
/// No words are as long.
const LONGEST: u64 = 1_000;

#[derive(Args)]
#[command(after_help = format!("Words: {}", WORDS.join(" | ")))]
pub struct CtlArgs {
    /// The `--port` of the cluster.
    #[arg(long, default_value_t = 9092, value_parser = value_parser!(u16).range(1..))]
    port: u16,
    /// What the cluster shall do.
    #[arg(required = true)]
    words: Vec<String>,
}

/// The socket file of a cluster, as long as that takes words.
pub struct Socket(PathBuf);

impl Drop for Socket {
    fn drop(&mut self) {
        let _ = remove_file(&self.0);
    }
}

/// Each user has files of their own, so that nobody's leftovers are in another's way.
fn path(port: u16) -> PathBuf {
    let runtime = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    let folder = runtime.filter(|folder| folder.is_dir()).unwrap_or_else(std::env::temp_dir);
    folder.join(format!("seedlog-{}-{port}.sock", geteuid()))
}

/// Takes words that way, too. A cluster that cannot goes on without.
pub(super) fn open(port: u16, asker: &Asker) -> Option<Socket> {
    let path = path(port);
    let listener = match bind(&path) {
        Ok(listener) => listener,
        Err(error) => {
            let path = path.display();
            warn(format_args!("{path}: {error}: `seedlog ctl` will not reach this cluster"));
            return None;
        }
    };
    let asker = asker.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, asker.clone()));
        }
    });
    Some(Socket(path))
}

/// What a process left that was killed is replaced at once by a file that only its user can open.
fn bind(path: &Path) -> Result<UnixListener> {
    if std::os::unix::net::UnixStream::connect(path).is_ok() {
        return Err(Error::new(ErrorKind::AddrInUse, "another cluster has it"));
    }
    let new = path.with_extension("new");
    let _ = remove_file(&new);
    let listener = UnixListener::bind(&new)?;
    set_permissions(&new, Permissions::from_mode(0o600))?;
    rename(&new, path)?;
    Ok(listener)
}

async fn serve(stream: UnixStream, asker: Asker) {
    // The file had other permissions for a moment.
    if !stream.peer_cred().is_ok_and(|peer| peer.uid() == geteuid().as_raw()) {
        return;
    }
    let (read, mut write) = stream.into_split();
    let mut words = String::new();
    if BufReader::new(read.take(LONGEST)).read_line(&mut words).await.is_err() {
        return;
    }
    let mut answer = asker.ask(&words);
    let mut beat = tokio::time::interval(BEAT);
    let answer = loop {
        tokio::select! {
            answer = &mut answer => break answer,
            _ = beat.tick() => if write.write_all(b".").await.is_err() { return },
        }
    };
    let answer = match answer {
        Ok(Ok(answer)) => format!("ok\n{answer}"),
        Ok(Err(refused)) => format!("refused\n{refused}"),
        Err(_) => return,
    };
    let _ = write.write_all(answer.as_bytes()).await;
    if is_end(&words) {
        // Until the process is gone.
        std::future::pending::<()>().await;
    }
}

/// `seedlog ctl`
pub async fn ctl(args: CtlArgs) -> std::result::Result<(), String> {
    let path = path(args.port);
    let none = |error: Error| {
        let (port, path) = (args.port, path.display());
        format!("no `seedlog up --port {port}` of yours takes words ({path}: {error})")
    };
    let mut stream = UnixStream::connect(&path).await.map_err(none)?;
    let words = args.words.join(" ").replace('\n', " ") + "\n";
    stream.write_all(words.as_bytes()).await.map_err(none)?;
    let mut heard = Vec::new();
    loop {
        let read = tokio::time::timeout(SILENCE, stream.read_buf(&mut heard)).await;
        let silent = |_| format!("the cluster has said nothing for {} s", SILENCE.as_secs());
        if read.map_err(silent)?.map_err(none)? == 0 {
            break;
        }
    }
    let heard = String::from_utf8_lossy(&heard);
    match heard.trim_start_matches('.').split_once('\n') {
        Some(("ok", "")) => Ok(()),
        Some(("ok", answer)) => {
            print(format!("{answer}\n"));
            Ok(())
        }
        Some((_, refused)) => Err(refused.to_owned()),
        None => Err("the cluster ended before it had answered".to_owned()),
    }
}
