//! The order in which the causes are tried.
//!
//! The first condition that holds decides. So each may assume that no earlier one holds.

use super::Cause::{self, *};
use super::Explanation;
use super::causes::*;
use super::loss::WrongStep;
use super::symptoms::Symptoms;

/// Each function returns `None` if one of the symptoms that it needs is absent.
enum Condition {
    Find(fn(&Symptoms<'_>) -> Option<Option<Explanation>>),
    /// If it holds, the later conditions would only guess.
    Stop(fn(&Symptoms<'_>) -> Option<bool>),
}

/// Lists calls whose arguments are fields of [`Symptoms`].
macro_rules! conditions {
    ($($kind:ident $cause:ident::$function:ident($($symptom:ident),*);)*) => {
        &[$(Condition::$kind(|all| Some($cause::$function($(all.$symptom.as_ref()?),*)))),*]
    };
}

/// These come first for every violation, because the trace of one input would mislead.
const BEFORE_TRACE: &[Condition] = conditions! {
    // Instances that all get each input also race and repeat work, but no fix for that helps.
    Find unstable_group_id::of_duplicate(evidence, duplicate);
    Find unstable_group_id::of_invariant(history, bad_rows);
    Find unstable_group_id::of_any_input(repetitions);
    Find unstable_group_id::of_check(evidence, refetch);
    Find unstable_group_id::of_race(history, race);
    Find unstable_group_id::of_race(history, stale_check);
    Find unstable_group_id::of_race(history, overwrite);

    // The order of inputs, handlers and commits. These need no failure.
    Find assumed_order::of_lag(related);
    Find write_skew::find(history, race);
    Find lost_update::of_race(history, race);
    Find check_then_act::find(history, race);
    Find check_then_act::find(history, stale_check);
    Find lock_expired::of_invariant(bad_rows);
    Find lock_expired::of_entity(competing);
    Find assumed_order::of_invariant(bad_rows);
    Find event_before_commit::of_repair(repaired);
    Find partial_state::find(history, repaired);
    Find event_before_commit::of_entity(at_rest);
    Find late_commit_passed::of_entity(at_rest);
    Find retry_reorders::of_row(evidence, stale);
    Find stale_write::find(stale);
    Find late_commit_passed::of_loss(history, lost);
    Find event_before_commit::of_loss(history, lost);
    Find assumed_order::of_early_call(early_call);

    // The rest follows one input, which cannot explain what other inputs have decided.
    Stop unknown::may_be_due_to_other_step(evidence, problem);
    Stop unknown::may_be_other_outcome(evidence, lost);

    // A loss before the first write, or after the last.
    Find rejected_as_invalid::find(evidence, missing);
    Find unlogged_table::of_loss(evidence, crashed);
    Find asynchronous_commit::of_loss(evidence, crashed);
    Find overwritten_object::find(evidence, missing);
    Stop unknown::has_vanished(history, missing);

    // A loss at a bad record, a relay or a call. The offsets alone would show an early commit.
    Find dropped_with_bad_record::find(evidence, loss);
    Find position_before_ack::of_slot(history, relay);
    Find replication_gap::find(evidence, relay);
    Find unknown::of_relay(relay);
    Find idempotency_body_changed::find(known_key);
    Find idempotency_key_reused::find(known_key);
    Find pending_entry::find(evidence, calls);
    Find unknown::of_claimed_row(evidence, calls, removal);
    Find marker_in_separate_transaction::of_removal(calls, removal);
    Find outbox_removed_before_ack::find(removal);
    Find split_transaction::find(history, calls);
    Find dual_write::of_request(calls);
    Find skipped_while_locked::find(evidence, calls);
    Find partial_retry::of_loss(evidence, calls);
    Find unacknowledged_write::find(evidence, calls);
    Find dual_write::of_redelivery(calls, marker);
    Find marker_in_separate_transaction::before_work(calls, marker);
    Find swallowed_error::before_response(unwritten);
    Find response_before_ack::before_call(evidence, unwritten);
    Find swallowed_error::of_idle_connection(evidence, unwritten);
    Find highest_offset::of_failed_call(evidence, failed_call);
    Find retries_exhausted::of_failed_call(evidence, failed_call);
    Find swallowed_error::of_failed_call(evidence, failed_call);
    Find commit_before_processing::of_failed_call(failed_call);
    Stop unknown::is_committed_row(history, missing);
};

/// These follow [`BEFORE_TRACE`] for a loss. The lists of a step do not apply to any other.
const fn conditions_at(step: WrongStep) -> &'static [&'static [Condition]] {
    match step {
        WrongStep::Position => &[WITHOUT_COMMIT],
        WrongStep::Fetch => &[NOT_FETCHED],
        WrongStep::Send => &[GAVE_UP, NOT_SENT, EARLY_COMMIT],
        WrongStep::Transaction => &[GAVE_UP, DROPPED_BY_CLIENT, NOT_COMMITTED],
        WrongStep::Write => &[GAVE_UP, DROPPED_BY_CLIENT, NOT_WRITTEN, EARLY_COMMIT],
    }
}

const WITHOUT_COMMIT: &[Condition] = conditions! {
    Find start_at_end::find(next_reader);
    Find unknown::of_possible_reset(history, next_reader);
    Find no_flush_at_shutdown::of_unsent(evidence, uncommitted);
    Find registry_error_skipped::without_commit(evidence, uncommitted);
    Find acks::find(evidence, send);
    Find sequence_reused::of_acknowledged(evidence, send);
    Stop unknown::is_acknowledged(send);
    Find batch_not_retried::find(evidence, send);
    Find response_before_ack::before_reply(uncommitted, send);
    Find failed_send_dropped::find(send);
    Stop unknown::had_time_to_send(evidence, uncommitted);
    Find position_before_ack::of_interruption(uncommitted);
    Find response_before_ack::of_interruption(uncommitted);
    Find done_before_ack::of_interruption(uncommitted);
};

const NOT_FETCHED: &[Condition] = conditions! {
    // With a new group at each start, reading from the beginning would repeat the whole topic.
    Find unstable_group_id::of_start(history, late_start);
    Find offsets_expired::of_start(late_start);
    Find skipped::of_reset(evidence, late_start);
    Find position_before_ack::of_start(history, late_start);
    Find skipped::of_jump(evidence, loss);
};

/// The committer lacked something for the input, or gave up on it.
const GAVE_UP: &[Condition] = conditions! {
    Find registry_error_skipped::of_commit(evidence, loss);
    Find table_not_loaded::of_loss(evidence, loss);
    Find state_lost::of_window(evidence, loss);
    Find retries_exhausted::of_call_timeout(evidence, loss);
    Find swallowed_error::of_call_timeout(evidence, loss);
    Find retries_exhausted::of_failed_connections(evidence, loss);
    Find swallowed_error::of_failed_connection(evidence, loss);
    Stop unknown::may_have_given_up(evidence, loss);
    Stop unknown::may_have_expired_in_queue(evidence, loss);
    Find ignored_redelivery::find(evidence, loss);
};

const NOT_SENT: &[Condition] = conditions! {
    Find commit_before_processing::of_marker_offset(evidence, loss);
    Find dropped_in_rebalance::find(evidence, loss);
    Find fetched_and_dropped::find(evidence, loss);
    Find abort_without_rewind::after_fencing(evidence, loss);
    Stop unknown::may_be_unrelated_to_stop(evidence, loss);
    Find commit_outside_transaction::of_unsent(evidence, loss);
    Stop unknown::needs_transaction(evidence, loss);
};

/// Defects of the client come first, because they lose a record however the application handles
/// errors.
const DROPPED_BY_CLIENT: &[Condition] = conditions! {
    Find sequence_reused::of_discarded(evidence, send);
    Find batch_not_retried::find(evidence, send);
    Find commit_after_failed_send::find(history, send);
};

const NOT_COMMITTED: &[Condition] = conditions! {
    Find retries_exhausted::of_transaction(loss);
    Find commit_outside_transaction::of_abort(loss);
    Find abort_without_rewind::of_abort(loss);
};

const NOT_WRITTEN: &[Condition] = conditions! {
    Stop unknown::is_in_transaction(send);
    Find acks::find(evidence, send);
    Find retries_exhausted::of_send_timeout(evidence, loss);
    Find ignored_send_timeout::find(evidence, loss);
    Find dropped_in_failover::find(evidence, loss);
    Find commit_before_ack::before_retry(evidence, loss, passed_error);
    Find retries_exhausted::of_send(loss, passed_error);
    Find ignored_send_error::find(loss, passed_error);
    Stop unknown::may_be_correct_commit(evidence, loss, send);
};

/// What remains is a commit that came too early.
const EARLY_COMMIT: &[Condition] = conditions! {
    Find highest_offset::of_commit(evidence, loss);
    Find unknown::of_possible_drop(evidence, loss);
    Find commit_before_processing::of_commit(evidence, loss);
    Find commit_before_ack::of_commit(loss);
};

/// These follow [`BEFORE_TRACE`] for every other violation.
const NOT_LOST: &[Condition] = conditions! {
    // An output that should not exist at all.
    Find reprocessing::of_alternatives(evidence, alternatives);
    Find read_uncommitted::of_own_record(dirty_read);
    Find read_uncommitted::of_input(evidence, duplicate);
    Stop unknown::is_aborted(history, duplicate);
    Find input_not_deduplicated::find(evidence, duplicate);

    // A duplicate in a topic. A relay gets its input from a table, which looks like a resend.
    Find outbox_resend::find(evidence, copies);
    Find resend_after_restart::find(evidence, copies);
    Find sequence_reused::of_resend(evidence, resent);
    Find retry_without_idempotence::of_resend(resent);
    Find transaction_repeated::of_resend(history, resent);
    Find resend::find(history, resent);
    Find commit_outside_transaction::of_duplicate(evidence, two_transactions);
    Find unfenced_commit::find(evidence, two_transactions);
    Find transaction_repeated::of_redelivery(evidence, two_transactions);
    Find output_outside_transaction::find(history, reprocessed);
    Find zombie::of_records(evidence, reprocessed);
    Find reprocessing::of_records(reprocessed);

    // A duplicate in an API, a store or a sink.
    Find idempotency_key_changed::find(requests);
    Find retry_without_idempotency_key::of_different_request(requests);
    Find non_idempotent_write::of_bulk_item(requests);
    Find retry_without_idempotency_key::find(requests);
    Find marker_in_separate_transaction::after_work(evidence, repeated_call);
    Find zombie::of_call(evidence, repeated_call);
    Find non_idempotent_write::of_call(repeated_call);
    Find zombie::of_sink(evidence, deliveries);
    Find reprocessing::of_sink(history, deliveries);
    Find non_idempotent_write::of_sink(deliveries);

    // A wrong order.
    Find partitioner::find(evidence, problem);
    Find retry_reorders::of_records(evidence, order);
    Find failed_send_overtaken::find(history, order);
    Find retry_without_idempotence::of_order(order);
    Stop unknown::is_pipelined(order);
    Find zombie::of_order(evidence, order);
    Find out_of_order_processing::find(order);

    // Stuck inputs.
    Find crash_loop::find(evidence, hang);
    Stop unknown::still_exits(evidence, hang);
    Find endless_rebalance::find(evidence, hang);
    Stop unknown::still_joins(evidence, hang);
    Find offset_fetch_not_retried::find(evidence, hang);
    Find hang::find(evidence, hang);

    // A wrong value.
    Find unlogged_table::of_table(evidence, wrong_table);
    Find asynchronous_commit::of_table(evidence, wrong_table);
    Find lost_update::of_table(history, overwrite);
    Find non_idempotent_write::of_any_input(anonymous_writes);
    Find swallowed_error::of_write(evidence, unfinished_write);
    Find commit_before_processing::of_interrupted_write(evidence, unfinished_write);
    Find table_not_loaded::of_change(evidence, changed_constant);
    Find state_updated_twice::find(history, total_ahead);
    Find state_lost::of_total(evidence, total_behind);

    // A check with only an exit code.
    Find zombie::of_check(evidence, refetch);
    Find reprocessing::of_check(evidence, refetch);
    Find non_idempotent_write::of_check(evidence, refetch);
    Find commit_before_ack::of_check(history, early_committer);
    Find commit_before_processing::of_check(early_committer);
};

/// Conditions that narrow down a cause. `--skip` for the general cause also covers them.
struct SpecialCases {
    of: &'static [Cause],
    conditions: &'static [Condition],
}

/// The first that holds replaces the general cause.
const SPECIAL_CASES: &[SpecialCases] = &[
    SpecialCases {
        of: &[LostUpdate, CheckThenAct, WriteSkew],
        conditions: conditions! {
            Find lock_expired::of_invariant(bad_rows);
            Find lock_expired::of_entity(competing);
            Find lock_expired::of_race(evidence, overwrite);
        },
    },
    SpecialCases {
        of: &[SwallowedError],
        conditions: conditions! {
            Find partial_retry::of_write(evidence, unfinished_write);
            Find partial_failure_ignored::find(history, unrepeated);
            Find swallowed_error::of_duplicate_key(history, unrepeated);
        },
    },
    SpecialCases {
        of: &[FailedSendDropped],
        conditions: conditions! {
            Find no_flush_at_shutdown::while_retrying(evidence, send);
        },
    },
    SpecialCases {
        of: &[
            OutboxResend,
            ResendAfterRestart,
            SequenceReused,
            RetryWithoutIdempotence,
            TransactionRepeated,
            Resend,
            CommitOutsideTransaction,
            UnfencedCommit,
            OutputOutsideTransaction,
            Zombie,
            Reprocessing,
            IdempotencyKeyChanged,
            RetryWithoutIdempotencyKey,
            NonIdempotentWrite,
            MarkerInSeparateTransaction,
        ],
        conditions: conditions! {
            Find lock_expired::of_repetition(evidence, repeated_call);
            Find marker_expired::find(evidence, repeated_work);
            Find unlogged_table::of_marker(evidence, repeated_work);
            Find incompatible_versions::find(history, repeated_call);
        },
    },
    SpecialCases {
        of: &[Reprocessing, NonIdempotentWrite, RetryWithoutIdempotencyKey],
        conditions: conditions! {
            Find offsets_expired::of_rewind(evidence, rewind);
            Find offset_rewound::find(evidence, rewind);
            Find commit_not_used::find(evidence, rewind);
            Find commit_off_by_one::find(evidence, redelivery);
            Find max_poll_interval::of_redelivery(evidence, redelivery);
            Find slow_shutdown::find(evidence, handover);
            Find no_commit_at_shutdown::find(evidence, handover);
            Find no_commit_at_revocation::find(evidence, handover);
        },
    },
    SpecialCases {
        of: &[Hang],
        conditions: conditions! {
            Find new_partition::find(history, blocked, general);
        },
    },
    SpecialCases {
        of: &[Hang, CrashLoop, OffsetFetchNotRetried],
        conditions: conditions! {
            Find poison_record::find(evidence, blocked, general);
            Stop unknown::has_bad_records(history);
            Find stop_at_gap::find(evidence, blocked, general);
            Find unreadable_batch::find(evidence, blocked);
        },
    },
    SpecialCases {
        of: &[EndlessRebalance],
        conditions: conditions! {
            Find poison_record::find(evidence, blocked, general);
            Stop unknown::has_bad_records(history);
            Find max_poll_interval::of_hang(evidence, blocked);
        },
    },
];

impl Symptoms<'_> {
    pub fn explain(mut self) -> Option<Explanation> {
        let rest = self.wrong_step.map_or(&[NOT_LOST][..], conditions_at);
        let general = self.first(BEFORE_TRACE.iter().chain(rest.iter().copied().flatten()))?;
        let cause = general.cause;
        self.general = Some(general);
        let mut cases = SPECIAL_CASES.iter().filter(|cases| cases.of.contains(&cause));
        let special = cases.find_map(|cases| self.first(cases.conditions));
        Some(self.general?.narrowed_to(special))
    }

    fn first<'c>(
        &self,
        conditions: impl IntoIterator<Item = &'c Condition>,
    ) -> Option<Explanation> {
        for condition in conditions {
            match condition {
                Condition::Find(find) if let Some(found) = find(self).flatten() => {
                    return Some(found);
                }
                Condition::Stop(holds) if holds(self) == Some(true) => return None,
                Condition::Find(_) | Condition::Stop(_) => {}
            }
        }
        None
    }
}
