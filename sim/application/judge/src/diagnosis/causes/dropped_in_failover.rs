//! The cause `dropped-in-failover`.

use seedlog::error::ErrorCode;

use super::{Definition, Hooks};
use crate::diagnosis::loss::Loss;
use crate::diagnosis::{Cause, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "a send was not retried after its leader had changed, and its offset was committed",
    fix: "turn on retries, and check the result of each send; if that was a success, the client \
        has a bug",
    seen: "A leader moved, and the instance continued without sending its batch again.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    let [only] = loss.attempts[..] else { return None };
    let has_missed_leader =
        only.response.is_none_or(|reply| reply.error == ErrorCode::NotLeaderOrFollower);
    let could_retry = only.by == loss.commit.by && evidence.stopped(&only.by).is_none();
    let has_leader_moved = evidence.faults(None).any(|(_, fault)| fault.action.moves_leaders());
    (has_missed_leader && could_retry && has_leader_moved)
        .then(|| Explanation::new(Cause::DroppedInFailover, &only.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::DroppedInFailover;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::BrokerCrash;
    use crate::fixtures::Sent::Dropped;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[lost(DroppedInFailover, copier, |app| {
        app.fetch(0..4).fault(BrokerCrash).send(0..4, Dropped).commit(4)
    })];
}
