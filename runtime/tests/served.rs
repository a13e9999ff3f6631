//! Runs the tests with stock clients against `sim serve` instead of `seedlog up`, if
//! `SEEDLOG_TEST_SIM` is the path of `sim`. The cluster's verdict must then also be "held".

use std::process::Command;

use serde_json::Value;

use crate::support::{Brokers, TestProcess, free_ports, run, start_cluster};

/// The control API of a served cluster.
pub struct Served {
    sim: String,
    control: String,
}

impl Served {
    /// Starts `sim serve` with the flags and settings of `seedlog up`.
    pub fn start_cluster(
        sim: String,
        nodes: u16,
        flags: &[&str],
        settings: &[&str],
    ) -> (TestProcess, String) {
        let mut command = Command::new(&sim);
        command.args(["serve", "--stop-on-eof", "--control", "0", "--port"]);
        command.arg(free_ports(nodes).to_string());
        command.args(["brokers", "controllers"].map(|it| format!("--set=cluster.{it}={nodes}")));
        command.args(settings.iter().map(|setting| format!("--set=broker.{setting}")));
        if let ["--racks", racks] = flags {
            command.arg(format!("--set=cluster.racks={:?}", racks.split(',').collect::<Vec<_>>()));
        }
        let (mut cluster, bootstrap) = start_cluster(&mut command);
        cluster.served = Some(Served { sim, control: cluster.next().replace("control: ", "") });
        (cluster, bootstrap)
    }

    fn run(&self, commands: &[&str]) -> String {
        run(&self.sim, &[&["do", "--control", &self.control], commands].concat(), "")
    }

    pub fn report(&self) -> String {
        let output =
            Command::new(&self.sim).args(["do", "--control", &self.control, "report"]).output();
        String::from_utf8_lossy(&output.expect("sim should start").stdout).into_owned()
    }
}

impl Brokers for Served {
    /// Waits for all running brokers to catch up first, as a rolling restart does.
    fn stop(&mut self, broker: usize) {
        let state: Value = serde_json::from_str(&self.run(&["state"])).expect("the state is JSON");
        let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
        let down: Vec<Value> =
            list(&state["brokers"]).into_iter().filter(|it| it["state"] == "down").collect();
        let mut commands = Vec::new();
        for (topic, partitions) in state["topics"].as_object().into_iter().flatten() {
            for partition in list(partitions) {
                let index = &partition["partition"];
                let isr = list(&partition["isr"]);
                let mut behind = list(&partition["replicas"]);
                behind
                    .retain(|it| !isr.contains(it) && down.iter().all(|down| down["name"] != *it));
                let names = behind.iter().filter_map(Value::as_str);
                commands.extend(names.map(|name| format!("wait isr({topic}-{index}) has {name}")));
            }
        }
        commands.extend([format!("shutdown b{broker}"), format!("wait down(b{broker})")]);
        self.run(&commands.iter().map(String::as_str).collect::<Vec<_>>());
    }

    fn start(&mut self, broker: usize) {
        self.run(&[&format!("start b{broker}")]);
    }
}
