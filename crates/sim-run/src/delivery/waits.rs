//! Who could not write or read, for how long, and why.

use std::collections::BTreeMap;

use seedlog::config::{GroupProtocol, IsolationLevel};
use seedlog::coordinator::kind_of;
use seedlog::ids::PartitionId;
use seedlog::time::{Duration, Instant};
use seedlog_sim_check::Found;
use seedlog_sim_cluster::scenario::claims::Harm;
use seedlog_sim_world::ProcessId;
use seedlog_sim_world::value::print_duration;

use super::absences::Absence;
use super::groups::{is_there, removed};
use super::readers::{Group, GroupPosition, ReprocessCause};
use super::stretch::Stretch;
use super::{Account, EndOfRun, Statement, TopicPartition, at, ms, seconds};

/// Shorter waits are not reported, unless a claim asks for them.
const LONG: Duration = Duration::from_secs(10);

/// A wait is blamed on an absence that began at most this long before it.
const LED: Duration = Duration::from_secs(1);

impl Account {
    /// The longest waits: for each topic, for each group, and of producers and consumers by
    /// themselves.
    pub(super) fn blocked(
        &self,
        end: &EndOfRun<'_>,
        found: &BTreeMap<TopicPartition, Found>,
    ) -> Vec<Statement> {
        let least = end.least.min(LONG);
        let mut statements = Vec::new();
        for topic in self.topics.keys() {
            let parts = self.written.parts.iter().filter(|((name, _), _)| name == topic);
            let longest = parts.max_by_key(|(_, part)| part.waited.length());
            let Some((place, wait)) = longest.map(|(place, part)| (place, part.waited)) else {
                continue;
            };
            if wait.length() >= least {
                let what = format!("no send to {topic}-{} was acknowledged for", place.1);
                let reason = self.why_unwritten(end, place, wait);
                statements.push(waited(wait, &what, (Some(topic), None), reason));
            }
        }
        let told = statements.iter().map(|it| it.count).max().unwrap_or(0);
        for (name, sender) in &self.written.senders {
            let wait = sender.longest(end.waiting.get(name).copied(), end.now);
            if wait.length() >= least && ms(wait.length()) > told {
                let what = format!("no send of {name} was acknowledged for");
                let own = self.absences.of(name, (wait.from, wait.to));
                let reason = self
                    .without_replicas(end, wait.from + wait.length() / 2)
                    .unwrap_or_else(|| {
                        let why = own.map_or_else(|| self.absent(end, wait), Absence::describe);
                        (why, String::new())
                    });
                statements.push(waited(wait, &what, (None, None), reason));
            }
        }
        for (name, group) in &self.groups {
            let waits = group.parts.iter().filter(|((topic, _), _)| group.topics.contains(topic));
            let waits = waits.map(|(place, reader)| {
                let part = self.written.parts.get(place);
                let left = part.and_then(|part| group.left(place, &part.acked));
                (reader.longest(left, end.now), place)
            });
            let Some((wait, place)) = waits.max_by_key(|(wait, _)| wait.length()) else { continue };
            if wait.length() >= least {
                let what = format!("group {name} read nothing of {}-{} for", place.0, place.1);
                let reason = self.why_unread(end, (name, group), place, wait);
                statements.push(waited(wait, &what, (Some(&place.0), Some(name)), reason));
            }
        }
        statements.extend(self.unread(end, found, least));
        statements
    }

    /// The longest wait of a consumer that is in no group.
    fn unread(
        &self,
        end: &EndOfRun<'_>,
        found: &BTreeMap<TopicPartition, Found>,
        least: Duration,
    ) -> Option<Statement> {
        let left = |place: &TopicPartition, next| {
            let (part, found) = (self.written.parts.get(place)?, found.get(place)?);
            let behind = part.acked.iter().rev().take_while(|acked| acked.offset >= next);
            behind.filter(|acked| is_there(end, found, acked)).map(|acked| acked.at).min()
        };
        let waits = self.standalone.iter().filter_map(|consumer| {
            let (wait, place) = consumer.longest(found.keys(), left, end.now)?;
            Some((wait, place, consumer))
        });
        let (wait, place, consumer) = waits.max_by_key(|(wait, ..)| wait.length())?;
        if wait.length() < least {
            return None;
        }
        let leader = self.id(&place).and_then(|id| self.leader_at(id, wait.from));
        let reason = self.why_uncommitted_data(end, &place, wait).unwrap_or_else(|| {
            let concerned = |who| who == consumer.process || Some(who) == leader;
            let away = self.absences.all_during((wait.from, wait.to), concerned);
            let why = if away.is_empty() { self.absent(end, wait) } else { describe_all(&away) };
            (why, String::new())
        });
        let what = format!("{} read nothing of {}-{} for", consumer.name, place.0, place.1);
        Some(waited(wait, &what, (Some(&place.0), None), reason))
    }

