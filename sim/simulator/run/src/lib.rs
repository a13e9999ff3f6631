//! One run of the seedlog simulator, from its first event to its report.
//!
//! - [`fault`]: generates faults within the fault budget.
//! - [`workload`]: generates the operations of clients.
//! - [`delivery`]: the delivery report: which records were lost, duplicated or delayed.
//! - [`cause`]: the catalog of causes and fixes.
//! - [`run`]: advances the world event by event, and runs the checkers on each event.
//! - [`execute`], [`replay`] and [`print`](mod@print): run to the end, replay a recording, and
//!   format the result.
//!
//! This crate is internal. Depend on `seedlog-sim`, which re-exports what users need.

pub mod cause;
pub mod delivery;
pub mod execute;
pub mod fault;
pub mod print;
pub mod replay;
mod rows;
pub mod run;
pub mod workload;
