//! Splits a file into its assignments.

use crate::Problem;

const QUOTES: [&str; 4] = ["\"\"\"", "'''", "\"", "'"];

/// The text of a value, without its quotation marks and its comment.
#[derive(Clone)]
pub enum Text {
    /// The line has only a name, which passes on the variable of the shell.
    Inherited,
    Unquoted(String),
    SingleQuoted(String),
    DoubleQuoted(String),
}

/// A line that is neither empty nor a comment. A value in quotation marks can have several lines.
#[derive(Clone)]
pub struct Entry {
    /// The number of its first line, from 1.
    pub line: u32,
    pub name: String,
    /// The text before the separator, which may start with `export`.
    pub prefix: String,
    /// `=` or `:`.
    pub separator: Option<char>,
    pub problem: Option<Problem>,
    pub(crate) text: Text,
}

pub fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|next| next.is_alphanumeric() || "_.-[]".contains(next))
}

fn first_line(text: &str) -> &str {
    text.split_once('\n').map_or(text, |(line, _)| line)
}

/// Returns whether at most a comment is left of a line.
fn ends_line(rest: &str) -> bool {
    let mut characters = rest.chars().skip_while(|next| next.is_whitespace() && *next != '\n');
    matches!(characters.next(), None | Some('\n' | '#'))
}

/// Returns the position of the closing quotation mark.
fn closing(content: &str, quote: &str) -> Option<usize> {
    let mut characters = content.char_indices();
    while let Some((at, character)) = characters.next() {
        let rest = &content[at..];
        let is_pair = if quote == "'" {
            // The backslash of 'C:\data\' escapes nothing.
            let is_escape = rest.strip_prefix("\\'").is_some_and(|after| !ends_line(after));
            is_escape || rest.starts_with("''")
        } else {
            character == '\\'
        };
        if is_pair {
            characters.next();
        } else if rest.starts_with(quote) {
            return Some(at);
        }
    }
    None
}

impl Entry {
    /// Reads a value, and returns the text from some place in its last line.
    fn read_value<'a>(&mut self, rest: &'a str) -> &'a str {
        let start = rest.trim_start_matches([' ', '\t']);
        let Some(quote) = QUOTES.into_iter().find(|quote| start.starts_with(quote)) else {
            // A color or a channel can begin with `#`.
            let word =
                start.strip_prefix('#').filter(|text| text.starts_with(char::is_alphanumeric));
            let line = first_line(if word.is_some() { start } else { rest });
            self.text = Text::Unquoted(line.split(" #").next().unwrap_or(line).trim().into());
            return rest;
        };
        let content = &start[quote.len()..];
        let end = closing(content, quote);
        let value = end.map_or(first_line(content), |end| &content[..end]);
        let after = end.map_or(content, |end| &content[end + quote.len()..]);
        self.problem = match end {
            Some(_) => (!ends_line(after)).then_some(Problem::TextAfterQuote),
            None => Some(Problem::UnclosedQuote),
        };
        self.text = match quote {
            "'" => Text::SingleQuoted(value.replace("\\'", "'")),
            "'''" => Text::SingleQuoted(value.into()),
            _ => Text::DoubleQuoted(value.into()),
        };
        after
    }

    /// Reads the entry at the start of `rest`, and advances that into its last line.
    fn read(rest: &mut &str, line: u32) -> Entry {
        let text = first_line(rest);
        let prefix = text.split(['=', ':']).next().unwrap_or(text);
        let name = match prefix.trim().split_once([' ', '\t']) {
            Some(("export", name)) => name.trim(),
            Some(_) | None => prefix.trim(),
        };
        let mut entry = Entry {
            line,
            name: name.into(),
            prefix: prefix.trim_start().into(),
            separator: text[prefix.len()..].chars().next(),
            problem: None,
            text: Text::Inherited,
        };
        if !is_name(name) {
            entry.problem = Some(Problem::NoAssignment);
        } else if entry.separator.is_some() {
            *rest = entry.read_value(&rest[prefix.len() + 1..]);
        }
        entry
    }

    /// Returns whether it has a valid name and a value.
    #[must_use]
    pub const fn is_assignment(&self) -> bool {
        !matches!(self.text, Text::Inherited)
    }
}

/// Returns the entries of a file with any line ends.
#[must_use]
pub fn entries(file: &str) -> Vec<Entry> {
    let file = file.replace("\r\n", "\n").replace('\r', "\n");
    let mut entries = Vec::new();
    let mut rest = file.as_str();
    let mut line = 1;
    while !rest.is_empty() {
        let start = rest;
        if !ends_line(rest) {
            entries.push(Entry::read(&mut rest, line));
        }
        rest = rest.split_once('\n').map_or("", |(_, next)| next);
        line += start[..start.len() - rest.len()].matches('\n').map(|_| 1).sum::<u32>();
    }
    entries
}

/// Returns the text that `--env-file` reads as this value, if there is one.
#[must_use]
pub fn quoted(value: &str) -> Option<String> {
    let forms = [
        format!("'{}'", value.replace('\'', "\\'")),
        format!("'''{value}'''"),
        format!("\"{}\"", value.replace('"', "\\\"")),
    ];
    forms.into_iter().find(|form| match &entries(&format!("NAME={form}"))[..] {
        [Entry { problem: None, text: Text::SingleQuoted(read), .. }] => read == value,
        [Entry { problem: None, text: Text::DoubleQuoted(_), .. }] => {
            !value.contains(['\\', '$', '\r'])
        }
        _ => false,
    })
}
