//! What must stay true of a ledger: L1 to L4 for its money, by what its store has applied or by its
//! committed postings, and A2 for the receipts that it gives.

mod conservation;
mod fold;
mod overdraft;
mod readable;
mod receipts;
mod spends;
mod stale;
mod units;

pub use conservation::Conservation;
pub use fold::DeterministicFold;
pub use overdraft::NoOverdraft;
pub use readable::Readable;
pub use receipts::{Promised, Receipts};
pub use spends::{FundingLimit, NoDoubleSpend};
pub use stale::LedgerCycles;
pub use units::WholeUnits;
