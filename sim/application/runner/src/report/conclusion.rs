//! A verdict that cannot hold without a pass from the judge, or be undecided without a reason.

use seedlog_run::run::Verdict;

use crate::conclusion::Pass;
use crate::undecided::ReasonId;

#[derive(Clone, Copy)]
pub enum Conclusion {
    Held(#[expect(dead_code, reason = "it only has to exist")] Pass),
    Violated,
    Undecided(ReasonId),
}

impl Conclusion {
    pub const fn verdict(self) -> Verdict {
        match self {
            Conclusion::Held(_) => Verdict::Held,
            Conclusion::Violated => Verdict::Violated,
            Conclusion::Undecided(_) => Verdict::Undecided,
        }
    }

    pub const fn reason(self) -> Option<ReasonId> {
        match self {
            Conclusion::Held(_) | Conclusion::Violated => None,
            Conclusion::Undecided(id) => Some(id),
        }
    }
}

/// Returns the row that says how to look up a reason or a cause.
pub fn help(id: &str) -> super::Row {
    ("help", format!("sim describe {id}"))
}
