//! What the conditions of the causes can ask for.

use super::check::Refetch;
use super::crash::{CrashedWrite, WrongTable};
use super::dependency::{
    FailedCall, KnownKey, LostCalls, RepeatedCall, RepeatedRequests, Unwritten,
};
use super::duplicate::{Copies, RepeatedWork};
use super::entity::Entity;
use super::invariant::Failure;
use super::loss::{LateStart, Loss, MissingOutput, PassedError, WrongStep};
use super::order::Reordering;
use super::producer::{NextReader, Uncommitted};
use super::race::Race;
use super::redelivery::{Handover, Redelivery, Rewind};
use super::replication::RelayLoss;
use super::stuck::Blocked;
use super::{Evidence, Explanation};
use crate::call::Call;
use crate::content::Change;
use crate::history::{Batch, Fetch, Hang, History};
use crate::instance::Instance;
use crate::overwrites::StaleWrite;
use crate::verdict::Problem;

/// What a history shows about one violation. A condition is tried only if all its arguments are
/// present.
#[derive(Default)]
pub(super) struct Symptoms<'a> {
    pub history: Option<&'a History>,
    /// `None` if there is no baseline yet.
    pub evidence: Option<Evidence<'a>>,
    pub problem: Option<&'a Problem>,
    /// The cause whose special cases are being tried.
    pub general: Option<Explanation>,

    // Several inputs or handlers.
    /// The inputs whose order a fault may have changed.
    pub related: Option<Entity<'a>>,
    /// Inputs with outcomes that exclude each other.
    pub competing: Option<&'a Entity<'a>>,
    /// Each handler has read what the other writes.
    pub race: Option<Race<'a>>,
    /// A fault has delayed a write while another handler changed what it rests on.
    pub stale_check: Option<Race<'a>>,
    /// A race for a row of a table with wrong rows.
    pub overwrite: Option<Race<'a>>,
    pub stale: Option<StaleWrite<'a>>,
    /// A call that has looked for an input of another topic before that was written.
    pub early_call: Option<&'a Call>,

    // The rules of a test file.
    /// An invariant that stays violated, and one that holds again.
    pub bad_rows: Option<&'a Failure<'a>>,
    pub repaired: Option<&'a Failure<'a>>,
    /// The entity that violates a `never-at-rest`.
    pub at_rest: Option<&'a Entity<'a>>,
    /// An input with both outputs of a `one-of`.
    pub alternatives: Option<usize>,
    pub dirty_read: Option<&'a Fetch>,

    // Any loss.
    pub lost: Option<usize>,
    pub missing: Option<MissingOutput<'a>>,
    pub crashed: Option<CrashedWrite<'a>>,
    pub relay: Option<RelayLoss<'a>>,
    pub calls: Option<LostCalls<'a>>,
    pub known_key: Option<KnownKey<'a>>,
    /// The call that deleted or marked the outbox row.
    pub removal: Option<&'a Call>,
    /// A write that a later attempt found, and then went no further.
    pub marker: Option<&'a Call>,
    pub unwritten: Option<Unwritten<'a>>,
    pub failed_call: Option<FailedCall<'a>>,
    /// A failed call after which its instance went on.
    pub unrepeated: Option<&'a Call>,

    // The trace of a lost input.
    pub wrong_step: Option<WrongStep>,
    /// Present if a commit has passed the input.
    pub loss: Option<Loss<'a>>,
    pub late_start: Option<LateStart<'a>>,
    /// The last batch with the output. After a commit, only one of the committer counts.
    pub send: Option<&'a Batch>,
    pub passed_error: Option<PassedError<'a>>,
    /// Present if the process commits no offsets.
    pub uncommitted: Option<Uncommitted<'a>>,
    pub next_reader: Option<NextReader<'a>>,

    // A duplicate.
    pub duplicate: Option<&'a Problem>,
    pub copies: Option<Copies<'a>>,
    /// One instance wrote both for one delivery.
    pub resent: Option<Copies<'a>>,
    /// They are for two deliveries, with and without a transaction for each.
    pub two_transactions: Option<Copies<'a>>,
    pub reprocessed: Option<Copies<'a>>,
    pub requests: Option<RepeatedRequests<'a>>,
    pub repeated_call: Option<RepeatedCall<'a>>,
    pub repeated_work: Option<RepeatedWork>,
    /// Several deliveries of an input whose writes are not visible.
    pub deliveries: Option<Vec<&'a Fetch>>,
    pub rewind: Option<Rewind<'a>>,
    /// No commit had passed the input.
    pub redelivery: Option<Redelivery<'a>>,
    pub handover: Option<Handover<'a>>,

    // A wrong order, and a hang.
    pub order: Option<Reordering<'a>>,
    pub hang: Option<&'a Hang>,
    pub blocked: Option<Blocked<'a>>,

    // A wrong value or a failed check.
    pub wrong_table: Option<WrongTable<'a>>,
    /// The history, if any repeated input can explain the result.
    pub repetitions: Option<&'a History>,
    /// The history, if it has too many writes and no token shows for which input.
    pub anonymous_writes: Option<&'a History>,
    /// A call that never took effect in a table with too few writes.
    pub unfinished_write: Option<&'a Call>,
    pub changed_constant: Option<&'a Change>,
    pub total_ahead: Option<&'a Change>,
    pub total_behind: Option<&'a Change>,
    pub refetch: Option<Refetch<'a>>,
    pub early_committer: Option<&'a Instance>,
}

impl<'a> Symptoms<'a> {
    pub fn of(history: &'a History) -> Symptoms<'a> {
        Symptoms { history: Some(history), ..Symptoms::default() }
    }
}
