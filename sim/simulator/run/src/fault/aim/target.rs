//! Directs the fault of a source at a process that is at risk, within the source's own limits.

use seedlog::message::Api;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::time::Duration;
use seedlog_cluster::cluster::View;
use seedlog_cluster::scenario::script::Role;
use seedlog_cluster::scenario::{FaultKind, Target};

use super::ReadyFault;
use super::risk::{Exposure, Risk};
use crate::fault::{Faults, Source, Survivors, Task};

impl Survivors<'_> {
    /// Returns whether a source's fault needs a delay. One that acts on messages does not.
    pub(super) fn needs_delay(&self, source: usize) -> bool {
        use FaultKind::{Clog, Hold, Lag, Lose};
        !matches!(self.faults.sources[source].settings.kind, Clog | Hold | Lag | Lose)
    }

    /// Returns the least time that a client gets for a shutdown, if that is the source's fault. A
    /// delay must not use it up.
    pub(super) fn grace_period(&self, source: usize, exposure: Exposure) -> Option<Duration> {
        let settings = &self.faults.sources[source].settings;
        let is_client = self.view.cluster.node(exposure.process).is_none();
        let lasts = settings.lasts?;
        (is_client && settings.kind == FaultKind::Shutdown).then(|| lasts.low())
    }

    /// Returns whether it is worth waiting for a recurring risk with a source's kind of fault.
    pub(super) fn is_relevant(&self, source: usize, risk: Risk) -> bool {
        use Api::{AllocateProducerIds, AlterPartition, BrokerRegistration, InitProducerId};
        use FaultKind::{DiskError, DiskStall, Power};
        let kind = self.faults.sources[source].settings.kind;
        match risk {
            Risk::UnreplicatedRecords | Risk::UnconfirmedRecords | Risk::UnreplicatedState => true,
            Risk::Unflushed => matches!(kind, DiskError | DiskStall | Power),
            // These recur only after another fault.
            Risk::UnsentRequest(api) | Risk::UnsentResponse(api) | Risk::AwaitedResponse(api) => {
                !matches!(
                    api,
                    AllocateProducerIds
                        | AlterPartition
                        | BrokerRegistration
                        | InitProducerId
                        | Api::JoinGroup
                        | Api::SyncGroup
                )
            }
            Risk::Transition(_) => false,
        }
    }

    /// Returns whether a source's target and the fault budget allow a fault at an exposure.
    pub(super) fn can_hit(&self, source: usize, exposure: Exposure) -> bool {
        self.targeted(source, exposure).is_some()
    }

    /// Returns a copy of a source whose next fault hits the exposed process.
    fn targeted(&self, index: usize, Exposure { risk, process }: Exposure) -> Option<Source> {
        /// Some faults draw their processes themselves, and need several attempts.
        const ATTEMPTS: usize = 8;
        let view = self.view;
        let mut source = self.faults.sources[index].clone();
        let settings = &mut source.settings;
        let moves_leaders = matches!(settings.kind, FaultKind::Elect | FaultKind::Reassign);
        let needs_coordinator = settings.target == Target::TransactionCoordinator;
        if (moves_leaders && view.cluster.who(process).role != Role::Broker)
            || (needs_coordinator && !view.hosts(CoordinatorKind::Transaction).contains(&process))
        {
            return None;
        }
        if let Risk::UnsentResponse(api) | Risk::AwaitedResponse(api) = risk
            && settings.apis.is_empty()
        {
            settings.apis.push(api);
        }
        let draws = settings.kind == FaultKind::Split
            || matches!(settings.target, Target::Leader | Target::Follower);
        source.coordinator = Some(process);
        for _ in 0..if draws { ATTEMPTS } else { 1 } {
            let planned = self.plan(index, &mut source.clone());
            if planned.is_some_and(|it| it.away.is_empty() || it.away.contains(&process)) {
                return Some(source);
            }
            _ = source.rng.next_u64();
        }
        None
    }
}

impl Faults {
    /// Begins an aimed fault. If it can no longer hit its target, it begins unaimed.
    pub(crate) fn begin_aimed(&mut self, fault: &ReadyFault, view: View<'_>) -> Task {
        let index = fault.source;
        let survivors = Survivors { view, faults: self };
        let settings = self.sources[index].settings.clone();
        if let Some(targeted) = fault.exposure.and_then(|it| survivors.targeted(index, it)) {
            self.sources[index] = targeted;
        }
        let task = self.begin_next(index, view);
        self.sources[index].settings = settings;
        task
    }
}
