//! Classifies SQL statements without parsing them fully.

mod access;

use std::sync::Arc;

pub use access::{Access, accesses, locks_rows};
use access::{is_inert, unknown};
use seedlog_postgres::sql::{Operand, Token, Usage, after, items, operands, tokenize, word};

/// A cursor is handled as a prepared statement whose name has this prefix, which sorts last.
pub const CURSOR_PREFIX: &str = "\u{10ffff}";

/// One SQL statement.
#[derive(Debug, Default)]
pub struct Command {
    pub kind: Kind,
    pub accesses: Vec<Access>,
    pub operands: Vec<Operand>,
    pub usage: Usage,
    /// Whether it runs the functions and views that it names.
    pub evaluates: bool,
    pub locks_rows: bool,
    /// The words and values of SET, RESET, DISCARD, or a statement that calls `set_config`.
    pub setting: Vec<Operand>,
}

/// The effect of a statement on the state of its connection.
#[derive(Debug, Default)]
pub enum Kind {
    Begin,
    Commit {
        chain: bool,
    },
    Rollback {
        chain: bool,
    },
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    Prepare {
        name: String,
        command: Arc<Command>,
    },
    Execute {
        name: String,
        arguments: Vec<Vec<Operand>>,
    },
    Deallocate(String),
    DeallocateAll,
    #[default]
    Other,
}

/// Returns the statements of a query. An empty query counts as one.
pub fn parse(sql: &[u8]) -> Vec<Arc<Command>> {
    let tokens = tokenize(sql);
    // The body of a routine has semicolons between BEGIN ATOMIC and END.
    let mut depth = 0_usize;
    let mut after_begin = false;
    let statements = tokens.split(|token| {
        if (after_begin && token.is("atomic")) || (depth > 0 && token.is("case")) {
            depth += 1;
        } else if depth > 0 && token.is("end") {
            depth -= 1;
        }
        after_begin = token.is("begin");
        depth == 0 && *token == Token::Symbol(b';')
    });
    let commands: Vec<_> =
        statements.filter(|s| !s.is_empty()).map(|s| command(kind(s), s)).collect();
    if commands.is_empty() { vec![Arc::default()] } else { commands }
}

fn command(kind: Kind, tokens: &[Token]) -> Arc<Command> {
    let usage = Usage::of_statement(tokens);
    let mut setting = Vec::new();
    if matches!(word(tokens, 0), "set" | "reset" | "discard")
        || usage.names.iter().any(|name| name.object == "set_config")
    {
        flatten(tokens, &mut setting);
    }
    let mut accesses = accesses(tokens);
    accesses.extend(unknown(tokens));
    Arc::new(Command {
        kind,
        evaluates: !accesses.is_empty() || !is_inert(tokens),
        accesses,
        operands: operands(tokens),
        usage,
        locks_rows: locks_rows(tokens),
        setting,
    })
}

fn flatten(tokens: &[Token], flat: &mut Vec<Operand>) {
    for token in tokens {
        match token {
            Token::Word(word) | Token::Quoted(word) => {
                flat.push(Operand::Literal(word.clone().into()))
            }
            Token::Operand(operand) => flat.push(operand.clone()),
            Token::Group(inner) => flatten(inner, flat),
            Token::Symbol(_) => {}
        }
    }
}

fn kind(tokens: &[Token]) -> Kind {
    let second = || tokens.get(1).and_then(Token::name).unwrap_or_default().to_owned();
    let last = || tokens.last().and_then(Token::name).unwrap_or_default().to_owned();
    let cursor = |name| format!("{CURSOR_PREFIX}{name}");
    let chain = || word(after(tokens, "and"), 0) == "chain";
    let body = |keyword| command(Kind::Other, after(tokens, keyword));
    match (word(tokens, 0), word(tokens, 1)) {
        ("begin" | "start", _) => Kind::Begin,
        ("commit" | "rollback", "prepared") => Kind::Other,
        ("commit" | "end", _) => Kind::Commit { chain: chain() },
        ("prepare", "transaction") if tokens.len() == 3 => Kind::Commit { chain: false },
        ("rollback", _) if !after(tokens, "to").is_empty() => Kind::RollbackTo(last()),
        ("rollback" | "abort", _) => Kind::Rollback { chain: chain() },
        ("savepoint", _) => Kind::Savepoint(last()),
        ("release", _) => Kind::Release(last()),
        ("prepare", _) => Kind::Prepare { name: second(), command: body("as") },
        ("declare", _) => Kind::Prepare { name: cursor(second()), command: body("for") },
        ("execute", _) => {
            let list = tokens.get(2).and_then(Token::group).unwrap_or_default();
            Kind::Execute { name: second(), arguments: items(list).map(operands).collect() }
        }
        ("fetch" | "move", _) => Kind::Execute { name: cursor(last()), arguments: Vec::new() },
        ("deallocate" | "discard", _) if word(tokens, tokens.len() - 1) == "all" => {
            Kind::DeallocateAll
        }
        ("deallocate", _) => Kind::Deallocate(last()),
        _ => Kind::Other,
    }
}
