//! Recognizes the statements and the built-in functions that act outside the current database.

use super::lexer::{Operand, Token, after, before, operands, word};

/// The extensions whose functions or languages can reach other systems without a foreign server.
pub const REMOTE_EXTENSIONS: &str = "aws_lambda aws_s3 dblink http pg_curl pg_net pglogical \
    plperlu plproxy plpython3u plpythonu plr plsh pltclu";
const SHARED_CATALOGS: &str = "pg_auth_members pg_authid pg_database pg_db_role_setting \
    pg_parameter_acl pg_replication_origin pg_shdepend pg_shdescription pg_shseclabel \
    pg_subscription pg_tablespace";
/// The prefixes of the functions that administer the server.
const SERVER_FUNCTIONS: &str = "pg_backup_ pg_copy_physical_ pg_create_physical_ \
    pg_create_restore_point pg_promote pg_reload_conf pg_rotate_logfile pg_start_backup \
    pg_stat_reset_shared pg_stat_statements_reset pg_stop_backup pg_switch_wal pg_wal_replay_";
/// The prefixes of the functions for logical replication.
const REPLICATION_FUNCTIONS: &str = "pg_copy_logical_ pg_create_logical_ pg_drop_replication_slot \
    pg_logical_slot_ pg_replication_origin_ pg_replication_slot_advance";

/// What an action affects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reach {
    /// One database, whose name may be computed.
    Database(Option<String>),
    /// Roles and other objects that belong to no database.
    Shared,
    /// The operation of the server.
    Server,
    /// Replication slots and origins, which belong to the whole server.
    Replication,
    /// The session with this process ID, or any session.
    Session(Option<Operand>),
    /// The files and programs of the server's machine.
    Machine,
    Remote,
    /// Another server, from a process that outlasts the session.
    Subscription,
}

#[derive(Clone, Debug)]
pub struct Action {
    /// Its keywords or its function. It has no values, which may be secret.
    pub name: String,
    pub reach: Reach,
}

impl Action {
    pub fn of_statement(tokens: &[Token]) -> Option<Action> {
        let verb = word(tokens, 0);
        let rest = tokens.get(1..)?;
        let named =
            |object: &str, reach| Action { name: format!("{verb} {object}").to_uppercase(), reach };
        match verb {
            "create" | "alter" | "drop" | "reassign" => {
                Some(named(word(rest, 0), of_definition(verb, rest)?))
            }
            "grant" | "revoke" | "comment" | "security" => match after(rest, "on") {
                [] if after(rest, "to from").is_empty() => None,
                [] => Some(named("role", Reach::Shared)),
                object => Some(named(&format!("on {}", word(object, 0)), of_object(object)?)),
            },
            "copy" => match after(rest, "from to") {
                [program, ..] if program.is("program") => {
                    Some(named("with program", Reach::Machine))
                }
                [client, ..] if client.is("stdin stdout") => None,
                _ => rest
                    .iter()
                    .any(|token| token.is("to"))
                    .then(|| named("to file", Reach::Machine)),
            },
            "insert" | "update" | "delete" => {
                let target = before(rest, "set where using select values");
                let catalog = target
                    .iter()
                    .filter_map(Token::name)
                    .find(|name| lists(SHARED_CATALOGS, name))?;
                Some(named(catalog, Reach::Shared))
            }
            _ => None,
        }
    }

    pub fn of_call(function: &str, arguments: &[Token]) -> Option<Action> {
        let reach = match function {
            "pg_cancel_backend" | "pg_terminate_backend" => match arguments {
                [own, Token::Group(_)] if own.is("pg_backend_pid") => return None,
                [Token::Operand(_)] | [Token::Operand(_), Token::Symbol(b':' | b','), ..] => {
                    Reach::Session(operands(arguments).into_iter().next())
                }
                _ => Reach::Session(None),
            },
            "lo_export" | "pg_file_rename" | "pg_file_unlink" | "pg_file_write" => Reach::Machine,
            _ if SERVER_FUNCTIONS.split(' ').any(|prefix| function.starts_with(prefix)) => {
                Reach::Server
            }
            _ if REPLICATION_FUNCTIONS.split(' ').any(|prefix| function.starts_with(prefix)) => {
                Reach::Replication
            }
            _ => return None,
        };
        Some(Action { name: format!("{}()", function.escape_debug()), reach })
    }
}

fn lists(list: &str, name: &str) -> bool {
    list.split(' ').any(|listed| listed == name)
}

/// Returns the name that follows the kind of an object, unless it is computed or one of several.
fn name_of(object: &[Token]) -> Option<String> {
    let mut rest = object.iter().skip(1).skip_while(|token| token.is("if not exists"));
    let name = rest.next()?.name()?;
    (rest.next() != Some(&Token::Symbol(b','))).then(|| name.into())
}

fn of_definition(verb: &str, object: &[Token]) -> Option<Reach> {
    match word(object, 0) {
        "database"
            if verb == "drop"
                && !name_of(object).is_some_and(|name| name.starts_with(crate::PREFIX)) =>
        {
            Some(Reach::Shared)
        }
        "database" if verb == "drop" => Some(Reach::Server),
        "database" => Some(Reach::Database(name_of(object))),
        "user" if word(object, 1) == "mapping" => None,
        "role" | "user" if word(after(object, "in"), 0) == "database" => {
            of_object(after(object, "in"))
        }
        // DROP OWNED and REASSIGN OWNED also apply to databases and tablespaces.
        "role" | "user" | "group" | "owned" => Some(Reach::Shared),
        "system" => Some(Reach::Server),
        "tablespace" if verb == "create" => Some(Reach::Machine),
        "tablespace" => Some(Reach::Shared),
        "subscription" if verb != "drop" => Some(Reach::Subscription),
        "server" if verb != "drop" => Some(Reach::Remote),
        "extension" if verb == "create" => {
            lists(REMOTE_EXTENSIONS, &name_of(object)?).then_some(Reach::Remote)
        }
        _ => None,
    }
}

/// Returns the reach of a privilege or a comment.
fn of_object(object: &[Token]) -> Option<Reach> {
    // A table may have one of these names.
    object
        .get(1)
        .filter(|next| !next.is("to from") && !matches!(next, Token::Symbol(b',' | b'.')))?;
    match word(object, 0) {
        "database" => Some(Reach::Database(name_of(object))),
        "parameter" | "role" | "tablespace" => Some(Reach::Shared),
        _ => None,
    }
}
