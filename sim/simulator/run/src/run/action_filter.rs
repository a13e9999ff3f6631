//! Counts the actions of a run, and suppresses selected faults to test the run without them.

use seedlog_cluster::scenario::script::{Action, ActionClass};

/// The number of faults and client operations in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// Process, link, disk and message faults, and admin operations. Repairs do not count.
    pub faults: u64,
    /// Records sent, calls that begin or end transactions, and other client calls of a script.
    pub operations: u64,
}

/// The faults to suppress. Repairs and client operations still happen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SuppressedFaults {
    #[default]
    Nothing,
    /// The fault with this index, counted from 0.
    One(usize),
    /// All remaining faults.
    Rest,
}

/// Counts actions, and suppresses the selected faults.
#[derive(Clone, Copy, Debug, Default)]
pub struct ActionFilter {
    pub spare: SuppressedFaults,
    /// The number of faults so far, including suppressed ones.
    pub faults: usize,
    /// The number of client operations other than sends, which producers count themselves.
    pub operations: u64,
    /// Whether a fault was suppressed. A script may then wait for a state that never occurs.
    pub has_spared: bool,
}

impl ActionFilter {
    /// Counts an action. Returns false if it is suppressed.
    pub fn admit(&mut self, action: &Action) -> bool {
        let is_send = matches!(action, Action::Send(..));
        self.operations += u64::from(action.doing() == ActionClass::Operation && !is_send);
        if action.doing() != ActionClass::Fault {
            return true;
        }
        let is_spared = self.spare == SuppressedFaults::Rest
            || self.spare == SuppressedFaults::One(self.faults);
        self.faults += 1;
        self.has_spared |= is_spared;
        !is_spared
    }
}
