//! Checks that a group coordinator's in-memory state equals a replay of its log.

use std::sync::Arc;

use seedlog::coordinator::group::view::{
    ClassicGroup, CoordinatorView, Group, Kind, State, Waiting,
};

use super::model::subscription;

/// Describes how a group differs from its replay, if at all. `old` is the replay before this step.
/// It is given only if the group cannot have changed after this step's records.
pub fn difference(
    name: &Arc<str>,
    live: CoordinatorView<'_>,
    replayed: CoordinatorView<'_>,
    old: Option<CoordinatorView<'_>>,
) -> Option<&'static str> {
    let none = Arc::<Group>::default();
    let current = live.groups.get(name);
    let read = replayed.groups.get(name);
    if current.zip(read).is_some_and(|(current, read)| current.end != read.end) {
        return Some("the offset of its last record");
    }
    let current = current.unwrap_or(&none);
    let read = read.unwrap_or(&none);
    if current.offsets != read.offsets {
        return Some("its offsets");
    }
    let (Kind::Classic(current), Kind::Classic(classic)) = (&current.kind, &read.kind) else {
        return (current.kind != read.kind).then_some("its members");
    };
    // The log contains only the outcome of a rebalance.
    let is_new = old.is_some_and(|old| old.groups.get(name).unwrap_or(&none).kind != read.kind);
    let must_match = is_new && classic.generation > 0 && classic.generation == current.generation;
    (must_match && *classic != stored(name, current, live)).then_some("its generation")
}

/// Returns a classic group as its record must store it.
fn stored(name: &Arc<str>, group: &ClassicGroup, live: CoordinatorView<'_>) -> ClassicGroup {
    let parts = live.waiting.values().find_map(|waiting| match waiting {
        Waiting::Assigned { group: other, generation, assignments } => {
            (other == name && *generation == group.generation).then_some(assignments)
        }
        Waiting::Answer { .. } | Waiting::Note(_) => None,
    });
    let mut stored = group.clone();
    stored.state = if group.members.is_empty() { State::Empty } else { State::Stable };
    stored.pending.clear();
    for (id, member) in &mut stored.members {
        let subscribed = subscription(member, group.protocol.as_ref());
        member.protocols =
            group.protocol.iter().map(|name| (name.clone(), subscribed.clone())).collect();
        member.joining = None;
        member.syncing = None;
        member.synced = true;
        if let Some(part) = parts.and_then(|parts| parts.get(id)) {
            member.assignment = part.clone();
        }
    }
    stored
}
