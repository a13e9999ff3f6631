//! Prepares the stores of a test from their files.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use seedlog_stores::{InitialData, Product, Settings, Store, StoreError, StoreErrorKind};

use crate::shell::with_variables;
use crate::spec::{StoreChoice, Test, is_url};

const MAX_FILE: u64 = 256 << 20;

pub struct PreparedStore {
    pub product: &'static Product,
    pub store: Box<dyn Store>,
}

/// Reads all files before the first server starts, so that a mistake is reported at once.
pub fn prepare_stores(
    test: &Test,
    progress: &dyn Fn(&str),
    is_interrupted: fn() -> bool,
) -> Result<Vec<PreparedStore>, StoreError> {
    let data = test.stores().into_iter().map(|choice| initial_data(choice, &test.directory));
    let data: Vec<InitialData> = data.collect::<Result<_, _>>()?;
    let mut all = Vec::new();
    for (product, data) in test.products().zip(data) {
        progress(&format!("preparing {}", product.name));
        let mut settings = Settings::new(data, is_interrupted);
        settings.allows_remote = test.spec.allow_remote;
        settings.accepts_any_login = test.is_isolated();
        settings.passwords = test.secrets.passwords();
        all.push(PreparedStore { product, store: (product.prepare)(&settings)? });
    }
    Ok(all)
}

/// Returns the one server that may be the user's own.
pub fn postgres_server(stores: &[PreparedStore]) -> Option<&seedlog_postgres::Server> {
    stores.iter().find_map(|prepared| prepared.store.postgres())
}

fn invalid(message: String) -> StoreError {
    StoreError::new(StoreErrorKind::InitialData, message)
}

fn initial_data(choice: StoreChoice<'_>, directory: &Path) -> Result<InitialData, StoreError> {
    let Some(given) = choice.source else { return Ok(InitialData::Empty) };
    let name = with_variables(given);
    if is_url(given) {
        return Ok(InitialData::Url(name));
    }
    let path = directory.join(&name);
    let mut bytes = Vec::new();
    let read = File::open(&path).and_then(|file| file.take(MAX_FILE + 1).read_to_end(&mut bytes));
    let size = read.map_err(|error| {
        let hint = format!("give --{} a file with the initial data", choice.product.option);
        invalid(format!("{name}: cannot be read")).with_source(error).with_hint(hint)
    })?;
    if size.try_into().is_ok_and(|size: u64| size > MAX_FILE) {
        return Err(invalid(format!("{name}: has more than 256 MiB"))
            .with_hint("keep only the schema and the data that the application needs"));
    }
    if bytes.starts_with(b"PGDMP") {
        return Err(invalid(format!("{name}: is an archive"))
            .with_hint("convert it with `pg_restore -O -x -f OUT.sql`"));
    }
    let text = seedlog_text::decode(&bytes).map_err(|seedlog_text::DecodeError { line }| {
        invalid(format!("{name}:{line}: is not UTF-8 text"))
            .with_hint("save it as plain text in UTF-8, with binary values in hexadecimal")
    })?;
    Ok(InitialData::File { path, text })
}
