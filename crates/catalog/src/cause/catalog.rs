//! The ID, the text and the general fix of each cause.

macro_rules! catalog {
    ($($(#[$doc:meta])* $group:ident {
        $($name:ident = $id:literal, text: $text:literal $(, fix: $fix:literal)?;)*
    })*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[derive(serde::Deserialize, serde::Serialize)]
        #[non_exhaustive]
        pub enum Cause {
            $($(#[doc = $text] $name,)*)*
        }

        impl Cause {
            $($(#[$doc])* pub const $group: &[Cause] = &[$(Cause::$name),*];)*

            /// Returns the stable identifier in JSON and in `--skip`.
            pub const fn id(self) -> &'static str {
                match self { $($(Cause::$name => $id,)*)* }
            }

            pub const fn text(self) -> &'static str {
                match self { $($(Cause::$name => $text,)*)* }
            }

            /// Returns the empty string if the fix depends on the scenario.
            pub const fn general_fix(self) -> &'static str {
                match self { $($(Cause::$name => concat!("" $(, $fix)?),)*)* }
            }
        }
    };
}

catalog! {
    /// The causes that `sim test` reports.
    OF_APPLICATIONS {
        CommitBeforeProcessing = "commit-before-processing",
            text: "offsets are committed before their records are processed",
            fix: "commit offsets only explicitly, when all records up to them are processed and \
                  their outputs are acknowledged";
        CommitBeforeAck = "commit-before-ack",
            text: "offsets are committed before the output is acknowledged",
            fix: "commit last, after flushing the producer and checking its results, or use a \
                  transaction";
        HighestOffset = "highest-offset",
            text: "the offset of a finished record is committed while earlier records are \
                   unfinished",
            fix: "commit only up to the first record of each partition whose output is not \
                  acknowledged";
        IgnoredSendError = "ignored-send-error",
            text: "a send failed, and the offset of its input was committed anyway",
            fix: "check the result of every send; after a failure, retry or stop without \
                  committing";
        RetriesExhausted = "retries-exhausted",
            text: "a write failed several times; the record was skipped, and its offset committed",
            fix: "after the last attempt, stop without committing, or write the record to a \
                  dead-letter topic";
        IgnoredRedelivery = "ignored-redelivery",
            text: "records that are delivered again are ignored, although their output was never \
                   written",
            fix: "mark a record as done only after its output is acknowledged";
        Acks = "acks",
            text: "the producer does not wait for replication",
            fix: "set acks=all";
        Skipped = "skipped",
            text: "the group moved past records that it never fetched",
            fix: "commit only the offset after the last processed record";
        CommitOutsideTransaction = "commit-outside-transaction",
            text: "offsets are committed outside the transaction that writes the output",
            fix: "commit them with sendOffsetsToTransaction and the consumer's group metadata";
        OutputOutsideTransaction = "output-outside-transaction",
            text: "the application uses transactions, but this output was sent outside them",
            fix: "send the output with the transactional producer; if a framework sends it, \
                  report this to its authors, and let the readers deduplicate";
        CommitAfterFailedSend = "commit-after-failed-send",
            text: "a transaction was committed although one of its sends failed",
            fix: "wait for the result of every send before the commit, and abort if one failed; \
                  this client does not do that for you";
        AbortWithoutRewind = "abort-without-rewind",
            text: "the inputs of an aborted transaction are not processed again",
            fix: "after an abort, seek the consumer back to its committed offsets";
        TransactionRepeated = "transaction-repeated",
            text: "the inputs of a committed transaction were processed again",
            fix: "put the offsets of all its inputs into the transaction, and do not treat a \
                  failed commit as an abort";
        UnfencedCommit = "unfenced-commit",
            text: "transactional offsets are sent without the group's generation, so an instance \
                   can still commit after it has lost its partitions",
            fix: "pass the consumer's group metadata with the offsets (KIP-447); if the client \
                  cannot, use one transactional.id for each input partition, and create its \
                  producer when the partition is assigned";
        SequenceReused = "sequence-reused",
            text: "the client used one sequence number for different records, and the broker \
                   discarded the later ones as duplicates",
            fix: "wait for each send before the next one to the same partition, or use another \
                  client";
        BatchNotRetried = "batch-not-retried",
            text: "the client never retried a rejected batch, after the broker had accepted a \
                   later one",
            fix: "allow one request in flight (max.in.flight.requests.per.connection=1)";
        RetryWithoutIdempotence = "retry-without-idempotence",
            text: "the producer retries without idempotence",
            fix: "turn on the idempotent producer (enable.idempotence=true), and leave retries to \
                  the client";
        Resend = "resend",
            text: "a record is sent again as a new one, although the first attempt was written",
            fix: "leave retries to the idempotent producer, or use a transaction";
        Reprocessing = "reprocessing",
            text: "records are processed again after a failure, as at-least-once delivery allows",
            fix: "write the output and the offsets in one transaction, or let the readers \
                  deduplicate";
        NonIdempotentWrite = "non-idempotent-write",
            text: "records are processed again after a failure, and the write to the sink is not \
                   idempotent",
            fix: "use a unique key or an upsert, or store the offset in the same database \
                  transaction";
        Zombie = "zombie",
            text: "an instance keeps writing after it has lost its partitions",
            fix: "check and write in one atomic step of the sink, such as with a unique key; for \
                  Kafka output, use a transaction";
        OutOfOrderProcessing = "out-of-order-processing",
            text: "records with the same key are sent out of order",
            fix: "process the records of one key one after another, also when a send is repeated";
        FailedSendOvertaken = "failed-send-overtaken",
            text: "a send failed, and later records were written before its input was delivered \
                   again",
            fix: "await each send before the next with the same key, or use a transaction";
        DroppedInFailover = "dropped-in-failover",
            text: "a send was not retried after its leader had changed, and its offset was \
                   committed",
            fix: "turn on retries, and check the result of each send; if that was a success, the \
                  client has a bug";
        ResponseBeforeAck = "response-before-ack",
            text: "a request gets a success response before its record is acknowledged",
            fix: "respond only after the record is acknowledged or committed";
        DoneBeforeAck = "done-before-ack",
            text: "the producer treats a record as done before it is acknowledged, and never \
                   sends it again",
            fix: "wait for the acknowledgment of a record before you treat it as done at its \
                  source";
        PositionBeforeAck = "position-before-ack",
            text: "the position that the application stores moves past a record before its output \
                   is written",
            fix: "store the position only after flushing the output and checking the results, or \
                  together with the output";
        StartAtEnd = "start-at-end",
            text: "the consumer has no committed offsets, and a new instance starts at the end of \
                   the topic",
            fix: "use a consumer group with a fixed name, and commit each offset after its \
                  output is acknowledged";
        FailedSendDropped = "failed-send-dropped",
            text: "a send failed, and its record was treated as done and never sent again",
            fix: "wait for the result of every send; after a failure, retry or report the error, \
                  and keep the record";
        ResendAfterRestart = "resend-after-restart",
            text: "a new instance sends a record again, because the old one had not marked it as \
                   sent",
            fix: "give each record an ID, and let the readers deduplicate";
        RegistryErrorSkipped = "registry-error-skipped",
            text: "records are skipped when the schema registry is unavailable",
            fix: "tell an unavailable registry from an invalid record; for the first, retry or \
                  stop without committing";
        TableNotLoaded = "table-not-loaded",
            text: "an instance processes inputs before it has read a table from its beginning",
            fix: "after every start and assignment, read that topic from its beginning to its end \
                  before any input, and do not resume it at committed offsets";
        StateLost = "state-lost",
            text: "the state with which an instance takes over lacks inputs that were already \
                   committed",
            fix: "keep the state in a changelog topic or a shared store, write it before or with \
                  the offsets, and restore it on assignment";
        StateUpdatedTwice = "state-updated-twice",
            text: "records are processed again after a failure, and the state counts them twice",
            fix: "write the state and the offsets in one transaction, or store the last offset \
                  with the state and skip the records up to it";
        DualWrite = "dual-write",
            text: "the database and another system are written one after the other, and nothing \
                   completes the second write after a failure (dual write)",
            fix: "write the event to an outbox table in the same transaction, and send it from \
                  there; a consumer can instead repeat both writes for every delivery";
        MarkerInSeparateTransaction = "marker-in-separate-transaction",
            text: "an input is marked as done in a different transaction from its work",
            fix: "check for the marker, write it and write the result in one transaction or \
                  script; if they are in different systems, make the work idempotent";
        SplitTransaction = "split-transaction",
            text: "the rows of one request are written in several transactions",
            fix: "write them in one transaction";
        OutboxRemovedBeforeAck = "outbox-removed-before-ack",
            text: "an outbox row is deleted or marked as sent before its message is acknowledged",
            fix: "wait for the result of every send, and delete or mark only the rows that \
                  succeeded";
        OutboxResend = "outbox-resend",
            text: "an outbox row is sent again, because it had not been deleted or marked as sent",
            fix: "an outbox delivers at least once; give each record an ID, and let the readers \
                  deduplicate";
        SwallowedError = "swallowed-error",
            text: "a call to a database or an API failed, and the application went on without \
                   repeating it",
            fix: "after a failed call, retry without a limit, or stop without committing the \
                  offset or confirming the request";
        RetryWithoutIdempotencyKey = "retry-without-idempotency-key",
            text: "a call that had taken effect is repeated without an idempotency key",
            fix: "send an Idempotency-Key header that is derived from the input; if the API has \
                  another name for it, pass --idempotency-header; if a repeated call is \
                  harmless, set effect = \"idempotent\" in its [[test.route]]";
        IdempotencyKeyChanged = "idempotency-key-changed",
            text: "a call that had taken effect is repeated with a different idempotency key",
            fix: "derive the key from the ID of the input, so that it is the same after a retry \
                  or a restart";
        IdempotencyKeyReused = "idempotency-key-reused",
            text: "calls for different inputs have the same idempotency key, so the later one has \
                   no effect",
            fix: "derive the key from the ID of the input, so that no other input has it";
        LostUpdate = "lost-update",
            text: "a handler writes on the basis of a row that another handler has changed \
                   since it was read (lost update)",
            fix: "lock the row with SELECT ... FOR UPDATE, or compute the new value in the \
                  UPDATE; to skip duplicates, insert the marker first and rely on its unique key";
        Unknown = "unknown",
            text: "unknown; the traffic matches no known pattern",
            fix: "compare the steps above with the application's log";
    }
    /// The further causes in the delivery report of a simulated or served cluster.
    OF_CLUSTERS {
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
    }
    /// The further causes that `sim test` reports for calls. They are last, so that the other
    /// variants keep their discriminants.
    OF_CALLS {
        IdempotencyBodyChanged = "idempotency-body-changed",
            text: "a call is repeated with the same idempotency key and a different body, so the \
                   API rejects it",
            fix: "derive the whole body from the input, or store it before the first attempt and \
                  send it again unchanged";
    }
    /// The further causes that `sim test` reports after minutes of waiting.
    OF_LONG_WAITS {
        Hang = "hang",
            text: "the application keeps running, but no longer finishes these inputs",
            fix: "give every call a timeout; after an error, reconnect and resume the work, or \
                  exit so that the application is restarted";
        CrashLoop = "crash-loop",
            text: "every new instance exits before it finishes the waiting inputs",
            fix: "find the error in the application's log; a new instance must accept inputs that \
                  are delivered again, and whatever a stopped instance has left behind";
        EndlessRebalance = "endless-rebalance",
            text: "the application keeps rejoining its group, and never finishes the waiting \
                   inputs",
            fix: "find in the application's log why it rejoins; if the records of one poll take \
                  longer than max.poll.interval.ms, poll fewer records or raise that setting";
        OffsetFetchNotRetried = "offset-fetch-not-retried",
            text: "the consumer's request for its committed offsets failed, and it neither \
                   repeated the request nor began to read",
            fix: "if a poll reports that the committed offsets could not be fetched, exit or \
                  create a new consumer";
        IgnoredSendTimeout = "ignored-send-timeout",
            text: "a send got no response for a long time, and the offset of its input was then \
                   committed anyway",
            fix: "treat a timeout of a send or a flush as a failure: send the record again, or \
                  stop without committing";
    }
    /// The further causes that `sim test` reports under load, in deploys, and after unusual records
    /// or operations. One that a cluster's report also has shares its ID.
    OF_PRODUCTION {
        FetchedAndDropped = "fetched-and-dropped",
            text: "an instance fetched records, wrote no output for them, and went on with later \
                   ones",
            fix: "keep each fetched record until its output is written; look for a buffer or a \
                  batch that is cleared, cut short or full, and for an ignored exception";
        DroppedInRebalance = "dropped-in-rebalance",
            text: "records that were fetched before a rebalance got no output, and their offsets \
                   were committed",
            fix: "when partitions are revoked, finish and flush their records before the commit; \
                  if you discard records instead, do not commit them, and seek back to them";
        NoFlushAtShutdown = "no-flush-at-shutdown",
            text: "after SIGTERM, an instance exits with unwritten outputs, and its replacement \
                   does not write them",
            fix: "on SIGTERM, stop reading, flush, and check the result; save the position only \
                  up to the last acknowledged output, also if the flush fails or times out";
        NoCommitAtShutdown = "no-commit-at-shutdown",
            text: "after SIGTERM, an instance exits without committing records whose outputs it \
                   has written",
            fix: "on SIGTERM, stop polling, finish and flush the current records, commit them \
                  synchronously, and then close the consumer";
        NoCommitAtRevocation = "no-commit-at-revocation",
            text: "an instance gives up a partition without committing all records that it \
                   processes",
            fix: "when partitions are revoked, finish and flush the current records, commit them \
                  synchronously, and discard the other buffered records of those partitions";
        SlowShutdown = "slow-shutdown",
            text: "an instance neither committed its work nor exited in the grace period after \
                   SIGTERM, and was killed",
            fix: "make sure that SIGTERM reaches the application; stop after the current record \
                  even if more are waiting, and commit";
        CommitOffByOne = "commit-off-by-one",
            text: "the committed offset is that of the last processed record, so the next reader \
                   processes it again",
            fix: "commit the offset of the last processed record plus one";
        CommitMovedBackward = "offset-rewound",
            text: "a commit moved the group's offset backward, and finished records were \
                   processed again",
            fix: "never commit less than before: forget the offsets of revoked partitions, commit \
                  from one thread, and do not retry an old commit after a newer one";
        CommitNotUsed = "commit-not-used",
            text: "an instance read and processed records that its group had already committed",
            fix: "resume at the committed offset after each start and assignment, not at a \
                  position from earlier; if you store positions elsewhere, store them with the \
                  output";
        PollIntervalExceeded = "max-poll-interval",
            text: "the work between two polls takes longer than max.poll.interval.ms, so the \
                   consumer leaves its group before it commits",
            fix: "take fewer records in each poll (max.poll.records), raise max.poll.interval.ms, \
                  or pause the partitions and keep polling during the work";
        StopAtGap = "stop-at-gap",
            text: "the consumer does not get past a gap in the offsets, which transactions and \
                   compaction leave",
            fix: "do not expect consecutive offsets; after each batch, continue past its last \
                  offset, even if it had no record for the application";
        KeyInSeveralPartitions = "partitioner",
            text: "records with the same key go to several partitions, so they have no order",
            fix: "choose the partition from the bytes of the key alone, with the same partitioner \
                  in every producer";
        NewPartitionUnread = "new-partition",
            text: "no instance reads a partition that was added to the topic",
            fix: "subscribe to the topic, or refresh its partitions regularly, and read a new \
                  partition from its beginning";
        ResetAfterExpiry = "offsets-expired",
            text: "the group's offsets expired, and the consumer did not resume where it had \
                   stopped",
            fix: "set offsets.retention.minutes above the longest downtime; use \
                  auto.offset.reset=earliest, and make repeated records harmless";
        AbortedInputProcessed = "read-uncommitted",
            text: "records of aborted transactions are processed",
            fix: "set isolation.level=read_committed in the consumer";
        InputNotDeduplicated = "input-not-deduplicated",
            text: "the input topic has a record twice, and both copies are processed",
            fix: "skip an input whose ID is known, and store that ID together with the output; \
                  offsets and transactions cannot tell that two records are the same";
        BlockedByBadRecord = "poison-record",
            text: "the application does not get past a bad record, so the records after it wait",
            fix: "catch the error for each record, also in the deserializer; write that record to \
                  a dead-letter topic or skip it, and commit past it";
        DroppedWithBadRecord = "dropped-with-bad-record",
            text: "good records are dropped together with a bad one next to them",
            fix: "handle the error for each record, and process the rest of its batch";
        IdleMember = "idle-member",
            text: "one instance has several members in its group, and does not process the \
                   partitions of one of them",
            fix: "create one consumer for the group in each instance, or process the records of \
                  every consumer that subscribes";
        RejectedAsInvalid = "rejected-as-invalid",
            text: "a temporary failure is reported as an invalid request, which no sender repeats",
            fix: "respond with 503 or 500 when a send or a call fails";
    }
    /// The causes that `sim test` reports for the errors, the expiry and the crash of a store.
    OF_STORES {
        PartialFailureIgnored = "partial-failure-ignored",
            text: "a response reported a failed item, and the application went on without \
                   repeating that item",
            fix: "check the result of every item in the response; repeat the items that were not \
                  written, or stop without committing";
        PartialRetry = "partial-retry",
            text: "an error rolled back a whole transaction, and only a part of it was repeated",
            fix: "after such an error, repeat the transaction from its beginning";
        UnacknowledgedWrite = "unacknowledged-write",
            text: "a write asks for no acknowledgment, so the application cannot see it fail",
            fix: "request an acknowledgment for every write, and wait for it before committing";
        MarkerExpired = "marker-expired",
            text: "the marker of a processed input expires before the input is delivered again",
            fix: "keep the marker for as long as the input can be delivered again, such as the \
                  retention of its topic, or make the work idempotent";
        LockExpired = "lock-expired",
            text: "a lock expires while its holder is still working, and another instance takes it",
            fix: "make the write itself conditional or idempotent, such as with a fencing token; a \
                  pause can outlast any expiry";
        SkippedWhileLocked = "skipped-while-locked",
            text: "an input is skipped because it is locked, and the holder of the lock never \
                   finishes it",
            fix: "if the lock is taken, wait and try again without committing; a lock does not \
                  show that the work is done";
        AsynchronousCommit = "asynchronous-commit",
            text: "the database confirms a commit before it is on disk, and loses it in a crash",
            fix: "turn on synchronous commits for these transactions";
        UnloggedTable = "unlogged-table",
            text: "a table is unlogged, so the database empties it after a crash",
            fix: "make it a logged table";
        OverwrittenObject = "overwritten-object",
            text: "a later object has the same key, and replaces the one with the earlier inputs",
            fix: "give each object a key that no other content can get, such as one with a UUID, \
                  or with the partition and the first and the last offset";
        PendingEntryNotClaimed = "pending-entry",
            text: "an entry of a stream stays pending for a reader that has stopped, and no other \
                   reader claims it",
            fix: "claim idle entries regularly with XAUTOCLAIM; or keep the consumer's name across \
                  restarts, and first read its pending entries with XREADGROUP and the ID 0";
        ReplicationGap = "replication-gap",
            text: "after an interruption, the stream of changes resumes past changes that it \
                   never delivered",
            fix: "resume from a position that outlasts the connection, such as that of a \
                  permanent replication slot";
    }
    /// The causes that `sim test` finds by running an image in another way.
    OF_CONTAINERS {
        SignalNotForwarded = "signal-not-forwarded",
            text: "PID 1 does not pass the stop signal on, so the application is killed without \
                   its shutdown",
            fix: "make the application PID 1: write CMD and ENTRYPOINT as JSON arrays, and start \
                  it with `exec` in a script";
        StateOutsideVolume = "state-outside-volume",
            text: "the application keeps state in files that a restart of its container discards",
            fix: "keep those files in a volume that outlasts the container, or in a database; if \
                  production mounts such a volume, pass --volume NAME:PATH";
    }
    /// The causes that `sim test` reports for an unexpected order of reads, writes and commits.
    OF_ORDERING {
        EventBeforeCommit = "event-before-commit",
            text: "an event is published before the transaction that it announces is committed",
            fix: "publish after the commit, or write the event to an outbox in the same \
                  transaction";
        LateCommitPassed = "late-commit-passed",
            text: "a poller moves past a row whose transaction is committed after that of a \
                   later row",
            fix: "mark or delete each row when it is done, instead of polling for higher IDs or \
                  later times";
        RetryReorders = "retry-reorders",
            text: "a failed input is retried later, and newer inputs with its key overtake it",
            fix: "retry in place, or send the later inputs of that key through the retry topic \
                  too; for a row, write only if the version is newer";
        StaleWrite = "stale-write",
            text: "an older input overwrites what a newer one has written",
            fix: "store the version or the offset of the input in the row, and write only if the \
                  new one is higher";
        CheckThenAct = "check-then-act",
            text: "two handlers read the same data before either has committed, and both act on \
                   what they read (check-then-act)",
            fix: "lock the data when reading it, or repeat the condition in the write and check \
                  its result";
        PartialState = "partial-state",
            text: "the writes of one input are committed separately, so a reader can see only \
                   some of them",
            fix: "make these writes in one transaction; if readers may see the state between \
                  them, use never-at-rest instead of never";
        WriteSkew = "write-skew",
            text: "two handlers check the same data and then change different parts of it, so \
                   neither notices the other (write skew)",
            fix: "use serializable transactions and retry them, or let both handlers lock the \
                  same row before their check";
        AssumedOrder = "assumed-order",
            text: "the result depends on the order of inputs in different partitions, which Kafka \
                   does not keep",
            fix: "store an input that comes early until the other arrives, or send both to one \
                  topic with the same key; if the second is written only after the first was \
                  handled, pass --skip lag";
        IncompatibleVersions = "incompatible-versions",
            text: "one version of the application repeats the work that the other version has done \
                   for an input",
            fix: "let each version recognize the markers and keys that the other writes; change \
                  their format in two releases, of which the first only learns to read it";
    }
}
