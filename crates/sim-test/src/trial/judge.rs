//! Decides when a trial is over.

use std::collections::BTreeSet;
use std::time::Duration;

use nix::sys::signal::Signal;
use seedlog::ids::TopicName;
use seedlog::time::Instant;
use seedlog_sim_cluster::scenario::claims::ClaimKind;

use super::{End, Note, Trial};
use crate::baseline::{Baseline, Difference, count_with_output, longest_gap};
use crate::history::{Name, Partition, SINK, process_of};
use crate::process::{COMMAND_TIMEOUT, describe};

const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// How long the run without faults waits for a commit. Clients commit every 5 s by default.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(6);
/// How long it waits for the first connection, fetch or output.
const START_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_FAILED_STARTS: u32 = 3;

/// How long a trial waits, derived from the speed of the application.
pub struct Limits {
    /// The idle time after which no further output is expected.
    pub quiet: Duration,
    /// The idle time before an input counts as lost if no running instance has fetched it.
    pub short: Duration,
    /// The same if a running instance has, and may still be working on it.
    pub long: Duration,
    /// The time in which a commit is due.
    pub hold: Duration,
    /// The idle time after which the application counts as stalled.
    pub stall: Duration,
}

/// The result of the check command.
pub struct Checked {
    started: Instant,
    /// The number of tokens that it printed.
    tokens: usize,
    /// How it failed, with its last line.
    pub failure: Option<String>,
}

