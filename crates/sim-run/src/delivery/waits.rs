//! Reports which clients were blocked from writing or reading, for how long, and why.

use std::collections::BTreeMap;

use seedlog::config::{GroupProtocol, IsolationLevel};
use seedlog::coordinator::kind_of;
use seedlog::ids::PartitionId;
use seedlog::time::{Duration, Instant};
use seedlog_sim_check::ReadableRecords;
use seedlog_sim_cluster::scenario::claims::ClaimKind;
use seedlog_sim_world::ProcessId;
use seedlog_sim_world::value::print_duration;

use super::absences::Absence;
use super::groups::{is_there, removed};
use super::latency::LongestStall;
use super::readers::{Group, GroupPosition, ReprocessCause};
use super::{DeliveryReport, EndOfRun, Statement, TopicPartition, at, ms, seconds};

/// Shorter waits are not reported, unless a `blocked` claim sets a lower limit.
const LONG: Duration = Duration::from_secs(10);

/// An outage that starts at most this long before a wait counts as its cause.
const MARGIN: Duration = Duration::from_secs(1);

impl DeliveryReport {
    /// Reports the longest wait of each topic, each group, each producer, and of standalone
    /// consumers.
    pub(super) fn blocked(
        &self,
        end: &EndOfRun<'_>,
        found: &BTreeMap<TopicPartition, ReadableRecords>,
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
        let reported = statements.iter().map(|it| it.count).max().unwrap_or(0);
        for (name, sender) in &self.written.senders {
            let wait = sender.longest(end.waiting.get(name).copied(), end.now);
            if wait.length() >= least && ms(wait.length()) > reported {
                let what = format!("no send by {name} was acknowledged for");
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
                let what = format!("group {name} read nothing from {}-{} for", place.0, place.1);
                let reason = self.why_unread(end, (name, group), place, wait);
                statements.push(waited(wait, &what, (Some(&place.0), Some(name)), reason));
            }
        }
        statements.extend(self.unread(end, found, least));
        statements
    }

    /// Reports the longest wait of any consumer without a group.
    fn unread(
        &self,
        end: &EndOfRun<'_>,
        found: &BTreeMap<TopicPartition, ReadableRecords>,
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
        let what = format!("{} read nothing from {}-{} for", consumer.name, place.0, place.1);
        Some(waited(wait, &what, (Some(&place.0), None), reason))
    }

    /// Explains a wait of `read_committed` consumers by an open transaction, if there was one.
    fn why_uncommitted_data(
        &self,
        end: &EndOfRun<'_>,
        place: &TopicPartition,
        wait: LongestStall,
    ) -> Option<Reason> {
        if end.scenario.consumer.isolation_level != IsolationLevel::ReadCommitted {
            return None;
        }
        let open = self.transactions.during(place, (wait.from, wait.to))?;
        let why = format!(
            "with isolation.level=read_committed, consumers cannot read past an open \
             transaction, and the transaction of {} had been open since {}",
            open.id,
            at(open.from)
        );
        let cure = "keep transactions short, reduce transaction.timeout.ms (longer transactions \
                    are aborted), or set isolation.level=read_uncommitted (also reads aborted \
                    records)";
        Some((why, cure.into()))
    }

