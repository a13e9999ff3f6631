//! The cause `idle-member`.

use super::{Definition, Hooks};
use crate::diagnosis::{Fact, FactKind};
use crate::history::History;

pub const DEFINITION: Definition = Definition {
    text: "one instance has several members in its group, and does not process the partitions of \
        one of them",
    fix: "create one consumer for the group in each instance, or process the records of every \
        consumer that subscribes",
    seen: "One instance had several members in its group, and the partitions of one were never \
        processed.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// Describes an instance with several members at once. That explains a partition which is never
/// processed without faults, while the others are.
pub fn idle_member_fact(history: &History) -> Option<Fact> {
    history.clients.iter().find_map(|(instance, client)| {
        let (group, members) = client.members.iter().find(|(_, members)| {
            let last_start = members.values().map(|active| active.start).max();
            members.values().filter(|active| Some(active.end) >= last_start).count() > 1
        })?;
        let at = members.values().map(|active| active.start).max()?;
        let text = format!("{instance} had several members in group {group:?} at once");
        Some(Fact::new(at, FactKind::Lifecycle, instance, text))
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use seedlog::time::Instant;

    use crate::claim::{Claim, Kind};
    use crate::diagnosis::Cause::{IdleMember, Unknown};
    use crate::diagnosis::Diagnosis;
    use crate::diagnosis::causes::tests::{Example, finished};
    use crate::fixtures::{Builder, ORDERS};
    use crate::scope::Scope;
    use crate::trial::Finished;

    pub const EXAMPLES: &[Example] = &[
        Example::Other(IdleMember, || unread_partition(&["one", "two"])),
        Example::Other(Unknown, || unread_partition(&["one"])),
    ];

    fn unread_partition(members: &[&str]) -> Diagnosis {
        let mut app = Builder::new();
        app.inputs(4).history.observed.subscriptions.insert(ORDERS.into());
        app.history.inputs_mut()[0].partition.index = 1;
        app.history.inputs_mut()[0].records[0].partition.index = 1;
        let end = app.handle(1..4).history.active;
        let members = members.iter().map(|member| ((*member).into(), Instant::ZERO..end));
        app.client().members.insert("billing".into(), members.collect());
        let runs =
            [0, 1].map(|id| Finished { id, idle: Duration::from_mins(10), ..finished(&app) });
        let scope = Scope { claims: vec![Claim { kind: Kind::Stuck, max: 0 }], ..Scope::default() };
        crate::fault_free::find(&runs, &scope).unwrap().diagnosis
    }
}
