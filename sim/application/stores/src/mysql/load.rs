//! Runs the user's file as the `mysql` client would.

use std::collections::BTreeSet;
use std::path::Path;

use seedlog_postgres::sql::{MySqlLexer, MySqlStatement, Token, word};

use super::catalog::{Catalog, is_system_database, is_user_database};
use super::client::{Client, ClientError, quoted};
use super::errors::UNKNOWN_DATABASE;
use super::rows::InitialRows;
use super::statement::{Control, PROGRAMS, control, defines};
use super::wire::response::Status;
use crate::error::{StoreError, StoreErrorKind};

/// The database of a file that names none.
pub const DEFAULT_DATABASE: &str = "seedlog";
const DELIMITER: &[u8] = b"delimiter";
const SYNTAX_ERROR: u16 = 1064;
const UNKNOWN_COLLATION: u16 = 1273;

/// What the loader does with a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Treatment {
    Run,
    Use(String),
    /// It defines a view or a stored program.
    Program,
    /// It changes a setting of the server.
    Setting,
    /// It concerns the accounts, the replication or the logs of the server that it was written for.
    Skip,
    Refuse,
}

fn treatment(statement: &MySqlStatement) -> Treatment {
    let tokens = &statement.tokens;
    let has = |words| tokens.iter().any(|token: &Token| token.is(words));
    match word(tokens, 0) {
        _ if tokens.is_empty() || defines(tokens, "user role") => Treatment::Skip,
        "grant" | "revoke" | "change" | "stop" | "reset" => Treatment::Skip,
        "start" if word(tokens, 1) != "transaction" => Treatment::Skip,
        "set" if matches!(word(tokens, 1), "password" | "default" | "role") => Treatment::Skip,
        "set" if has("gtid_purged gtid_slave_pos general_log_file slow_query_log_file") => {
            Treatment::Skip
        }
        "set" if has("global @@global persist @@persist") => {
            // A dump saves and restores settings with user variables.
            let mut names = tokens.iter().filter_map(Token::name);
            let has_variable = names.any(|name| name.starts_with('@') && !name.starts_with("@@"));
            if has_variable { Treatment::Run } else { Treatment::Setting }
        }
        "install" | "clone" | "shutdown" | "restart" | "source" | "system" => Treatment::Refuse,
        _ if defines(tokens, PROGRAMS) || defines(tokens, "view") => Treatment::Program,
        _ if let Control::Use(name) = control(statement) => Treatment::Use(name),
        _ => Treatment::Run,
    }
}

pub struct FileStatement {
    pub sql: String,
    pub treatment: Treatment,
    /// Whether it may use a table of the current database.
    is_local: bool,
    /// The distance of its start from the end of the file, in bytes.
    remaining: usize,
}

impl FileStatement {
    /// Reads the next statement, and applies the DELIMITER lines before it.
    pub fn read(lexer: &mut MySqlLexer) -> Option<FileStatement> {
        while let Some(start) = lexer.rest().get(..=DELIMITER.len())
            && start.trim_ascii_end().eq_ignore_ascii_case(DELIMITER)
        {
            let words = lexer.line().split(u8::is_ascii_whitespace);
            lexer.delimiter = words.filter(|word| !word.is_empty()).nth(1).unwrap_or(b";");
        }
        let remaining = lexer.rest().len();
        let statement = lexer.statement();
        let sql = String::from_utf8_lossy(statement.text).into();
        let tokens = &statement.tokens;
        let is_local = !tokens.contains(&Token::Symbol(b'.'))
            && !defines(tokens, "database schema")
            && word(tokens, 0) != "set";
        let treatment = treatment(&statement);
        (remaining > 0).then_some(FileStatement { sql, treatment, is_local, remaining })
    }

    pub fn line(&self, file: &str) -> usize {
        file.as_bytes()[..file.len() - self.remaining].split(|byte| *byte == b'\n').count()
    }

    fn hint(&self, error: &ClientError) -> &'static str {
        match error.code() {
            Some(SYNTAX_ERROR) if self.treatment == Treatment::Program => {
                "if its body has semicolons, put it between DELIMITER lines"
            }
            Some(UNKNOWN_DATABASE) => "add CREATE DATABASE to the file",
            Some(UNKNOWN_COLLATION) => {
                "MySQL and MariaDB have different collations, and SEEDLOG_MYSQL_BIN chooses the \
                server"
            }
            _ => "correct or remove that statement",
        }
    }
}

