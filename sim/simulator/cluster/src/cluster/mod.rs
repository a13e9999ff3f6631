//! A simulated cluster: the processes of a scenario in a world, their roles, and their state.

mod build;
mod compression;
mod coordinators;
pub mod fuzz;
mod process;
mod state;
mod timer;
mod view;

pub use build::{Cluster, as_configured, build, reconfigure, world_config};
pub use coordinators::{Coordinators, Transition};
pub use process::{Process, Setup};
pub use state::{QuorumState, ReplicaState};
pub use timer::Timer;
pub use view::{View, newest_image};
