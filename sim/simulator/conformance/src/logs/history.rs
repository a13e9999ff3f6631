//! Conformance checks D5 and D6: the history of one log in one broker incarnation, based on its
//! disk effects.

use std::collections::{BTreeSet, VecDeque};

use seedlog::collections::CollectTree as _;
use seedlog::error::ErrorCode;
use seedlog::ids::{LogPoint, Offset};
use seedlog::log::{Epochs, Log, decode_offset};
use seedlog::machine::{Effect, FileKey};
use seedlog::message::fetch::FetchedPartition;
use seedlog::record::BatchHeader;
use seedlog::replica::Replica;
use seedlog::time::{Duration, Timestamp};

use super::flushes::Flushes;
use super::log_of;
use super::modeled::knows_its_start;
use super::sessions::{Batch, Sessions};
use crate::context::{CheckContext, Step};

/// The minimum number of batches that a history keeps.
const MIN_BATCHES: usize = 256;

#[derive(Clone)]
pub struct History {
    /// The latest batches, including those that were deleted or compacted away.
    batches: VecDeque<Batch>,
    /// The base offsets of the batches that were compacted away.
    removed: BTreeSet<Offset>,
    sessions: Sessions,
    /// A truncation below this offset reaches data that compaction may have changed.
    compacted: Offset,
    /// The lowest truncation offset in the current step.
    cut: Option<Offset>,
    /// The offset up to which the log has been flushed.
    durable: Offset,
    /// The log start offset and the leader epochs, as last saved or as found at startup.
    start: Offset,
    epochs: Option<Epochs>,
    /// The shortest `producer.id.expiration.ms` so far.
    expiration: Duration,
    /// Whether that is so short that clock errors may have expired producers in earlier
    /// incarnations.
    pub may_forget: bool,
    /// Whether the log has had gaps or corrupt batches in this incarnation. If so, it may have more
    /// producer state than a replay can recover.
    pub has_gaps: bool,
    end: Offset,
    /// The log end offset at the last flush request, or `None` after a truncation.
    pub flush_requested: Option<Offset>,
    pub flushes: Flushes,
}

impl History {
    pub fn opened(log: &Log, step: &Step<'_>) -> Self {
        // A power loss may restore deleted batches, including gaps from a compaction.
        let trims = |it: &Effect| matches!(it, Effect::Trim { log: id, .. } if *id == log.id());
        let scenario = step.scenario;
        let has_unseen_batches = step.effects.iter().any(trims);
        let mut history = History {
            batches: last_batches(log),
            removed: BTreeSet::new(),
            sessions: Sessions::default(),
            compacted: Offset::ZERO,
            cut: None,
            durable: Offset::ZERO,
            start: log.start_offset(),
            epochs: Some(log.epochs().clone()),
            // An operator may have raised the value since an earlier incarnation.
            expiration: scenario.broker.producer_id_expiration,
            may_forget: false,
            has_gaps: has_unseen_batches || has_gaps(log),
            end: log.end_offset(),
            flush_requested: None,
            flushes: Flushes::default(),
        };
        let effects = step.effects.iter().filter(|it| log_of(it) == Some(log.id()));
        effects.for_each(|effect| history.flushes.effect(effect));
        history.configured(log, scenario.phases.safety);
        history.sessions = history.sessions_of(log);
        history
    }

    /// Applies the log's current config. `run` is the duration of the run's fault phase.
    pub fn configured(&mut self, log: &Log, run: Duration) {
        self.expiration = self.expiration.min(log.config().producer_id_expiration);
        // No clock error in a run exceeds this bound.
        self.may_forget = self.expiration <= 100 * run;
    }

    /// Returns the producer state that this log must have.
    fn sessions_of(&self, log: &Log) -> Sessions {
        let batches = self.batches.iter().take_while(|batch| batch.base < log.end_offset());
        Sessions::of(batches.copied(), log, self.may_forget)
    }

    /// Applies an effect. `latest` is the latest time that the broker's wall clock has shown.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other effects do not change a log")]
    pub fn effect(
        &mut self,
        effect: &Effect,
        replica: &Replica,
        latest: Timestamp,
        cx: &mut CheckContext<'_>,
    ) {
        self.flushes.effect(effect);
        match effect {
            Effect::Append { batch, .. } if let Ok(header) = BatchHeader::parse(batch) => {
                let id = replica.id();
                let base = header.base_offset;
                let batch = Batch::read(&header, batch);
                let forgotten = latest.saturating_sub(self.expiration);
                let sequence_max = replica.log().config().sequence_max;
                let is_allowed =
                    !replica.leads() || self.sessions.may_append(&batch, forgotten, sequence_max);
                rule!(
                    cx,
                    TrueAnswer,
                    is_allowed,
                    "accepted an out-of-sequence batch at {id} offset {base}"
                );
                self.sessions.add(&batch, forgotten, sequence_max);
                self.batches.push_back(batch);
                self.has_gaps |= base > std::mem::replace(&mut self.end, batch.last.next());
            }
            Effect::Truncate { to, .. } => {
                self.batches.retain(|batch| batch.base < *to);
                self.removed.retain(|base| base < to);
                self.cut = Some(self.cut.map_or(*to, |cut| cut.min(*to)));
                self.durable = self.durable.min(*to);
                self.end = replica.log().end_offset();
                self.flush_requested = None;
            }
            Effect::Flush { upto: end, .. } => self.flush_requested = Some(end.offset),
            Effect::Rewrite { .. } => {
                let kept: BTreeSet<Offset> =
                    replica.log().batches().map(|it| it.base).collect_tree();
                let bases = self.batches.iter().map(|it| it.base);
                self.removed = bases.filter(|base| !kept.contains(base)).collect_tree();
                self.compacted = self.compacted.max(replica.log().end_offset());
                self.has_gaps = true;
            }
            Effect::Save { file: FileKey::LogStart(_), value } => {
                self.start = decode_offset(value).unwrap_or(Offset::NONE);
            }
            Effect::Save { file: FileKey::LeaderEpochs(_), value } => {
                self.epochs = Epochs::decode(value);
            }
            _ => {}
        }
    }

