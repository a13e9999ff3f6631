//! Binds statements to their parameters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog_postgres::Refusal;
use seedlog_postgres::sql::{Name, Operand};

use super::changes::pgoutput_values;
use super::context::Context;
use super::replication;
use super::values::{Values, decode};
use crate::intercept::{Replication, Statement, StatementDetails, StatementResult, Verb};
use crate::sql::{Access, CURSOR_PREFIX, Command, Kind};

/// The prepared statements of a connection, by name.
pub type Prepared = BTreeMap<String, Arc<Command>>;

/// A statement that is ready to run.
#[derive(Clone, Default)]
pub struct Portal {
    pub command: Arc<Command>,
    pub statements: Vec<Statement>,
    pub details: Vec<StatementDetails>,
    /// The values of [`Command::setting`].
    pub setting: Values,
    pub refusal: Option<Refusal>,
    accesses: Vec<Access>,
    /// What it does with a replication slot. It then has no accesses.
    slot_uses: &'static [Replication],
}

impl Portal {
    pub fn bind(
        command: &Arc<Command>,
        parameters: &[Values],
        prepared: &Prepared,
        context: &mut Context,
    ) -> Self {
        if let Kind::Execute { name, arguments } = &command.kind
            && let Some(target) = prepared.get(name)
        {
            let arguments: Vec<_> = arguments.iter().map(|a| evaluate(a, parameters)).collect();
            let refusal = context.admit(command, &[]).err();
            let portal = Self::bind(target, &arguments, &Prepared::new(), context);
            return Self { refusal: refusal.or(portal.refusal), ..portal };
        }
        let values = evaluate(&command.operands, parameters);
        let mut accesses = match context.admit(command, &values) {
            Ok(accesses) => accesses,
            Err(refusal) => return Self { refusal: Some(refusal), ..Self::default() },
        };
        if matches!(&command.kind, Kind::Execute { name, .. } if !name.starts_with(CURSOR_PREFIX)) {
            // A routine has prepared it, so its text is not known.
            let keyword = Some("EXECUTE".into());
            accesses.push(Access { keyword, ..Access::new(Verb::Call, Name::default(), &[]) });
        }
        let slot_uses = replication::uses_of(&command.usage);
        if !slot_uses.is_empty()
            && command.evaluates
            && accesses.iter().all(|access| access.verb == Verb::Select)
        {
            return Self {
                command: command.clone(),
                statements: vec![replication::statement(); slot_uses.len()],
                details: slot_uses.iter().copied().map(replication::details).collect(),
                slot_uses,
                ..Self::default()
            };
        }
        let details: Vec<_> =
            accesses.iter().map(|access| context.details(command, access)).collect();
        let verbs = accesses.iter().map(|access| access.verb);
        tracing::trace!(verbs = ?Vec::from_iter(verbs), ?details, "classified a statement");
        let statements = accesses.iter().map(|access| Statement {
            verb: access.verb,
            object: access.name.object.clone(),
            values: values.clone(),
            filter: evaluate(&access.filter, parameters),
            overwrites: access.overwrites,
        });
        Self {
            command: command.clone(),
            statements: statements.collect(),
            details,
            setting: evaluate(&command.setting, parameters),
            refusal: None,
            accesses,
            slot_uses: &[],
        }
    }

    /// Binds the statements of a simple query, which may prepare statements for each other.
    pub fn bind_all(
        commands: &[Arc<Command>],
        prepared: &Prepared,
        context: &mut Context,
    ) -> Vec<Self> {
        let mut prepared = std::borrow::Cow::Borrowed(prepared);
        let bind = |command: &Arc<Command>| {
            if let Kind::Prepare { name, command } = &command.kind {
                prepared.to_mut().insert(name.clone(), command.clone());
            }
            Self::bind(command, &[], &prepared, context)
        };
        commands.iter().map(bind).collect()
    }

    /// Returns what an Execute runs. Only the first one writes, and later ones return more rows.
    pub fn execute(&mut self) -> Self {
        let current = self.clone();
        for statement in &mut self.statements {
            statement.verb = Verb::Select;
            statement.overwrites = false;
        }
        current
    }

    /// Returns a result for each statement. The last one has the values.
    pub fn results(&self, rows: Option<u64>, values: Values) -> Vec<StatementResult> {
        if self.slot_uses.contains(&Replication::Change) {
            let values = values
                .into_iter()
                .flat_map(|value| pgoutput_values(&value, false).unwrap_or_else(|| vec![value]));
            return vec![StatementResult { rows, values: values.collect() }; self.slot_uses.len()];
        } else if !self.slot_uses.is_empty() {
            return vec![StatementResult::default()];
        }
        let counts = self.accesses.iter().map(|access| rows.filter(|_| access.counted));
        let mut results: Vec<_> =
            counts.map(|rows| StatementResult { rows, values: Vec::new() }).collect();
        if let Some(last) = results.last_mut() {
            last.values = values;
        }
        results
    }
}

/// Returns the values of operands, with each parameter once.
fn evaluate(operands: &[Operand], parameters: &[Values]) -> Values {
    let mut seen = BTreeSet::new();
    let values = operands.iter().flat_map(|operand| match operand {
        Operand::Literal(text) => decode(text),
        Operand::Parameter(index) => {
            parameters.get(*index).filter(|_| seen.insert(*index)).cloned().unwrap_or_default()
        }
    });
    values.collect()
}
