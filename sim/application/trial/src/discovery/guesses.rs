//! Finds likely topic names in text, for an application whose requests do not name its topics.
//!
//! A guess only becomes an empty topic. It gets inputs if the application then reads it.

use std::collections::BTreeSet;
use std::iter::Peekable;
use std::str::Chars;

use seedlog::collections::CollectTree as _;
use seedlog::ids::topic_name_fault;

use crate::rules::Rule;

/// Each guess becomes a topic, which slows the start.
const MAX_GUESSES: usize = 32;
const MAX_LINE: usize = 1_000;
/// The words on a line that may name a topic.
const KEYWORDS: [&str; 6] = ["topic", "subscri", "pattern", "listener", "produce(", "send("];
/// What a wildcard becomes.
const FILLER: &str = "test";

/// The names in one source.
#[derive(Default)]
pub struct Guesses {
    /// Those on a line about topics.
    likely: Vec<String>,
    /// The other arguments and string literals.
    possible: Vec<String>,
}

impl Guesses {
    /// Adds a name for each alternative of a regular expression.
    pub fn add_pattern(&mut self, pattern: &str) {
        self.likely.extend(examples(pattern));
    }

    pub fn add_argument(&mut self, argument: &str) {
        let words = argument.split([' ', ',', '=', '"', '\'']);
        let is_likely = has_keyword(argument) || is_pattern(argument);
        let names = if is_likely { &mut self.likely } else { &mut self.possible };
        names.extend(words.flat_map(names_in));
    }

    /// Adds the values in a log, in variables or in a configuration file.
    pub fn add_settings(&mut self, text: &str) {
        // A line such as `topics:` applies to the lines below it.
        let mut section = None;
        for line in text.lines().filter(|line| line.len() <= MAX_LINE) {
            let depth = line.len() - line.trim_start_matches([' ', '-']).len();
            section = section.filter(|outer| depth > *outer);
            if section.is_none() && !has_keyword(line) {
                continue;
            } else if line.trim_end().ends_with([':', '[', '{']) {
                section.get_or_insert(depth);
            }
            let value = line.split_once(['=', ':']).map_or(line, |(_, value)| value);
            for word in value.split([' ', ',', '=', '"', '\'']) {
                self.likely.extend(names_in(word));
            }
        }
    }

    /// Adds the literals in source code.
    pub fn add_code(&mut self, text: &str) {
        for line in text.lines().filter(|line| line.len() <= MAX_LINE) {
            let literals = line.split(['"', '\'', '`']).skip(1).step_by(2).flat_map(names_in);
            if has_keyword(line) {
                self.likely.extend(literals);
                // JavaScript writes a regular expression between slashes.
                let between = line.split('/').skip(1).step_by(2);
                self.likely.extend(between.filter(|part| is_pattern(part)).flat_map(names_in));
            } else {
                self.possible.extend(literals);
            }
        }
    }

    /// Takes the best names from each source in turn, other than the `known` ones.
    pub fn merge<'a>(sources: [Guesses; 3], known: impl Iterator<Item = &'a str>) -> Vec<String> {
        // Kafka rejects names that differ only in these two characters.
        let mut seen: BTreeSet<String> = known.map(|name| name.replace('.', "_")).collect_tree();
        let mut sources = sources.map(|source| source.likely.into_iter().chain(source.possible));
        let mut names = Vec::new();
        for _ in 0..MAX_GUESSES {
            for source in &mut sources {
                names.extend(
                    source.find(|name| is_plausible(name) && seen.insert(name.replace('.', "_"))),
                );
            }
        }
        names.truncate(MAX_GUESSES);
        names
    }
}

fn has_keyword(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    KEYWORDS.iter().any(|word| line.contains(word))
}

fn is_plausible(name: &str) -> bool {
    let is_file = [".jar", ".js", ".py"].iter().any(|extension| name.ends_with(extension));
    name.starts_with(|first: char| first.is_ascii_alphabetic())
        && topic_name_fault(name).is_none()
        && !(is_file || Rule::FrameworkTopic.matches(name) || Rule::StateTopic.matches(name))
}

fn is_pattern(word: &str) -> bool {
    word.contains(['^', '*', '+', '\\', '|'])
}

fn names_in(word: &str) -> Vec<String> {
    // The default of a placeholder such as `${TOPIC:orders}`.
    let placeholder = word.strip_prefix("${").and_then(|rest| rest.strip_suffix('}'));
    let word = placeholder.and_then(|inner| inner.split_once(':')).map_or(word, |(_, rest)| rest);
    if is_pattern(word) {
        return examples(&word.replace("\\\\", "\\"));
    }
    vec![word.trim_matches(|letter: char| !letter.is_ascii_alphanumeric()).into()]
}

/// Returns names that match a regular expression, unless it uses rare syntax.
fn examples(pattern: &str) -> Vec<String> {
    if pattern.len() > MAX_LINE {
        return Vec::new();
    }
    let mut names = alternatives(&mut pattern.chars().peekable());
    // A prefix such as `^orders\.` matches longer names.
    for name in names.iter_mut().filter(|name| name.ends_with(['.', '-', '_'])) {
        name.push_str(FILLER);
    }
    names
}

/// Reads up to the end of the current group.
fn alternatives(rest: &mut Peekable<Chars<'_>>) -> Vec<String> {
    let mut finished = Vec::new();
    let mut current = vec![String::new()];
    while let Some(next) = rest.next().filter(|next| *next != ')') {
        if next == '|' {
            finished.append(&mut current);
            current.push(String::new());
            continue;
        }
        let parts = atom(next, rest);
        let count = repetitions(rest);
        let joined = current.iter().flat_map(|start| {
            parts.iter().map(move |part| format!("{start}{}", part.repeat(count)))
        });
        current = joined.filter(|name| name.len() <= MAX_LINE).take(MAX_GUESSES).collect();
    }
    finished.append(&mut current);
    finished
}

fn atom(first: char, rest: &mut Peekable<Chars<'_>>) -> Vec<String> {
    vec![match first {
        '(' if rest.next_if_eq(&'?').is_none() => return alternatives(rest),
        '(' if rest.next_if_eq(&':').is_some() => return alternatives(rest),
        // Flags and assertions match no text.
        '(' => {
            alternatives(rest);
            String::new()
        }
        '^' | '$' => String::new(),
        '.' if matches!(rest.peek(), Some('*' | '+')) => FILLER.into(),
        '\\' => escaped(rest.next()).into(),
        '[' => {
            let member = match rest.next() {
                Some('^') | None => 'x',
                Some('\\') => escaped(rest.next()),
                Some(member) => member,
            };
            rest.find(|next| *next == ']');
            member.into()
        }
        literal => literal.into(),
    }]
}

const fn escaped(letter: Option<char>) -> char {
    match letter {
        Some('d') => '1',
        Some('w' | 'S' | 'D') | None => 'x',
        Some(literal) => literal,
    }
}

/// Reads a quantifier, and returns a number of repetitions that it allows.
fn repetitions(rest: &mut Peekable<Chars<'_>>) -> usize {
    let mut count = 1;
    if rest.next_if_eq(&'{').is_some() {
        let bounds: String = rest.take_while(|next| *next != '}').collect();
        count = bounds.split(',').next().and_then(|least| least.parse::<u8>().ok()).unwrap_or(1);
    }
    while rest.next_if(|next| matches!(next, '*' | '+' | '?')).is_some() {}
    count.into()
}
