//! Makes the output of `pg_dump` and `pg_dumpall` load into an empty server.

use std::collections::BTreeSet;
use std::path::Path;

use postgres_protocol::escape::{escape_identifier, escape_literal};

use super::{Content, ScriptError, split};
use crate::sql::{Token, after, before, items, word};

const HEADERS: [&[u8]; 2] =
    [b"-- PostgreSQL database dump", b"-- PostgreSQL database cluster dump"];
const CLUSTER_TRAILER: &[u8] = b"-- PostgreSQL database cluster dump complete";

#[derive(Default)]
struct Dump {
    has_header: bool,
    /// Whether nothing has been created since the header. `--clean` drops its objects there.
    is_cleaning: bool,
    roles: BTreeSet<String>,
}

/// Returns the SQL to run. Its lines keep their numbers.
pub fn adapt(sql: &[u8], file: &Path) -> Result<Vec<u8>, ScriptError> {
    let mut dump = Dump::default();
    let mut output = Vec::with_capacity(sql.len());
    let mut copied = 0;
    let mut connect = String::new();
    let mut with_tables = BTreeSet::new();
    for item in split(sql) {
        dump.is_cleaning |= has_line(&sql[item.comments], &HEADERS);
        dump.has_header |= dump.is_cleaning;
        output.extend(&sql[copied..item.range.start]);
        copied = item.range.end;
        let mut text = String::from_utf8_lossy(&sql[item.range]).into_owned();
        match item.content {
            Content::Statement(tokens) => {
                if word(&tokens, 0) == "create"
                    && tokens.iter().take(3).any(|token| token.is("table"))
                {
                    with_tables.insert(connect.clone());
                }
                text = dump.rewrite(&tokens, text);
            }
            Content::Command { name, .. } if name == "connect" => connect = text.trim().into(),
            Content::Command { .. } => {}
        }
        output.extend(text.bytes());
    }
    output.extend(&sql[copied..]);
    // The test uses the database in which the file ends.
    if has_line(&sql[copied..], &[CLUSTER_TRAILER]) {
        let commands = Vec::from_iter(with_tables);
        if commands.len() > 1 {
            return Err(ScriptError::SeveralDatabases {
                file: file.display().to_string(),
                commands,
            });
        }
        output.extend(format!("\n{}\n", commands.concat()).bytes());
    }
    Ok(output)
}

fn has_line(text: &[u8], lines: &[&[u8]]) -> bool {
    text.split(|byte| *byte == b'\n').any(|line| lines.contains(&line.trim_ascii_end()))
}

impl Dump {
    fn rewrite(&mut self, tokens: &[Token], text: String) -> String {
        self.is_cleaning &= !matches!(word(tokens, 0), "create" | "copy" | "insert");
        let cleans = self.is_cleaning && tokens.iter().any(|token| token.is("drop lo_unlink"));
        match [0, 1, 2].map(|index| word(tokens, index)) {
            // A dump declares the encoding that it had before its conversion to UTF-8.
            ["set", "client_encoding", _] => text.matches('\n').collect(),
            _ if !self.has_header => text,
            ["create", "role", "postgres"] => ignoring_errors(&text),
            ["drop", "database", "if"] => text,
            ["drop", "database", _] => text.replacen("DATABASE", "DATABASE IF EXISTS", 1),
            _ if cleans => ignoring_errors(&text),
            _ => {
                let roles = roles(tokens).filter(|role| self.roles.insert((*role).into()));
                roles.map(create_role).chain([text]).collect()
            }
        }
    }
}

fn ignoring_errors(statement: &str) -> String {
    let code =
        format!("BEGIN EXECUTE {}; EXCEPTION WHEN OTHERS THEN END", escape_literal(statement));
    format!("DO {};", escape_literal(&code))
}

fn create_role(name: &str) -> String {
    ignoring_errors(&format!("CREATE ROLE {}", escape_identifier(name)))
}

/// Returns the owners and the grantees that a statement needs.
fn roles(tokens: &[Token]) -> impl Iterator<Item = &str> {
    let lists = match [0, 1, 2].map(|index| word(tokens, index)) {
        ["grant" | "revoke", ..] | ["create", "policy", _] => vec![after(tokens, "to from")],
        ["alter", "default", _] => vec![after(tokens, "role"), after(tokens, "to from")],
        ["alter", "role", _] => vec![after(tokens, "role")],
        ["alter", ..] => vec![after(after(tokens, "owner"), "to")],
        ["create", "user", "mapping"] => vec![after(tokens, "for")],
        _ => Vec::new(),
    };
    let roles = lists.into_iter().flat_map(|list| items(before(list, "grant revoke set")));
    roles.filter_map(|role| {
        role.first().filter(|role| !role.is("current_role current_user session_user"))?.name()
    })
}
