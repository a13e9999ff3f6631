//! The cause of a delivery problem, and the changes that address it.

use seedlog_cluster::scenario::claims::ClaimKind;

use super::{Fix, Statement};
use crate::cause::Cause;

/// A change to the scenario. It yields both a [`Fix`] and the text that suggests it.
#[derive(Clone, Debug)]
pub(super) struct Change {
    fix: Fix,
    /// The suggestion in words. If `None`, the text lists the settings.
    words: Option<String>,
}

impl Change {
    /// Creates a change from `--set` arguments. Returns `None` if there are none.
    pub fn new(set: impl IntoIterator<Item = String>, cost: &str) -> Option<Change> {
        let set: Vec<String> = set.into_iter().collect();
        (!set.is_empty()).then(|| Change { fix: Fix { set, cost: cost.into() }, words: None })
    }

    /// Creates a change from one `--set` argument, if it `applies` to the scenario.
    pub fn when(applies: bool, set: impl Into<String>, cost: &str) -> Option<Change> {
        Change::new(applies.then(|| set.into()), cost)
    }

    /// Combines changes that are needed together.
    pub fn all(changes: impl IntoIterator<Item = Option<Change>>) -> Option<Change> {
        let fixes: Vec<Fix> = changes.into_iter().flatten().map(|change| change.fix).collect();
        let costs = fixes.iter().map(|fix| &*fix.cost).filter(|cost| !cost.is_empty());
        let mut costs: Vec<&str> = costs.collect();
        costs.dedup();
        let cost = costs.join("; ");
        Change::new(fixes.into_iter().flat_map(|fix| fix.set), &cost)
    }

    fn describe(&self) -> String {
        let words = self.words.clone().unwrap_or_else(|| {
            let mut names: Vec<&str> = self.fix.set.iter().map(|set| setting(set)).collect();
            names.dedup();
            format!("set {}", list(&names))
        });
        if self.fix.cost.is_empty() { words } else { format!("{words} ({})", self.fix.cost) }
    }
}

/// Removes the section from a `--set` argument that is a Kafka setting.
fn setting(set: &str) -> &str {
    let Some((section, rest)) = set.split_once('.') else { return set };
    match section {
        "producer" | "consumer" | "broker" | "controller" | "topic" => rest,
        "topics" | "app" => {
            let rest = rest.split_once('.').map_or(rest, |(_, rest)| rest);
            rest.strip_prefix("config.").unwrap_or(rest)
        }
        _ => set,
    }
}

/// Formats items as `a, b and c`.
pub(super) fn list(items: &[&str]) -> String {
    match items {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => items.concat(),
    }
}

/// The cause of a problem, with its mitigations in order of preference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// See [`Statement::cause`].
    pub cause: &'static str,
    pub why: String,
    pub fixes: Vec<Fix>,
    mitigations: Vec<String>,
}

impl Reason {
    #[doc(hidden)]
    pub fn new(cause: impl Into<&'static str>, text: impl Into<String>) -> Reason {
        Reason { cause: cause.into(), why: text.into(), fixes: Vec::new(), mitigations: Vec::new() }
    }

    /// Adds a change, if it applies to the scenario.
    pub(super) fn fix(mut self, change: Option<Change>) -> Reason {
        if let Some(change) = change {
            self.mitigations.push(change.describe());
            self.fixes.push(change.fix);
        }
        self
    }

    /// Adds a change that is described in words, because it is not a Kafka setting.
    pub(super) fn fix_as(self, words: &str, change: Option<Change>) -> Reason {
        self.fix(change.map(|change| Change { words: Some(words.into()), ..change }))
    }

    /// Adds a mitigation that a scenario cannot express.
    #[doc(hidden)]
    pub fn advise(mut self, words: &str) -> Reason {
        self.mitigations.push(words.into());
        self
    }

    /// Adds a mitigation in words, and the change that models it if there is one.
    pub(super) fn advise_with(self, words: &str, change: Option<Change>) -> Reason {
        if change.is_some() { self.fix_as(words, change) } else { self.advise(words) }
    }

    /// Replaces the explanation with one that includes it.
    pub(crate) fn reworded(self, reword: impl FnOnce(&str) -> String) -> Reason {
        Reason { why: reword(&self.why), ..self }
    }

    /// Returns the mitigations as one sentence.
    #[must_use]
    pub fn mitigation(&self) -> String {
        self.mitigations.join(", or ")
    }

    /// Creates a statement without a topic, a group or a time.
    #[doc(hidden)]
    pub fn statement(self, kind: ClaimKind, count: u64, summary: String) -> Statement {
        Statement {
            kind,
            topic: None,
            group: None,
            count,
            at: None,
            what: summary,
            mitigation: self.mitigation(),
            why: self.why,
            cause: self.cause,
            fixes: self.fixes,
        }
    }
}

impl From<Cause> for Reason {
    fn from(cause: Cause) -> Reason {
        match (Reason::new(cause, cause.text()), cause.general_fix()) {
            (reason, "") => reason,
            (reason, fix) => reason.advise(fix),
        }
    }
}

impl From<&Statement> for Reason {
    fn from(statement: &Statement) -> Reason {
        let Statement { cause, why: text, fixes, mitigation: fix, .. } = statement.clone();
        Reason { cause, why: text, fixes, mitigations: vec![fix] }
    }
}
