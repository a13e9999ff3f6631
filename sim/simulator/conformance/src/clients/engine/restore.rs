//! Before an application processes a partition, it reads the changelog to its end. The end offset
//! must come from a leader at least as new as the one that the previous owner saw.

use seedlog::client::app::journal::{Command, Purpose};
use seedlog::client::metadata::ObservedEpoch;
use seedlog::ids::{LeaderEpoch, Offset, TopicId, TopicRef};
use seedlog::message::fetch::Isolation;
use seedlog::message::offsets::{ListOffsetsPartition, ListOffsetsRequest, OffsetSpec};
use seedlog::message::{Request, Response};
use seedlog::op::{Op, Outcome, Position, SeekTo};
use seedlog::time::Instant;
use seedlog::tuning::{RESTORE_POLL_RECORDS, RESTORE_POLL_TIMEOUT};

use super::Engine;
use super::expected::{AppAction, Expectation};
use crate::clients::context::Partition;

const POLL: Op = Op::Poll { max_records: RESTORE_POLL_RECORDS, timeout: RESTORE_POLL_TIMEOUT };

#[derive(Clone, Default)]
pub struct Restore {
    /// Empty unless a restore is in progress.
    targets: Vec<Target>,
    not_before: Instant,
    /// The number of seeks in progress.
    seeks: usize,
    is_polling: bool,
    poll_not_before: Instant,
}

#[derive(Clone)]
struct Target {
    input: Partition,
    ownership: u64,
    end: Option<Offset>,
}

/// Returns the changelog leader epoch that the previous owner stored in the commit metadata.
fn noted(position: &Position) -> Option<ObservedEpoch> {
    let (topic, epoch) = position.metadata.as_ref()?.strip_prefix("changelog=")?.split_once('/')?;
    Some(ObservedEpoch { topic: TopicId::parse(topic)?, epoch: LeaderEpoch(epoch.parse().ok()?) })
}

impl Restore {
    pub fn learns_epochs(&mut self, outcome: &Outcome, expected: &mut Expectation<'_>) {
        let (Outcome::Committed(positions), Some(topic)) = (outcome, expected.changelog()) else {
            return self.fails(expected);
        };
        for (partition, reported) in
            positions.iter().filter_map(|it| Some((it.partition, noted(it)?)))
        {
            expected.calls(Command::NoteEpoch(topic.clone(), partition, reported));
        }
        let query = |target: &Target| ListOffsetsPartition {
            topic: TopicRef::Name(topic.clone()),
            partition: target.input.1,
            current_leader_epoch: LeaderEpoch::NONE,
            spec: OffsetSpec::Latest,
        };
        let partitions = self.targets.iter().map(query).collect();
        // The restore must also wait for an open transaction to be decided.
        let request = ListOffsetsRequest { isolation: Isolation::ReadUncommitted, partitions };
        expected.calls(Command::Admin(Purpose::Ends, Op::Admin(Request::ListOffsets(request))));
    }

    pub fn learns_ends(&mut self, outcome: &Outcome, expected: &mut Expectation<'_>) {
        let (Outcome::Answered(response), Some(topic)) = (outcome, expected.changelog()) else {
            return self.fails(expected);
        };
        let Response::ListOffsets(response) = &**response else { return self.fails(expected) };
        for it in response.partitions.iter().filter(|it| it.error.is_ok()) {
            if let Some(target) =
                self.targets.iter_mut().find(|target| target.input.1 == it.partition)
            {
                target.end = Some(it.offset);
                expected.calls(Command::NoteEpoch(
                    topic.clone(),
                    it.partition,
                    it.leader_epoch.into(),
                ));
            }
        }
        if !self.knows_ends() {
            return self.fails(expected);
        }
        let all: Vec<_> = self.targets.iter().map(|it| (topic.clone(), it.input.1)).collect();
        self.seeks = all.len();
        expected.calls(Command::Restorer(Purpose::RestoreAssign, Op::Assign(all.clone())));
        for (topic, partition) in all {
            let seek = Op::Seek { topic, partition, to: SeekTo::Earliest };
            expected.calls(Command::Restorer(Purpose::RestoreSeek, seek));
        }
    }

    pub fn on_seek_done(&mut self) {
        self.seeks = self.seeks.saturating_sub(1);
    }

    pub fn polled(&mut self, outcome: &Outcome, expected: &mut Expectation<'_>) {
        self.is_polling = false;
        if !matches!(outcome, Outcome::Polled(_)) {
            self.poll_not_before = expected.later();
            expected.calls(Command::ReadAgain);
        }
    }

    fn knows_ends(&self) -> bool {
        self.targets.iter().all(|target| target.end.is_some())
    }

    fn fails(&mut self, expected: &Expectation<'_>) {
        self.targets = Vec::new();
        self.not_before = expected.later();
    }
}

impl Engine {
    pub(super) fn restores(&mut self, read: &[(i32, Offset)], expected: &mut Expectation<'_>) {
        let restore = &mut self.restore;
        if restore.targets.is_empty() {
            return self.begins_to_restore(expected);
        }
        if !restore.knows_ends() || restore.seeks > 0 {
            return;
        }
        let reached = |it: &Target| read.iter().find(|at| at.0 == it.input.1).map(|at| at.1);
        if restore.targets.iter().any(|target| reached(target) < target.end) {
            if expected.is_due(restore.poll_not_before)
                && !std::mem::replace(&mut restore.is_polling, true)
            {
                expected.calls(Command::Restorer(Purpose::RestorePoll, POLL));
            }
            return;
        }
        for target in std::mem::take(&mut restore.targets) {
            let state = self.partitions.get_mut(&target.input);
            let state = state.filter(|state| state.ownership == target.ownership);
            if let (Some(state), Some(offset)) = (state, reached(&target)) {
                state.is_restored = true;
                expected.push_action(AppAction::Restores(target.input.1, offset));
            }
        }
        expected.wakes(expected.now);
    }

    fn begins_to_restore(&mut self, expected: &mut Expectation<'_>) {
        let mut targets = Vec::new();
        for (input, state) in self.partitions.iter().filter(|(_, state)| !state.is_restored) {
            targets.push(Target { input: input.clone(), ownership: state.ownership, end: None });
        }
        let is_allowed = !targets.is_empty() && self.transaction.has_id;
        if is_allowed && expected.is_due(self.restore.not_before) {
            let all = targets.iter().map(|target| target.input.clone()).collect();
            expected.calls(Command::Consumer(Purpose::Epochs, Op::Committed(all)));
            self.restore.targets = targets;
        }
    }
}
