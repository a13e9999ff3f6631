use super::*;
use crate::coordinator::group::groups::Groups;

/// Returns the offsets of all groups, for comparison.
fn offsets(groups: &Groups) -> Vec<(Arc<str>, crate::coordinator::group::offsets::Offsets)> {
    groups.iter().map(|(name, group)| (name.clone(), group.offsets.clone())).collect()
}

#[test]
fn replay_restores_the_offsets() {
    // Each base-5 digit selects an action: commit, transactional commit, commit marker, abort
    // marker, or transactional commit for another group.
    for choices in 0..5_usize.pow(5) {
        let mut rig = Rig::new();
        let mut rest = choices;
        for step in 0..5 {
            let offset = 10 + step;
            match rest % 5 {
                0 => drop(rig.send(commit(non_member(), offset))),
                1 => drop(rig.send(stage(non_member(), offset))),
                2 => rig.marker(true),
                3 => rig.marker(false),
                _ => {
                    let other = Committer { group: "other".into(), ..non_member() };
                    rig.send(stage(other, offset));
                }
            }
            rest /= 5;
        }
        rig.commit();
        let live = offsets(&rig.coordinator.groups);
        rig.fail_over();
        assert_eq!(offsets(&rig.coordinator.groups), live, "choices {choices}");
    }
}

#[test]
fn uncommitted_record_is_lost_on_failover() {
    let mut rig = with_offset(5);
    rig.send(commit(non_member(), 6));
    rig.fail_over();
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(5));
}

#[test]
fn unacknowledged_commit_is_served_after_failover() {
    let mut rig = Rig::new();
    let served = |rig: &Rig| rig.coordinator.committed("g", &"orders".into(), 0);
    rig.send(commit(non_member(), 6));
    assert_eq!(
        (served(&rig), rig.offset_notes().len()),
        (None, 0),
        "the record is not committed yet"
    );
    // The record is committed, but the coordinator fails before it is notified.
    rig.committed = rig.log.end;
    rig.fail_over();
    assert_eq!((served(&rig), rig.offset_notes().len()), (Some(Offset(6)), 0));
}

#[test]
fn pending_offset_survives_failover() {
    let mut rig = Rig::new();
    rig.settle(stage(non_member(), 9));
    rig.fail_over();
    assert_eq!(offset_of(&rig.call(fetch(true))), Err(ErrorCode::UnstableOffsetCommit));
    rig.marker(true);
    rig.commit();
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(9));
}

#[test]
fn undecodable_records_are_skipped() {
    let mut rig = with_offset(5);
    let mut builder = crate::record::Builder::new();
    builder.append(rig.now.wall, Some(&[0, 1, 0, 9]), Some(b"?"));
    builder.append(rig.now.wall, None, None);
    builder.append(rig.now.wall, Some(&[0, 99]), None);
    rig.log.push(&builder.build());
    rig.committed = rig.log.end;
    rig.fail_over();
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(5));
}
