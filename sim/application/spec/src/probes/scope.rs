//! Writes the queries that evaluate a part of an invariant on the tables that it can refer to.

use super::sample::{Dialect, Probe};
use super::select::{NamedQuery, Select, Source};
use super::tokens::{Kind, Token, mentions, text_of};

const MAX_CANDIDATES: usize = 16;

/// What the names in one part of a query can refer to.
#[derive(Clone)]
pub struct Scope<'s> {
    pub dialect: Dialect,
    /// The visible queries of `with` clauses, and the enclosing selects. The innermost are last.
    pub named: Vec<NamedQuery<'s>>,
    pub selects: Vec<&'s Select<'s>>,
}

pub struct Subquery<'s> {
    pub tokens: &'s [Token],
    pub scope: Scope<'s>,
}

/// Returns whether a condition compares nothing but some columns of one source with constants.
fn uses_only(tokens: &[Token], columns: &str, source: &Source<'_>) -> bool {
    tokens.iter().enumerate().all(|(index, token)| match token.name() {
        None => !token.is("-> ->>") && uses_only(&token.inner, columns, source),
        name if tokens.get(index + 1).is_some_and(|next| next.is(".")) => name == source.alias(),
        Some(name) => {
            token.is("and or not in like glob between")
                || columns.split(' ').any(|column| column == name)
        }
    })
}

fn where_clause(conditions: &[&[Token]]) -> String {
    let parts = Vec::from_iter(conditions.iter().map(|condition| {
        let text = text_of(condition);
        if mentions(condition, "or") { format!("({text})") } else { text }
    }));
    if parts.is_empty() { String::new() } else { format!(" where {}", parts.join(" and ")) }
}

impl<'s> Scope<'s> {
    pub fn with_named(&self, named: &[NamedQuery<'s>]) -> Scope<'s> {
        Scope { named: [&self.named[..], named].concat(), ..self.clone() }
    }

    pub fn inside(&self, select: &'s Select<'s>) -> Scope<'s> {
        Scope { selects: [&self.selects[..], &[select]].concat(), ..self.clone() }
    }

    /// Returns the query that a source stands for.
    pub fn subquery(&self, source: &Source<'s>) -> Option<Subquery<'s>> {
        let mut scope = self.clone();
        if let Some(tokens) = source.subquery() {
            return Some(Subquery { tokens, scope });
        }
        let [name] = source.table()? else { return None };
        let index = self.named.iter().rposition(|query| query.name.name() == name.name())?;
        scope.named.truncate(index);
        Some(Subquery { tokens: self.named[index].body, scope })
    }

    /// Returns whether a condition chooses the topic, the route, the keys or the collection in a
    /// built-in table. Such rows count as a table of their own.
    fn is_selector(&self, condition: &[Token], source: &Source<'_>) -> bool {
        let columns = match source.tokens[0].name().as_deref() {
            _ if self.dialect != Dialect::Sqlite => return false,
            Some("records") => "topic",
            Some("calls") => "service method path status",
            Some("keys" | "objects") => "key field",
            Some("documents") => "collection",
            _ => return false,
        };
        match condition {
            [function, argument] if function.is("json_valid") => {
                uses_only(&argument.inner, "value body", source)
            }
            _ => uses_only(condition, columns, source),
        }
    }

    /// Returns the parts of `where` that are no selectors.
    pub fn conditions(&self, select: &Select<'s>) -> Vec<&'s [Token]> {
        let mut all = select.filters.clone();
        all.retain(|filter| !select.sources.iter().any(|source| self.is_selector(filter, source)));
        all
    }

    /// Returns a source with its selectors, such as `records where topic = 'orders'`.
    pub fn rows_of(&self, select: &Select<'s>, source: &Source<'_>) -> String {
        let mut selectors = [&select.join_conditions[..], &select.filters].concat();
        selectors.retain(|condition| self.is_selector(condition, source));
        text_of(source.tokens) + &where_clause(&selectors)
    }

    /// Returns the rows that an expression may be about. The whole join comes after its tables,
    /// because a wrong path in its condition makes it empty.
    fn candidate_rows(&self, select: &Select<'s>) -> Vec<String> {
        let sources = &select.sources;
        let mut all = Vec::from_iter(sources.iter().map(|source| self.rows_of(select, source)));
        if sources.len() > 1 {
            let mut selectors = select.filters.clone();
            selectors
                .retain(|filter| sources.iter().any(|source| self.is_selector(filter, source)));
            all.push(text_of(select.from) + &where_clause(&selectors));
        }
        all
    }

    /// Returns the expression that a name stands for, if it is an alias in the select list.
    pub fn aliased(&self, tokens: &[Token]) -> Option<&'s [Token]> {
        let [name @ Token { kind: Kind::Word | Kind::QuotedName, .. }] = tokens else {
            return None;
        };
        let mut columns = self.selects.last()?.columns();
        Some(columns.find(|column| column.alias.and_then(Token::name) == name.name())?.expression)
    }

    /// Returns queries for the values of an expression, and for the documents that it reads.
    pub fn queries(&self, expression: &str, document: Option<&str>) -> Vec<String> {
        let columns = self.dialect.columns(expression);
        let document = document.unwrap_or("null");
        let rows = self.selects.iter().rev().flat_map(|select| self.candidate_rows(select));
        let queries = rows.take(MAX_CANDIDATES).map(|rows| {
            let mut sql = format!("select {columns}, {document} as probed_document from {rows}");
            let clauses =
                self.named.chunk_by(|one, next| one.clause.as_ptr() == next.clause.as_ptr());
            for query in clauses.rev().filter_map(<[_]>::last) {
                sql = format!("{} select * from ({sql}) as probe", text_of(query.clause));
            }
            let limit = Probe::MAX_ROWS;
            format!("select * from ({sql}) as probe order by probed is null limit {limit}")
        });
        queries.collect()
    }
}
