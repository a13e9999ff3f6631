//! How inputs reach the application: through topics, over `http`, or with a `command`. `steps` can
//! mix them, and a `balancer` keeps the address of the application the same.

mod balancer;
mod command;
mod http;
mod steps;

use seedlog::time::Instant;

pub use self::command::CommandSource;
pub use self::http::{Connector, HttpSource};
pub use self::steps::{StepContext, StepDone, StepRunner, Task};
use crate::cluster::Cluster;
use crate::history::History;
use crate::inputs::Input;
use crate::process::{ProcessError, Server};

pub trait Source {
    /// Begins to send some inputs.
    fn send(&mut self, cluster: &mut dyn Cluster, inputs: Vec<Input>);

    /// Continues to send, and records the results.
    fn poll(&mut self, _: &dyn Cluster, _: &mut History, _: &[Server]) -> Result<(), ProcessError> {
        Ok(())
    }

    /// Returns when `poll` is due at the latest.
    fn deadline(&self) -> Option<Instant> {
        None
    }

    /// Returns whether all inputs so far have arrived or failed.
    fn is_done(&self, cluster: &dyn Cluster, history: &History) -> bool;
}

/// Writes the inputs to their topics.
pub struct TopicSource;

impl Source for TopicSource {
    fn send(&mut self, cluster: &mut dyn Cluster, inputs: Vec<Input>) {
        cluster.write(&inputs);
    }

    fn is_done(&self, cluster: &dyn Cluster, history: &History) -> bool {
        !cluster.is_writing()
            && (history.steps.exist()
                || history.inputs().last().is_none_or(|it| !it.records.is_empty()))
    }
}
