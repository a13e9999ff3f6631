//! The cooperative sticky assignor (KIP-429). Moving a partition takes two rebalances. The first
//! revokes it from its owner. The owner then rejoins, and the second rebalance assigns it.

use super::sticky::owners;
use super::{Assignments, Counts, Member, Partition, sticky};
use crate::defect::{Defect, Defects};

pub(super) fn assign(members: &[Member], counts: &Counts, defects: Defects) -> Assignments {
    let mut assigned = sticky::assign(members, counts);
    let owners = owners(members);
    for (id, partitions) in &mut assigned {
        // KIP-429, KAFKA-14639: a member that claims a partition may still be reading it, however
        // old the claim is. A claimed partition can therefore only be assigned to its owner.
        let is_free = |partition: &Partition| {
            let claimed =
                members.iter().any(|member| member.id != *id && member.owned.contains(partition));
            !claimed || owners.get(partition) == Some(id)
        };
        if defects.has(Defect::AssignBeforeRevoke) {
            continue;
        }
        partitions.retain(is_free);
    }
    assigned
}
