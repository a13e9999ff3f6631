//! PostgreSQL. Its server is in `seedlog_postgres`, and its framing in `seedlog_proxy`.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog_clock::Clock;
use seedlog_postgres::{Database, Scope, Server};
use seedlog_proxy::{Framing, ServerClock, Upstream};

use crate::SqlSession;
use crate::error::{StoreError, StoreErrorKind};
use crate::product::{Product, Variable};
use crate::snapshot::{Reader, Row, Snapshot, Table};
use crate::store::{
    Facts, InitialData, Placeholders, Settings, Store, TrialStore, own_server, url_encoded,
};

pub static POSTGRES: Product = Product {
    placeholders: &[
        "postgres",
        "postgres-jdbc",
        "postgres-host",
        "postgres-port",
        "postgres-user",
        "postgres-password",
        "postgres-database",
    ],
    variables: VARIABLES,
    // Go's lib/pq refuses to connect if PGGSSENCMODE has any value.
    removed_variables: &["PGGSSENCMODE", "PGHOSTADDR", "PGSERVICE"],
    ..Product::new(&seedlog_catalog::stores::POSTGRES, prepare)
};

const VARIABLES: &[Variable] = &[
    Variable {
        value: "{postgres}",
        names: &["DATABASE_URL", "POSTGRES_URL", "QUARKUS_DATASOURCE_REACTIVE_URL"],
    },
    Variable { value: "r2dbc:{postgres}", names: &["SPRING_R2DBC_URL"] },
    Variable {
        value: "{postgres-jdbc}",
        names: &["JDBC_DATABASE_URL", "SPRING_DATASOURCE_URL", "QUARKUS_DATASOURCE_JDBC_URL"],
    },
    Variable { value: "{postgres-host}", names: &["PGHOST", "POSTGRES_HOST"] },
    Variable { value: "{postgres-port}", names: &["PGPORT", "POSTGRES_PORT"] },
    Variable { value: "{postgres-database}", names: &["PGDATABASE", "POSTGRES_DB"] },
    Variable {
        value: "{postgres-user}",
        names: &[
            "PGUSER",
            "POSTGRES_USER",
            "SPRING_DATASOURCE_USERNAME",
            "QUARKUS_DATASOURCE_USERNAME",
        ],
    },
    Variable {
        value: "{postgres-password}",
        names: &[
            "PGPASSWORD",
            "POSTGRES_PASSWORD",
            "SPRING_DATASOURCE_PASSWORD",
            "QUARKUS_DATASOURCE_PASSWORD",
        ],
    },
    Variable { value: "disable", names: &["PGSSLMODE"] },
];

fn prepare(settings: &Settings) -> Result<Box<dyn Store>, StoreError> {
    let Settings { allows_remote, is_interrupted, .. } = *settings;
    let server = match &settings.data {
        InitialData::Empty => Server::load(b"", "".as_ref(), allows_remote, is_interrupted),
        InitialData::File { path, text } => {
            Server::load(text.as_bytes(), path, allows_remote, is_interrupted)
        }
        InitialData::Url(url) => Server::connect(url, allows_remote, is_interrupted),
    };
    match server {
        Ok(mut server) => {
            if settings.accepts_any_login {
                let result = server.accept_any_login();
                result.map_err(|error| server_error("cannot configure PostgreSQL", error))?;
            }
            Ok(Box::new(server))
        }
        Err(_) if is_interrupted() => Err(StoreError::interrupted()),
        Err(message) => Err(StoreError::new(StoreErrorKind::InitialData, message)),
    }
}

impl Store for Server {
    fn start_trial(&self, clock: &Clock) -> Result<Box<dyn TrialStore>, StoreError> {
        let database = self
            .copy_for_trial(clock)
            .map_err(|message| StoreError::new(StoreErrorKind::Start, message))?;
        Ok(Box::new(Trial {
            scope: Arc::new(Server::scope(self, &database, clock)),
            database,
            clock: clock.clone(),
            user: self.user().into(),
            password: self.password().into(),
        }))
    }

