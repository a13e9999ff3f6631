//! Fuzzing clients: group members and transactional producers that mix valid and invalid requests.
//!
//! They use their own groups, transactional ids and topic. Only their responses are checked, for
//! conformance to the protocol (D11).
//!
//! A request is generated from its number and from the current state of the coordinator, so most
//! requests are valid and advance that state.

mod classic;
mod consumer;
mod offsets;
mod operator;
mod subject;
mod transactions;

use std::sync::Arc;

use seedlog::broker::Broker;
use seedlog::coordinator::group::view::{Group, Kind};
use seedlog::coordinator::shard_of;
use seedlog::ids::{PartitionId, TopicName, TopicRef};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::{Request, admin};
use seedlog::rng::Rng;
use seedlog::time::Duration;

pub use self::operator::{Operator, SPACE};
pub use self::subject::{errors, subject};
use seedlog_world::Seed;

use super::View;

/// The size of each range of N in `tool N`. The ranges are admin requests, fuzzed group requests,
/// and fuzzed transaction requests.
pub const NUMBERS: u64 = 100_000;

/// The topic of the fuzzing clients, which they create and delete. It is also the name of their
/// random stream, and the prefix of their group and transactional ids.
const NAME: &str = "stray";
/// Groups with mostly classic members, mostly KIP-848 members, and mostly no members. Checkers
/// recognize them by their last character: see [`seedlog_invariants::is_fuzz_client`].
const GROUPS: [&str; 3] = ["stray.classic\u{fdd0}", "stray.consumer\u{fdd0}", "stray.idle\u{fdd0}"];

struct Fuzzer<'a> {
    view: View<'a>,
    rng: Rng,
}

#[must_use]
pub fn request(number: u64, view: View<'_>) -> Request {
    let mut fuzzer = Fuzzer { view, rng: Seed(number).stream(NAME, 0, 0) };
    if number >= 2 * NUMBERS {
        return fuzzer.producer();
    }
    let (name, new_of_32) = match fuzzer.rng.below(32) {
        0 => ("", 16),
        1..=3 => (GROUPS[2], 16),
        4..=17 => (GROUPS[1], 26),
        _ => (GROUPS[0], 0),
    };
    let is_idle = name == GROUPS[2];
    let name = Arc::from(name);
    match fuzzer.rng.below(32) {
        0 => fuzzer.topic(),
        1..=3 => fuzzer.describe(name),
        4..=8 => fuzzer.offsets(name),
        9..=26 if is_idle => fuzzer.offsets(name),
        _ if fuzzer.rng.chance(new_of_32, 32) || fuzzer.rng.chance(1, 100) => fuzzer.consumer(name),
        _ => fuzzer.classic(name),
    }
}

/// The fields that identify a member in a request.
#[derive(Clone, Default)]
struct Member {
    id: Arc<str>,
    instance: Option<Arc<str>>,
    generation: i32,
}

impl<'a> Fuzzer<'a> {
    fn or_invalid<T: Clone>(&mut self, valid: T, invalid: &[T]) -> T {
        if self.rng.chance(1, 12) { self.rng.pick(invalid) } else { valid }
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

    /// Returns the members of a group, including pending member ids.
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

    /// Picks a member, and sometimes changes its id, instance id or generation.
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

    /// Returns the scenario's first topic and the fuzzing topic.
    fn topics(&self) -> [TopicName; 2] {
        let first = self.view.scenario.topics.first();
        [first.map_or_else(|| NAME.into(), |topic| topic.name.clone()), NAME.into()]
    }

    fn subscription(&mut self) -> Vec<TopicName> {
        let [first, second] = self.topics();
        let both = vec![first.clone(), second.clone()];
        self.rng.pick(&[both.clone(), both, vec![first], vec![second], Vec::new()])
    }

    /// Picks a partition, which may not exist.
    fn partition(&mut self) -> (TopicName, i32) {
        let topic = self.rng.pick(&self.topics());
        let count = i32::try_from(self.view.partitions_of(&topic).len()).unwrap_or(0);
        let index = self.rng.pick(&[0, 1]);
        (topic, self.or_invalid(index, &[-1, count]))
    }

    /// Creates, grows or deletes the fuzzing topic, or lists groups.
    fn topic(&mut self) -> Request {
        let name = TopicName::from(NAME);
        let timeout = Duration::from_secs(1);
        let count = i32::try_from(self.view.partitions_of(&name).len()).unwrap_or(0);
        if count == 0 {
            let topics = vec![admin::CreatableTopic {
                name,
                num_partitions: 2,
                replication_factor: i16::try_from(self.view.scenario.cluster.brokers.min(3))
                    .unwrap_or(1),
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
