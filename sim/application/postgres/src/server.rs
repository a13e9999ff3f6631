//! A private or an existing server, prepared for trials.

use std::env;
use std::path::Path;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};

use seedlog_clock::{Clock, lock};

use crate::client::{Address, Client, Login, code};
use crate::database::{Database, Template};
use crate::error::ServerError;
use crate::load::load;
use crate::objects::Objects;
use crate::original::{NewRows, Original};
use crate::password::Password;
use crate::private::Private;
use crate::programs::Programs;
use crate::reader::Baseline;
use crate::run::Run;
use crate::scope::{Policy, Scope};
use crate::snapshot::Snapshot;
use crate::url::{Url, UrlError};
use crate::{MIN_VERSION, PREFIX, directory, script};

/// The first version in which `CREATE DATABASE` has the `STRATEGY` option.
const STRATEGY_VERSION: usize = 15;
/// Returns the major version, and the number of connections that the role can still open.
const STATUS: &str = "
    SELECT current_setting('server_version_num')::int / 10000, greatest(0, least(
        current_setting('max_connections')::int
            - current_setting('superuser_reserved_connections')::int
            - coalesce(current_setting('reserved_connections', true)::int, 0)
            - (SELECT sum(numbackends) FROM pg_stat_database WHERE datid <> 0),
        (SELECT rolconnlimit - (SELECT count(*) FROM pg_stat_activity WHERE usename = rolname)
        FROM pg_roles WHERE rolname = session_user AND rolconnlimit >= 0 AND NOT rolsuper)))";

/// Removes a private server, or the databases of the run from an existing one.
struct Cleanup {
    run: Run,
    private: Option<Private>,
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        if self.private.is_none() {
            let _ = self.run.end();
        }
    }
}

/// A server with a template. Dropping it removes all copies, including those that are in use.
pub struct Server {
    template: Arc<Template>,
    copies: AtomicUsize,
    free_connections: usize,
    policy: Policy,
    /// The objects with which each copy starts.
    objects: Arc<Objects>,
    original: Mutex<Original>,
    /// Only a private server has one.
    snapshot: Option<Snapshot>,
    cleanup: Cleanup,
}

impl Server {
    /// Starts a private server, and loads `sql`, which is the content of `file` in UTF-8.
    pub fn start(sql: &[u8], file: &Path, is_interrupted: fn() -> bool) -> Result<Server, String> {
        Server::load(sql, file, false, is_interrupted)
    }

    /// Is like [`Server::start`]. With `allows_remote`, the file may reach other systems.
    pub fn load(
        sql: &[u8],
        file: &Path,
        allows_remote: bool,
        is_interrupted: fn() -> bool,
    ) -> Result<Server, String> {
        Server::start_private(sql, file, allows_remote, is_interrupted)
            .map_err(|error| error.to_string())
    }

    fn start_private(
        sql: &[u8],
        file: &Path,
        allows_remote: bool,
        is_interrupted: fn() -> bool,
    ) -> Result<Server, ServerError> {
        if !allows_remote {
            script::check(sql, file)?;
        }
        let sql = &script::adapt(sql, file)?;
        interruptible(is_interrupted, || {
            let programs = Programs::find()?;
            let directory = directory::create(&programs).map_err(ServerError::Io)?;
            let mut private = Private::start(&programs, directory, is_interrupted)
                .map_err(|error| programs.failure(error))?;
            let source = load(&programs, &private.directory, sql, file, is_interrupted)?;
            let failure =
                |error| ServerError::ConnectAfterLoad { file: file.into(), source: error };
            let password = Password::new(random_id()? + &random_id()?);
            private.require_password(&source, password).map_err(failure)?;
            let client = private.login.connect(&source, is_interrupted).map_err(failure)?;
            Server::prepare(client, private.login.clone(), source, Some(private), allows_remote)
        })
    }

    /// Connects to an existing server, and copies the database of the URL without changing it.
    pub fn connect(
        url: &str,
        allows_remote: bool,
        is_interrupted: fn() -> bool,
    ) -> Result<Server, String> {
        Server::open_existing(url, allows_remote, is_interrupted).map_err(|error| error.to_string())
    }

    fn open_existing(
        url: &str,
        allows_remote: bool,
        is_interrupted: fn() -> bool,
    ) -> Result<Server, ServerError> {
        let url = Url::parse(url, |name| env::var(name).ok())?;
        let address = match url.local_address() {
            Err(UrlError::NotLocal { .. }) if allows_remote => url.remote_address()?,
            address => address?,
        };
        let login = Login { address, user: url.user.clone(), password: url.password.clone() };
        interruptible(is_interrupted, || {
            let client = login.connect(&url.database, is_interrupted);
            let client = client.map_err(|source| ServerError::Connect {
                host: url.host,
                port: url.port,
                source,
            })?;
            Server::prepare(client, login, url.database, None, allows_remote)
        })
    }

