//! Aims a crash between a commit and the completion of a record that the commit covers.
//!
//! With `position = "highest"` and short work, few commits cover an unfinished record, and no delay
//! of a message extends the time until it is finished.

use seedlog::message::Api;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::scenario::script::Role;
use seedlog_cluster::scenario::{CommitMode, FaultKind, Target};

use super::risk::{Exposure, Risk};
use super::{Aim, Context, PendingFault, State};

const COMMIT: Risk = Risk::AwaitedResponse(Api::OffsetCommit);
/// How long before the record is finished the member crashes. A late crash lets the commit arrive.
const MARGIN: Duration = Duration::from_micros(1);

impl Context<'_> {
    /// Returns whether a source's fault can violate a claim at an early commit, and is unlikely to
    /// meet one by chance.
    pub(super) fn needs_early_commit(&self, source: usize) -> bool {
        let settings = &self.survivors.faults.sources[source].settings;
        self.survivors.view.scenario.aim_early_commits == Some(true)
            && self.survivors.view.scenario.has_rare_early_commits()
            && matches!(settings.kind, FaultKind::Crash | FaultKind::Power)
            && matches!(settings.target, Target::Consumer | Target::Client | Target::Anyone)
    }

    /// Returns the least time between two commits of a member.
    fn commit_interval(&self) -> Duration {
        let scenario = self.survivors.view.scenario;
        let is_auto = scenario.group.as_ref().is_some_and(|group| group.commit == CommitMode::Auto);
        if is_auto { scenario.consumer.auto_commit_interval } else { Duration::ZERO }
    }
}

impl Aim {
    /// Delays a member's records until just before its periodic commit, so that its workers are
    /// busy then.
    pub(super) fn prepare_early_commit(&mut self, fault: &mut PendingFault, cx: &mut Context<'_>) {
        if cx.now >= fault.latest {
            fault.state = State::Ready(None);
            return;
        }
        fault.wake = (cx.now + self.delays.short).min(fault.latest);
        let view = cx.survivors.view;
        let Some(group) = &view.scenario.group else { return };
        // The delayed response arrives, the next one brings the backlog, and work begins.
        let lead = view.scenario.network.delay.high() * 3 + group.work.high() / 2;
        for process in view.cluster.all(Role::Consumer) {
            let Some(due) = (cx.next_commit)(process) else { continue };
            let delay = due.since(cx.now + lead);
            if due < fault.latest && (self.delays.short..self.delays.short * 2).contains(&delay) {
                let member = view.cluster.only(process);
                self.delays.responses_to(Api::Fetch, member, cx.now + delay, cx);
            }
        }
    }
}

impl PendingFault {
    /// Sets the time of the fault if an exposure is an early commit, or the last in its range.
    pub(super) fn observe_commit(&mut self, exposure: Exposure, cx: &Context<'_>) {
        if exposure.risk != COMMIT {
            return;
        }
        let at = match (cx.early_commit_until)(exposure.process) {
            Some(until) => self.latest.min(Instant::ZERO + until.since(Instant::ZERO + MARGIN)),
            // The crash leaves a backlog of new records, during which most commits are early.
            None if cx.now + cx.commit_interval() > self.latest => cx.now,
            None => return,
        };
        if at >= self.earliest.max(cx.now) && cx.survivors.can_hit(self.source, exposure) {
            self.state = State::Ready(Some(exposure));
            self.wake = at;
        }
    }
}
