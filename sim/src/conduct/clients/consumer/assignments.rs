//! The leader of a classic group gives each partition to one member that wants it, evenly, and with
//! a sticky assignor leaves members what they have (KIP-54, KIP-429).

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf as _, Bytes};
use seedlog::client::consumer::decode_assignment;
use seedlog::ids::TopicName;
use seedlog::message::group::{JoinedMember, SyncGroupRequest};

use crate::conduct::clients::leaders::Leaders;
use crate::conduct::clients::turn::{Partition, Turn};

/// Kafka's ConsumerProtocolSubscription.
#[derive(Default)]
pub struct Subscription {
    pub topics: BTreeSet<TopicName>,
    pub owned: BTreeSet<Partition>,
    /// What it had before it gave all up, from the user data of the sticky assignor.
    had: BTreeSet<Partition>,
}

impl Subscription {
    pub fn read(bytes: &Bytes) -> Option<Self> {
        let bytes = &mut bytes.clone();
        let _version = bytes.try_get_i16().ok()?;
        let topics = (0..bytes.try_get_i32().ok()?).map(|_| name(bytes)).collect::<Option<_>>()?;
        let size = usize::try_from(bytes.try_get_i32().ok()?).unwrap_or(0);
        let had = partitions(&mut part(bytes, size)?).unwrap_or_default();
        Some(Subscription { topics, had, owned: partitions(bytes)? })
    }
}

fn part(bytes: &mut Bytes, size: usize) -> Option<Bytes> {
    (size <= bytes.len()).then(|| bytes.split_to(size))
}

fn name(bytes: &mut Bytes) -> Option<TopicName> {
    let size = usize::try_from(bytes.try_get_i16().ok()?).ok()?;
    str::from_utf8(&part(bytes, size)?).ok().map(TopicName::from)
}

fn partitions(bytes: &mut Bytes) -> Option<BTreeSet<Partition>> {
    let mut all = BTreeSet::new();
    for _ in 0..bytes.try_get_i32().ok()? {
        let topic = name(bytes)?;
        for _ in 0..bytes.try_get_i32().ok()? {
            all.insert((topic.clone(), bytes.try_get_i32().ok()?));
        }
    }
    Some(all)
}

/// What a member has asked for, and what it gets.
struct Share {
    asked: Subscription,
    given: Vec<Partition>,
}

impl Share {
    fn claims(&self) -> impl Iterator<Item = &Partition> {
        self.asked.owned.union(&self.asked.had)
    }
}

pub fn judge(
    members: &[JoinedMember],
    sync: &SyncGroupRequest,
    leaders: &Leaders,
    turn: &mut Turn<'_, '_>,
) {
    let assignor = sync.protocol.as_deref().unwrap_or_default();
    let share = |member: &JoinedMember| {
        let given = sync.assignments.iter().find(|(id, _)| *id == member.member);
        let given = given.and_then(|(_, bytes)| decode_assignment(bytes).ok()).unwrap_or_default();
        Some(Share { asked: Subscription::read(&member.subscription)?, given })
    };
    let shares: Option<Vec<Share>> = members.iter().map(share).collect();
    let Some(shares) = shares.filter(|_| assignor != "custom") else { return };
    let mut given = BTreeSet::new();
    for (share, partition) in shares.iter().flat_map(|it| it.given.iter().map(move |one| (it, one)))
    {
        let may = given.insert(partition) && share.asked.topics.contains(&partition.0);
        must!(turn, may, "assigns a partition twice, or to a member that does not want it");
        let is_free = share.asked.owned.contains(partition)
            || shares.iter().all(|other| !other.asked.owned.contains(partition));
        let may = is_free || assignor != "cooperative-sticky";
        must!(turn, may, "assigns a partition that another member has not given up");
    }
    let Some(counts) = counts(&shares, leaders) else { return };
    let mut all = counts
        .iter()
        .flat_map(|(topic, count)| (0..).take(*count).map(|at| ((*topic).clone(), at)));
    let is_held = |it: &Partition| shares.iter().any(|share| share.asked.owned.contains(it));
    let is_whole = all.all(|it| given.contains(&it) || is_held(&it));
    must!(turn, is_whole, "leaves a partition without a member");
    if shares.iter().all(|share| share.asked.topics.len() == counts.len()) {
        is_fair(assignor, &shares, &counts, turn);
    }
}

/// How many partitions each wanted topic has; none if the leader was told different numbers.
fn counts<'a>(shares: &'a [Share], leaders: &Leaders) -> Option<BTreeMap<&'a TopicName, usize>> {
    let count = |topic: &'a TopicName| {
        let counts = leaders.counts(topic).filter(|counts| counts.start() == counts.end())?;
        Some((topic, *counts.start()))
    };
    shares.iter().flat_map(|share| &share.asked.topics).map(count).collect()
}

/// All members want the same topics.
fn is_fair(
    assignor: &str,
    shares: &[Share],
    counts: &BTreeMap<&TopicName, usize>,
    turn: &mut Turn<'_, '_>,
) {
    let total: usize = counts.values().sum();
    let (least, most) = (total / shares.len(), total.div_ceil(shares.len()));
    for share in shares {
        let is_even = match assignor {
            "range" => counts.iter().all(|(topic, count)| {
                let own = share.given.iter().filter(|(of, _)| of == *topic).count();
                (count / shares.len()..=count.div_ceil(shares.len())).contains(&own)
            }),
            // What moves is assigned in the next round.
            "cooperative-sticky" => share.given.len() <= most,
            _ => (least..=most).contains(&share.given.len()),
        };
        must!(turn, is_even, "does not assign evenly, as {assignor} does");
        let is_own = |it: &&Partition| {
            let claims = shares.iter().filter(|other| other.claims().any(|claim| claim == *it));
            counts.contains_key(&it.0) && claims.count() == 1
        };
        let own = share.claims().filter(is_own).count();
        let kept = share.claims().filter(|it| share.given.contains(it)).count();
        let may = !assignor.ends_with("sticky") || kept >= own.min(least);
        must!(turn, may, "moves more partitions than it has to");
    }
}
