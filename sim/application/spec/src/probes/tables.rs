//! Finds the tables without which a query returns no row, and the queries that always return one.

use std::collections::BTreeSet;

use super::scope::{Scope, Subquery};
use super::select::{Query, Select, Source};
use super::tokens::{Kind, Token, mentions};

/// Named queries can refer to each other in exponentially many ways.
const MAX_VISITS: usize = 100;
/// With these, a query can tell that a total is over no rows.
const NULL_TESTS: &str = "coalesce ifnull is";

/// Returns whether a condition is false or NULL whenever one of its direct operands is NULL.
fn rejects_null(condition: &[Token]) -> bool {
    let is_not_null = matches!(condition, [.., not, null] if not.is("not") && null.is("null"));
    let end = condition.len().saturating_sub(if is_not_null { 3 } else { 0 });
    !condition[..end].iter().any(|token| token.is("or not is isnull all <=> false array"))
}

/// Returns what a condition compares with a limit that allows some rows, as in `count(*) > 1`.
fn limited_value(condition: &[Token]) -> Option<&[Token]> {
    let [value @ .., operator, limit] = condition else { return None };
    let allows_rows =
        (operator.is(">") && !limit.is("0")) || (operator.is(">=") && !limit.is("0 1"));
    (limit.kind == Kind::Number && allows_rows).then_some(value)
}

/// Returns whether a condition turns the outer join of a source into an inner join.
fn is_filtered(select: &Select<'_>, source: &Source<'_>) -> bool {
    let strict = select.filters.iter().filter(|condition| rejects_null(condition));
    let total = match limited_value(select.having) {
        Some([function, arguments])
            if function.is("count sum max") && !mentions(&arguments.inner, NULL_TESTS) =>
        {
            &arguments.inner[..]
        }
        Some(_) | None => &[],
    };
    let mut pairs = strict.flat_map(|condition| condition.windows(2)).chain(total.windows(2));
    pairs.any(|pair| pair[0].name() == source.alias() && pair[1].is("."))
}

/// Returns the subqueries that must have a row for a condition to be true.
fn needed_subqueries(condition: &[Token]) -> Vec<&Token> {
    let is_compared_test = condition.iter().any(|token| token.is("exists")) && condition.len() > 2;
    let is_strict = rejects_null(condition) && !is_compared_test;
    let subqueries = condition.iter().filter(|token| token.kind == Kind::Parentheses);
    subqueries.filter(|token| is_strict && token.is_subquery()).collect()
}

struct Search {
    tests_null: bool,
    /// Whether the next query is compared with a limit, which a total over no rows cannot exceed.
    has_limit: bool,
    visits: usize,
    needed: BTreeSet<String>,
}

impl Search {
    /// `is_conditional` says that the enclosing queries ask for more than that it has any row.
    fn visit_query(&mut self, tokens: &[Token], scope: &Scope<'_>, is_conditional: bool) {
        self.visits += 1;
        let query = Query::parse(tokens);
        let has = |operators| query.branches.iter().any(|branch| branch.follows(operators));
        // Below a condition, any part of a union can supply the rows. Otherwise each is a rule.
        if self.visits > MAX_VISITS || (is_conditional && has("union")) {
            return;
        }
        let is_conditional = is_conditional || (has("except intersect") && !has("union"));
        let scope = scope.with_named(&query.named);
        for branch in query.branches.iter().filter(|branch| !branch.follows("except")) {
            self.visit_select(&branch.select, &scope, is_conditional);
        }
    }

    fn visit_select(&mut self, select: &Select<'_>, scope: &Scope<'_>, is_conditional: bool) {
        let has_limit = std::mem::take(&mut self.has_limit);
        let has_value_without_rows = self.tests_null || mentions(select.columns, "count total");
        if select.is_total() && has_value_without_rows && !has_limit {
            return;
        }
        let conditions = scope.conditions(select);
        let is_conditional = is_conditional
            || select.sources.len() + conditions.len() > 1
            || select.filters_groups()
            || select.is_total();
        for source in &select.sources {
            if source.is_optional && !is_filtered(select, source) {
                continue;
            } else if let Some(Subquery { tokens, scope }) = scope.subquery(source) {
                self.visit_query(tokens, &scope, is_conditional);
            } else if is_conditional && source.table().is_some() {
                self.needed.insert(scope.rows_of(select, source));
            }
        }
        for condition in conditions.into_iter().chain([select.having]) {
            for subquery in needed_subqueries(condition) {
                self.has_limit = matches!(limited_value(condition), Some([_]));
                self.visit_query(&subquery.inner, scope, is_conditional);
            }
        }
    }
}

/// Returns the tables that must have rows for a condition of a query to be tested. A query that
/// forbids any row of a table does not need it, and neither does an anti-join need its right side.
pub fn needed_tables(tokens: &[Token], scope: &Scope<'_>) -> BTreeSet<String> {
    let tests_null = mentions(tokens, NULL_TESTS);
    let mut search = Search { tests_null, has_limit: false, visits: 0, needed: BTreeSet::new() };
    search.visit_query(tokens, scope, false);
    search.needed
}

/// Returns whether the form of a query gives it a row for any data.
pub fn always_has_row(tokens: &[Token], scope: &Scope<'_>) -> bool {
    let mut visits = 0;
    has_row(tokens, scope, &mut visits)
}

fn has_row(tokens: &[Token], scope: &Scope<'_>, visits: &mut usize) -> bool {
    *visits += 1;
    let query = Query::parse(tokens);
    if *visits > MAX_VISITS
        || query.branches.iter().any(|branch| branch.follows("except intersect"))
    {
        return false;
    }
    let scope = scope.with_named(&query.named);
    query.branches.iter().map(|branch| &branch.select).any(|select| {
        let is_unfiltered =
            !select.clauses.iter().any(|token| token.is("where having on using natural"));
        let mut subqueries = select.sources.iter().map(|source| scope.subquery(source));
        select.is_total()
            || (is_unfiltered
                && subqueries.all(|inner| {
                    inner.is_some_and(|inner| has_row(inner.tokens, &inner.scope, visits))
                }))
    })
}
