//! Derives the cases of the class `load`, and the workloads of other cases.

use std::time::Duration;

use seedlog::message::Api;

use super::{Case, Planner, Position, fault_at};
use crate::fault::Action::{self, *};
use crate::fault::{Class, Fault, MAX_PADDED_BYTES, When};
use crate::history::Client;
use crate::pace::{BacklogLimits, inputs_in, keeps_input_idle, works_in_batches};

/// Steady input before another fault outlasts the usual intervals of commits and flushes.
const LEAD_SECONDS: u64 = 8;
/// Alone, it outlasts the timeouts of sessions, transactions and deliveries.
const STEADY_SECONDS: u64 = 130;
const REAL_STEADY_SECONDS: u64 = 35;
/// This also outlasts `max.poll.interval.ms` and the age of metadata.
const LONG_STEADY_SECONDS: u64 = 330;
/// Each broker leads several, and each of the default keys has its own.
const PARTITIONS: u8 = 8;
/// More than the 500 of `max.poll.records`.
const FULL_POLL: usize = 600;
const DEFAULT_POLL_INTERVAL: Duration = Duration::from_mins(5);
const MIN_COMMIT_INTERVAL: Duration = Duration::from_millis(500);
const MAX_SLOW_WORK: Duration = Duration::from_mins(20);
/// The most bytes of one partition in the essential backlog. The usual fetch limit is 1 MiB.
const MAX_PARTITION_BYTES: usize = 1_500_000;
/// More than `fetch.max.bytes`, `buffer.memory` and librdkafka's `queued.max.messages.kbytes`.
const LARGE_BYTES: usize = 72_000_000;

/// Above the usual sizes of polls, batches and queues, which go up to 10,000.
const ESSENTIAL: BacklogLimits = BacklogLimits {
    inputs: 12_000,
    requests: 3_500,
    work: Duration::from_secs(120),
    real_work: Duration::from_secs(30),
};
/// Above the 100,000 messages of librdkafka's queues.
const LARGE: BacklogLimits = BacklogLimits {
    inputs: 110_000,
    requests: 110_000,
    work: Duration::from_mins(30),
    real_work: Duration::from_mins(10),
};

fn case(faults: Vec<Fault>, is_essential: bool) -> Option<Case> {
    let changes_cluster = faults.iter().any(|it| it.partitions.is_some() || it.action.is_setting());
    let position = if changes_cluster { Position::First } else { Position::Middle };
    (!faults.is_empty()).then_some(Case { faults, position, is_essential })
}

