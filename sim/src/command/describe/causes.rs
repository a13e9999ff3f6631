//! What `sim test` must see to report each cause. The catalog has their meanings and fixes.

use seedlog_sim_judge::diagnosis::Cause;

use super::entry::{Entry, Kind, Section, sentence};

struct Group {
    title: &'static str,
    introduction: &'static str,
    causes: &'static [Evidence],
}

struct Evidence {
    cause: Cause,
    seen: &'static str,
}

macro_rules! groups {
    ($($title:literal, $introduction:literal { $($name:ident: $seen:literal;)* })*) => {
        const GROUPS: &[Group] = &[$(Group {
            title: $title,
            introduction: $introduction,
            causes: &[$(Evidence { cause: Cause::$name, seen: $seen }),*],
        }),*];
    };
}

groups! {
    "Work is marked as done too early", "" {
        CommitBeforeAck: "The offset was committed before the broker had acknowledged the output.";
        CommitBeforeProcessing:
            "The offset was committed before the output was sent, or before its row or call was \
             complete.";
        HighestOffset:
            "Records were processed concurrently. The commit for a later record passed an earlier \
             one that was unfinished.";
        ResponseBeforeAck:
            "An HTTP service responded before its record was acknowledged, and never sent it \
             again.";
        DoneBeforeAck:
            "A relay stopped before its record was acknowledged, and did not send it again after \
             the restart.";
        PositionBeforeAck:
            "The application keeps its own position, or has a replication slot. That position \
             passed a record whose output was not acknowledged.";
    }

    "A failed send is not handled", "" {
        IgnoredSendError: "A send failed once, and the offset was committed anyway.";
        RetriesExhausted:
            "A send or a call failed several times, and the offset was then committed.";
        IgnoredSendTimeout:
            "A send got no response, and the offset was committed after an unusually long wait.";
        FailedSendDropped: "In an application without commits, a send failed and was not repeated.";
        RejectedAsInvalid:
            "A valid HTTP request got status 400, 404 or 422 after a send or a call had failed.";
        Acks: "A record that was sent with `acks=0` or `acks=1` is not in the log.";
        SequenceReused: "The client sent different records with the same sequence number.";
        BatchNotRetried:
            "The client dropped a batch after a retriable error, when a later batch was accepted.";
        DroppedInFailover:
            "A leader moved, and the instance continued without sending its batch again.";
    }

    "Inputs are skipped", "" {
        Skipped:
            "An instance committed past a record that it had not fetched. Or it had no committed \
             offset, and began after the record.";
        StartAtEnd: "A new instance began at the end of the partition.";
        IgnoredRedelivery:
            "Unfinished inputs were delivered again, but the instance handled only new ones.";
        FetchedAndDropped:
            "Under load and without any failure, an instance fetched an input, sent nothing for \
             it, and delivered later ones.";
        RegistryErrorSkipped:
            "An input that arrived during an outage of the schema registry got no output.";
        DroppedWithBadRecord: "Good inputs next to a bad record were committed without an output.";
        NewPartitionUnread: "No instance read from an added partition.";
        ResetAfterExpiry: "Records were skipped or repeated after the group's offsets had expired.";
    }

    "Shutdowns and rebalances",
    "Causes of this group need no crash. An ordinary deploy or a backlog is enough. If an instance \
     commits after SIGTERM and has sent nothing for the input, the culprit may also be a client \
     that discards records as it closes." {
        DroppedInRebalance:
            "A rebalance came between the fetch and the commit of each lost input, and nothing was \
             sent for it.";
        NoFlushAtShutdown:
            "In an application without commits, an output was unsent or still being retried at \
             SIGTERM.";
        NoCommitAtShutdown:
            "An instance exited after SIGTERM without committing its finished work.";
        NoCommitAtRevocation:
            "An instance gave up a partition without committing its finished work.";
        SlowShutdown:
            "An instance was killed at the end of its grace period, before it had committed.";
        PollIntervalExceeded:
            "A running instance left its group after working for longer than \
             `max.poll.interval.ms`.";
    }

    "Duplicates", "" {
        Reprocessing: "An input was fetched twice, and reached a topic twice.";
        NonIdempotentWrite:
            "An input was fetched twice, and reached a database or another sink twice.";
        RetryWithoutIdempotence:
            "The client repeated a failed or slow send, and idempotence was off.";
        Resend: "After a failed or slow send, the output was sent again as a new record.";
        ResendAfterRestart:
            "In an application without commits, a new instance repeated a send that had succeeded.";
        Zombie:
            "An instance wrote after another had taken over its partition. This can also reorder \
             records.";
        CommitOffByOne:
            "The application commits the offset of the last processed record, instead of the next \
             one.";
        CommitMovedBackward:
            "A lower commit replaced a higher one, so an input was delivered again.";
        CommitNotUsed: "A committed input was delivered again, although nothing had failed.";
        UnstableGroupId:
            "Two instances of one process read a topic in different groups, or without joining one. Both processed the same input, or the later one began after an input that the earlier one had not committed.";
        InputNotDeduplicated: "An input was sent twice, and both copies have an output.";
    }

    "Kafka transactions", "" {
        CommitOutsideTransaction:
            "The application uses transactions, but committed its offsets outside them.";
        OutputOutsideTransaction: "It wrote an output outside them.";
        CommitAfterFailedSend: "A transaction was committed after one of its sends had failed.";
        AbortWithoutRewind:
            "After an abort or a fencing error, the instance continued without fetching the input \
             again.";
        TransactionRepeated:
            "A committed transaction was repeated, because it lacked the input's offset or its \
             response was lost.";
        UnfencedCommit:
            "A replaced instance could still commit offsets, because it sent no group generation.";
        AbortedInputProcessed:
            "An aborted input was fetched with `read_uncommitted`, and has an output.";
    }

    "Order and state", "" {
        OutOfOrderProcessing: "The outputs for one key were sent in the wrong order.";
        RetryReorders:
            "An input came back from a retry topic, and took effect after a later input with its \
             key.";
        StaleWrite: "The write of an older input was committed to a row after that of a newer one.";
        AssumedOrder:
            "An input was handled before one from another partition that it refers to, or that \
             precedes it in its entity.";
        FailedSendOvertaken:
            "A send failed, and a later one with the same key was written before the input was \
             delivered again.";
        KeyInSeveralPartitions: "Outputs with one key are in several partitions.";
        TableNotLoaded: "An instance got an input before the first record of its preloaded topic.";
        StateLost: "After another instance took over, a window or a total lacks a committed input.";
        StateUpdatedTwice: "Inputs were delivered again, and a total counts them twice.";
    }

    "The application stops making progress", "" {
        Hang:
            "The application is running, but has stopped processing a partition. The fix depends \
             on its last step: the validation of a position, a rebalance, a failed send, or a wait \
             for another topic.";
        IdleMember:
            "One instance had several members in its group, and the partitions of one were never \
             processed.";
        CrashLoop: "Instances keep exiting.";
        EndlessRebalance: "An instance keeps rejoining its group.";
        OffsetFetchNotRetried:
            "An instance failed to get its committed offsets, and fetched nothing after that.";
        StopAtGap:
            "The consumer does not get past a gap in the offsets, as transactions and compaction \
             leave them.";
        BlockedByBadRecord: "A bad record is never committed, and blocks the inputs after it.";
    }

    "Containers",
    "A trial only suggests a cause in an [image](sim-test-images.md). The test names one if every \
     rerun fails, and at least two further reruns without the suspected part pass. `--skip` and \
     accepted findings use the cause that the failure has otherwise." {
        SignalNotForwarded:
            "PID 1 had children and outlasted the grace period, or the stop signal ended the shell \
             around the application. With that signal for the children, the same faults did no \
             harm.";
        StateOutsideVolume:
            "A stopped instance had files other than logs in its writable layer. With that layer \
             kept for its replacement, the same faults did no harm.";
    }

    "Databases", "" {
        DualWrite:
            "A row was committed, but its record or call is missing. The next delivery found the \
             row and did nothing. For a failed HTTP request, either half can be missing.";
        MarkerInSeparateTransaction:
            "A fault came between the marker and the work. The work is lost if the marker comes \
             first, and repeated if it comes last. A marker is a row or key with which the \
             application records that an input is done.";
        SplitTransaction: "A failed request left rows in only some of its tables.";
        OutboxRemovedBeforeAck:
            "An outbox row was deleted or updated, but its message was never acknowledged.";
        OutboxResend: "An outbox row was polled and sent twice.";
        SwallowedError:
            "A call to a database or an API failed and was not repeated. The instance still \
             committed the offset, or responded with success.";
        LostUpdate:
            "A handler read a row, another changed it, and the first then overwrote it with a new \
             total, without reading it again.";
        CheckThenAct:
            "Two handlers read the same data without a lock before either had committed. Both then \
             changed or claimed the same row, or called an API.";
        WriteSkew:
            "Two handlers read the same data without a lock before either had committed, and then \
             wrote different rows.";
        IncompatibleVersions:
            "After an upgrade or a rollback, one version repeated a write that the other had made.";
        PartialState:
            "An invariant failed between two commits that one instance made for one input.";
        EventBeforeCommit:
            "An event was readable while the transaction of its row was open. Its handler or an \
             invariant did not find the row.";
        LateCommitPassed:
            "A poller read a later row before this one was committed, and never read this one.";
        PartialFailureIgnored:
            "An item of a bulk write failed or was not run, and was never repeated.";
        PartialRetry:
            "An error rolled back a whole transaction, but the application continued from the \
             failed statement.";
        UnacknowledgedWrite: "The missing write asked for no response, as with MongoDB's `w=0`.";
        MarkerExpired: "A marker had expired when its input came again.";
        LockExpired:
            "An instance wrote after its lock had expired and another instance had taken it.";
        SkippedWhileLocked:
            "An instance found the lock of an input taken, and committed past the input.";
        AsynchronousCommit: "A database crash lost a row whose commit had not waited for the disk.";
        UnloggedTable:
            "A database crash emptied an unlogged table with outputs, markers or an outbox.";
        OverwrittenObject:
            "A later write to S3 has the key of the object with the input, and does not have that \
             input.";
        PendingEntryNotClaimed:
            "An instance read an entry of a Redis stream and stopped before `XACK`. No other \
             instance read that entry.";
        ReplicationGap:
            "A committed change is in no replication stream, although later ones are. A temporary \
             slot has this effect.";
    }

    "HTTP APIs", "" {
        RetryWithoutIdempotencyKey: "A call without an idempotency key took effect twice.";
        IdempotencyKeyChanged: "A call took effect twice, because the retry had a new key.";
        IdempotencyKeyReused: "A call had the key of another input.";
        IdempotencyBodyChanged:
            "A retry had the same key but another body. The stub rejected it, and a later output \
             is missing.";
    }

    "No known pattern", "" {
        Unknown:
            "The recorded requests show none of the other causes. The numbered lines of the report \
             still say what happened. In a pipeline, the last of them names the first step that \
             did not write.";
    }
}

