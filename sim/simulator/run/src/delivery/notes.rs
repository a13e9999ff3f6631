//! Reports conditions that harmed no record, but that an operator should know about.

use seedlog::config::AcksSetting;
use seedlog::ids::TopicName;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_world::value::print_duration;

use super::readers::Group;
use super::{DeliveryReport, EndOfRun, Period, Statement, counted, length, ms, seconds};
use crate::cause::Cause;

/// A line of the delivery report that no claim limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// `lag`, `min-isr`, `dead-letter`, `quota`, `unsafe` or `limit`.
    pub kind: &'static str,
    pub text: String,
}

impl Note {
    /// The kind of a note on a claim that held although the settings do not guarantee it.
    pub const UNSAFE: &'static str = "unsafe";
    /// The kind of a note on the limit that keeps the faults from violating such a claim.
    pub const LIMIT: &'static str = "limit";
    pub(crate) const CAVEATS: [&'static str; 2] = [Note::UNSAFE, Note::LIMIT];
}

/// A group lags if a record has waited this long to be processed.
const LAG: Duration = Duration::from_secs(10);

/// The unprocessed records of a group at the end of a run.
pub(super) struct Lag<'a> {
    records: u64,
    /// The age and the topic of the oldest.
    pub age: Duration,
    pub topic: &'a TopicName,
}

impl DeliveryReport {
    pub(super) fn notes(&self, end: &EndOfRun<'_>, statements: &[Statement]) -> Vec<Note> {
        let mut notes = Vec::new();
        for (name, group) in &self.groups {
            let is_stuck =
                |it: &Statement| it.kind == ClaimKind::Blocked && it.group.as_deref() == Some(name);
            let is_slow = self.is_group_reading(name, end.scenario, end.now);
            if is_slow || !statements.iter().any(is_stuck) {
                notes
                    .extend(self.lag(group, end.now).map(|lag| lag_note(end, name, &lag, is_slow)));
            }
            if group.dead_letters > 0 {
                let records = counted(group.dead_letters, "record");
                let text = format!("group {name} set aside {records} that it cannot process");
                notes.push(Note { kind: "dead-letter", text });
            }
        }
        if statements.iter().all(|statement| statement.cause != Cause::BelowMinIsr.id()) {
            notes.extend(self.min_isr_note(end));
        }
        if statements.iter().all(|statement| statement.cause != Cause::Quota.id()) {
            notes.extend(self.limits.notes(end));
        }
        notes.extend(self.unguaranteed(end));
        notes
    }

    /// Returns a group's lag, if it is considerable.
    pub(super) fn lag(&self, group: &Group, now: Instant) -> Option<Lag<'_>> {
        let parts = self.written.parts.iter().filter(|(it, _)| group.topics.contains(&it.0));
        let left = parts.flat_map(|(tp, part)| {
            group.backlog(tp, &part.acked).map(move |acked| (acked.at, &tp.0))
        });
        let left: Vec<(Instant, &TopicName)> = left.collect();
        let (oldest, topic) = *left.iter().min()?;
        let age = now.since(oldest);
        (age >= LAG).then(|| Lag { records: length(left.len()), age, topic })
    }

    /// Describes the partition that was below `min.insync.replicas` for the longest time.
    fn min_isr_note(&self, end: &EndOfRun<'_>) -> Option<Note> {
        let times = self.written.parts.iter().filter_map(|(tp, part)| {
            let (time, min) =
                self.below_min_isr(self.id(tp)?, Period::new(part.first?, end.now))?;
            Some((time, min, tp))
        });
        let (time, min, (topic, partition)) = times.max_by_key(|(time, ..)| *time)?;
        let effect = match end.scenario.producer.acks {
            AcksSetting::All => "sends with acks=all had to be retried",
            AcksSetting::Leader | AcksSetting::None => "consumers could not read new records",
        };
        let text = format!(
            "{topic}-{partition} had fewer in-sync replicas than min.insync.replicas={min} for {}; \
             {effect}",
            seconds(ms(time))
        );
        Some(Note { kind: "min-isr", text })
    }
}

fn lag_note(end: &EndOfRun<'_>, name: &str, lag: &Lag<'_>, is_slow: bool) -> Note {
    let records = counted(lag.records, "record");
    let age = seconds(ms(lag.age));
    let mut text =
        format!("group {name} was {records} behind at the end; the oldest was {age} old");
    if is_slow && let Some((work, time)) = end.processing_time(name) {
        let each = match work.workers {
            Some(_) => "record".into(),
            None => format!("poll of {}", counted(end.scenario.workload.poll_records, "record")),
        };
        let time = print_duration(time);
        text += &format!(": it is slower than the producers, and takes up to {time} per {each}");
    }
    Note { kind: "lag", text }
}
