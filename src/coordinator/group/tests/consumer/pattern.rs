use super::*;

fn wants(member: &str, pattern: &str) -> ConsumerGroupHeartbeatRequest {
    let subscribed_regex = Some(pattern.into());
    ConsumerGroupHeartbeatRequest { subscribed_topics: None, subscribed_regex, ..join(member) }
}

/// Returns the number of partitions and the number of topics assigned to the member.
fn has(rig: &mut Rig, member: &str) -> (usize, usize) {
    let group = described(rig);
    let member =
        group.members.iter().find(|each| *each.member == *member).expect("the member exists");
    let lists = member.assignment.iter();
    (lists.clone().map(|(_, _, list)| list.len()).sum(), lists.len())
}

#[test]
fn a_member_gets_the_topics_that_its_pattern_matches() {
    let mut rig = Rig::new();
    assert_eq!(summary(&rig.heartbeat(wants("a", "o.*"))), (1, Some(alloc::vec![])));
    // The pattern is resolved asynchronously.
    rig.run_for(Duration::from_millis(1));
    assert_eq!(summary(&rig.heartbeat(unchanged("a", 1))), (2, Some(alloc::vec![0, 1, 2, 3])));
    assert!(rig.coordinator.groups.get(GROUP).expect("there").is_subscribed("orders"));
    // After a pattern change, the member is assigned the topics that match the new pattern.
    let other = ConsumerGroupHeartbeatRequest {
        subscribed_regex: Some(".*s".into()),
        ..owning("a", 2, &[0, 1, 2, 3])
    };
    rig.heartbeat(other);
    rig.run_for(Duration::from_secs(10));
    for _ in 0..3 {
        let epoch = described(&mut rig).members[0].member_epoch;
        rig.heartbeat(owning("a", epoch, &[]));
    }
    assert_eq!(has(&mut rig, "a"), (6, 2));
    // The last pattern subscription is removed.
    let epoch = described(&mut rig).members[0].member_epoch;
    let none = ConsumerGroupHeartbeatRequest {
        subscribed_regex: Some("".into()),
        ..owning("a", epoch, &[])
    };
    rig.heartbeat(none);
    assert_eq!(has(&mut rig, "a"), (0, 0));
    assert!(!rig.coordinator.groups.get(GROUP).expect("there").is_subscribed("orders"));
}

#[test]
fn new_matching_topic_is_found_with_or_without_failover() {
    for fails_over in [false, true] {
        let mut rig = Rig::new();
        rig.heartbeat(wants("a", "new|orders"));
        rig.run_for(Duration::from_millis(1));
        rig.heartbeat(unchanged("a", 1));
        rig::topic(Arc::make_mut(&mut rig.image), "new", 3, 2);
        if fails_over {
            rig.fail_over();
        }
        rig.run_for(Duration::from_secs(11));
        assert_eq!(rig.heartbeat(unchanged("a", 2)).member_epoch, 3);
        assert_eq!(has(&mut rig, "a"), (6, 2));
    }
}
