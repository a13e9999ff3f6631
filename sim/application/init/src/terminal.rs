//! Reads the user's answers from the terminal.
#![expect(clippy::disallowed_methods, reason = "it reads the environment of a real process")]

use std::io::{IsTerminal as _, Write as _, stderr, stdin};
use std::os::fd::AsFd as _;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::termios::{LocalFlags, SetArg, Termios, tcgetattr, tcsetattr};
use nix::unistd::{getpgrp, read, tcgetpgrp};

/// How long a wait for the user may delay an interruption.
const POLL_MILLISECONDS: u8 = 50;
/// Moves to the start of the line, and erases the progress bar there.
const CLEAR_LINE: &str = "\r\x1b[K";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Echo {
    On,
    Off,
}

pub struct Terminal {
    is_open: bool,
    is_interrupted: fn() -> bool,
}

/// Restores the settings of the terminal on drop.
struct SavedSettings(Termios);

impl SavedSettings {
    /// Discards what was typed before the question.
    fn change(echo: Echo) -> nix::Result<SavedSettings> {
        let saved = tcgetattr(stdin())?;
        let mut changed = saved.clone();
        if echo == Echo::Off {
            changed.local_flags.remove(LocalFlags::ECHO);
            changed.local_flags.insert(LocalFlags::ECHONL);
        }
        tcsetattr(stdin(), SetArg::TCSAFLUSH, &changed)?;
        Ok(SavedSettings(saved))
    }
}

impl Drop for SavedSettings {
    /// Discards further pasted lines, which the shell would run.
    fn drop(&mut self) {
        let _ = tcsetattr(stdin(), SetArg::TCSAFLUSH, &self.0);
    }
}

impl Terminal {
    pub fn new(is_wanted: bool, is_interrupted: fn() -> bool) -> Terminal {
        // Some CI systems give a job a terminal at which no one types.
        let is_attended = std::env::var_os("CI").is_none_or(|value| value.is_empty());
        Terminal { is_open: is_wanted && is_attended && stderr().is_terminal(), is_interrupted }
    }

    /// Returns whether the user can answer. A background job would be suspended if it asked.
    pub fn is_open(&self) -> bool {
        self.is_open && !(self.is_interrupted)() && tcgetpgrp(stdin()) == Ok(getpgrp())
    }

    /// Returns `None` after the end of the input, or an interruption.
    fn read_line(&self) -> Option<String> {
        let input = stdin();
        let mut line = Vec::new();
        let mut buffer = [0; 4_096];
        while !line.ends_with(b"\n") {
            let mut awaited = [PollFd::new(input.as_fd(), PollFlags::POLLIN)];
            match poll(&mut awaited, POLL_MILLISECONDS) {
                _ if (self.is_interrupted)() => return None,
                Ok(0) | Err(Errno::EINTR) => continue,
                Ok(_) => {}
                Err(_) => return None,
            }
            let length = read(&input, &mut buffer).ok().filter(|length| *length > 0)?;
            line.extend_from_slice(&buffer[..length]);
        }
        Some(String::from_utf8_lossy(&line).trim().into())
    }

    fn read_lines(&self, prompt: &str, echo: Echo, goes_on: fn(&str) -> bool) -> Option<String> {
        let _saved = SavedSettings::change(echo).ok()?;
        let _ = write!(stderr(), "{CLEAR_LINE}{prompt}: ");
        let mut text = String::new();
        loop {
            let line = self.read_line()?;
            text.push_str(&line);
            if line.is_empty() || !goes_on(&text) {
                return Some(text);
            }
        }
    }

    /// Reads lines while `goes_on` holds for their text. Returns `None` if there is no answer.
    pub fn ask_lines(
        &mut self,
        prompt: &str,
        echo: Echo,
        goes_on: fn(&str) -> bool,
    ) -> Option<String> {
        if !self.is_open() {
            return None;
        }
        let answer = self.read_lines(prompt, echo, goes_on);
        if answer.is_none() {
            self.is_open = false;
            let _ = writeln!(stderr());
        }
        answer.filter(|text| !text.is_empty())
    }

    pub fn ask(&mut self, prompt: &str, echo: Echo) -> Option<String> {
        self.ask_lines(prompt, echo, |_| false)
    }
}
