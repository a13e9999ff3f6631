//! The names, the idioms and the errors of each store.
//!
//! The errors are those that can pass by themselves. Their sources are `errcodes.txt` of
//! PostgreSQL, `perror` of MySQL, the retryable writes specification of MongoDB's drivers,
//! `server.c` of Redis, and the list of error codes in the reference of S3.

use super::{ErrorCode, ErrorKind, Idioms, Site, StoreKind, Words};

const CHECKED_SQL_WRITE: &str =
    "SELECT FOR UPDATE, or the condition in the WHERE clause and a check of the row count";
const SERIAL_SQL_HANDLERS: &str = "the isolation level SERIALIZABLE and a retry, a constraint, or \
    SELECT FOR UPDATE of a row that both share; REPEATABLE READ is not enough";

pub const WRITE_CONFLICT: &str = "112";

/// Stands for the code of an item that follows a failed one in an ordered write.
pub const NOT_ATTEMPTED: &str = "not attempted";

/// Stands for the null reply to EXEC, which has no error code.
pub const WATCH_FAILED: &str = "WATCH";

pub const PRECONDITION_FAILED: &str = "PreconditionFailed";

pub static POSTGRES: StoreKind = StoreKind {
    name: "PostgreSQL",
    option: "postgres",
    usage: "--postgres FILE.sql",
    default_port: 5432,
    words: Words { table: "table", row: "row", transaction: "transaction", error_code: "SQLSTATE" },
    idioms: Idioms {
        insert_once: "a unique key and ON CONFLICT DO NOTHING",
        atomic_update: "SET n = n + 1 or SELECT FOR UPDATE",
        atomic_writes: "one transaction",
        confirmed_writes: "synchronous_commit = on",
        checked_write: CHECKED_SQL_WRITE,
        serial_handlers: SERIAL_SQL_HANDLERS,
    },
    errors: &[
        ErrorCode {
            kind: ErrorKind::Conflict,
            code: "40001",
            description: "a serialization failure",
            sites: &[
                Site::Read,
                Site::LockingRead,
                Site::Write,
                Site::TransactionWrite,
                Site::Commit,
            ],
        },
        ErrorCode {
            kind: ErrorKind::Conflict,
            code: "40P01",
            description: "a deadlock",
            sites: &[Site::LockingRead, Site::Write, Site::TransactionWrite],
        },
        ErrorCode {
            kind: ErrorKind::ReadOnly,
            code: "25006",
            description: "a read-only error",
            sites: &[Site::LockingRead, Site::Write, Site::TransactionWrite],
        },
        ErrorCode {
            kind: ErrorKind::ReadOnly,
            code: "53100",
            description: "a full disk",
            sites: &[Site::LockingRead, Site::Write, Site::TransactionWrite],
        },
        ErrorCode {
            kind: ErrorKind::ReadOnly,
            code: "53200",
            description: "an out-of-memory error",
            sites: &[Site::LockingRead, Site::Write, Site::TransactionWrite],
        },
        ErrorCode {
            kind: ErrorKind::DuplicateKey,
            code: "23505",
            description: "a unique violation",
            sites: &[],
        },
    ],
    not_tested: &[],
};

pub static MYSQL: StoreKind = StoreKind {
    name: "MySQL",
    option: "mysql",
    usage: "--mysql FILE.sql",
    default_port: 3306,
    words: Words { table: "table", row: "row", transaction: "transaction", error_code: "error" },
    idioms: Idioms {
        insert_once: "a unique key and INSERT IGNORE or ON DUPLICATE KEY UPDATE",
        atomic_update: "SET n = n + 1 or SELECT FOR UPDATE",
        atomic_writes: "one transaction",
        confirmed_writes: "innodb_flush_log_at_trx_commit = 1",
        checked_write: CHECKED_SQL_WRITE,
        serial_handlers: SERIAL_SQL_HANDLERS,
    },
    errors: &[
        ErrorCode {
            kind: ErrorKind::Conflict,
            code: "1213",
            description: "a deadlock",
            // A Galera cluster reports a conflict at the commit with this error.
            sites: &[Site::LockingRead, Site::Write, Site::TransactionWrite, Site::Commit],
        },
        ErrorCode {
            kind: ErrorKind::LockTimeout,
            code: "1205",
            description: "a lock wait timeout",
            sites: &[Site::LockingRead, Site::Write, Site::TransactionWrite],
        },
        ErrorCode {
            kind: ErrorKind::LockTimeout,
            code: "1317",
            description: "an interruption of its statement",
            sites: &[Site::LockingRead, Site::Write, Site::TransactionWrite],
        },
        ErrorCode {
            kind: ErrorKind::ReadOnly,
            code: "1290",
            description: "a read-only error",
            sites: &[Site::LockingRead, Site::Write, Site::TransactionWrite, Site::Commit],
        },
        ErrorCode {
            kind: ErrorKind::ReadOnly,
            code: "1836",
            description: "the error of a server in read-only mode",
            sites: &[Site::LockingRead, Site::Write, Site::TransactionWrite, Site::Commit],
        },
        ErrorCode {
            kind: ErrorKind::DuplicateKey,
            code: "1062",
            description: "a duplicate key",
            sites: &[],
        },
    ],
    not_tested: &["a failover that loses commits", "stale reads from a replica"],
};

