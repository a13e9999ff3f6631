//! The line that is typed on a terminal, with history and completion.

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

use super::{Asker, is_end, words};
use crate::cli::terminal::print;
use crate::log::warn_above_prompt;

/// A terminal on which a line is typed; as it was before when this is dropped, which may be while
/// somebody types.
pub struct Prompt(Termios);

impl Prompt {
    /// Asks what is typed from now on. None where there is nothing to edit on.
    pub fn open(asker: &Asker, brokers: usize, with_services: bool) -> Option<Prompt> {
        let before = tcgetattr(stdin()).ok()?;
        // The terminal is another's that has started this one with `&`: reading would stop it.
        if tcgetpgrp(stdin()).ok()? != getpgrp() {
            return Some(Prompt(before));
        }
        // Going round the candidates would hold back what the cluster says meanwhile.
        let lists = CompletionType::List;
        let config = Config::builder().auto_add_history(true).completion_type(lists).build();
        let mut editor = Editor::with_history(config, MemHistory::new()).ok()?;
        editor.set_helper(Some(Words { brokers, with_services }));
        let mut printer = editor.create_external_printer().ok()?;
        warn_above_prompt(move |line| printer.print(line).is_ok());
        let asker = asker.clone();
        thread::spawn(move || read(editor, &asker));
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

/// Each line is answered before the next is read. Ctrl-C and Ctrl-D end the cluster.
fn read(mut editor: Editor<Words, MemHistory>, asker: &Asker) {
    while let Ok(line) = editor.readline("seedlog> ") {
        if line.trim().is_empty() {
            continue;
        }
        let Ok(answer) = asker.ask(&line).blocking_recv() else { return };
        if is_end(&line) {
            return;
        }
        if !print(answer.unwrap_or_else(|refused| refused) + "\n") {
            break;
        }
    }
    asker.ask("quit");
}

/// Completes the console's words.
struct Words {
    brokers: usize,
    with_services: bool,
}

impl Words {
    /// What the last word of a line may become.
    fn next(&self, line: &str) -> Vec<String> {
        let (before, begun) = line.rsplit_once(char::is_whitespace).unwrap_or(("", line));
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
        next.retain(|word| word.starts_with(begun));
        next.dedup();
        next
    }
}

impl Completer for Words {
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

impl Helper for Words {}
impl Highlighter for Words {}
impl Hinter for Words {
    type Hint = String;
}
impl Validator for Words {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_word_is_completed_by_those_before_it() {
        let mut words = Words { brokers: 3, with_services: false };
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
