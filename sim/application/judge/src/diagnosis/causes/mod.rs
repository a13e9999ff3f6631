//! One module for each cause, named after its ID, with its wording, conditions and examples.
//!
//! `precedence` lists the conditions. Each may assume that no earlier one in that list holds.

pub(super) mod abort_without_rewind;
pub(super) mod acks;
pub(super) mod assumed_order;
pub(super) mod asynchronous_commit;
pub(super) mod batch_not_retried;
pub(super) mod check_then_act;
pub(super) mod commit_after_failed_send;
pub(super) mod commit_before_ack;
pub(super) mod commit_before_processing;
pub(super) mod commit_not_used;
pub(super) mod commit_off_by_one;
pub(super) mod commit_outside_transaction;
pub(super) mod crash_loop;
pub(super) mod done_before_ack;
pub(super) mod dropped_in_failover;
pub(super) mod dropped_in_rebalance;
pub(super) mod dropped_with_bad_record;
pub(super) mod dual_write;
pub(super) mod endless_rebalance;
pub(super) mod event_before_commit;
pub(super) mod failed_send_dropped;
pub(super) mod failed_send_overtaken;
pub(super) mod fetched_and_dropped;
pub(super) mod hang;
pub(super) mod highest_offset;
pub(super) mod idempotency_body_changed;
pub(super) mod idempotency_key_changed;
pub(super) mod idempotency_key_reused;
pub(super) mod idle_member;
pub(super) mod ignored_redelivery;
pub(super) mod ignored_send_error;
pub(super) mod ignored_send_timeout;
pub(super) mod incompatible_versions;
pub(super) mod input_not_deduplicated;
pub(super) mod late_commit_passed;
pub(super) mod lock_expired;
pub(super) mod lost_update;
pub(super) mod marker_expired;
pub(super) mod marker_in_separate_transaction;
pub(super) mod max_poll_interval;
pub(super) mod new_partition;
pub(super) mod no_commit_at_revocation;
pub(super) mod no_commit_at_shutdown;
pub(super) mod no_flush_at_shutdown;
pub(super) mod non_idempotent_write;
pub(super) mod offset_fetch_not_retried;
pub(super) mod offset_rewound;
pub(super) mod offsets_expired;
pub(super) mod out_of_order_processing;
pub(super) mod outbox_removed_before_ack;
pub(super) mod outbox_resend;
pub(super) mod output_outside_transaction;
pub(super) mod overwritten_object;
pub(super) mod partial_failure_ignored;
pub(super) mod partial_retry;
pub(super) mod partial_state;
pub(super) mod partitioner;
pub(super) mod pending_entry;
pub(super) mod poison_record;
pub(super) mod position_before_ack;
pub(super) mod read_uncommitted;
pub(super) mod registry_error_skipped;
pub(super) mod rejected_as_invalid;
pub(super) mod replication_gap;
pub(super) mod reprocessing;
pub(super) mod resend;
pub(super) mod resend_after_restart;
pub(super) mod response_before_ack;
pub(super) mod retries_exhausted;
pub(super) mod retry_reorders;
pub(super) mod retry_without_idempotence;
pub(super) mod retry_without_idempotency_key;
pub(super) mod sequence_reused;
pub(super) mod signal_not_forwarded;
pub(super) mod skipped;
pub(super) mod skipped_while_locked;
pub(super) mod slow_shutdown;
pub(super) mod split_transaction;
pub(super) mod stale_write;
pub(super) mod start_at_end;
pub(super) mod state_lost;
pub(super) mod state_outside_volume;
pub(super) mod state_updated_twice;
pub(super) mod stop_at_gap;
pub(super) mod swallowed_error;
pub(super) mod table_not_loaded;
#[cfg(test)]
mod tests;
pub(super) mod transaction_repeated;
pub(super) mod unacknowledged_write;
pub(super) mod unfenced_commit;
pub(super) mod unknown;
pub(super) mod unlogged_table;
pub(super) mod unreadable_batch;
pub(super) mod unstable_group_id;
pub(super) mod write_skew;
pub(super) mod zombie;

