//! Fills the values of an entity into a template, so that each stays one value in its place.

use std::collections::BTreeMap;

use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use super::InputError;

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

/// The values of `capture` by their names.
pub type Captures = BTreeMap<String, Value>;

/// The language of a template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    Text,
    Json,
    Url,
    Header,
    Postgres,
    MySql,
}

/// Returns a value without the quotation marks of JSON.
pub fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn is_in_json_string(before: &[u8]) -> bool {
    let mut is_inside = false;
    let mut bytes = before.iter();
    while let Some(byte) = bytes.next() {
        is_inside ^= *byte == b'"';
        if *byte == b'\\' {
            bytes.next();
        }
    }
    is_inside
}

/// Returns whether some SQL ends inside '...'. Returns `None` if it may end in a comment, a name
/// or another kind of string.
fn is_in_sql_string(before: &[u8]) -> Option<bool> {
    let mut end = None;
    for at in 0..before.len() {
        match (end, &before[at..]) {
            (Some(mark), [byte, ..]) if *byte == mark => end = None,
            (_, [b'\\', ..])
            | (None, [b'$' | b'#', ..] | [b'/', b'*', ..] | [b'e' | b'E' | b'&', b'\'', ..]) => {
                return None;
            }
            (None, [b'-', b'-', b' ', ..]) => end = Some(b'\n'),
            (None, [b'-', b'-', ..]) => return None,
            (None, [mark @ (b'\'' | b'"' | b'`'), ..]) => end = Some(*mark),
            _ => {}
        }
    }
    end.map_or(Some(false), |mark| (mark == b'\'').then_some(true))
}

impl Syntax {
    /// Returns the text of a captured value that follows some bytes of a template.
    pub fn quote(self, value: &Value, before: &[u8]) -> Result<String, InputError> {
        let text = plain(value);
        Ok(match self {
            Syntax::Text => text,
            Syntax::Url => utf8_percent_encode(&text, RESERVED).to_string(),
            Syntax::Header => utf8_percent_encode(&text, CONTROLS).to_string(),
            Syntax::Json if is_in_json_string(before) => {
                let quoted = Value::from(text).to_string();
                quoted[1..quoted.len() - 1].into()
            }
            Syntax::Json => value.to_string(),
            Syntax::Postgres | Syntax::MySql => {
                let mut escaped = text.replace('\'', "''");
                if self == Syntax::MySql {
                    escaped = escaped.replace('\\', r"\\");
                }
                if is_in_sql_string(before).ok_or(InputError::CaptureInSql)? {
                    escaped
                } else {
                    format!(" '{escaped}' ")
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use seedlog_postgres::sql::{Operand, operands, tokenize};

    use super::*;

    fn filled(syntax: Syntax, before: &str, value: &str, after: &str) -> String {
        [before, &syntax.quote(&value.into(), before.as_bytes()).unwrap(), after].concat()
    }

    fn assert_one_value(text: &str) {
        for sql in [
            filled(Syntax::Postgres, "select '", text, "'"),
            filled(Syntax::Postgres, "-- it's\nselect e", text, ""),
        ] {
            assert_eq!(operands(&tokenize(sql.as_bytes())), [Operand::Literal(text.into())]);
        }
        for json in [
            filled(Syntax::Json, r#"["\"",""#, text, "\"]"),
            filled(Syntax::Json, r#"["\"","#, text, "]"),
        ] {
            assert_eq!(json.parse::<Value>().unwrap()[1], text);
        }
        assert!(!filled(Syntax::Url, "", text, "").contains(['/', '?', '&', ' ']));
        assert!(!filled(Syntax::Header, "", text, "").contains(['\r', '\n']));
    }

    proptest! {
        #[test]
        fn a_captured_value_stays_one_value(text in "[a'\"\\\\;$ \n\r/?&é{}-]{0,12}") {
            assert_one_value(&text);
        }
    }

    #[test]
    fn a_captured_value_is_refused_where_quoting_cannot_protect_it() {
        for before in ["select $$", "select E'", "select \"", "-- ", "/* ", "select `"] {
            assert!(Syntax::Postgres.quote(&"a".into(), before.as_bytes()).is_err(), "{before}");
        }
        assert_eq!(filled(Syntax::MySql, "'", r"\'", "'"), r"'\\'''");
    }
}
