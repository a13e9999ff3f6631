//! Recognizes JSON paths and comparisons, in the spellings of SQLite, PostgreSQL and MySQL.

use serde_json::{Map, Value};

use super::tokens::{Kind, Token, find, items, text_of};

const ARROWS: &str = "-> ->> #> #>>";
/// These take a document and a path, and return NULL if the path is absent.
const PATH_FUNCTIONS: &str = "json_extract jsonb_extract json_value json_query json_type \
    json_length json_array_length json_extract_path json_extract_path_text jsonb_extract_path \
    jsonb_extract_path_text";
const ORDERINGS: &str = "< <= > >= between";
const EQUALITIES: &str = "= == <> != <=> in is";
/// What ends an operand of a comparison.
const BOUNDARIES: &str = ", < <= > >= = == <> != <=> in is between and or not when then else as \
    on where having group order by limit window distinct join natural inner cross left right full";

/// An expression that reads a part of a JSON document.
pub struct JsonPath {
    pub expression: String,
    pub document: String,
    /// The names of the fields, joined by dots.
    pub path: String,
    /// Whether the query only asks if it is there.
    pub is_presence_test: bool,
    /// The number that the same literal compares it with, as in `'$.total < 0'`.
    pub compared_number: Option<String>,
}

impl JsonPath {
    fn new(expression: String, document: &[Token], path: &str) -> JsonPath {
        let names = path.split(|next: char| "$.,[]{}'\"*#".contains(next)).map(str::trim);
        let names = names.filter(|name| name.contains(char::is_alphabetic));
        let path = Vec::from_iter(names).join(".");
        JsonPath {
            expression,
            document: text_of(document),
            path,
            is_presence_test: false,
            compared_number: None,
        }
    }

    fn followed_by(self, rest: &[Token]) -> JsonPath {
        JsonPath { is_presence_test: is_null_test(rest), ..self }
    }
}

/// Returns whether some tokens begin with `is null` or `is not null`.
pub fn is_null_test(tokens: &[Token]) -> bool {
    let next = tokens.iter().find(|token| !token.is("is not"));
    next.is_some_and(|word| word.is("null isnull notnull"))
}

/// Returns the column, the call or the cast with which some tokens end, including its arrows.
fn last_term(tokens: &[Token]) -> &[Token] {
    let mut start = tokens.len().saturating_sub(1);
    while start > 0 {
        let before = &tokens[start - 1];
        let is_function = before.kind == Kind::Word && !before.is(BOUNDARIES);
        if is_function && tokens[start].kind == Kind::Parentheses {
            start -= 1;
        } else if start > 1 && (before.is(". ::") || before.is(ARROWS)) {
            start -= 2;
        } else {
            break;
        }
    }
    &tokens[start..]
}

/// Reads `doc -> 'a' ->> 'b'` or `doc['a']['b']`, if its first step is at an index.
fn chain(tokens: &[Token], index: usize) -> Option<JsonPath> {
    let document = last_term(&tokens[..index]);
    let is_later_step =
        document.iter().any(|token| token.is(ARROWS) || token.kind == Kind::Brackets);
    if is_later_step || document.first()?.is("array") {
        return None;
    }
    let mut rest = &tokens[index..];
    let mut path = String::new();
    loop {
        let step = match rest {
            [arrow, prefix, _, ..] if arrow.is(ARROWS) && prefix.is("- array") => 2,
            [arrow, _, ..] if arrow.is(ARROWS) => 1,
            [subscript, ..] if subscript.kind == Kind::Brackets => 0,
            _ => break,
        };
        path += &rest[step].text;
        path.push('.');
        rest = &rest[step + 1..];
    }
    let expression = text_of(&tokens[index - document.len()..tokens.len() - rest.len()]);
    Some(JsonPath::new(expression, document, &path).followed_by(rest))
}

