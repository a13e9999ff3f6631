//! Tests that simulated time advances when intervals and backoffs are set to 0.

use std::sync::Arc;

use seedlog::config::{
    AdminConfig, AppConfig, BrokerConfig, ConsumerConfig, ControllerConfig, ProducerConfig,
    QuorumConfig,
};
use seedlog_sim::execute::execute;
use seedlog_sim::run::Verdict;
use seedlog_sim::scenario::Scenario;

/// For each section, returns overrides that set every `.ms` setting to 0 if it accepts 0.
macro_rules! zero_durations {
    ($($section:literal: $config:ident,)*) => {
        [$(zeros($section, $config::NAMES, |name| $config::default().set(name, "0").is_ok()),)*]
    };
}

fn zeros(section: &str, names: &[&str], accepts_zero: impl Fn(&str) -> bool) -> Vec<String> {
    let names = names.iter().filter(|name| name.ends_with(".ms") && accepts_zero(name));
    names.map(|name| format!("{section}.{name}=0")).collect()
}

#[test]
fn time_advances_with_all_intervals_zero() {
    let sections = zero_durations! {
        "app.0": AppConfig,
        "admin": AdminConfig,
        "broker": BrokerConfig,
        "consumer": ConsumerConfig,
        "controller": ControllerConfig,
        "producer": ProducerConfig,
        "quorum": QuorumConfig,
    };
    let mut together: Vec<String> = sections.concat();
    assert!(together.len() >= 15, "{together:?}");
    // With `max.block.ms=0`, sends fail instead of waiting for metadata, so the run would test
    // nothing.
    together.retain(|setting| !setting.ends_with("max.block.ms=0"));
    let text = include_str!("../scenarios/eos_pipeline.toml");
    for sets in [&together[..], &["app.0.commit.interval.ms=0".to_string()]] {
        let scenario = Scenario::parse("eos_pipeline.toml", text, sets);
        let scenario = Arc::new(scenario.unwrap_or_else(|error| panic!("{error}")));
        let report = execute(&scenario, 1);
        assert_eq!(report.verdict, Verdict::Held, "{}\n{sets:?}", report.why);
    }
}
