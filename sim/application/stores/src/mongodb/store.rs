//! Prepares the data once, and starts a server with a copy of it for each trial.

use std::any::Any;
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use nix::sys::signal::Signal;
use seedlog_clock::Clock;
use seedlog_proxy::Framing;
use seedlog_scram::Passwords;
use seedlog_supervisor::ServerProcess;

use super::client::{Client, ClientError};
use super::databases::{Databases, Template};
use super::file;
use super::framing::MongoFraming;
use super::reader::OplogReader;
use super::script::Script;
use super::server::{Launcher, address, start_error};
use crate::error::{StoreError, StoreErrorKind};
use crate::snapshot::{Reader, Snapshot};
use crate::store::{
    InitialData, Placeholders, Settings, Store, TrialStore, own_server, url_encoded,
};

/// The user and the password for an application that insists on a login.
const LOGIN: &str = "test";

pub fn prepare(settings: &Settings) -> Result<Box<dyn Store>, StoreError> {
    let mut script = None;
    let mut steps = Vec::new();
    match &settings.data {
        InitialData::Empty => {}
        InitialData::File { path, text } if path.extension().is_some_and(|end| end == "js") => {
            script = Some(Script::new(path, text, settings)?);
        }
        InitialData::File { path, text } => steps = file::parse(path, text)?,
        InitialData::Url(_) => {
            let error = StoreError::new(StoreErrorKind::InitialData, "--mongodb takes no URL");
            return Err(error.with_hint("leave it out, or use --tcp for an existing server"));
        }
    }
    let mut launcher = Launcher::new(settings.is_interrupted)?;
    let mut process = launcher.initialize()?;
    let mut client = Client::connect(&address(&launcher.directory.data)).map_err(start_error)?;
    if let Some(script) = script {
        script.run(&launcher.directory)?;
    } else if let InitialData::File { path, .. } = &settings.data {
        steps.iter().try_for_each(|step| step.run(&mut client, path))?;
    }
    let template = Arc::new(Template::read(&mut client).map_err(start_error)?);
    launcher.shut_down(&mut process, client).map_err(start_error)?;
    let passwords = Passwords::new(settings.passwords.clone());
    Ok(Box::new(MongoStore { launcher, template, passwords, trials: AtomicUsize::new(0) }))
}

struct MongoStore {
    launcher: Launcher,
    template: Arc<Template>,
    passwords: Passwords,
    trials: AtomicUsize,
}

impl Store for MongoStore {
    fn start_trial(&self, clock: &Clock) -> Result<Box<dyn TrialStore>, StoreError> {
        let number = seedlog_clock::next_copy_number(&self.trials);
        let data = self.launcher.directory.path.join(number.to_string());
        let process = self.launcher.start_copy(&data, clock)?;
        let template = self.template.clone();
        let passwords = self.passwords.clone();
        let databases = Arc::new(Databases { template, passwords, ..Databases::default() });
        let client = Client::connect(&address(&data)).map_err(start_error)?;
        let reader = OplogReader::new(client, clock, databases.clone()).map_err(start_error)?;
        Ok(Box::new(TrialServer { process, data, databases, reader }))
    }

    fn keep(&mut self, trial: Box<dyn TrialStore>) -> Result<(), StoreError> {
        let mut server = own_server::<TrialServer>(trial);
        let mut client = Client::connect(&address(&server.data)).map_err(start_error)?;
        self.template = Template::read(&mut client).map_err(start_error)?.into();
        self.launcher.shut_down(&mut server.process, client).map_err(start_error)?;
        let data = &self.launcher.directory.data;
        fs::remove_dir_all(data).and_then(|()| fs::rename(&server.data, data)).map_err(start_error)
    }
}

struct TrialServer {
    process: ServerProcess,
    data: PathBuf,
    databases: Arc<Databases>,
    reader: OplogReader,
}

fn read_failure(error: ClientError) -> StoreError {
    StoreError::new(StoreErrorKind::Read, "cannot read from MongoDB").with_source(error)
}

impl Reader for TrialServer {
    fn read(&mut self) -> Result<Option<Snapshot>, StoreError> {
        self.reader.read().map_err(read_failure)
    }
}

impl TrialStore for TrialServer {
    fn into_any(self: Box<Self>) -> Option<Box<dyn Any>> {
        Some(self)
    }

    fn framing(&self) -> Arc<dyn Framing> {
        Arc::new(MongoFraming::new(address(&self.data), self.databases.clone()))
    }

    fn read_all(&mut self) -> Result<Option<Snapshot>, StoreError> {
        self.reader.read_all().map_err(read_failure)
    }

    fn placeholders(&self) -> Placeholders {
        let database = self.databases.template.database.clone();
        Box::new(move |proxy| {
            BTreeMap::from([
                ("mongodb", format!("mongodb://{proxy}/{}", url_encoded(&database))),
                ("mongodb-host", proxy.ip().to_string()),
                ("mongodb-port", proxy.port().to_string()),
                ("mongodb-user", LOGIN.into()),
                ("mongodb-password", LOGIN.into()),
                ("mongodb-database", database.clone()),
            ])
        })
    }
}

impl Drop for TrialServer {
    fn drop(&mut self) {
        let _ = self.process.stop(Signal::SIGKILL);
        let _ = fs::remove_dir_all(&self.data);
    }
}
