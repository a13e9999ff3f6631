//! Lists the user's databases and tables, and what their stored programs can write.

use std::collections::{BTreeMap, BTreeSet};

use seedlog_postgres::sql::{MySqlLexer, Name, Token};

use super::client::{Client, ClientError, quoted};
use super::statement::Words;
use crate::snapshot::Column;

const SYSTEM_DATABASES: [&str; 4] = ["information_schema", "mysql", "performance_schema", "sys"];
/// The column of the tables that Hibernate uses as sequences.
pub const NEXT_VALUE: &str = "next_val";

pub fn is_system_database(name: &str) -> bool {
    SYSTEM_DATABASES.iter().any(|system| system.eq_ignore_ascii_case(name))
}

/// Returns the SQL condition that a column names a database of the user.
pub fn is_user_database(column: &str) -> String {
    format!("{column} NOT IN ('{}')", SYSTEM_DATABASES.join("', '"))
}

#[derive(Clone)]
pub struct Field {
    pub column: Column,
    /// Such as `bigint unsigned`.
    pub sql_type: String,
    pub is_auto_increment: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum RelationKind {
    #[default]
    Table,
    /// A sequence of MariaDB.
    Sequence,
    /// A table that only has the next ID. MySQL has no sequences.
    SequenceTable,
}

#[derive(Clone, Default)]
pub struct Relation {
    pub database: String,
    pub table: String,
    /// It includes the database only if several have a table with this name.
    pub name: String,
    pub kind: RelationKind,
    pub is_transactional: bool,
    pub fields: Vec<Field>,
}

impl Relation {
    /// Returns the table as FROM takes it.
    pub fn source(&self) -> String {
        format!("{}.{}", quoted(&self.database), quoted(&self.table))
    }
}

/// One column of a foreign key. The tables are indexes into the relations of the catalog.
#[derive(Clone)]
pub struct Reference {
    pub child: usize,
    pub parent: usize,
    column: String,
    parent_column: String,
}

/// The code of a routine, a trigger, an event or a view.
#[derive(Clone, Default)]
pub struct Program {
    pub words: Words,
    pub may_write: bool,
    pub may_change_schema: bool,
}

impl Program {
    fn add_code(&mut self, code: &str) {
        let mut lexer = MySqlLexer::new(code.as_bytes());
        while !lexer.rest().is_empty() {
            let tokens = lexer.statement().tokens;
            self.words.add(&tokens);
            self.may_write |= tokens.array_windows().any(starts_write);
            self.may_change_schema |= tokens.array_windows().any(|[first, next]| {
                first.is("execute create alter drop rename") && !next.is("temporary")
            });
        }
    }
}

/// INSERT, REPLACE and TRUNCATE are also functions.
fn starts_write([first, next]: &[Token; 2]) -> bool {
    first.is("update delete call execute create alter drop rename")
        || (first.is("insert replace truncate") && next.group().is_none())
}

#[derive(Clone, Default)]
pub struct Catalog {
    pub databases: BTreeSet<String>,
    pub relations: Vec<Relation>,
    pub references: Vec<Reference>,
    /// By name in lower case.
    pub procedures: BTreeMap<String, Program>,
    pub functions: BTreeMap<String, Program>,
    /// All code together.
    pub code: Program,
    pub has_events: bool,
}

impl Catalog {
    pub fn read(client: &mut Client) -> Result<Catalog, ClientError> {
        let names = client.texts("SHOW DATABASES")?.into_iter().map(|[name]| name);
        let databases = names.filter(|name| !is_system_database(name)).collect();
        let mut catalog = Catalog { databases, ..Catalog::default() };
        catalog.read_tables(client)?;
        catalog.read_columns(client)?;
        catalog.read_keys(client)?;
        catalog.read_programs(client)?;
        Ok(catalog)
    }

    /// Finds the table that a statement names in a session with a current database.
    pub fn find(&self, name: &Name, current: &str) -> Option<&Relation> {
        let database = name.schema.as_deref().unwrap_or(current);
        (self.relations.iter())
            .filter(|relation| relation.table.eq_ignore_ascii_case(&name.object))
            .filter(|relation| relation.database.eq_ignore_ascii_case(database))
            .max_by_key(|relation| relation.table == name.object)
    }

    /// Marks the columns that refer to generated IDs, other than those of the initial data.
    pub fn mark_generated_references(&mut self, has_initial_rows: impl Fn(&str) -> bool) {
        let mut has_changed = true;
        while std::mem::take(&mut has_changed) {
            for reference in &self.references {
                let parent = &self.relations[reference.parent];
                let is_generated = parent.fields.iter().any(|Field { column, .. }| {
                    column.is_generated && column.name == reference.parent_column
                });
                if is_generated
                    && !has_initial_rows(&parent.name)
                    && let Some(column) =
                        column_mut(&mut self.relations[reference.child], &reference.column)
                {
                    has_changed |= !column.is_generated;
                    column.is_generated = true;
                }
            }
        }
    }

