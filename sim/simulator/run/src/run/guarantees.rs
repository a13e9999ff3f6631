//! Selects the guarantees to check, based on the scenario's settings.

use std::sync::Arc;

use seedlog::config::{AcksSetting, OffsetReset, ProducerConfig, SequenceRestart};
use seedlog::defect::Defect;
use seedlog::time::Duration;
use seedlog_cluster::app::Counted;
use seedlog_cluster::cluster::Cluster;
use seedlog_cluster::scenario::script::Role;
use seedlog_cluster::scenario::{CommitMode, GroupWork, Scenario, Topic};
use seedlog_invariants::{
    CheckSettings, Checkers, DeliveryGuarantee, Pipeline, ProducerGuarantees,
};

/// Creates all checkers, including the invariants of applications.
pub fn checkers(scenario: &Scenario, cluster: &Cluster) -> Checkers {
    let mut checkers = Checkers::new(check_settings(scenario, cluster));
    if !scenario.violates.is_empty() {
        checkers.show_known_issues();
    }
    if scenario.clock.skew.high() > Duration::ZERO || scenario.clock.drift_ppm.high > 0 {
        checkers.doubt_clocks();
    }
    for app in &scenario.apps {
        if app.guarantee() == DeliveryGuarantee::AtMostOnce {
            checkers.watch_set_backs(&app.group);
        }
        checkers.watch(Box::new(Counted::new(app)));
        app.kind.invariants(app).into_iter().for_each(|invariant| checkers.watch(invariant));
    }
    scenario.invariants.iter().for_each(|invariant| checkers.watch(invariant.clone_box()));
    checkers
}

/// Returns an at-least-once requirement on every topic for the scenario's group. It applies only if
/// the group commits automatically, commits only processed records, and starts at the earliest
/// offset.
fn readers(scenario: &Scenario) -> Vec<Pipeline> {
    let from_start = scenario.consumer.auto_offset_reset == OffsetReset::Earliest;
    let has_guarantee = |group: &&GroupWork| {
        let auto = group.automatic && group.commit == CommitMode::Auto;
        auto && from_start && group.commits_what_is_done(&scenario.consumer)
    };
    let Some(group) = scenario.group.as_ref().filter(has_guarantee) else { return Vec::new() };
    let reader = |topic: &Topic| Pipeline {
        input: topic.name.clone(),
        output: "".into(),
        group: Arc::clone(&group.id),
        guarantee: DeliveryGuarantee::AtLeastOnce,
        ordered: false,
        function: None,
    };
    scenario.topics.iter().map(reader).collect()
}

/// Weakens an application's guarantee to what the settings can provide. Without idempotence its
/// input may be duplicated or reordered, and without acks=all its output may be lost.
fn achievable(pipeline: Pipeline, inputs: &ProducerConfig, outputs: &ProducerConfig) -> Pipeline {
    let once = inputs.is_idempotent();
    let safe = outputs.acks == AcksSetting::All;
    let guarantee = match pipeline.guarantee {
        DeliveryGuarantee::AtMostOnce if once => DeliveryGuarantee::AtMostOnce,
        DeliveryGuarantee::AtLeastOnce if safe => DeliveryGuarantee::AtLeastOnce,
        DeliveryGuarantee::ExactlyOnce if once => DeliveryGuarantee::ExactlyOnce,
        DeliveryGuarantee::ExactlyOnce => DeliveryGuarantee::AtLeastOnce,
        DeliveryGuarantee::Nothing
        | DeliveryGuarantee::AtMostOnce
        | DeliveryGuarantee::AtLeastOnce => DeliveryGuarantee::Nothing,
    };
    let ordered = pipeline.ordered && once && outputs.is_idempotent();
    Pipeline { guarantee, ordered, ..pipeline }
}

/// Returns how long a transaction may stay open: the scenario's longest transaction timeout plus
/// the interval at which coordinators check for timeouts.
fn transaction_limit(scenario: &Scenario) -> Duration {
    let apps = scenario.apps.iter().map(|app| app.producer.transaction_timeout);
    let longest = apps.fold(scenario.producer.transaction_timeout, Duration::max);
    longest + scenario.broker.transaction_timeout_sweep_interval
}

fn check_settings(scenario: &Scenario, cluster: &Cluster) -> CheckSettings {
    let acks_all = scenario.producer.acks == AcksSetting::All;
    let idempotent = scenario.producer.is_idempotent();
    // Scenarios with this defect expect that any reordered record is reported.
    let in_order = scenario.defects.has(Defect::ReorderInflight);
    let voters = cluster.all(Role::Controller).filter_map(|process| cluster.node(process));
    let pipelines = scenario.apps.iter().flat_map(|app| {
        let declared = app.kind.pipelines(app).into_iter();
        declared.map(|pipeline| achievable(pipeline, &scenario.producer, &app.producer))
    });
    let pipelines = pipelines.chain(readers(scenario));
    CheckSettings {
        voters: voters.collect(),
        guarantees: ProducerGuarantees {
            // With any other setting, a batch that may already be in the log is resent with a new
            // sequence number.
            no_duplicates: idempotent
                && scenario.producer.sequence_restart == SequenceRestart::Partition,
            ordered: match scenario.producer.acks {
                // Without acknowledgments there are no retries.
                AcksSetting::None => scenario.changed_settings().all(|(name, _)| name != "acks"),
                // A new leader may lack acknowledged records, and reuses their offsets.
                AcksSetting::Leader => false,
                AcksSetting::All => idempotent || in_order || scenario.producer.max_in_flight == 1,
            },
            durable: acks_all,
        },
        sequence_max: scenario.broker.sequence_max,
        producer_expiration: scenario.broker.producer_id_expiration,
        elr_enabled: scenario.controller.eligible_leader_replicas,
        isolation: scenario.consumer.isolation_level,
        reset: scenario.consumer.auto_offset_reset,
        transaction_limit: transaction_limit(scenario),
        pipelines: pipelines.collect(),
        specs: scenario.apps.iter().filter_map(|app| app.kind.processing_spec(app)).collect(),
    }
}
