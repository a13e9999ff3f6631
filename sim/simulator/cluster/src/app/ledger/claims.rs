//! The invariants of a ledger. L1 to L4 check its money, from store updates or committed postings.
//! A2 checks its receipts.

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
pub use receipts::{ReceiptGuarantees, Receipts};
pub use spends::{FundingLimit, NoDoubleSpend};
pub use stale::LedgerCycles;
pub use units::WholeUnits;
