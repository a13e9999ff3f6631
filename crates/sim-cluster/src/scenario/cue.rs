//! What a server has just done, for faults that strike at that moment.

use seedlog::event::{Event, RaftRole};
use seedlog::machine::Effect;
use seedlog::message::Request;

use super::named::named;

named!(
    /// A change of the state of a replica, of a group or of the quorum.
    Cue {
        /// A broker has become the leader of a partition.
        Leads,
        /// It has begun to follow another.
        Follows,
        /// A server has cut off the end of a log.
        Truncates,
        /// A leader has asked for another ISR.
        ProposesIsr,
        /// A broker has got its epoch.
        Registers,
        /// A coordinator has changed a group.
        Rebalances,
        /// It has committed an offset.
        CommitsOffset,
        /// A controller has given its vote, to itself or another.
        Votes,
        /// It has become the leader of the quorum.
        LeadsQuorum,
        /// A server has written or loaded a snapshot.
        Snapshots,
    }
);

impl Cue {
    #[must_use]
    #[inline]
    #[expect(clippy::wildcard_enum_match_arm, reason = "faults wait for a few of many effects")]
    pub fn of(effect: &Effect) -> Option<Cue> {
        Some(match effect {
            Effect::Note(Event::LeaderStarted { .. }) => Cue::Leads,
            Effect::Note(Event::FollowerStarted { .. }) => Cue::Follows,
            Effect::Truncate { .. } => Cue::Truncates,
            Effect::Send { request, .. } if matches!(**request, Request::AlterPartition(_)) => {
                Cue::ProposesIsr
            }
            Effect::Note(Event::Registered { .. }) => Cue::Registers,
            Effect::Note(Event::Group(_)) => Cue::Rebalances,
            Effect::Note(Event::OffsetCommitted(_)) => Cue::CommitsOffset,
            Effect::Note(Event::Voted { .. }) => Cue::Votes,
            Effect::Note(Event::RoleChanged { role: RaftRole::Leader, .. }) => Cue::LeadsQuorum,
            Effect::Note(Event::Snapshot { .. }) => Cue::Snapshots,
            _ => return None,
        })
    }
}
