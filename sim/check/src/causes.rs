//! Describes problems for readers who do not know Kafka's internals.

use seedlog_run::cause::Cause;

use super::rules;
use seedlog_cluster::scenario::claims::ClaimKind;

/// Returns the setting that is responsible for a cause, if it is always the same.
pub fn setting(id: &str) -> Option<&'static str> {
    const SETTINGS: [(Cause, &str); 14] = [
        (Cause::Acks0, "acks"),
        (Cause::Acks1, "acks"),
        (Cause::SingleReplica, "replicas"),
        (Cause::MinIsr1, "min.insync.replicas"),
        (Cause::BelowMinIsr, "min.insync.replicas"),
        (Cause::UncleanElection, "unclean.leader.election.enable"),
        (Cause::NoIdempotence, "enable.idempotence"),
        (Cause::ProducerRetriesExhausted, "retries"),
        (Cause::NewPartition, "auto.offset.reset"),
        (Cause::ResetLatest, "auto.offset.reset"),
        (Cause::BackgroundCommit, "enable.auto.commit"),
        (Cause::CommitQueued, "enable.auto.commit"),
        (Cause::ReadUncommitted, "isolation.level"),
        (Cause::UnreplicatedOffsets, "offsets.topic.replication.factor"),
    ];
    SETTINGS.iter().find(|(cause, _)| cause.id() == id).map(|(_, setting)| *setting)
}

/// Describes a cause without the names and times of one run.
pub fn text(id: &str) -> &'static str {
    if let Some(rule) = rules::find(id) {
        return rule.summary;
    }
    let known = Cause::ALL.iter().find(|cause| cause.id() == id && **cause != Cause::Unknown);
    known.map_or("unknown", |cause| cause.text())
}

/// Says what happens to the records.
pub const fn effect(kind: ClaimKind) -> &'static str {
    match kind {
        ClaimKind::Lost => "records are lost",
        ClaimKind::Skipped => "consumers skip records",
        ClaimKind::Unflushed => "buffered records are never sent",
        ClaimKind::Failed => "sends fail",
        ClaimKind::Aborted => "aborted records are processed",
        ClaimKind::Duplicated => "records are written twice",
        ClaimKind::Reordered | ClaimKind::Misordered => "records arrive out of order",
        ClaimKind::Fenced => "clients with one ID stop each other",
        ClaimKind::Reprocessed => "records are processed twice",
        ClaimKind::Blocked => "clients stall",
    }
}

pub fn without_fix(kind: ClaimKind) -> &'static str {
    match kind == ClaimKind::Reprocessed {
        true => {
            "no setting that was tried prevents this; processing must tolerate repeated records"
        }
        false => "no setting that was tried prevents this",
    }
}
