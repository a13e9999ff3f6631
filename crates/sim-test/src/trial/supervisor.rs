//! Keeps the instances of the application running.

use std::time::Duration;

use nix::sys::signal::Signal;
use seedlog::time::Instant;

use super::{Note, Trial};
use crate::history::{Name, process_of};
use crate::process::{Group, Log, Parameters, describe};

/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(10);
/// The delay before a restart, for each exit since the application last fetched a record.
const BACKOFF: Duration = Duration::from_millis(200);

pub struct Instance<'a> {
    pub name: Name,
    /// The value of `{instance}`, which no other running instance of its process has.
    number: usize,
    /// `None` once it has ended.
    group: Option<Group<'a>>,
    pub log: Log,
    is_paused: bool,
    /// When SIGKILL follows its SIGTERM.
    deadline: Option<Instant>,
}

impl Instance<'_> {
    pub fn is_alive(&self) -> bool {
        self.group.is_some()
    }

    pub fn is_running(&self) -> bool {
        self.is_alive() && !self.is_paused
    }
}

impl<'a> Trial<'a> {
    pub(super) fn running(&self) -> impl Iterator<Item = &Name> {
        self.instances.iter().filter(|it| it.is_running()).map(|it| &it.name)
    }

    pub(super) fn is_alive(&self, name: &str) -> bool {
        self.instances.iter().any(|it| it.is_alive() && *it.name == *name)
    }

    /// Returns the index of a process that has too few running instances.
    pub(super) fn missing_process(&self) -> Option<usize> {
        self.context.test.processes.iter().position(|process| {
            let running = self.running().filter(|name| process_of(name) == process.name).count();
            running.try_into().is_ok_and(|it: u32| it < process.instances.unwrap_or(1))
                && !(self.finished.contains(&process.name) && self.unread(true).is_none())
        })
    }

    /// Returns the parameters that all commands of the trial get.
    pub(super) fn parameters(&self, bootstrap: &str) -> Parameters {
        Parameters {
            bootstrap: bootstrap.into(),
            directory: self.directory.clone(),
            inputs: self.context.inputs_file(),
            temporary: self.context.workspace.directory.clone(),
            instance: None,
        }
    }

    /// Starts an instance of a process on its own ports, and returns its name.
    pub(super) fn start(&mut self, index: usize) -> Result<Name, String> {
        let (test, all) = (self.context.test, &self.context.test.processes);
        let own = || self.instances.iter().filter(|it| process_of(&it.name) == all[index].name);
        let name: Name = format!("{}#{}", all[index].name, own().count() + 1).into();
        let number =
            (1..).find(|free| !own().any(|it| it.is_alive() && it.number == *free)).unwrap_or(1);
        let (listener, port) = (number * all.len() + index, test.spec.port.unwrap_or(0));
        let bootstrap = self.driver.listen(listener, Some(name.clone()), port)?;
        let mut parameters = self.parameters(&bootstrap);
        parameters.instance = Some(number);
        let group: Group<'a> =
            self.context.workspace.start_application(&all[index].command, test, &parameters)?;
        let (log, group) = (group.log.clone(), Some(group));
        self.instances.push(Instance {
            name: name.clone(),
            number,
            group,
            log,
            is_paused: false,
            deadline: None,
        });
        self.finished.remove(process_of(&name));
        self.history.active = self.now;
        Ok(name)
    }

    pub(super) fn signal(&mut self, name: &str, signal: Signal) {
        let Some(instance) = self.instances.iter_mut().find(|it| *it.name == *name) else { return };
        let Some(group) = &instance.group else { return };
        group.signal(signal);
        instance.is_paused =
            signal == Signal::SIGSTOP || (instance.is_paused && signal != Signal::SIGCONT);
        self.history.active = self.now;
        if signal == Signal::SIGTERM {
            instance.deadline.get_or_insert(self.now + GRACE);
        } else if signal == Signal::SIGKILL {
            instance.group = None;
        }
        if matches!(signal, Signal::SIGKILL | Signal::SIGSTOP) {
            self.expire(name);
        }
    }

    /// Schedules the end of an instance's sessions and transactions. The requests that it has
    /// already sent arrive first.
    fn expire(&mut self, name: &str) {
        self.expiring.push((self.now + Duration::from_millis(30), name.into()));
    }

    /// Notices exits, and starts instances once the cluster has forgotten their predecessors.
    pub(super) fn supervise(&mut self) -> Result<(), String> {
        let now = self.now;
        let mut ended = Vec::new();
        for instance in &mut self.instances {
            let Some(group) = &mut instance.group else { continue };
            // A shell exits at once on SIGTERM, while its children may still be shutting down.
            let status =
                group.status().filter(|_| instance.deadline.is_none() || !group.has_processes());
            let is_late = instance.deadline.is_some_and(|at| at <= now);
            let late = || format!("was killed {} s after SIGTERM", GRACE.as_secs());
            // After SIGTERM, the status may be only that of the shell.
            let how = status.map(|it| {
                if instance.deadline.is_some() { "shut down".into() } else { describe(it) }
            });
            if let Some(how) = how.or_else(|| is_late.then(late)) {
                instance.group = None;
                let is_success =
                    instance.deadline.is_none() && status.is_some_and(|it| it.success());
                ended.push((instance.name.clone(), how, is_success));
            }
        }
        for (name, how, is_success) in ended {
            self.expire(&name);
            // A batch job is started again only when it has new records.
            if is_success && self.history.started.contains(&name) && self.unread(true).is_none() {
                self.finished.insert(process_of(&name).into());
                continue;
            }
            let mut fetches = self.history.traces.iter().flat_map(|trace| &trace.fetches);
            self.failed_starts =
                if fetches.any(|(_, by)| *by == name) { 0 } else { self.failed_starts + 1 };
            self.exits += u32::from(!is_success);
            self.restart_at = now + BACKOFF * self.failed_starts.min(5);
            self.notes.push(Note::new(now, format!("{name} {how}")));
        }
        for (_, name) in self.expiring.extract_if(.., |(at, _)| *at <= now) {
            for command in self.driver.session.expiry_commands(&name) {
                self.expiries.insert(self.driver.command(command));
            }
        }
        let is_clear =
            self.expiring.is_empty() && self.expiries.is_empty() && now >= self.restart_at;
        while let Some(index) = self.missing_process().filter(|_| is_clear) {
            self.start(index)?;
        }
        Ok(())
    }
}
