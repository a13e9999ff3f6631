//! Saves starts of the application, which cost more than most faults.

use super::{Case, Plan, Position};
use crate::fault::{Action, Class, Fault};

/// Returns the process that starts again after the last fault of a case, and no other.
fn restarted_process(case: &Case) -> Option<&str> {
    let (last, others) = case.faults.split_last()?;
    let is_plain = last.action == Action::Kill
        && !last.is_optional()
        && others.iter().all(|fault| fault.action.class() == Class::Load);
    (is_plain && !case.is_essential).then_some(&last.process)
}

/// Returns the fault of a case that would need a trial of its own for a start.
fn fault_at_start(case: &Case) -> Option<&Fault> {
    let [fault] = &case.faults[..] else { return None };
    let is_movable = case.position == Position::Startup && !fault.action.starts_instance();
    (is_movable && !case.is_essential).then_some(fault)
}

impl Plan {
    /// Moves faults at a start to the restarts that follow kills. Essential cases do not change.
    pub fn share_restarts(&mut self) {
        let mut index = 0;
        while index < self.cases.len() {
            let host = fault_at_start(&self.cases[index]).and_then(|fault| {
                self.cases.iter().position(|case| restarted_process(case) == Some(&fault.process))
            });
            if let Some(host) = host {
                let fault = self.cases[index].faults[0].clone();
                self.cases[host].faults.push(fault);
                self.cases.remove(index);
            } else {
                index += 1;
            }
        }
    }

    /// Returns the case that ends the further instance which another has left, so that their trial
    /// can go on. Returns `None` if the test has no such deploy, or the trial must end anyway.
    pub fn scale_in_after(&self, case: &Case) -> Option<Case> {
        let mut lasting = case.faults.iter().filter(|fault| fault.affects_later_rounds());
        let fault = lasting.next().filter(|fault| fault.action.leaves_extra_instance())?;
        let scale_in = Fault::without_request(Action::ScaleOutAndIn, &fault.process);
        let case = Case::optional(vec![Fault { after_inputs: 1, ..scale_in }]);
        let is_planned = self.scaled_processes.contains(&fault.process);
        (is_planned && lasting.next().is_none() && self.allows(&case)).then_some(case)
    }
}
