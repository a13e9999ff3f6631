//! Reports which clients were blocked from writing or reading, for how long, and why.

use seedlog::collections::CompactSort as _;
use seedlog::config::{AcksSetting, IsolationLevel, TopicConfig};
use seedlog::coordinator::shard_of;
use seedlog::ids::PartitionId;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::quota::ByteRate;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::scenario::Topic;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_world::ProcessId;
use seedlog_world::value::print_duration;

use super::changes::{MOVE_FIRST, TYPICAL_REPLICAS};
use super::end::Logs;
use super::groups::{coordinator_outage, is_readable, poisoned};
use super::latency::Period;
use super::outages::{Outage, OutageCause, describe_all};
use super::readers::{Group, GroupPosition, ReprocessCause};
use super::reason::Change;
use super::standalone::StandaloneConsumer;
use super::statement::group_label;
use super::{DeliveryReport, EndOfRun, Reason, Statement, TopicPartition, at, ms, seconds};
use crate::cause::Cause;

/// Shorter waits are not reported, unless a `blocked` claim sets a lower limit.
const MIN_REPORTED: Duration = Duration::from_secs(10);

/// An outage that starts at most this long before a wait counts as its cause.
const MARGIN: Duration = Duration::from_secs(1);

/// Who waited.
enum Waiter<'a> {
    /// The producers of a partition.
    Partition(&'a TopicPartition),
    Sender(&'a str),
    Group(&'a Group, &'a TopicPartition),
    Standalone(&'a StandaloneConsumer, TopicPartition),
}

impl DeliveryReport {
    /// Reports the long waits, and returns the length of the longest wait, even if it is short.
    pub(super) fn blocked(&self, end: &EndOfRun<'_>, logs: &Logs) -> (Vec<Statement>, Duration) {
        let mut waits = self.write_waits(end);
        waits.extend(self.read_waits(end, logs));
        let is_start = |wait: &Period, waiter: &Waiter<'_>| {
            let Waiter::Group(group, _) = waiter else { return false };
            Some(wait.from) < group.began && wait.to < end.now
        };
        let others =
            waits.iter().filter(|(wait, waiter)| !is_start(wait, waiter)).map(|(wait, _)| *wait);
        let parts = self.groups.values().flat_map(|group| group.parts.values());
        let all = others.chain(parts.map(|reader| reader.waited_running));
        let longest = all.map(Period::length).max().unwrap_or_default();
        waits.retain(|(wait, _)| wait.length() >= end.least.min(MIN_REPORTED));
        (waits.iter().map(|(wait, waiter)| self.waited(end, *wait, waiter)).collect(), longest)
    }

    /// Returns the longest wait of each topic, and of each sender that waited even longer.
    fn write_waits(&self, end: &EndOfRun<'_>) -> Vec<(Period, Waiter<'_>)> {
        let of_topics = self.topics.keys().filter_map(|topic| {
            let parts = self.written.parts.iter().filter(|((name, _), _)| name == topic);
            let (tp, part) = parts.max_by_key(|(_, part)| part.waited.length())?;
            Some((part.waited, Waiter::Partition(tp)))
        });
        let mut waits: Vec<_> = of_topics.collect();
        let longest = waits.iter().map(|(wait, _)| ms(wait.length())).max().unwrap_or(0);
        for (name, sender) in &self.written.senders {
            let wait =
                sender.longest(end.waiting.get(name).copied(), self.written.max_send_gap, end.now);
            if ms(wait.length()) > longest {
                waits.push((wait, Waiter::Sender(name)));
            }
        }
        // These senders have not completed any send.
        let first =
            end.waiting.iter().filter(|(name, _)| !self.written.senders.contains_key(*name));
        let first = first.filter_map(|(name, from)| {
            let name = self.producers.iter().find(|known| *known == name)?;
            Some((Period { from: *from, to: end.now }, Waiter::Sender(name)))
        });
        waits.extend(first);
        waits
    }

    /// Returns the longest wait of each group, and of all consumers without a group.
    fn read_waits(&self, end: &EndOfRun<'_>, logs: &Logs) -> Vec<(Period, Waiter<'_>)> {
        let groups = self.groups.values().filter_map(|group| {
            let parts = group.parts.iter().filter(|((topic, _), _)| group.topics.contains(topic));
            let waits = parts.map(|(tp, reader)| {
                let part = self.written.parts.get(tp).zip(logs.get(tp));
                let left = part.and_then(|(part, log)| {
                    let backlog = group.backlog(tp, &part.acked);
                    backlog.filter(|acked| is_readable(end, log, acked)).map(|acked| acked.at).min()
                });
                (reader.longest(left, end.now), Waiter::Group(group, tp))
            });
            waits.max_by_key(|(wait, _)| wait.length())
        });
        let left = |tp: &TopicPartition, next| {
            let part = self.written.parts.get(tp)?;
            let log = logs.get(tp)?;
            let behind = part.acked.iter().rev().take_while(|acked| acked.offset >= next);
            behind.filter(|acked| is_readable(end, log, acked)).map(|acked| acked.at).min()
        };
        let standalone = self.standalone.iter().filter_map(|consumer| {
            let (wait, tp) = consumer.longest(logs.keys(), left, end.now)?;
            Some((wait, Waiter::Standalone(consumer, tp)))
        });
        groups.chain(standalone.max_by_key(|(wait, _)| wait.length())).collect()
    }

    fn waited(&self, end: &EndOfRun<'_>, wait: Period, waiter: &Waiter<'_>) -> Statement {
        let (summary, tp, group, reason) = match waiter {
            Waiter::Partition(tp) => {
                let summary = format!("no send to {}-{} was acknowledged", tp.0, tp.1);
                let reason = self.explain_unwritten(end, tp, wait);
                (summary, Some(*tp), None, reason.unwrap_or_else(|| self.by_outage(end, wait)))
            }
            Waiter::Sender(name) => {
                let reason = self.without_replicas(end, wait.from + wait.length() / 2);
                let outage = || self.outages.of(name, wait).map(Outage::describe);
                let reason = reason
                    .or_else(|| Some(Reason::new(Cause::ClientDown, outage()?)))
                    .or_else(|| {
                        partitions(end).find_map(|tp| {
                            let reason = self.explain_unwritten(end, &tp, wait)?;
                            Some(reason.reworded(|text| format!("{}-{}: {text}", tp.0, tp.1)))
                        })
                    });
                let summary = format!("no send by {name} was acknowledged");
                (summary, None, None, reason.unwrap_or_else(|| self.by_outage(end, wait)))
            }
            Waiter::Group(group, tp) => {
                let is_poisoned = group.parts.get(*tp).is_some_and(|it| it.poison.is_some());
                let verb = if is_poisoned { "made no progress in" } else { "read nothing from" };
                let summary = format!("{} {verb} {}-{}", group_label(&group.name), tp.0, tp.1);
                let reason = self.explain_unread(end, group, tp, wait);
                (summary, Some(*tp), Some(group.name.to_string()), reason)
            }
            Waiter::Standalone(consumer, tp) => {
                let outage = self.outages.of(&consumer.name, wait);
                let reason = self
                    .explain_uncommitted(end, "", tp, wait)
                    .or_else(|| Some(Reason::new(Cause::ClientDown, outage?.describe())))
                    .or_else(|| self.explain_unserved(end, tp, wait, wait.length() / 8))
                    .unwrap_or_else(|| self.by_outage(end, wait));
                let summary = format!("{} read nothing from {}-{}", consumer.name, tp.0, tp.1);
                (summary, Some(tp), None, reason)
            }
        };
        let is_exact = matches!(waiter, Waiter::Group(group, _) if group.exact);
        let stall = if is_exact { self.explain_transaction_stall(end, wait) } else { None };
        let reason = stall.unwrap_or(reason);
        // A series of failed sends can continue after its cause has ended.
        let start = Period { from: wait.from, to: wait.to.min(wait.from + MIN_REPORTED) };
        let period = if reason.cause == Cause::Unknown.id() { start } else { wait };
        let limited = |wait| self.explain_limit(end, waiter, tp, wait);
        let reason = limited(wait).or_else(|| limited(period)).unwrap_or(reason);
        let count = ms(wait.length());
        let summary =
            format!("{summary} for {} ({} to {})", seconds(count), at(wait.from), at(wait.to));
        Statement {
            topic: tp.map(|(topic, _)| topic.to_string()),
            group,
            at: Some(wait.from),
            ..reason.statement(ClaimKind::Blocked, count, summary)
        }
    }

    /// Explains a wait by a transaction log that needs both of its two replicas.
    fn explain_transaction_stall(&self, end: &EndOfRun<'_>, wait: Period) -> Option<Reason> {
        let id = self.id(&(CoordinatorKind::Transaction.topic().into(), 0))?;
        let (time, min) = self.below_min_isr(id, wait)?;
        let is_cause = end.scenario.cluster.brokers == 2 && min == 2 && time * 2 >= wait.length();
        let text = "transactions stop while one of 2 brokers is out of sync, because \
                   transaction.state.log.min.isr=2";
        let set = ["broker.transaction.state.log.replication.factor=3", "cluster.brokers=3"];
        let more = Change::new(set.map(String::from), "an existing topic needs a reassignment");
        is_cause.then(|| Reason::new(Cause::TransactionLogMinIsr, text).fix(more))
    }

    /// Explains a wait by full disks or by a quota.
    fn explain_limit(
        &self,
        end: &EndOfRun<'_>,
        waiter: &Waiter<'_>,
        tp: Option<&TopicPartition>,
        wait: Period,
    ) -> Option<Reason> {
        let replicas = tp.and_then(|tp| self.id(tp)).map(end.replicas);
        let is_replica = |broker| replicas.as_ref().is_none_or(|all| all.contains(&broker));
        let is_waiting = |client: &str| match waiter {
            Waiter::Partition(_) => true,
            Waiter::Sender(name) => client == *name,
            Waiter::Group(group, _) => {
                self.members.values().any(|it| it.group == group.name && &*it.name == client)
            }
            Waiter::Standalone(consumer, _) => client == &*consumer.name,
        };
        let quota = match waiter {
            Waiter::Partition(_) | Waiter::Sender(_) => ByteRate::Producer,
            Waiter::Group(..) | Waiter::Standalone(..) => ByteRate::Consumer,
        };
        let throttled = self.limits.explain_throttling(end, quota, is_waiting, wait);
        throttled.or_else(|| self.limits.explain_full_disk(end, is_replica, wait))
    }

    /// Explains a wait by server outages or, if there were none, by the network.
    fn by_outage(&self, end: &EndOfRun<'_>, wait: Period) -> Reason {
        let outages = self.outages.all_during(wait, end.is_server);
        let linger = end.scenario.producer.linger;
        if !outages.is_empty() {
            Reason::new(Cause::ServerDown, describe_all(&outages))
        } else if linger * 2 >= wait.length() {
            let text = format!("the producer waits linger.ms={} for a batch", linger.as_millis());
            Reason::new(Cause::Linger, text).fix(end.no_linger())
        } else if end.network {
            Reason::from(Cause::Network)
        } else {
            let text =
                "no server was down and the network lost no messages; check the timeout settings";
            Reason::new(Cause::Unknown, text)
        }
    }
}

/// Partitions that cannot be written.
impl DeliveryReport {
    /// Explains a problem by a partition that had too few available replicas at `when`.
    pub(super) fn without_replicas(&self, end: &EndOfRun<'_>, when: Instant) -> Option<Reason> {
        partitions(end).find_map(|tp| self.too_few_replicas(end, &tp, when))
    }

    fn too_few_replicas(
        &self,
        end: &EndOfRun<'_>,
        tp: &TopicPartition,
        when: Instant,
    ) -> Option<Reason> {
        let replicas = (end.replicas)(self.id(tp)?);
        let outage_of =
            |process: &ProcessId| self.outages.during(Period::new(when, when), |it| it == *process);
        let down: Vec<&Outage> = replicas.iter().filter_map(outage_of).collect();
        let left = replicas.len() - down.len();
        let (topic, partition) = tp;
        if down.is_empty() {
            return None;
        }
        let outages = describe_all(&down);
        if left == 0 {
            let text = format!("{topic}-{partition} had no available replica: {outages}");
            let count = u32::try_from(replicas.len() + 1).ok()?.max(TYPICAL_REPLICAS);
            let nodes = replicas.iter().filter_map(|it| end.view.cluster.node(*it));
            let reason = Reason::new(Cause::NoReplica, text);
            return Some(match nodes.filter(|node| end.gone.contains(node)).count() {
                0 if replicas.len() == 1 => reason.fix(end.more_replicas(count)),
                0 => reason.advise(ONE_AT_A_TIME).fix(end.more_replicas(count)),
                _ => reason.advise(MOVE_FIRST),
            });
        }
        // The effective minimum is capped at the replication factor.
        let min = usize::try_from(end.config(topic).min_insync_replicas).ok()?.min(replicas.len());
        (left < min && end.scenario.producer.acks == AcksSetting::All).then(|| {
            let text = format!(
                "{topic}-{partition} had fewer available replicas than \
                 min.insync.replicas={min}: {outages}"
            );
            below_minimum(end, text, min, replicas.len(), down.len())
        })
    }

    /// Explains a wait by an ISR that was below `min.insync.replicas` for a quarter of it.
    fn explain_min_isr(&self, end: &EndOfRun<'_>, id: PartitionId, wait: Period) -> Option<Reason> {
        let (time, min) = self.below_min_isr(id, wait).filter(|it| it.0 * 4 >= wait.length())?;
        let replicas = (end.replicas)(id);
        let outage_of = |process: &ProcessId| self.outages.during(wait, |it| it == *process);
        let mut down: Vec<&Outage> = replicas.iter().filter_map(outage_of).collect();
        down.compact_sort_by_key(|outage| outage.from);
        let outages = if down.is_empty() { "followers lagged".into() } else { describe_all(&down) };
        let text = format!(
            "for {}, fewer than min.insync.replicas={min} of its {} replicas were in sync: \
             {outages}",
            seconds(ms(time)),
            replicas.len()
        );
        Some(below_minimum(end, text, min, replicas.len(), down.len()))
    }

    /// Explains a wait of producers by the state of a partition's replicas.
    fn explain_unwritten(
        &self,
        end: &EndOfRun<'_>,
        tp: &TopicPartition,
        wait: Period,
    ) -> Option<Reason> {
        let id = self.id(tp)?;
        let middle = wait.from + wait.length() / 2;
        let offline =
            self.too_few_replicas(end, tp, middle).filter(|it| it.cause == Cause::NoReplica.id());
        let waits_for_all = end.scenario.producer.acks == AcksSetting::All;
        let below = || if waits_for_all { self.explain_min_isr(end, id, wait) } else { None };
        if let Some(reason) = offline.or_else(below) {
            return Some(reason);
        }
        let replicas = (end.replicas)(id);
        let has_led = |outage: &Outage| self.leader_at(id, outage.from) == Some(outage.process);
        let mut outages = self.outages.all_during(wait, |it| replicas.contains(&it));
        outages.retain(|outage| waits_for_all || has_led(outage));
        Some(match outages[..] {
            [] => return None,
            [one] if !has_led(one) => {
                let text = format!("the leader waited for a replica: {}", one.describe());
                let lag = end.scenario.broker.replica_lag_time_max;
                let cost = "slow replicas leave the ISR sooner";
                let shorter_lag = end.shorter("broker.replica.lag.time.max.ms", lag, cost);
                let reason = Reason::new(Cause::FollowerDown, text);
                // The controller also removes a replica from the ISR when it fences its broker.
                if wait.length() >= lag {
                    reason.fix(shorter_lag)
                } else {
                    reason.fix(end.faster_fencing())
                }
            }
            [one] => {
                let timeout = end.scenario.producer.request_timeout;
                self.explain_leaderless(end, id, one, wait, "producer.request.timeout.ms", timeout)
            }
            ref several => {
                let text = format!("several of its replicas failed: {}", describe_all(several));
                Reason::new(Cause::ReplicasDown, text)
                    .advise(ONE_AT_A_TIME)
                    .fix(end.faster_fencing())
            }
        })
    }

    /// Explains a wait by the outage of a partition's leader. `key` is the setting of the
    /// client's request `timeout`.
    fn explain_leaderless(
        &self,
        end: &EndOfRun<'_>,
        id: PartitionId,
        outage: &Outage,
        wait: Period,
        key: &str,
        timeout: Duration,
    ) -> Reason {
        let text = format!("its leader {}", outage.describe());
        let mut leaders = self.leaders.get(&id).into_iter().flatten();
        let next = leaders.find(|(since, it)| *since > outage.from && *it != outage.process);
        let elected = next.map(|(since, _)| *since).filter(|since| *since <= wait.to);
        // Clients notice at once when a process ends, because its connections close.
        let is_silent = !matches!(
            outage.cause,
            OutageCause::Crashed | OutageCause::Stopped | OutageCause::Wiped
        );
        let session = end.scenario.controller.broker_session_timeout;
        match elected {
            // A client can time out twice on the old leader, each time also while it connects.
            Some(since) if is_silent && since + (timeout + CONNECT_TIMEOUT) * 2 < wait.to => {
                let rest = "the cause of the rest of the wait is unknown";
                Reason::new(
                    Cause::Unknown,
                    format!("{text}; a new leader was elected at {}; {rest}", at(since)),
                )
            }
            Some(since) if is_silent && since + MARGIN * 3 < wait.to => {
                let text = format!(
                    "{text}; a new leader was elected at {}, but clients wait up to \
                     request.timeout.ms={} for the old one",
                    at(since),
                    timeout.as_millis()
                );
                let shorter_lag = end.shorter(key, timeout, "causes more retries to slow brokers");
                Reason::new(Cause::RequestTimeout, text).fix(shorter_lag)
            }
            None if outage.from + session * 2 < wait.to || (end.replicas)(id).len() == 1 => {
                let text = format!("{text}, and no other replica could be elected");
                Reason::new(Cause::NoLeader, text).fix(end.more_replicas(TYPICAL_REPLICAS))
            }
            Some(_) | None => Reason::new(Cause::LeaderDown, text).fix(end.faster_fencing()),
        }
    }
}

/// Returns the partitions of the scenario's topics.
fn partitions(end: &EndOfRun<'_>) -> impl Iterator<Item = TopicPartition> {
    end.view.partitions_with_grown().into_iter().map(|part| (part.topic, part.partition))
}

/// The default of `socket.connection.setup.timeout.ms`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

const ONE_AT_A_TIME: &str = "stop brokers one at a time, each after the previous one is in sync";

/// Returns the mitigations for a partition with fewer than `min` of its `replicas` in sync while
/// `down` of them were unavailable.
fn below_minimum(
    end: &EndOfRun<'_>,
    text: String,
    min: usize,
    replicas: usize,
    down: usize,
) -> Reason {
    let reason = Reason::new(Cause::BelowMinIsr, text);
    let down = down.max(replicas + 1 - min.min(replicas));
    let more = u32::try_from(min + down).ok().and_then(|count| end.more_replicas(count));
    if min < replicas {
        return reason.advise(ONE_AT_A_TIME).fix(more);
    }
    let is_full = |topic: &Topic, config: &TopicConfig| {
        config.min_insync_replicas >= topic.replication_factor
    };
    let lower =
        |cost| end.topic_setting("min.insync.replicas", &(min - 1).to_string(), is_full, cost);
    match min {
        ..=2 => reason.fix(more),
        _ => reason.fix(lower("a record may have one copy fewer")).fix(more),
    }
}

/// Partitions that are not read.
impl DeliveryReport {
    /// Explains a wait of `read_committed` consumers by an open transaction, if there was one.
    fn explain_uncommitted(
        &self,
        end: &EndOfRun<'_>,
        group: &str,
        tp: &TopicPartition,
        wait: Period,
    ) -> Option<Reason> {
        if end.consumer_of(group).isolation_level != IsolationLevel::ReadCommitted {
            return None;
        }
        let open = self.transactions.during(tp, wait)?;
        let text = format!(
            "with isolation.level=read_committed, consumers cannot read past an open \
             transaction, and the transaction of {} had been open since {}",
            open.id,
            at(open.from)
        );
        let timeout = end.scenario.producer.transaction_timeout;
        let shorter_lag = end.shorter(
            "producer.transaction.timeout.ms",
            timeout,
            "longer transactions are aborted",
        );
        Some(
            Reason::new(Cause::OpenTransaction, text)
                .advise("keep transactions short")
                .fix(shorter_lag),
        )
    }

    /// Explains a wait of consumers by the state of the partition, if it lasted at least `least`.
    fn explain_unserved(
        &self,
        end: &EndOfRun<'_>,
        tp: &TopicPartition,
        wait: Period,
        least: Duration,
    ) -> Option<Reason> {
        let id = self.id(tp)?;
        // Below the minimum, the high watermark does not pass records sent with acks=1.
        let may_be_hidden = end.scenario.producer.acks != AcksSetting::All;
        if may_be_hidden && let Some(reason) = self.explain_min_isr(end, id, wait) {
            return Some(reason);
        }
        let leader = self.leader_at(id, wait.from)?;
        let outage = self.outages.during(wait, |it| it == leader)?;
        let key = "consumer.request.timeout.ms";
        let timeout = end.scenario.consumer.request_timeout;
        (outage.within(wait) >= least)
            .then(|| self.explain_leaderless(end, id, outage, wait, key, timeout))
    }

    /// Returns the first cause that explains most of a group's wait or, failing that, part of it.
    fn explain_unread(
        &self,
        end: &EndOfRun<'_>,
        group: &Group,
        tp: &TopicPartition,
        wait: Period,
    ) -> Reason {
        let name = &*group.name;
        let reader = group.parts.get(tp);
        let server = |least: Duration| {
            let coordinator = self.outages.during(wait, |it| Some(it) == group.coordinator);
            let coordinator = coordinator.filter(|outage| outage.within(wait) >= least);
            let coordinator = coordinator.or_else(|| self.wiped_coordinator(end, name, wait.from));
            let unserved = self.explain_unserved(end, tp, wait, least);
            let coordinator = coordinator.map(|it| coordinator_outage(end, &it.describe()));
            // A group keeps reading while its coordinator fails over.
            match coordinator {
                Some(reason) if reason.cause == Cause::UnreplicatedOffsets.id() => Some(reason),
                coordinator => unserved.or(coordinator),
            }
        };
        poisoned(tp, reader.and_then(|it| it.poison.as_ref()))
            .or_else(|| self.explain_uncommitted(end, name, tp, wait))
            .or_else(|| server(wait.length() / 2))
            .or_else(|| self.explain_orphaned(end, name, reader?, wait))
            .or_else(|| self.explain_shrinking(end, name, wait))
            .or_else(|| self.explain_member_down(end, name, wait))
            .or_else(|| server(wait.length() / 4))
            .or_else(|| self.explain_eviction(end, group, reader?, wait))
            .or_else(|| self.explain_rebalance(end, name, wait))
            .or_else(|| explain_joining(end, group, wait))
            .or_else(|| explain_undiscovered(end, group, reader, wait))
            .or_else(|| explain_slow(end, name))
            .unwrap_or_else(|| self.by_outage(end, wait))
    }

    /// Returns the loss of the only disk with a group's offsets, if they are still offline `when`.
    fn wiped_coordinator(&self, end: &EndOfRun<'_>, group: &str, when: Instant) -> Option<&Outage> {
        let id = shard_of(end.checkers.image(), CoordinatorKind::Group, group)?;
        let (since, leader) = self.leaders.get(&id)?.iter().rfind(|(since, _)| *since <= when)?;
        let last = self.outages.before(when, *leader);
        let is_unreplicated = (end.replicas)(id).len() == 1;
        last.filter(|it| is_unreplicated && it.cause == OutageCause::Wiped && it.from > *since)
    }

    fn is_member(&self, group: &str, it: ProcessId) -> bool {
        self.members.get(&it).is_some_and(|member| &*member.group == group)
    }

    /// Explains a wait by a crashed member whose partitions were reassigned only after its session
    /// timeout.
    fn explain_orphaned(
        &self,
        end: &EndOfRun<'_>,
        group: &str,
        reader: &GroupPosition,
        wait: Period,
    ) -> Option<Reason> {
        let change = reader.stalled_by.as_ref().or(reader.change.as_ref());
        let change = change.filter(|it| it.cause == ReprocessCause::Crash && it.at <= wait.to)?;
        let member = &change.member;
        let when = at(change.at);
        let is_alone = self.members.values().filter(|it| &*it.group == group).count() == 1;
        let outages = self.outages.during(wait, |process| self.is_member(group, process));
        if is_alone && outages.is_some_and(|outages| outages.within(wait) * 2 >= wait.length()) {
            let text = format!("{member} crashed at {when}, and the group has no other member");
            let consumers = end.scenario.workload.consumers + 1;
            let set = match end.app_of(group) {
                Some((index, _)) => vec![format!("app.{index}.instances=2")],
                None => vec![format!("workload.consumers={consumers}"), "group.members=2".into()],
            };
            return Some(
                Reason::new(Cause::OnlyMember, text)
                    .fix_as("add a second member", Change::new(set, "")),
            );
        }
        let (name, time) = end.session(group);
        if change.at + MARGIN < wait.from || change.at + time * 2 < wait.to {
            return None;
        }
        let time = print_duration(time);
        let text = format!(
            "{member} crashed at {when}, and its partitions are reassigned only after {name} \
             ({time})"
        );
        Some(Reason::new(Cause::MemberCrash, text).fix(end.shorter_session(group)))
    }

    /// Explains a wait by several stopped members, each of which cost a session timeout.
    fn explain_shrinking(&self, end: &EndOfRun<'_>, group: &str, wait: Period) -> Option<Reason> {
        let times = self.outages.count_stops(wait, |it| self.is_member(group, it));
        let (name, time) = end.session(group);
        let time = print_duration(time);
        let text = format!(
            "its members stopped {times} times in that period, and their partitions are \
             reassigned only after {name} \
             ({time})"
        );
        (times > 1).then(|| Reason::new(Cause::MemberCrash, text).fix(end.shorter_session(group)))
    }

    /// Explains a wait by any outage of the group's members.
    fn explain_member_down(&self, end: &EndOfRun<'_>, group: &str, wait: Period) -> Option<Reason> {
        let outages = self.outages.all_during(wait, |it| self.is_member(group, it));
        // A member that shuts down leaves its group at once.
        let is_abrupt = outages.iter().any(|outage| outage.cause != OutageCause::Stopped);
        let shorter_lag = if is_abrupt { end.shorter_session(group) } else { None };
        (!outages.is_empty())
            .then(|| Reason::new(Cause::MemberDown, describe_all(&outages)).fix(shorter_lag))
    }

    /// Explains a wait by a rebalance that ended with the session of a member that failed earlier.
    fn explain_rebalance(&self, end: &EndOfRun<'_>, group: &str, wait: Period) -> Option<Reason> {
        let (name, time) = end.session(group);
        let slack = end.consumer_of(group).heartbeat_interval + MARGIN;
        let failed = Instant::ZERO + wait.to.since(Instant::ZERO).checked_sub(time + slack)?;
        let outage = self
            .outages
            .during(Period::new(failed, failed + slack * 2), |it| self.is_member(group, it))?;
        let time = print_duration(time);
        let text = format!(
            "{}, and a rebalance waited for it until {name} ({time}) expired",
            outage.describe()
        );
        (outage.cause != OutageCause::Stopped)
            .then(|| Reason::new(Cause::MemberCrash, text).fix(end.shorter_session(group)))
    }

    /// Explains a wait by members that were repeatedly removed, so that others restarted at the
    /// same records.
    fn explain_eviction(
        &self,
        end: &EndOfRun<'_>,
        group: &Group,
        reader: &GroupPosition,
        wait: Period,
    ) -> Option<Reason> {
        let times = group.removals.range(wait.from..=wait.to).count();
        if times <= 1 {
            return None;
        }
        let change = reader.stalled_by.as_ref().or(reader.change.as_ref())?;
        Some(self.explain_removal(end, group, change).reworded(|text| {
            format!("members were removed from the group {times} times in that period: {text}")
        }))
    }
}

/// Explains a wait by running members that have not discovered the partition.
fn explain_undiscovered(
    end: &EndOfRun<'_>,
    group: &Group,
    reader: Option<&GroupPosition>,
    wait: Period,
) -> Option<Reason> {
    let others = group.since.is_some_and(|since| since <= wait.from + MARGIN);
    let taken = reader.and_then(|reader| reader.taken);
    (others && taken.is_none_or(|taken| taken + MARGIN >= wait.to)).then(|| {
        let time = end.consumer_of(&group.name).metadata_max_age;
        let text = format!(
            "no member had discovered the partition: members refresh metadata only every \
             metadata.max.age.ms={}",
            time.as_millis()
        );
        let key = end.member_key(&group.name, "metadata.max.age.ms");
        Reason::new(Cause::NewPartition, text).fix(end.shorter(&key, time, "more requests"))
    })
}

/// Explains a wait by members that were still processing earlier records.
fn explain_slow(end: &EndOfRun<'_>, name: &str) -> Option<Reason> {
    let (work, time) = end.processing_time(name)?;
    let time = print_duration(time);
    let each = if work.workers.is_some() { "per record" } else { "per poll" };
    let text = format!(
        "its members were still processing earlier records, which takes up to {time} {each}"
    );
    let reason = Reason::new(Cause::SlowProcessing, text).advise("speed up processing");
    Some(reason.fix_as("run one member for each partition", end.more_members(name)))
}

/// Explains a wait by the first rebalance of a group.
fn explain_joining(end: &EndOfRun<'_>, group: &Group, wait: Period) -> Option<Reason> {
    let delay = end.scenario.broker.group_initial_rebalance_delay;
    let is_first =
        group.began? >= wait.from + wait.length() / 2 && wait.length() <= delay * 3 + MARGIN;
    let setting = "group.initial.rebalance.delay.ms";
    is_first.then(|| {
        let text = format!("a new group waits {setting}={} for more members", delay.as_millis());
        let none = Change::when(!delay.is_zero(), format!("broker.{setting}=0"), "more rebalances");
        Reason::new(Cause::InitialRebalance, text).fix(none)
    })
}