    /// Explains a problem by a partition with fewer than `min.insync.replicas` available replicas
    /// at `when`.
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
            // The effective minimum is capped at the replication factor.
            if away.is_empty() || left >= min.min(replicas.len()) {
                return None;
            }
            let (topic, partition) = (&image.topics.get(&id.topic)?.name, id.partition);
            let away = describe_all(&away);
            let why = match left {
                0 => format!("{topic}-{partition} had no available replica: {away}"),
                _ => format!(
                    "{topic}-{partition} had fewer available replicas than \
                     min.insync.replicas={min}: {away}"
                ),
            };
            let cure = format!(
                "set replication-factor={} (uses more disk), and stop brokers one at a time, \
                 each after the previous one is back in sync",
                min + 1
            );
            Some((why, cure))
        })
    }

    /// Explains a wait by server outages or, if there were none, by the network.
    fn absent(&self, end: &EndOfRun<'_>, wait: LongestStall) -> String {
        let away = self.absences.all_during((wait.from, wait.to), end.is_server);
        match away.is_empty() {
            true if end.network => "the network lost or delayed messages".into(),
            true => {
                "no server was down and the network lost no messages; check the timeout settings"
                    .into()
            }
            false => describe_all(&away),
        }
    }

    fn leader_at(&self, id: PartitionId, when: Instant) -> Option<ProcessId> {
        let leaders = self.leaders.get(&id)?;
        leaders.iter().rfind(|(since, _)| *since <= when).map(|(_, process)| *process)
    }

    fn why_unwritten(
        &self,
        end: &EndOfRun<'_>,
        place: &TopicPartition,
        wait: LongestStall,
    ) -> Reason {
        let id = self.id(place);
        let leader = id.and_then(|id| self.leader_at(id, wait.from));
        let replicas = id.map(end.replicas).unwrap_or_default();
        let concerns = |who| Some(who) == leader || replicas.contains(&who);
        match self.absences.all_during((wait.from, wait.to), concerns)[..] {
            [] => (self.absent(end, wait), String::new()),
            [one] if Some(one.who) != leader => {
                let cure = "keep min.insync.replicas below the replication factor, and reduce \
                     replica.lag.time.max.ms (slow replicas leave the ISR sooner)";
                (format!("the leader waited for a replica: {}", one.describe()), cure.into())
            }
            [one] if self.led_within(id, one, wait) => {
                let time = end.scenario.producer.request_timeout.as_millis();
                let cure = "reduce request.timeout.ms (causes more retries to slow brokers)";
                let why = format!(
                    "its leader {}; a new leader was elected quickly, but clients waited \
                     request.timeout.ms={time} for the old one",
                    one.describe()
                );
                (why, cure.into())
            }
            [one] if one.from + end.scenario.controller.broker_session_timeout * 2 < wait.to => (
                format!("its leader {}, and no other replica could be elected", one.describe()),
                match replicas.len() {
                    1 => "set replication-factor=3 (uses three times the disk space)".into(),
                    _ => String::new(),
                },
            ),
            [one] => {
                let cure = "reduce broker.session.timeout.ms (slow brokers lose leadership sooner)";
                (format!("its leader {}", one.describe()), cure.into())
            }
            ref several => {
                let cure =
                    "add replicas (uses more disk), so that enough remain for min.insync.replicas";
                (
                    format!("too few of its replicas were available: {}", describe_all(several)),
                    cure.into(),
                )
            }
        }
    }

    /// Returns whether another broker became leader during the first half of the wait.
    fn led_within(&self, id: Option<PartitionId>, gone: &Absence, wait: LongestStall) -> bool {
        let leaders = id.and_then(|id| self.leaders.get(&id));
        let middle = wait.from + wait.length() / 2;
        let mut leaders = leaders.into_iter().flatten();
        leaders.any(|(since, who)| *since > gone.from && *since <= middle && *who != gone.who)
    }

    /// Returns the first cause that explains most of a group's wait or, failing that, part of it.
    fn why_unread(
        &self,
        end: &EndOfRun<'_>,
        (name, group): (&str, &Group),
        place: &TopicPartition,
        wait: LongestStall,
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

    /// Explains a wait by membership changes that lasted for at least half of it.
    fn why_unstable(&self, group: &Group, wait: LongestStall) -> Option<Reason> {
        if group.since.is_some_and(|since| since < wait.from + wait.length() / 2) {
            return None;
        }
        let absence =
            self.absences.during((wait.from, wait.to), |it| self.members.contains_key(&it))?;
        Some((format!("its membership kept changing, and {}", absence.describe()), String::new()))
    }

    fn is_member(&self, group: &Group, who: ProcessId) -> bool {
        let its = self.members.get(&who).and_then(|member| self.groups.get(&member.group));
        its.is_some_and(|its| std::ptr::eq(its, group))
    }

    /// Explains a wait by a crashed member whose partitions were reassigned only after its session
    /// timeout.
    fn why_orphaned(
        &self,
        end: &EndOfRun<'_>,
        group_id: &str,
        reader: &GroupPosition,
        wait: LongestStall,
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
            return Some((why, "add a second member".into()));
        }
        let (name, time) = session(end, group_id);
        let fits = change.at + MARGIN >= wait.from && change.at + time * 2 >= wait.to;
        if !fits || change.at > wait.to {
            return None;
        }
        let time = print_duration(time);
        let why = format!(
            "{who} crashed at {when}, and its partitions are reassigned only after {name} ({time})"
        );
        Some((why, format!("reduce {name} (slow members are removed sooner)")))
    }

    /// Explains a wait by several stopped members, each of which cost a session timeout.
    fn why_shrinking(
        &self,
        end: &EndOfRun<'_>,
        (group_id, group): (&str, &Group),
        wait: LongestStall,
    ) -> Option<Reason> {
        let is_member = |who| self.is_member(group, who);
        let times = self.absences.ended((wait.from, wait.to), is_member);
        let (name, time) = session(end, group_id);
        let time = print_duration(time);
        let why = format!(
            "its members stopped {times} times in that period, and their partitions are \
             reassigned only after {name} ({time})"
        );
        let cure = format!("reduce {name} (slow members are removed sooner)");
        (times > 1).then_some((why, cure))
    }

    /// Explains a wait by any outage of the group's members.
    fn why_without(&self, group: &Group, wait: LongestStall) -> Option<Reason> {
        let is_member = |who| self.is_member(group, who);
        let away = self.absences.all_during((wait.from, wait.to), is_member);
        (!away.is_empty()).then(|| (describe_all(&away), String::new()))
    }
}

