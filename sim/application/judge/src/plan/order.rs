//! Orders the cases: the essential ones first, and the classes in turn by their risk.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedlog::collections::CompactSort as _;

use super::case::{Case, Position};
use crate::baseline::Baseline;
use crate::fault::{Action, Class, Fault};

/// The order of the cases in one class: by tier, and then by the other fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    pub tier: Tier,
    /// Whether it costs a start of a slow application.
    pub is_expensive: bool,
    pub position: Position,
    pub order: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// Kills at early commits, races and upgrades.
    First,
    Essential,
    EssentialPair,
    /// Bad records, operations and the known issues of clients. Many services fail at these, which
    /// would hide their other bugs.
    Common,
    Long,
    Data,
    /// The essential cases again, under load.
    Loaded,
    Other,
}

impl Tier {
    /// Returns the first of the tiers whose classes take turns together.
    const fn stage(self) -> Tier {
        match self {
            Tier::EssentialPair => Tier::Essential,
            Tier::Loaded => Tier::Data,
            Tier::First
            | Tier::Essential
            | Tier::Common
            | Tier::Long
            | Tier::Data
            | Tier::Other => self,
        }
    }
}

pub struct Ranked {
    pub rank: Rank,
    pub case: Case,
}

impl Ranked {
    pub const fn new(tier: Tier, order: usize, case: Case) -> Ranked {
        Ranked { rank: Rank { tier, is_expensive: false, position: case.position, order }, case }
    }

    /// Ranks a case of a list that has its best cases first.
    pub fn listed(case: Case) -> Ranked {
        let tier = match case.is_essential {
            true if case.is_long() => Tier::Long,
            true => Tier::EssentialPair,
            false => Tier::Data,
        };
        let rank = Rank { tier, is_expensive: false, position: Position::Middle, order: 0 };
        Ranked { rank, case }
    }

    /// Lets an essential case run before the other classes, which may show its bug only by luck.
    pub const fn first_if_essential(mut self) -> Ranked {
        if self.case.is_essential {
            self.rank.tier = Tier::First;
        }
        self
    }

    /// Lets an essential case run after the other short ones.
    pub fn postpone(&mut self) {
        if self.case.is_essential {
            self.rank.tier = self.rank.tier.max(Tier::Common);
        }
    }

    pub fn make_optional(&mut self) {
        self.case.is_essential = false;
        self.rank.tier = self.rank.tier.max(Tier::Data);
    }
}

/// Returns how many of 54 public bug reports had a trigger of this class. The races are those among
/// 50 further reports.
const fn frequency(class: Class) -> u8 {
    match class {
        Class::Deploys => 15,
        Class::Load => 11,
        Class::Crashes => 10,
        Class::Errors => 6,
        Class::Races => 6,
        Class::Outages => 5,
        Class::Operations => 4,
        Class::BadRecords => 3,
    }
}

/// Returns what each case is expected to cost for each bug that it finds. `cases` has the most
/// promising ones of each class first, so the second is taken to find half as much as the first.
pub fn costs_per_bug<'a>(
    baseline: &Baseline,
    cases: impl Iterator<Item = &'a Case>,
) -> Vec<Duration> {
    let mut counts: BTreeMap<Class, u32> = BTreeMap::new();
    let costs = cases.map(|case| {
        let count = counts.entry(case.class()).or_default();
        *count += 1;
        case.cost(baseline) * *count / u32::from(frequency(case.class()))
    });
    costs.collect()
}

/// Returns whether a fault under load tests all that a costly single fault does.
fn subsumes(loaded: &Fault, single: &Fault, has_calls: bool) -> bool {
    match (single.action, loaded.action) {
        // The quick inputs at the end of a round make two instances race for the same rows.
        (Action::Join, Action::ScaleOutAndIn) => loaded.process == single.process && !has_calls,
        (Action::Terminate, _) => Fault { seconds: None, ..loaded.clone() } == *single,
        (Action::Outage, _) => loaded == single,
        _ => false,
    }
}

/// Makes the single faults optional that an essential case under load includes.
pub fn demote_subsumed(singles: &mut [Ranked], loaded: &[Case], has_calls: bool) {
    for entry in singles {
        let mut essential = loaded.iter().filter(|other| other.is_essential);
        if let [single] = &entry.case.faults[..]
            && essential.any(|other| subsumes(other.main_fault(), single, has_calls))
        {
            entry.make_optional();
        }
    }
}

/// Returns the distinct cases in the order of the search. The best of each class is essential.
pub fn sort(mut ranked: Vec<Ranked>) -> Vec<Case> {
    ranked.compact_sort_by_key(|entry| entry.rank);
    let mut seen = BTreeSet::new();
    ranked.retain(|entry| seen.insert(entry.case.faults.clone()));
    let mut classes = BTreeSet::new();
    let mut counts: BTreeMap<Tier, BTreeMap<Class, usize>> = BTreeMap::new();
    for Ranked { rank, case } in &mut ranked {
        let class = case.class();
        if classes.insert(class) && !case.is_essential {
            case.is_essential = true;
            rank.tier = Tier::Essential;
        }
        let tier = rank.tier.stage();
        let count = counts.entry(tier).or_default().entry(class).or_default();
        // Long faults keep their order, which begins with the shortest.
        let turn = *count * 1_000 / usize::from(frequency(class));
        let order = if tier == Tier::Long { 0 } else { turn };
        *rank = Rank { tier, order, position: Position::Middle, ..*rank };
        *count += 1;
    }
    ranked.compact_sort_by_key(|entry| entry.rank);
    ranked.into_iter().map(|entry| entry.case).collect()
}
