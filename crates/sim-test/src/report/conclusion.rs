//! A verdict that cannot be undecided without the identifier of a reason.

use seedlog_sim_run::run::Verdict;

use crate::undecided::ReasonId;

#[derive(Clone, Copy)]
pub enum Conclusion {
    Held,
    Violated,
    Undecided(ReasonId),
}

impl Conclusion {
    pub const fn verdict(self) -> Verdict {
        match self {
            Conclusion::Held => Verdict::Held,
            Conclusion::Violated => Verdict::Violated,
            Conclusion::Undecided(_) => Verdict::Undecided,
        }
    }

    pub const fn reason(self) -> Option<ReasonId> {
        match self {
            Conclusion::Held | Conclusion::Violated => None,
            Conclusion::Undecided(id) => Some(id),
        }
    }
}

/// Returns the row that says how to look up a reason or a cause.
pub fn help(id: &str) -> super::Row {
    ("help", format!("sim describe {id}"))
}
