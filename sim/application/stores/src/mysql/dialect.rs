//! Rewrites the tokens of a query or a write to the syntax that the SQL classifier knows.

use seedlog_postgres::sql::{Token, after, before, items, word};

const MODIFIERS: &str = "low_priority high_priority delayed quick ignore into";
/// The statements that can follow WITH.
const VERBS: &str = "select update delete";

pub fn standardize(mut tokens: Vec<Token>) -> Vec<Token> {
    let start = if word(&tokens, 0) == "with" { before(&tokens, VERBS).len() } else { 0 };
    let mut main = tokens.split_off(start);
    let verb = word(&main, 0).to_owned();
    if matches!(&*verb, "insert" | "replace" | "update" | "delete") {
        let modifiers = main[1..].iter().take_while(|token| token.is(MODIFIERS)).count();
        main.drain(1..=modifiers);
    }
    match &*verb {
        "insert" | "replace" => standardize_insert(&mut main),
        "update" => standardize_update(&mut main),
        "delete" => standardize_delete(&mut main),
        "select" if word(after(&main, "from"), 0) == "dual" => {
            main.retain(|token| !token.is("into from"))
        }
        // INTO sets variables, and creates no table.
        "select" => main.retain(|token| !token.is("into")),
        "load" => {
            let table = main.len() - after(&main, "into").len();
            main.splice(..table, [keyword("insert"), keyword("into")]);
        }
        _ => {}
    }
    tokens.extend(main);
    tokens
}

fn keyword(text: &str) -> Token {
    Token::Word(text.into())
}

/// Returns the position of the last word of ON DUPLICATE KEY UPDATE.
pub fn upsert_position(tokens: &[Token]) -> Option<usize> {
    let key = tokens.array_windows().position(|[key, verb]| key.is("key") && verb.is("update"))?;
    Some(key + 1)
}

fn standardize_insert(tokens: &mut Vec<Token>) {
    tokens.splice(..1, [keyword("insert"), keyword("into")]);
    tokens.retain(|token| !token.is("set"));
    if let Some(position) = upsert_position(tokens) {
        let alias = after(&tokens[..position], "as").first().and_then(Token::name);
        let alias = alias.map(str::to_owned);
        tokens[position] = keyword("set");
        hide_new_values(&mut tokens[position..], alias.as_deref());
    }
}

/// Keeps `VALUES(column)` and `alias.column` from counting as the old value of a column.
fn hide_new_values(tokens: &mut [Token], alias: Option<&str>) {
    let mut follows_values = false;
    for token in tokens {
        if let Token::Group(inner) = token {
            if follows_values {
                inner.clear();
            }
            hide_new_values(inner, alias);
        } else if alias.is_some() && token.name() == alias {
            *token = keyword("excluded");
        }
        follows_values = token.is("values value");
    }
}

/// Puts the table of the first assignment first.
fn standardize_update(tokens: &mut Vec<Token>) {
    if let [qualifier, Token::Symbol(b'.'), ..] = after(tokens, "set") {
        let offset = source_offset(before(&tokens[1..], "set"), qualifier);
        tokens.drain(1..=offset);
    }
}

/// Puts the first target of `DELETE a FROM ...` or `DELETE FROM a USING ...` after FROM.
fn standardize_delete(tokens: &mut Vec<Token>) {
    let starts_with_from = word(tokens, 1) == "from";
    let sources = after(tokens, if starts_with_from { "using" } else { "from" });
    if let Some(target) = tokens.get(1 + usize::from(starts_with_from))
        && !sources.is_empty()
    {
        let table = tokens.len() - sources.len() + source_offset(before(sources, "where"), target);
        tokens.splice(1..table, [keyword("from")]);
    }
}

/// Returns where the table with a name or an alias starts in a join. The default is the first.
fn source_offset(sources: &[Token], name: &Token) -> usize {
    let mut offset = 0;
    for source in items(sources).flat_map(|item| item.split(|word| word.is("join straight_join"))) {
        if before(source, "on").iter().any(|token| token.name() == name.name()) {
            return offset;
        }
        offset += source.len() + 1;
    }
    0
}
