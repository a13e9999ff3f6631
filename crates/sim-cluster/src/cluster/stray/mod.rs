//! Stray clients: members and producers that send what no well-behaved client does, between what
//! is right. They have groups, transactional ids and a topic of their own, and are promised nothing
//! but the protocol's answers (D11).
//!
//! A request is drawn by its number and by what the coordinator has now, so that most are right and
//! lead on to the next state.

mod classic;
mod consumer;
mod lines;
mod offsets;
mod subject;
mod transactions;

use std::sync::Arc;

use seedlog::broker::Broker;
use seedlog::coordinator::group::inside::{Group, Kind};
use seedlog::coordinator::shard_of;
use seedlog::ids::{PartitionId, TopicName, TopicRef};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::{Request, admin};
use seedlog::rng::Rng;
use seedlog::time::Duration;

pub use self::lines::{Operator, SPACE};
pub use self::subject::{errors, subject};
use seedlog_sim_world::Seed;

use super::View;

/// `tool N` has so many requests of operators, then so many of stray members, and then those of
/// stray producers.
pub const NUMBERS: u64 = 100_000;

/// Their topic, which comes and goes. The names of their groups and ids begin with it.
const STRAY: &str = "stray";
/// Mostly with classic members, mostly with those of KIP-848, and mostly without any. Checkers
/// know them by their last character: [`seedlog_sim_check::is_stray`].
const GROUPS: [&str; 3] = ["stray.classic\u{fdd0}", "stray.consumer\u{fdd0}", "stray.idle\u{fdd0}"];

struct Stray<'a> {
    view: View<'a>,
    rng: Rng,
}

#[must_use]
pub fn request(number: u64, view: View<'_>) -> Request {
    let mut stray = Stray { view, rng: Seed(number).stream(STRAY, 0, 0) };
    if number >= 2 * NUMBERS {
        return stray.producer();
    }
    let (name, new_of_32) = match stray.rng.below(32) {
        0 => ("", 16),
        1..=3 => (GROUPS[2], 16),
        4..=17 => (GROUPS[1], 26),
        _ => (GROUPS[0], 0),
    };
    let (name, is_idle) = (Arc::from(name), name == GROUPS[2]);
    match stray.rng.below(32) {
        0 => stray.topic(),
        1..=3 => stray.describe(name),
        4..=8 => stray.offsets(name),
        9..=26 if is_idle => stray.offsets(name),
        _ if stray.rng.chance(new_of_32, 32) || stray.rng.chance(1, 100) => stray.consumer(name),
        _ => stray.classic(name),
    }
}

/// A member, as its requests name it.
#[derive(Clone, Default)]
struct Member {
    id: Arc<str>,
    instance: Option<Arc<str>>,
    generation: i32,
}

impl<'a> Stray<'a> {
    fn mostly<T: Clone>(&mut self, right: T, wrong: &[T]) -> T {
        if self.rng.chance(1, 12) { self.rng.pick(wrong) } else { right }
    }

    fn millis(&mut self, of: &[u64]) -> Duration {
        Duration::from_millis(self.rng.pick(of))
    }

    fn coordinator(&self, kind: CoordinatorKind, key: &str) -> Option<(&'a Broker, PartitionId)> {
        let broker = self.view.world.node(self.view.coordinator(kind, key)?)?.broker()?;
        Some((broker, shard_of(self.view.image, kind, key)?))
    }

    fn group(&self, name: &str) -> Option<&'a Group> {
        let (broker, shard) = self.coordinator(CoordinatorKind::Group, name)?;
        broker.group_coordinator(shard)?.inside().groups.get(name).map(|group| &**group)
    }

    /// The members of a group, and the ids that it has given out.
    fn members(&self, name: &str) -> Vec<Member> {
        let member = |id: &Arc<str>, instance: &Option<Arc<str>>, generation| Member {
            id: id.clone(),
            instance: instance.clone(),
            generation,
        };
        match self.group(name).map(|group| &group.kind) {
            Some(Kind::Classic(group)) => {
                let members = group.members.iter().map(|(id, it)| (id, &it.instance));
                let all = members.chain(group.pending.iter().map(|id| (id, &None)));
                all.map(|(id, instance)| member(id, instance, group.generation)).collect()
            }
            Some(Kind::Consumer(group)) => {
                let all = group.members.iter();
                all.map(|(id, it)| member(id, &it.about.instance, it.current.epoch)).collect()
            }
            None => Vec::new(),
        }
    }

    /// One of these, now and then with another id, instance id or generation.
    fn member(&mut self, of: &[Member]) -> Member {
        let mut member = if of.is_empty() { Member::default() } else { self.rng.pick(of) };
        match self.rng.below(32) {
            0 => member.id = self.rng.pick(&["", "nobody"]).into(),
            1 => member.instance = self.instance(),
            2 => member.instance = None,
            3 | 4 => member.generation -= 1,
            5 => member.generation = self.rng.pick(&[-1, 0, member.generation + 1]),
            _ => {}
        }
        member
    }

    fn instance(&mut self) -> Option<Arc<str>> {
        self.rng.pick(&[None, None, Some("one"), Some("two")]).map(Arc::from)
    }

    /// The scenario's first topic, and their own.
    fn topics(&self) -> [TopicName; 2] {
        let first = self.view.scenario.topics.first();
        [first.map_or_else(|| STRAY.into(), |topic| topic.name.clone()), STRAY.into()]
    }

    fn subscription(&mut self) -> Vec<TopicName> {
        let [first, own] = self.topics();
        let both = vec![first.clone(), own.clone()];
        self.rng.pick(&[both.clone(), both, vec![first], vec![own], Vec::new()])
    }

    /// A partition that may not exist.
    fn partition(&mut self) -> (TopicName, i32) {
        let topic = self.rng.pick(&self.topics());
        let count = i32::try_from(self.view.partitions_of(&topic).len()).unwrap_or(0);
        let index = self.rng.pick(&[0, 1]);
        (topic, self.mostly(index, &[-1, count]))
    }

    /// Creates their topic, lets it grow, or deletes it.
    fn topic(&mut self) -> Request {
        let (name, timeout) = (TopicName::from(STRAY), Duration::from_secs(1));
        let count = i32::try_from(self.view.partitions_of(&name).len()).unwrap_or(0);
        if count == 0 {
            let topics = vec![admin::CreatableTopic {
                name,
                num_partitions: 2,
                replication_factor: i16::try_from(self.view.cluster.brokers.min(3)).unwrap_or(1),
                assignments: Vec::new(),
                configs: Vec::new(),
            }];
            let request = admin::CreateTopicsRequest { timeout, validate_only: false, topics };
            return Request::CreateTopics(request);
        }
        match self.rng.below(6) {
            0 => {
                let topics = vec![TopicRef::Name(name)];
                Request::DeleteTopics(admin::DeleteTopicsRequest { timeout, topics })
            }
            1 if count < 5 => {
                let topic =
                    admin::CreatePartitionsTopic { name, count: count + 1, assignments: None };
                Request::CreatePartitions(admin::CreatePartitionsRequest {
                    timeout,
                    validate_only: false,
                    topics: vec![topic],
                })
            }
            _ => self.list_groups(),
        }
    }
}