const OF_CLUSTERS: &str = "The reports of `sim run`, `sim serve` and `sim check` have causes of \
    this group. Their fixes depend on your settings, so read the report, or run `sim explain` on \
    the scenario.";

pub fn sections() -> Vec<Section> {
    let mut all = Vec::from_iter(GROUPS.iter().map(|group| Section {
        kind: Kind::Cause,
        title: group.title,
        introduction: group.introduction,
        entries: group.causes.iter().map(Evidence::entry).collect(),
    }));
    all.push(Section {
        kind: Kind::Cause,
        title: "Simulated and served clusters",
        introduction: OF_CLUSTERS,
        entries: Cause::OF_CLUSTERS.iter().copied().map(entry).collect(),
    });
    all
}

impl Evidence {
    fn entry(&self) -> Entry {
        Entry { details: format!("What the test saw: {}", self.seen), ..entry(self.cause) }
    }
}

fn entry(cause: Cause) -> Entry {
    let summary = FULL_SUMMARIES.iter().find(|summary| summary.cause == cause);
    Entry {
        id: cause.id(),
        summary: summary.map_or_else(|| sentence(cause.text()), |summary| summary.text.into()),
        details: String::new(),
        advice: sentence(cause.general_fix()),
    }
}

struct Summary {
    cause: Cause,
    text: &'static str,
}

/// The causes whose text makes sense only as a part of a report.
const FULL_SUMMARIES: &[Summary] = &[
    Summary { cause: Cause::Unknown, text: "The traffic matches no known pattern." },
    Summary {
        cause: Cause::Acks1,
        text: "With acks=1, the leader acknowledged records before any follower had them.",
    },
    Summary {
        cause: Cause::UncleanElection,
        text: "An unclean election chose a replica that lacked acknowledged records.",
    },
    Summary { cause: Cause::CopiesLost, text: "Every replica that had the records lost its copy." },
    Summary {
        cause: Cause::Deleted,
        text: "Records were deleted before the consumer reached them.",
    },
    Summary {
        cause: Cause::CommitPastFetch,
        text: "The consumer committed past records that it had not fetched.",
    },
    Summary {
        cause: Cause::OffsetReset,
        text: "The consumer had no committed offset, and began after the records.",
    },
];
