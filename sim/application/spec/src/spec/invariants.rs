//! Checks the `[[test.invariant]]` tables and `one-of`.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use seedlog_postgres::sql::{Operand, Token, tokenize};
use serde::{Deserialize, Serialize};

use super::{SpecError, Test};
use crate::invariant::{Condition, Invariant, Mentions};
use crate::probes::{Analysis, Dialect, Probe};

const MAX_INVARIANTS: usize = 100;
const PLACEHOLDERS: [&str; 4] = ["{entity}", "{entity:uuid}", "{token}", "{copy}"];
const MAX_QUERY_BYTES: usize = 64 << 10;

/// A rule of your own, with a name and exactly one query.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
#[schemars(rename = "test.invariant")]
pub struct InvariantTable {
    /// What reports call it.
    name: String,
    /// A query that must return no row in any committed state.
    never: Option<String>,
    /// A query that must return no row when the application has recovered and finished its inputs.
    never_at_rest: Option<String>,
    /// A query that must return a row in at least one trial of a search.
    sometimes: Option<String>,
    /// Where the query runs: `postgres`, `mysql`, or `all` for an embedded SQLite with all stores,
    /// topics and calls [default: the only SQL database, or else all].
    store: Option<String>,
    #[serde(skip)]
    pub place: String,
}

/// A validated invariant.
#[derive(Clone, Debug)]
pub struct Query {
    pub invariant: Invariant,
    pub sql: String,
    pub probes: Vec<Probe>,
    /// The index of its store, unless it runs in the embedded SQLite.
    pub store: Option<usize>,
    /// The file and the line.
    pub place: String,
}

#[derive(Debug, thiserror::Error)]
pub enum InvariantError {
    #[error("an invariant needs a unique name of one line, such as name = \"no overdraft\"")]
    Name,
    #[error("an invariant needs exactly one of never, never-at-rest and sometimes")]
    Condition,
    #[error("expected one SELECT of at most 64 KiB, with matching quotes and parentheses")]
    NotAQuery,
    #[error("a query has no placeholders, and reads the rows of all entities; remove {0}")]
    Placeholder(&'static str),
    #[error("store: expected \"all\", or this test's \"postgres\" or \"mysql\"; found {0:?}")]
    Store(String),
    #[error("a test has at most {MAX_INVARIANTS} invariants; combine some with UNION")]
    TooMany,
    #[error(
        "one-of: each group needs at least two outputs, and no output may be named twice, as in \
         [[\"shipments\", \"refunds\"]]"
    )]
    OneOf,
}

fn literal(token: &Token) -> Option<String> {
    let Token::Operand(Operand::Literal(text)) = token else { return None };
    Some(String::from_utf8_lossy(text).into())
}

/// Returns the names in `topic = 'a'` or `topic in ('a', 'b')` at the start of some tokens.
fn compared_topics(tokens: &[Token]) -> Vec<String> {
    match tokens {
        [column, ..] if column.name() != Some("topic") => Vec::new(),
        [_, Token::Symbol(b'='), name, rest @ ..] if rest.first() != Some(&Token::Symbol(b'?')) => {
            Vec::from_iter(literal(name))
        }
        [_, keyword, Token::Group(names), ..] if keyword.is("in") => {
            let is_list = !names.iter().any(|token| token.is("select"));
            names.iter().filter(|_| is_list).filter_map(literal).collect()
        }
        _ => Vec::new(),
    }
}

fn add_mentions(tokens: &[Token], mut is_in_from: bool, found: &mut Mentions) {
    let mut expects_table = is_in_from;
    for (index, token) in tokens.iter().enumerate() {
        found.topics.extend(compared_topics(&tokens[index..]));
        found.literals.extend(literal(token));
        match token {
            Token::Word(name) | Token::Quoted(name) => {
                found.words.insert(name.to_lowercase());
                found.tables.extend(expects_table.then(|| name.to_lowercase()));
            }
            Token::Group(inner) => add_mentions(inner, expects_table, found),
            Token::Operand(_) | Token::Symbol(_) => {}
        }
        is_in_from =
            token.is("from") || (is_in_from && !token.is("select where group order having"));
        let is_qualified =
            [Some(token), tokens.get(index + 1)].contains(&Some(&Token::Symbol(b'.')));
        expects_table = token.is("from join into update table only")
            || (is_in_from && *token == Token::Symbol(b','))
            || (expects_table && is_qualified);
    }
}

