//! Finds claims that a run cannot judge, because it did not observe what they count.

use seedlog::config::AcksSetting;
use seedlog::ids::TopicName;
use seedlog_cluster::scenario::claims::{Claim, ClaimKind, Scope};

use super::end::Logs;
use super::outages::OutageCause;
use super::processing::Reader;
use super::{DeliveryReport, EndOfRun, TopicPartition};

const EXTERNAL_CLIENTS: &str = "external clients are judged by lost and duplicated once they have \
                                written a record, and by skipped once they have fetched one";

impl DeliveryReport {
    /// Describes the first claim that cannot be judged, and why.
    pub(super) fn undecided_reason(&self, end: &EndOfRun<'_>, logs: &Logs) -> Option<String> {
        let scenario = end.scenario;
        let work = scenario.group.as_ref().filter(|work| work.poison.numerator > 0);
        let group = work.and_then(|work| self.groups.get(&work.id));
        if !scenario.swarm && group.is_some_and(|group| !group.has_met_poison) {
            return Some("group.poison is set, but no member received such a record".into());
        }
        scenario.claims.iter().find_map(|claim| {
            // Each seed of a swarm draws its own faults, and some of them prevent any progress.
            let of_run = || if scenario.swarm { None } else { self.unobserved(end, logs, claim) };
            let mut reason = self.without_clients(end, claim).map(Into::into).or_else(of_run)?;
            if self.is_served && !scenario.workload.automatic {
                reason = EXTERNAL_CLIENTS.into();
            }
            Some(format!("the claim {claim} cannot be judged: {reason}"))
        })
    }

