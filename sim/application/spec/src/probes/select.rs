//! Finds the clauses and the tables of a query. The database checks its syntax.

use super::tokens::{Kind, Token, find, items, text_of};

const CLAUSES: &str = "from where group having window order limit";
const JOIN_WORDS: &str = "natural inner cross left right full outer";
const AGGREGATES: &str = "count sum total avg min max every bool_and bool_or bit_and bit_or \
    group_concat string_agg array_agg json_agg jsonb_agg json_arrayagg json_objectagg \
    json_object_agg jsonb_object_agg json_group_array json_group_object stddev variance";

/// A query of a `with` clause.
#[derive(Clone, Copy)]
pub struct NamedQuery<'t> {
    pub name: &'t Token,
    pub body: &'t [Token],
    /// The clause from its start to the end of this query.
    pub clause: &'t [Token],
}

/// An operand of `union`, `except` or `intersect`, or else the whole query.
pub struct Branch<'t> {
    pub operator: Option<&'t Token>,
    pub select: Select<'t>,
}

impl Branch<'_> {
    pub fn follows(&self, operators: &str) -> bool {
        self.operator.is_some_and(|operator| operator.is(operators))
    }
}

pub struct Query<'t> {
    pub named: Vec<NamedQuery<'t>>,
    pub branches: Vec<Branch<'t>>,
}

impl<'t> Query<'t> {
    pub fn parse(tokens: &'t [Token]) -> Query<'t> {
        let mut named = Vec::new();
        let mut end = 0;
        while tokens.get(end).is_some_and(|token| token.is("with ,")) {
            let start = end + find(&tokens[end..], "as");
            let name = tokens[end..start].iter().find(|token| !token.is("with recursive ,"));
            let body = (start..tokens.len()).find(|index| tokens[*index].is_subquery());
            let Some((name, body)) = name.zip(body) else { break };
            end = body + 1;
            named.push(NamedQuery { name, body: &tokens[body].inner, clause: &tokens[..end] });
        }
        let mut branches = Vec::new();
        let mut operator = None;
        while end < tokens.len() {
            let start = end + usize::from(tokens[end].is("all distinct"));
            end = start + find(&tokens[start..], "union except intersect");
            branches.push(Branch { operator, select: Select::parse(&tokens[start..end]) });
            operator = tokens.get(end);
            end += 1;
        }
        Query { named, branches }
    }
}

/// A table, a function or a subquery in a `from` clause.
pub struct Source<'t> {
    /// It includes the alias.
    pub tokens: &'t [Token],
    /// Whether an outer join keeps the other rows if it has none.
    pub is_optional: bool,
}

impl<'t> Source<'t> {
    pub fn alias(&self) -> Option<String> {
        self.tokens.iter().rev().find_map(Token::name)
    }

    pub fn subquery(&self) -> Option<&'t [Token]> {
        let first = self.tokens.iter().find(|token| !token.is("lateral"))?;
        first.is_subquery().then_some(&first.inner)
    }

    /// Returns the name of a table or of a named query, with its schema.
    pub fn table(&self) -> Option<&'t [Token]> {
        let dots = self.tokens.iter().filter(|token| token.is(".")).count();
        let is_plain = self.tokens.iter().all(|token| token.kind != Kind::Parentheses);
        self.tokens.get(..=2 * dots).filter(|_| is_plain)
    }
}

#[derive(Default)]
pub struct Select<'t> {
    pub columns: &'t [Token],
    pub from: &'t [Token],
    /// Everything after the columns.
    pub clauses: &'t [Token],
    pub sources: Vec<Source<'t>>,
    /// The operands of `and` in `where`, and in the `on` of the joins.
    pub filters: Vec<&'t [Token]>,
    pub join_conditions: Vec<&'t [Token]>,
    pub having: &'t [Token],
    pub is_grouped: bool,
}

fn clause<'t>(tokens: &'t [Token], keyword: &str) -> &'t [Token] {
    let rest = tokens.get(find(tokens, keyword) + 1..).unwrap_or_default();
    &rest[..find(rest, CLAUSES)]
}

