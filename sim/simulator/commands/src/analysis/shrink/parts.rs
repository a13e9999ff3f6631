//! The removable parts of a recorded run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::cluster::Cluster;
use crate::fault::DELAY_PREFIX;
use crate::run::Recording;
use crate::scenario::script::{Action, ActionClass, NodeExpr, ProcessName, Role};
use crate::world::{Chance, DecisionId, Subject};

/// One recorded decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The fault or client operation at this index.
    Decision(usize),
    /// The fault of a single message.
    Message(DecisionId),
}

/// The kind of a part, in the order in which the search tries to remove them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Fault,
    Message,
    Operation,
}

impl Kind {
    pub const ALL: [Kind; 3] = [Kind::Fault, Kind::Message, Kind::Operation];
}

/// Returns all parts of a recording.
pub fn parts(recording: &Recording) -> Vec<Part> {
    let messages = recording.chances.keys().filter(|id| id.subject.is_of_messages());
    let decisions = recording.decisions.iter().enumerate();
    let decisions = decisions.filter(|(_, (_, action))| ended_delay(action).is_none());
    let decisions = decisions.map(|(at, _)| Part::Decision(at));
    decisions.chain(messages.copied().map(Part::Message)).collect()
}

/// Returns the delay of an aimed run that an action ends. The end is removed only with its delay.
pub fn ended_delay(action: &Action) -> Option<&String> {
    let Action::Release(name, _) = action else { return None };
    name.starts_with(DELAY_PREFIX).then_some(name)
}

impl Part {
    pub fn kind(self, recording: &Recording) -> Kind {
        match self {
            Part::Message(_) => Kind::Message,
            Part::Decision(at) => match recording.decisions[at].1.doing() {
                ActionClass::Operation => Kind::Operation,
                ActionClass::Fault | ActionClass::Repair => Kind::Fault,
            },
        }
    }

    /// Returns a key that groups similar parts, such as all crashes or all messages lost on one
    /// link.
    pub fn family(self, recording: &Recording) -> String {
        match self {
            Part::Message(id) => format!("{:?}", id.subject),
            Part::Decision(at) => {
                let line = recording.decisions[at].1.to_string();
                line.split(' ').next().unwrap_or_default().to_owned()
            }
        }
    }
}

/// Returns the recording with only these parts.
pub fn only(recording: &Recording, cluster: &Cluster, kept: &[Part]) -> Recording {
    let kept: BTreeSet<Part> = kept.iter().copied().collect();
    let decisions = recording.decisions.iter().enumerate();
    let mut holds = BTreeSet::new();
    let decisions = decisions.filter(|(at, (_, action))| {
        let is_kept = kept.contains(&Part::Decision(*at));
        if let (true, Action::Hold(hold)) = (is_kept, action) {
            holds.insert(&hold.name);
        }
        ended_delay(action).map_or(is_kept, |name| holds.contains(name))
    });
    let of_messages =
        |id: &DecisionId| !id.subject.is_of_messages() || kept.contains(&Part::Message(*id));
    let mut chances = (*recording.chances).clone();
    chances.retain(|id, _| of_messages(id));
    renumber(recording, cluster, &kept, &mut chances);
    Recording {
        decisions: decisions.map(|(_, decision)| decision.clone()).collect(),
        chances: Arc::new(chances),
        ..recording.clone()
    }
}

/// Renumbers the random draws of sends, so that the remaining records keep their keys. Draws are
/// indexed by the number of earlier sends.
fn renumber(
    recording: &Recording,
    cluster: &Cluster,
    kept: &BTreeSet<Part>,
    chances: &mut BTreeMap<DecisionId, Chance>,
) {
    let mut sends: BTreeMap<u32, (u64, u64)> = BTreeMap::new();
    for (at, (_, action)) in recording.decisions.iter().enumerate() {
        let Action::Send(NodeExpr::Who(name @ ProcessName { role: Role::Producer, number }), ..) =
            action
        else {
            continue;
        };
        let subject = Subject::Send(cluster.process(*name));
        let (before, after) = sends.entry(*number).or_default();
        *before += 1;
        let drawn = chances.remove(&DecisionId { subject, number: *before });
        if kept.contains(&Part::Decision(at)) {
            *after += 1;
            if let Some(drawn) = drawn {
                chances.insert(DecisionId { subject, number: *after }, drawn);
            }
        }
    }
}
