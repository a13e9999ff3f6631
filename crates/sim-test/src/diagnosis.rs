//! Explains a failed trial from the requests of the application.

use std::collections::BTreeSet;

use seedlog::message::produce::Acks;
use seedlog::time::Instant;
use seedlog_sim_cluster::scenario::claims::ClaimKind;
use seedlog_sim_run::delivery::counted;

use crate::baseline::Baseline;
use crate::fault::{Action, When};
use crate::history::{Commit, History, Name, SINK, Send, process_of};
use crate::spec::Test;
use crate::trial::{End, Finished, Note, Violation};

/// A known pattern: its stable identifier, its description and its fix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cause(pub &'static str, pub &'static str, pub &'static str);

const BEFORE_PROCESSING: Cause = Cause(
    "commit-before-processing",
    "offsets are committed before their records are processed",
    "commit an offset only when all records up to it are done; with background work, turn off \
     auto-commit",
);
const BEFORE_ACK: Cause = Cause(
    "commit-before-ack",
    "offsets are committed before the output is acknowledged",
    "commit last, after flushing the producer and checking its results, or use a transaction",
);
const IGNORED_ERROR: Cause = Cause(
    "ignored-send-error",
    "a send failed, and the offset of its input was committed anyway",
    "check the result of every send; after a failure, retry or stop without committing",
);
const HIGHEST_OFFSET: Cause = Cause(
    "highest-offset",
    "the highest finished offset is committed while earlier records are unfinished",
    "commit only up to the first unfinished record of each partition",
);
const OUTSIDE_TRANSACTION: Cause = Cause(
    "commit-outside-transaction",
    "offsets are committed outside the transaction that writes the output",
    "commit them with sendOffsetsToTransaction and the consumer's group metadata",
);
const NO_REWIND: Cause = Cause(
    "abort-without-rewind",
    "the inputs of an aborted transaction are not processed again",
    "after an abort, seek the consumer back to its committed offsets",
);
const WEAK_ACKS: Cause =
    Cause("acks", "the producer does not wait for replication", "set acks=all");
const NEVER_FETCHED: Cause = Cause(
    "skipped",
    "the group moved past records that it never fetched",
    "commit the offset after the last processed record, and set auto.offset.reset=earliest",
);
const NOT_REDONE: Cause = Cause(
    "ignored-redelivery",
    "records that are delivered again are ignored, although their output was never written",
    "mark a record as done only after its output is acknowledged",
);
const NOT_IDEMPOTENT: Cause = Cause(
    "retry-without-idempotence",
    "the producer retries without idempotence",
    "turn on the idempotent producer (enable.idempotence=true), and leave retries to the client",
);
const RESEND: Cause = Cause(
    "resend",
    "the application sends a record again although the first attempt may have succeeded",
    "leave retries to the idempotent producer, or use a transaction",
);
const ZOMBIE: Cause = Cause(
    "zombie",
    "an instance keeps writing after it has lost its partitions",
    "check and write in one atomic step of the sink, such as with a unique key; for Kafka output, \
     use a transaction",
);
const SINK_WRITE: Cause = Cause(
    "non-idempotent-write",
    "records are processed again after a failure, and the write to the sink is not idempotent",
    "use a unique key or an upsert, or store the offset in the same database transaction",
);
const REPROCESSING: Cause = Cause(
    "reprocessing",
    "records are processed again after a failure, as at-least-once delivery allows",
    "write the output and the offsets in one transaction, or let the readers deduplicate",
);
const ABORT_ASSUMED: Cause = Cause(
    "transaction-repeated",
    "the inputs of a committed transaction were processed again",
    "put the offsets of all its inputs into the transaction, and do not treat a failed commit as \
     an abort",
);
const CONCURRENT: Cause = Cause(
    "out-of-order-processing",
    "records with the same key are sent out of order",
    "process the records of one key one after another, also when a send is repeated",
);

#[derive(Clone, Debug)]
pub struct Diagnosis {
    pub summary: String,
    /// The key of the violated claim, or `check`.
    pub kind: &'static str,
    pub count: u64,
    pub story: Vec<Note>,
    pub cause: Cause,
}

struct Case<'a> {
    baseline: &'a Baseline,
    trial: &'a Finished,
    history: &'a History,
    /// The affected inputs, in order.
    inputs: Vec<usize>,
    story: Vec<Note>,
}

fn records(count: usize) -> String {
    counted(count.try_into().unwrap_or(u64::MAX), "record")
}

