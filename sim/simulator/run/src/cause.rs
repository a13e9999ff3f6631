//! The causes in the reports of a simulated or served cluster. `sim test` has its own.
//!
//! A simulation knows its scenario. So its [`Reason`](crate::delivery::Reason) has the settings and
//! times in its text, and adds the changes to that scenario which `sim check` can verify.

macro_rules! causes {
    ($($name:ident = $id:literal, text: $text:literal $(, fix: $fix:literal)?;)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Cause {
            $(#[doc = concat!("See `sim describe ", $id, "`.")] $name,)*
        }

        impl Cause {
            pub const ALL: &[Cause] = &[$(Cause::$name,)*];

            /// Returns the stable identifier in JSON.
            pub const fn id(self) -> &'static str {
                match self { $(Cause::$name => $id,)* }
            }

            pub const fn text(self) -> &'static str {
                match self { $(Cause::$name => $text,)* }
            }

            /// Returns the empty string if the fix depends on the scenario.
            pub const fn general_fix(self) -> &'static str {
                match self { $(Cause::$name => concat!("" $(, $fix)?),)* }
            }
        }
    };
}

causes! {
    Acks1 = "acks-1",
        text: "with acks=1, the leader acknowledged them before any follower had them",
        fix: "use acks=all with min.insync.replicas=2";
    UncleanElection = "unclean-election",
        text: "an unclean election chose a replica that did not have them",
        fix: "set min.insync.replicas=2, and avoid unclean elections";
    CopiesLost = "copies-lost",
        text: "every replica that had them lost its copy",
        fix: "use three replicas with min.insync.replicas=2";
    Deleted = "deleted",
        text: "the records were deleted before it reached them",
        fix: "raise the retention of the topic, or consume faster";
    CommitPastFetch = "commit-past-fetch",
        text: "it committed past them",
        fix: "commit only the offset after the last processed record";
    OffsetReset = "offset-reset",
        text: "it had no committed offset",
        fix: "set auto.offset.reset=earliest";
    // Lost records and failed sends.
    Acks0 = "acks-0", text: "the producer does not wait for an acknowledgment";
    MinIsr1 = "min-isr-1", text: "the only in-sync replica acknowledged a record";
    SingleReplica = "single-replica", text: "the topic has only one replica";
    ReplicasRemoved = "replicas-removed", text: "no broker with a replica came back";
    LostDisk = "lost-disk", text: "the only in-sync replica lost its disk";
    EphemeralStorage = "ephemeral-storage",
        text: "a broker's storage does not survive a restart";
    PowerLoss = "power-loss", text: "the next leader lost unflushed records in a power failure";
    AllCopiesLost = "all-copies-lost",
        text: "every replica that could be elected had lost its copy";
    Linger = "linger", text: "records waited in the producer's buffer";
    Unsent = "unsent", text: "the producer exited before a broker had its records";
    SendTimeout = "send-timeout", text: "a timeout of the producer expired";
    ProducerRetriesExhausted = "retries-exhausted", text: "the producer used all its retries";
    FatalError = "fatal-error", text: "the client cannot retry the error";
    RecordTooLarge = "record-too-large", text: "the records exceed a size limit";
    DiskFull = "disk-full", text: "a broker's disk is full";
    // Duplicated and reordered records.
    Retry = "retry", text: "a client sent the same record again";
    NoIdempotence = "no-idempotence", text: "brokers cannot detect a repeated or late request";
    ApplicationResend = "application-resend",
        text: "the application sent acknowledged records again";
    ApplicationRetry = "application-retry",
        text: "the application repeated an unconfirmed send";
    ApplicationOutput = "application-output",
        text: "an application repeated or reordered its output";
    ProducerStateLost = "producer-state-lost", text: "the partition lost its sequence numbers";
    SequenceRestart = "sequence-restart",
        text: "the client resent records with new sequence numbers";
    NetworkDuplicate = "network-duplicate", text: "the network delivered a request twice";
    ConcurrentWorkers = "concurrent-workers",
        text: "records of one key are processed concurrently";
    OwnerChanged = "owner-changed", text: "the partition was read again, or by two members";
    Partitioner = "partitioner", text: "the producer does not choose the partition by key";
    PartitionsAdded = "partitions-added", text: "keys moved when the topic grew";
    // Skipped and reprocessed records.
    Retention = "retention", text: "retention deleted unread records";
    RetentionMs = "retention-ms", text: "retention.ms deleted unread records";
    RetentionBytes = "retention-bytes", text: "retention.bytes deleted unread records";
    DeleteRecords = "delete-records", text: "a DeleteRecords request deleted unread records";
    ResetLatest = "reset-latest", text: "auto.offset.reset=latest skips existing records";
    NewPartition = "new-partition", text: "no member had discovered the partition";
    OffsetOutOfRange = "offset-out-of-range", text: "the consumer's position is not in the log";
    OffsetRewound = "offset-rewound", text: "the committed offset moved backward";
    OffsetsExpired = "offsets-expired", text: "the committed offsets expired";
    OffsetsLost = "offsets-lost", text: "the offsets topic lost the committed offsets";
    OffsetsReused = "offsets-reused", text: "new records got offsets that the group had read";
    LogTruncated = "log-truncated", text: "the partition lost records that the group had read";
    CommitHighest = "commit-highest", text: "members commit the highest finished offset";
    CommitQueued = "commit-queued", text: "offsets are committed when records are queued";
    BackgroundCommit = "background-commit", text: "auto-commit does not wait for processing";
    CommitBeforeProcessing = "commit-before-processing",
        text: "offsets are committed before their records are processed";
    PoisonSkipped = "poison-skipped", text: "the application skips records on which it fails";
    NoCommit = "no-commit", text: "the members never commit offsets";
    NoGroup = "no-group", text: "the consumer has no group";
    GroupRecreated = "group-recreated", text: "the group was recreated";
    CrashBeforeCommit = "crash-before-commit", text: "a member crashed before its commit";
    RebalanceBeforeCommit = "rebalance-before-commit", text: "a rebalance preceded the commit";
    SessionTimeout = "session-timeout", text: "a member's session expired";
    MaxPollInterval = "max-poll-interval", text: "processing exceeded max.poll.interval.ms";
    RebalanceTimeout = "rebalance-timeout", text: "processing exceeded the rebalance timeout";
    NoHeartbeatWhileWorking = "no-heartbeat-while-working",
        text: "processing delayed heartbeats";
    SharedId = "shared-id", text: "clients share a transactional or instance ID";
    ReadUncommitted = "read-uncommitted", text: "consumers receive aborted records";
    // Blocked clients.
    ClientDown = "client-down", text: "the client was down";
    ServerDown = "server-down", text: "a server was down";
    LeaderDown = "leader-down", text: "the leader was down";
    FollowerDown = "follower-down", text: "the leader waited for a replica";
    ReplicasDown = "replicas-down", text: "several replicas were down";
    NoLeader = "no-leader", text: "no other replica could be elected";
    NoReplica = "no-replica", text: "the partition had no available replica";
    BelowMinIsr = "below-min-isr", text: "the ISR was smaller than min.insync.replicas";
    TransactionLogMinIsr = "transaction-log-min-isr",
        text: "the transaction log lacked replicas";
    CoordinatorDown = "coordinator-down", text: "the group's coordinator was down";
    UnreplicatedOffsets = "unreplicated-offsets",
        text: "the offsets topic has only one replica";
    RequestTimeout = "request-timeout", text: "the client waited for the old leader";
    Network = "network", text: "the network lost or delayed messages";
    Quota = "quota", text: "a quota throttled the client";
    OpenTransaction = "open-transaction", text: "consumers waited for an open transaction";
    OnlyMember = "only-member", text: "the group's only member was down";
    MemberCrash = "member-crash", text: "the group waited for a crashed member's session";
    MemberDown = "member-down", text: "members were down";
    InitialRebalance = "initial-rebalance", text: "a new group waits for more members";
    SlowProcessing = "slow-processing", text: "members were still processing earlier records";
    PoisonRecord = "poison-record", text: "the application keeps failing on one record";
    // Violated invariants.
    Defect = "defect", text: "the scenario turns on an injectable bug";
    KnownIssue = "known-issue", text: "Apache Kafka has the same issue";
    Application = "application", text: "the error is likely in the application";
    Assertion = "assertion", text: "the cluster was not in the state that the script asserts";
    ShortLiveness = "short-liveness", text: "phases.liveness is too short for recovery";
    Unfinished = "unfinished", text: "work was still unfinished after all faults had ended";
    Limit = "limit", text: "the run exceeded a limit";
    Panic = "panic", text: "the code panicked";
    SeedlogBug = "seedlog-bug", text: "seedlog or its check has a bug";
    Unknown = "unknown", text: "the run matches no known pattern";
}

impl From<Cause> for &'static str {
    fn from(cause: Cause) -> &'static str {
        cause.id()
    }
}
