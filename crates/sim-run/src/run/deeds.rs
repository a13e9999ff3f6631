//! What is done in a run: how much, and which faults it is spared to see what it does without.

use seedlog_sim_cluster::scenario::script::{Action, Doing};

/// How much was done in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// Of processes, links, disks and single messages, and what operators did. Their ends do not
    /// count.
    pub faults: u64,
    /// Records sent, calls that begin and end transactions, and other calls that a script makes.
    pub operations: u64,
}

/// Which faults do not strike. Repairs and what clients do still happen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Spare {
    #[default]
    Nothing,
    /// The fault of that number, from 0.
    One(usize),
    /// All that are still to come.
    Rest,
}

/// Counts actions, and keeps the faults away that the run is spared.
#[derive(Clone, Copy, Debug, Default)]
pub struct Deeds {
    pub spare: Spare,
    /// Faults so far, those that were kept away included.
    pub faults: usize,
    /// What clients did, but for sends, which they count themselves.
    pub operations: u64,
    /// Whether a fault was kept away: a script may then wait for what does not come any more.
    pub has_spared: bool,
}

impl Deeds {
    /// Counts an action. False if the run is spared it.
    pub fn admit(&mut self, action: &Action) -> bool {
        let is_send = matches!(action, Action::Send(..));
        self.operations += u64::from(action.doing() == Doing::Operation && !is_send);
        if action.doing() != Doing::Fault {
            return true;
        }
        let is_spared = self.spare == Spare::Rest || self.spare == Spare::One(self.faults);
        self.faults += 1;
        self.has_spared |= is_spared;
        !is_spared
    }
}
