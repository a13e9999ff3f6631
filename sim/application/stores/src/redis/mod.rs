//! Redis and Valkey.
//!
//! The server writes each change to its append-only file before it responds. The proxies run one
//! write at a time and then read that file, so they know what each command and script has changed.

mod catalog;
mod client;
mod command;
mod connection;
mod journal;
mod keyspace;
mod server;
mod statements;
mod tables;
#[cfg(test)]
mod tests;
mod tracker;

use crate::product::{Product, Variable};

pub static REDIS: Product = Product {
    placeholders: &["redis", "redis-host", "redis-port"],
    variables: &[
        Variable {
            value: "{redis}",
            names: &[
                "REDIS_URL",
                "REDIS_URI",
                "VALKEY_URL",
                "SPRING_DATA_REDIS_URL",
                "SPRING_REDIS_URL",
                "QUARKUS_REDIS_HOSTS",
            ],
        },
        Variable {
            value: "{redis-host}",
            names: &["REDIS_HOST", "SPRING_DATA_REDIS_HOST", "SPRING_REDIS_HOST"],
        },
        Variable {
            value: "{redis-port}",
            names: &["REDIS_PORT", "SPRING_DATA_REDIS_PORT", "SPRING_REDIS_PORT"],
        },
        Variable { value: "{redis-host}:{redis-port}", names: &["REDIS_ADDR"] },
    ],
    removed_variables: &[
        "SPRING_DATA_REDIS_CLUSTER_NODES",
        "SPRING_DATA_REDIS_SENTINEL_MASTER",
        "SPRING_DATA_REDIS_SENTINEL_NODES",
        "SPRING_REDIS_CLUSTER_NODES",
        "SPRING_REDIS_SENTINEL_MASTER",
        "SPRING_REDIS_SENTINEL_NODES",
    ],
    ..Product::new(&seedlog_catalog::stores::REDIS, server::prepare)
};