    fn position(&self, database: &str, table: &str) -> Option<usize> {
        (self.relations.iter())
            .position(|relation| relation.table == table && relation.database == database)
    }

    fn read_tables(&mut self, client: &mut Client) -> Result<(), ClientError> {
        let rows = client.texts(&format!(
            "SELECT table_schema, table_name, table_type, engine FROM information_schema.tables
            WHERE {} AND table_type NOT IN ('VIEW', 'TEMPORARY') ORDER BY 2, 1",
            is_user_database("table_schema")
        ))?;
        for [database, table, kind, engine] in &rows {
            let is_unique = rows.iter().filter(|[_, other, ..]| other == table).count() == 1;
            self.relations.push(Relation {
                database: database.clone(),
                table: table.clone(),
                name: if is_unique { table.clone() } else { format!("{database}.{table}") },
                kind: if kind == "SEQUENCE" { RelationKind::Sequence } else { RelationKind::Table },
                is_transactional: engine == "InnoDB",
                fields: Vec::new(),
            });
        }
        Ok(())
    }

    fn read_columns(&mut self, client: &mut Client) -> Result<(), ClientError> {
        let rows = client.texts(&format!(
            "SELECT table_schema, table_name, column_name, column_type, column_key, extra,
            column_default FROM information_schema.columns WHERE {} ORDER BY ordinal_position",
            is_user_database("table_schema")
        ))?;
        for [database, table, name, sql_type, key, extra, default] in rows {
            let Some(index) = self.position(&database, &table) else { continue };
            let is_auto_increment = extra.contains("auto_increment");
            let is_generated = is_auto_increment || default.starts_with("nextval(");
            let column = Column { name, is_key: key == "PRI", is_generated };
            self.relations[index].fields.push(Field { column, sql_type, is_auto_increment });
        }
        // Such a table was dropped between the two queries.
        self.relations.retain(|relation| !relation.fields.is_empty());
        for relation in &mut self.relations {
            let names = relation.fields.iter().map(|field| &field.column.name);
            if names.filter(|name| *name != "sequence_name").eq([NEXT_VALUE]) {
                relation.kind = RelationKind::SequenceTable;
            }
        }
        Ok(())
    }

    fn read_keys(&mut self, client: &mut Client) -> Result<(), ClientError> {
        let rows = client.texts(&format!(
            "SELECT table_schema, table_name, column_name, referenced_table_schema,
            referenced_table_name, referenced_column_name FROM information_schema.key_column_usage
            WHERE {} AND referenced_table_name IS NOT NULL",
            is_user_database("table_schema")
        ))?;
        for [database, table, column, parent_database, parent_table, parent_column] in rows {
            if let Some(child) = self.position(&database, &table)
                && let Some(parent) = self.position(&parent_database, &parent_table)
            {
                self.references.push(Reference { child, parent, column, parent_column });
            }
        }
        Ok(())
    }

    fn read_programs(&mut self, client: &mut Client) -> Result<(), ClientError> {
        let rows = client.texts(&format!(
            "SELECT routine_type, routine_name, IF(routine_body = 'SQL', routine_definition, '')
            FROM information_schema.routines WHERE {};
            SELECT 'TRIGGER', '', action_statement FROM information_schema.triggers WHERE {};
            SELECT 'VIEW', '', view_definition FROM information_schema.views WHERE {};
            SELECT 'EVENT', '', event_definition FROM information_schema.events",
            is_user_database("routine_schema"),
            is_user_database("event_object_schema"),
            is_user_database("table_schema")
        ))?;
        for [kind, name, code] in rows {
            // Code in another language can do anything, as dynamic SQL can.
            let code = if code.is_empty() { "EXECUTE unknown" } else { &code };
            self.code.add_code(code);
            match &*kind {
                "PROCEDURE" => {
                    self.procedures.entry(name.to_lowercase()).or_default().add_code(code)
                }
                "FUNCTION" => self.functions.entry(name.to_lowercase()).or_default().add_code(code),
                "EVENT" => self.has_events = true,
                _ => {}
            }
        }
        let functions: BTreeSet<String> = self.functions.keys().cloned().collect();
        for routine in self.procedures.values_mut().chain(self.functions.values_mut()) {
            routine.may_write |= !routine.words.called.is_disjoint(&functions);
            routine.may_change_schema |=
                self.code.may_change_schema && routine.words.all.contains("call");
        }
        Ok(())
    }
}

fn column_mut<'a>(relation: &'a mut Relation, name: &str) -> Option<&'a mut Column> {
    relation.fields.iter_mut().map(|field| &mut field.column).find(|column| column.name == name)
}
