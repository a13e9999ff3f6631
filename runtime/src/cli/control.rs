//! Signals and stdin commands that control a standalone node or service.

use std::io::IsTerminal;

use tokio::io::{AsyncBufReadExt, BufReader, Lines, Stdin};
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::terminal::{input_ends, print};
use crate::cli::error::CommandError;
use crate::status::{ENCODED_STATUS_COMMAND, Status};

const HELP: &str = "status | help | quit\n";

/// The reason for a shutdown.
pub enum End {
    Requested,
    /// The parent process has exited, so the controlled shutdown is skipped.
    Orphaned,
}

/// The format of the reply to a `status` command.
pub enum StatusFormat {
    Text,
    /// For the supervising process.
    Encoded,
}

impl StatusFormat {
    pub fn line(self, status: Status) -> String {
        match self {
            StatusFormat::Text => status.text + "\n",
            StatusFormat::Encoded => status.encode() + "\n",
        }
    }
}

/// The signal handlers and stdin of this process.
pub struct ControlInput {
    interrupt: Signal,
    terminate: Signal,
    lines: Lines<BufReader<Stdin>>,
    open: bool,
}

impl ControlInput {
    pub fn listen() -> Result<Self, CommandError> {
        let take = |kind| signal(kind).map_err(CommandError::Signal);
        let interrupt = take(SignalKind::interrupt())?;
        let terminate = take(SignalKind::terminate())?;
        let lines = BufReader::new(tokio::io::stdin()).lines();
        Ok(ControlInput { interrupt, terminate, lines, open: true })
    }

    /// Waits for a `status` command. Returns `Err` if the process must shut down instead.
    ///
    /// This method is cancel safe.
    pub async fn next_status_request(&mut self) -> Result<StatusFormat, End> {
        loop {
            let line = tokio::select! {
                _ = self.interrupt.recv() => return Err(End::Requested),
                _ = self.terminate.recv() => return Err(End::Requested),
                line = self.lines.next_line(), if self.open => line,
            };
            let reply = match line {
                Ok(Some(line)) => match line.trim() {
                    "" => continue,
                    "quit" | "exit" => return Err(End::Requested),
                    "status" => return Ok(StatusFormat::Text),
                    ENCODED_STATUS_COMMAND => return Ok(StatusFormat::Encoded),
                    "help" => HELP.to_owned(),
                    _ => format!("unknown command; {HELP}"),
                },
                Ok(None) | Err(_) if std::io::stdin().is_terminal() => return Err(End::Requested),
                Ok(None) | Err(_) if input_ends() => return Err(End::Orphaned),
                Ok(None) | Err(_) => {
                    self.open = false;
                    continue;
                }
            };
            if !print(reply) {
                return Err(End::Orphaned);
            }
        }
    }
}
