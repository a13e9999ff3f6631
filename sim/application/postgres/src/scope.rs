//! Keeps the statements of a trial within its copy of the database.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};

use postgres_protocol::escape::{escape_identifier, escape_literal};
use seedlog_clock::{Clock, lock};

use crate::PREFIX;
use crate::availability::{Availability, Permit};
use crate::client::{Client, Error};
use crate::objects::Objects;
use crate::run::Run;
use crate::sql::{Action, Operand, Reach, Usage};
use crate::waits::{Waits, read_blockers};

/// Why a statement must not run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    #[error(
        "{0} would change your server outside the trial's copy of the database; each trial gets \
         a new copy, so leave the statement out, or give --postgres an SQL file to use a private \
         server"
    )]
    Shared(String),
    #[error(
        "{0} would affect the server or its other sessions; each trial gets a new copy of the \
         database, so leave the statement out"
    )]
    Server(String),
    #[error(
        "{0} would write files or run programs on the server's machine; leave the statement out, \
         or use COPY with STDIN or STDOUT"
    )]
    Machine(String),
    #[error(
        "{0} can reach another system, of which the test has no copy; remove it, or pass \
         --allow-remote if the test may write there"
    )]
    Remote(String),
    #[error("its effects are unknown, because the catalog cannot be read: {0}")]
    Catalog(String),
    #[error(
        "{0} needs a replication slot, which belongs to your whole server and makes it keep WAL; \
         give --postgres an SQL file, such as the output of pg_dump, to use a private server"
    )]
    Replication(String),
}

#[derive(Clone, Copy)]
pub struct Policy {
    pub is_private: bool,
    pub allows_remote: bool,
    pub accepts_any_login: bool,
}

impl Policy {
    pub fn check(self, objects: &Objects) -> Result<(), Refusal> {
        match &objects.remote {
            Some(remote) if !self.allows_remote => Err(Refusal::Remote(remote.clone())),
            _ => Ok(()),
        }
    }
}

#[derive(Default)]
struct State {
    /// It is `None` after a change of the schema.
    objects: Option<Arc<Objects>>,
    client: Option<Client>,
    /// The number of crashes before that client connected.
    crashes: usize,
    /// The process IDs of the trial's own sessions.
    sessions: BTreeSet<u32>,
    waits: Waits,
}

/// The catalog of one copy, and the limits for its sessions.
pub struct Scope {
    run: Run,
    database: String,
    policy: Policy,
    clock: Clock,
    has_own_server: bool,
    availability: Arc<Availability>,
    state: Mutex<State>,
    /// The roles that are known to be able to log in.
    users: Mutex<BTreeSet<String>>,
}

impl Scope {
    pub(crate) fn new(
        run: Run,
        database: &str,
        policy: Policy,
        objects: Arc<Objects>,
        clock: Clock,
        own_server: Option<Arc<Availability>>,
    ) -> Scope {
        let state = Mutex::new(State { objects: Some(objects), ..State::default() });
        Scope {
            run,
            database: database.into(),
            policy,
            clock,
            has_own_server: own_server.is_some(),
            availability: own_server.unwrap_or_default(),
            state,
            users: Mutex::default(),
        }
    }

    /// Returns whether no other copy uses the server.
    pub const fn has_own_server(&self) -> bool {
        self.has_own_server
    }

    pub const fn accepts_any_login(&self) -> bool {
        self.has_own_server && self.policy.accepts_any_login
    }

    /// Lets a user log in if the server accepts any. A new role is a superuser, as the first one
    /// of a container is. An existing one keeps its privileges.
    pub fn admit(&self, user: &str) {
        if !self.accepts_any_login() || user == self.run.login.user {
            return;
        }
        let mut users = lock(&self.users);
        if !users.contains(user) {
            match self.allow_login(user) {
                Ok(()) => {
                    users.insert(user.into());
                }
                // The server then refuses the login with its own message.
                Err(error) => tracing::warn!(%error, "cannot create a role"),
            }
        }
    }

    fn allow_login(&self, user: &str) -> Result<(), Error> {
        let _hold = self.clock.hold();
        let mut client = self.run.connect(&self.database)?;
        let found = client.query(&format!(
            "SET ROLE NONE; SET synchronous_commit = on; SELECT 1 FROM pg_roles WHERE rolname = {}",
            escape_literal(user)
        ))?;
        let role = escape_identifier(user);
        if found.is_empty() {
            client
                .query(&format!("CREATE ROLE {role} SUPERUSER CREATEDB CREATEROLE REPLICATION"))?;
        }
        client.query(&format!("ALTER ROLE {role} LOGIN")).map(drop)
    }

