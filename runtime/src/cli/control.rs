//! What a process of its own is told: by signals, and by the words on its input.

use std::io::IsTerminal;

use tokio::io::{AsyncBufReadExt, BufReader, Lines, Stdin};
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::terminal::{input_ends, print};

const HELP: &str = "status | help | quit\n";

/// Why a process ends.
pub enum End {
    Requested,
    /// Whoever had started it is gone, and nobody waits for it to end in order.
    Orphaned,
}

/// Where a process is told what to do.
pub struct ControlInput {
    interrupt: Signal,
    terminate: Signal,
    lines: Lines<BufReader<Stdin>>,
    open: bool,
}

impl ControlInput {
    pub fn listen() -> Result<Self, String> {
        let take = |kind| signal(kind).map_err(|error| error.to_string());
        let (interrupt, terminate) =
            (take(SignalKind::interrupt())?, take(SignalKind::terminate())?);
        let lines = BufReader::new(tokio::io::stdin()).lines();
        Ok(ControlInput { interrupt, terminate, lines, open: true })
    }

    /// Waits until somebody asks for the status, or until the process has to end. Nothing is lost
    /// if this is dropped meanwhile.
    pub async fn asked(&mut self) -> Result<(), End> {
        loop {
            let line = tokio::select! {
                _ = self.interrupt.recv() => return Err(End::Requested),
                _ = self.terminate.recv() => return Err(End::Requested),
                line = self.lines.next_line(), if self.open => line,
            };
            let answer = match line {
                Ok(Some(line)) => match line.trim() {
                    "" => continue,
                    "quit" | "exit" => return Err(End::Requested),
                    "status" => return Ok(()),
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
            if !print(answer) {
                return Err(End::Orphaned);
            }
        }
    }
}
