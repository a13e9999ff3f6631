//! Recognizes the images of the servers that a test has itself.

use seedlog_text::is_listed;

/// The server that stands for an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerImage {
    Kafka,
    Registry,
    /// The option of a store, such as `postgres`.
    Store(&'static str),
}

/// The last part of the name of an image.
const IMAGES: [(ServerImage, &str); 7] = [
    (ServerImage::Kafka, "kafka kafka-native cp-kafka cp-server confluent-local redpanda"),
    (ServerImage::Registry, "cp-schema-registry schema-registry karapace"),
    (ServerImage::Store("postgres"), "postgres postgresql postgis pgvector timescaledb"),
    (ServerImage::Store("mysql"), "mysql mysql-server mariadb percona-server"),
    (ServerImage::Store("mongodb"), "mongo mongodb mongodb-community-server"),
    (ServerImage::Store("redis"), "redis valkey"),
    (ServerImage::Store("s3"), "minio"),
];
/// These only serve other containers.
const UNNEEDED_IMAGES: &str = "zookeeper cp-zookeeper ryuk";

/// Returns the name of an image without its registry, its owner and its version.
fn short_name(reference: &str) -> Option<&str> {
    reference.split('@').next()?.rsplit('/').next()?.split(':').next()
}

pub(super) fn is_unneeded(reference: &str) -> bool {
    short_name(reference).is_some_and(|name| is_listed(UNNEEDED_IMAGES, name))
}

impl ServerImage {
    #[must_use]
    pub fn of(reference: &str) -> Option<ServerImage> {
        let name = short_name(reference)?;
        IMAGES.into_iter().find(|(_, names)| is_listed(names, name)).map(|(server, _)| server)
    }

    #[must_use]
    pub const fn is_store(self) -> bool {
        matches!(self, ServerImage::Store(_))
    }

    /// Returns its name in `[test.hosts]`.
    #[must_use]
    pub const fn key(self) -> &'static str {
        match self {
            ServerImage::Kafka => "kafka",
            ServerImage::Registry => "registry",
            ServerImage::Store(key) => key,
        }
    }

    /// Returns the lines for which the modules of Testcontainers wait.
    pub(super) fn log(self) -> &'static [&'static str] {
        const POSTGRES: &str = "LOG:  database system is ready to accept connections";
        const MYSQL: &str = "mysqld: ready for connections. port: 3306  MySQL Community Server";
        match self {
            ServerImage::Kafka => &[
                "Waiting for script...",
                "Transitioning from RECOVERY to RUNNING",
                "[KafkaServer id=1] started",
                "Kafka Server started",
                "Started Kafka API server",
                "Successfully started Redpanda!",
            ],
            ServerImage::Registry => &["Server started, listening for requests..."],
            // These two images start their server twice.
            ServerImage::Store("postgres") => &[POSTGRES, POSTGRES],
            ServerImage::Store("mysql") => &[MYSQL, MYSQL, "port: 3306  mariadb.org binary"],
            ServerImage::Store("mongodb") => &["Waiting for connections"],
            ServerImage::Store("redis") => &["* Ready to accept connections tcp"],
            ServerImage::Store(_) => &[],
        }
    }
}
