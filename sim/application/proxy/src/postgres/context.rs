//! Decides with the catalog what the statements of a connection do.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use seedlog_postgres::sql::Name;
use seedlog_postgres::{Objects, Permit, Refusal, Scope};

use super::settings::Settings;
use crate::intercept::{StatementDetails, Verb};
use crate::sql::{Access, Command};

const PUBLIC: &str = "public";

#[derive(Default)]
pub struct Context {
    pub settings: Settings,
    /// Whether the connection also accepts the commands of the replication protocol.
    pub is_replication: bool,
    scope: Option<Arc<Scope>>,
    objects: Arc<Objects>,
    /// The routines of the open transaction, which the catalog does not show yet.
    new_routines: BTreeSet<String>,
    has_changed_schema: bool,
}

impl Context {
    pub fn new(scope: Option<Arc<Scope>>, settings: Settings) -> Context {
        Context { scope, settings, ..Context::default() }
    }

    /// Keeps the server from crashing for a moment. Fails if it has crashed.
    pub fn delay_crash(&self) -> io::Result<Option<Permit>> {
        let Some(scope) = &self.scope else { return Ok(None) };
        scope.delay_crash().map(Some).ok_or(io::ErrorKind::ConnectionReset.into())
    }

    /// Returns the accesses of a statement that is about to run with these values.
    pub fn admit(&mut self, command: &Command, values: &[Vec<u8>]) -> Result<Vec<Access>, Refusal> {
        self.new_routines.extend(command.usage.routines.iter().cloned());
        let Some(scope) = &self.scope else { return Ok(self.accesses(command)) };
        self.objects = scope.objects()?;
        let accesses = self.accesses(command);
        let is_write = accesses.iter().any(|access| access.verb != Verb::Select);
        self.has_changed_schema |= scope.check(&command.usage, is_write, values)?;
        Ok(accesses)
    }

    /// Ends a transaction, and returns whether `synchronous_commit` was off. Unless the connection
    /// is idle, the change of the schema may belong to its next transaction.
    pub fn end_transaction(&mut self, is_idle: bool) -> bool {
        if self.has_changed_schema
            && let Some(scope) = &self.scope
        {
            scope.invalidate();
        }
        if is_idle {
            self.has_changed_schema = false;
            self.new_routines.clear();
        }
        self.settings.end_transaction().unwrap_or(self.objects.has_asynchronous_commit)
    }

    fn is_system(&self, name: &Name) -> bool {
        matches!(name.schema.as_deref(), Some("pg_catalog" | "information_schema"))
            || self.objects.find(name).iter().any(|object| object.is_system)
    }

    fn may_write(&self, name: &Name) -> bool {
        (name.has_arguments && self.new_routines.contains(&name.object))
            || self.objects.may_write(name)
    }

    fn accesses(&self, command: &Command) -> Vec<Access> {
        let mut accesses = command.accesses.clone();
        accesses.retain(|access| !self.is_system(&access.name));
        let names = command.usage.names.iter().filter(|_| command.evaluates);
        let is_write = accesses.iter().any(|access| access.verb != Verb::Select);
        let is_block = accesses.iter().any(|access| {
            access.verb == Verb::Call && !access.name.has_arguments && access.keyword.is_none()
        });
        for name in names.clone() {
            // The faults at a write also apply to the functions in its statement.
            let is_call = if is_write {
                self.objects.is_foreign(name)
                    && (is_block || self.may_write(name))
                    && accesses.iter().all(|access| access.name != *name)
            } else {
                self.may_write(name)
            };
            if is_call {
                accesses.insert(0, Access::new(Verb::Call, name.clone(), &[]));
            }
        }
        if accesses.is_empty() && command.accesses.is_empty() {
            let mut functions = names.filter(|name| name.has_arguments);
            let reader = functions.find(|name| !self.objects.find(name).is_empty());
            accesses.extend(reader.map(|name| Access::new(Verb::Select, name.clone(), &[])));
        }
        accesses
    }

    pub fn details(&self, command: &Command, access: &Access) -> StatementDetails {
        let Access { name, verb, keyword, .. } = access;
        let mut candidates = self.objects.find(name);
        let has_search_path = self.settings.has_search_path || self.objects.has_search_path;
        if !has_search_path && candidates.iter().any(|object| object.schema == PUBLIC) {
            candidates.retain(|object| object.schema == PUBLIC);
        }
        let is_ambiguous = candidates.iter().any(|object| object.schema != candidates[0].schema);
        let found = candidates.first().filter(|_| !is_ambiguous);
        let object = found.map_or(&name.object, |object| &object.name);
        let schema = found.map(|object| &object.schema).or(name.schema.as_ref());
        // The number in the name of a temporary schema differs between sessions.
        let schema = schema.filter(|schema| *schema != PUBLIC && !schema.starts_with("pg_"));
        let in_public = self.objects.find(&Name { schema: Some(PUBLIC.into()), ..name.clone() });
        StatementDetails {
            name: schema.map_or_else(|| object.clone(), |schema| format!("{schema}.{object}")),
            is_ambiguous,
            is_name_in_public: in_public.iter().any(|object| object.name == name.object),
            is_function: name.has_arguments,
            keyword: keyword.clone(),
            locks_rows: command.locks_rows,
            is_foreign: *verb != Verb::Select && keyword.is_none() && self.objects.is_foreign(name),
            ..StatementDetails::default()
        }
    }
}
