//! Derives from the query of an invariant what it requires of the data to test anything, and the
//! probes that show it. A probe is a query for one table, JSON path or operand of a comparison.
//!
//! Probes run in the same database as their invariant, which therefore resolves all names and
//! types. They never change the result of the invariant itself.

mod expression;
mod sample;
mod scope;
mod select;
mod tables;
mod tokens;

use std::collections::BTreeSet;

use self::expression::{Comparison, JsonPath, comparison_at, paths_at};
pub use self::sample::{Dialect, Probe};
use self::scope::Scope;
use self::select::{Query, Select};
use self::tables::{always_has_row, needed_tables};
use self::tokens::{Kind, Token, mentions, text_of, tokenize};
use crate::history::{Conversion, TextForm, ValueType};
use crate::invariant::{Condition, Operand, Requirement, Values};

/// The most paths and comparisons of one query that are probed.
const MAX_REQUIREMENTS: usize = 200;
const MAX_LIST_ITEMS: usize = 4;

pub struct Analysis {
    pub requirements: Vec<Requirement>,
    pub probes: Vec<Probe>,
    condition: Condition,
    dialect: Dialect,
    first_id: usize,
    /// Every table that the query reads, with its selectors.
    tables: BTreeSet<String>,
    /// Whether the query asks for more than that one of them has a row.
    has_condition: bool,
}

fn literal_type(tokens: &[Token], dialect: Dialect) -> Option<ValueType> {
    let text = match tokens {
        [only] if only.kind == Kind::Text => Some(TextForm::of(only.unquoted())),
        [only] if only.kind == Kind::Number || only.is("true false") => None,
        [sign, number] if sign.is("- +") && number.kind == Kind::Number => None,
        _ => return None,
    };
    // PostgreSQL gives a quoted literal the type of the other operand.
    let is_untyped = text.is_some() && dialect == Dialect::Postgres;
    Some(ValueType {
        text,
        conversion: if is_untyped { Conversion::ToNumber } else { Conversion::Never },
    })
}

/// Returns whether the innermost select applies one condition to all rows that it selects.
fn has_one_condition(scope: &Scope<'_>) -> bool {
    scope.selects.last().is_some_and(|select| {
        select.sources.len() == 1
            && scope.conditions(select).len() + usize::from(!select.having.is_empty()) == 1
    })
}

/// Returns an expression without the alias of its table.
fn unqualified(tokens: &[Token]) -> String {
    text_of(if tokens.get(1).is_some_and(|dot| dot.is(".")) { &tokens[2..] } else { tokens })
}

impl Analysis {
    /// Analyzes a query, and numbers its probes from `first_id`.
    pub fn of(sql: &str, condition: Condition, dialect: Dialect, first_id: usize) -> Analysis {
        let mut analysis = Analysis {
            requirements: Vec::new(),
            probes: Vec::new(),
            condition,
            dialect,
            first_id,
            tables: BTreeSet::new(),
            has_condition: false,
        };
        if let Some(tokens) = tokenize(sql) {
            let scope = Scope { dialect, named: Vec::new(), selects: Vec::new() };
            analysis.visit_query(&tokens, &scope, true);
            analysis.add_tables(&tokens, &scope);
        }
        analysis
    }

    fn add_probe(&mut self, candidates: Vec<String>, is_required: bool) -> usize {
        if let Some(probe) = self.probes.iter_mut().find(|probe| probe.candidates == candidates) {
            probe.is_required |= is_required;
            return probe.id;
        }
        let id = self.first_id + self.probes.len();
        self.probes.push(Probe { id, is_required, dialect: self.dialect, candidates });
        id
    }

    /// Adds a probe that has a value if any of some tables has a row.
    fn add_table_probe(&mut self, tables: &[String]) -> usize {
        let tests = tables.iter().map(|table| format!("exists (select 1 from {table})"));
        let sql = format!(
            "select 1 from (select 1) as probe where {}",
            Vec::from_iter(tests).join(" or ")
        );
        self.add_probe(vec![sql], self.condition != Condition::Sometimes)
    }

    fn add_tables(&mut self, tokens: &[Token], scope: &Scope<'_>) {
        let all = Vec::from_iter(std::mem::take(&mut self.tables));
        if self.condition == Condition::Sometimes {
            let requirement = if always_has_row(tokens, scope) {
                Requirement::OtherForm
            } else if all.is_empty() {
                return;
            } else {
                Requirement::NoRowWithoutData { probe: self.add_table_probe(&all) }
            };
            return self.requirements.push(requirement);
        }
        let mut groups =
            Vec::from_iter(needed_tables(tokens, scope).into_iter().map(|table| vec![table]));
        // A comparison of two totals, or a full join, needs neither table but one of them.
        if groups.is_empty() && all.len() > 1 && self.has_condition {
            groups.push(all);
        }
        for tables in groups {
            let probe = self.add_table_probe(&tables);
            self.requirements.push(Requirement::Rows { probe, tables });
        }
    }

