//! Slows the recovery from a fault, so that requests and the next fault arrive during it.

use seedlog::message::Api;
use seedlog::time::Instant;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_cluster::scenario::script::{MessageHold, ProcessSet};
use seedlog_world::{MessageKind, ProcessId};

use super::delays::DelayId;
use super::risk::{Exposure, Risk, delay};
use super::{Aim, Context, PendingFault, State};

/// A new leader that learns of its election only after it has rejected a Produce request. The
/// rejection and later requests are delayed too, so that those requests overtake the retry.
#[derive(Clone, Copy, Debug)]
pub(super) struct SlowElection {
    leader: ProcessId,
    pub wake: Instant,
    delays: Option<ElectionDelays>,
}

#[derive(Clone, Copy, Debug)]
struct ElectionDelays {
    metadata: DelayId,
    rejection: DelayId,
    later_requests: DelayId,
}

fn claims_order(cx: &Context<'_>) -> bool {
    let mut claims = cx.survivors.view.scenario.claims.iter();
    claims.any(|claim| matches!(claim.kind, ClaimKind::Reordered | ClaimKind::Misordered))
}

impl Aim {
    /// Sometimes keeps a broker that has just returned from catching up until `fault` hits its
    /// leader, as early as the scenario allows.
    pub(super) fn slow_catch_up(
        &mut self,
        fault: &mut PendingFault,
        recovering: &[ProcessId],
        cx: &mut Context<'_>,
    ) {
        let view = cx.survivors.view;
        let Some(broker) = recovering.first().copied() else { return };
        // The leader needs time to acknowledge records that the broker lacks.
        let begins = fault.earliest.max(cx.now + self.delays.short).min(fault.drawn);
        let until = begins + self.delays.short;
        if until > cx.now + self.delays.long || self.rng.chance(1, 3) {
            return;
        }
        let behind = view.image.partitions().filter(|(_, it)| {
            view.cluster
                .node(broker)
                .is_some_and(|node| it.replicas.contains(&node) && !it.isr.contains(&node))
        });
        let leaders: Vec<ProcessId> =
            behind.filter_map(|(_, it)| view.process(it.leader)).collect();
        if leaders.is_empty() {
            return;
        }
        let exposure =
            Exposure { risk: Risk::UnreplicatedRecords, process: self.rng.pick(&leaders) };
        if cx.survivors.can_hit(fault.source, exposure) {
            self.delays.responses_to(Api::Fetch, view.cluster.only(broker), until, cx);
            fault.drawn = begins;
            fault.latest = fault.latest.min(until);
            fault.state = State::Selected(exposure);
            fault.wake = fault.selects.min(begins);
        }
    }

    pub(super) fn observe_election(&mut self, cx: &Context<'_>) {
        if let Some(election) = &mut self.election {
            let risk = Risk::UnsentResponse(Api::Produce);
            if cx.risks.begun.contains(&Exposure { risk, process: election.leader }) {
                election.wake = cx.now;
            }
        } else if let Some(leader) = cx.risks.elected.and_then(|it| cx.survivors.view.process(it))
            && (claims_order(cx) || self.rng.chance(1, 4))
        {
            self.election = Some(SlowElection { leader, wake: cx.now, delays: None });
        }
    }

    pub(super) fn slow_election(&mut self, cx: &mut Context<'_>) {
        let Some(election) = self.election.take_if(|it| it.wake <= cx.now) else { return };
        if let Some(ElectionDelays { metadata, rejection, later_requests }) = election.delays {
            self.delays.end_by(metadata, cx.now);
            self.delays.end_by(later_requests, cx.now + self.delays.short / 2);
            self.delays.end_by(rejection, cx.now + self.delays.short);
            return;
        }
        let leader = cx.survivors.view.cluster.only(election.leader);
        let responses =
            delay(Api::Produce, MessageKind::Response, leader.clone(), ProcessSet::Everybody);
        let requests =
            delay(Api::Produce, MessageKind::Request, ProcessSet::Everybody, leader.clone());
        let delays = ElectionDelays {
            metadata: self.delays.responses_to(Api::QuorumFetch, leader, Instant::FAR, cx),
            later_requests: self.delays.begin(MessageHold { nth: 2, ..requests }, Instant::FAR, cx),
            rejection: self.delays.begin(responses, Instant::FAR, cx),
        };
        let wake =
            cx.now + self.delays.long.min(cx.survivors.view.scenario.quorum.fetch_timeout) * 3 / 4;
        self.election = Some(SlowElection { wake, delays: Some(delays), ..election });
    }
}
