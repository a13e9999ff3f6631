//! Recognizes the images of the servers that a test has itself.

use seedlog_text::is_listed;

use super::model::Service;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Kafka,
    Registry,
    /// The key of a store, such as `postgres`.
    Store(&'static str),
}

/// The last part of the name of an image.
const IMAGES: [(Role, &str); 7] = [
    (Role::Kafka, "kafka kafka-native cp-kafka cp-server confluent-local redpanda"),
    (Role::Registry, "cp-schema-registry schema-registry karapace"),
    (Role::Store("postgres"), "postgres postgresql postgis pgvector timescaledb"),
    (Role::Store("mysql"), "mysql mysql-server mariadb percona-server"),
    (Role::Store("mongodb"), "mongo mongodb mongodb-community-server"),
    (Role::Store("redis"), "redis valkey"),
    (Role::Store("s3"), "minio"),
];

impl Role {
    pub fn of(service: &Service) -> Option<Role> {
        let reference = service.image.as_ref()?.split('@').next()?;
        let name = reference.rsplit('/').next()?.split(':').next()?;
        IMAGES.into_iter().find(|(_, names)| is_listed(names, name)).map(|(role, _)| role)
    }

    pub const fn is_store(self) -> bool {
        matches!(self, Role::Store(_))
    }

    /// Returns its name in `[test.hosts]`.
    pub const fn key(self) -> &'static str {
        match self {
            Role::Kafka => "kafka",
            Role::Registry => "registry",
            Role::Store(key) => key,
        }
    }
}