    /// Checks the log at the end of a step that appended or truncated.
    pub fn written(&mut self, replica: &Replica, cx: &mut CheckContext<'_>) {
        let id = replica.id();
        let log = replica.log();
        if let Some(cut) = self.cut.take() {
            if cut < self.compacted {
                self.batches = last_batches(log);
            }
            self.sessions = self.sessions_of(log);
            self.judge(replica, cx);
        } else if self.batches.len() > 2 * MIN_BATCHES {
            self.batches.drain(..self.batches.len() - MIN_BATCHES);
            self.sessions = self.sessions_of(log);
        } else if let Some(Batch { producer, base, .. }) = self.batches.back() {
            let knows = self.sessions.is_known(*producer, log);
            rule!(cx, LogKnowledge, knows, "has the wrong producer state after {id} offset {base}");
        }
    }

    pub fn judge(&self, replica: &Replica, cx: &mut CheckContext<'_>) {
        let mismatch =
            self.sessions.find_mismatch(replica.log()).or_else(|| misplaced(replica.log()));
        let id = replica.id();
        let knows = mismatch.is_none();
        rule!(
            cx,
            LogKnowledge,
            knows,
            "has state for {id} that differs from its batches in {}",
            mismatch.unwrap_or_default()
        );
        let knows = self.has_gaps || knows_its_start(replica.log());
        rule!(cx, LogKnowledge, knows, "has the wrong producer state at the log start of {id}");
    }

    pub fn flushed(&mut self, end: LogPoint) {
        self.durable = self.durable.max(self.flushes.done(end));
    }

    /// Returns the offset below which a power loss cannot lose data.
    pub fn durable(&self, log: &Log) -> Offset {
        self.durable.max(log.batches().next().map_or(log.end_offset(), |first| first.base))
    }

    pub fn audit(&mut self, replica: &Replica, latest: Timestamp, cx: &mut CheckContext<'_>) {
        let id = replica.id();
        let log = replica.log();
        self.sessions.forget(log, latest.saturating_sub(self.expiration));
        let is_first = || log.batches().next().is_some_and(|it| it.base == log.start_offset());
        let is_saved = (self.start == log.start_offset() || is_first())
            && self.epochs.as_ref() == Some(log.epochs());
        rule!(
            cx,
            LogKeeping,
            is_saved,
            "did not save the log start offset or the leader epochs of {id}"
        );
        let is_flushed = log.flushed_offset() <= self.durable(log);
        rule!(cx, LogKeeping, is_flushed, "considers unflushed data of {id} as flushed");
    }

    /// Returns whether a truncation removes only batches that the leader's response shows to be
    /// obsolete (KIP-101, KIP-279).
    pub fn may_truncate(&self, to: Offset, reply: &FetchedPartition) -> bool {
        let is_present = |it: &&Batch| it.last >= self.start && !self.removed.contains(&it.base);
        let mut gone = self.batches.iter().filter(|it| it.base >= to).filter(is_present);
        match reply.diverging {
            Some(leader) if reply.error == ErrorCode::OffsetOutOfRange => {
                gone.all(|it| it.last < reply.log_start_offset || it.last >= leader.offset)
            }
            Some(leader) => gone.all(|it| it.epoch > leader.epoch || it.last >= leader.offset),
            None => gone.next().is_none(),
        }
    }
}

fn last_batches(log: &Log) -> VecDeque<Batch> {
    log.batches().skip(log.batch_count().saturating_sub(MIN_BATCHES)).map(Batch::indexed).collect()
}

fn has_gaps(log: &Log) -> bool {
    let bases = log.batches().skip(1).map(|batch| batch.base).chain([log.end_offset()]);
    let mut batches = log.batches().map(Batch::indexed).zip(bases);
    batches.any(|(batch, next)| batch.last.next() != next || batch.is_corrupt())
}

/// Describes where a log's leader epochs or segments disagree with its batches, if anywhere.
pub fn misplaced(log: &Log) -> Option<String> {
    log.check_all();
    let mut segments = log.segments().peekable();
    let mut segment = None;
    for batch in log.batches().filter(|batch| batch.base >= log.start_offset()) {
        while let Some(next) = segments.next_if(|next| next.base <= batch.base) {
            segment = Some(next);
        }
        let is_placed = [batch.base, batch.last].map(|it| log.epoch_at(it))
            == [Some(batch.epoch); 2]
            && segment.is_some_and(|it| it.max_timestamp >= batch.max_timestamp);
        if !is_placed {
            return Some(format!("the leader epoch or the segment of offset {}", batch.base));
        }
    }
    let beyond = log.epochs().entries().last().filter(|last| last.offset > log.end_offset());
    beyond.map(|last| format!("leader epoch {}, which starts after the log end", last.epoch))
}