use seedlog_catalog::stores::StoreKind;
use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

use super::fix::FixContext;

pub struct Definition {
    pub text: &'static str,
    pub fix: &'static str,
    /// Its conditions in the words of the manual.
    pub seen: &'static str,
    pub(super) hooks: Hooks,
    /// Histories that show it, and similar ones that do not.
    #[cfg(test)]
    examples: &'static [tests::Example],
}

/// The functions with which a cause adapts its wording to a trial.
pub(super) struct Hooks {
    pub text_in_store: Option<fn(&StoreKind) -> String>,
    pub fix_in_store: Option<fn(&StoreKind) -> String>,
    pub refine_fix: Option<fn(&FixContext<'_>, &mut String)>,
}

impl Hooks {
    const NONE: Hooks = Hooks { text_in_store: None, fix_in_store: None, refine_fix: None };
}

impl Cause {
    /// The causes that `sim test` finds by running an image in another way.
    pub const OF_CONTAINERS: &[Cause] = &[Cause::SignalNotForwarded, Cause::StateOutsideVolume];

    /// Returns the stable identifier in JSON and in `--skip`.
    pub fn id(self) -> &'static str {
        self.into()
    }

    pub const fn text(self) -> &'static str {
        self.definition().text
    }

    pub const fn general_fix(self) -> &'static str {
        self.definition().fix
    }
}

/// A section of the manual.
pub struct Section {
    pub title: &'static str,
    pub introduction: &'static str,
    pub causes: &'static [Cause],
}

