//! Describes a statement for the test, with its values and the names of the catalog.

use std::collections::BTreeMap;

use seedlog_postgres::sql::{Name, Operand};
use seedlog_proxy::{Access, Statement, StatementDetails, StatementResult, Verb};

use super::relay::Capture;
use crate::mysql::catalog::{Catalog, RelationKind, is_system_database};
use crate::mysql::changes::Written;
use crate::mysql::statement::Parsed;
use crate::mysql::wire::response::{Completion, Status};
use crate::mysql::wire::values::{Value, with_uuid_as_text};

/// The state of a session that gives a statement its meaning.
#[derive(Default)]
pub struct Context {
    pub database: String,
    /// Whether the client has set CLIENT_FOUND_ROWS.
    pub counts_found_rows: bool,
    /// The values of user variables, in which drivers pass the arguments of procedures.
    pub variables: BTreeMap<String, Vec<Vec<u8>>>,
}

pub struct Bound<'a> {
    pub parsed: &'a Parsed,
    pub statements: Vec<Statement>,
    pub details: Vec<StatementDetails>,
    /// Whether it calls a procedure that has a COMMIT.
    pub may_commit: bool,
    /// Whether it writes a table without transactions, such as one of MyISAM.
    pub is_irreversible: bool,
    pub written: Written,
}

impl<'a> Bound<'a> {
    pub fn new(
        parsed: &'a Parsed,
        parameters: &[Value],
        catalog: &Catalog,
        context: &mut Context,
    ) -> Bound<'a> {
        for assignment in &parsed.assignments {
            let values = evaluate(&assignment.operands, parameters);
            context.variables.insert(assignment.variable.clone(), values);
        }
        let mut values = evaluate(&parsed.operands, parameters);
        let variables = parsed.words.all.iter().filter_map(|word| context.variables.get(word));
        values.extend(variables.flatten().cloned());
        let mut bound = Bound {
            parsed,
            statements: Vec::new(),
            details: Vec::new(),
            may_commit: false,
            is_irreversible: false,
            written: Written { is_everything: parsed.may_change_schema, ..Written::default() },
        };
        for access in function_calls(parsed, catalog).iter().chain(&parsed.accesses) {
            let statement = Statement {
                verb: access.verb,
                object: access.name.object.clone(),
                values: values.clone(),
                filter: evaluate(&access.filter, parameters),
                overwrites: access.overwrites,
            };
            bound.add(statement, access, catalog, &context.database);
        }
        bound
    }

    /// Adds a statement, unless it uses a system table or a sequence.
    fn add(&mut self, mut statement: Statement, access: &Access, catalog: &Catalog, current: &str) {
        let name = &access.name;
        let relation = catalog.find(name, current).filter(|_| !name.has_arguments);
        let is_read = access.verb == Verb::Select;
        if (is_read && is_system_database(name.schema.as_deref().unwrap_or(current)))
            || relation.is_some_and(|relation| relation.kind != RelationKind::Table)
        {
            return;
        }
        // A view may call a function that writes.
        if !is_read || (relation.is_none() && catalog.code.may_write) {
            self.written.words.clone_from(&self.parsed.words.all);
        }
        if self.parsed.words.all.contains("call")
            && let Some(procedure) = catalog.procedures.get(&name.object.to_lowercase())
        {
            self.may_commit = procedure.words.all.contains("commit");
            self.written.is_everything = procedure.may_change_schema;
            if !procedure.may_write {
                statement.verb = Verb::Select;
            }
        }
        if let Some(relation) = relation {
            statement.object.clone_from(&relation.table);
            self.is_irreversible = !is_read && !relation.is_transactional;
        }
        let mut details = StatementDetails::default();
        details.name = relation.map_or(&name.object, |relation| &relation.name).clone();
        details.is_name_in_public = true;
        details.is_function = name.has_arguments;
        details.keyword.clone_from(&access.keyword);
        details.locks_rows = self.parsed.locks_rows;
        details.command = self.parsed.is_replace.then(|| "REPLACE".into());
        self.statements.push(statement);
        self.details.push(details);
    }

    /// Returns a result for each statement. The last one has the rows and the values.
    pub fn results(
        &self,
        end: &Completion,
        capture: &mut Capture,
        context: &Context,
    ) -> Vec<StatementResult> {
        let Some((last, others)) = self.statements.split_last() else { return Vec::new() };
        let mut values = std::mem::take(&mut capture.values);
        if last.verb == Verb::Insert && end.last_insert_id != 0 {
            values.push(end.last_insert_id.to_string().into());
        }
        let rows = match last.verb {
            Verb::Call => None,
            _ if end.status.has(Status::CURSOR_EXISTS) && capture.row_count == 0 => None,
            _ if !capture.columns.is_empty() => Some(capture.row_count),
            // An update that writes the value that a row already has can still lose another update.
            Verb::Update => end.processed_rows.or(Some(end.affected_rows)),
            Verb::Insert => self.inserted_rows(end, context),
            // TRUNCATE does not count its rows.
            Verb::Delete if !self.parsed.words.all.contains("delete") => None,
            Verb::Select | Verb::Delete => Some(end.affected_rows),
        };
        let mut results = vec![StatementResult::default(); others.len()];
        results.push(StatementResult { rows, values });
        results
    }

    /// The server counts a replaced or updated row twice. With CLIENT_FOUND_ROWS, it counts a
    /// duplicate that an upsert leaves unchanged like a new row.
    fn inserted_rows(&self, end: &Completion, context: &Context) -> Option<u64> {
        let processed = end.processed_rows.unwrap_or(1);
        let may_be_unchanged = self.parsed.is_upsert
            && context.counts_found_rows
            && (1..=processed).contains(&end.affected_rows)
            && end.last_insert_id == 0;
        (!may_be_unchanged).then_some(end.affected_rows.min(processed))
    }
}

/// Returns the calls of stored functions that the other accesses of a statement do not cover.
fn function_calls(parsed: &Parsed, catalog: &Catalog) -> Vec<Access> {
    let mut calls = Vec::new();
    if parsed.accesses.iter().any(|access| access.verb != Verb::Select) {
        return calls;
    }
    for object in &parsed.words.called {
        if let Some(function) = catalog.functions.get(object)
            && (function.may_write || parsed.accesses.is_empty())
        {
            let verb = if function.may_write { Verb::Call } else { Verb::Select };
            let name = Name { schema: None, object: object.clone(), has_arguments: true };
            calls.push(Access::new(verb, name, &[]));
        }
    }
    calls
}

fn evaluate(operands: &[Operand], parameters: &[Value]) -> Vec<Vec<u8>> {
    let values = operands.iter().filter_map(|operand| match operand {
        Operand::Literal(text) => Some(text.clone()),
        Operand::Parameter(index) => parameters.get(*index)?.clone(),
    });
    values.map(with_uuid_as_text).collect()
}
