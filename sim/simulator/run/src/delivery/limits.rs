//! Tracks quotas that throttle clients and disks that fill up, and names them as causes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use seedlog::config::TopicConfig;
use seedlog::message::quota::ByteRate;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::scenario::{Scenario, Topic};
use seedlog_world::ProcessId;

use super::reason::{Change, list};
use super::{DeliveryReport, EndOfRun, Note, Period, Reason, at, ms, recent, seconds, thousands};
use crate::cause::Cause;

/// How many throttle periods of a client are remembered.
const MAX_PERIODS: usize = 1 << 10;

/// A suggested quota is this many times the current one.
const QUOTA_FACTOR: u64 = 10;

#[derive(Clone, Debug, Default)]
pub(super) struct Limits {
    throttles: BTreeMap<(ByteRate, Arc<str>), Throttle>,
    full_disks: Vec<FullDisk>,
}

/// The times during which any broker throttled a client.
#[derive(Clone, Debug, Default)]
struct Throttle {
    /// The recent periods, in order and without overlaps.
    periods: VecDeque<Period>,
    longest: Duration,
}

/// The outage of a broker whose disk reached its capacity.
#[derive(Clone, Debug)]
struct FullDisk {
    process: ProcessId,
    name: Arc<str>,
    from: Instant,
    /// When the broker started again.
    to: Option<Instant>,
}

/// Returns whether a time is positive and at least half as long as a period.
fn is_half_of(time: Duration, period: Period) -> bool {
    !time.is_zero() && time * 2 >= period.length()
}

impl Limits {
    pub(super) fn started(&mut self, process: ProcessId, now: Instant) {
        if let Some(disk) = self.full_disks.iter_mut().rfind(|disk| disk.process == process) {
            disk.to.get_or_insert(now);
        }
    }

    pub(super) fn throttled(&mut self, key: (ByteRate, Arc<str>), now: Instant, time: Duration) {
        let Throttle { periods, longest } = self.throttles.entry(key).or_default();
        *longest = time.max(*longest);
        let ongoing = periods.pop_back_if(|last| now <= last.to);
        let Period { from, to } = ongoing.unwrap_or(Period::new(now, now));
        super::push_bounded(periods, Period::new(from, to.max(now + time)), MAX_PERIODS);
    }

    /// Returns when the last throttle time of a quota ends.
    fn throttled_until(&self, quota: ByteRate) -> Option<Instant> {
        let throttles = self.throttles.iter().filter(|((kind, _), _)| *kind == quota);
        throttles.filter_map(|(_, it)| Some(it.periods.back()?.to)).max()
    }

    /// Explains a problem by a quota, if it throttled a client that `accept` selects for at least
    /// half of the period.
    pub(super) fn explain_throttling(
        &self,
        end: &EndOfRun<'_>,
        quota: ByteRate,
        accept: impl Fn(&str) -> bool,
        during: Period,
    ) -> Option<Reason> {
        let clients = self.throttles.iter().filter(|((kind, id), _)| *kind == quota && accept(id));
        let times = clients.map(|((_, id), throttle)| {
            let overlaps = throttle.periods.iter().map(|it| during.overlap(it.from, Some(it.to)));
            (overlaps.sum::<Duration>(), id, throttle)
        });
        let (time, client, throttle) = times.max_by_key(|(time, ..)| *time)?;
        if !is_half_of(time, during) {
            return None;
        }
        let higher = limit(end, quota).map(|limit| {
            let higher = limit.saturating_mul(QUOTA_FACTOR).min(i64::MAX.unsigned_abs());
            format!("quota.{}={higher}", quota.name())
        });
        let reason = Reason::new(Cause::Quota, describe(end, quota, client, throttle))
            .fix(Change::new(higher, "the client may use more of each broker's bandwidth"));
        Some(reason.advise("compress the records, or spread them over more brokers"))
    }

    /// Describes the longest throttle time of each quota.
    pub(super) fn notes(&self, end: &EndOfRun<'_>) -> Vec<Note> {
        let of_quota = |quota: ByteRate| {
            let clients = self.throttles.iter().filter(|((kind, _), _)| *kind == quota);
            let ((_, client), throttle) = clients.max_by_key(|(_, it)| it.longest)?;
            Some(Note { kind: "quota", text: describe(end, quota, client, throttle) })
        };
        ByteRate::ALL.into_iter().filter_map(of_quota).collect()
    }