    /// Whether consumers with `read_committed` waited for an open transaction, and for which.
    fn why_uncommitted_data(
        &self,
        end: &EndOfRun<'_>,
        place: &TopicPartition,
        wait: Stretch,
    ) -> Option<Reason> {
        if end.scenario.consumer.isolation_level != IsolationLevel::ReadCommitted {
            return None;
        }
        let open = self.transactions.during(place, (wait.from, wait.to))?;
        let why = format!(
            "with isolation.level=read_committed nobody reads past an open transaction, and that \
             of {} was open since {}",
            open.id,
            at(open.from)
        );
        let cure = "shorter transactions, a shorter transaction.timeout.ms (longer ones are \
                    aborted), or isolation.level=read_uncommitted (aborted records are read, too)";
        Some((why, cure.into()))
    }

    /// A partition that had fewer replicas left than `min.insync.replicas` at that time.
    pub(super) fn without_replicas(&self, end: &EndOfRun<'_>, when: Instant) -> Option<Reason> {
        let image = end.checkers.image();
        let users = image.partitions().filter(|(id, _)| kind_of(image, *id).is_none());
        users.into_iter().find_map(|(id, _)| {
            let replicas = (end.replicas)(id);
            let is_away = |who: &ProcessId| self.absences.during((when, when), |it| it == *who);
            let away: Vec<&Absence> = replicas.iter().filter_map(is_away).collect();
            let left = replicas.len() - away.len();
            let config = image.topic_config(id.topic);
            let min = config.map_or(1, |config| config.min_insync_replicas);
            let min = usize::try_from(min).unwrap_or(usize::MAX);
            // Nobody has to wait for more replicas than there are.
            if away.is_empty() || left >= min.min(replicas.len()) {
                return None;
            }
            let (topic, partition) = (&image.topics.get(&id.topic)?.name, id.partition);
            let away = describe_all(&away);
            let why = match left {
                0 => format!("{topic}-{partition} has no replica left: {away}"),
                _ => format!(
                    "{topic}-{partition} has fewer replicas left than min.insync.replicas={min}: \
                     {away}"
                ),
            };
            let cure = format!(
                "replication-factor={} (more disk), and one broker after the other: the next goes \
                 once the last is in sync again",
                min + 1
            );
            Some((why, cure))
        })
    }

    /// Which servers were away during the wait; otherwise, whether it was the network.
    fn absent(&self, end: &EndOfRun<'_>, wait: Stretch) -> String {
        let away = self.absences.all_during((wait.from, wait.to), end.is_server);
        match away.is_empty() {
            true if end.network => "the network lost or held back what was sent".into(),
            true => "nobody was away, and the network lost nothing: look at the timeouts".into(),
            false => describe_all(&away),
        }
    }

    fn leader_at(&self, id: PartitionId, when: Instant) -> Option<ProcessId> {
        let leaders = self.leaders.get(&id)?;
        leaders.iter().rfind(|(since, _)| *since <= when).map(|(_, process)| *process)
    }

    fn why_unwritten(&self, end: &EndOfRun<'_>, place: &TopicPartition, wait: Stretch) -> Reason {
        let id = self.id(place);
        let leader = id.and_then(|id| self.leader_at(id, wait.from));
        let replicas = id.map(end.replicas).unwrap_or_default();
        let concerns = |who| Some(who) == leader || replicas.contains(&who);
        match self.absences.all_during((wait.from, wait.to), concerns)[..] {
            [] => (self.absent(end, wait), String::new()),
            [one] if Some(one.who) != leader => {
                let cure = "min.insync.replicas below the number of replicas, and a shorter \
                            replica.lag.time.max.ms (a slow replica leaves the ISR sooner)";
                (format!("it waited for a replica: {}", one.describe()), cure.into())
            }
            [one] if self.led_within(id, one, wait) => {
                let time = end.scenario.producer.request_timeout.as_millis();
                let cure = "a shorter request.timeout.ms (slow brokers are asked twice)";
                let why = format!(
                    "its leader {}, another one led soon, and clients waited for the old one for \
                     request.timeout.ms={time}",
                    one.describe()
                );
                (why, cure.into())
            }
            [one] if one.from + end.scenario.controller.broker_session_timeout * 2 < wait.to => (
                format!("its leader {}, and nobody else could lead", one.describe()),
                match replicas.len() {
                    1 => "replication-factor=3 (three times the disk)".into(),
                    _ => String::new(),
                },
            ),
            [one] => {
                let cure = "a shorter broker.session.timeout.ms (a slow broker loses its \
                            partitions sooner)";
                (format!("its leader {}", one.describe()), cure.into())
            }
            ref several => {
                let cure =
                    "more replicas (more disk), so that enough are left for min.insync.replicas";
                (
                    format!("too few of its replicas were left: {}", describe_all(several)),
                    cure.into(),
                )
            }
        }
    }

