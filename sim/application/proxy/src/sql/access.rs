//! Finds the tables and procedures that the syntax of a statement shows.

use seedlog_postgres::sql::{Name, Operand, Token, after, before, items, operands, word};

use crate::intercept::Verb;

/// The statements that are known to change no rows, apart from the forms in [`accesses`].
const INERT: &str = "abort alter analyse analyze begin checkpoint close cluster comment commit \
    create deallocate declare discard drop end execute explain fetch grant import listen lock \
    move notify prepare reassign reindex release reset revoke rollback savepoint security set \
    show start unlisten vacuum";
/// The statements that EXPLAIN can run, and that can follow WITH.
const QUERIES: &str = "select insert update delete merge values table";

/// The use of one table or routine by a statement.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Access {
    pub verb: Verb,
    pub name: Name,
    /// The first word of an unknown statement.
    pub keyword: Option<String>,
    pub filter: Vec<Operand>,
    pub overwrites: bool,
    /// Whether the row count of the statement applies to it. It does not in a WITH clause.
    pub counted: bool,
}

impl Access {
    pub fn new(verb: Verb, name: Name, statement: &[Token]) -> Access {
        let condition = before(after(statement, "where"), "returning group order union");
        Access {
            verb,
            name,
            keyword: None,
            filter: compared(condition),
            overwrites: matches!(verb, Verb::Insert | Verb::Update) && overwrites(statement),
            counted: verb != Verb::Call,
        }
    }
}

/// Returns the statement that EXPLAIN ANALYZE runs, or any other statement itself.
fn executed(tokens: &[Token]) -> &[Token] {
    if word(tokens, 0) != "explain" {
        return tokens;
    }
    let options = before(before(tokens, QUERIES), "with create execute");
    let mut words = options.iter().chain(options.iter().filter_map(Token::group).flatten());
    if words.any(|word| word.is("analyze analyse")) { &tokens[options.len()..] } else { tokens }
}

pub fn is_inert(tokens: &[Token]) -> bool {
    executed(tokens).first().is_none_or(|first| first.is(INERT))
}

/// Returns a possible write for a statement that is neither understood nor known to be harmless.
pub fn unknown(tokens: &[Token]) -> Option<Access> {
    let first = tokens.first().filter(|first| first.group().is_none())?;
    let is_known = match word(tokens, 0) {
        "call" | "copy" | "do" | "truncate" | "with" => true,
        "commit" => word(tokens, 1) != "prepared",
        "explain" => word(executed(tokens), 0) != "execute",
        _ => first.is(INERT) || first.is(QUERIES),
    };
    if is_known {
        return None;
    }
    let view = after(tokens, "view");
    let name = Name::parse(&view[usize::from(word(view, 0) == "concurrently")..]);
    let keyword = word(tokens, 0).chars().take(20).take_while(char::is_ascii_alphabetic);
    let keyword = Some(keyword.collect::<String>().to_uppercase()).filter(|word| !word.is_empty());
    Some(Access { keyword, ..Access::new(Verb::Call, name.unwrap_or_default(), &[]) })
}

pub fn locks_rows(tokens: &[Token]) -> bool {
    tokens.array_windows().any(|[first, mode]| first.is("for") && mode.is("update share no key"))
        || tokens.iter().filter_map(Token::group).any(locks_rows)
}

/// Classifies a statement in PostgreSQL's syntax.
pub fn accesses(tokens: &[Token]) -> Vec<Access> {
    let tokens = executed(tokens);
    let Some((first, rest)) = tokens.split_first() else { return Vec::new() };
    let of = |verb, target: &[Token]| {
        let name =
            Name::parse(target).map(|name| Name { has_arguments: verb == Verb::Call, ..name });
        Vec::from_iter(name.map(|name| Access::new(verb, name, tokens)))
    };
    match word(tokens, 0) {
        "with" => with(rest),
        "select" if after(rest, "into").is_empty() => select(tokens),
        "select" => of(Verb::Insert, new_table(after(rest, "into"))),
        "create" if word(new_table(rest), 0) == "table" && !after(rest, "as").is_empty() => {
            of(Verb::Insert, new_table(after(rest, "table")))
        }
        "table" => of(Verb::Select, rest),
        "insert" | "merge" => of(Verb::Insert, after(rest, "into")),
        "update" => of(Verb::Update, rest),
        "delete" => of(Verb::Delete, after(rest, "from")),
        "truncate" => items(rest).flat_map(|table| of(Verb::Delete, table)).collect(),
        "call" => of(Verb::Call, rest),
        "do" => vec![Access::new(Verb::Call, Name { object: "DO".into(), ..Name::default() }, &[])],
        "copy" if Name::parse(rest).is_none() => accesses(rest),
        "copy" if after(rest, "from").is_empty() => of(Verb::Select, rest),
        "copy" => of(Verb::Insert, rest),
        _ => first.group().map(accesses).unwrap_or_default(),
    }
}

