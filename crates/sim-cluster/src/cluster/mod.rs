//! A cluster of the core's own machines in a world: the role of each process, and its state.

mod build;
mod coordinators;
mod edge;
mod process;
mod state;
pub mod stray;
mod timer;
mod view;

pub use build::{Cluster, build, world_config};
pub use coordinators::{Coordinators, Transition};
pub use process::{Process, Setup};
pub use state::{QuorumState, ReplicaState};
pub use timer::Timer;
pub use view::{View, newest_image};
