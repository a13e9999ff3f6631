//! Prepares a data directory once, and starts a server with a copy of it for each trial.

use std::any::Any;
use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use nix::sys::signal::Signal;
use seedlog_clock::Clock;
use seedlog_proxy::Framing;
use seedlog_supervisor::{Directory, ServerProcess};

use super::client::Client;
use super::databases::Databases;
use super::environment::placeholders;
use super::image::Image;
use super::load::{Contents, DEFAULT_DATABASE};
use super::programs::Programs;
use super::reader::TableReader;
use super::sequences::advance_all;
use super::server::{Launcher, address, exit_reason, start_failure};
use super::session::Session;
use crate::SqlSession;
use crate::error::{StoreError, StoreErrorKind};
use crate::snapshot::{Reader, Snapshot};
use crate::store::{Facts, InitialData, Placeholders, Settings, Store, TrialStore, own_server};

/// A new server knows no time zone by name, but drivers and ORMs select this one.
const DEFINE_UTC: &str = "INSERT mysql.time_zone VALUES (1, 'N');
    INSERT mysql.time_zone_name VALUES ('UTC', 1), ('Etc/UTC', 1), ('GMT', 1);
    INSERT mysql.time_zone_transition_type VALUES (1, 0, 0, 0, 'UTC')";

pub fn prepare(settings: &Settings) -> Result<Box<dyn Store>, StoreError> {
    let (path, text) = match &settings.data {
        InitialData::Empty => (Path::new(""), ""),
        InitialData::File { path, text } => (path.as_path(), text.as_str()),
        InitialData::Url(_) => {
            return Err(StoreError::new(StoreErrorKind::Unsupported, "--mysql takes no URL")
                .with_hint("give it the output of mysqldump, or use --tcp for your own server"));
        }
    };
    let launcher = Launcher {
        programs: Programs::find()?,
        directory: Directory::create("mysql").map_err(start_failure)?,
        is_interrupted: settings.is_interrupted,
    };
    let contents = Arc::new(fill_directory(&launcher, path, text)?);
    let image = Image::scan(launcher.directory.data.clone()).map_err(start_failure)?;
    Ok(Box::new(Template { launcher, image, contents, trials: AtomicUsize::new(0) }))
}

fn fill_directory(launcher: &Launcher, path: &Path, text: &str) -> Result<Contents, StoreError> {
    let data = &launcher.directory.data;
    let clock = Clock::real();
    launcher.initialize(data)?;
    let mut process = launcher.start(data, &clock)?;
    let mut loader =
        Client::connect_with_defaults(&address(data), &clock).map_err(start_failure)?;
    // MySQL would update the views of `sys` at every start.
    let setup = format!(
        "{}; {DEFINE_UTC}; SET GLOBAL event_scheduler = OFF; DROP DATABASE IF EXISTS sys;
        CREATE DATABASE {DEFAULT_DATABASE}; USE {DEFAULT_DATABASE}",
        launcher.programs.account_sql()
    );
    loader.execute(&setup).map_err(start_failure)?;
    let mut contents = Contents::load(loader, path, text, launcher.is_interrupted)?;
    Client::connect(&address(data), &clock)
        .and_then(|mut client| contents.inspect(&mut client))
        .map_err(read_failure)?;
    shut_down(&mut process, data)?;
    Ok(contents)
}

fn shut_down(process: &mut ServerProcess, data: &Path) -> Result<(), StoreError> {
    match process.stop(Signal::SIGTERM).map_err(start_failure)? {
        status if status.success() => Ok(()),
        status => Err(start_failure(exit_reason(data, status))),
    }
}

fn read_failure(source: impl Into<Box<dyn Error + Send + Sync>>) -> StoreError {
    StoreError::new(StoreErrorKind::Read, "cannot read the tables of MySQL").with_source(source)
}

struct Template {
    launcher: Launcher,
    image: Image,
    contents: Arc<Contents>,
    trials: AtomicUsize,
}

impl Store for Template {
    fn start_trial(&self, clock: &Clock) -> Result<Box<dyn TrialStore>, StoreError> {
        let number = seedlog_clock::next_copy_number(&self.trials);
        let data = self.launcher.directory.path.join(number.to_string());
        self.image.copy_to(&data).map_err(start_failure)?;
        let process = self.launcher.start(&data, clock)?;
        let databases = Arc::new(Databases::new(address(&data), clock, self.contents.clone()));
        let mut client = databases.connect().map_err(start_failure)?;
        for setting in &self.contents.settings {
            client.execute(setting).map_err(start_failure)?;
        }
        let reader = TableReader::default();
        Ok(Box::new(TrialServer { number, data, process, databases, client, reader }))
    }

    fn keep(&mut self, trial: Box<dyn TrialStore>) -> Result<(), StoreError> {
        let mut server = own_server::<TrialServer>(trial);
        let mut contents = Contents {
            database: server.databases.main(),
            settings: self.contents.settings.clone(),
            has_fixed_name: true,
            ..Contents::default()
        };
        contents.inspect(&mut server.client).map_err(read_failure)?;
        shut_down(&mut server.process, &server.data)?;
        let data = &self.launcher.directory.data;
        fs::remove_dir_all(data)
            .and_then(|()| fs::rename(&server.data, data))
            .map_err(start_failure)?;
        self.image = Image::scan(data.clone()).map_err(start_failure)?;
        self.contents = contents.into();
        Ok(())
    }
}

struct TrialServer {
    number: usize,
    data: PathBuf,
    process: ServerProcess,
    databases: Arc<Databases>,
    client: Client,
    reader: TableReader,
}

impl Reader for TrialServer {
    fn read(&mut self) -> Result<Option<Snapshot>, StoreError> {
        if let Some(status) = self.process.try_wait().map_err(read_failure)? {
            return Err(read_failure(exit_reason(&self.data, status)));
        }
        self.reader.read(&mut self.client, &self.databases).map_err(read_failure)
    }
}

impl TrialStore for TrialServer {
    fn into_any(self: Box<Self>) -> Option<Box<dyn Any>> {
        Some(self)
    }

    fn framing(&self) -> Arc<dyn Framing> {
        self.databases.clone()
    }

    fn sql_session(&self) -> Option<Box<dyn SqlSession>> {
        Some(Box::new(Session::new(self.databases.clone())))
    }

    fn placeholders(&self) -> Placeholders {
        let database = self.databases.initial.database.clone();
        Box::new(move |proxy| placeholders(proxy, &database))
    }

    fn prepare(&mut self, keeps_ids_short: bool) -> Result<Facts, StoreError> {
        let catalog = self.databases.catalog().map_err(read_failure)?;
        let advanced_sequences =
            advance_all(&mut self.client, &catalog, self.number, keeps_ids_short)
                .map_err(read_failure)?;
        let mut referring_tables: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for reference in &catalog.references {
            let parent = catalog.relations[reference.parent].name.clone();
            let child = catalog.relations[reference.child].name.clone();
            referring_tables.entry(parent).or_default().push(child);
        }
        Ok(Facts { advanced_sequences, referring_tables, ..Facts::default() })
    }
}

impl Drop for TrialServer {
    fn drop(&mut self) {
        let _ = self.process.stop(Signal::SIGKILL);
        let _ = fs::remove_dir_all(&self.data);
    }
}