/// Skips the options before the name of a table that a query creates.
fn new_table(tokens: &[Token]) -> &[Token] {
    let is_option = |token: &&Token| token.is("temp temporary unlogged if not exists");
    &tokens[tokens.iter().take_while(is_option).count()..]
}

/// Returns the writes of a WITH clause, and then the access of the main statement.
fn with(tokens: &[Token]) -> Vec<Access> {
    let clause = before(tokens, QUERIES);
    let mut main = accesses(&tokens[clause.len()..]);
    let mut names = Vec::new();
    let mut inner = Vec::new();
    for definition in items(clause) {
        names.extend(before(definition, "as").iter().rev().find_map(Token::name));
        inner.extend(after(definition, "as").iter().filter_map(Token::group).flat_map(accesses));
    }
    let is_table = |a: &Access| a.verb != Verb::Select || !names.contains(&a.name.object.as_str());
    main.retain(is_table);
    let (reads, mut found): (Vec<_>, Vec<_>) =
        inner.into_iter().partition(|a| a.verb == Verb::Select);
    found.iter_mut().for_each(|access| access.counted = false);
    found.extend(main);
    if found.is_empty() {
        found.extend(reads.into_iter().find(is_table));
    }
    found
}

fn select(tokens: &[Token]) -> Vec<Access> {
    let from = before(after(before(tokens, "where"), "from"), "group order union window for");
    for mut source in items(from).flat_map(|item| item.split(|token| token.is("join"))) {
        let parenthesized = source.first().and_then(Token::group).is_some();
        while let Some(inner) = source.first().and_then(Token::group) {
            source = inner;
        }
        if parenthesized && matches!(word(source, 0), "select" | "with" | "values") {
            let mut found = accesses(source);
            let Some(last) = found.last_mut() else { continue };
            last.filter.extend(compared(after(tokens, "where")));
            return found;
        }
        if let Some(name) = Name::parse(source).filter(|name| !name.has_arguments) {
            return vec![Access::new(Verb::Select, name, tokens)];
        }
    }
    Vec::from_iter(
        subquery(before(tokens, "from where")).or_else(|| subquery(after(tokens, "where"))),
    )
}

/// Finds the first subquery in expressions.
fn subquery(tokens: &[Token]) -> Option<Access> {
    tokens.iter().filter_map(Token::group).find_map(|inner| match word(inner, 0) {
        "select" | "with" => accesses(inner).pop(),
        _ => subquery(inner),
    })
}

/// Returns the operands of `=` in a condition.
fn compared(condition: &[Token]) -> Vec<Operand> {
    let mut found = Vec::new();
    for term in condition.split(|token| token.is("and or where limit offset")) {
        let equals = term.iter().position(|token| *token == Token::Symbol(b'='));
        let groups = || term.iter().filter_map(Token::group);
        match equals {
            Some(index) if !groups().any(|inner| word(inner, 0) == "select") => {
                let right = operands(&term[index..]);
                found.extend(if right.is_empty() { operands(&term[..index]) } else { right });
            }
            _ => found.extend(groups().flat_map(compared)),
        }
    }
    found
}

fn overwrites(statement: &[Token]) -> bool {
    let assignments = before(after(statement, "set"), "from where returning");
    assignments.is_empty()
        || items(assignments).all(|assignment| {
            let mut sides = assignment.splitn(2, |token| *token == Token::Symbol(b'='));
            let (Some(target), Some(value)) = (sides.next(), sides.next()) else { return false };
            let columns = target.first().and_then(Token::group).unwrap_or(target);
            !columns.iter().filter_map(Token::name).any(|column| reads(value, column))
        })
}

/// Returns whether an expression uses the old value of a column.
fn reads(tokens: &[Token], column: &str) -> bool {
    (0..tokens.len()).any(|index| match &tokens[..=index] {
        [.., Token::Group(inner)] => reads(inner, column),
        [.., table, Token::Symbol(b'.'), _] if table.name() == Some("excluded") => false,
        [.., Token::Symbol(b':'), _] => false,
        _ => tokens[index].name() == Some(column),
    })
}