impl Trial<'_> {
    pub(super) fn limits(&self) -> Limits {
        let secs = Duration::from_secs;
        let of = |baseline: &Baseline| (baseline.gap, baseline.commit_delay, baseline.startup);
        let (gap, commit, startup) = self.baseline.map(of).unwrap_or_default();
        let least = if self.context.test.spec.check.is_some() { 500 } else { 300 };
        let quiet = Duration::from_millis(least).max(gap * 3);
        let long = self.context.test.idle.max(quiet * 2) * if self.is_rerun { 2 } else { 1 };
        let hold = secs(2).max(commit + secs(1)).max(quiet);
        let short = match self.context.test.spec.idle {
            Some(_) => long,
            None => quiet.max(secs(if self.is_rerun { 3 } else { 1 })),
        };
        Limits { quiet, short, long, hold, stall: secs(10).max(long + hold).max(startup * 4) }
    }

    pub(super) fn have_all_started(&self) -> bool {
        self.missing_process().is_none()
            && self.running().all(|it| self.history.started.contains(it))
    }

    /// Returns each process that commits offsets of a topic, with the highest offset of its groups.
    fn committed(&self, (topic, index): &Partition) -> Vec<(&str, i64)> {
        let own = &self.history.groups;
        let usual = self
            .baseline
            .iter()
            .flat_map(|it| &it.history.groups)
            .filter(|it| !own.contains_key(it.0));
        let offset =
            |group: &Name| self.driver.session.run.watch.coordinators.offset(group, topic, *index);
        let each = own.iter().chain(usual).filter(|((_, read), _)| read == topic);
        each.map(|((process, _), groups)| {
            (&**process, groups.iter().filter_map(offset).max().map_or(0, |it| it.0))
        })
        .collect()
    }

    /// Returns a partition with records that a process has neither committed nor, unless
    /// `needs_commit`, fetched with a running instance.
    pub(super) fn unread(&self, needs_commit: bool) -> Option<&Partition> {
        let mut cursors = self.history.cursors.iter().filter(|(_, cursor)| cursor.end > 0);
        let found = cursors.find(|(partition, cursor)| {
            let mut readers = self.committed(partition);
            if readers.is_empty() && partition.0 == self.context.test.input {
                readers.push(("", 0));
            }
            readers.iter().any(|(process, offset)| {
                let mut own =
                    self.running().filter(|it| process.is_empty() || process_of(it) == *process);
                let position =
                    |it: &Name| self.history.fetches.get(&(it.clone(), (*partition).clone()));
                let has_fetched =
                    own.any(|it| position(it).is_some_and(|(_, at)| *at >= cursor.end));
                *offset < cursor.end && (needs_commit || !has_fetched)
            })
        });
        found.map(|(partition, _)| partition)
    }

    /// Returns whether the application has all records so far, and its writes are decided.
    pub(super) fn is_caught_up(&self, needs_commit: bool) -> bool {
        self.feeder.is_done()
            && !self.history.is_pending
            && self.have_all_started()
            && self.unread(needs_commit).is_none()
    }

    /// Returns whether every process that reads the token of an input has committed past it.
    fn is_passed(&self, input: usize) -> bool {
        let places = self.history.traces[input].places.iter();
        let passed: Vec<bool> = places
            .flat_map(|(of, offset)| self.committed(of).into_iter().map(move |it| it.1 > *offset))
            .collect();
        !passed.is_empty() && passed.iter().all(|it| *it)
    }

    /// Runs the check command again and again, and counts a change of its result as progress.
    fn check(&mut self) -> Result<(), String> {
        let test = self.context.test;
        let Some(command) = &test.spec.check else { return Ok(()) };
        let Some((started, group)) = &mut self.checking else {
            if self.checked.as_ref().is_none_or(|it| self.now >= it.started + CHECK_INTERVAL) {
                let group = self.context.workspace.start_script(
                    command,
                    test,
                    &self.parameters(&self.bootstrap),
                )?;
                self.checking = Some((self.now, group));
            }
            return Ok(());
        };
        let Some((status, stdout)) = group.output() else {
            let is_late = self.now.since(*started) > COMMAND_TIMEOUT;
            return if is_late {
                Err("check: the command did not end within 30 s".into())
            } else {
                Ok(())
            };
        };
        let printed = String::from_utf8_lossy(&stdout);
        let last = group
            .log
            .lines()
            .pop()
            .map(|(_, line)| line)
            .or(printed.lines().last().map(Into::into));
        let last: String = last
            .iter()
            .flat_map(|it| ": ".chars().chain(it.chars()))
            .filter(|it| !it.is_control())
            .take(200)
            .collect();
        let failure = (!status.success()).then(|| format!("{}{last}", describe(status)));
        let count = self.context.inputs.len();
        let checked = Checked {
            started: *started,
            tokens: self.context.sequence.tokens(&stdout).filter(|it| *it < count).count(),
            failure,
        };
        // The text around the tokens may change with every run, as a time does.
        let result = |it: &Checked| (it.failure.is_some(), it.tokens);
        if self.checked.as_ref().is_none_or(|it| result(it) != result(&checked)) {
            self.history.active = self.now;
        }
        let sink = TopicName::from(SINK);
        self.history.found.retain(|(_, topic), _| *topic != sink);
        for line in stdout.split(|byte| *byte == b'\n') {
            for input in self
                .context
                .sequence
                .tokens(line)
                .filter(|it| *it < count)
                .collect::<BTreeSet<usize>>()
            {
                self.history.found.entry((input, sink.clone())).or_default().push(0);
            }
        }
        (self.checked, self.checking) = (Some(checked), None);
        Ok(())
    }

    /// Returns the end of the trial once it is known.
    pub(super) fn judge(&mut self) -> Result<Option<End>, String> {
        let is_fed = self.feeder.written == self.context.inputs.len() && self.are_faults_over;
        let is_settled =
            is_fed && !self.injections.iter().any(|it| it.is_active()) && self.is_caught_up(false);
        if is_settled {
            self.check()?;
        }
        // The sink is known to be unchanged only until the last check began.
        let known = self
            .context
            .test
            .spec
            .check
            .as_ref()
            .map(|_| self.checked.as_ref().map_or(Instant::ZERO, |it| it.started));
        let settled = is_settled.then(|| known.unwrap_or(self.now).since(self.history.active));
        let Some(baseline) = self.baseline else { return Ok(self.judge_baseline(settled)) };
        let limits = self.limits();
        if let Some(idle) = settled.filter(|idle| *idle >= limits.quiet) {
            let difference =
                baseline.compare(self.context.test, self.context.inputs, &self.history);
            if self.required_idle_time(&difference).is_some_and(|needed| idle >= needed) {
                return Ok(Some(End::Judged(difference)));
            }
        }
        if self.now.since(self.began)
            > (baseline.duration * 5).max(limits.stall * 4) + START_TIMEOUT
        {
            return Ok(Some(End::Stalled("the application did not finish in time".into())));
        }
        let stall =
            if self.have_all_started() { limits.stall } else { limits.stall.max(START_TIMEOUT) };
        if baseline.history.groups.is_empty()
            && self.history.groups.is_empty()
            && settled.is_some_and(|idle| idle >= limits.long.max(COMMIT_TIMEOUT))
        {
            let why = self.why_unfinished();
            return Ok(Some(End::Stalled(format!(
                "{why}; the application commits no offsets, so a loss cannot be proven"
            ))));
        }
        if self.now.since(self.history.active) < stall
            || self.injections.iter().any(|it| it.is_active())
        {
            return Ok(None);
        }
        if std::mem::replace(&mut self.was_restarted, true) {
            return Ok(Some(End::Stalled(self.why_unfinished())));
        }
        // A health check would do the same. It also makes a client commit without its timer.
        for name in self.running().cloned().collect::<Vec<Name>>() {
            let text = format!(
                "{name} made no progress for {} s, and got SIGTERM",
                limits.stall.as_secs()
            );
            self.notes.push(Note::new(self.now, text));
            self.signal(&name, Signal::SIGTERM);
        }
        Ok(None)
    }

    /// Returns the idle time after which a difference is final, or `None` if the application may
    /// still make up for it.
    fn required_idle_time(&self, difference: &Difference) -> Option<Duration> {
        let (test, limits) = (self.context.test, self.limits());
        if self.checked.as_ref().is_some_and(|it| it.failure.is_some()) {
            return self.is_caught_up(true).then_some(limits.long);
        }
        if difference.lost.is_empty() {
            return Some(limits.quiet);
        }
        if !difference.exceeds(test, ClaimKind::Lost) {
            return Some(limits.short);
        }
        let mut fetches =
            difference.lost.iter().flat_map(|(input, _)| &self.history.traces[*input].fetches);
        // A file may hold the work of a dead instance, as an outbox does.
        let has_files = self.directory.read_dir().is_ok_and(|mut files| files.next().is_some());
        let needed = if has_files || fetches.any(|(_, by)| self.is_alive(by)) {
            limits.long
        } else {
            limits.short
        };
        difference.lost.iter().all(|(input, _)| self.is_passed(*input)).then_some(needed)
    }

    /// Ends the run without faults, which has nothing to be compared with.
    fn judge_baseline(&self, settled: Option<Duration>) -> Option<End> {
        let (test, limits) = (self.context.test, self.limits());
        if self.failed_starts >= MAX_FAILED_STARTS {
            let last = self.notes.last().map_or("", |note| &note.what);
            return Some(End::Stalled(format!(
                "the application keeps exiting before it reads a record: {last}"
            )));
        }
        let done = count_with_output(test, &self.history.found);
        let is_checked = self.checked.as_ref().map(|it| it.failure.is_none());
        if let Some(idle) = settled.filter(|idle| *idle >= limits.quiet)
            && is_checked.unwrap_or(done > 0)
        {
            // Inputs without an output are filtered, unless the application is slow.
            let is_whole = done == self.context.inputs.len() || done == 0;
            let needed = (longest_gap(&self.history) * 3).max(if is_whole {
                limits.quiet
            } else {
                limits.long
            });
            let commit = if is_whole || self.history.commits.is_empty() {
                COMMIT_TIMEOUT
            } else {
                COMMIT_TIMEOUT * 2
            };
            if idle >= needed && (self.is_caught_up(true) || idle >= commit) {
                return Some(End::Judged(Difference::default()));
            }
        }
        let least = if self.ready.is_some() && self.have_all_started() {
            COMMIT_TIMEOUT * 5 / 2
        } else {
            START_TIMEOUT
        };
        let timeout = least.max(test.idle * 3).max(longest_gap(&self.history) * 4);
        (self.now.since(self.history.active) >= timeout)
            .then(|| End::Stalled(self.why_unfinished()))
    }

    /// Says how far the application has come.
    pub(super) fn why_unfinished(&self) -> String {
        let (test, history) = (self.context.test, &self.history);
        let topics = |all: BTreeSet<&TopicName>| {
            all.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
        };
        let done = count_with_output(test, &history.found);
        if history.connected.is_none() {
            let hint =
                "it must use the address in KAFKA_BOOTSTRAP_SERVERS or {bootstrap}, or pass --port";
            format!("the application never connected; {}", self.notice.as_deref().unwrap_or(hint))
        } else if self.ready.is_none() {
            let others = topics(history.fetches.keys().map(|(_, (topic, _))| topic).collect());
            let others =
                if others.is_empty() { others } else { format!("; it fetched from {others}") };
            format!("the application never fetched from {}{others}", test.input)
        } else if let Some((topic, index)) = self.unread(false) {
            format!("the application did not read {topic}-{index} to its end")
        } else if history.is_pending {
            "the application left a transaction open".into()
        } else if let Some(failure) = self.checked.as_ref().and_then(|it| it.failure.as_ref()) {
            format!("the check command {failure}")
        } else if !self.have_all_started() {
            "an instance did not start".into()
        } else if done == 0 && !test.outputs.is_empty() {
            let others = topics(
                history.found.keys().map(|(_, it)| it).filter(|it| **it != test.input).collect(),
            );
            let mut cursors =
                history.cursors.iter().filter(|((topic, _), _)| test.outputs.contains(topic));
            let outputs = topics(test.outputs.iter().collect());
            if cursors.any(|(_, cursor)| cursor.has_others) {
                format!(
                    "no record in {outputs} contains the token of an input as text; decode them \
                     with --check"
                )
            } else if others.is_empty() {
                format!("the application produced nothing in {outputs}")
            } else {
                format!("the application produced nothing in {outputs}; it wrote to {others}")
            }
        } else if done == history.traces.len() {
            "the application had written everything, but had not committed it".into()
        } else {
            format!(
                "{} of {} inputs have an output, and no commit has passed the others",
                done,
                history.traces.len()
            )
        }
    }
}
