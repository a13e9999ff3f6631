//! The faults that change the input topics or their offsets while the application is down.

use std::time::Duration;

use nix::sys::signal::Signal;
use seedlog::time::Instant;
use seedlog_serve::Control;

use super::app::App;
use super::io::Action;
use crate::fault::RecordFault;
use crate::history::Partition;
use crate::inputs::Input;
use crate::instance::Instance;

/// The inputs that arrive while the application is down.
const INPUTS_WHILE_DOWN: usize = 8;
/// The longest wait for commits or for an election.
const TIMEOUT: Duration = Duration::from_secs(150);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Made,
    Impossible,
}

#[derive(Default)]
pub enum Downtime {
    #[default]
    NotBegun,
    Stopping,
    Writing,
    Changing {
        /// The leaders of the inputs before the change.
        leaders: Vec<i32>,
        since: Instant,
    },
}

impl Downtime {
    /// Continues a fault that has fired at some time. Returns its result once it is done.
    pub fn advance(
        &mut self,
        app: &mut App<'_>,
        fault: RecordFault,
        fired: Instant,
    ) -> Option<Change> {
        let is_retention = fault == RecordFault::Retention;
        match self {
            // Retention must not take an input that the application still needs.
            Downtime::NotBegun if is_retention && !app.has_finished_inputs() => {
                return app.clock.has_reached(fired + TIMEOUT).then_some(Change::Impossible);
            }
            Downtime::NotBegun => {
                app.stop_all();
                *self = Downtime::Stopping;
            }
            Downtime::Stopping if app.supervisor.running().next().is_none() => {
                let is_written =
                    if is_retention { app.write_superseded() } else { app.write_while_down() };
                if !is_written {
                    return Some(app.end_downtime(Change::Impossible));
                }
                *self = Downtime::Writing;
            }
            Downtime::Writing if !app.status.is_sending && !app.awaits_expiry() => {
                *self = Downtime::Changing { leaders: app.input_leaders(), since: app.now() };
                app.begin_change(fault);
            }
            Downtime::Changing { since, .. } if app.clock.has_reached(*since + TIMEOUT) => {
                return Some(app.end_downtime(Change::Impossible));
            }
            Downtime::Changing { leaders, .. } if app.is_changed(fault, leaders) => {
                if fault == RecordFault::ExpireOffsets {
                    app.history.observed.offsets.values_mut().for_each(|offsets| offsets.clear());
                } else if !app.write_while_down() && is_retention {
                    return Some(app.end_downtime(Change::Impossible));
                }
                app.records.affects_later_rounds |= fault != RecordFault::ElectionInBacklog;
                return Some(app.end_downtime(Change::Made));
            }
            Downtime::Stopping | Downtime::Writing | Downtime::Changing { .. } => {}
        }
        None
    }
}

impl App<'_> {
    fn has_finished_inputs(&self) -> bool {
        self.is_caught_up(!self.history.offsets.is_empty()) && self.clock.idle() >= self.limits.long
    }

    fn input_partitions(&self) -> Vec<Partition> {
        let partitions = self.history.logs.keys();
        partitions.filter(|partition| self.test.is_input(&partition.topic)).cloned().collect()
    }

    fn input_leaders(&self) -> Vec<i32> {
        self.input_partitions()
            .iter()
            .map(|partition| self.history.logs[partition].leader)
            .collect()
    }

    fn begin_change(&mut self, fault: RecordFault) {
        if fault == RecordFault::Retention {
            self.actions.push(Action::DeleteRecords(self.input_partitions()));
            self.status.is_sending = true;
        } else if fault == RecordFault::ExpireOffsets {
            for group in self.history.stable_groups.clone().unwrap_or_default() {
                self.control(Control::ExpireOffsets(group.to_string()));
            }
            self.status.cluster.is_expiring = true;
        } else {
            for topic in &self.test.inputs {
                self.control(Control::MoveLeader {
                    topic: topic.name.to_string(),
                    partition: None,
                });
            }
        }
    }

    fn is_changed(&self, fault: RecordFault, old_leaders: &[i32]) -> bool {
        if fault == RecordFault::ElectionInBacklog {
            return self.input_leaders().iter().zip(old_leaders).all(|(new, old)| new != old);
        }
        !self.status.is_sending && !self.status.cluster.is_expiring
    }

    fn stop_all(&mut self) {
        let running: Vec<Instance> =
            self.supervisor.running().map(|instance| instance.id.clone()).collect();
        running.iter().for_each(|instance| self.signal(instance, Signal::SIGTERM));
        self.keep_all_down(Instant::FAR);
    }

    fn end_downtime(&mut self, change: Change) -> Change {
        self.keep_all_down(self.now());
        change
    }

    fn keep_all_down(&mut self, until: Instant) {
        for process in &self.test.processes {
            self.supervisor.keep_down(&process.name, until);
        }
    }

    /// Returns whether any input was left.
    fn write_while_down(&mut self) -> bool {
        let mut count = INPUTS_WHILE_DOWN;
        if self.baseline.is_some_and(|baseline| !baseline.can_repeat) {
            count = count.min(self.inputs.count().saturating_sub(self.history.inputs().len()) / 2);
        }
        count > 0 && self.write(count).is_ok()
    }

    /// Writes one record to each partition for retention to delete. These records are not inputs,
    /// so they do not count as lost.
    fn write_superseded(&mut self) -> bool {
        let Ok(first) = self.inputs.get(0) else { return false };
        let partitions = self.input_partitions().into_iter();
        self.send(partitions.map(|partition| Input { partition, ..first.superseded() }).collect());
        true
    }
}