    /// Whether another broker led in the first half of a wait for a leader that was gone.
    fn led_within(&self, id: Option<PartitionId>, gone: &Absence, wait: Stretch) -> bool {
        let leaders = id.and_then(|id| self.leaders.get(&id));
        let middle = wait.from + wait.length() / 2;
        let mut leaders = leaders.into_iter().flatten();
        leaders.any(|(since, who)| *since > gone.from && *since <= middle && *who != gone.who)
    }

    /// The first reason that explains most of the wait; otherwise one that explains some of it.
    fn why_unread(
        &self,
        end: &EndOfRun<'_>,
        (name, group): (&str, &Group),
        place: &TopicPartition,
        wait: Stretch,
    ) -> Reason {
        let during = (wait.from, wait.to);
        if let Some(reason) = self.why_uncommitted_data(end, place, wait) {
            return reason;
        }
        let reader = group.parts.get(place);
        let leader = self.id(place).and_then(|id| self.leader_at(id, wait.from));
        let server = |least: Duration| {
            let of = |who: Option<ProcessId>| {
                let found = self.absences.during(during, |it| Some(it) == who);
                found.filter(|absence| absence.within(during) >= least)
            };
            let coordinator = of(group.coordinator).map(|it| uncoordinated(end, it));
            coordinator
                .or_else(|| Some((format!("its leader {}", of(leader)?.describe()), String::new())))
        };
        server(wait.length() / 2)
            .or_else(|| self.why_orphaned(end, name, reader?, wait))
            .or_else(|| self.why_shrinking(end, (name, group), wait))
            .or_else(|| self.why_unstable(group, wait))
            .or_else(|| self.why_without(group, wait))
            .or_else(|| server(wait.length() / 4))
            .or_else(|| why_again(end, group, wait))
            .or_else(|| why_held(end, group, reader, wait))
            .or_else(|| why_slow(end, name))
            .unwrap_or_else(|| (self.absent(end, wait), String::new()))
    }

    /// Members came and went until the wait was half over.
    fn why_unstable(&self, group: &Group, wait: Stretch) -> Option<Reason> {
        if group.since.is_some_and(|since| since < wait.from + wait.length() / 2) {
            return None;
        }
        let absence =
            self.absences.during((wait.from, wait.to), |it| self.members.contains_key(&it))?;
        Some((format!("its members came and went, and {}", absence.describe()), String::new()))
    }

    fn is_member(&self, group: &Group, who: ProcessId) -> bool {
        let its = self.members.get(&who).and_then(|member| self.groups.get(&member.group));
        its.is_some_and(|its| std::ptr::eq(its, group))
    }

    /// A member crashed, and others got its partitions only after its session had timed out.
    fn why_orphaned(
        &self,
        end: &EndOfRun<'_>,
        group_id: &str,
        reader: &GroupPosition,
        wait: Stretch,
    ) -> Option<Reason> {
        let change = reader.change.as_ref().filter(|change| change.how == ReprocessCause::Crash)?;
        let (who, when) = (&change.who, at(change.at));
        let its = |process: &ProcessId| {
            self.members.get(process).is_some_and(|member| &*member.group == group_id)
        };
        let is_alone = self.members.keys().filter(|process| its(process)).count() == 1;
        let during = (wait.from, wait.to);
        let away = self.absences.during(during, |process| its(&process));
        if is_alone && away.is_some_and(|away| away.within(during) * 2 >= wait.length()) {
            let why = format!("{who} crashed at {when}, and the group has no other member");
            return Some((why, "a second member".into()));
        }
        let (name, time) = session(end, group_id);
        let fits = change.at + LED >= wait.from && change.at + time * 2 >= wait.to;
        if !fits || change.at > wait.to {
            return None;
        }
        let time = print_duration(time);
        let why = format!(
            "{who} crashed at {when}, and others get its partitions only after {name} ({time})"
        );
        Some((why, format!("a shorter {name} (a slow member is shut out sooner)")))
    }

