//! Stops a rerun to look into the application: for a thread dump, or for the user's debugger.

use std::collections::BTreeSet;
use std::time::Duration;

use nix::unistd::Pid;
use seedlog::time::Instant;
use seedlog_judge::trial::{RequestDump, Runtime};
use seedlog_scheduler::{Activity, Controller};

use super::Driver;
use crate::code::starts_stack;
use crate::debugger::{Pace, Packet, Response, Streams};
use crate::dependency::HeldCall;
use crate::diagnosis::{Passed, RequestType, SentRequest};
use crate::history::History;
use crate::instance::Instance;
use crate::process::parent::{self, Query};
use crate::spec::Inspection;
use crate::trial::error::{Stall, Stop};

/// The time in which the sender of a call begins to wait for the response.
const SETTLE_TIME: Duration = Duration::from_millis(20);
const DUMP_TIME: Duration = Duration::from_secs(2);
/// A thread that has spun is delayed for seconds, and may be the one that prints the dump.
const MAX_DUMP_WAITS: usize = 6;
/// A rerun that differs from its trial may send a request this much later, from another instance.
const MAX_LATENESS: Duration = Duration::from_secs(60);
/// The debugger gets the trial at least this long before the input arrives. More than this does not
/// pass between two looks, unless it is skipped.
const LEAD_TIME: Duration = Duration::from_millis(2);

/// The connections of the debugger to an instance.
pub struct Attachment {
    port: u16,
    streams: Streams,
    /// The numbers of the connections so far.
    known: BTreeSet<usize>,
}

/// Returns the instance from which the cluster has got a request. The proxies hold a call
/// themselves.
fn sender_of<'a>(history: &'a History, request: &'a SentRequest) -> Option<&'a Instance> {
    match &request.kind {
        RequestType::Commit => {
            let Passed { partition, offset } = request.passed.as_ref()?;
            let sent = history.clients.get(&request.by)?.sent_offsets.get(partition)?;
            (sent > offset).then_some(&request.by)
        }
        RequestType::Send(topic) => {
            let inputs = request.inputs.iter().filter(|input| **input < history.inputs().len());
            let batches = inputs.flat_map(|input| history.batches_of(*input));
            let mut senders = batches.filter(|batch| batch.to.topic == *topic).map(|it| &it.by);
            senders.find(|sender| sender.process() == request.by.process())
        }
        RequestType::Call(_) => None,
    }
}

impl Driver<'_> {
    /// Ends the trial with a thread dump if the test asks for one.
    pub(super) fn on_hang(&mut self) -> Result<(), Stall> {
        self.instances.note_runtimes();
        if !matches!(self.context.test.inspection, Some(Inspection::Hang)) {
            return Ok(());
        }
        self.instances.groups().for_each(|(_, group)| _ = group.dump_threads(None));
        std::thread::sleep(DUMP_TIME);
        Err(Stall::NoProgress)
    }

    /// Ends the trial with a dump once the request of the test waits for its response. The cluster
    /// responds to nothing meanwhile.
    pub(super) fn dump_at_request(&mut self) -> Result<(), Stop> {
        let Some(Inspection::Request { request, .. }) = &self.context.test.inspection else {
            return Ok(());
        };
        let (by, thread) = if let Some(HeldCall { by, thread }) = self.proxies.held_call() {
            std::thread::sleep(SETTLE_TIME);
            (by, thread.map(Pid::from_raw))
        } else if let Some(by) = sender_of(self.trial.history(), request) {
            (by.clone(), None)
        } else if self.cluster.now() > request.at + MAX_LATENESS {
            return Err(Stop::Aborted);
        } else {
            return Ok(());
        };
        let group = self.instances.group(&by).ok_or(Stop::Aborted)?;
        let since = self.clock.now();
        let sender = group.dump_threads(thread);
        for _ in 0..MAX_DUMP_WAITS {
            std::thread::sleep(DUMP_TIME);
            if group.log.lines().iter().any(|(at, line)| *at >= since && starts_stack(line)) {
                break;
            }
        }
        let at = self.cluster.time_of(since);
        self.instances.observations.dump = Some(RequestDump { at, by, sender });
        Err(Stop::Aborted)
    }

    fn attach(&self, instance: &Instance, runtime: Runtime) -> Result<Attachment, Stop> {
        let port = self.instances.agent_port(instance, runtime).ok_or(Stop::Aborted)?;
        Ok(Attachment { port, streams: Streams::default(), known: BTreeSet::new() })
    }

    /// Serves the debugger once the time up to `next` may bring the input. Returns when the clock
    /// may run, and says whether the application has run meanwhile.
    pub(super) fn serve_debugger(
        &mut self,
        scheduler: &Controller,
        next: Instant,
    ) -> Result<bool, Stop> {
        let Some(Inspection::Arrival { arrival, runtime }) = &self.context.test.inspection else {
            return Ok(false);
        };
        let mut attachment = match self.attachment.take() {
            Some(attachment) => attachment,
            None if next + LEAD_TIME < arrival.at => return Ok(false),
            None => self.attach(&arrival.instance, *runtime)?,
        };
        let mut has_run = false;
        let mut refused = Vec::new();
        while !scheduler.is_aborted() {
            refused.extend(attachment.streams.receive());
            let query = Query::Debugger(std::mem::take(&mut refused));
            let Response { packets, pace } =
                parent::ask::<Option<_>>(&query).flatten().ok_or(Stop::Aborted)?;
            if packets.is_empty() && pace == Pace::Runs {
                break;
            }
            for packet @ &Packet { connection, .. } in &packets {
                if attachment.known.insert(connection) && !packet.bytes.is_empty() {
                    match self.instances.connect_to_agent(&arrival.instance, attachment.port) {
                        Some(stream) => drop(attachment.streams.0.insert(connection, stream)),
                        None => refused.push(Packet { connection, bytes: Vec::new() }),
                    }
                }
                attachment.streams.send(packet);
            }
            if let Pace::Steps(time) = pace {
                std::thread::sleep(time);
            }
            scheduler.idle(Activity::Debugged);
            has_run = true;
        }
        self.attachment = Some(attachment);
        Ok(has_run)
    }
}
