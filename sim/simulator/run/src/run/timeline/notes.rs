//! Describes the events that leaders, followers, voters and coordinators report.

use seedlog::event::{Event, GroupNote, OffsetNote, RaftRole, TransactionNote};
use seedlog::ids::{LeaderEpoch, Offset};
use seedlog_cluster::scenario::script::Role;

use super::description::{
    Description, Detail, Entity, Extent, Shape, Verb, Weight, list, node, nodes, partitions,
};
use super::logs::Server;

pub fn noted(event: &Event, server: Server<'_>) -> Option<Description> {
    if let Event::Transaction(note) = event {
        Some(transaction(note))
    } else if let Event::Group(note) = event {
        let text = format!("coordinates group {}, now in {}", note.group, members(note));
        Some(Entity::Group(note.group.to_string()).describe(Weight::Change, text))
    } else if let Event::OffsetCommitted(note) = event {
        let OffsetNote { group, offset, producer, .. } = &**note;
        let (suffix, extent) = match producer {
            Some(_) => (", in a transaction", Extent::TransactionalOffset(*offset)),
            None => ("", Extent::GroupOffset(*offset)),
        };
        let text = offset_committed(note) + suffix;
        let described = Entity::Group(group.to_string()).describe(Weight::Routine, text);
        Some(described.follow_up(Verb::Stored, extent))
    } else if let Event::Snapshot { point, loaded: true } = event {
        let text = format!("loads a snapshot of the metadata below offset {}", point.offset);
        Some(Entity::Quorum.describe(Weight::Change, text))
    } else if server.cluster.who(server.process).role == Role::Controller {
        voter(event, server)
    } else {
        replica(event, server)
    }
}

/// Describes an offset commit that a coordinator has stored.
pub fn offset_committed(note: &OffsetNote) -> String {
    let OffsetNote { group, topic, partition, offset, .. } = note;
    format!("commits {topic}-{partition} offset {offset} for group {group}")
}

fn replica(event: &Event, server: Server<'_>) -> Option<Description> {
    let offsets = |id| {
        let described = |(end, watermark)| format!(" (log end {end}, high watermark {watermark})");
        server.end_and_watermark(id).map(described).unwrap_or_default()
    };
    let first_leader = |epoch: LeaderEpoch| (epoch.0 == 0).then_some(Detail::FirstLeader);
    Some(if let Event::LeaderStarted { partition: id, leader_epoch, .. } = event {
        let text = format!("leads {id} in epoch {leader_epoch}{}", offsets(*id));
        let described = Entity::Replicas(id.to_string()).describe(Weight::Change, text);
        described.with_detail(first_leader(*leader_epoch))
    } else if let Event::FollowerStarted { partition: id, leader_epoch, leader } = event {
        let leader = node(*leader, server.cluster);
        let text = format!("follows {leader} in epoch {leader_epoch} of {id}{}", offsets(*id));
        Entity::Replicas(id.to_string()).describe(Weight::Minor, text)
    } else if let Event::Isr { partition: id, view } = event {
        let image = server.world.node(server.process)?.broker()?.image();
        let least = image.topic_config(id.topic)?.min_insync_replicas;
        let epoch = view.leader_epoch;
        let isr = nodes(&view.committed, server.cluster);
        let text = format!("leads {id} in epoch {epoch}: ISR {isr}, min.insync.replicas={least}");
        let described = Entity::Replicas(id.to_string()).describe(Weight::Anomaly, text);
        described.shaped(Shape::State).with_detail(first_leader(epoch))
    } else if let Event::HighWatermark { partition: id, offset, leads: true, .. } = event
        && offset.0 > 0
    {
        committed(Entity::Records(id.to_string()), &id.to_string(), offset.0)
    } else {
        return None;
    })
}

fn committed(entity: Entity, log: &str, watermark: i64) -> Description {
    let last = watermark - 1;
    let text = format!("commits {log} up to offset {last} (high watermark {watermark})");
    entity.describe(Weight::Routine, text).follow_up(Verb::Committed, Extent::UpTo(Offset(last)))
}

fn voter(event: &Event, server: Server<'_>) -> Option<Description> {
    Some(if let Event::RoleChanged { role: RaftRole::Leader, epoch, .. } = event {
        Entity::Quorum
            .describe(Weight::Anomaly, format!("is the active controller in epoch {epoch}"))
    } else if let Event::RoleChanged { role: RaftRole::Resigned, epoch, .. } = event {
        Entity::Quorum.describe(Weight::Routine, format!("resigns as the leader of epoch {epoch}"))
    } else if let Event::QuorumHighWatermark { offset, leads: true, .. } = event {
        committed(Entity::Quorum, "metadata", offset.0)
    } else if let Event::Voted { epoch, for_node } = event
        && server.cluster.of_node(*for_node).is_some_and(|peer| peer != server.process)
    {
        let peer = node(*for_node, server.cluster);
        let text = format!("persists its vote for {peer} in epoch {epoch}");
        Entity::Quorum.describe(Weight::Minor, text)
    } else {
        return None;
    })
}

/// Describes a transaction state change. It takes effect once the coordinator's log is replicated
/// up to it.
fn transaction(note: &TransactionNote) -> Description {
    let id = &note.transactional_id;
    let state = note.to.name();
    let entity = Entity::Transaction(id.to_string());
    if note.committed {
        let described = entity.describe(Weight::Minor, format!("has {state} of {id} replicated"));
        return described.shaped(Shape::FollowUp(Verb::Replicated, None));
    }
    let numbers = format!(" (producer id {}, epoch {})", note.producer_id, note.producer_epoch);
    let text = format!("logs the transaction of {id} as {state}{numbers}");
    let weight = match note.to.decision() {
        Some(false) => Weight::Anomaly,
        Some(true) => Weight::Change,
        None if note.from == note.to => Weight::Minor,
        None => Weight::Routine,
    };
    let described = entity.describe(weight, text).shaped(Shape::Write(None));
    described.with_detail(Some(Detail::Producer(numbers)))
}

/// Formats a group as `generation 2: k1 owns [orders-0], k2 owns no partitions`.
pub fn members(note: &GroupNote) -> String {
    let members = note.members.iter().map(|member| {
        let has = match member.assigned.is_empty() {
            true => format!("{} owns no partitions", member.member),
            false => format!("{} owns [{}]", member.member, partitions(&member.assigned)),
        };
        match member.revoking.is_empty() {
            true => has,
            false => format!("{has} and is giving up [{}]", partitions(&member.revoking)),
        }
    });
    format!("generation {}: {}", note.generation, list(members, "no members"))
}
