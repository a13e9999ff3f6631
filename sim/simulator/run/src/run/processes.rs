//! Applies actions to processes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::ids::CallId;
use seedlog::op::Op;
use seedlog_cluster::cluster::Process;
use seedlog_cluster::scenario::script::Role;
use seedlog_world::{ProcessId, World};

use super::Watch;
use crate::workload::Workload;

pub fn crash(process: ProcessId, world: &mut World<Process>, watch: &mut Watch) {
    if world.is_up(process) {
        world.crash(process, watch);
    }
}

/// Starts a process that is down, or resumes one that is paused.
pub fn start(process: ProcessId, world: &mut World<Process>, watch: &mut Watch) {
    if world.is_up(process) {
        resume(process, world, watch);
    } else {
        world.start(process, watch);
    }
}

pub fn pause(process: ProcessId, world: &mut World<Process>, watch: &mut Watch) {
    if world.is_up(process) && !world.is_paused(process) {
        world.pause(process, watch);
    }
}

pub fn resume(process: ProcessId, world: &mut World<Process>, watch: &mut Watch) {
    if world.is_paused(process) {
        world.resume(process, watch);
    }
}

/// Resets all connections of a process.
pub fn reset(process: ProcessId, world: &mut World<Process>) {
    for other in world.processes() {
        if other != process {
            world.reset(process, other);
        }
    }
}

/// Controlled shutdowns.
#[derive(Clone, Debug, Default)]
pub struct Shutdowns {
    /// The number of shutdowns so far, which is the call id of the latest.
    begun: u64,
    /// For each process, the incarnation that is shutting down or did so last.
    last: BTreeMap<ProcessId, u32>,
    /// Processes to start as soon as they are down.
    start_next: BTreeSet<ProcessId>,
}

impl Shutdowns {
    /// Starts a controlled shutdown of a broker, application, producer or group member. Crashes any
    /// other process.
    pub fn begin(
        &mut self,
        process: ProcessId,
        world: &mut World<Process>,
        watch: &mut Watch,
        workload: &mut Workload,
    ) {
        if !world.is_up(process) {
            return;
        }
        self.last.insert(process, world.incarnation(process));
        match watch.cluster.who(process).role {
            Role::Broker | Role::App => {
                self.begun += 1;
                world.call(process, CallId(self.begun), Arc::new(Op::Close));
            }
            Role::Consumer => match workload.member(process) {
                Some(member) => workload.members[member].close(world),
                None => crash(process, world, watch),
            },
            Role::Producer => {
                let mut producers = workload.producers.iter_mut();
                if let Some(producer) = producers.find(|it| it.process == process) {
                    producer.close(world);
                }
            }
            Role::Controller | Role::Admin | Role::Store | Role::Feed => {
                crash(process, world, watch);
            }
        }
    }

    /// Returns whether a shutdown of the latest incarnation of a process was requested.
    pub fn was_requested(&self, process: ProcessId, world: &World<Process>) -> bool {
        self.last.get(&process) == Some(&world.incarnation(process))
    }

    /// Starts a process. If it is shutting down, waits for that to finish first, as an init system
    /// does.
    pub fn start(&mut self, process: ProcessId, world: &mut World<Process>, watch: &mut Watch) {
        let is_ending = self.was_requested(process, world);
        if is_ending && world.is_up(process) && !world.is_paused(process) {
            self.start_next.insert(process);
        } else {
            start(process, world, watch);
        }
    }

    /// Starts the processes whose start was waiting for their shutdown.
    #[inline]
    pub fn go_on(&mut self, world: &mut World<Process>, watch: &mut Watch) {
        if !self.start_next.is_empty() {
            self.start_stopped(world, watch);
        }
    }

    #[cold]
    fn start_stopped(&mut self, world: &mut World<Process>, watch: &mut Watch) {
        let last = &self.last;
        let is_over = |process: &ProcessId| {
            !world.is_up(*process) || last.get(process) != Some(&world.incarnation(*process))
        };
        let over: Vec<ProcessId> = self.start_next.extract_if(.., is_over).collect();
        for process in over {
            // Another action may have started it already.
            if !world.is_up(process) {
                world.start(process, watch);
            }
        }
    }
}
