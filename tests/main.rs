//! What must stay true, one file a promise. They are one program: it is linked once, and its tests
//! share all cores.

mod claims;
mod counts;
mod deliveries;
mod determinism;
mod explain;
mod graceful;
mod guide;
mod holes;
mod incidents;
mod intervals;
mod memory;
mod page;
mod released;
mod replay;
mod scenarios;
mod shrink;
mod starters;
mod tidy;
mod zoo;
