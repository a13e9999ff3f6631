//! Delivers one event at a time, and applies the resulting effects.

use std::hash::Hash;
use std::sync::Arc;

use seedlog::event::Event as Noted;
use seedlog::ids::{ConnId, CorrelationId};
use seedlog::machine::{Effect, Effects, Input};
use seedlog::message::{Request, Response};
use seedlog::time::{Duration, Instant};

use super::connection::{ConnectionRef, Message, Side};
use super::crash_point::is_write;
use super::digest::{ContentHash, DigestStep};
use super::event::Event;
use super::observer::{Lifecycle, Observer};
use super::{Node, ProcessId, Stepped, World};

/// This many events without time advancing indicate a livelock.
const MAX_EVENTS_AT_SAME_TIME: u64 = 1_000_000;

/// A deadline at or after this time is treated as no deadline.
const NEVER: Instant = Instant::from_nanos(1 << 62);

impl<N: Node> World<N> {
    /// Stops computing the digest, which is then meaningless. The run does not change.
    pub fn skip_digest(&mut self) {
        self.has_digest = false;
    }

    /// Makes processes check their own state only at every event whose number is a multiple of
    /// `interval`, a power of two, or never.
    pub fn set_self_checks(&mut self, interval: Option<u64>) {
        self.self_checks = interval.map(|interval| interval - 1);
    }

    fn request_hash(&self, request: &Request) -> ContentHash {
        if self.has_digest { ContentHash::of_request(request) } else { ContentHash::NONE }
    }

    fn response_hash(&self, response: &Response) -> ContentHash {
        if self.has_digest { ContentHash::of_response(response) } else { ContentHash::NONE }
    }

    /// Advances time to the next event and delivers it.
    pub fn step(&mut self, observer: &mut impl Observer<N>) -> Stepped {
        self.step_until(Instant::FAR, observer).unwrap_or(Stepped::Idle)
    }

    /// Delivers the next event if it is due by `end`. Otherwise returns `None`.
    pub fn step_until(&mut self, end: Instant, observer: &mut impl Observer<N>) -> Option<Stepped> {
        while let Some((at, event)) = self.queue.pop_until(end.as_nanos()) {
            let event = std::mem::take(event);
            let at = Instant::from_nanos(at);
            if at > self.time {
                self.time = at;
                self.events_at_same_time = 0;
                if self.has_timed_delays {
                    self.reseed_for_current_time();
                }
            }
            // Control events are not in the digest, because a replay has different ones.
            if let Event::Control(token) = event {
                return Some(Stepped::Control(token));
            }
            let receiver =
                if let Event::Message { connection, sender, is_copy, number, message } = event {
                    self.receive(connection, sender, is_copy, number, message, observer)
                } else if let Event::Inbox { process, incarnation } = event {
                    self.next_in_inbox(process, incarnation, observer)
                } else {
                    self.input_for(event).and_then(|(process, input)| {
                        self.deliver_or_queue(process, input, None, observer)
                    })
                };
            if let Some(process) = receiver {
                return Some(Stepped::Delivered(process));
            }
        }
        None
    }

    /// Steps until `duration` has passed, including events at the very end. Control events are
    /// ignored, so this is only for tests and tools that schedule none.
    pub fn run_for(&mut self, duration: Duration, observer: &mut impl Observer<N>) {
        let end = self.time + duration;
        while self.step_until(end, observer).is_some() {}
        self.time = self.time.max(end);
    }

    /// Applies effects on behalf of a process whose decisions are made outside the world. This is
    /// one event, which observers see as a `Wake`.
    ///
    /// # Panics
    /// If the process is down or paused.
    pub fn emit(&mut self, process: ProcessId, effects: Effects, observer: &mut impl Observer<N>) {
        assert!(self.is_up(process) && !self.is_paused(process), "the process is not running");
        self.events += 1;
        let mut step = DigestStep::default();
        (process.0, self.time).hash(&mut step);
        observer.delivered(self, process, &Input::Wake);
        self.apply_effects(process, step, effects, observer);
    }

