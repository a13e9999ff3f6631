//! Describes problems for readers who do not know Kafka's internals.

use seedlog_sim_run::cause::Cause;

use crate::scenario::claims::ClaimKind;

/// A cause that one setting is responsible for.
struct Explanation {
    cause: Cause,
    setting: &'static str,
    text: &'static str,
}

const fn explain(cause: Cause, setting: &'static str, text: &'static str) -> Explanation {
    Explanation { cause, setting, text }
}

#[rustfmt::skip]
const EXPLANATIONS: &[Explanation] = &[
    explain(Cause::Acks0, "acks",
        "the producer does not wait for a broker to confirm a record"),
    explain(Cause::Acks1, "acks",
        "one broker confirms a record before any other has a copy"),
    explain(Cause::SingleReplica, "replicas",
        "only one broker has a copy of each record"),
    explain(Cause::MinIsr1, "min.insync.replicas",
        "while the other brokers lag, one confirms records that only it has"),
    explain(Cause::BelowMinIsr, "min.insync.replicas",
        "writes are rejected while fewer brokers than this are up to date"),
    explain(Cause::UncleanElection, "unclean.leader.election.enable",
        "a broker that lacks the latest records can take over"),
    explain(Cause::NoIdempotence, "enable.idempotence",
        "brokers cannot recognize a send that is repeated or late"),
    explain(Cause::ProducerRetriesExhausted, "retries",
        "the producer uses up its retries before the cluster recovers"),
    explain(Cause::NewPartition, "auto.offset.reset",
        "consumers start a new partition at its end, after its first records"),
    explain(Cause::ResetLatest, "auto.offset.reset",
        "a consumer without a committed offset starts at the end of the topic"),
    explain(Cause::BackgroundCommit, "enable.auto.commit",
        "the client commits the offsets of records that are not processed yet"),
    explain(Cause::CommitQueued, "enable.auto.commit",
        "offsets are committed while their records still wait for a thread"),
    explain(Cause::ReadUncommitted, "isolation.level",
        "consumers receive records before their transaction has ended"),
    explain(Cause::UnreplicatedOffsets, "offsets.topic.replication.factor",
        "only one broker stores the progress of a consumer group"),
];

fn explanation(id: &str) -> Option<&'static Explanation> {
    EXPLANATIONS.iter().find(|explanation| explanation.cause.id() == id)
}

/// Returns the setting that is responsible for a cause, if it is always the same.
pub fn setting(id: &str) -> Option<&'static str> {
    explanation(id).map(|explanation| explanation.setting)
}

/// Describes a cause without the names and times of one run.
pub fn text(id: &str) -> &'static str {
    if let Some(explanation) = explanation(id) {
        return explanation.text;
    }
    let mut all = Cause::OF_CLUSTERS.iter().chain(Cause::OF_APPLICATIONS);
    let known = all.find(|cause| cause.id() == id && **cause != Cause::Unknown);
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
        ClaimKind::Doubled => "records are written twice",
        ClaimKind::Reordered | ClaimKind::Misordered => "records arrive out of order",
        ClaimKind::Fenced => "clients with one ID stop each other",
        ClaimKind::Repeated => "records are processed twice",
        ClaimKind::Blocked => "clients stall",
    }
}

pub fn without_fix(kind: ClaimKind) -> &'static str {
    match kind == ClaimKind::Repeated {
        true => {
            "no setting that was tried prevents this; processing must tolerate repeated records"
        }
        false => "no setting that was tried prevents this",
    }
}
