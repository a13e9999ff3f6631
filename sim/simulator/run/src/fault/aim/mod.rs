//! Aims faults: within its range of times, each fault waits until its target is at a [`Risk`].
//!
//! A fault takes the first of these opportunities:
//!
//! 1. Before its drawn time, a rare risk occurs. Most rare risks are steps of the recovery from an
//!    earlier fault.
//! 2. At its drawn time, it selects a risk that recurs, delays the messages that would end that
//!    risk, and waits for the next occurrence. If that risk threatens a claim and is infrequent,
//!    the wait begins at the start of the range.
//! 3. At the end of its range, it begins anyway.
//!
//! A crash of a member with a worker pool may instead wait for an `early_commit`.
//!
//! `recovery` slows the recovery from a fault. Every decision is an ordinary script action, so a
//! recording of an aimed run replays without this module.

mod delays;
mod early_commit;
mod recovery;
mod risk;
mod target;

use seedlog::rng::Rng;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::scenario::Scenario;
use seedlog_cluster::scenario::script::Action;
use seedlog_world::{ProcessId, Seed};

pub(crate) use self::delays::longest_delay;
use self::delays::{DelayId, Delays};
use self::recovery::SlowElection;
use self::risk::Exposure;
pub(crate) use self::risk::RiskMonitor;
pub use self::risk::{DELAY_PREFIX, Risk};
use super::Survivors;

/// An exposure is rare until it has occurred this often.
const RARE_THRESHOLD: u64 = 8;
/// How much more often a risk is selected if it threatens a claim of the scenario.
const CLAIM_WEIGHT: usize = 6;

/// The timing of all aimed faults in a run.
#[derive(Clone, Debug)]
pub(crate) struct Aim {
    rng: Rng,
    pending: Vec<PendingFault>,
    delays: Delays,
    election: Option<SlowElection>,
}

/// The next fault of a source.
#[derive(Clone, Copy, Debug)]
struct PendingFault {
    source: usize,
    /// The range of times that the scenario allows.
    earliest: Instant,
    latest: Instant,
    /// The time at which the fault would begin if it were not aimed.
    drawn: Instant,
    /// When it selects a risk that recurs often.
    selects: Instant,
    state: State,
    /// When the state is next examined.
    wake: Instant,
    delay: Option<DelayId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Idle,
    AwaitsRareRisk,
    /// It waits for a commit that covers an unfinished record.
    AwaitsEarlyCommit,
    /// It waits for this exposure from its `wake` time on.
    Selected(Exposure),
    Awaits(Exposure),
    Ready(Option<Exposure>),
}

/// A fault that begins now.
pub(crate) struct ReadyFault {
    pub source: usize,
    exposure: Option<Exposure>,
}

/// The state of the run, and the actions that it must execute.
pub(crate) struct Context<'a> {
    pub survivors: Survivors<'a>,
    pub risks: &'a RiskMonitor,
    /// Returns whether the hold with this name has messages.
    pub is_holding: &'a dyn Fn(&str) -> bool,
    /// Returns until when the commit that a process is sending covers an unfinished record.
    pub early_commit_until: &'a dyn Fn(ProcessId) -> Option<Instant>,
    /// Returns when the next periodic commit of a process is due.
    pub next_commit: &'a dyn Fn(ProcessId) -> Option<Instant>,
    pub now: Instant,
    /// The time by which waiting faults begin and delays end.
    pub end: Instant,
    pub actions: Vec<Action>,
}

impl Context<'_> {
    /// Returns whether a risk threatens a claim of the scenario.
    fn is_claimed(&self, risk: Risk) -> bool {
        self.survivors.view.scenario.claims.iter().any(|claim| risk.can_violate(claim.kind))
    }
}

impl Aim {
    pub fn new(scenario: &Scenario, seed: Seed) -> Self {
        let rng = seed.stream("aim", 0, 0);
        let delays = Delays::new(scenario);
        Aim { rng, pending: Vec::new(), delays, election: None }
    }

    /// Schedules the next fault of a source. `pause` is the time that the source drew, and
    /// `recovering` has the targets of its previous fault.
    pub fn schedule(
        &mut self,
        source: usize,
        pause: Duration,
        recovering: &[ProcessId],
        cx: &mut Context<'_>,
    ) {
        let every = cx.survivors.faults.sources[source].settings.every;
        let earliest = cx.now + every.low();
        let drawn = cx.now + pause;
        let latest = (cx.now + every.high()).min(cx.end).max(drawn);
        // A risk needs time to occur, even if the range is a single point.
        let selects = cx.now + pause.min(latest.since(cx.now).saturating_sub(self.delays.short));
        let wake = earliest.min(selects);
        // The first fault has no recovery to aim at.
        let is_first = cx.survivors.faults.sources.iter().all(|source| source.begun == 0);
        let state = if self.rng.chance(1, if is_first { 6 } else { 2 }) {
            State::AwaitsRareRisk
        } else {
            State::Idle
        };
        let mut fault =
            PendingFault { source, earliest, latest, drawn, selects, state, wake, delay: None };
        if cx.needs_early_commit(source) && self.rng.chance(3, 4) {
            fault.state = State::AwaitsEarlyCommit;
        } else {
            self.slow_catch_up(&mut fault, recovering, cx);
        }
        self.pending.push(fault);
    }