/// Explains a trial that has a violation.
pub fn diagnose(test: &Test, baseline: &Baseline, trial: &Finished) -> Diagnosis {
    let history = &trial.observed.history;
    let mut case = Case { baseline, trial, history, inputs: Vec::new(), story: Vec::new() };
    let (Some(Violation::Claim(kind)), End::Judged(difference)) =
        (trial.violation(test), &trial.end)
    else {
        let summary =
            format!("the check command {}", trial.check_failure.as_deref().unwrap_or("failed"));
        let cause = case.failed_check();
        return Diagnosis { summary, kind: "check", count: 0, story: case.into_story(), cause };
    };
    let topics: BTreeSet<&str> = difference.of(kind).iter().map(|(_, topic)| &**topic).collect();
    case.inputs = difference.of(kind).iter().map(|(input, _)| *input).collect();
    case.inputs.dedup();
    let (topic, topics) = (&difference.of(kind)[0].1, Vec::from_iter(topics).join(", "));
    let (what, cause) = if kind == ClaimKind::Lost {
        (format!("never reached {topics}"), case.loss(&**topic == SINK))
    } else if kind == ClaimKind::Doubled {
        (format!("reached {topics} too often"), case.duplication(topic))
    } else {
        (format!("reached {topics} after a later record with the same key"), case.reordering(topic))
    };
    let (count, all) = (difference.count(kind), records(history.traces.len()));
    let summary = format!("{count} of {all} of {} {what}", test.input);
    Diagnosis { summary, kind: kind.key(), count, story: case.into_story(), cause }
}

impl<'a> Case<'a> {
    fn into_story(mut self) -> Vec<Note> {
        self.story.splice(..0, self.trial.notes.iter().cloned());
        self.story.sort_by_key(|note| note.at);
        self.story
    }

    fn say(&mut self, at: Instant, what: String) {
        self.story.push(Note::new(at, what));
    }

    fn has_fault(&self, actions: &[Action]) -> bool {
        self.trial.fired.iter().any(|(fault, _)| actions.contains(&fault.action))
    }

