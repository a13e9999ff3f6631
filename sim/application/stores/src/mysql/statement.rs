//! Finds what the text of a statement says about tables and about its transaction.

use std::collections::BTreeSet;

use seedlog_postgres::sql::{
    MySqlLexer, MySqlStatement, Name, Operand, Token, after, before, items, operands, word,
};
use seedlog_proxy::{Access, Verb, accesses, locks_rows};

use super::dialect::{standardize, upsert_position};

const WRITES: &str = "insert replace update delete truncate load call";
const QUERIES: &str = "select with table values";
const DEFINITIONS: &str = "create alter drop rename";
/// These commit the open transaction, as definitions do.
const ADMINISTRATION: &str = "analyze check flush grant lock optimize repair revoke";
/// The other statements that change no rows by themselves.
const INERT: &str = "begin checksum commit deallocate desc describe do explain get help kill \
    prepare release rollback savepoint set show signal start unlock use";
/// The objects that have code, which may contain semicolons.
pub const PROGRAMS: &str = "procedure function trigger event package";
const MAX_KEYWORD: usize = 20;

/// The effect of a statement on its session.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Control {
    #[default]
    None,
    Commit,
    /// It commits the open transaction before it runs, as BEGIN and CREATE TABLE do.
    ImplicitCommit,
    EnableAutocommit,
    Rollback,
    Savepoint(String),
    RollbackTo(String),
    Use(String),
}

/// The identifiers and keywords in some SQL, in lower case.
#[derive(Clone, Debug, Default)]
pub struct Words {
    pub all: BTreeSet<String>,
    /// Those that parentheses follow.
    pub called: BTreeSet<String>,
}

impl Words {
    pub fn add(&mut self, tokens: &[Token]) {
        for (index, token) in tokens.iter().enumerate() {
            if let Some(name) = token.name() {
                self.all.insert(name.to_lowercase());
                if tokens.get(index + 1).and_then(Token::group).is_some() {
                    self.called.insert(name.to_lowercase());
                }
            } else if let Some(inner) = token.group() {
                self.add(inner);
            }
        }
    }
}

/// A part of `SET @name = ...`.
#[derive(Debug)]
pub struct Assignment {
    pub variable: String,
    pub operands: Vec<Operand>,
}

#[derive(Debug, Default)]
pub struct Parsed {
    pub control: Control,
    pub accesses: Vec<Access>,
    pub operands: Vec<Operand>,
    pub words: Words,
    pub assignments: Vec<Assignment>,
    /// The name in CREATE DATABASE IF NOT EXISTS.
    pub required_database: Option<String>,
    pub may_change_schema: bool,
    pub locks_rows: bool,
    pub is_upsert: bool,
    pub is_replace: bool,
}

impl Parsed {
    /// Returns a possible write to any table.
    pub fn unknown(keyword: &str) -> Parsed {
        let letters = keyword.chars().take(MAX_KEYWORD).take_while(char::is_ascii_alphabetic);
        let mut access = Access::new(Verb::Call, Name::default(), &[]);
        access.keyword = Some(letters.collect::<String>().to_uppercase());
        access.keyword.take_if(|keyword| keyword.is_empty());
        Parsed { accesses: vec![access], may_change_schema: true, ..Parsed::default() }
    }

    fn new(mut statement: MySqlStatement) -> Parsed {
        let tokens = &mut statement.tokens;
        // MariaDB's drivers set the timeout of a query in this way.
        if word(tokens, 0) == "set" && word(tokens, 1) == "statement" {
            tokens.drain(..tokens.len() - after(tokens, "for").len());
        }
        let tokens = &statement.tokens;
        let Some(first) = tokens.first() else { return Parsed::default() };
        let keyword = word(tokens, 0).to_owned();
        let mut parsed = Parsed {
            control: control(&statement),
            operands: operands(tokens),
            assignments: assignments(tokens),
            required_database: required_database(&statement),
            may_change_schema: first.is(DEFINITIONS) && word(tokens, 1) != "temporary",
            locks_rows: locks_rows(tokens) || word(after(tokens, "lock"), 0) == "in",
            is_upsert: upsert_position(tokens).is_some(),
            is_replace: first.is("replace"),
            ..Parsed::default()
        };
        if first.is(DEFINITIONS) {
            return parsed;
        }
        parsed.words.add(tokens);
        let is_query = first.is(QUERIES) || first.group().is_some();
        let is_known = if is_query || first.is(WRITES) {
            parsed.accesses = accesses(&standardize(statement.tokens));
            is_query || !parsed.accesses.is_empty()
        } else {
            // MariaDB runs the statement that follows ANALYZE.
            let runs_write = first.is("analyze") && !after(tokens, WRITES).is_empty();
            (first.is(INERT) || first.is(ADMINISTRATION)) && !is_block(tokens) && !runs_write
        };
        if is_known {
            return parsed;
        }
        let control = if keyword == "xa" { parsed.control } else { Control::None };
        Parsed {
            control,
            operands: parsed.operands,
            words: parsed.words,
            ..Parsed::unknown(&keyword)
        }
    }
}