    /// Reacts to the risks that began in the last step. It only sets deadlines: a replay executes
    /// an action before all other events at the same time.
    pub fn observe(&mut self, cx: &Context<'_>) {
        self.observe_election(cx);
        for exposure in cx.risks.begun.iter().copied() {
            let mut count = None;
            for fault in &mut self.pending {
                let is_ready = match fault.state {
                    State::Awaits(awaited) => awaited == exposure,
                    State::AwaitsEarlyCommit => {
                        fault.observe_commit(exposure, cx);
                        continue;
                    }
                    State::AwaitsRareRisk if fault.earliest <= cx.now => {
                        let count = *count.get_or_insert_with(|| cx.risks.count(exposure));
                        count < RARE_THRESHOLD
                            && exposure.risk != Risk::Unflushed
                            && self.rng.chance(1, count + 1)
                            && cx.survivors.can_hit(fault.source, exposure)
                    }
                    State::Idle | State::AwaitsRareRisk | State::Selected(_) | State::Ready(_) => {
                        false
                    }
                };
                if is_ready {
                    // With a delay, the other messages of this step arrive first.
                    let trip = (cx.survivors.view.scenario.network.delay.high() * 2)
                        .min(self.delays.short / 2);
                    let after = match fault.delay {
                        Some(_) => trip,
                        None if self.rng.chance(1, 2) => Duration::ZERO,
                        None => self.rng.duration(Duration::ZERO, trip * 2),
                    };
                    fault.wake = (cx.now + after).clamp(fault.earliest, fault.latest);
                    fault.state = State::Ready(Some(exposure));
                }
            }
        }
    }

    /// Returns when [`Aim::wake`] has work to do.
    pub fn deadline(&self) -> Option<Instant> {
        let others = [self.delays.deadline(), self.election.map(|it| it.wake)];
        self.pending.iter().map(|fault| fault.wake).chain(others.into_iter().flatten()).min()
    }

    /// Begins and ends the delays that are due, and returns the faults that are due.
    pub fn wake(&mut self, cx: &mut Context<'_>) -> Vec<ReadyFault> {
        self.delays.end_expired(cx);
        self.slow_election(cx);
        let mut ready = Vec::new();
        let woken: Vec<_> = self.pending.extract_if(.., |fault| fault.wake <= cx.now).collect();
        for mut fault in woken {
            match fault.state {
                State::Idle | State::AwaitsRareRisk if cx.now < fault.selects => {
                    let is_urgent =
                        |it: &Exposure| cx.is_claimed(it.risk) && cx.risks.is_infrequent(*it);
                    let has_urgent = cx.risks.expected(cx.now, fault.latest).iter().any(is_urgent);
                    match has_urgent.then(|| self.select(&fault, cx)).flatten().filter(is_urgent) {
                        Some(exposure) => self.wait_for(exposure, &mut fault, cx),
                        None => fault.wake = fault.selects,
                    }
                }
                State::Idle | State::AwaitsRareRisk => match self.select(&fault, cx) {
                    Some(exposure) => self.wait_for(exposure, &mut fault, cx),
                    None => {
                        fault.state = State::Ready(None);
                        fault.wake = fault.drawn;
                    }
                },
                State::Selected(exposure) | State::Awaits(exposure) if cx.now < fault.latest => {
                    self.wait_for(exposure, &mut fault, cx);
                }
                State::Selected(exposure) | State::Awaits(exposure) => {
                    fault.state = State::Ready(Some(exposure))
                }
                State::AwaitsEarlyCommit => self.prepare_early_commit(&mut fault, cx),
                State::Ready(exposure) => {
                    if let Some(id) = fault.delay {
                        let limit =
                            exposure.and_then(|it| cx.survivors.grace_period(fault.source, it));
                        let rest =
                            limit.map_or(self.delays.short, |it| self.delays.short.min(it / 4));
                        self.delays.end_by(id, cx.now + rest);
                    }
                    ready.push(ReadyFault { source: fault.source, exposure });
                    continue;
                }
            }
            self.pending.push(fault);
        }
        ready
    }

    /// Selects a recurring risk of a process that the fault can hit.
    fn select(&mut self, fault: &PendingFault, cx: &Context<'_>) -> Option<Exposure> {
        let mut exposures = cx.risks.expected(cx.now, fault.latest);
        exposures.retain(|it| cx.survivors.is_relevant(fault.source, it.risk));
        while !exposures.is_empty() {
            let mut risks = Vec::new();
            for same in exposures.chunk_by(|one, other| one.risk == other.risk) {
                let is_claimed = cx.is_claimed(same[0].risk);
                risks.extend(std::iter::repeat_n(same, if is_claimed { CLAIM_WEIGHT } else { 1 }));
            }
            let same = self.rng.pick(&risks);
            let exposure = self.rng.pick(same);
            if cx.survivors.can_hit(fault.source, exposure) {
                return Some(exposure);
            }
            exposures.retain(|other| other.process != exposure.process);
        }
        None
    }

    /// Begins or continues to wait for an exposure. A delay that has caught other messages by now
    /// is replaced, so that no message waits for long.
    fn wait_for(&mut self, exposure: Exposure, fault: &mut PendingFault, cx: &mut Context<'_>) {
        if let Some(id) = fault.delay.take_if(|id| (cx.is_holding)(&id.name())) {
            self.delays.end_by(id, cx.now);
            self.delays.end_expired(cx);
        }
        if !cx.risks.expected(cx.now, Instant::FAR).contains(&exposure) {
            // Another fault has stopped the traffic, which may resume long before the drawn time.
            if let Some(id) = fault.delay.take_if(|_| cx.now + self.delays.short < fault.drawn) {
                self.delays.end_by(id, cx.now);
            }
            fault.state = State::Ready(Some(exposure));
            fault.wake = fault.drawn;
            return;
        }
        if fault.delay.is_none() && cx.survivors.needs_delay(fault.source) {
            let hold = exposure.risk.delay(cx.survivors.view.cluster.only(exposure.process));
            fault.delay = hold.map(|hold| self.delays.begin(hold, Instant::FAR, cx));
        }
        fault.state = State::Awaits(exposure);
        fault.wake = (cx.now + self.delays.short).min(fault.latest);
    }
}
