//! Every built-in scenario passes when it is run by name.

use seedlog_sim::scenario::starter::Starter;

#[test]
fn every_built_in_scenario_holds() {
    for starter in Starter::ALL {
        seedlog_sim::check(starter.name, 0..1);
    }
}

#[test]
#[ignore = "slow"]
fn every_built_in_scenario_holds_with_more_seeds() {
    for starter in Starter::ALL {
        seedlog_sim::check(starter.name, 1..4);
    }
}