    fn visit_query(&mut self, tokens: &[Token], scope: &Scope<'_>, is_outermost: bool) {
        let query = Query::parse(tokens);
        for (index, named) in query.named.iter().enumerate() {
            self.visit_query(named.body, &scope.with_named(&query.named[..index]), false);
        }
        let scope = scope.with_named(&query.named);
        let compares_rows = query.branches.iter().any(|branch| branch.follows("except intersect"));
        for select in query.branches.iter().map(|branch| &branch.select) {
            let are_columns_used = !is_outermost || compares_rows || select.is_grouped;
            self.visit_select(select, &scope.inside(select), are_columns_used);
        }
    }

    fn visit_select(&mut self, select: &Select<'_>, scope: &Scope<'_>, are_columns_used: bool) {
        for source in &select.sources {
            if source.table().is_some() && scope.subquery(source).is_none() {
                self.tables.insert(scope.rows_of(select, source));
            }
        }
        self.has_condition |= select.filters_groups()
            || scope.conditions(select).iter().any(|condition| !mentions(condition, "exists"));
        for column in select.columns() {
            // A column that is only shown in the report decides nothing.
            if are_columns_used
                || column.alias.is_some_and(|alias| mentions(select.clauses, &alias.text))
            {
                self.visit_expressions(column.expression, scope, &[]);
            }
        }
        self.visit_expressions(select.clauses, scope, &[]);
    }

    /// `following` has the tokens after the parentheses around these.
    fn visit_expressions(&mut self, tokens: &[Token], scope: &Scope<'_>, following: &[Token]) {
        for (index, token) in tokens.iter().enumerate() {
            if self.requirements.len() < MAX_REQUIREMENTS {
                for mut path in paths_at(tokens, index) {
                    path.is_presence_test |= expression::is_null_test(following);
                    self.add_path(path, scope);
                }
                if let Some(comparison) = comparison_at(tokens, index) {
                    self.add_comparison(&comparison, scope);
                }
            }
            if token.is_subquery() {
                self.visit_query(&token.inner, scope, false);
            } else {
                self.visit_expressions(&token.inner, scope, &tokens[index + 1..]);
            }
        }
    }

    fn add_path(&mut self, path: JsonPath, scope: &Scope<'_>) {
        let JsonPath { expression, document, path, is_presence_test, compared_number } = path;
        // Such a rule forbids or demands the field itself.
        if is_presence_test && has_one_condition(scope) {
            return;
        }
        let is_optional = is_presence_test || self.condition == Condition::Sometimes;
        let probe = self.add_probe(scope.queries(&expression, Some(&document)), !is_optional);
        if let Some(number) = compared_number {
            let literal = ValueType { text: None, conversion: Conversion::Never };
            self.requirements.push(Requirement::Comparable(crate::invariant::Comparison {
                operands: [
                    Operand { text: path.clone(), values: Values::Probe(probe) },
                    Operand { text: number, values: Values::Literal(literal) },
                ],
                is_ordering: false,
                is_same_column: false,
                applies_to_all_rows: false,
            }));
        }
        self.requirements.push(Requirement::Field { probe, path, is_optional });
    }

    fn operand(&mut self, tokens: &[Token], scope: &Scope<'_>) -> Option<Operand> {
        if let [group] = tokens
            && group.is_subquery()
        {
            let query = Query::parse(&group.inner);
            let select = &query.branches.first()?.select;
            let column = select.columns().next()?;
            return self.operand(column.expression, &scope.with_named(&query.named).inside(select));
        }
        let text = text_of(tokens);
        // A rule may exclude the empty string for any type.
        let values = if text.is_empty() || text == "''" {
            return None;
        } else if let Some(literal) = literal_type(tokens, self.dialect) {
            Values::Literal(literal)
        } else {
            let mut queries = scope.queries(&text, None);
            if let Some(expression) = scope.aliased(tokens) {
                queries.extend(scope.queries(&text_of(expression), None));
            }
            Values::Probe(self.add_probe(queries, false))
        };
        Some(Operand { text, values })
    }

    fn add_comparison(&mut self, comparison: &Comparison<'_>, scope: &Scope<'_>) {
        let Some(left) = self.operand(comparison.left, scope) else { return };
        let has_branches = scope.selects.last().is_some_and(|select| {
            mentions(select.clauses, "or when iif filter") || mentions(select.columns, "when iif")
        });
        // A list such as `(1, '1')` allows for both types.
        let literals =
            comparison.right.iter().filter_map(|tokens| literal_type(tokens, self.dialect));
        if BTreeSet::from_iter(literals.map(|literal| literal.text.is_some())).len() > 1
            && !comparison.is_ordering
        {
            return;
        }
        for tokens in comparison.right.iter().take(MAX_LIST_ITEMS) {
            let Some(right) = self.operand(tokens, scope) else { continue };
            self.requirements.push(Requirement::Comparable(crate::invariant::Comparison {
                operands: [left.clone(), right],
                is_ordering: comparison.is_ordering,
                is_same_column: unqualified(comparison.left) == unqualified(tokens),
                applies_to_all_rows: has_one_condition(scope) && !has_branches,
            }));
        }
    }
}