    /// Names the clients that a claim needs and the scenario lacks.
    fn without_clients(&self, end: &EndOfRun<'_>, claim: &Claim) -> Option<&'static str> {
        match claim.kind {
            ClaimKind::Skipped
            | ClaimKind::Reprocessed
            | ClaimKind::Aborted
            | ClaimKind::Misordered => {
                let reason =
                    "the scenario has no consumer or application; raise workload.consumers";
                self.readers().next().is_none().then_some(reason)
            }
            ClaimKind::Failed | ClaimKind::Unflushed => {
                let reason = "it counts only producers without transactions, and there is none";
                self.plain_producers(end).next().is_none().then_some(reason)
            }
            ClaimKind::Reordered => {
                let reason = "it counts only the records of producers; raise workload.producers";
                self.producers.is_empty().then_some(reason)
            }
            ClaimKind::Lost | ClaimKind::Duplicated | ClaimKind::Fenced | ClaimKind::Blocked => {
                None
            }
        }
    }

    /// Describes what the run failed to observe for a claim.
    fn unobserved(&self, end: &EndOfRun<'_>, logs: &Logs, claim: &Claim) -> Option<String> {
        let covers = |topic: &TopicName| match &claim.scope {
            Scope::Topic(name) => **topic == **name,
            Scope::All | Scope::Group(_) => true,
        };
        let unwritten = || {
            let mut parts = self.written.parts.keys();
            (!parts.any(|(topic, _)| covers(topic))).then(|| match &claim.scope {
                Scope::Topic(name) => format!("no send of a producer or feed to {name} succeeded"),
                Scope::All | Scope::Group(_) => "no send succeeded".into(),
            })
        };
        let readers = || {
            self.readers().filter(|reader| match &claim.scope {
                Scope::Group(name) => reader.group == Some(name),
                Scope::All | Scope::Topic(_) => true,
            })
        };
        let unread = || {
            let first = readers().next()?;
            readers().all(|it| !it.has_read).then(|| format!("{} received no record", first.name))
        };
        let has_sent = !self.written.senders.is_empty() || !self.written.abandoned.is_empty();
        let unsent = || (!has_sent && end.waiting.is_empty()).then(|| "nothing was sent".into());
        match claim.kind {
            ClaimKind::Lost => unwritten()
                .or_else(|| self.unverifiable_partition(end, logs, &covers))
                .or_else(|| self.untracked_output(end, &covers)),
            ClaimKind::Duplicated => unwritten()
                .filter(|_| !end.checkers.output_topics().iter().any(covers))
                .or_else(|| self.suspended(end, &covers))
                .or_else(|| uncounted_output(end, &covers)),
            ClaimKind::Reordered => unwritten().or_else(|| self.suspended(end, &covers)),
            ClaimKind::Failed | ClaimKind::Unflushed => unsent(),
            ClaimKind::Skipped => {
                unread().or_else(|| readers().find_map(|it| self.at_risk(end, &it)))
            }
            ClaimKind::Reprocessed => unread(),
            ClaimKind::Aborted => unread()
                .or_else(|| self.suspended(end, &covers))
                .or_else(|| readers().find_map(|reader| self.incomplete(end, logs, &reader))),
            ClaimKind::Misordered => unread().or_else(|| {
                let reason = "no processed record had a key; raise workload.keys";
                (!readers().any(|reader| reader.order.has_keys())).then(|| reason.into())
            }),
            ClaimKind::Blocked if matches!(claim.scope, Scope::Group(_)) => unread(),
            ClaimKind::Blocked => unsent(),
            ClaimKind::Fenced => None,
        }
    }

    /// Describes a partition in which lost records cannot be told from others.
    fn unverifiable_partition(
        &self,
        end: &EndOfRun<'_>,
        logs: &Logs,
        covers: &dyn Fn(&TopicName) -> bool,
    ) -> Option<String> {
        let mut parts = self.written.parts.iter().filter(|((topic, _), _)| covers(topic));
        parts.find_map(|(tp, part)| {
            let log = logs.get(tp)?;
            let (topic, partition) = tp;
            let replicas = (end.replicas)(self.id(tp)?);
            if !replicas.is_empty() && !replicas.iter().any(|broker| end.view.world.is_up(*broker))
            {
                return Some(format!(
                    "no replica of {topic}-{partition} was running at the end; start one before \
                     the run ends"
                ));
            }
            if self.is_only_on_damaged_disks(end, tp) {
                return Some(format!(
                    "records of {topic}-{partition} were only on a broker that lost power and was \
                     still down at the end; raise phases.safety, or limit the faults with `count`"
                ));
            }
            let is_blind =
                end.scenario.producer.acks == AcksSetting::None && !part.unlocated.is_empty();
            (is_blind && !log.is_whole).then(|| {
                format!(
                    "with acks=0, records that never reached {topic}-{partition} cannot be told \
                     from those that were deleted or compacted"
                )
            })
        })
    }

    /// Describes an application whose output a leader change may have lost. Applications do not
    /// report their acknowledgments, and no invariant covers their output without acks=all.
    fn untracked_output(
        &self,
        end: &EndOfRun<'_>,
        covers: &dyn Fn(&TopicName) -> bool,
    ) -> Option<String> {
        let has_failed_over = |topic: &TopicName| {
            let mut partitions =
                self.leaders.iter().filter(|(id, _)| self.topics.get(topic) == Some(&id.topic));
            partitions.any(|(_, all)| all.iter().any(|(_, leader)| *leader != all[0].1))
        };
        end.scenario.apps.iter().filter(|app| app.producer.acks != AcksSetting::All).find_map(
            |app| {
                let topic = app.output.iter().find(|it| covers(it) && has_failed_over(it))?;
                Some(format!(
                    "a leader of {topic} changed, which can lose the output of application {}, and \
                 such losses are not counted; give it acks=all",
                    app.name
                ))
            },
        )
    }

    /// Returns whether an acknowledged record is only on brokers that have not restarted since they
    /// lost power. The checkers learn what a disk has kept only at that restart.
    fn is_only_on_damaged_disks(&self, end: &EndOfRun<'_>, tp: &TopicPartition) -> bool {
        let Some(id) = self.id(tp) else { return false };
        let damaged = (end.replicas)(id).into_iter().filter(|broker| {
            let last = self.outages.before(end.now, *broker);
            !end.view.world.is_up(*broker)
                && last.is_some_and(|it| it.cause == OutageCause::PowerLost)
        });
        let damaged: Vec<_> = damaged.filter_map(|broker| end.view.cluster.node(broker)).collect();
        if damaged.is_empty() || end.config(&tp.0).flush_messages == 1 {
            return false;
        }
        let Some(rest) = end.checkers.found_without(id, &damaged) else { return false };
        self.written.parts[tp].acked.iter().any(|acked| {
            rest.fate(acked.offset, acked.tag).is_none()
                && !end.checkers.is_compacted(id, acked.offset)
        })
    }

    /// Describes a known Kafka issue after which a partition was no longer checked.
    fn suspended(&self, end: &EndOfRun<'_>, covers: &dyn Fn(&TopicName) -> bool) -> Option<String> {
        let (issue, _) = end.checkers.known_issues().next()?;
        let mut partitions = self.written.parts.keys().filter(|(topic, _)| covers(topic));
        let (topic, partition) = partitions
            .find(|tp| self.id(tp).is_some_and(|id| end.checkers.has_lost_records(id)))?;
        let issue = issue.name();
        Some(format!("{topic}-{partition} was not checked after the known Kafka issue {issue}"))
    }

    /// Describes a group whose backlog retention may delete before the group reads it.
    fn at_risk(&self, end: &EndOfRun<'_>, reader: &Reader<'_>) -> Option<String> {
        let lag = self.lag(self.groups.get(reader.group?)?, end.now)?;
        let config = end.config(lag.topic);
        let expires = config.retention.is_some_and(|time| time < lag.age * 2);
        (expires || config.retention_bytes.is_some()).then(|| {
            format!(
                "{} was still behind at the end, and retention may delete the records of {} \
                 before it reads them; raise phases.liveness",
                reader.name, lag.topic
            )
        })
    }

    /// Describes a partition whose aborted records may have been processed and then removed.
    fn incomplete(&self, end: &EndOfRun<'_>, logs: &Logs, reader: &Reader<'_>) -> Option<String> {
        if !reader.reads_uncommitted(end) || end.view.coordinators.aborted == 0 {
            return None;
        }
        let (topic, partition) = reader.parts.iter().map(|(tp, _)| *tp).find(|tp| {
            let has_lost = self.id(tp).is_some_and(|id| end.checkers.has_lost_records(id));
            has_lost || logs.get(*tp).is_some_and(|log| !log.is_whole)
        })?;
        Some(format!("{topic}-{partition} no longer has all records that {} read", reader.name))
    }
}

/// Describes a partition in which the duplicates of an application were no longer counted.
fn uncounted_output(end: &EndOfRun<'_>, covers: &dyn Fn(&TopicName) -> bool) -> Option<String> {
    let image = end.checkers.image();
    image.partitions().find_map(|(id, _)| {
        let topic = &image.topics.get(&id.topic)?.name;
        let is_output = covers(topic) && end.checkers.output_topics().contains(topic);
        (is_output && end.checkers.has_lost_records(id)).then(|| {
            format!(
                "{topic}-{} lost committed records, and the output of applications is not counted \
                 after that; prevent the loss first",
                id.partition
            )
        })
    })
}