/// A cause and its mitigation.
pub(super) type Reason = (String, String);

fn describe_all(away: &[&Absence]) -> String {
    let reported: Vec<String> = away.iter().map(|absence| absence.describe()).collect();
    reported.join(", ")
}

/// Returns the cause and mitigation for an unavailable group coordinator.
pub(super) fn uncoordinated(end: &EndOfRun<'_>, absence: &Absence) -> Reason {
    let cure = match end.scenario.broker.offsets_topic_replication_factor {
        1 => {
            "set offsets.topic.replication.factor=3, so that another broker can take over the \
             group (for an existing offsets topic, add replicas with kafka-reassign-partitions)"
        }
        _ => "",
    };
    (format!("the group's coordinator {}", absence.describe()), cure.into())
}

/// Returns the name and value of the session timeout that applies to a group.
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

/// Explains a wait by members that were repeatedly removed, so that others restarted at the same
/// records.
fn why_again(end: &EndOfRun<'_>, group: &Group, wait: LongestStall) -> Option<Reason> {
    let times = group.removals.range(wait.from..=wait.to).count();
    let (why, cure) = removed(end);
    let why = format!("members were removed from the group {times} times in that period: {why}");
    (times > 1).then(|| (why, cure.into()))
}

/// Explains a wait by running members that have not discovered the partition or are still
/// processing.
fn why_held(
    end: &EndOfRun<'_>,
    group: &Group,
    reader: Option<&GroupPosition>,
    wait: LongestStall,
) -> Option<Reason> {
    let others = group.since.is_some_and(|since| since <= wait.from + MARGIN);
    let taken = reader.and_then(|reader| reader.taken);
    if others && taken.is_none_or(|taken| taken + MARGIN >= wait.to) {
        let time = end.scenario.consumer.metadata_max_age.as_millis();
        let why = format!(
            "no member had discovered the partition: members refresh metadata only every \
             metadata.max.age.ms={time}"
        );
        return Some((why, "reduce metadata.max.age.ms (more requests)".into()));
    }
    let work = end.scenario.group.as_ref().map(|group| group.work);
    work.filter(|work| work.high() >= MARGIN).map(|work| {
        let time = print_duration(work.high());
        let why = format!(
            "members were still processing earlier records, which can take {time}, and a \
             rebalance waits for the slowest member"
        );
        (why, "reduce max.poll.records".into())
    })
}

/// Explains a wait by members that process records more slowly than new ones arrive.
fn why_slow(end: &EndOfRun<'_>, group_id: &str) -> Option<Reason> {
    let group = end.scenario.group.as_ref().filter(|group| &*group.id == group_id)?;
    let time = print_duration(group.work.high());
    let each = if group.workers.is_some() { "per record" } else { "per poll" };
    let why = format!(
        "its members were still processing earlier records, which takes up to {time} {each}"
    );
    let cure = "add partitions and a consumer for each, or speed up processing";
    (group.work.high() > Duration::ZERO).then(|| (why, cure.into()))
}

fn waited(
    wait: LongestStall,
    what: &str,
    (topic, group): (Option<&std::sync::Arc<str>>, Option<&std::sync::Arc<str>>),
    (why, cure): Reason,
) -> Statement {
    let count = ms(wait.length());
    Statement {
        harm: ClaimKind::Blocked,
        topic: topic.map(ToString::to_string),
        group: group.map(ToString::to_string),
        count,
        at: Some(wait.from),
        what: format!("{what} {} ({} to {})", seconds(count), at(wait.from), at(wait.to)),
        why,
        cure,
        cause: "",
        fixes: Vec::new(),
    }
}
