//! Script expressions that describe the cluster state. They are used to find what had just changed
//! when a step ran.

use crate::check::Family;
use crate::run::{Evaluator, Run};
use crate::scenario::script::condition::{self, Comparison, Condition, Number, SetOf};
use crate::scenario::script::lex::Cursor;
use crate::scenario::script::{Action, Part, Role};

/// A number that can change, or a condition that can become true.
pub enum Term {
    Number(String, Number),
    Fact(String, Condition),
}

impl Term {
    /// Returns the current value, or `None` if it is undefined.
    pub fn value(&self, now: &Evaluator<'_>) -> Option<i64> {
        match self {
            Term::Number(_, number) => now.number(number),
            Term::Fact(_, fact) => Some(i64::from(now.holds(fact))),
        }
    }

    /// Returns the condition that became true when the value changed from `before` to `now`.
    pub fn new_condition(&self, before: Option<i64>, now: i64) -> Option<String> {
        match self {
            Term::Number(text, _) if before < Some(now) => Some(format!("{text} >= {now}")),
            Term::Number(text, _) => Some(format!("{text} <= {now}")),
            Term::Fact(text, _) if now == 1 => Some(text.clone()),
            Term::Fact(_, Condition::Set(SetOf::Isr(part, _), _, brokers)) => {
                Some(format!("isr({part}) lacks {}", brokers.first()?))
            }
            Term::Fact(..) => None,
        }
    }

    /// Returns whether the condition is true only from time to time.
    pub fn is_intermittent(&self) -> bool {
        let Term::Fact(_, fact) = self else { return false };
        matches!(fact, Condition::Compare(_, Comparison::Above, _) | Condition::Transaction(..))
    }
}

/// Returns the terms relevant to a violation of this family in these partitions. If several change
/// at once, the earlier one is more readable.
pub fn terms(run: &Run, family: Option<Family>, parts: &[Part]) -> Vec<Term> {
    let all = |role| -> Vec<String> {
        run.cluster.all(role).map(|process| run.cluster.who(process).to_string()).collect()
    };
    let scenario = &run.scenario;
    let brokers = all(Role::Broker);
    let counts = ["acked", "failed", "unknown", "consumed", "committed", "aborted"];
    let mut texts: Vec<String> = counts.map(Into::into).into();
    for act in scenario.steps.iter().flat_map(|step| &step.act) {
        if let Action::Hold(hold) = &act.what {
            texts.push(format!("held({})", hold.name));
        }
    }
    for (part, b) in parts.iter().flat_map(|part| brokers.iter().map(move |b| (part, b))) {
        texts.extend([
            format!("leads({b}, {part})"),
            format!("follows({b}, {part})"),
            format!("isr({part}) has {b}"),
            format!("leo({part}, {b})"),
            format!("hw({part}, {b})"),
            format!("leo({part}, {b}) > hw({part}, {b})"),
        ]);
    }
    texts.extend(parts.iter().map(|part| format!("reassigning({part})")));
    for b in &brokers {
        texts.extend(["serving", "fenced", "registered", "down"].map(|is| format!("{is}({b})")));
    }
    for c in all(Role::Controller) {
        texts.push(format!("controller == {c}"));
        if family == Some(Family::Quorum) {
            texts.push(format!("quorum_leo({c}) > quorum_hw({c})"));
        }
    }
    for p in all(Role::Producer).iter().filter(|_| scenario.transactions.is_some()) {
        texts.push(format!("idle({p})"));
        texts.extend(condition::STATES.map(|(state, _)| format!("transaction({p}) == {state}")));
    }
    let groups = scenario.group.iter().map(|group| &group.id);
    for group in groups.chain(scenario.apps.iter().map(|app| &app.group)) {
        texts.extend([format!("members({group})"), format!("generation({group})")]);
        texts.extend(parts.iter().map(|part| format!("offset({group}, {part})")));
    }
    let names = run.cluster.names();
    let term = |text: String| match condition::condition(&names, &text) {
        Ok(fact) => Some(Term::Fact(text, fact)),
        Err(_) => {
            let number = condition::number(&names, &mut Cursor::new(&text).ok()?).ok()?;
            Some(Term::Number(text, number))
        }
    };
    texts.into_iter().filter_map(term).collect()
}
