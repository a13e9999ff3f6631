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

use crate::product::{Idioms, Product, Variable, Words};

pub static MONGODB: Product = Product {
    name: "MongoDB",
    option: "mongodb",
    usage: "--mongodb",
    default_port: 27017,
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
    words: Words {
        table: "collection",
        row: "document",
        transaction: "transaction",
        error_code: "error",
    },
    idioms: Idioms {
        insert_once: "an upsert whose _id or unique key comes from the input",
        atomic_update: "$inc, or a version in the filter of the update",
        atomic_writes: "one transaction or one document",
        confirmed_writes: "the write concern w=majority",
    },
    errors: errors::ERRORS,
    not_tested: &[
        "the rollback of writes with w=1 after a failover",
        "stale reads from a secondary",
    ],
    prepare: store::prepare,
};