    /// Several members ended, and others got the partitions of each only after its session timeout.
    fn why_shrinking(
        &self,
        end: &EndOfRun<'_>,
        (group_id, group): (&str, &Group),
        wait: Stretch,
    ) -> Option<Reason> {
        let is_member = |who| self.is_member(group, who);
        let times = self.absences.ended((wait.from, wait.to), is_member);
        let (name, time) = session(end, group_id);
        let time = print_duration(time);
        let why = format!(
            "its members ended {times} times meanwhile, and others get the partitions of one only \
             after {name} ({time})"
        );
        let cure = format!("a shorter {name} (a slow member is shut out sooner)");
        (times > 1).then_some((why, cure))
    }

    /// Members were away, for whatever reason.
    fn why_without(&self, group: &Group, wait: Stretch) -> Option<Reason> {
        let is_member = |who| self.is_member(group, who);
        let away = self.absences.all_during((wait.from, wait.to), is_member);
        (!away.is_empty()).then(|| (describe_all(&away), String::new()))
    }
}

/// Why, and what would prevent it.
pub(super) type Reason = (String, String);

fn describe_all(away: &[&Absence]) -> String {
    let told: Vec<String> = away.iter().map(|absence| absence.describe()).collect();
    told.join(", ")
}

/// A coordinator that is away, and what would replace it.
pub(super) fn uncoordinated(end: &EndOfRun<'_>, absence: &Absence) -> Reason {
    let cure = match end.scenario.broker.offsets_topic_replication_factor {
        1 => {
            "offsets.topic.replication.factor=3, so that another broker can take the group over \
             (a topic that is there needs more replicas: kafka-reassign-partitions)"
        }
        _ => "",
    };
    (format!("the group's coordinator {}", absence.describe()), cure.into())
}

/// The session timeout that holds for a group: the setting's name, and its value.
fn session(end: &EndOfRun<'_>, group: &str) -> (&'static str, Duration) {
    let consumer = end.consumer_of(group);
    match consumer.group_protocol {
        GroupProtocol::Classic => ("session.timeout.ms", consumer.session_timeout),
        GroupProtocol::Consumer => {
            let time = end.scenario.broker.group_consumer_session_timeout;
            ("group.consumer.session.timeout.ms", time)
        }
    }
}

/// Members were removed from the group again and again, and others started at the same records.
fn why_again(end: &EndOfRun<'_>, group: &Group, wait: Stretch) -> Option<Reason> {
    let times = group.removals.range(wait.from..=wait.to).count();
    let (why, cure) = removed(end);
    let why = format!("members were removed from the group {times} times meanwhile: {why}");
    (times > 1).then(|| (why, cure.into()))
}

/// All members run, but none knows of the partition yet, or they are still processing.
fn why_held(
    end: &EndOfRun<'_>,
    group: &Group,
    reader: Option<&GroupPosition>,
    wait: Stretch,
) -> Option<Reason> {
    let others = group.since.is_some_and(|since| since <= wait.from + LED);
    let taken = reader.and_then(|reader| reader.taken);
    if others && taken.is_none_or(|taken| taken + LED >= wait.to) {
        let time = end.scenario.consumer.metadata_max_age.as_millis();
        let why = format!(
            "no member knew of that partition: they look for new ones every \
             metadata.max.age.ms={time}"
        );
        return Some((why, "a shorter metadata.max.age.ms (more requests)".into()));
    }
    let work = end.scenario.group.as_ref().map(|group| group.work);
    work.filter(|work| work.high() >= LED).map(|work| {
        let time = print_duration(work.high());
        let why = format!(
            "members were still processing what they had: it may take {time}, and a rebalance \
             waits for the slowest"
        );
        (why, "fewer records a poll (max.poll.records)".into())
    })
}

/// Members process records more slowly than new ones arrive.
fn why_slow(end: &EndOfRun<'_>, group_id: &str) -> Option<Reason> {
    let group = end.scenario.group.as_ref().filter(|group| &*group.id == group_id)?;
    let time = print_duration(group.work.high());
    let each = if group.workers.is_some() { "a record" } else { "what a poll gives" };
    let why = format!("its members were still processing what they had, {time} at most for {each}");
    let cure = "more partitions, and a member for each; or faster processing";
    (group.work.high() > Duration::ZERO).then(|| (why, cure.into()))
}

fn waited(
    wait: Stretch,
    what: &str,
    (topic, group): (Option<&std::sync::Arc<str>>, Option<&std::sync::Arc<str>>),
    (why, cure): Reason,
) -> Statement {
    let count = ms(wait.length());
    Statement {
        harm: Harm::Blocked,
        topic: topic.map(ToString::to_string),
        group: group.map(ToString::to_string),
        count,
        at: Some(wait.from),
        what: format!("{what} {} ({} to {})", seconds(count), at(wait.from), at(wait.to)),
        why,
        cure,
    }
}
