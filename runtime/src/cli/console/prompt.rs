//! The interactive prompt, with history and tab completion.

use std::io::stdin;
use std::thread;

use nix::sys::termios::{SetArg, Termios, tcgetattr, tcsetattr};
use nix::unistd::{getpgrp, tcgetpgrp};
use rustyline::completion::Completer;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::MemHistory;
use rustyline::validate::Validator;
use rustyline::{CompletionType, Config, Context, Editor, ExternalPrinter, Helper};

use super::{CommandSender, is_quit, words};
use crate::cli::terminal::print;
use crate::log::warn_above_prompt;

/// Restores the terminal settings on drop, which can happen while a line is being edited.
pub struct Prompt(Termios);

impl Prompt {
    /// Starts reading commands from the terminal. Returns `None` if line editing is unavailable.
    pub fn open(sender: &CommandSender, brokers: usize, with_services: bool) -> Option<Prompt> {
        let before = tcgetattr(stdin()).ok()?;
        // A background job (started with `&`) would be suspended if it read from the terminal.
        if tcgetpgrp(stdin()).ok()? != getpgrp() {
            return Some(Prompt(before));
        }
        // Cycling through candidates would block log output until the user picks one.
        let lists = CompletionType::List;
        let config = Config::builder().auto_add_history(true).completion_type(lists).build();
        let mut editor = Editor::with_history(config, MemHistory::new()).ok()?;
        editor.set_helper(Some(Completion { brokers, with_services }));
        let mut printer = editor.create_external_printer().ok()?;
        warn_above_prompt(move |line| printer.print(line).is_ok());
        let sender = sender.clone();
        thread::spawn(move || read(editor, &sender));
        Some(Prompt(before))
    }
}

impl Drop for Prompt {
    fn drop(&mut self) {
        if tcgetattr(stdin()).is_ok_and(|now| now != self.0) {
            let _ = tcsetattr(stdin(), SetArg::TCSANOW, &self.0);
            print("\n");
        }
    }
}

/// Reads and executes one command at a time. Ctrl-C and Ctrl-D stop the cluster.
fn read(mut editor: Editor<Completion, MemHistory>, sender: &CommandSender) {
    while let Ok(line) = editor.readline("seedlog> ") {
        if line.trim().is_empty() {
            continue;
        }
        let Ok(reply) = sender.submit(&line).blocking_recv() else { return };
        if is_quit(&line) {
            return;
        }
        if !print(reply.unwrap_or_else(|error| error.to_string()) + "\n") {
            break;
        }
    }
    sender.submit("quit");
}

/// Tab completion for console commands.
struct Completion {
    brokers: usize,
    with_services: bool,
}

impl Completion {
    /// Returns the completions of the last word in `line`.
    fn next(&self, line: &str) -> Vec<String> {
        let (before, prefix) = line.rsplit_once(char::is_whitespace).unwrap_or(("", line));
        let before: Vec<&str> = before.split_whitespace().collect();
        let follows = |words: &'static str| {
            let words: Vec<&str> = words.split(' ').collect();
            words.starts_with(&before).then(|| words.get(before.len()).copied()).flatten()
        };
        let mut next: Vec<String> = Vec::new();
        for word in words(self.with_services).filter_map(follows) {
            match word {
                "N" => next.extend((1..=self.brokers).map(|number| number.to_string())),
                word => next.push(word.to_owned()),
            }
        }
        next.retain(|word| word.starts_with(prefix));
        next.dedup();
        next
    }
}

impl Completer for Completion {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        _context: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        let line = &line[..cursor];
        let start = line.rfind(char::is_whitespace).map_or(0, |space| space + 1);
        Ok((start, self.next(line)))
    }
}

impl Helper for Completion {}
impl Highlighter for Completion {}
impl Hinter for Completion {
    type Hint = String;
}
impl Validator for Completion {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completion_depends_on_the_preceding_words() {
        let mut words = Completion { brokers: 3, with_services: false };
        for (line, next) in [
            ("", &["broker", "restart", "status", "help", "quit"][..]),
            ("b", &["broker"]),
            ("broker st", &["stop", "start"]),
            ("broker stop ", &["1", "2", "3"]),
            ("broker  restart 2", &["2"]),
            ("restart ", &["all"]),
            ("status ", &[]),
            ("stop", &[]),
            ("producer ", &[]),
        ] {
            assert_eq!(words.next(line), next, "{line:?}");
        }
        words.with_services = true;
        assert_eq!(words.next("p"), ["producer"]);
        assert_eq!(words.next("consumer "), ["stop", "start", "restart"]);
    }
}
