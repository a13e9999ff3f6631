//! Benchmarks of the same load on clusters of different sizes.

use std::sync::Arc;

use super::measure::{self, Measure};
use crate::run::Run;
use crate::scenario::Scenario;

pub(super) const NAMES: [&str; 5] = [
    "scale/3-brokers/10-partitions",
    "scale/30-brokers/10-partitions",
    "scale/3-brokers/100-partitions",
    "scale/3-brokers/1000-partitions",
    "scale/30-brokers/1000-partitions",
];

/// Measures one minute of 200 records per second after the cluster has started, with all checkers.
pub(super) fn run(name: &str) -> Measure {
    let mut sizes = name.split('/').filter_map(|part| Some(part.split_once('-')?.0));
    let [brokers, partitions] = [sizes.next(), sizes.next()].map(Option::unwrap_or_default);
    let text = format!(
        "# A steady load loses nothing.\ncluster.brokers = {brokers}\nphases.safety = \"60s\"\n\
         topics = [{{ name = \"orders\", partitions = {partitions}, replication-factor = 3 }}]\n\
         workload = {{ every = \"5ms\", keys = 10000 }}\n"
    );
    let scenario = Scenario::parse(name, &text, &[]).expect("the scenario is valid");
    let mut run = Run::new(&Arc::new(scenario), 1, true);
    while !run.has_booted() && run.step() {}
    let before = run.world.events();
    let measure = Measure::of(name, || {
        run.finish_all();
        run.world.events() - before
    });
    measure.with("verdict", run.report().verdict.name()).with("rss_mib", measure::rss_mib())
}
