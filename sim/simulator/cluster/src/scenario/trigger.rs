//! Server events that trigger a fault (`when` in `[[fault]]`).

use seedlog::event::{Event, RaftRole};
use seedlog::machine::Effect;
use seedlog::message::Request;

use super::named::named;

named!(
    /// A state change of a replica, a group or the quorum.
    Trigger {
        /// A broker became the leader of a partition.
        Leads,
        /// A broker became a follower of a partition.
        Follows,
        /// A server truncated a log.
        Truncates,
        /// A leader sent an AlterPartition request.
        ProposesIsr,
        /// A broker registered and received its epoch.
        Registers,
        /// A coordinator changed a group.
        Rebalances,
        /// A coordinator committed an offset.
        CommitsOffset,
        /// A controller voted, for itself or for another controller.
        Votes,
        /// A controller became the leader of the quorum.
        LeadsQuorum,
        /// A server wrote or loaded a snapshot.
        Snapshots,
    }
);

impl Trigger {
    #[must_use]
    #[inline]
    #[expect(clippy::wildcard_enum_match_arm, reason = "only a few effects are triggers")]
    pub fn of(effect: &Effect) -> Option<Trigger> {
        Some(match effect {
            Effect::Note(Event::LeaderStarted { .. }) => Trigger::Leads,
            Effect::Note(Event::FollowerStarted { .. }) => Trigger::Follows,
            Effect::Truncate { .. } => Trigger::Truncates,
            Effect::Send { request, .. } if matches!(**request, Request::AlterPartition(_)) => {
                Trigger::ProposesIsr
            }
            Effect::Note(Event::Registered { .. }) => Trigger::Registers,
            Effect::Note(Event::Group(_)) => Trigger::Rebalances,
            Effect::Note(Event::OffsetCommitted(_)) => Trigger::CommitsOffset,
            Effect::Note(Event::Voted { .. }) => Trigger::Votes,
            Effect::Note(Event::RoleChanged { role: RaftRole::Leader, .. }) => Trigger::LeadsQuorum,
            Effect::Note(Event::Snapshot { .. }) => Trigger::Snapshots,
            _ => return None,
        })
    }
}
