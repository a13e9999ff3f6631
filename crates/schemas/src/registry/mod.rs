//! An in-memory schema registry with Confluent's REST API.

mod entry;
mod response;
mod routes;
mod store;

pub use response::Response;
pub use store::Registry;
