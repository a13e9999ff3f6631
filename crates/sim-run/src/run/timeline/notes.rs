//! Describes the events that leaders, followers, voters and coordinators report.

use seedlog::event::{Event, GroupNote, OffsetNote, RaftRole, TransactionNote};
use seedlog_sim_cluster::scenario::script::Role;

use super::description::{About, Description, Shape, Weight, list, node, nodes, partitions};
use super::logs::Server;

pub fn noted(event: &Event, server: Server<'_>) -> Option<Description> {
    if let Event::Transaction(note) = event {
        Some(transaction(note))
    } else if let Event::Group(note) = event {
        let what = format!("coordinates group {}, now in {}", note.group, members(note));
        Some(About::Group(note.group.to_string()).describe(Weight::Change, what))
    } else if let Event::OffsetCommitted(note) = event {
        let OffsetNote { group, offset, producer, .. } = &**note;
        let how = if producer.is_some() { ", in a transaction" } else { "" };
        let what = offset_committed(note) + how;
        let described = About::Group(group.to_string()).describe(Weight::Routine, what);
        Some(described.shaped(Shape::FollowUp("stored by", format!(" as {offset}{how}"))))
    } else if let Event::Snapshot { point, loaded: true } = event {
        let what = format!("loads a snapshot of the metadata below offset {}", point.offset);
        Some(About::Quorum.describe(Weight::Change, what))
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
    let marks = |id| {
        let described = |(end, mark)| format!(" (log end {end}, high watermark {mark})");
        server.marks(id).map(described).unwrap_or_default()
    };
    Some(if let Event::LeaderStarted { partition: id, leader_epoch, .. } = event {
        let what = format!("leads {id} in epoch {leader_epoch}{}", marks(*id));
        About::Replicas(id.to_string()).describe(Weight::Change, what)
    } else if let Event::FollowerStarted { partition: id, leader_epoch, leader } = event {
        let leader = node(*leader, server.cluster);
        let what = format!("follows {leader} in epoch {leader_epoch} of {id}{}", marks(*id));
        About::Replicas(id.to_string()).describe(Weight::Minor, what)
    } else if let Event::Isr { partition: id, view } = event {
        let image = server.world.node(server.process)?.broker()?.image();
        let least = image.topic_config(id.topic)?.min_insync_replicas;
        let (epoch, isr) = (view.leader_epoch, nodes(&view.committed, server.cluster));
        let what = format!("leads {id} in epoch {epoch}: ISR {isr}, min.insync.replicas={least}");
        About::Replicas(id.to_string()).describe(Weight::Anomaly, what).shaped(Shape::State)
    } else if let Event::HighWatermark { partition: id, offset, leads: true, .. } = event
        && offset.0 > 0
    {
        committed(About::Records(id.to_string()), &id.to_string(), offset.0)
    } else {
        return None;
    })
}

fn committed(about: About, log: &str, mark: i64) -> Description {
    let last = mark - 1;
    let what = format!("commits {log} up to offset {last} (high watermark {mark})");
    about
        .describe(Weight::Routine, what)
        .shaped(Shape::FollowUp("committed by", format!(" up to {last}")))
}

fn voter(event: &Event, server: Server<'_>) -> Option<Description> {
    Some(if let Event::RoleChanged { role: RaftRole::Leader, epoch, .. } = event {
        About::Quorum
            .describe(Weight::Anomaly, format!("is the active controller in epoch {epoch}"))
    } else if let Event::RoleChanged { role: RaftRole::Resigned, epoch, .. } = event {
        About::Quorum.describe(Weight::Routine, format!("resigns as the leader of epoch {epoch}"))
    } else if let Event::QuorumHighWatermark { offset, leads: true, .. } = event {
        committed(About::Quorum, "metadata", offset.0)
    } else if let Event::Voted { epoch, for_node } = event
        && server.cluster.of_node(*for_node).is_some_and(|peer| peer != server.process)
    {
        let peer = node(*for_node, server.cluster);
        let what = format!("persists its vote for {peer} in epoch {epoch}");
        About::Quorum.describe(Weight::Minor, what)
    } else {
        return None;
    })
}

/// Describes a transaction state change. It takes effect once the coordinator's log is replicated
/// up to it.
fn transaction(note: &TransactionNote) -> Description {
    let (id, state) = (&note.transactional_id, note.to.name());
    let about = About::Transaction(id.to_string());
    if note.committed {
        let described = about.describe(Weight::Minor, format!("has {state} of {id} replicated"));
        return described.shaped(Shape::FollowUp("replicated by", String::new()));
    }
    let (producer, epoch) = (note.producer_id, note.producer_epoch);
    let what =
        format!("logs the transaction of {id} as {state} (producer id {producer}, epoch {epoch})");
    let weight = match note.to.decision() {
        Some(false) => Weight::Anomaly,
        Some(true) => Weight::Change,
        None if note.from == note.to => Weight::Minor,
        None => Weight::Routine,
    };
    about.describe(weight, what).shaped(Shape::Write)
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