impl Planner<'_> {
    pub(super) fn load_cases(&self, omitted: &mut Vec<String>) -> Vec<Case> {
        if !self.baseline.can_repeat {
            omitted.push("steady input and backlogs, because the inputs cannot be repeated".into());
        }
        if !self.has_input_topics() {
            omitted.push("the formats of record batches, because no input is in a topic".into());
        }
        if self.scope.has_any(&[Class::Load])
            && let Some(inputs @ ..FULL_POLL) =
                self.essential_backlog().and_then(|fault| fault.inputs)
        {
            omitted.push(format!(
                "a backlog of more than {inputs} inputs, because the application was too slow on \
                 this machine"
            ));
        }
        let is_simulated = self.baseline.history.clock.is_simulated();
        let seconds = if is_simulated { STEADY_SECONDS } else { REAL_STEADY_SECONDS };
        let essential = [
            Vec::from_iter(self.steady_input(seconds)),
            Vec::from_iter(self.essential_backlog()),
            self.in_formats(&[Compression, EmptyHeader, CommittedTransactions]),
            self.in_formats(&[LargeBatches]),
            self.restart_in_formats(Terminate, &[Compression, CommittedTransactions]),
            self.start_before_marker().unwrap_or_default(),
        ];
        let further = [
            self.restart_in_formats(Kill, &[Compression, CommittedTransactions]),
            self.in_formats(&[LargeBatches, Compression]),
            Vec::from_iter(self.backlog_above_buffers()),
            Vec::from_iter(self.steady_input(LONG_STEADY_SECONDS).filter(|_| is_simulated)),
        ];
        let essential = essential.into_iter().filter_map(|faults| case(faults, true));
        // It may take minutes, so other classes do not wait for it.
        let is_only_class = self.scope.classes == [Class::Load];
        let largest = case(Vec::from_iter(self.backlog_above_queues()), is_only_class);
        essential
            .chain(case(self.settings(), !self.baseline.has_slow_start()))
            .chain(largest)
            .chain(further.into_iter().filter_map(|faults| case(faults, false)))
            .collect()
    }

    /// Returns the settings of the brokers with which any other fault can be combined.
    pub(super) fn settings(&self) -> Vec<Fault> {
        let has_group = self.processes().into_iter().any(|it| self.baseline.history.is_member(it));
        let actions = has_group.then_some(RebalanceDelay).into_iter().chain([LogAppendTime]);
        let faults = actions.filter_map(|action| self.at_receiver(action));
        faults.filter(|fault| self.obstacle(fault).is_none()).collect()
    }

    /// Lets some faults fire under steady input, if the test can have any.
    pub(super) fn under_steady_input(&self, mut faults: Vec<Fault>) -> Option<Vec<Fault>> {
        faults.insert(0, self.steady_input(LEAD_SECONDS)?);
        Some(faults)
    }

    /// Lets some faults fire in a backlog, if the test can have any.
    pub(super) fn in_backlog(&self, mut faults: Vec<Fault>) -> Option<Vec<Fault>> {
        faults.insert(0, self.backlog(BacklogLimits::SMALL.size(self.baseline))?);
        Some(faults)
    }

    /// A backlog may end before a periodic commit. Delayed sends make that commit come while
    /// records wait, so they precede a kill at it.
    pub(super) fn after_slow_sends(&self, fault: Fault) -> Vec<Fault> {
        let is_periodic = fault.request == Api::OffsetCommit
            && self.baseline.timing.commit_delay >= MIN_COMMIT_INTERVAL;
        let delay = self
            .at_first_of(&fault.process, &[Api::Produce], HoldAll)
            .filter(|_| is_periodic && self.actions.contains(&HoldAll))
            .map(|delay| self.at_position(delay, Position::Middle));
        delay.into_iter().chain([fault]).collect()
    }

    /// Keeps a downtime from leaving a backlog if the test must have none.
    pub(super) fn limit_backlog(&self, downtime: Fault) -> Fault {
        Fault { inputs: (!self.actions.contains(&Backlog)).then_some(0), ..downtime }
    }

    pub(super) fn has_input_topics(&self) -> bool {
        self.baseline.history.inputs()[0].submission.is_none()
    }

    /// Returns the process that gets the inputs.
    fn receiver(&self) -> Option<&str> {
        let history = &self.baseline.history;
        let fetch = history.inputs()[0].fetches.first().filter(|_| self.has_input_topics());
        (fetch.map(|fetch| fetch.by.process()))
            .or(history.server.as_ref().map(|role| &*role.process))
            .or(history.events.first().map(|event| event.instance.process()))
    }

    fn receiving_clients(&self) -> impl Iterator<Item = &Client> {
        let clients = self.baseline.history.clients.iter();
        let receiving = clients.filter(|(name, _)| Some(name.process()) == self.receiver());
        receiving.map(|(_, client)| client)
    }

    pub(super) fn at_receiver(&self, action: Action) -> Option<Fault> {
        let is_possible =
            self.actions.contains(&action) && (self.baseline.can_repeat || !action.is_workload());
        is_possible.then_some(Fault::without_request(action, self.receiver()?))
    }

    fn steady_input(&self, seconds: u64) -> Option<Fault> {
        Some(Fault { seconds: Some(seconds), ..self.at_receiver(SteadyInput)? })
    }

    fn backlog(&self, inputs: usize) -> Option<Fault> {
        Some(Fault { inputs: Some(inputs), ..self.at_receiver(Backlog)? })
    }

    /// Returns a backlog that takes several polls, and several fetches for each partition.
    fn essential_backlog(&self) -> Option<Fault> {
        let inputs = ESSENTIAL.size(self.baseline).max(self.slow_poll());
        let limits = self.receiving_clients().map(|client| client.partition_max_bytes);
        let limit = usize::try_from(limits.max().unwrap_or(0)).unwrap_or(usize::MAX);
        let bytes =
            limit.saturating_add(limit / 4).min(MAX_PARTITION_BYTES) * usize::from(PARTITIONS);
        let record_bytes = (bytes / inputs).next_multiple_of(100).min(MAX_PADDED_BYTES);
        Some(Fault {
            record_bytes: (self.has_input_topics() && record_bytes > 0).then_some(record_bytes),
            partitions: self.accepts_partitions().then_some(PARTITIONS.into()),
            ..self.backlog(inputs)?
        })
    }

    /// Returns the size of a backlog whose first poll may outlast `max.poll.interval.ms`, or 0.
    fn slow_poll(&self) -> usize {
        if !self.receiver().is_some_and(|process| self.baseline.history.is_member(process)) {
            return 0;
        }
        let intervals = self.receiving_clients().filter_map(|client| client.max_poll_interval);
        let interval = intervals.min().unwrap_or(DEFAULT_POLL_INTERVAL);
        let inputs = inputs_in(interval * 3 / 2, self.baseline.timing.per_input).max(FULL_POLL);
        if inputs > ESSENTIAL.requests {
            return 0;
        }
        let requests = ESSENTIAL.requests * 2;
        BacklogLimits { inputs, requests, work: MAX_SLOW_WORK, ..ESSENTIAL }.size(self.baseline)
    }

    /// A consumer outside a group may have a fixed list of partitions.
    pub(super) fn accepts_partitions(&self) -> bool {
        let history = &self.baseline.history;
        let mut processes = history.clients.keys().map(|instance| instance.process());
        processes.all(|process| history.is_member(process) || !history.is_consumer(process))
    }

    fn is_fast(&self) -> bool {
        self.has_input_topics()
            && works_in_batches(self.baseline)
            && LARGE.size(self.baseline) == LARGE.inputs
    }

    fn backlog_above_buffers(&self) -> Option<Fault> {
        let backlog = self.backlog(LARGE_BYTES / MAX_PADDED_BYTES).filter(|_| self.is_fast())?;
        Some(Fault { record_bytes: Some(MAX_PADDED_BYTES), ..backlog })
    }

    fn backlog_above_queues(&self) -> Option<Fault> {
        self.backlog(LARGE.inputs).filter(|_| self.is_fast())
    }

    /// Returns the formats that are possible, followed by a backlog that fills their batches.
    fn in_formats(&self, formats: &[Action]) -> Vec<Fault> {
        let formats = formats.iter().filter(|_| self.has_input_topics());
        let mut faults: Vec<Fault> =
            formats.filter_map(|format| self.at_receiver(*format)).collect();
        if !faults.is_empty() {
            faults.extend(self.backlog(BacklogLimits::SMALL.size(self.baseline)));
        }
        faults
    }

    /// A new instance finds records in partitions that end with a transaction marker and stay idle.
    /// No record has their last offset.
    fn start_before_marker(&self) -> Option<Vec<Fault>> {
        let format = self.at_receiver(CommittedTransactions)?;
        let input = &self.baseline.history.inputs()[0].partition.topic;
        let mut fetches = self.steady_requests(&format.process, Api::Fetch).into_iter();
        let fetch = fetches.find(|kind| kind.topic.as_ref() == Some(input))?;
        let kill = Fault { after_inputs: 1, last: true, ..fault_at(fetch, Kill, When::After) };
        keeps_input_idle(self.baseline, &kill).then(|| vec![format, kill])
    }

    /// A new instance begins in the middle of a compressed batch, or at the marker of a commit.
    fn restart_in_formats(&self, action: Action, formats: &[Action]) -> Vec<Fault> {
        let mut faults = self.in_formats(formats);
        let Some(restart) = self.at_receiver(action).filter(|_| !faults.is_empty()) else {
            return Vec::new();
        };
        faults.push(Fault { after_inputs: self.pace.middle(), ..restart });
        faults
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::baseline::Baseline;
    use crate::clock::ClockKind;
    use crate::fixtures::{copier, plan_scope};
    use crate::plan::{Plan, Scope};

    fn essential(mut baseline: Baseline, scope: &Scope, actions: &[Action]) -> Vec<Case> {
        baseline.history.observed.clock = ClockKind::Simulated;
        let mut cases = Plan::new(&baseline, scope).cases;
        cases.retain(|case| {
            case.is_essential && case.faults.iter().map(|fault| &fault.action).eq(actions)
        });
        cases
    }

    #[test]
    fn a_backlog_below_a_full_poll_is_reported() {
        let mut baseline = copier();
        baseline.timing.per_input = Duration::from_secs(1);
        assert!(Plan::new(&baseline, &plan_scope()).omitted[0].contains("more than 30 inputs"));
    }

    #[test]
    fn a_downtime_has_no_backlog_if_backlogs_are_skipped() {
        let skipping = Scope { skipped: vec![Backlog], ..plan_scope() };
        assert_eq!(essential(copier(), &skipping, &[Downtime])[0].faults[0].inputs, Some(0));
        assert_eq!(essential(copier(), &plan_scope(), &[Downtime])[0].faults[0].inputs, None);
    }

    #[test]
    fn the_largest_backlog_is_essential_if_only_load_is_tested() {
        let only_load = Scope { classes: vec![Class::Load], ..plan_scope() };
        assert_eq!(essential(copier(), &only_load, &[Backlog])[1].faults[0].inputs, Some(110_000));
        assert_eq!(essential(copier(), &plan_scope(), &[Backlog]).len(), 1);
    }

    #[test]
    fn only_an_application_without_a_buffer_starts_at_an_idle_partition() {
        let actions = [CommittedTransactions, Kill];
        let mut baseline = copier();
        assert!(essential(baseline.clone(), &plan_scope(), &actions)[0].faults[1].last);
        baseline.buffers = true;
        assert_eq!(essential(baseline, &plan_scope(), &actions), []);
    }

    #[test]
    fn a_periodic_commit_is_overdue_at_the_kill_in_a_backlog() {
        let mut baseline = copier();
        assert_eq!(essential(baseline.clone(), &plan_scope(), &[Backlog, Kill]).len(), 1);
        baseline.timing.commit_delay = Duration::from_secs(5);
        assert_eq!(essential(baseline, &plan_scope(), &[Backlog, HoldAll, Kill]).len(), 1);
    }
}
