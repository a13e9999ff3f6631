//! Workspace tests, one file per property. They form one binary, so that it is linked once and its
//! tests run in parallel on all cores.

mod aim;
mod claims;
mod cluster_changes;
mod counts;
mod deliveries;
mod determinism;
mod explain;
mod graceful;
mod guide;
mod incidents;
mod intervals;
mod known_issues;
mod memory;
mod page;
mod released;
mod replay;
mod scenarios;
mod settings;
mod shrink;
mod starters;
mod tidy;
mod zoo;
