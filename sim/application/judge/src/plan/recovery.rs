//! Derives faults at the requests that only a recovery sends, once a trial has shown them.

use std::ops::Range;

use seedlog::message::Api;
use seedlog::time::Instant;

use super::calls::groups;
use super::traffic::is_steady;
use super::{Case, Plan, Position};
use crate::baseline::Baseline;
use crate::fault::Action::*;
use crate::fault::When::{After, Before};
use crate::fault::{Fault, LOOKUP_APIS, Target};
use crate::history::{History, RequestKind};

/// The requests with which a client finds its position, its group or its identity again.
const RECOVERY_APIS: [Api; 7] = [
    Api::OffsetFetch,
    Api::ListOffsets,
    Api::OffsetForLeaderEpoch,
    Api::InitProducerId,
    Api::SyncGroup,
    Api::JoinGroup,
    Api::FindCoordinator,
];
/// The most kinds of such a request that get faults. Paths with IDs could add kinds without end.
const MAX_POINTS: usize = 40;

/// A round with one fault, as a trial has recorded it.
pub struct Recovery<'a> {
    pub baseline: &'a Baseline,
    pub history: &'a History,
    pub fault: &'a Fault,
    /// From the fault to the end of its round.
    pub time: Range<Instant>,
}

/// A kind of request in a recovery.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Point {
    /// A kill at that request.
    kill: Fault,
    /// Whether a new instance has sent it.
    is_after_start: bool,
    /// Whether a failure of it can decide about an input.
    is_essential: bool,
}

impl Recovery<'_> {
    fn point(&self, request: impl Into<Target>, is_essential: bool) -> Point {
        let kill = Fault::new(Kill, &self.fault.process, Before, request);
        Point { kill, is_after_start: false, is_essential }
    }

    /// Returns the lookups, and the fetches that restore state. Unlike those of the first start,
    /// they have a position to lose.
    fn lookups(&self) -> Vec<Point> {
        let process = &self.fault.process;
        let clients = self.history.clients.iter().filter(|(id, _)| id.process() == process);
        let mut points = Vec::new();
        for (_, client) in clients {
            let is_after_start = client.connected >= self.time.start;
            for api in RECOVERY_APIS {
                if client.last_requests.get(&api).is_some_and(|at| self.time.contains(at)) {
                    points.push(Point {
                        is_after_start,
                        ..self.point(api, LOOKUP_APIS.contains(&api))
                    });
                }
            }
            for (partition, start) in &client.starts {
                let topic = Some(partition.topic.clone());
                let kind = RequestKind { process: process.clone(), api: Api::Fetch, topic };
                if self.time.contains(&start.at) && !is_steady(&self.baseline.history, &kind) {
                    let mut point = self.point(Api::Fetch, false);
                    point.kill.topic = Some(partition.topic.to_string());
                    points.push(point);
                }
            }
        }
        points
    }

    fn abort(&self) -> Option<Point> {
        let mut ends = self.history.transaction_ends.iter();
        let next =
            ends.find(|end| self.time.contains(&end.at) && end.by.process() == self.fault.process)?;
        (!next.is_commit && next.is_acknowledged).then(|| self.point(Api::EndTxn, true))
    }

    fn commit_at_shutdown(&self) -> Option<Point> {
        let mut events = self.history.events.iter();
        let exit = events.find(|event| event.is_stop() && self.time.contains(&event.at))?;
        let commit = self.history.commits.iter().rfind(|commit| commit.by == exit.instance)?;
        let api = if commit.transactional_id.is_some() { Api::EndTxn } else { Api::OffsetCommit };
        (self.fault.action == Terminate && self.time.contains(&commit.at))
            .then(|| self.point(api, false))
    }

    fn calls(&self) -> Vec<Point> {
        let usual = groups(self.baseline.history.calls_since_first_input());
        let calls = self.history.calls().iter().filter(|call| {
            self.time.contains(&call.at)
                && call.occurrence == 1
                && call.by.process() == self.fault.process
                && usual.iter().all(|group| group.calls[0].operation != call.operation)
        });
        let new = groups(calls).into_iter().filter(|group| !group.is_bookkeeping(self.baseline));
        let points = new.map(|group| Point {
            kill: group.fault(Kill, Before),
            is_after_start: false,
            is_essential: group.calls[0].has_tokens(),
        });
        points.collect()
    }

    /// Returns the faults at a point, the most promising first.
    fn faults_at(point: &Point) -> Vec<Fault> {
        let kill = &point.kill;
        let mut faults: Vec<Fault> =
            [RetriableError, Disconnect].map(|action| Fault { action, ..kill.clone() }).into();
        faults.extend([
            Fault { action: HttpError, status: Some(500), ..kill.clone() },
            Fault { action: LoseResponse, when: After, ..kill.clone() },
            Fault { when: After, ..kill.clone() },
        ]);
        faults.retain(|fault| fault.parse().is_ok());
        faults
    }
}

impl Plan {
    /// Returns the cases that repeat a fault, and then fail a request of its recovery.
    pub fn add_recovery(&mut self, recovery: &Recovery<'_>) -> Vec<Case> {
        let mut points = recovery.calls();
        points.extend(recovery.abort());
        points.extend(recovery.commit_at_shutdown());
        points.extend(recovery.lookups());
        let mut cases = Vec::new();
        for point in points {
            if self.recoveries.len() >= MAX_POINTS || !self.recoveries.insert(point.clone()) {
                continue;
            }
            for (index, fault) in Recovery::faults_at(&point).into_iter().enumerate() {
                let faults = vec![recovery.fault.clone(), fault];
                cases.push(Case::new(faults, Position::Middle, point.is_essential && index == 0));
            }
        }
        cases.retain(|case| self.allows(case));
        cases
    }
}
