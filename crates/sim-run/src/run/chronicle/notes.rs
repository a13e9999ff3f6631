//! What leaders, followers, voters and coordinators note of themselves, in words.

use seedlog::event::{Event, GroupNote, OffsetNote, RaftRole, TransactionNote};
use seedlog_sim_cluster::scenario::script::Role;

use super::logs::Server;
use super::told::{About, Shape, Told, Weight, list, node, nodes, partitions};

pub fn noted(event: &Event, server: Server<'_>) -> Option<Told> {
    if let Event::Transaction(note) = event {
        Some(transaction(note))
    } else if let Event::Group(note) = event {
        let what = format!("has group {} in {}", note.group, members(note));
        Some(About::Group(note.group.to_string()).says(Weight::Change, what))
    } else if let Event::OffsetCommitted(note) = event {
        let OffsetNote { group, topic, partition, offset, producer, .. } = &**note;
        let how = if producer.is_some() { ", as a transaction commits" } else { "" };
        let what = format!("has group {group} at {topic}-{partition} offset {offset}{how}");
        let told = About::Group(group.to_string()).says(Weight::Usual, what);
        Some(told.shaped(Shape::Sequel("stored by", format!(" as {offset}{how}"))))
    } else if let Event::Snapshot { point, loaded: true } = event {
        let what = format!("loads a snapshot of the metadata below offset {}", point.offset);
        Some(About::Quorum.says(Weight::Change, what))
    } else if server.cluster.who(server.process).role == Role::Controller {
        voter(event, server)
    } else {
        replica(event, server)
    }
}

fn replica(event: &Event, server: Server<'_>) -> Option<Told> {
    let marks = |id| {
        let told = |(end, mark)| format!(" (log end {end}, high watermark {mark})");
        server.marks(id).map(told).unwrap_or_default()
    };
    Some(if let Event::LeaderStarted { partition: id, leader_epoch, .. } = event {
        let what = format!("leads {id} in epoch {leader_epoch}{}", marks(*id));
        About::Replicas(id.to_string()).says(Weight::Change, what)
    } else if let Event::FollowerStarted { partition: id, leader_epoch, leader } = event {
        let leader = node(*leader, server.cluster);
        let what = format!("follows {leader} in epoch {leader_epoch} of {id}{}", marks(*id));
        About::Replicas(id.to_string()).says(Weight::Aside, what)
    } else if let Event::Isr { partition: id, view } = event {
        let image = server.world.node(server.process)?.broker()?.image();
        let least = image.topic_config(id.topic)?.min_insync_replicas;
        let (epoch, isr) = (view.leader_epoch, nodes(&view.committed, server.cluster));
        let what = format!("leads {id} in epoch {epoch}: ISR {isr}, min.insync.replicas={least}");
        About::Replicas(id.to_string()).says(Weight::Trouble, what).shaped(Shape::State)
    } else if let Event::HighWatermark { partition: id, offset, leads: true, .. } = event
        && offset.0 > 0
    {
        committed(About::Records(id.to_string()), &id.to_string(), offset.0)
    } else {
        return None;
    })
}

fn committed(about: About, log: &str, mark: i64) -> Told {
    let last = mark - 1;
    let what = format!("counts {log} as committed up to offset {last} (high watermark {mark})");
    about.says(Weight::Usual, what).shaped(Shape::Sequel("committed by", format!(" up to {last}")))
}

fn voter(event: &Event, server: Server<'_>) -> Option<Told> {
    Some(if let Event::RoleChanged { role: RaftRole::Leader, epoch, .. } = event {
        About::Quorum.says(Weight::Trouble, format!("is the active controller in epoch {epoch}"))
    } else if let Event::RoleChanged { role: RaftRole::Resigned, epoch, .. } = event {
        About::Quorum.says(Weight::Usual, format!("resigns as the leader of epoch {epoch}"))
    } else if let Event::QuorumHighWatermark { offset, leads: true, .. } = event {
        committed(About::Quorum, "metadata", offset.0)
    } else if let Event::Voted { epoch, for_node } = event
        && server.cluster.of_node(*for_node).is_some_and(|whom| whom != server.process)
    {
        let whom = node(*for_node, server.cluster);
        let what = format!("has its vote for {whom} in epoch {epoch} on disk");
        About::Quorum.says(Weight::Aside, what)
    } else {
        return None;
    })
}

/// A state counts once the coordinator's log is replicated up to it.
fn transaction(note: &TransactionNote) -> Told {
    let (id, state) = (&note.transactional_id, note.to.name());
    let about = About::Transaction(id.to_string());
    if note.committed {
        let told = about.says(Weight::Aside, format!("has {state} of {id} replicated"));
        return told.shaped(Shape::Sequel("replicated by", String::new()));
    }
    let (producer, epoch) = (note.producer_id, note.producer_epoch);
    let what =
        format!("logs the transaction of {id} as {state} (producer id {producer}, epoch {epoch})");
    let weight = match note.to.decision() {
        Some(false) => Weight::Trouble,
        Some(true) => Weight::Change,
        None if note.from == note.to => Weight::Aside,
        None => Weight::Usual,
    };
    about.says(weight, what).shaped(Shape::Write)
}

/// `generation 2: k1 with [orders-0], k2 with [orders-1]`
pub fn members(note: &GroupNote) -> String {
    let members = note.members.iter().map(|member| {
        let has = format!("{} with [{}]", member.member, partitions(&member.assigned));
        match member.revoking.is_empty() {
            true => has,
            false => format!("{has} and still to give up [{}]", partitions(&member.revoking)),
        }
    });
    format!("generation {}: {}", note.generation, list(members, "nobody"))
}
