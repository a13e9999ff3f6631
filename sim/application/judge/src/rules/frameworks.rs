//! Recognizes what frameworks write for their own use: migrations, locks and internal topics.

use seedlog_catalog::stores::STORES;

/// The tables of migration tools, locks and schedulers, in lower case.
const TABLES: &[&str] = &[
    "__diesel_schema_migrations",
    "__drizzle_migrations",
    "__efmigrationshistory",
    "_prisma_migrations",
    "_sqlx_migrations",
    "alembic_version",
    "ar_internal_metadata",
    "database_sequences",
    "databasechangelog",
    "databasechangeloglock",
    "django_migrations",
    "flyway_schema_history",
    "goose_db_version",
    "hibernate_sequence",
    "hibernate_sequences",
    "int_lock",
    "knex_migrations",
    "knex_migrations_lock",
    "mongockchangelog",
    "mongocklock",
    "qrtz_fired_triggers",
    "qrtz_locks",
    "qrtz_scheduler_state",
    "qrtz_simple_triggers",
    "qrtz_cron_triggers",
    "qrtz_triggers",
    "schema_migrations",
    "schema_version",
    "sequelizemeta",
    "shedlock",
];

/// The endings of the tables and keys that generate IDs in a store without sequences.
const SEQUENCE_SUFFIXES: &[&str] = &["_seq", ":seq", ":sequence", "next_id", "next-id", "nextid"];

/// Returns whether a table belongs to a framework, or generates IDs. Its name may have a schema.
pub(super) fn is_table(table: &str) -> bool {
    let local = STORES.iter().find_map(|store| table.strip_prefix(store.option)?.strip_prefix(':'));
    let table = local.unwrap_or(table);
    let name = table.rsplit('.').next().unwrap_or(table).to_ascii_lowercase();
    TABLES.contains(&name.as_str()) || SEQUENCE_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
}

/// Returns whether a topic has the offsets, the status or the heartbeats of a framework.
pub(super) fn is_topic(topic: &str) -> bool {
    let words: Vec<&str> = topic.split(['-', '_', '.']).collect();
    let is_mirror_maker = matches!(
        words[..],
        ["mm2", .., "internal"] | [.., "checkpoints", "internal"] | ["heartbeats"]
    ) || topic.ends_with(".heartbeats");
    let is_connect = words.contains(&"connect")
        && matches!(words[..], [.., "offsets" | "configs" | "config" | "status" | "statuses"]);
    is_mirror_maker
        || is_connect
        || topic.starts_with("__debezium-heartbeat")
        || topic.starts_with("_confluent-")
        || topic.ends_with("-__assignor-__leader")
        || ["__consumer_offsets", "__transaction_state", "_schemas"].contains(&topic)
}

/// Returns whether a topic is named as stream processors name the topics for their state.
pub(super) fn is_state_topic(topic: &str) -> bool {
    let suffixes = [
        "-changelog",
        "-repartition",
        "-subscription-registration-topic",
        "-subscription-response-topic",
    ];
    suffixes.iter().any(|suffix| topic.ends_with(suffix))
        || topic.starts_with("changelog__")
        || topic.starts_with("repartition__")
}

/// Returns whether an HTTP call requests an OAuth token or exports OpenTelemetry data.
pub fn is_call<'a>(path: &str, mut fields: impl Iterator<Item = &'a String>) -> bool {
    let is_oauth = path.contains("auth") || fields.any(|key| key.ends_with("grant_type"));
    (path.ends_with("/token") && is_oauth)
        || ["/v1/traces", "/v1/metrics", "/v1/logs"].contains(&path)
}