    fn prepare(
        mut client: Client,
        login: Login,
        source: String,
        private: Option<Private>,
        allows_remote: bool,
    ) -> Result<Server, ServerError> {
        let failure = |error| ServerError::Query { source: error };
        let status = client.query_one(STATUS).map_err(failure)?;
        let options = match status.number(0) {
            version @ ..MIN_VERSION => {
                return Err(ServerError::TooOld { version });
            }
            // This strategy forces checkpoints, which are cheap only without fsync.
            STRATEGY_VERSION.. if private.is_some() => "STRATEGY FILE_COPY",
            _ => "",
        };
        let policy =
            Policy { is_private: private.is_some(), allows_remote, accepts_any_login: false };
        let objects = Arc::new(Objects::read(&mut client).map_err(failure)?);
        policy.check(&objects).map_err(|refusal| ServerError::Refused {
            database: source.clone(),
            source: refusal.into(),
        })?;
        let is_interrupted = client.is_interrupted;
        let run = Run { login, id: random_id()?, source, options, is_interrupted };
        let mut cleanup = Cleanup { run: run.clone(), private };
        let mut control = run.begin(client).map_err(|error| match error.code() {
            Some(code::INSUFFICIENT_PRIVILEGE) => {
                ServerError::CannotCreateDatabases { role: run.login.user.clone() }
            }
            _ => ServerError::Setup { database: run.control(), source: error },
        })?;
        let template = Arc::new(Template::create(run.clone(), &mut control)?);
        let mut snapshot = None;
        if let Some(private) = &mut cleanup.private {
            template.copy(&run.snapshot())?;
            let taken = Snapshot::take(private, run.snapshot(), &run.source);
            snapshot = Some(taken.map_err(|error| private.programs.failure(error))?);
            control = run.connect_control().map_err(failure)?;
        }
        Ok(Server {
            template,
            copies: AtomicUsize::new(0),
            free_connections: status.number(1),
            policy,
            objects,
            original: Mutex::new(Original::new(&run, control).map_err(failure)?),
            snapshot,
            cleanup,
        })
    }

    /// Makes the servers of trials accept any user and password. It leaves an existing server as
    /// it is.
    pub fn accept_any_login(&mut self) -> std::io::Result<()> {
        let Some(private) = &self.cleanup.private else { return Ok(()) };
        self.policy.accepts_any_login = true;
        private.trust_all()
    }

    pub fn address(&self) -> Address {
        self.template.run.login.address.clone()
    }

    pub fn user(&self) -> &str {
        &self.template.run.login.user
    }

    /// Returns the password, which may be empty.
    pub fn password(&self) -> &str {
        self.template.run.login.password.expose()
    }

    /// Returns how many connections were available at the start. Each [`Database`] uses one.
    pub fn free_connections(&self) -> usize {
        self.free_connections
    }

    /// Returns the catalog and the limits of an unused copy.
    pub fn scope(&self, database: &Database, clock: &Clock) -> Scope {
        let run = database.run.clone();
        let own_server = database.has_own_server().then(|| database.availability.clone());
        Scope::new(
            run,
            database.name(),
            self.policy,
            self.objects.clone(),
            clock.clone(),
            own_server,
        )
    }

    /// Returns the pattern of the test's databases, unless they disappear with a private server.
    pub fn created_databases(&self) -> Option<String> {
        (!self.policy.is_private).then(|| format!("{PREFIX}{}_*", self.template.run.id))
    }

    /// Returns the name of the database that is copied.
    pub fn original(&self) -> &str {
        &self.template.run.source
    }

    /// Returns what has been written to the user's own database, as far as it can be read.
    pub fn new_rows_in_original(&self) -> Vec<NewRows> {
        if self.policy.is_private {
            return Vec::new();
        }
        let mut original = lock(&self.original);
        original
            .new_rows(&self.template.run)
            .inspect_err(|error| tracing::warn!(%error, "cannot read the original database"))
            .unwrap_or_default()
    }

    /// Creates a copy of the template.
    pub fn copy(&self) -> Result<Database, String> {
        let number = seedlog_clock::next_copy_number(&self.copies);
        let name = self.template.run.copy(number);
        self.template.copy(&name).map_err(|error| error.to_string())?;
        Ok(Database::new(&self.template, name, number, None))
    }

    /// Makes a copy with its own server the template of [`Server::copy_for_trial`]. No other copy
    /// may exist.
    pub fn replace_template(&mut self, copy: Database) -> Result<(), String> {
        self.take_over(copy).map_err(|error| error.to_string())
    }

    fn take_over(&mut self, copy: Database) -> Result<(), ServerError> {
        let failure = |error| ServerError::Query { source: error };
        let mut client = copy.run.connect(copy.name()).map_err(failure)?;
        let objects = Objects::read(&mut client).map_err(failure)?;
        self.policy.check(&objects).map_err(|refusal| ServerError::Refused {
            database: self.original().into(),
            source: refusal.into(),
        })?;
        let baseline = Baseline::read(client).map_err(failure)?;
        let client = copy.run.connect(copy.name()).map_err(failure)?;
        let snapshot = self.snapshot.as_ref().expect("the server is private");
        snapshot
            .replace(copy.into_server().expect("it has its own server"), client)
            .map_err(failure)?;
        Arc::get_mut(&mut self.template).expect("no other copy exists").baseline = baseline;
        self.objects = objects.into();
        Ok(())
    }

    /// Creates a copy of the template. If the server is private, the copy has its own.
    pub fn copy_for_trial(&self, clock: &Clock) -> Result<Database, String> {
        let Some(private) = &self.cleanup.private else { return self.copy() };
        let Some(snapshot) = &self.snapshot else { return self.copy() };
        let number = seedlog_clock::next_copy_number(&self.copies);
        let server = snapshot.start(private, number, clock).map_err(|error| {
            if clock.is_simulated() {
                ServerError::SimulatedClock { source: error }
            } else {
                private.programs.failure(error)
            }
        });
        let server = server.map_err(|error| error.to_string())?;
        Ok(Database::new(&self.template, snapshot.database.clone(), number, Some(server)))
    }
}

/// Replaces an error that follows an interruption, because its advice would mislead.
fn interruptible(
    is_interrupted: fn() -> bool,
    open: impl FnOnce() -> Result<Server, ServerError>,
) -> Result<Server, ServerError> {
    open().map_err(|error| if is_interrupted() { ServerError::Interrupted } else { error })
}

fn random_id() -> Result<String, ServerError> {
    seedlog_supervisor::random_id().map_err(ServerError::Io)
}