    /// Explains a problem by brokers that `accept` selects, if their disks were full for at least
    /// half of the period.
    pub(super) fn explain_full_disk(
        &self,
        end: &EndOfRun<'_>,
        accept: impl Fn(ProcessId) -> bool,
        during: Period,
    ) -> Option<Reason> {
        let capacity = end.scenario.disk.capacity?;
        let mut times: BTreeMap<&str, Duration> = BTreeMap::new();
        for disk in self.full_disks.iter().filter(|disk| accept(disk.process)) {
            *times.entry(&disk.name).or_default() +=
                during.overlap(disk.from, disk.to.or(Some(end.now)));
        }
        times.retain(|_, time| is_half_of(*time, during));
        let first = self.full_disks.iter().find(|disk| times.contains_key(&*disk.name))?.from;
        let names: Vec<&str> = times.into_keys().collect();
        let text = format!(
            "{} stopped with a full disk, from {} on: retention did not keep the logs below {} \
             bytes",
            list(&names),
            at(first),
            thousands(capacity)
        );
        // The disk would have filled up this many times during the run.
        let [run, filling] = [end.now, first].map(|it| ms(it.since(Instant::ZERO)).max(1));
        let larger = format!("disk.capacity={}", capacity.saturating_mul(run / filling * 2 + 2));
        Some(
            Reason::new(Cause::DiskFull, text)
                .fix(retention_within(end, capacity))
                .fix_as("use larger disks", Change::when(true, larger, "")),
        )
    }
}

fn limit(end: &EndOfRun<'_>, quota: ByteRate) -> Option<u64> {
    end.scenario.quotas.iter().find(|(kind, _)| *kind == quota).map(|(_, limit)| *limit)
}

fn describe(end: &EndOfRun<'_>, quota: ByteRate, client: &str, throttle: &Throttle) -> String {
    let value = limit(end, quota).map(|limit| format!("={limit}")).unwrap_or_default();
    let name = quota.name();
    let time = seconds(ms(throttle.longest));
    format!("{client} exceeded the quota {name}{value}, and was throttled for up to {time} at once")
}

/// Limits each partition by size, so that all of them fill about half of a disk.
fn retention_within(end: &EndOfRun<'_>, capacity: u64) -> Option<Change> {
    let partitions: u64 = end.scenario.topics.iter().map(|it| u64::from(it.partitions)).sum();
    let bytes = capacity / partitions.max(1) / 3;
    let is_kept =
        |_: &Topic, config: &TopicConfig| config.retention_bytes.is_none_or(|it| it > bytes);
    let is_large = |_: &Topic, config: &TopicConfig| u64::from(config.segment_bytes) > bytes / 2;
    let is_rare = end.scenario.broker.log_retention_check_interval > Duration::from_secs(1);
    let cost = "older records are deleted, even if they are unread";
    Change::all([
        end.topic_setting("retention.bytes", &bytes.to_string(), is_kept, cost),
        end.topic_setting("segment.bytes", &(bytes / 2).to_string(), is_large, ""),
        Change::when(is_rare, "broker.log.retention.check.interval.ms=1000", ""),
    ])
}

impl DeliveryReport {
    /// Records that a broker stopped because its disk had reached its capacity.
    pub fn disk_filled(&mut self, (process, name): (ProcessId, &Arc<str>), now: Instant) {
        let name = Arc::clone(name);
        self.limits.full_disks.push(FullDisk { process, name, from: now, to: None });
    }

    /// Returns whether a quota has recently throttled a client. Its backlog then violates nothing.
    #[must_use]
    pub fn is_throttling(&self, scenario: &Scenario, now: Instant) -> bool {
        let until = |quota| self.limits.throttled_until(quota);
        ByteRate::ALL.into_iter().filter_map(until).any(|until| now <= until + recent(scenario))
    }

    /// Returns whether a broker may have unread requests, because it is throttling a producer.
    #[must_use]
    pub fn has_muted_sends(&self, now: Instant) -> bool {
        let until = self.limits.throttled_until(ByteRate::Producer);
        until.is_some_and(|until| now <= until + Duration::from_secs(1))
    }
}