    /// Converts an event to an input. Returns `None` if the event is outdated or has no input.
    #[inline(never)]
    fn input_for(&mut self, event: Event) -> Option<(ProcessId, Input)> {
        match event {
            Event::Wake { process, token } => self.wake(process, token),
            Event::Dial { connection, attempt } => {
                self.dial(connection, attempt);
                None
            }
            Event::Opened { connection } => self.opened(connection),
            Event::Refused { connection } => self.refused(connection),
            Event::Broken { connection } => {
                self.reset_connection(connection);
                None
            }
            Event::Call { process, call, op } => Some((process, Input::Call { call, op })),
            Event::Flushed { process, incarnation_id, log, upto, writes } => {
                self.flushed(process, incarnation_id, log, upto, writes)
            }
            Event::Saved { process, incarnation_id, file } => {
                self.saved(process, incarnation_id, file)
            }
            Event::Input { process, incarnation, input } => {
                self.finished(process, incarnation, input)
            }
            Event::Taken | Event::Message { .. } | Event::Inbox { .. } | Event::Control(_) => None,
        }
    }

    /// Delivers a message at the other end of its connection. For speed, it takes the fields
    /// instead of an [`Event`]. See [`super::queue::Queue::push_with`].
    #[inline]
    fn receive(
        &mut self,
        name: ConnectionRef,
        sender: Side,
        is_copy: bool,
        number: u32,
        message: Message,
        observer: &mut impl Observer<N>,
    ) -> Option<ProcessId> {
        let (process, conn) = self.arrive(name, sender, is_copy, number, &message)?;
        match message {
            Message::Request(correlation, request, content_hash) => {
                let input = Input::Request { from: conn, correlation, request };
                self.deliver_or_queue(process, input, Some(content_hash), observer)
            }
            Message::Response(correlation, response, content_hash) => {
                let input = Input::Response { conn, correlation, response };
                self.deliver_or_queue(process, input, Some(content_hash), observer)
            }
            Message::Fin => self.deliver_or_queue(process, Input::Closed { conn }, None, observer),
        }
    }

    /// Delivers an input, or queues it if the process is paused or has older inputs.
    fn deliver_or_queue(
        &mut self,
        process: ProcessId,
        input: Input,
        content_hash: Option<ContentHash>,
        observer: &mut impl Observer<N>,
    ) -> Option<ProcessId> {
        let slot = &mut self.processes[process.index()];
        slot.node.as_ref()?;
        if slot.is_paused || !slot.inbox.is_empty() {
            slot.inbox.push_back(input);
            return None;
        }
        self.deliver(process, input, content_hash, observer);
        Some(process)
    }

    #[inline(always)]
    fn deliver(
        &mut self,
        process: ProcessId,
        input: Input,
        content_hash: Option<ContentHash>,
        observer: &mut impl Observer<N>,
    ) {
        self.events += 1;
        self.events_at_same_time += 1;
        let slot = &mut self.processes[process.index()];
        let name = &slot.name;
        assert!(
            self.events_at_same_time < MAX_EVENTS_AT_SAME_TIME,
            "livelock: {name} keeps waking itself without time advancing"
        );
        let clock = &mut slot.clock;
        let now = clock.read(self.time);
        if !clock.unseen.is_empty() {
            clock.unseen.drain(..).for_each(|fault| self.faults.count(fault));
        }
        if let Input::Lost { log } = &input {
            let disk = &mut self.processes[process.index()].disk;
            Arc::make_mut(disk).fenced.retain(|fenced| fenced != log);
        }
        let mut step = DigestStep::default();
        if self.has_digest {
            (process.0, now).hash(&mut step);
            step.input(&input, content_hash);
        }
        observer.delivered(self, process, &input);
        let mut out = std::mem::take(&mut self.out);
        let node = self.processes[process.index()].node.as_mut().expect("the process is up");
        node.step(now, input, &mut out);
        if self.self_checks.is_some_and(|mask| self.events & mask == 0) {
            node.check();
        }
        self.apply_effects(process, step, out, observer);
    }