/// What a file has created.
#[derive(Default)]
pub struct Contents {
    /// The database of the placeholders.
    pub database: String,
    /// Whether it may have programs that are not in `programs`, which a new name would drop.
    pub has_fixed_name: bool,
    pub catalog: Catalog,
    pub rows: InitialRows,
    /// The statements that define the views and stored programs of the default database.
    pub programs: Vec<String>,
    /// The statements that each server has to run after its start.
    pub settings: Vec<String>,
}

impl Contents {
    /// Runs a file in a session whose current database is the default one.
    pub fn load(
        mut client: Client,
        path: &Path,
        text: &str,
        is_interrupted: fn() -> bool,
    ) -> Result<Contents, StoreError> {
        let mut contents = Contents { database: DEFAULT_DATABASE.into(), ..Contents::default() };
        let mut lexer = MySqlLexer::new(text.as_bytes());
        while let Some(statement) = FileStatement::read(&mut lexer) {
            let failure = || {
                let place = format!("{}:{}", path.display(), statement.line(text));
                StoreError::new(StoreErrorKind::InitialData, place)
            };
            if is_interrupted() {
                return Err(StoreError::interrupted());
            } else if statement.treatment == Treatment::Refuse {
                return Err(failure()
                    .with_source("this statement reaches outside the private server's data")
                    .with_hint("remove it, and put all SQL into this file"));
            }
            match contents.run(&mut client, &statement) {
                Ok(Some(status)) => lexer.has_escapes = !status.has(Status::NO_BACKSLASH_ESCAPES),
                Ok(None) => {}
                Err(error) => {
                    return Err(failure().with_hint(statement.hint(&error)).with_source(error));
                }
            }
        }
        Ok(contents)
    }

    /// Returns `None` if the statement is skipped.
    fn run(
        &mut self,
        client: &mut Client,
        statement: &FileStatement,
    ) -> Result<Option<Status>, ClientError> {
        match &statement.treatment {
            Treatment::Use(name) => {
                // A container's entry point creates the database before it runs such a file.
                client.execute(&format!("CREATE DATABASE IF NOT EXISTS {}", quoted(name)))?;
                self.database.clone_from(name);
            }
            Treatment::Setting => self.settings.push(statement.sql.clone()),
            Treatment::Program if self.database == DEFAULT_DATABASE => {
                self.programs.push(statement.sql.clone());
            }
            Treatment::Skip | Treatment::Refuse => return Ok(None),
            // A dump of all databases would replace the accounts.
            _ if statement.is_local && is_system_database(&self.database) => return Ok(None),
            Treatment::Run | Treatment::Program => {}
        }
        Ok(Some(client.execute(&statement.sql)?.status))
    }

    /// Reads the catalog and the rows after the file has run.
    pub fn inspect(&mut self, client: &mut Client) -> Result<(), ClientError> {
        create_definers(client)?;
        self.catalog = Catalog::read(client)?;
        self.rows = InitialRows::read(client, &self.catalog)?;
        self.catalog.mark_generated_references(|table| !self.rows.of(table).is_empty());
        let Catalog { databases, relations, .. } = &self.catalog;
        let best = databases.iter().max_by_key(|name| {
            let has_tables = relations.iter().any(|relation| relation.database == **name);
            [has_tables, *name != DEFAULT_DATABASE, **name == self.database]
        });
        self.database = best.cloned().unwrap_or_default();
        Ok(())
    }
}

/// Creates the accounts that a dump names in its DEFINER clauses.
fn create_definers(client: &mut Client) -> Result<(), ClientError> {
    let definers = client.texts(&format!(
        "SELECT definer FROM information_schema.routines WHERE {};
        SELECT definer FROM information_schema.triggers WHERE {};
        SELECT definer FROM information_schema.views WHERE {};
        SELECT definer FROM information_schema.events",
        is_user_database("routine_schema"),
        is_user_database("event_object_schema"),
        is_user_database("table_schema")
    ))?;
    for [definer] in BTreeSet::from_iter(definers) {
        if let Some((user, host)) = definer.rsplit_once('@') {
            let account = format!("{}@{}", quoted(user), quoted(host));
            client.execute(&format!(
                "CREATE USER IF NOT EXISTS {account}; GRANT ALL ON *.* TO {account}"
            ))?;
        }
    }
    Ok(())
}
