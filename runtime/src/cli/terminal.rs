//! Standard input and output of the command line. Warnings go through [`crate::log`].

use std::io::{ErrorKind, IsTerminal, Write};
use std::os::unix::fs::FileTypeExt;
use std::time::Duration;

use crate::log::warn;

/// For a start, which takes less than a second as a rule, and some when a session has to end first.
const LONG: Duration = Duration::from_secs(15);

/// Writes to stdout; whether it is still read. A full disk ends the process.
pub fn print(text: impl AsRef<[u8]>) -> bool {
    let mut stdout = std::io::stdout().lock();
    match stdout.write_all(text.as_ref()).and_then(|()| stdout.flush()) {
        Ok(()) => true,
        Err(error) if error.kind() == ErrorKind::BrokenPipe => false,
        Err(error) => {
            warn(format_args!("the output cannot be written: {error}"));
            std::process::exit(2);
        }
    }
}

/// Says now and then that something takes long, as long as somebody waits for it.
pub async fn warn_if_slow(what: &str) {
    loop {
        tokio::time::sleep(LONG).await;
        warn(format_args!("{what} yet; `--log info` shows what happens"));
    }
}

/// Whether the end of the process's input ends the process: that of a pipe or of a terminal does,
/// and `/dev/null` says nothing.
pub fn input_ends() -> bool {
    let pipe = std::fs::metadata("/dev/stdin").is_ok_and(|input| input.file_type().is_fifo());
    pipe || std::io::stdin().is_terminal()
}
