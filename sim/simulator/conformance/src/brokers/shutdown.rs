//! Conformance checks D6 and D8: a controlled shutdown waits for the controller up to a timeout.
//! The broker then flushes its logs, stops changing them, writes the clean shutdown marker if they
//! are clean, and exits (KIP-631, KIP-966).

use seedlog::error::ErrorCode;
use seedlog::ids::{BrokerEpoch, CallId, LogId, LogPoint};
use seedlog::machine::{Effect, FileKey, Input};
use seedlog::message::Response;
use seedlog::op::{Op, Outcome};
use seedlog::time::Instant;

use super::incarnation::Incarnation;
use super::links::LEADERS;
use super::{METADATA_LOG, StepView};
use crate::context::CheckContext;

#[derive(Clone, Default)]
pub struct Shutdown {
    stage: ShutdownStage,
    /// The call that started the shutdown.
    call: Option<CallId>,
    /// Whether the broker stopped serving in this step.
    pub leaves_now: bool,
    /// The partition log flushes in progress.
    pub flushes: Vec<(LogId, LogPoint)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ShutdownStage {
    #[default]
    Serving,
    /// Waiting for the controller's approval.
    Waiting {
        until: Instant,
    },
    Flushing,
    Marking,
}

impl Shutdown {
    pub fn has_left(&self) -> bool {
        matches!(self.stage, ShutdownStage::Flushing | ShutdownStage::Marking)
    }

    pub fn is_marking(&self) -> bool {
        self.stage == ShutdownStage::Marking
    }

    pub fn step(&mut self, at: StepView<'_>, incarnation: &Incarnation, cx: &mut CheckContext<'_>) {
        let had_left = self.has_left();
        self.on_input(at, cx);
        self.leaves_now = self.has_left() && !had_left;
        self.flushes.extend(at.step.effects.iter().filter_map(|effect| {
            let Effect::Flush { log, upto: end } = effect else { return None };
            (*log != METADATA_LOG).then_some((*log, *end))
        }));
        let Some(call) = self.call else { return };
        if let ShutdownStage::Waiting { until } = self.stage {
            rule!(
                cx,
                JustController,
                at.wakes_by(until),
                "has no wake-up scheduled for its controlled shutdown timeout"
            );
        } else if self.leaves_now {
            saves_logs(at, cx);
        } else if let Some(effect) =
            at.step.effects.iter().find(|it| touches_partition(it, at.step.input))
        {
            rule!(cx, LogKeeping, false, "had this effect after its final flush: {effect:?}");
        }
        self.ends(call, at, incarnation, cx);
    }

    fn on_input(&mut self, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        if let Input::Call { call, op } = at.step.input {
            self.called(*call, op, at, cx);
        } else if let Input::Flushed { log, upto: end } = at.step.input
            && let Some(index) = self.flushes.iter().position(|it| *it == (*log, *end))
        {
            self.flushes.remove(index);
        } else if let ShutdownStage::Waiting { until } = self.stage {
            let may_stop = matches!(at.step.received(), Some((_, Response::BrokerHeartbeat(reply)))
                if reply.error.is_ok() && reply.should_shutdown);
            if may_stop || (at.is_woken() && at.now() >= until) {
                self.stage = ShutdownStage::Flushing;
            }
        }
    }

    fn called(&mut self, call: CallId, op: &Op, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        if *op == Op::Close && self.call.is_none() {
            let is_controlled =
                at.config().controlled_shutdown && at.broker.epoch() != BrokerEpoch::NONE;
            let until = at.now() + at.config().request_timeout;
            self.stage = if is_controlled {
                ShutdownStage::Waiting { until }
            } else {
                ShutdownStage::Flushing
            };
            self.call = Some(call);
            return;
        }
        let rejection = Outcome::Failed(ErrorCode::InvalidRequest);
        let outcome = if *op == Op::Close { Outcome::Done } else { rejection };
        let returns = at.step.effects.contains(&Effect::Return { call, outcome });
        rule!(cx, AnsweredInTime, returns, "did not complete the call {op:?} immediately");
    }

    fn ends(
        &mut self,
        call: CallId,
        at: StepView<'_>,
        incarnation: &Incarnation,
        cx: &mut CheckContext<'_>,
    ) {
        let effects = at.step.effects;
        let is_flushing = self.stage == ShutdownStage::Flushing;
        let mut from_marker =
            effects.iter().skip_while(|it| saved(it) != Some(FileKey::CleanShutdown));
        if let Some(Effect::Save { value, .. }) = from_marker.next() {
            let is_allowed = is_flushing
                && incarnation.is_recovered()
                && *value == at.broker.epoch().to_string()
                && from_marker.all(|it| saved(it).is_none_or(|file| !is_log_file(file)));
            rule!(
                cx,
                LogKeeping,
                is_allowed,
                "wrote the clean shutdown marker {value:?} at the wrong time or with the wrong \
                 epoch"
            );
            self.stage = ShutdownStage::Marking;
        } else if is_flushing && incarnation.is_recovered() && !effects.contains(&Effect::Halt) {
            let waits = !self.flushes.is_empty();
            rule!(
                cx,
                LogKeeping,
                waits,
                "has no flush in progress, but did not write the clean shutdown marker"
            );
        }
        let is_finished = (is_flushing && !incarnation.is_recovered())
            || *at.step.input == Input::Saved { file: FileKey::CleanShutdown };
        let done = Effect::Return { call, outcome: Outcome::Done };
        let mut from_return = effects.iter().skip_while(|it| **it != done);
        let is_right = match from_return.next() {
            Some(_) => is_finished && from_return.any(|it| *it == Effect::Halt),
            None => !is_finished,
        };
        rule!(cx, JustController, is_right, "did not exit exactly when its shutdown completed");
    }
}

fn saved(effect: &Effect) -> Option<FileKey> {
    if let Effect::Save { file, .. } = effect { Some(*file) } else { None }
}

fn is_log_file(file: FileKey) -> bool {
    !matches!(file, FileKey::QuorumState | FileKey::Snapshot)
}

fn saves_logs(at: StepView<'_>, cx: &mut CheckContext<'_>) {
    for (id, replica) in at.broker.replicas() {
        let log = replica.log().id();
        let files = [FileKey::LeaderEpochs(log), FileKey::Producers(log), FileKey::LogStart(log)];
        let is_saved = |file: &FileKey| at.step.effects.iter().any(|it| saved(it) == Some(*file));
        let saves = files.iter().all(is_saved);
        rule!(cx, LogKeeping, saves, "stopped serving without saving the checkpoints of {id}");
    }
}

/// Returns whether an effect changes a partition or may lead to a change.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other effects do not touch partitions")]
fn touches_partition(effect: &Effect, input: &Input) -> bool {
    match effect {
        Effect::Append { log, .. }
        | Effect::Truncate { log, .. }
        | Effect::Create { log, .. }
        | Effect::Remove { log } => *log != METADATA_LOG,
        // A compaction in progress may continue.
        Effect::Trim { log, .. } | Effect::Load { log, .. } => {
            *log != METADATA_LOG && !matches!(input, Input::Loaded { .. })
        }
        Effect::Connect { conn, .. } | Effect::Send { conn, .. } => conn.space() == LEADERS,
        _ => false,
    }
}
