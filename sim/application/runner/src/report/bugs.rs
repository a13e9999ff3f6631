//! Lists the bugs of a search before their details.

use std::fmt::Write as _;

use seedlog_run::run::Verdict;

use super::Outcome;
use crate::diagnosis::Cause;
use crate::results::Finding;

/// Describes a bug by its harm, its cause and its first place in the code.
fn headline(bug: &Outcome) -> String {
    let Some(Finding { diagnosis, .. }) = &bug.finding else { return bug.summary.clone() };
    let mut line = diagnosis.summary.clone();
    if diagnosis.cause != Cause::Unknown {
        let _ = write!(line, "; {}", diagnosis.cause.id());
    }
    line.extend(
        bug.leads.iter().find_map(|lead| lead.place.as_ref()).map(|it| format!(" at {it}")),
    );
    line
}

/// Returns the text of a result and of its further findings.
pub fn text(first: &Outcome, further: &[&Outcome]) -> String {
    let all = [&[first], further].concat();
    let (bugs, others): (Vec<&Outcome>, Vec<&Outcome>) =
        all.iter().partition(|it| it.verdict == Verdict::Violated);
    if bugs.len() < 2 {
        return Vec::from_iter(all.iter().map(|it| it.trial_text(it.label))).join("\n");
    }
    let mut text = format!("{}: {} bugs\n", first.label, bugs.len());
    for (number, bug) in (1..).zip(&bugs) {
        let _ = writeln!(text, "  {number}. {}", headline(bug));
    }
    for (number, bug) in (1..).zip(&bugs) {
        let _ = write!(text, "\n{}", bug.trial_text(&format!("bug {number}")));
    }
    for other in others {
        let _ = write!(text, "\n{}", other.trial_text(other.label));
    }
    text
}
