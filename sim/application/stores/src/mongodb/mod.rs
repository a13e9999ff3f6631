//! MongoDB.

mod bson;
mod bulk;
mod catalog;
mod client;
mod collection;
mod databases;
mod errors;
mod extended_json;
mod file;
mod framing;
mod handshake;
mod login;
mod operation;
mod outcome;
mod reader;
mod script;
mod server;
mod store;
#[cfg(test)]
mod tests;
mod text;
mod wire;

use crate::product::{Product, Variable};

pub static MONGODB: Product = Product {
    placeholders: &[
        "mongodb",
        "mongodb-host",
        "mongodb-port",
        "mongodb-user",
        "mongodb-password",
        "mongodb-database",
    ],
    variables: &[
        Variable {
            value: "{mongodb}",
            names: &[
                "MONGODB_URI",
                "MONGODB_URL",
                "MONGO_URI",
                "MONGO_URL",
                "SPRING_DATA_MONGODB_URI",
                "SPRING_MONGODB_URI",
                "QUARKUS_MONGODB_CONNECTION_STRING",
            ],
        },
        Variable { value: "{mongodb-host}:{mongodb-port}", names: &["QUARKUS_MONGODB_HOSTS"] },
        Variable { value: "{mongodb-host}", names: &["MONGODB_HOST", "MONGO_HOST"] },
        Variable { value: "{mongodb-port}", names: &["MONGODB_PORT", "MONGO_PORT"] },
    ],
    removed_variables: &[],
    ..Product::new(&seedlog_catalog::stores::MONGODB, store::prepare)
};
