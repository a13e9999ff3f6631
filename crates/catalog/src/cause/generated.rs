//! The wording in the judge's `diagnosis/causes/`, for the crates that cannot depend on the judge.
//! `UPDATE_DOCS=1 cargo test-crate seedlog-sim describe::pages` writes this copy.

use super::{Cause, Wording};

#[rustfmt::skip]
#[expect(clippy::wildcard_enum_match_arm, reason = "the catalog words the other causes")]
#[expect(clippy::too_many_lines, reason = "it is a table")]
pub const fn wording(cause: Cause) -> Wording {
    match cause {
        // generated
        Cause::CommitBeforeProcessing => Wording::new(
            "offsets are committed before their records are processed",
            "commit offsets only explicitly, when all records up to them are processed and their outputs are acknowledged",
        ),
        Cause::CommitBeforeAck => Wording::new(
            "offsets are committed before the output is acknowledged",
            "commit last, after flushing the producer and checking its results, or use a transaction",
        ),
        Cause::HighestOffset => Wording::new(
            "the offset of a finished record is committed while earlier records are unfinished",
            "commit only up to the first record of each partition whose output is not acknowledged",
        ),
        Cause::IgnoredSendError => Wording::new(
            "a send failed, and the offset of its input was committed anyway",
            "check the result of every send; after a failure, retry or stop without committing",
        ),
        Cause::RetriesExhausted => Wording::new(
            "a write failed several times; the record was skipped, and its offset committed",
            "after the last attempt, stop without committing, or write the record to a dead-letter topic",
        ),
        Cause::IgnoredRedelivery => Wording::new(
            "records that are delivered again are ignored, although their output was never written",
            "mark a record as done only after its output is acknowledged",
        ),
        Cause::Acks => Wording::new(
            "the producer does not wait for replication",
            "set acks=all",
        ),
        Cause::Skipped => Wording::new(
            "the group moved past records that it never fetched",
            "commit only the offset after the last processed record",
        ),
        Cause::CommitOutsideTransaction => Wording::new(
            "offsets are committed outside the transaction that writes the output",
            "commit them with sendOffsetsToTransaction and the consumer's group metadata",
        ),
        Cause::OutputOutsideTransaction => Wording::new(
            "the application uses transactions, but this output was sent outside them",
            "send the output with the transactional producer; if a framework sends it, report this to its authors, and let the readers deduplicate",
        ),
        Cause::CommitAfterFailedSend => Wording::new(
            "a transaction was committed although one of its sends failed",
            "wait for the result of every send before the commit, and abort if one failed; this client does not do that for you",
        ),
        Cause::AbortWithoutRewind => Wording::new(
            "the inputs of an aborted transaction are not processed again",
            "after an abort, seek the consumer back to its committed offsets",
        ),
        Cause::TransactionRepeated => Wording::new(
            "the inputs of a committed transaction were processed again",
            "put the offsets of all its inputs into the transaction, and do not treat a failed commit as an abort",
        ),
        Cause::UnfencedCommit => Wording::new(
            "transactional offsets are sent without the group's generation, so an instance can still commit after it has lost its partitions",
            "pass the consumer's group metadata with the offsets (KIP-447); if the client cannot, use one transactional.id for each input partition, and create its producer when the partition is assigned",
        ),
        Cause::SequenceReused => Wording::new(
            "the client used one sequence number for different records, and the broker discarded the later ones as duplicates",
            "wait for each send before the next one to the same partition, or use another client",
        ),
        Cause::BatchNotRetried => Wording::new(
            "the client never retried a rejected batch, after the broker had accepted a later one",
            "allow one request in flight (max.in.flight.requests.per.connection=1)",
        ),
        Cause::RetryWithoutIdempotence => Wording::new(
            "the producer retries without idempotence",
            "turn on the idempotent producer (enable.idempotence=true), and leave retries to the client",
        ),
        Cause::Resend => Wording::new(
            "a record is sent again as a new one, although the first attempt was written",
            "leave retries to the idempotent producer, or use a transaction",
        ),
        Cause::Reprocessing => Wording::new(
            "records are processed again after a failure, as at-least-once delivery allows",
            "write the output and the offsets in one transaction, or let the readers deduplicate",
        ),
        Cause::NonIdempotentWrite => Wording::new(
            "records are processed again after a failure, and the write to the sink is not idempotent",
            "use a unique key or an upsert, or store the offset in the same database transaction",
        ),
        Cause::Zombie => Wording::new(
            "an instance keeps writing after it has lost its partitions",
            "check and write in one atomic step of the sink, such as with a unique key; for Kafka output, use a transaction",
        ),
        Cause::OutOfOrderProcessing => Wording::new(
            "records with the same key are sent out of order",
            "process the records of one key one after another, also when a send is repeated",
        ),
        Cause::FailedSendOvertaken => Wording::new(
            "a send failed, and later records were written before its input was delivered again",
            "await each send before the next with the same key, or use a transaction",
        ),
        Cause::DroppedInFailover => Wording::new(
            "a send was not retried after its leader had changed, and its offset was committed",
            "turn on retries, and check the result of each send; if that was a success, the client has a bug",
        ),
        Cause::ResponseBeforeAck => Wording::new(
            "a request gets a success response before its record is acknowledged",
            "respond only after the record is acknowledged or committed",
        ),
        Cause::DoneBeforeAck => Wording::new(
            "the producer treats a record as done before it is acknowledged, and never sends it again",
            "wait for the acknowledgment of a record before you treat it as done at its source",
        ),
        Cause::PositionBeforeAck => Wording::new(
            "the position that the application stores moves past a record before its output is written",
            "store the position only after flushing the output and checking the results, or together with the output",
        ),
        Cause::StartAtEnd => Wording::new(
            "the consumer has no committed offsets, and a new instance starts at the end of the topic",
            "use a consumer group with a fixed name, and commit each offset after its output is acknowledged",
        ),
        Cause::FailedSendDropped => Wording::new(
            "a send failed, and its record was treated as done and never sent again",
            "wait for the result of every send; after a failure, retry or report the error, and keep the record",
        ),
        Cause::ResendAfterRestart => Wording::new(
            "a new instance sends a record again, because the old one had not marked it as sent",
            "give each record an ID, and let the readers deduplicate",
        ),
        Cause::RegistryErrorSkipped => Wording::new(
            "records are skipped when the schema registry is unavailable",
            "tell an unavailable registry from an invalid record; for the first, retry or stop without committing",
        ),
        Cause::TableNotLoaded => Wording::new(
            "an instance processes inputs before it has read a table from its beginning",
            "after every start and assignment, read that topic from its beginning to its end before any input, and do not resume it at committed offsets",
        ),
        Cause::StateLost => Wording::new(
            "the state with which an instance takes over lacks inputs that were already committed",
            "keep the state in a changelog topic or a shared store, write it before or with the offsets, and restore it on assignment",
        ),
        Cause::StateUpdatedTwice => Wording::new(
            "records are processed again after a failure, and the state counts them twice",
            "write the state and the offsets in one transaction, or store the last offset with the state and skip the records up to it",
        ),
        Cause::DualWrite => Wording::new(
            "the database and another system are written one after the other, and nothing completes the second write after a failure (dual write)",
            "write the event to an outbox table in the same transaction, and send it from there; a consumer can instead repeat both writes for every delivery",
        ),
        Cause::MarkerInSeparateTransaction => Wording::new(
            "an input is marked as done in a different transaction from its work",
            "check for the marker, write it and write the result in one transaction or script; if they are in different systems, make the work idempotent",
        ),
        Cause::SplitTransaction => Wording::new(
            "the rows of one request are written in several transactions",
            "write them in one transaction",
        ),
        Cause::OutboxRemovedBeforeAck => Wording::new(
            "an outbox row is deleted or marked as sent before its message is acknowledged",
            "wait for the result of every send, and delete or mark only the rows that succeeded",
        ),
        Cause::OutboxResend => Wording::new(
            "an outbox row is sent again, because it had not been deleted or marked as sent",
            "an outbox delivers at least once; give each record an ID, and let the readers deduplicate",
        ),
        Cause::SwallowedError => Wording::new(
            "a call to a database or an API failed, and the application went on without repeating it",
            "after a failed call, retry without a limit, or stop without committing the offset or confirming the request",
        ),
        Cause::RetryWithoutIdempotencyKey => Wording::new(
            "a call that had taken effect is repeated without an idempotency key",
            "send an Idempotency-Key header that is derived from the input; if the API has another name for it, pass --idempotency-header; if a repeated call is harmless, set effect = \"idempotent\" in its [[test.route]]",
        ),
        Cause::IdempotencyKeyChanged => Wording::new(
            "a call that had taken effect is repeated with a different idempotency key",
            "derive the key from the ID of the input, so that it is the same after a retry or a restart",
        ),
        Cause::IdempotencyKeyReused => Wording::new(
            "calls for different inputs have the same idempotency key, so the later one has no effect",
            "derive the key from the ID of the input, so that no other input has it",
        ),
        Cause::LostUpdate => Wording::new(
            "a handler writes on the basis of a row that another handler has changed since it was read (lost update)",
            "lock the row with SELECT ... FOR UPDATE, or compute the new value in the UPDATE; to skip duplicates, insert the marker first and rely on its unique key",
        ),
        Cause::Unknown => Wording::new(
            "unknown; the traffic matches no known pattern",
            "compare the steps below with the application's log",
        ),
        Cause::IdempotencyBodyChanged => Wording::new(
            "a call is repeated with the same idempotency key and a different body, so the API rejects it",
            "derive the whole body from the input, or store it before the first attempt and send it again unchanged",
        ),
        Cause::Hang => Wording::new(
            "the application keeps running, but no longer finishes these inputs",
            "give every call a timeout; after an error, reconnect and resume the work, or exit so that the application is restarted",
        ),
        Cause::CrashLoop => Wording::new(
            "every new instance exits before it finishes the waiting inputs",
            "find the error in the application's log; a new instance must accept inputs that are delivered again, and whatever a stopped instance has left behind",
        ),
        Cause::EndlessRebalance => Wording::new(
            "the application keeps rejoining its group, and never finishes the waiting inputs",
            "find in the application's log why it rejoins; if the records of one poll take longer than max.poll.interval.ms, poll fewer records or raise that setting",
        ),
        Cause::OffsetFetchNotRetried => Wording::new(
            "the consumer's request for its committed offsets failed, and it neither repeated the request nor began to read",
            "if a poll reports that the committed offsets could not be fetched, exit or create a new consumer",
        ),
        Cause::IgnoredSendTimeout => Wording::new(
            "a send got no response for a long time, and the offset of its input was then committed anyway",
            "treat a timeout of a send or a flush as a failure: send the record again, or stop without committing",
        ),
        Cause::FetchedAndDropped => Wording::new(
            "an instance fetched records, wrote no output for them, and went on with later ones",
            "keep each fetched record until its output is written; look for a buffer or a batch that is cleared, cut short or full, and for an ignored exception",
        ),
        Cause::DroppedInRebalance => Wording::new(
            "records that were fetched before a rebalance got no output, and their offsets were committed",
            "when partitions are revoked, finish and flush their records before the commit; if you discard records instead, do not commit them, and seek back to them",
        ),
        Cause::NoFlushAtShutdown => Wording::new(
            "after SIGTERM, an instance exits with unwritten outputs, and its replacement does not write them",
            "on SIGTERM, stop reading, flush, and check the result; save the position only up to the last acknowledged output, also if the flush fails or times out",
        ),
        Cause::NoCommitAtShutdown => Wording::new(
            "after SIGTERM, an instance exits without committing records whose outputs it has written",
            "on SIGTERM, stop polling, finish and flush the current records, commit them synchronously, and then close the consumer",
        ),
        Cause::NoCommitAtRevocation => Wording::new(
            "an instance gives up a partition without committing all records that it processes",
            "when partitions are revoked, finish and flush the current records, commit them synchronously, and discard the other buffered records of those partitions",
        ),
        Cause::SlowShutdown => Wording::new(
            "an instance neither committed its work nor exited in the grace period after SIGTERM, and was killed",
            "make sure that SIGTERM reaches the application; stop after the current record even if more are waiting, and commit",
        ),
        Cause::CommitOffByOne => Wording::new(
            "the committed offset is that of the last processed record, so the next reader processes it again",
            "commit the offset of the last processed record plus one",
        ),
        Cause::CommitMovedBackward => Wording::new(
            "a commit moved the group's offset backward, and finished records were processed again",
            "never commit less than before: forget the offsets of revoked partitions, commit from one thread, and do not retry an old commit after a newer one",
        ),
        Cause::CommitNotUsed => Wording::new(
            "an instance read and processed records that its group had already committed",
            "resume at the committed offset after each start and assignment, not at a position from earlier; if you store positions elsewhere, store them with the output",
        ),
        Cause::PollIntervalExceeded => Wording::new(
            "the work between two polls takes longer than max.poll.interval.ms, so the consumer leaves its group before it commits",
            "take fewer records in each poll (max.poll.records), raise max.poll.interval.ms, or pause the partitions and keep polling during the work",
        ),
        Cause::StopAtGap => Wording::new(
            "the consumer does not get past a gap in the offsets, which transactions and compaction leave",
            "do not expect consecutive offsets; after each batch, continue past its last offset, even if it had no record for the application",
        ),
        Cause::KeyInSeveralPartitions => Wording::new(
            "records with the same key go to several partitions, so they have no order",
            "choose the partition from the bytes of the key alone, with the same partitioner in every producer",
        ),
        Cause::NewPartitionUnread => Wording::new(
            "no instance reads a partition that was added to the topic",
            "subscribe to the topic, or refresh its partitions regularly, and read a new partition from its beginning",
        ),
        Cause::ResetAfterExpiry => Wording::new(
            "the group's offsets expired, and the consumer did not resume where it had stopped",
            "set offsets.retention.minutes above the longest downtime; use auto.offset.reset=earliest, and make repeated records harmless",
        ),
        Cause::AbortedInputProcessed => Wording::new(
            "records of aborted transactions are processed",
            "set isolation.level=read_committed in the consumer",
        ),
        Cause::InputNotDeduplicated => Wording::new(
            "the input topic has a record twice, and both copies are processed",
            "skip an input whose ID is known, and store that ID together with the output; offsets and transactions cannot tell that two records are the same",
        ),
        Cause::BlockedByBadRecord => Wording::new(
            "the application does not get past a bad record, so the records after it wait",
            "catch the error for each record, also in the deserializer; write that record to a dead-letter topic or skip it, and commit past it",
        ),
        Cause::DroppedWithBadRecord => Wording::new(
            "good records are dropped together with a bad one next to them",
            "handle the error for each record, and process the rest of its batch",
        ),
        Cause::IdleMember => Wording::new(
            "one instance has several members in its group, and does not process the partitions of one of them",
            "create one consumer for the group in each instance, or process the records of every consumer that subscribes",
        ),
        Cause::RejectedAsInvalid => Wording::new(
            "a temporary failure is reported as an invalid request, which no sender repeats",
            "respond with 503 or 500 when a send or a call fails",
        ),
        Cause::PartialFailureIgnored => Wording::new(
            "a response reported a failed item, and the application went on without repeating that item",
            "check the result of every item in the response; repeat the items that were not written, or stop without committing",
        ),
        Cause::PartialRetry => Wording::new(
            "an error rolled back a whole transaction, and only a part of it was repeated",
            "after such an error, repeat the transaction from its beginning",
        ),
        Cause::UnacknowledgedWrite => Wording::new(
            "a write asks for no acknowledgment, so the application cannot see it fail",
            "request an acknowledgment for every write, and wait for it before committing",
        ),
        Cause::MarkerExpired => Wording::new(
            "the marker of a processed input expires before the input is delivered again",
            "keep the marker for as long as the input can be delivered again, such as the retention of its topic, or make the work idempotent",
        ),
        Cause::LockExpired => Wording::new(
            "a lock expires while its holder is still working, and another instance takes it",
            "make the write itself conditional or idempotent, such as with a fencing token; a pause can outlast any expiry",
        ),
        Cause::SkippedWhileLocked => Wording::new(
            "an input is skipped because it is locked, and the holder of the lock never finishes it",
            "if the lock is taken, wait and try again without committing; a lock does not show that the work is done",
        ),
        Cause::AsynchronousCommit => Wording::new(
            "the database confirms a commit before it is on disk, and loses it in a crash",
            "turn on synchronous commits for these transactions",
        ),
        Cause::UnloggedTable => Wording::new(
            "a table is unlogged, so the database empties it after a crash",
            "make it a logged table",
        ),
        Cause::OverwrittenObject => Wording::new(
            "a later object has the same key, and replaces the one with the earlier inputs",
            "give each object a key that no other content can get, such as one with a UUID, or with the partition and the first and the last offset",
        ),
        Cause::PendingEntryNotClaimed => Wording::new(
            "an entry of a stream stays pending for a reader that has stopped, and no other reader claims it",
            "claim idle entries regularly with XAUTOCLAIM; or keep the consumer's name across restarts, and first read its pending entries with XREADGROUP and the ID 0",
        ),
        Cause::ReplicationGap => Wording::new(
            "after an interruption, the stream of changes resumes past changes that it never delivered",
            "resume from a position that outlasts the connection, such as that of a permanent replication slot",
        ),
        Cause::SignalNotForwarded => Wording::new(
            "PID 1 does not pass the stop signal on, so the application is killed without its shutdown",
            "make the application PID 1: write CMD and ENTRYPOINT as JSON arrays, and start it with `exec` in a script",
        ),
        Cause::StateOutsideVolume => Wording::new(
            "the application keeps state in files that a restart of its container discards",
            "keep those files in a volume that outlasts the container, or in a database; if production mounts such a volume, pass --volume NAME:PATH",
        ),
        Cause::EventBeforeCommit => Wording::new(
            "an event is published before the transaction that it announces is committed",
            "publish after the commit, or write the event to an outbox in the same transaction",
        ),
        Cause::LateCommitPassed => Wording::new(
            "a poller moves past a row whose transaction is committed after that of a later row",
            "mark or delete each row when it is done, instead of polling for higher IDs or later times",
        ),
        Cause::RetryReorders => Wording::new(
            "a failed input is retried later, and newer inputs with its key overtake it",
            "retry in place, or send the later inputs of that key through the retry topic too; for a row, write only if the version is newer",
        ),
        Cause::StaleWrite => Wording::new(
            "an older input overwrites what a newer one has written",
            "store the version or the offset of the input in the row, and write only if the new one is higher",
        ),
        Cause::CheckThenAct => Wording::new(
            "two handlers read the same data before either has committed, and both act on what they read (check-then-act)",
            "lock the data when reading it, or repeat the condition in the write and check its result",
        ),
        Cause::PartialState => Wording::new(
            "the writes of one input are committed separately, so a reader can see only some of them",
            "make these writes in one transaction; if readers may see the state between them, use never-at-rest instead of never",
        ),
        Cause::WriteSkew => Wording::new(
            "two handlers check the same data and then change different parts of it, so neither notices the other (write skew)",
            "use serializable transactions and retry them, or let both handlers lock the same row before their check",
        ),
        Cause::AssumedOrder => Wording::new(
            "the result depends on the order of inputs in different partitions, which Kafka does not keep",
            "store an input that comes early until the other arrives, or send both to one topic with the same key; if the second is written only after the first was handled, pass --skip lag",
        ),
        Cause::IncompatibleVersions => Wording::new(
            "one version of the application repeats the work that the other version has done for an input",
            "let each version recognize the markers and keys that the other writes; change their format in two releases, of which the first only learns to read it",
        ),
        Cause::UnstableGroupId => Wording::new(
            "the instances do not share a consumer group: its ID differs between instances or starts, or each instance assigns itself all partitions",
            "give all instances the same fixed group.id (in Spring Cloud Stream, the `group` of the binding), and subscribe to the topic; if every instance is meant to get every record, accept that broadcast with [[test.accept]]",
        ),
        Cause::UnreadableBatch => Wording::new(
            "the consumer fetches the same valid batch again and again, and processes none of its records",
            "find the error in the application's log; if the client library cannot parse the batch, upgrade that library; if your code fails, let it ignore unknown headers",
        ),
        // end generated
        _ => Wording::new("", ""),
    }
}