pub static MONGODB: StoreKind = StoreKind {
    name: "MongoDB",
    option: "mongodb",
    usage: "--mongodb",
    default_port: 27017,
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
        checked_write: "the condition in the filter of the update, and a check of matchedCount",
        serial_handlers: "a unique index, or transactions that both update one shared document",
    },
    errors: &[
        // Outside a transaction, the server itself retries after a conflict.
        ErrorCode {
            kind: ErrorKind::Conflict,
            code: WRITE_CONFLICT,
            description: "a write conflict",
            sites: &[Site::TransactionWrite],
        },
        ErrorCode {
            kind: ErrorKind::ReadOnly,
            code: "10107",
            description: "a NotWritablePrimary error",
            sites: &[Site::Write, Site::TransactionWrite, Site::Commit],
        },
        ErrorCode {
            kind: ErrorKind::PrimaryReplaced,
            code: "11602",
            description: "an interruption by a change of the primary",
            sites: &[Site::Read, Site::Write, Site::TransactionWrite, Site::Commit],
        },
        ErrorCode {
            kind: ErrorKind::PrimaryReplaced,
            code: "189",
            description: "a PrimarySteppedDown error",
            sites: &[Site::Read, Site::Write, Site::TransactionWrite, Site::Commit],
        },
        ErrorCode {
            kind: ErrorKind::PrimaryReplaced,
            code: "91",
            description: "a ShutdownInProgress error",
            sites: &[Site::Read, Site::Write, Site::TransactionWrite, Site::Commit],
        },
        ErrorCode {
            kind: ErrorKind::UnknownCommit,
            code: "64",
            description: "a write concern error",
            sites: &[Site::Write, Site::Commit],
        },
        ErrorCode {
            kind: ErrorKind::PartialBulk,
            code: "6",
            description: "a write error",
            sites: &[Site::BulkItem],
        },
        ErrorCode {
            kind: ErrorKind::PartialBulk,
            code: NOT_ATTEMPTED,
            description: "the error of an earlier item of its ordered write",
            sites: &[],
        },
        ErrorCode {
            kind: ErrorKind::DuplicateKey,
            code: "11000",
            description: "a duplicate key error",
            sites: &[],
        },
    ],
    not_tested: &[
        "the rollback of writes with w=1 after a failover",
        "stale reads from a secondary",
    ],
};

pub static REDIS: StoreKind = StoreKind {
    name: "Redis",
    option: "redis",
    usage: "--redis",
    default_port: 6379,
    words: Words { table: "key", row: "item", transaction: "transaction", error_code: "error" },
    idioms: Idioms {
        insert_once: "a script that writes only if SET NX of a marker succeeds",
        atomic_update: "INCRBY, a script, or WATCH",
        atomic_writes: "one script or one MULTI with WATCH",
        confirmed_writes: "CLIENT REPLY ON",
        checked_write: "a script, or WATCH and a retry",
        serial_handlers: "a script, or WATCH of every key that the check reads",
    },
    errors: &[
        ErrorCode {
            kind: ErrorKind::Conflict,
            code: WATCH_FAILED,
            description: "a conflict on a watched key",
            sites: &[Site::GuardedCommit],
        },
        ErrorCode {
            kind: ErrorKind::ReadOnly,
            code: "READONLY",
            description: "a read-only error",
            sites: &[Site::Write],
        },
        ErrorCode {
            kind: ErrorKind::ReadOnly,
            code: "MISCONF",
            description: "the error of a server that cannot save its data",
            sites: &[Site::Write],
        },
        ErrorCode {
            kind: ErrorKind::ReadOnly,
            code: "NOREPLICAS",
            description: "the error of a server without enough replicas",
            sites: &[Site::Write],
        },
        ErrorCode {
            kind: ErrorKind::PrimaryReplaced,
            code: "LOADING",
            description: "the error of a server that is still loading",
            sites: &[Site::Read, Site::Write],
        },
        ErrorCode {
            kind: ErrorKind::PrimaryReplaced,
            code: "BUSY",
            description: "the error of a server that is busy with a script",
            sites: &[Site::Read, Site::Write],
        },
        ErrorCode {
            kind: ErrorKind::PrimaryReplaced,
            code: "MASTERDOWN",
            description: "the error of a replica without its primary",
            sites: &[Site::Read, Site::Write],
        },
        ErrorCode {
            kind: ErrorKind::PartialBulk,
            code: "OOM",
            description: "an out-of-memory error",
            sites: &[Site::BulkItem],
        },
    ],
    not_tested: &["a failover that loses writes", "the eviction of keys"],
};

pub static S3: StoreKind = StoreKind {
    name: "S3",
    option: "s3",
    usage: "--s3",
    default_port: 0,
    words: Words { table: "path", row: "item", transaction: "request", error_code: "error" },
    idioms: Idioms {
        insert_once: "a key that comes from the input, and If-None-Match",
        atomic_update: "If-Match and a retry",
        atomic_writes: "one object",
        confirmed_writes: "a check of each response",
        checked_write: "If-Match and a retry",
        serial_handlers: "If-Match on one object that both write",
    },
    errors: &[
        ErrorCode {
            kind: ErrorKind::Conflict,
            code: "ConditionalRequestConflict",
            description: "409 ConditionalRequestConflict",
            sites: &[Site::GuardedCommit],
        },
        ErrorCode {
            kind: ErrorKind::Conflict,
            code: PRECONDITION_FAILED,
            description: "412 PreconditionFailed",
            sites: &[],
        },
        ErrorCode {
            kind: ErrorKind::ReadOnly,
            code: "SlowDown",
            description: "503 SlowDown",
            sites: &[Site::Write],
        },
        ErrorCode {
            kind: ErrorKind::PrimaryReplaced,
            code: "ServiceUnavailable",
            description: "503 ServiceUnavailable",
            sites: &[Site::Read, Site::Write],
        },
        ErrorCode {
            kind: ErrorKind::UnknownCommit,
            code: "InternalError",
            description: "500 InternalError",
            sites: &[Site::Write],
        },
    ],
    not_tested: &["the versions and the expiry of objects"],
};
