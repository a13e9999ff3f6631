//! Finds the code that runs only if some value equals a constant, and the values of constants.

use seedlog_source_settings::lexer::{Class, Token};
use seedlog_text::letters;

use super::{Block, Kind, Statement, is, is_at};

const COMPARISONS: [&str; 13] = [
    "==",
    "is",
    "in",
    "equals",
    "equalsIgnoreCase",
    "EqualFold",
    "includes",
    "contains",
    "Contains",
    "has",
    "startsWith",
    "startswith",
    "HasPrefix",
];
/// These functions make a collection of their arguments.
const COLLECTORS: [&str; 4] = ["of", "asList", "setOf", "listOf"];
const NEGATIONS: [&str; 3] = ["!=", "!", "not"];
const CONNECTIVES: [&str; 7] = ["if", "elif", "&&", "||", "and", "or", ";"];
/// The string that follows one of these names a field.
const GETTERS: [&str; 7] = ["get", "Get", "getString", "path", "optString", "lastHeader", "typeof"];
const TYPE_KEYWORDS: [&str; 5] = ["class", "enum", "interface", "object", "const"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Text(String),
    /// A name that begins with a capital, and the one before its dot.
    Named {
        name: String,
        owner: Option<String>,
    },
}

/// A definition such as `REFUND = "refund"`.
#[derive(Clone, Debug)]
pub struct Constant {
    pub name: String,
    /// The latest class, enumeration or object before it.
    pub owner: String,
    pub text: String,
}

/// The code that a choice leads to.
#[derive(Clone, Debug)]
pub enum Target {
    Block(Block),
    Function(String),
}

#[derive(Clone, Debug)]
pub struct Choice {
    /// The names in what is compared, as [`letters`]. The alternatives have the same.
    pub subject: Vec<String>,
    /// The string in `event["type"]` or `event.get("type")`, if that is what is compared.
    pub key: Option<String>,
    pub values: Vec<Value>,
    pub line: u32,
    /// Whether it is an `if`, which is often about something else than the type of an event.
    pub is_condition: bool,
    pub target: Target,
}