    fn keep(&mut self, trial: Box<dyn TrialStore>) -> Result<(), StoreError> {
        self.replace_template(own_server::<Trial>(trial).database)
            .map_err(|message| StoreError::new(StoreErrorKind::InitialData, message))
    }

    fn postgres(&self) -> Option<&Server> {
        Some(self)
    }
}

struct Trial {
    scope: Arc<Scope>,
    database: Database,
    clock: Clock,
    user: String,
    password: String,
}

impl Reader for Trial {
    fn read(&mut self) -> Result<Option<Snapshot>, StoreError> {
        let _hold = (!self.database.has_own_server()).then(|| self.clock.hold());
        let tables = self.database.read().map_err(read_error)?;
        Ok(tables.map(|tables| Snapshot::new(tables.into_iter().map(convert).collect())))
    }
}

impl TrialStore for Trial {
    fn into_any(self: Box<Self>) -> Option<Box<dyn Any>> {
        Some(self)
    }

    fn framing(&self) -> Arc<dyn Framing> {
        let address = self.database.address();
        Upstream::Postgres { address, database: self.database.name().into() }.into_framing()
    }

    fn placeholders(&self) -> Placeholders {
        let user = url_encoded(&self.user);
        let password = url_encoded(&self.password);
        let database = self.database.name().to_owned();
        let login = [
            ("postgres-user", self.user.clone()),
            ("postgres-password", self.password.clone()),
            ("postgres-database", database.clone()),
        ];
        Box::new(move |proxy| {
            let mut values = BTreeMap::from([
                ("postgres", format!("postgresql://{user}:{password}@{proxy}/{database}")),
                (
                    "postgres-jdbc",
                    format!("jdbc:postgresql://{proxy}/{database}?user={user}&password={password}"),
                ),
                ("postgres-host", proxy.ip().to_string()),
                ("postgres-port", proxy.port().to_string()),
            ]);
            values.extend(login.clone());
            values
        })
    }

    fn checks_logins(&self) -> bool {
        !self.scope.accepts_any_login()
    }

    fn server_clock(&self) -> ServerClock {
        if self.database.has_own_server() { ServerClock::Shared } else { ServerClock::Own }
    }

    fn scope(&self) -> Option<Arc<Scope>> {
        Some(self.scope.clone())
    }

    fn prepare(&mut self, keeps_ids_short: bool) -> Result<Facts, StoreError> {
        let database = &self.database;
        Ok(Facts {
            advanced_sequences: database.advance_sequences(keeps_ids_short).map_err(read_error)?,
            unlogged_tables: database.unlogged_tables().map_err(read_error)?,
            referring_tables: database.referring_tables().map_err(read_error)?,
        })
    }

    fn sql_session(&self) -> Option<Box<dyn SqlSession>> {
        Some(self.database.session())
    }

    fn dump(&self) -> Option<Result<String, StoreError>> {
        Some(self.database.dump().map_err(|error| server_error("cannot run pg_dump", error)))
    }

    fn can_crash(&self) -> bool {
        self.database.has_own_server()
    }

    fn delay_flush(&mut self, is_delayed: bool) -> Result<(), StoreError> {
        let result = self.database.delay_flush(is_delayed);
        result.map_err(|error| server_error("cannot signal PostgreSQL's WAL writer", error))
    }

    fn crash(&mut self) -> Result<(), StoreError> {
        self.database.crash().map_err(|error| server_error("cannot stop PostgreSQL", error))
    }

    fn recover(&mut self) -> Result<(), StoreError> {
        let result = self.database.recover();
        result.map_err(|error| server_error("PostgreSQL did not recover from its crash", error))
    }
}

fn convert(table: seedlog_postgres::Table) -> Arc<Table> {
    let rows = table.rows.into_iter().map(Row::new).collect();
    Arc::new(Table { name: table.name, columns: table.columns, rows })
}

fn read_error(message: String) -> StoreError {
    StoreError::new(StoreErrorKind::Read, message)
}

fn server_error(message: &str, source: std::io::Error) -> StoreError {
    StoreError::new(StoreErrorKind::Start, message).with_source(source)
}
