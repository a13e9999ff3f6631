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

use super::Cause;
use super::fix::FixContext;

pub struct Definition {
    pub cause: Cause,
    /// The source of [`Cause::text`] and [`Cause::general_fix`], which return generated copies.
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

impl Definition {
    pub(super) fn of(cause: Cause) -> &'static Definition {
        let mut all = SECTIONS.iter().flat_map(|section| section.causes);
        all.find(|definition| definition.cause == cause).expect("a section lists each cause")
    }
}

/// A section of the manual.
pub struct Section {
    pub title: &'static str,
    pub introduction: &'static str,
    pub causes: &'static [Definition],
}

pub const SECTIONS: &[Section] = &[
    Section {
        title: "Work is marked as done too early",
        introduction: "",
        causes: &[
            commit_before_ack::DEFINITION,
            commit_before_processing::DEFINITION,
            highest_offset::DEFINITION,
            response_before_ack::DEFINITION,
            done_before_ack::DEFINITION,
            position_before_ack::DEFINITION,
        ],
    },
    Section {
        title: "A failed send is not handled",
        introduction: "",
        causes: &[
            ignored_send_error::DEFINITION,
            retries_exhausted::DEFINITION,
            ignored_send_timeout::DEFINITION,
            failed_send_dropped::DEFINITION,
            rejected_as_invalid::DEFINITION,
            acks::DEFINITION,
            sequence_reused::DEFINITION,
            batch_not_retried::DEFINITION,
            dropped_in_failover::DEFINITION,
        ],
    },
    Section {
        title: "Inputs are skipped",
        introduction: "",
        causes: &[
            skipped::DEFINITION,
            start_at_end::DEFINITION,
            ignored_redelivery::DEFINITION,
            fetched_and_dropped::DEFINITION,
            registry_error_skipped::DEFINITION,
            dropped_with_bad_record::DEFINITION,
            new_partition::DEFINITION,
            offsets_expired::DEFINITION,
        ],
    },
    Section {
        title: "Shutdowns and rebalances",
        introduction: "Causes of this group need no crash. An ordinary deploy or a backlog is \
            enough. If an instance commits after SIGTERM and has sent nothing for the input, the \
            culprit may also be a client that discards records as it closes.",
        causes: &[
            dropped_in_rebalance::DEFINITION,
            no_flush_at_shutdown::DEFINITION,
            no_commit_at_shutdown::DEFINITION,
            no_commit_at_revocation::DEFINITION,
            slow_shutdown::DEFINITION,
            max_poll_interval::DEFINITION,
        ],
    },
    Section {
        title: "Duplicates",
        introduction: "",
        causes: &[
            reprocessing::DEFINITION,
            non_idempotent_write::DEFINITION,
            retry_without_idempotence::DEFINITION,
            resend::DEFINITION,
            resend_after_restart::DEFINITION,
            zombie::DEFINITION,
            commit_off_by_one::DEFINITION,
            offset_rewound::DEFINITION,
            commit_not_used::DEFINITION,
            unstable_group_id::DEFINITION,
            input_not_deduplicated::DEFINITION,
        ],
    },
    Section {
        title: "Kafka transactions",
        introduction: "",
        causes: &[
            commit_outside_transaction::DEFINITION,
            output_outside_transaction::DEFINITION,
            commit_after_failed_send::DEFINITION,
            abort_without_rewind::DEFINITION,
            transaction_repeated::DEFINITION,
            unfenced_commit::DEFINITION,
            read_uncommitted::DEFINITION,
        ],
    },
    Section {
        title: "Order and state",
        introduction: "",
        causes: &[
            out_of_order_processing::DEFINITION,
            retry_reorders::DEFINITION,
            stale_write::DEFINITION,
            assumed_order::DEFINITION,
            failed_send_overtaken::DEFINITION,
            partitioner::DEFINITION,
            table_not_loaded::DEFINITION,
            state_lost::DEFINITION,
            state_updated_twice::DEFINITION,
        ],
    },
    Section {
        title: "The application stops making progress",
        introduction: "",
        causes: &[
            hang::DEFINITION,
            idle_member::DEFINITION,
            crash_loop::DEFINITION,
            endless_rebalance::DEFINITION,
            offset_fetch_not_retried::DEFINITION,
            stop_at_gap::DEFINITION,
            unreadable_batch::DEFINITION,
            poison_record::DEFINITION,
        ],
    },
    Section {
        title: "Containers",
        introduction: "A trial only suggests a cause in an [image](sim-test-images.md). The test \
            names one if every rerun fails, and at least two further reruns without the suspected \
            part pass. `--skip` and accepted findings use the cause that the failure has \
            otherwise.",
        causes: &[signal_not_forwarded::DEFINITION, state_outside_volume::DEFINITION],
    },
    Section {
        title: "Databases",
        introduction: "",
        causes: &[
            dual_write::DEFINITION,
            marker_in_separate_transaction::DEFINITION,
            split_transaction::DEFINITION,
            outbox_removed_before_ack::DEFINITION,
            outbox_resend::DEFINITION,
            swallowed_error::DEFINITION,
            lost_update::DEFINITION,
            check_then_act::DEFINITION,
            write_skew::DEFINITION,
            incompatible_versions::DEFINITION,
            partial_state::DEFINITION,
            event_before_commit::DEFINITION,
            late_commit_passed::DEFINITION,
            partial_failure_ignored::DEFINITION,
            partial_retry::DEFINITION,
            unacknowledged_write::DEFINITION,
            marker_expired::DEFINITION,
            lock_expired::DEFINITION,
            skipped_while_locked::DEFINITION,
            asynchronous_commit::DEFINITION,
            unlogged_table::DEFINITION,
            overwritten_object::DEFINITION,
            pending_entry::DEFINITION,
            replication_gap::DEFINITION,
        ],
    },
    Section {
        title: "HTTP APIs",
        introduction: "",
        causes: &[
            retry_without_idempotency_key::DEFINITION,
            idempotency_key_changed::DEFINITION,
            idempotency_key_reused::DEFINITION,
            idempotency_body_changed::DEFINITION,
        ],
    },
    Section { title: "No known pattern", introduction: "", causes: &[unknown::DEFINITION] },
];
