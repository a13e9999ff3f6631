//! A command, and what its arguments say.

use std::time::{Duration, SystemTime};

use seedlog_proxy::resp::{self, Value, number};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// In upper case.
    pub name: String,
    pub arguments: Vec<Vec<u8>>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("a quotation mark is not closed, or is not followed by a space")]
pub struct UnbalancedQuotes;

impl Command {
    pub fn new(name: &str, arguments: &[&[u8]]) -> Command {
        let arguments = arguments.iter().map(|argument| argument.to_vec()).collect();
        Command { name: name.into(), arguments }
    }

    fn from_words(words: Vec<Vec<u8>>) -> Option<Command> {
        let mut words = words.into_iter();
        let name = String::from_utf8_lossy(&words.next()?).to_ascii_uppercase();
        Some(Command { name, arguments: words.collect() })
    }

    pub fn from_value(value: &Value) -> Option<Command> {
        Command::from_words(value.words()?)
    }

    /// Parses a line as `redis-cli` does. Returns `None` if it is blank.
    pub fn from_line(line: &[u8]) -> Result<Option<Command>, UnbalancedQuotes> {
        let mut rest = line.trim_ascii();
        let mut words = Vec::new();
        while !rest.is_empty() {
            words.push(take_word(&mut rest)?);
            rest = rest.trim_ascii_start();
        }
        Ok(Command::from_words(words))
    }

    pub fn encode(&self, buffer: &mut Vec<u8>) {
        let mut words = vec![self.name.as_bytes()];
        words.extend(self.arguments.iter().map(Vec::as_slice));
        resp::encode(&words, buffer);
    }

    /// Returns an argument, which is empty if it is missing.
    pub fn argument(&self, index: usize) -> &[u8] {
        self.arguments.get(index).map_or(&[], Vec::as_slice)
    }

    pub fn arguments_from(&self, first: usize) -> &[Vec<u8>] {
        self.arguments.get(first..).unwrap_or_default()
    }

    pub fn has_word(&self, index: usize, word: &str) -> bool {
        self.argument(index).eq_ignore_ascii_case(word.as_bytes())
    }

    /// Returns the index of an option, which is not before `first`.
    pub fn option(&self, first: usize, word: &str) -> Option<usize> {
        (first..self.arguments.len()).find(|index| self.has_word(*index, word))
    }

    /// Returns whether any argument contains a word, as the source of a script may.
    pub fn mentions(&self, word: &str) -> bool {
        self.arguments
            .iter()
            .any(|argument| String::from_utf8_lossy(argument).to_ascii_uppercase().contains(word))
    }

    pub fn is_script(&self) -> bool {
        matches!(self.name.as_str(), "EVAL" | "EVALSHA" | "FCALL")
    }

    pub fn is_publication(&self) -> bool {
        matches!(self.name.as_str(), "PUBLISH" | "SPUBLISH")
    }

    /// Returns whether it writes only what does not exist yet.
    pub fn is_conditional(&self) -> bool {
        match self.name.as_str() {
            "SETNX" | "MSETNX" | "HSETNX" | "SADD" => true,
            "SET" | "JSON.SET" => self.option(2, "NX").is_some(),
            "ZADD" => self.has_word(1, "NX"),
            _ => false,
        }
    }

    /// Returns whether it only limits how long or how many values are kept.
    pub fn is_retention(&self) -> bool {
        match self.name.as_str() {
            "XTRIM" | "ZREMRANGEBYRANK" | "PERSIST" | "HPERSIST" => true,
            // Any other range removes the items that a consumer has read.
            "LTRIM" if self.has_word(1, "0") => !self.argument(2).starts_with(b"-"),
            "LTRIM" => self.argument(1).starts_with(b"-") && self.has_word(2, "-1"),
            "ZREMRANGEBYSCORE" => ["0", "0.0", "-inf"].iter().any(|min| self.has_word(1, min)),
            name => name.ends_with("EXPIRE") || name.ends_with("EXPIREAT"),
        }
    }

    /// Returns the time to live that it sets.
    pub fn expiry(&self, now: SystemTime) -> Option<Duration> {
        match self.name.as_str() {
            "SETEX" | "EXPIRE" | "HEXPIRE" => time_to_live("EX", self.argument(1), now),
            "PSETEX" | "PEXPIRE" | "HPEXPIRE" => time_to_live("PX", self.argument(1), now),
            "EXPIREAT" | "HEXPIREAT" => time_to_live("EXAT", self.argument(1), now),
            "PEXPIREAT" | "HPEXPIREAT" => time_to_live("PXAT", self.argument(1), now),
            "SET" | "HSETEX" => ["EX", "PX", "EXAT", "PXAT"]
                .into_iter()
                .find_map(|unit| time_to_live(unit, self.argument(self.option(1, unit)? + 1), now)),
            _ => None,
        }
    }

    /// Returns whether a blocking command has no timeout.
    pub fn waits_forever(&self) -> bool {
        let timeout = match self.name.as_str() {
            "XREAD" | "XREADGROUP" => self.option(0, "BLOCK").map(|index| index + 1),
            "BLMPOP" | "BZMPOP" => Some(0),
            _ => self.arguments.len().checked_sub(1),
        };
        timeout.is_some_and(|index| self.argument(index).iter().all(|byte| b"0.".contains(byte)))
    }
}

fn time_to_live(unit: &str, amount: &[u8], now: SystemTime) -> Option<Duration> {
    let convert = if unit.starts_with('P') { Duration::from_millis } else { Duration::from_secs };
    let time = convert(number(amount)?);
    if !unit.ends_with("AT") {
        return Some(time);
    }
    // The server has computed the deadline a moment ago, so the rest is rounded up.
    let rest = time.saturating_sub(now.duration_since(SystemTime::UNIX_EPOCH).ok()?);
    Some(Duration::from_secs(rest.as_secs().saturating_add(1)))
}

fn take_word(rest: &mut &[u8]) -> Result<Vec<u8>, UnbalancedQuotes> {
    let mut word = Vec::new();
    let mut quote = None;
    while let Some(&byte) = rest.split_off_first() {
        match quote {
            None if byte.is_ascii_whitespace() => break,
            None if byte == b'"' || byte == b'\'' => quote = Some(byte),
            Some(mark) if byte == mark => {
                let is_end = rest.first().is_none_or(u8::is_ascii_whitespace);
                return is_end.then_some(word).ok_or(UnbalancedQuotes);
            }
            Some(mark) if byte == b'\\' && (mark == b'"' || rest.first() == Some(&mark)) => {
                word.push(take_escaped(rest).ok_or(UnbalancedQuotes)?);
            }
            None | Some(_) => word.push(byte),
        }
    }
    quote.is_none().then_some(word).ok_or(UnbalancedQuotes)
}

fn take_escaped(rest: &mut &[u8]) -> Option<u8> {
    Some(match *rest.split_off_first()? {
        b'x' if rest.get(..2).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit)) => {
            u8::from_str_radix(str::from_utf8(rest.split_off(..2)?).ok()?, 16).ok()?
        }
        b'a' => 0x07,
        b'b' => 0x08,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        other => other,
    })
}