/// Reads the fields at the start of an SQL/JSON path such as `$.order.total ? (@ < 0)`.
fn path_language(document: &[Token], literal: &Token) -> Option<JsonPath> {
    let text = literal.unquoted();
    let end = text.find(|next: char| !next.is_alphanumeric() && !"$._[*]".contains(next));
    let (path, filter) = text.split_at(end.unwrap_or(text.len()));
    // The last name before a parenthesis is a method.
    let path = if filter.starts_with('(') { path.rsplit_once('.')?.0 } else { path };
    let expression = format!("jsonb_path_query_first({}, '{path}')", text_of(document));
    let operand = filter.trim_matches(|next: char| " ?(@<>=!)".contains(next));
    let is_number = !filter.starts_with('(') && operand.parse::<f64>().is_ok();
    Some(JsonPath {
        compared_number: is_number.then(|| operand.into()),
        is_presence_test: filter.is_empty(),
        ..JsonPath::new(expression, document, path)
    })
}

fn function(tokens: &[Token]) -> Option<JsonPath> {
    let [name, arguments, rest @ ..] = tokens else { return None };
    let (document, others) = arguments.inner.split_at(find(&arguments.inner, ","));
    let path = others.get(1..find(others, "returning"))?;
    if name.is(PATH_FUNCTIONS) {
        Some(JsonPath::new(text_of(&tokens[..2]), document, &text_of(path)).followed_by(rest))
    } else if name.is("json_each json_tree") {
        Some(JsonPath::new(format!("json_extract{}", arguments.text), document, &text_of(path)))
    } else if name.is("jsonb_path_query jsonb_path_query_first jsonb_path_query_array") {
        Some(path_language(document, path.first()?)?.followed_by(rest))
    } else if name.is("jsonb_path_exists jsonb_path_match") {
        path_language(document, path.first()?)
    } else {
        None
    }
}

/// Returns a path for each key in `doc @> '{"status": "paid"}'`.
fn contained_keys(document: &[Token], literal: &Token) -> Vec<JsonPath> {
    let object: Map<String, Value> = serde_json::from_str(literal.unquoted()).unwrap_or_default();
    let text = text_of(document);
    let paths = object.iter().map(|(key, value)| JsonPath {
        compared_number: value.as_number().map(ToString::to_string),
        ..JsonPath::new(format!("{text} -> '{key}'"), document, key)
    });
    paths.collect()
}

/// Returns the paths whose operator or function is at an index.
pub fn paths_at(tokens: &[Token], index: usize) -> Vec<JsonPath> {
    let (before, rest) = tokens.split_at(index);
    let mut paths = match rest {
        [step, ..] if step.is(ARROWS) || step.kind == Kind::Brackets => {
            Vec::from_iter(chain(tokens, index))
        }
        [operator, literal, ..] if operator.is("@>") => contained_keys(last_term(before), literal),
        [operator, literal, ..] if operator.is("@@ @?") => {
            Vec::from_iter(path_language(last_term(before), literal))
        }
        _ => Vec::from_iter(function(rest)),
    };
    paths.retain(|found| !found.path.is_empty());
    paths
}

pub struct Comparison<'t> {
    pub left: &'t [Token],
    /// `between` and `in` have several.
    pub right: Vec<&'t [Token]>,
    pub is_ordering: bool,
}

fn first_operand(tokens: &[Token]) -> &[Token] {
    &tokens[..find(tokens, BOUNDARIES)]
}

/// Returns the comparison whose operator is at an index.
pub fn comparison_at(tokens: &[Token], index: usize) -> Option<Comparison<'_>> {
    let operator = &tokens[index];
    let is_ordering = operator.is(ORDERINGS);
    if !is_ordering && !operator.is(EQUALITIES) {
        return None;
    }
    let before = &tokens[..index - usize::from(tokens[..index].last()?.is("not"))];
    let left = before.rsplit(|token| token.is(BOUNDARIES)).next()?;
    let start = (index + 1..tokens.len()).find(|next| !tokens[*next].is("not distinct from"))?;
    let rest = &tokens[start..];
    let first = first_operand(rest);
    let right = match first {
        [word] if operator.is("is") && word.is("null true false unknown") => return None,
        [list] if operator.is("in") && !list.is_subquery() => items(&list.inner).collect(),
        _ if operator.is("between") => vec![first, first_operand(rest.get(first.len() + 1..)?)],
        _ => vec![first],
    };
    Some(Comparison { left, right, is_ordering })
}