/// Returns whether a string is the key in `event["type"]` or `event.get("type")`.
fn is_key(tokens: &[Token<'_>], at: usize) -> bool {
    let Some([owner, bracket]) = tokens[..at].last_chunk() else { return false };
    let is_value = (owner.class == Class::Word && !is(owner, &["in"])) || is(owner, &["]", ")"]);
    (is(bracket, &["["]) && is_value) || (is(bracket, &["("]) && is(owner, &GETTERS))
}

fn value_at(tokens: &[Token<'_>], at: usize) -> Option<Value> {
    let token = &tokens[at];
    if token.class == Class::Text {
        return (!is_key(tokens, at)).then(|| Value::Text(token.text.into()));
    }
    let is_called = is_at(tokens, Some(at + 1), &["("]);
    let has_owner = at >= 2 && is(&tokens[at - 1], &["."]);
    (token.text.starts_with(char::is_uppercase) && !is_called).then(|| Value::Named {
        name: token.text.into(),
        owner: has_owner.then(|| tokens[at - 2].text.into()),
    })
}

pub(super) fn values_in(tokens: &[Token<'_>]) -> Vec<Value> {
    (0..tokens.len()).filter_map(|at| value_at(tokens, at)).collect()
}

/// Returns the names in an expression, without those of constants.
fn subject_of(tokens: &[Token<'_>]) -> Vec<String> {
    let is_part = |at: &usize| match tokens[*at].class {
        Class::Text => is_key(tokens, *at),
        // The fields of Go begin with a capital too, but follow the name of a variable.
        Class::Word => match value_at(tokens, *at) {
            Some(Value::Named { owner, .. }) => {
                owner.is_some_and(|owner| owner.starts_with(char::is_lowercase))
            }
            Some(Value::Text(_)) | None => !is(&tokens[*at], &COMPARISONS),
        },
        Class::Symbol => false,
    };
    (0..tokens.len()).filter(is_part).map(|at| letters(tokens[at].text)).collect()
}

fn key_in(tokens: &[Token<'_>]) -> Option<String> {
    let mut keys =
        (0..tokens.len()).filter(|at| tokens[*at].class == Class::Text && is_key(tokens, *at));
    Some(tokens[keys.next().filter(|_| keys.next().is_none())?].text.into())
}

fn of_condition(header: &[Token<'_>], block: &Block) -> Vec<Choice> {
    let terms = header.split(|token| is(token, &CONNECTIVES));
    let comparisons = terms.filter(|term| {
        let has = |texts: &[&str]| term.iter().any(|token| is(token, texts));
        has(&COMPARISONS) && !has(&NEGATIONS) && !has(&["typeof"])
    });
    let choices = comparisons.map(|term| Choice {
        subject: subject_of(term),
        key: key_in(term),
        values: values_in(term),
        line: block.line,
        is_condition: true,
        target: Target::Block(block.clone()),
    });
    choices.collect()
}

/// Reads an entry such as `"refund": handle_refund` in a table of handlers.
fn of_entry(tokens: &[Token<'_>], colon: usize, blocks: &[Block]) -> Option<Choice> {
    let table = tokens[colon].parent.filter(|parent| is(&tokens[*parent], &["{"]))?;
    let is_separator = |token: &Token<'_>| token.parent == Some(table) && is(token, &[","]);
    let inside = tokens.get(table + 1..colon)?;
    let key = inside.rsplit(is_separator).next().filter(|key| key.len() <= 5)?;
    let value = tokens.get(colon + 1..tokens[table].partner)?.split(is_separator).next()?;
    let line = key.first()?.line;
    let is_name = value.iter().all(|token| token.class == Class::Word || is(token, &["."]));
    let target = if is_name {
        Target::Function(value.last()?.text.into())
    } else {
        let is_handler = |it: &&Block| it.line == line && matches!(it.kind, Kind::Function(_));
        let mut handler = blocks.iter().find(is_handler)?.clone();
        // An entry is no statement, so a probe in its line belongs to the handler.
        if handler.body.is_empty() && tokens[table].line < line {
            handler.body = line..=line;
        }
        Target::Block(handler)
    };
    let values = match key {
        [word] if word.class == Class::Word && !word.text.starts_with(char::is_uppercase) => {
            vec![Value::Text(word.text.into())]
        }
        _ => values_in(key),
    };
    let subject = vec![table.to_string()];
    Some(Choice { subject, key: None, values, line, is_condition: false, target })
}

/// Reads an entry such as `async refund(event) {},` in a table of handlers.
fn of_method(tokens: &[Token<'_>], method: &Statement, block: &Block) -> Option<Choice> {
    let table = tokens[method.header.start].parent.filter(|at| is(&tokens[*at], &["{"]))?;
    let mut header = tokens[method.header.clone()].iter();
    let has_key = header.any(|token| token.parent == Some(table) && is(token, &[":"]));
    // Only the methods of an object have commas between them.
    let is_listed = is_at(tokens, method.header.start.checked_sub(1), &[","])
        || is_at(tokens, Some(method.body.end + 1), &[","]);
    let name = block.name().filter(|_| is_listed && !has_key)?;
    Some(Choice {
        subject: vec![table.to_string()],
        key: None,
        values: vec![Value::Text(name.into())],
        line: block.line,
        is_condition: false,
        target: Target::Block(block.clone()),
    })
}

/// Reads a decorator such as `@on("refund")`, which adds the next function to a table.
fn of_decorator(
    tokens: &[Token<'_>],
    at: usize,
    statements: &[Statement],
    blocks: &[Block],
) -> Option<Choice> {
    let is_name = |token: &&Token<'_>| token.class == Class::Word || is(token, &["."]);
    let open = at + 1 + tokens[at + 1..].iter().take_while(is_name).count();
    let close = tokens.get(open).filter(|it| is(it, &["("]) && it.line == tokens[at].line)?.partner;
    let next = statements.iter().position(|statement| statement.body.start > close)?;
    let name = tokens[at..open].iter().map(|token| token.text).collect();
    blocks[next].name()?;
    Some(Choice {
        subject: vec![name],
        key: None,
        values: values_in(tokens.get(open + 1..close)?),
        line: tokens[at].line,
        is_condition: false,
        target: Target::Block(blocks[next].clone()),
    })
}

/// `blocks` has one for each statement.
pub(super) fn all(tokens: &[Token<'_>], statements: &[Statement], blocks: &[Block]) -> Vec<Choice> {
    let mut choices = Vec::new();
    for (index, (statement, block)) in statements.iter().zip(blocks).enumerate() {
        let header = &tokens[statement.header.clone()];
        let encloses = |other: &&Statement| {
            other.kind == Kind::Switch && other.body.contains(&statement.header.start)
        };
        if statement.kind == Kind::If {
            choices.extend(of_condition(header, block));
        } else if block.name().is_some() {
            choices.extend(of_method(tokens, statement, block));
        } else if statement.kind == Kind::Case
            && let Some(switch) = statements[..index].iter().rfind(encloses)
        {
            let compared = &tokens[switch.header.start + 1..switch.header.end];
            match subject_of(compared) {
                // A switch of Go without a value has a condition in each case.
                subject if subject.is_empty() => choices.extend(of_condition(&header[1..], block)),
                subject => choices.push(Choice {
                    subject,
                    key: key_in(compared),
                    values: values_in(header),
                    line: block.line,
                    is_condition: false,
                    target: Target::Block(block.clone()),
                }),
            }
        }
    }
    let colons = (0..tokens.len()).filter(|at| is(&tokens[*at], &[":"]));
    choices.extend(colons.filter_map(|colon| of_entry(tokens, colon, blocks)));
    let decorators = (0..tokens.len()).filter(|at| is(&tokens[*at], &["@"]));
    choices.extend(decorators.filter_map(|at| of_decorator(tokens, at, statements, blocks)));
    choices.retain(|choice| !choice.values.is_empty());
    choices
}

/// Returns the name that a string is the value of, as in `NAME: Type = "text"` or `NAME("text")`.
fn defined_name<'a>(tokens: &[Token<'a>], text: usize) -> Option<&'a str> {
    let line_start = tokens[..text].iter().rposition(|token| token.indent.is_some())?;
    let (operator, before) = tokens[line_start..text].split_last()?;
    let declaration = before.rsplit(|token| is(token, &[",", "{", "("])).next()?;
    let is_upper = |name: &str| !name.contains(char::is_lowercase);
    let mut names = declaration.iter().filter(|token| token.class == Class::Word);
    if is(operator, &["="]) {
        // Java has the type before the name, and the other languages after it.
        let is_java = before.iter().any(|token| is(token, &["final", "String"]));
        let first = names.clone().find(|name| name.text.starts_with(char::is_uppercase));
        return if is_java { names.next_back() } else { first }.map(|name| name.text);
    }
    let name = names.next_back().filter(|_| is(operator, &[":", "("]))?.text;
    is_upper(name).then_some(name)
}

/// Returns the name of the collection that has a string, as in `NAMES = new Set(["one", "two"])`.
fn collection_name<'a>(tokens: &[Token<'a>], text: usize) -> Option<&'a str> {
    let bracket = tokens[text].parent?;
    let before = &tokens[..bracket];
    let is_list = is(&tokens[bracket], &["[", "{"])
        || before.last().is_some_and(|token| is(token, &["="]) || is(token, &COLLECTORS));
    let is_element = (bracket + 1 == text || is(&tokens[text - 1], &[","]))
        && (tokens[bracket].partner == text + 1 || is_at(tokens, Some(text + 1), &[","]));
    if !is_list || !is_element || is_key(tokens, text) {
        return None;
    }
    let mut own_line = before.iter().rev().take_while(|token| token.line == tokens[bracket].line);
    let operator = bracket - 1 - own_line.position(|token| is(token, &["="]))?;
    defined_name(tokens, operator + 1).filter(|name| name.starts_with(char::is_uppercase))
}

pub(super) fn constants(tokens: &[Token<'_>]) -> Vec<Constant> {
    let mut constants = Vec::new();
    let mut owner = "";
    for (at, token) in tokens.iter().enumerate().skip(1) {
        if token.class == Class::Word && is(&tokens[at - 1], &TYPE_KEYWORDS) {
            owner = token.text;
        } else if token.class == Class::Text
            && let Some(name) = defined_name(tokens, at).or_else(|| collection_name(tokens, at))
        {
            let text = token.text.into();
            constants.push(Constant { name: name.into(), owner: owner.into(), text });
        }
    }
    constants
}