/// One statement of a query.
pub struct Piece<'a> {
    pub text: &'a [u8],
    pub parsed: Parsed,
}

/// Returns the statements of a query. One that has code extends to the end of the query, because
/// only the server can tell where it ends.
pub fn split(sql: &[u8], has_escapes: bool) -> Vec<Piece<'_>> {
    let mut lexer = MySqlLexer::new(sql);
    lexer.has_escapes = has_escapes;
    let mut pieces = Vec::new();
    while let rest @ [_, ..] = lexer.rest() {
        let statement = lexer.statement();
        let tokens = &statement.tokens;
        if is_block(tokens) || (defines(tokens, PROGRAMS) && word(tokens, 0) != "drop") {
            pieces.push(Piece { text: rest, parsed: Parsed::new(statement) });
            break;
        } else if !tokens.is_empty() {
            pieces.push(Piece { text: statement.text, parsed: Parsed::new(statement) });
        }
    }
    pieces
}

/// Returns whether a statement creates, alters or drops one of some kinds of objects.
pub fn defines(tokens: &[Token], kinds: &str) -> bool {
    tokens.first().is_some_and(|first| first.is(DEFINITIONS))
        && tokens
            .iter()
            .find(|token| {
                token.is(PROGRAMS) || token.is("table tables index view database schema user role")
            })
            .is_some_and(|kind| kind.is(kinds))
}

/// Returns whether it is a compound statement, which MariaDB also runs outside a routine.
fn is_block(tokens: &[Token]) -> bool {
    match word(tokens, 0) {
        "begin" => word(tokens, 1) == "not",
        keyword => matches!(keyword, "if" | "case" | "for" | "loop" | "repeat" | "while"),
    }
}

pub fn control(statement: &MySqlStatement) -> Control {
    let tokens = &statement.tokens[usize::from(word(&statement.tokens, 0) == "xa")..];
    let Some(first) = tokens.first() else { return Control::None };
    let savepoint = || tokens.last().and_then(Token::name).unwrap_or_default().to_lowercase();
    match word(tokens, 0) {
        "commit" => Control::Commit,
        "rollback" if after(tokens, "to").is_empty() => Control::Rollback,
        "rollback" => Control::RollbackTo(savepoint()),
        "savepoint" => Control::Savepoint(savepoint()),
        "begin" | "start" | "truncate" => Control::ImplicitCommit,
        "set" if items(tokens).any(enables_autocommit) => Control::EnableAutocommit,
        "use" => original_name(statement.text, &tokens[1..]).map_or(Control::None, Control::Use),
        _ if matches!(word(tokens, 1), "temporary" | "prepare") => Control::None,
        _ if word(after(tokens, "replace"), 0) == "temporary" => Control::None,
        _ if first.is(DEFINITIONS) || first.is(ADMINISTRATION) => Control::ImplicitCommit,
        _ => Control::None,
    }
}

fn enables_autocommit(assignment: &[Token]) -> bool {
    let [.., name, Token::Symbol(b'='), value] = assignment else { return false };
    name.is("autocommit @@autocommit")
        && (value.is("on true") || *value == Token::Operand(Operand::Literal(b"1".into())))
}

fn assignments(tokens: &[Token]) -> Vec<Assignment> {
    if word(tokens, 0) != "set" {
        return Vec::new();
    }
    items(&tokens[1..])
        .filter(|item| word(item, 0).starts_with('@') && !word(item, 0).starts_with("@@"))
        .map(|item| Assignment { variable: word(item, 0).into(), operands: operands(item) })
        .collect()
}

fn required_database(statement: &MySqlStatement) -> Option<String> {
    let tokens = &statement.tokens;
    if !defines(before(tokens, "exists"), "database schema") || word(tokens, 0) != "create" {
        return None;
    }
    original_name(statement.text, after(tokens, "exists"))
}

/// Returns the first token as it is spelled in a text, because a database name is case-sensitive.
fn original_name(text: &[u8], tokens: &[Token]) -> Option<String> {
    let name = tokens.first()?.name()?;
    let text = String::from_utf8_lossy(text);
    let mut words = text.split(|letter: char| !letter.is_alphanumeric() && !"_$".contains(letter));
    Some(words.find(|word| word.eq_ignore_ascii_case(name)).unwrap_or(name).to_owned())
}