    /// Keeps the server from crashing for a moment. Returns `None` if it has crashed.
    pub fn delay_crash(&self) -> Option<Permit> {
        self.availability.permit()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Returns the committed objects. It has its own connection, so it affects no transaction.
    pub fn objects(&self) -> Result<Arc<Objects>, Refusal> {
        let mut state = self.state();
        if let Some(objects) = &state.objects {
            return Ok(objects.clone());
        }
        let objects = self
            .read(&mut state, Objects::read)
            .map_err(|error| Refusal::Catalog(error.to_string()))?;
        self.policy.check(&objects)?;
        Ok(state.objects.insert(Arc::new(objects)).clone())
    }

    fn read<T>(
        &self,
        state: &mut State,
        query: impl FnOnce(&mut Client) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let _hold = self.clock.hold();
        let permit = self.availability.permit_after_recovery().ok_or(Error::Closed)?;
        if state.crashes != permit.crashes() {
            state.crashes = permit.crashes();
            state.client = None;
        }
        let mut client =
            state.client.take().map_or_else(|| self.run.connect(&self.database), Ok)?;
        let result = query(&mut client)?;
        state.client = Some(client);
        Ok(result)
    }

    /// Calls `has_response`, which must wait for a moment, until it returns true. Holds the clock
    /// meanwhile, except while the session waits for locks of the trial's other sessions.
    pub fn await_response(&self, process_id: u32, has_response: impl Fn() -> bool) {
        self.state().waits.begin(process_id, &self.clock);
        while !has_response() {
            let mut state = self.state();
            if state.waits.holds_clock(process_id)
                && let Ok(blockers) =
                    self.read(&mut state, |client| read_blockers(client, process_id))
                && blockers.is_subset(&state.sessions)
            {
                state.waits.set_blockers(process_id, blockers);
            }
        }
        self.state().waits.end(process_id);
    }

    /// Notes that a session may have released its locks, or is being canceled.
    pub fn note_activity(&self, process_id: u32) {
        self.state().waits.note_activity(process_id, &self.clock);
    }

    /// Notes that a change of the schema may have been committed.
    pub fn invalidate(&self) {
        self.state().objects = None;
    }

    pub fn is_connected(&self) -> bool {
        self.state().client.is_some()
    }

    pub fn add_session(&self, process_id: u32) {
        self.state().sessions.insert(process_id);
    }

    /// Checks a statement with the routines that it can run, and returns whether it may change the
    /// schema. `values` are its parameters and literals.
    pub fn check(
        &self,
        usage: &Usage,
        is_write: bool,
        values: &[Vec<u8>],
    ) -> Result<bool, Refusal> {
        let objects = self.objects()?;
        let mut changes_schema = usage.changes_schema || usage.is_dynamic;
        // A relay may end the session that still uses its slot.
        let frees_slot =
            self.has_own_server && usage.names.iter().any(|name| name.object == "active_pid");
        for action in &usage.actions {
            if !(frees_slot && action.reach == Reach::Session(None)) {
                self.permit(action, "", values)?;
            }
        }
        for object in objects.reachable(&usage.names, is_write) {
            changes_schema |= object.usage().changes_schema;
            for action in &object.usage().actions {
                self.permit(action, &format!(" in {}()", object.name.escape_debug()), &[])?;
            }
        }
        let mut named = usage.names.iter().flat_map(|name| objects.find(name));
        if named.any(|routine| routine.usage().runs_variable) {
            for argument in values.iter().map(|value| Usage::of_code(value)) {
                changes_schema |= self.check(&argument, true, &[])?;
            }
        }
        Ok(changes_schema)
    }

    fn permit(&self, action: &Action, place: &str, values: &[Vec<u8>]) -> Result<(), Refusal> {
        let name = format!("{}{place}", action.name);
        match &action.reach {
            Reach::Database(Some(database)) if *database == self.database => Ok(()),
            Reach::Database(Some(database)) if database.starts_with(PREFIX) => {
                Err(Refusal::Server(name))
            }
            Reach::Database(_) | Reach::Shared if self.policy.is_private => Ok(()),
            Reach::Database(_) | Reach::Shared => Err(Refusal::Shared(name)),
            Reach::Session(Some(process)) if self.is_own_session(process, values) => Ok(()),
            Reach::Session(_) | Reach::Server | Reach::Subscription => Err(Refusal::Server(name)),
            Reach::Replication if self.has_own_server => Ok(()),
            Reach::Replication => Err(Refusal::Replication(name)),
            Reach::Machine => Err(Refusal::Machine(name)),
            Reach::Remote if self.policy.allows_remote => Ok(()),
            Reach::Remote => Err(Refusal::Remote(name)),
        }
    }

    /// Some drivers cancel a slow query from another connection, with its process ID.
    fn is_own_session(&self, process: &Operand, values: &[Vec<u8>]) -> bool {
        let ((Operand::Literal(value), _) | (Operand::Parameter(_), [value])) = (process, values)
        else {
            return false;
        };
        let text = str::from_utf8(value).ok().and_then(|text| text.parse().ok());
        let binary = value.iter().fold(0, |number, byte| number << 8 | u32::from(*byte));
        self.state().sessions.contains(&text.unwrap_or(binary))
    }
}
