//! The databases that a test gives to an application, behind one interface.
//!
//! A [`Product`] describes one kind of database, and prepares a [`Store`] once for a test. That
//! starts a [`TrialStore`] for each trial, which has a framing for its proxies and returns a
//! [`Snapshot`] of its data. Each product is one module, and one entry in [`PRODUCTS`].
//!
//! This crate is internal. Use the `sim` command.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it runs real servers")]

mod error;
mod mongodb;
mod mysql;
mod pattern;
mod postgres;
mod product;
mod records;
mod redis;
mod s3;
mod snapshot;
mod store;

pub use error::{StoreError, StoreErrorKind};
pub use mongodb::MONGODB;
pub use mysql::MYSQL;
pub use postgres::POSTGRES;
pub use product::{ErrorCode, Idioms, Product, Site, Variable, Words};
pub use records::{decoder_for, records_so_far};
pub use redis::REDIS;
pub use s3::S3;
pub use seedlog_postgres::{QueryError, ResultColumn, ResultSet, SqlSession, ValueKind};
pub use seedlog_proxy::ErrorKind;
pub use seedlog_supervisor::lock_spawning;
pub use snapshot::{Column, Reader, Row, Snapshot, Table};
pub use store::{Facts, InitialData, Placeholders, Settings, Store, TrialStore, url_encoded};

/// If two products of a test have the same variable, the earlier one sets it.
pub static PRODUCTS: &[&Product] = &[&POSTGRES, &MYSQL, &MONGODB, &REDIS, &S3];

/// Returns the product with a name such as `MySQL`.
pub fn product_named(name: &str) -> Option<&'static Product> {
    PRODUCTS.iter().copied().find(|product| product.name == name)
}