    /// Returns the last attempt to write an output of an input that is missing.
    fn failed_send(&self, input: usize) -> Option<&'a Send> {
        let is_missing = |send: &&Send| {
            self.baseline.compare_one(&self.history.found, &(input, send.to.0.clone())).0
        };
        self.history.traces[input].sends.iter().rfind(is_missing)
    }

    /// Tells where another instance first fetched the partition of a commit.
    fn say_restart(&mut self, commit: &Commit) {
        let fetches = self.history.fetches.iter().filter(|((by, of), ((at, _), _))| {
            *of == commit.of
                && *by != commit.by
                && process_of(by) == process_of(&commit.by)
                && *at > commit.at
        });
        if let Some(((by, (topic, index)), ((at, offset), _))) =
            fetches.min_by_key(|(_, (first, _))| *first)
        {
            self.say(*at, format!("{by} took over {topic}-{index} at offset {offset}"));
        }
    }

    fn loss(&mut self, is_sink: bool) -> Cause {
        let (input, trace) = (self.inputs[0], &self.history.traces[self.inputs[0]]);
        let (commit, send) = (self.history.commit_past(input), self.failed_send(input));
        let state = |send: &Send| send.result.map(|(_, error)| error);
        let alike = self
            .inputs
            .iter()
            .filter(|it| self.failed_send(**it).map(state) == send.map(state))
            .count();
        let (all, their) = (self.inputs.len(), if alike == 1 { "its" } else { "their" });
        let some =
            if alike < all { format!("{alike} of the {}", records(all)) } else { records(all) };
        match (send, trace.fetches.last()) {
            (Some(send @ Send { at, by, to: (topic, _), .. }), _) => {
                let result = match state(send) {
                    None if send.acks == Acks::None => {
                        "with acks=0, and no broker kept the data".into()
                    }
                    None if !send.is_written => "which no broker had written yet".into(),
                    None => "and got no acknowledgment".into(),
                    Some(error) if !error.is_ok() => "and the broker rejected the request".into(),
                    Some(_) if send.is_transactional => "in a transaction that was aborted".into(),
                    Some(_) => "and only the leader had the data when it acknowledged".to_owned(),
                };
                let aborted =
                    commit.filter(|it| it.is_transactional && send.is_written).map(|it| it.at);
                let at = aborted.or(send.result.map(|(at, _)| at)).unwrap_or(*at);
                self.say(at, format!("{by} sent {some} to {topic}, {result}"));
            }
            (None, Some((at, by))) => self
                .say(*at, format!("{by} fetched {some} and did not get to write {their} output")),
            (None, None) => {}
        }
        let Some(commit @ Commit { at, by, of: (topic, index), offset, .. }) = commit else {
            return NEVER_FETCHED;
        };
        self.say(
            *at,
            format!(
                "{by} committed offset {offset} of {topic}-{index}, past an input without output"
            ),
        );
        self.say_restart(commit);
        self.cause_of_loss(commit, send, is_sink)
    }

    fn cause_of_loss(&mut self, commit: &Commit, send: Option<&Send>, is_sink: bool) -> Cause {
        let (input, Commit { at, by, .. }) = (self.inputs[0], commit);
        let fetches = &self.history.traces[input].fetches;
        let fetches: Vec<_> = fetches
            .iter()
            .filter(|it| process_of(&it.1) == process_of(by) && it.0 <= *at)
            .collect();
        let Some((fetched, _)) = fetches.iter().rfind(|it| it.1 == *by) else {
            return NEVER_FETCHED;
        };
        let is_victim = self.trial.fired.iter().any(|(_, victim)| victim == by);
        if fetches.len() > 1 && !is_victim && send.is_none_or(|send| send.at < *fetched) {
            self.say(*fetched, format!("{by} fetched them again, and wrote no output for them"));
            return NOT_REDONE;
        }
        let is_transactional =
            self.baseline.history.traces[input].sends.iter().any(|it| it.is_transactional);
        match send.map(|send| (send.acks, send.result)) {
            _ if is_transactional => {
                if commit.is_transactional {
                    NO_REWIND
                } else {
                    OUTSIDE_TRANSACTION
                }
            }
            Some((Acks::None, _)) => WEAK_ACKS,
            Some((_, Some((_, error)))) if error.is_ok() => WEAK_ACKS,
            Some((_, Some((failed, _)))) if failed <= *at => IGNORED_ERROR,
            _ if is_sink => BEFORE_PROCESSING,
            // The instance lives on, and has given up a send that the client never put on the wire.
            _ if self.has_fault(&[Action::FatalError, Action::ServerError])
                && self.trial.fired.iter().any(|(it, _)| it.request == "Produce")
                && self.trial.exits == 0 =>
            {
                IGNORED_ERROR
            }
            _ if commits_after_acks(self.baseline, self.history)
                && commits_after_acks(self.baseline, &self.baseline.history) =>
            {
                HIGHEST_OFFSET
            }
            _ if self.is_processing_late() => BEFORE_PROCESSING,
            _ => BEFORE_ACK,
        }
    }

    /// Returns whether the lost inputs were waiting to be processed, and not only to be sent.
    fn is_processing_late(&self) -> bool {
        let usual = &self.baseline.history;
        let is_usual = usual.traces.iter().enumerate().any(|(input, trace)| {
            let times = usual.commit_past(input).zip(trace.sends.first());
            times.is_some_and(|(commit, send)| send.at.since(commit.at).as_millis() > 50)
        });
        let is_unsent = self.inputs.iter().any(|input| self.failed_send(*input).is_none());
        let is_held = self.has_fault(&[Action::Hold, Action::HoldAll, Action::BrokerCrash]);
        // A kill may come before the producer has sent what it has.
        let had_time = self.baseline.processes_slowly() || !self.has_fault(&[Action::Kill]);
        (is_usual && self.baseline.processes_slowly()) || (is_unsent && !is_held && had_time)
    }

    /// Tells that the affected inputs were fetched twice, and returns whether they were.
    fn say_refetch(&mut self) -> bool {
        let (input, trace) = (self.inputs[0], &self.history.traces[self.inputs[0]]);
        let usual = &self.baseline.history.traces[input].fetches;
        let again = trace.fetches.iter().enumerate().find_map(|(index, second)| {
            let is_same = |it: &&(Instant, Name)| process_of(&it.1) == process_of(&second.1);
            let before: Vec<&(Instant, Name)> =
                trace.fetches[..index].iter().filter(is_same).collect();
            (before.len() >= usual.iter().filter(is_same).count().max(1))
                .then(|| (before[0], second))
        });
        let Some(((first, one), (second, other))) = again else { return false };
        self.say(*first, format!("{one} fetched {}", records(self.inputs.len())));
        self.say(
            *second,
            format!("{other} fetched them again, because their offsets were not committed"),
        );
        true
    }

    fn duplication(&mut self, topic: &str) -> Cause {
        let trace = &self.history.traces[self.inputs[0]];
        let is_refetched = self.say_refetch();
        let is_zombie = self.has_fault(&[Action::Pause]);
        if topic == SINK {
            return if is_zombie { ZOMBIE } else { SINK_WRITE };
        }
        // In a pipeline, the first topic with too many records shows where they came from.
        let is_extra = |send: &&Send| {
            self.baseline.compare_one(&self.history.found, &(self.inputs[0], send.to.0.clone())).1
        };
        let topic = trace.sends.iter().find(is_extra).map_or(topic, |send| &send.to.0);
        let sends: Vec<&Send> = trace.sends.iter().filter(|send| *send.to.0 == *topic).collect();
        let (Some(first), Some(last)) = (sends.first(), sends.last()) else { return REPROCESSING };
        let is_acked = first.result.is_some_and(|(_, error)| error.is_ok());
        let result = if is_acked {
            ""
        } else {
            ", and got no acknowledgment although the broker wrote them"
        };
        let some = if is_refetched { "their output".into() } else { records(self.inputs.len()) };
        self.say(first.at, format!("{} sent {some} to {topic}{result}", first.by));
        self.say(last.at, format!("{} wrote the same output to {topic} again", last.by));
        let mut commits =
            self.history.commits.iter().filter(|it| process_of(&it.by) == process_of(&first.by));
        match (first.is_transactional, is_refetched) {
            (true, _) if !commits.any(|it| it.is_transactional) => OUTSIDE_TRANSACTION,
            _ if is_zombie && first.by != last.by => ZOMBIE,
            (true, _) => ABORT_ASSUMED,
            (false, true) => REPROCESSING,
            (false, false) if first.is_idempotent || is_acked => RESEND,
            (false, false) => NOT_IDEMPOTENT,
        }
    }

    fn reordering(&mut self, topic: &str) -> Cause {
        let sends =
            self.history.traces[self.inputs[0]].sends.iter().filter(|send| *send.to.0 == *topic);
        let sends: Vec<&Send> = sends.collect();
        let Some(last) = sends.iter().find(|send| send.is_written).or(sends.last()) else {
            return CONCURRENT;
        };
        let is_retry = sends[0].at < last.at && sends[0].by == last.by;
        if is_retry {
            self.say(
                sends[0].at,
                format!(
                    "{} sent a record to {topic}, and further records before it had a response",
                    last.by
                ),
            );
        }
        self.say(
            last.at,
            format!("{} wrote a record to {topic} after a later one with the same key", last.by),
        );
        match is_retry {
            true if !last.is_idempotent => NOT_IDEMPOTENT,
            _ if self.has_fault(&[Action::Pause]) => ZOMBIE,
            _ => CONCURRENT,
        }
    }

    /// Explains a sink whose tokens are unknown.
    fn failed_check(&mut self) -> Cause {
        let usual = &self.baseline.history.traces;
        let again =
            |input: &usize| self.history.traces[*input].fetches.len() > usual[*input].fetches.len();
        self.inputs = (0..usual.len()).filter(again).collect();
        let is_refetched = !self.inputs.is_empty() && self.say_refetch();
        let after_commit = self
            .trial
            .fired
            .iter()
            .any(|(fault, _)| fault.request == "OffsetCommit" && fault.when != When::Before);
        if self.has_fault(&[Action::Pause]) {
            ZOMBIE
        } else if is_refetched && !after_commit {
            SINK_WRITE
        } else {
            let fault = self.trial.notes.first().map_or(Instant::FAR, |note| note.at);
            if let Some(Commit { at, by, of: (topic, index), offset, .. }) =
                self.history.commits.iter().rfind(|it| it.at <= fault)
            {
                self.say(*at, format!("{by} committed offset {offset} of {topic}-{index}"));
            }
            BEFORE_PROCESSING
        }
    }
}

/// Returns whether each commit came after the acknowledgment for the last input that it covers.
fn commits_after_acks(baseline: &Baseline, history: &History) -> bool {
    let each = history.commits.iter().filter_map(|commit| {
        let last = (commit.of.clone(), commit.offset - 1);
        let input = history.traces.iter().position(|trace| trace.places.contains(&last))?;
        let is_own = |send: &&Send| process_of(&send.by) == process_of(&commit.by);
        baseline.history.traces[input].sends.iter().find(is_own)?;
        let mut results =
            history.traces[input].sends.iter().filter(is_own).filter_map(|send| send.result);
        Some(results.any(|(at, error)| error.is_ok() && at <= commit.at))
    });
    each.min() == Some(true)
}