    /// Applies the effects of a step or a start in order. `step` already has the hash of the input.
    pub(super) fn apply_effects(
        &mut self,
        process: ProcessId,
        mut step: DigestStep,
        mut out: Effects,
        observer: &mut impl Observer<N>,
    ) {
        let crash = self.crash_point.and_then(|_| self.cut_short(&mut out));
        observer.effects(self, process, out.as_slice());
        let mut halts = false;
        for effect in out.drain() {
            // Message content is hashed once, below. Report-only notes and segment rolls are not in
            // the digest, because they do not affect the run.
            let is_aside =
                matches!(&effect, Effect::Note(Noted::Application(note)) if note.is_aside());
            let is_aside = is_aside || matches!(effect, Effect::Roll { .. });
            let is_message = matches!(effect, Effect::Send { .. } | Effect::Respond { .. });
            if self.has_digest && !is_aside && !is_message {
                step.effect(&effect);
            }
            match effect {
                Effect::Send { conn, correlation, request } => {
                    let content_hash = self.request_hash(&request);
                    step.request(conn, correlation, content_hash);
                    self.send(process, conn, || {
                        Message::Request(correlation, request, content_hash)
                    });
                }
                Effect::Respond { to, correlation, response } => {
                    let content_hash = self.response_hash(&response);
                    step.response(to, correlation, content_hash);
                    self.respond(process, to, correlation, response, content_hash);
                }
                Effect::Connect { conn, to } => self.connect(process, conn, &to),
                Effect::Close { conn } => self.close(process, conn),
                Effect::Return { call, outcome } => {
                    observer.returned(self, process, call, &outcome);
                }
                // These need no action. Observers have seen the notes, and only the real runtime
                // limits requests per connection and stores segments in files.
                Effect::Served { .. } | Effect::Note(_) | Effect::Roll { .. } => {}
                Effect::Halt => {
                    halts = true;
                    break;
                }
                stored @ (Effect::Create { .. }
                | Effect::Append { .. }
                | Effect::Flush { .. }
                | Effect::Truncate { .. }
                | Effect::Trim { .. }
                | Effect::Rewrite { .. }
                | Effect::Remove { .. }
                | Effect::Save { .. }
                | Effect::Delete { .. }
                | Effect::Load { .. }) => {
                    self.writes += u64::from(is_write(&stored));
                    self.store(process, stored);
                }
            }
        }
        self.out = out;
        self.digest.join(step);
        if let Some((before, image)) = crash {
            self.crash_in_step(process, before, image, observer);
        } else if halts {
            self.end(process, Lifecycle::Halted, observer);
        } else {
            let slot = &mut self.processes[process.index()];
            slot.alarm.deadline = slot.node.as_ref().and_then(N::deadline);
            self.arm(process);
        }
    }

    /// Sends a response, with stored ranges replaced by the current bytes on disk.
    #[inline(always)]
    fn respond(
        &mut self,
        process: ProcessId,
        to: ConnId,
        correlation: CorrelationId,
        mut response: Arc<Response>,
        mut content_hash: ContentHash,
    ) {
        if self.resolve(process, &mut response) {
            content_hash = self.response_hash(&response);
        }
        self.send(process, to, || Message::Response(correlation, response, content_hash));
    }

    /// Schedules a wake-up at the deadline of the process. An earlier wake-up is kept, because it
    /// checks the deadline again.
    pub(super) fn arm(&mut self, process: ProcessId) {
        let slot = &mut self.processes[process.index()];
        let Some(deadline) = slot.alarm.deadline.filter(|_| !slot.is_paused) else { return };
        let Some(at) = slot.clock.when(deadline, self.time).filter(|at| *at < NEVER) else {
            return;
        };
        if slot.alarm.at.is_none_or(|set| at < set) {
            slot.alarm.at = Some(at);
            slot.alarm.token = slot.alarm.token.wrapping_add(1);
            let token = slot.alarm.token;
            self.push(at, Event::Wake { process, token });
        }
    }

    /// Cancels and reschedules the wake-up after a clock change.
    pub(super) fn rearm(&mut self, process: ProcessId) {
        let alarm = &mut self.processes[process.index()].alarm;
        if !alarm.is_first {
            alarm.at = None;
            alarm.token = alarm.token.wrapping_add(1);
        }
        self.arm(process);
    }

    fn wake(&mut self, process: ProcessId, token: u32) -> Option<(ProcessId, Input)> {
        let slot = &mut self.processes[process.index()];
        if slot.alarm.token != token {
            return None;
        }
        slot.alarm.at = None;
        if slot.node.is_none() || slot.is_paused {
            return None;
        }
        if std::mem::take(&mut slot.alarm.is_first) {
            return Some((process, Input::Wake));
        }
        let deadline = slot.alarm.deadline?;
        if slot.clock.read(self.time).mono >= deadline {
            return Some((process, Input::Wake));
        }
        self.arm(process);
        None
    }

    /// Delivers the oldest input that was queued during a pause.
    #[cold]
    fn next_in_inbox(
        &mut self,
        process: ProcessId,
        incarnation: u32,
        observer: &mut impl Observer<N>,
    ) -> Option<ProcessId> {
        let slot = &mut self.processes[process.index()];
        if slot.incarnation != incarnation || slot.is_paused {
            return None;
        }
        let input = slot.inbox.pop_front()?;
        if !slot.inbox.is_empty() {
            self.push(self.time, Event::Inbox { process, incarnation });
        }
        self.deliver(process, input, None, observer);
        Some(process)
    }
}
