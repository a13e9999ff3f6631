//! Counts the different ways in which an application has reacted to faults. A search in which new
//! ones keep appearing has more to find.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use seedlog::error::ErrorCode;
use seedlog::message::Api;
use seedlog::time::Instant;

use crate::event::EventKind;
use crate::history::History;

/// The number of latest chains from which a report says whether there is more to find.
const RECENT_CHAINS: usize = 10;

/// Something that an instance did or received. The faults themselves are left out, because their
/// combinations never run out.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reaction {
    Start,
    Exit,
    Join,
    Leave,
    Reconnect,
    Error(Api, ErrorCode),
}

impl Reaction {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the test causes the other events")]
    const fn of(event: &EventKind) -> Option<Reaction> {
        Some(match event {
            EventKind::Started => Reaction::Start,
            EventKind::Exited(_) => Reaction::Exit,
            EventKind::Joined => Reaction::Join,
            EventKind::Left => Reaction::Leave,
            EventKind::Unreachable(_) => Reaction::Reconnect,
            EventKind::Error(api, error) => Reaction::Error(*api, *error),
            _ => return None,
        })
    }
}

/// Two successive reactions of one instance.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Sequence {
    process: String,
    first: Option<Reaction>,
    second: Reaction,
}

#[derive(Default)]
pub struct Reactions {
    sequences: BTreeSet<Sequence>,
    /// For each chain, whether it has led to a new sequence.
    chains: Vec<bool>,
}

/// How many of the latest chains have led to a new sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Novelty {
    pub new: usize,
    pub chains: usize,
}

impl Reactions {
    /// Adds the events of a round.
    pub fn add(&mut self, history: &History, time: Range<Instant>, is_chain: bool) {
        let known = self.sequences.len();
        let mut latest = BTreeMap::new();
        for event in history.events.iter().filter(|event| time.contains(&event.at)) {
            let Some(second) = Reaction::of(&event.kind) else { continue };
            let first = latest.insert(&event.instance, second);
            let process = event.instance.process().into();
            self.sequences.insert(Sequence { process, first, second });
        }
        if is_chain {
            self.chains.push(self.sequences.len() > known);
        }
    }

    pub fn count(&self) -> usize {
        self.sequences.len()
    }

    pub fn novelty(&self) -> Novelty {
        // A long search needs a longer period without news before it can be called exhausted.
        let chains = RECENT_CHAINS.max(self.chains.len() / 4).min(self.chains.len());
        let recent = &self.chains[self.chains.len() - chains..];
        Novelty { new: recent.iter().filter(|is_new| **is_new).count(), chains }
    }
}