/// MySQL and SQLite also quote names with backticks.
fn tokens_of(sql: &str) -> Vec<Token> {
    tokenize(sql.replace('`', "\"").as_bytes())
}

pub fn mentions(sql: &str) -> Mentions {
    let mut found = Mentions::default();
    add_mentions(&tokens_of(sql), false, &mut found);
    found
}

/// Returns a query without the semicolon at its end.
fn single_query(mut sql: &str) -> Result<&str, InvariantError> {
    if sql.len() > MAX_QUERY_BYTES {
        return Err(InvariantError::NotAQuery);
    }
    if tokens_of(sql).last() == Some(&Token::Symbol(b';')) {
        sql = &sql[..sql.rfind(';').unwrap_or(0)];
    }
    let tokens = tokens_of(sql);
    let is_query = tokens
        .first()
        .is_some_and(|first| first.is("select with values table") || first.group().is_some());
    let is_single = !tokens.iter().any(|token| *token == Token::Symbol(b';') || token.is("into"));
    // The tokens end at a parenthesis that closes nothing.
    let is_balanced = tokens_of(&format!("{sql}\n;")).len() > tokens.len();
    if is_query && is_single && is_balanced { Ok(sql) } else { Err(InvariantError::NotAQuery) }
}

impl Test {
    /// Returns the index of the SQL database with some name, or else of the only one.
    pub(super) fn sql_store(&self, name: Option<&str>) -> Option<usize> {
        let mut matching = self.products().enumerate().filter(|(_, product)| {
            product.is_relational() && name.is_none_or(|name| name == product.option)
        });
        let (index, _) = matching.next()?;
        matching.next().is_none().then_some(index)
    }

    fn parse_query(&self, table: &InvariantTable) -> Result<Query, InvariantError> {
        let InvariantTable { name, never, never_at_rest, sometimes, store, place } = table;
        let (condition, sql) = match (never, never_at_rest, sometimes) {
            (Some(sql), None, None) => (Condition::Never, sql),
            (None, Some(sql), None) => (Condition::NeverAtRest, sql),
            (None, None, Some(sql)) => (Condition::Sometimes, sql),
            _ => return Err(InvariantError::Condition),
        };
        let is_repeated = self.queries.iter().any(|earlier| earlier.invariant.name == *name);
        if name.trim().is_empty() || name.contains(char::is_control) || is_repeated {
            return Err(InvariantError::Name);
        } else if self.queries.len() == MAX_INVARIANTS {
            return Err(InvariantError::TooMany);
        }
        let store = match store.as_deref() {
            None => self.sql_store(None),
            Some("all") => None,
            Some(name) => {
                Some(self.sql_store(Some(name)).ok_or_else(|| InvariantError::Store(name.into()))?)
            }
        };
        let sql = single_query(sql)?;
        if let Some(placeholder) = PLACEHOLDERS.into_iter().find(|name| sql.contains(name)) {
            return Err(InvariantError::Placeholder(placeholder));
        }
        let dialect = match store.and_then(|store| self.products().nth(store)) {
            None => Dialect::Sqlite,
            Some(product) if *product == seedlog_stores::POSTGRES => Dialect::Postgres,
            Some(_) => Dialect::Mysql,
        };
        let first_id = self.queries.iter().map(|query| query.probes.len()).sum();
        let Analysis { requirements, probes, .. } = Analysis::of(sql, condition, dialect, first_id);
        let invariant = Invariant {
            name: name.clone(),
            condition,
            is_embedded: store.is_none(),
            mentions: Mentions { requirements, ..mentions(sql) },
        };
        Ok(Query { invariant, sql: sql.into(), probes, store, place: place.clone() })
    }

    pub(super) fn add_queries(&mut self) -> Result<(), SpecError> {
        for table in &self.spec.invariant {
            let query =
                self.parse_query(table).map_err(|error| SpecError::from(error).at(&table.place))?;
            self.queries.push(query);
        }
        let mut names = BTreeSet::new();
        let is_valid = self
            .spec
            .one_of
            .iter()
            .all(|group| group.len() > 1 && group.iter().all(|name| names.insert(name)));
        if is_valid { Ok(()) } else { Err(InvariantError::OneOf.into()) }
    }

    /// Returns whether a query reads a built-in table of the embedded SQLite.
    pub fn queries_table(&self, name: &str) -> bool {
        self.queries
            .iter()
            .any(|query| query.store.is_none() && query.invariant.mentions.tables.contains(name))
    }
}