macro_rules! causes {
    ($($title:literal, $introduction:literal {
        $($(#[$attribute:meta])* $name:ident in $module:ident,)*
    })*) => {
        /// The name of a variant is a released identifier, and recordings store it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[derive(Deserialize, Serialize, IntoStaticStr, VariantArray)]
        #[strum(serialize_all = "kebab-case")]
        pub enum Cause {
            $($($(#[$attribute])* $name,)*)*
        }

        impl Cause {
            pub const fn definition(self) -> &'static Definition {
                match self { $($(Cause::$name => &$module::DEFINITION,)*)* }
            }
        }

        pub const SECTIONS: &[Section] = &[$(Section {
            title: $title,
            introduction: $introduction,
            causes: &[$(Cause::$name),*],
        }),*];
    };
}

causes! {
    "Work is marked as done too early", "" {
        CommitBeforeAck in commit_before_ack,
        CommitBeforeProcessing in commit_before_processing,
        HighestOffset in highest_offset,
        ResponseBeforeAck in response_before_ack,
        DoneBeforeAck in done_before_ack,
        PositionBeforeAck in position_before_ack,
    }
    "A failed send is not handled", "" {
        IgnoredSendError in ignored_send_error,
        RetriesExhausted in retries_exhausted,
        IgnoredSendTimeout in ignored_send_timeout,
        FailedSendDropped in failed_send_dropped,
        RejectedAsInvalid in rejected_as_invalid,
        Acks in acks,
        SequenceReused in sequence_reused,
        BatchNotRetried in batch_not_retried,
        DroppedInFailover in dropped_in_failover,
    }
    "Inputs are skipped", "" {
        Skipped in skipped,
        StartAtEnd in start_at_end,
        IgnoredRedelivery in ignored_redelivery,
        FetchedAndDropped in fetched_and_dropped,
        RegistryErrorSkipped in registry_error_skipped,
        DroppedWithBadRecord in dropped_with_bad_record,
        #[serde(alias = "NewPartitionUnread")]
        NewPartition in new_partition,
        #[serde(alias = "ResetAfterExpiry")]
        OffsetsExpired in offsets_expired,
    }
    "Shutdowns and rebalances",
    "Causes of this group need no crash. An ordinary deploy or a backlog is \
     enough. If an instance commits after SIGTERM and has sent nothing for the input, the \
     culprit may also be a client that discards records as it closes." {
        DroppedInRebalance in dropped_in_rebalance,
        NoFlushAtShutdown in no_flush_at_shutdown,
        NoCommitAtShutdown in no_commit_at_shutdown,
        NoCommitAtRevocation in no_commit_at_revocation,
        SlowShutdown in slow_shutdown,
        #[serde(alias = "PollIntervalExceeded")]
        MaxPollInterval in max_poll_interval,
    }
    "Duplicates", "" {
        Reprocessing in reprocessing,
        NonIdempotentWrite in non_idempotent_write,
        RetryWithoutIdempotence in retry_without_idempotence,
        Resend in resend,
        ResendAfterRestart in resend_after_restart,
        Zombie in zombie,
        CommitOffByOne in commit_off_by_one,
        #[serde(alias = "CommitMovedBackward")]
        OffsetRewound in offset_rewound,
        CommitNotUsed in commit_not_used,
        UnstableGroupId in unstable_group_id,
        InputNotDeduplicated in input_not_deduplicated,
    }
    "Kafka transactions", "" {
        CommitOutsideTransaction in commit_outside_transaction,
        OutputOutsideTransaction in output_outside_transaction,
        CommitAfterFailedSend in commit_after_failed_send,
        AbortWithoutRewind in abort_without_rewind,
        TransactionRepeated in transaction_repeated,
        UnfencedCommit in unfenced_commit,
        #[serde(alias = "AbortedInputProcessed")]
        ReadUncommitted in read_uncommitted,
    }
    "Order and state", "" {
        OutOfOrderProcessing in out_of_order_processing,
        RetryReorders in retry_reorders,
        StaleWrite in stale_write,
        AssumedOrder in assumed_order,
        FailedSendOvertaken in failed_send_overtaken,
        #[serde(alias = "KeyInSeveralPartitions")]
        Partitioner in partitioner,
        TableNotLoaded in table_not_loaded,
        StateLost in state_lost,
        StateUpdatedTwice in state_updated_twice,
    }
    "The application stops making progress", "" {
        Hang in hang,
        IdleMember in idle_member,
        CrashLoop in crash_loop,
        EndlessRebalance in endless_rebalance,
        OffsetFetchNotRetried in offset_fetch_not_retried,
        StopAtGap in stop_at_gap,
        UnreadableBatch in unreadable_batch,
        #[serde(alias = "BlockedByBadRecord")]
        PoisonRecord in poison_record,
    }
    "Containers",
    "A trial only suggests a cause in an [image](sim-test-images.md). The test \
     names one if every rerun fails, and at least two further reruns without the suspected \
     part pass. `--skip` and accepted findings use the cause that the failure has \
     otherwise." {
        SignalNotForwarded in signal_not_forwarded,
        StateOutsideVolume in state_outside_volume,
    }
    "Databases", "" {
        DualWrite in dual_write,
        MarkerInSeparateTransaction in marker_in_separate_transaction,
        SplitTransaction in split_transaction,
        OutboxRemovedBeforeAck in outbox_removed_before_ack,
        OutboxResend in outbox_resend,
        SwallowedError in swallowed_error,
        LostUpdate in lost_update,
        CheckThenAct in check_then_act,
        WriteSkew in write_skew,
        IncompatibleVersions in incompatible_versions,
        PartialState in partial_state,
        EventBeforeCommit in event_before_commit,
        LateCommitPassed in late_commit_passed,
        PartialFailureIgnored in partial_failure_ignored,
        PartialRetry in partial_retry,
        UnacknowledgedWrite in unacknowledged_write,
        MarkerExpired in marker_expired,
        LockExpired in lock_expired,
        SkippedWhileLocked in skipped_while_locked,
        AsynchronousCommit in asynchronous_commit,
        UnloggedTable in unlogged_table,
        OverwrittenObject in overwritten_object,
        #[serde(alias = "PendingEntryNotClaimed")]
        PendingEntry in pending_entry,
        ReplicationGap in replication_gap,
    }
    "HTTP APIs", "" {
        RetryWithoutIdempotencyKey in retry_without_idempotency_key,
        IdempotencyKeyChanged in idempotency_key_changed,
        IdempotencyKeyReused in idempotency_key_reused,
        IdempotencyBodyChanged in idempotency_body_changed,
    }
    "No known pattern", "" {
        Unknown in unknown,
    }
}
