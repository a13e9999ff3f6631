//! Checks the options that give each trial a database, such as `--postgres` and `--redis`.

use std::path::{Path, PathBuf};

use seedlog_stores::{MONGODB, MYSQL, POSTGRES, Product, REDIS, S3};
use serde::{Deserialize, Deserializer, Serialize};

use super::format::make_absolute;
use super::{Spec, Test, is_url};

/// The value of an option such as `--redis [FILE]`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(untagged, expecting = "expected true, or the name of a file with the initial data")]
#[non_exhaustive]
pub enum StoreOption {
    Enabled(bool),
    File(String),
}

impl From<String> for StoreOption {
    fn from(file: String) -> StoreOption {
        if file.is_empty() { StoreOption::Enabled(true) } else { StoreOption::File(file) }
    }
}

impl StoreOption {
    fn file(&self) -> Option<&str> {
        if let StoreOption::File(file) = self { Some(file) } else { None }
    }

    pub(super) fn make_path_absolute(&mut self) {
        if let StoreOption::File(file) = self
            && !file.starts_with('{')
            && !is_address(file)
        {
            make_absolute(file);
        }
    }
}

/// Reads the key `postgres`. An empty text stands for an empty database.
pub fn file_or_empty<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    Ok(match StoreOption::deserialize(from)? {
        StoreOption::Enabled(is_enabled) => is_enabled.then(String::new),
        StoreOption::File(file) => Some(file),
    })
}

/// A store of a test.
#[derive(Clone, Copy)]
pub struct StoreChoice<'a> {
    pub product: &'static Product,
    /// The file or the URL with its initial data.
    pub source: Option<&'a str>,
}

#[derive(Debug, thiserror::Error)]
pub enum InvalidStore {
    #[error(
        "{0}: starts a private server, and takes a file instead of an address; for an existing \
         server, pass --tcp {0}=HOST:PORT"
    )]
    Address(&'static str),
    #[error(
        "{option}: --http or --tcp also has the name {name}; remove it to use the private server, \
         or rename it"
    )]
    NameInUse { option: &'static str, name: String },
    #[error("setup: needs a private PostgreSQL server; remove the URL, or use reset instead")]
    SetupOnExistingServer,
    #[error("output-file: expected a path in the trial's directory, such as {{dir}}/orders.jsonl")]
    SharedFile,
    #[error("output-file cannot be combined with check; let that command also print the file")]
    FileAndCheck,
}

fn is_address(text: &str) -> bool {
    is_url(text) || text.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok())
}

/// Returns the stores that some options ask for.
pub fn chosen(spec: &Spec) -> Vec<StoreChoice<'_>> {
    let mut all = Vec::new();
    if let Some(given) = spec.postgres.as_deref() {
        all.push(StoreChoice { product: &POSTGRES, source: (!given.is_empty()).then_some(given) });
    }
    let values = [&spec.mysql, &spec.mongodb, &spec.redis];
    for (product, value) in [&MYSQL, &MONGODB, &REDIS].into_iter().zip(values) {
        if let Some(value) = value.as_ref().filter(|value| **value != StoreOption::Enabled(false)) {
            all.push(StoreChoice { product, source: value.file() });
        }
    }
    all.extend(spec.s3.then_some(StoreChoice { product: &S3, source: None }));
    all
}

pub fn check(spec: &Spec) -> Result<(), InvalidStore> {
    if spec.has_setup() && spec.postgres.as_deref().is_some_and(is_url) {
        return Err(InvalidStore::SetupOnExistingServer);
    } else if !spec.output_file.iter().all(|path| path.starts_with("{dir}/")) {
        return Err(InvalidStore::SharedFile);
    } else if !spec.output_file.is_empty() && spec.check.is_some() {
        return Err(InvalidStore::FileAndCheck);
    }
    for StoreChoice { product, source } in chosen(spec) {
        if *product != POSTGRES && source.is_some_and(is_address) {
            return Err(InvalidStore::Address(product.option));
        }
        for name in spec.service_names() {
            if name == product.name || product.placeholders.contains(&name) {
                return Err(InvalidStore::NameInUse { option: product.option, name: name.into() });
            }
        }
    }
    Ok(())
}

/// Returns the placeholders of the stores and the services.
pub fn placeholders(spec: &Spec) -> Vec<String> {
    let mut all = Vec::new();
    for store in chosen(spec) {
        all.extend(store.product.placeholders.iter().map(ToString::to_string));
    }
    for name in spec.service_names() {
        all.extend(["", "-host", "-port"].map(|suffix| format!("{name}{suffix}")));
    }
    all
}

impl Spec {
    /// Removes a scenario that was parsed as the optional file of a store, as in `--redis a.toml`.
    pub fn take_scenario(&mut self) -> Option<PathBuf> {
        for value in [&mut self.mysql, &mut self.mongodb, &mut self.redis].into_iter().flatten() {
            let path = Path::new(value.file().unwrap_or_default()).to_owned();
            if path.extension().is_some_and(|extension| extension == "toml") {
                *value = StoreOption::Enabled(true);
                return Some(path);
            }
        }
        let file = self.postgres.as_mut().filter(|given| given.ends_with(".toml"))?;
        Some(std::mem::take(file).into())
    }
}

impl Test {
    pub fn stores(&self) -> Vec<StoreChoice<'_>> {
        chosen(&self.spec)
    }

    pub fn products(&self) -> impl DoubleEndedIterator<Item = &'static Product> + Clone {
        self.stores().into_iter().map(|store| store.product)
    }

    pub fn has_stores(&self) -> bool {
        !self.stores().is_empty()
    }

    pub fn has_dependencies(&self) -> bool {
        self.has_stores() || self.spec.service_names().next().is_some()
    }
}