/// Splits a condition into parts that must all be true.
fn conjuncts(tokens: &[Token]) -> Vec<&[Token]> {
    if tokens.iter().any(|token| token.is("or")) {
        return vec![tokens];
    }
    let mut is_in_between = false;
    let parts = tokens.split(|token| {
        is_in_between |= token.is("between");
        token.is("and") && !std::mem::take(&mut is_in_between)
    });
    let parts = parts.flat_map(|part| match part {
        [] => Vec::new(),
        [only] if only.kind == Kind::Parentheses && !only.is_subquery() => conjuncts(&only.inner),
        _ => vec![part],
    });
    parts.collect()
}

fn has_aggregate(tokens: &[Token]) -> bool {
    (0..tokens.len()).any(|index| match &tokens[index..] {
        [name, arguments, rest @ ..]
            if name.is(AGGREGATES) && arguments.kind == Kind::Parentheses =>
        {
            // With several arguments, these are scalar functions of SQLite.
            let is_scalar = name.is("min max") && items(&arguments.inner).count() > 1;
            let next = rest.iter().find(|token| !token.is("filter") && token.inner.is_empty());
            !is_scalar && !next.is_some_and(|token| token.is("over"))
        }
        _ => !tokens[index].is_subquery() && has_aggregate(&tokens[index].inner),
    })
}

/// An item of a select list.
pub struct Column<'t> {
    pub expression: &'t [Token],
    pub alias: Option<&'t Token>,
}

impl<'t> Column<'t> {
    fn parse(tokens: &'t [Token]) -> Column<'t> {
        match tokens {
            [first, rest @ ..] if first.is("distinct") && !rest.is_empty() => {
                Column::with_alias(rest)
            }
            _ => Column::with_alias(tokens),
        }
    }

    fn with_alias(tokens: &'t [Token]) -> Column<'t> {
        match tokens {
            [.., before, alias] if before.kind != Kind::Symbol && alias.name().is_some() => {
                let end = tokens.len() - 1 - usize::from(before.is("as"));
                Column { expression: &tokens[..end], alias: Some(alias) }
            }
            _ => Column { expression: tokens, alias: None },
        }
    }
}

impl<'t> Select<'t> {
    fn parse(tokens: &'t [Token]) -> Select<'t> {
        let Some((first, rest)) = tokens.split_first() else { return Select::default() };
        let mut select = if first.is("select values") {
            let (columns, clauses) = rest.split_at(find(rest, CLAUSES));
            Select {
                columns,
                clauses,
                from: clause(clauses, "from"),
                filters: conjuncts(clause(clauses, "where")),
                having: clause(clauses, "having"),
                is_grouped: !clause(clauses, "group").is_empty(),
                ..Select::default()
            }
        } else {
            // `table orders` and `(select ..)` both mean all rows of one source.
            let from = if first.is("table") { rest } else { &tokens[..1] };
            Select { from, clauses: from, ..Select::default() }
        };
        select.add_sources(select.from, false);
        select
    }

    fn add_sources(&mut self, from: &'t [Token], are_optional: bool) {
        let mut join: &[Token] = &[];
        for part in from.split(|token| token.is(", join straight_join")) {
            if join.iter().any(|word| word.is("right full")) {
                self.sources.iter_mut().for_each(|source| source.is_optional = true);
            }
            let is_optional = are_optional || join.iter().any(|word| word.is("left full"));
            let next_join = part.iter().rev().take_while(|token| token.is(JOIN_WORDS)).count();
            let (part, next_join) = part.split_at(part.len() - next_join);
            join = next_join;
            self.join_conditions.extend(conjuncts(clause(part, "on")));
            match &part[..find(part, "on using")] {
                [] => {}
                [only] if only.kind == Kind::Parentheses && !only.is_subquery() => {
                    self.add_sources(&only.inner, is_optional);
                }
                tokens => self.sources.push(Source { tokens, is_optional }),
            }
        }
    }

    pub fn columns(&self) -> impl Iterator<Item = Column<'t>> {
        items(self.columns).map(Column::parse)
    }

    /// Returns whether it is an aggregate of all rows, which has one row even if there are none.
    pub fn is_total(&self) -> bool {
        !self.is_grouped && self.having.is_empty() && has_aggregate(self.columns)
    }

    /// Returns whether `having` asks for more than that there is a row.
    pub fn filters_groups(&self) -> bool {
        match self.having {
            [count, _, rest @ ..] if count.is("count") => {
                !matches!(&*text_of(rest).replace(' ', ""), ">0" | ">=1" | "<>0" | "!=0")
            }
            having => !having.is_empty(),
        }
    }
}
