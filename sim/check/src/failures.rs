//! The failures that `sim check` injects. Each is a script that waits for the worst moment.
//!
//! The moments are the [`Risk`]s of an aimed sweep. A sweep draws one for each fault, whereas a
//! check runs few seeds and must reach its moment in each, so a script selects it.

use std::fmt::Write as _;

use seedlog::message::Api;
use seedlog::time::Duration;
use toml::{Table, Value};

use seedlog_cluster::scenario::Scenario;
use seedlog_cluster::scenario::script::{
    Action, MessageHold, NodeExpr, ProcessName, ProcessSet, Role,
};
use seedlog_run::fault::Risk;
use seedlog_world::value::print_duration;

/// One kind of failure.
pub struct Failure {
    pub name: &'static str,
    /// What happens, as the end of the sentence "... when".
    pub description: &'static str,
    /// The stall that the failure causes with any settings. A longer one is a finding.
    pub expected_stall: Option<Duration>,
    pub needs: Needs,
    script: fn(&mut Script<'_>),
}

/// The configuration without which a failure would test only assumed settings.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    Nothing,
    /// With fewer, the failure is the same as another one.
    Replicas(u32),
    /// A consumer or a Kafka Streams application.
    Consumer,
    /// A consumer that is not a Kafka Streams application.
    PollLoop,
}

/// The properties of a deployment that are not settings.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Conditions {
    /// The time that a slow consumer needs for one record.
    pub per_record: Duration,
    /// Whether a broker that has stopped comes back with an empty disk.
    pub is_ephemeral: bool,
    /// Whether a consumer without a committed offset commits its position when it gets a partition.
    pub commits_on_assignment: bool,
}

/// How long a failed broker or zone stays away.
const OUTAGE: Duration = Duration::from_secs(90);

/// A cluster with enough replicas recovers within this time, before the outage ends.
const RECOVERY: Duration = Duration::from_secs(80);

pub const FAILURES: [Failure; 13] = [
    Failure {
        name: "broker crash",
        description: "a broker crashes just after a write, and is down for 90 s",
        expected_stall: Some(RECOVERY),
        needs: Needs::Nothing,
        script: broker_crash,
    },
    Failure {
        name: "broker crash, followers behind",
        description: "a broker crashes while the other replicas lag far behind it",
        expected_stall: None,
        needs: Needs::Replicas(2),
        script: |script| followers_behind(script, "crash $old"),
    },
    Failure {
        name: "all in-sync replicas crash",
        description: "one replica lags far behind, and then the other replicas crash",
        expected_stall: None,
        needs: Needs::Replicas(3),
        script: in_sync_replicas_crash,
    },
    Failure {
        name: "power loss",
        description: "a broker loses power just after a write, and with it all unflushed data",
        expected_stall: None,
        needs: Needs::Nothing,
        script: power_loss,
    },
    Failure {
        name: "power loss, followers behind",
        description: "a broker loses power while the other replicas lag far behind it",
        expected_stall: None,
        needs: Needs::Replicas(2),
        script: |script| followers_behind(script, "power $old lost"),
    },
    Failure {
        name: "power loss, group coordinator",
        description: "the broker that stores the group's offsets loses power for 90 s",
        expected_stall: Some(RECOVERY),
        needs: Needs::Nothing,
        script: coordinator_power_loss,
    },
    Failure {
        name: "zone outage",
        description: "one of three zones is unreachable for 90 s, starting just after a write",
        expected_stall: Some(RECOVERY),
        needs: Needs::Nothing,
        script: zone_outage,
    },
    Failure {
        name: "rolling restart",
        description: "the brokers restart one at a time, and a new leader is slow to take over",
        expected_stall: None,
        needs: Needs::Nothing,
        script: rolling_restart,
    },
    Failure {
        name: "slow network",
        description: "responses to the producer take longer than its request timeout",
        expected_stall: None,
        needs: Needs::Nothing,
        script: slow_network,
    },
    Failure {
        name: "consumer crash",
        description: "busy consumers crash just after a commit, and later just before one",
        expected_stall: Some(RECOVERY),
        needs: Needs::Consumer,
        script: consumer_crash,
    },
    Failure {
        name: "deployment",
        description: "the clients shut down gracefully and restart, one at a time",
        expected_stall: Some(RECOVERY),
        needs: Needs::Nothing,
        script: deployment,
    },
    Failure {
        name: "slow consumer",
        description: "a consumer with a backlog needs a long time for each record",
        expected_stall: None,
        needs: Needs::PollLoop,
        script: slow_consumer,
    },
    Failure {
        name: "partitions added",
        description: "partitions are added, and the producer discovers them before the consumers",
        expected_stall: None,
        needs: Needs::Consumer,
        script: partitions_added,
    },
];

impl Failure {
    /// Returns the name as a part of a file name.
    pub fn slug(&self) -> String {
        self.name.replace(',', "").replace(' ', "-")
    }

    /// Returns the text of a scenario that injects this failure. `base` is `settings`, parsed.
    pub fn scenario(&self, settings: &Table, base: &Scenario, conditions: Conditions) -> String {
        let root = settings.clone();
        let steps = String::new();
        let mut script = Script { base, conditions, root, steps };
        // The controllers are assumed to stay available, and one is faster to simulate than three.
        script.set("cluster", "controllers", 1);
        if base.cluster.brokers < 3 {
            // The brokers that a fix adds do not get replicas of an existing topic by themselves.
            let replicas = i64::from(base.broker.offsets_topic_replication_factor);
            script.set("broker", "offsets.topic.replication.factor", replicas);
        }
        script.set("workload", "every", "150ms..250ms");
        script.set("workload", "keys", 48);
        script.step("the consumers start first", "0s").act(&["workload off"]);
        if base.group.is_some() {
            script.set("group", "work", "20ms..50ms");
            script.wait_for_group("60s");
        }
        (self.script)(&mut script);
        let Script { root, steps, .. } = script;
        format!("# Records are delivered when {}.\n{root}{steps}", self.description)
    }
}

/// A scenario under construction. In its steps, `PARTITION` is the first partition of the topic.
struct Script<'a> {
    base: &'a Scenario,
    conditions: Conditions,
    root: Table,
    steps: String,
}

impl Script<'_> {
    fn set(&mut self, table: &str, key: &str, value: impl Into<Value>) {
        let table = self.root.entry(table).or_insert_with(|| Table::new().into());
        table.as_table_mut().expect("the key is a table").insert(key.into(), value.into());
    }

    fn line(&mut self, key: &str, value: impl Into<Value>) -> &mut Self {
        let partition = format!("{}-0", self.base.topics[0].name);
        let value = value.into().to_string().replace("PARTITION", &partition);
        let _ = writeln!(self.steps, "{key} = {value}");
        self
    }

    fn step(&mut self, name: &str, after: &str) -> &mut Self {
        self.steps.push_str("\n[[step]]\n");
        self.line("name", name);
        if after == "0s" { self } else { self.line("after", after) }
    }

    /// Waits for a condition. Some settings prevent it, so the script continues in any case.
    fn when(&mut self, condition: &str, within: &str) -> &mut Self {
        self.line("when", condition).line("within", within).line("or", "go on")
    }

    fn bind(&mut self, binding: &str) -> &mut Self {
        self.line("bind", binding)
    }

    fn act(&mut self, actions: &[&str]) {
        self.line("do", actions.to_vec());
    }

    /// Returns the names of the consumers, or of the Kafka Streams instances.
    fn members(&self) -> Vec<String> {
        let consumers = (1..=self.base.workload.consumers).map(|number| format!("k{number}"));
        consumers
            .chain((1..=self.base.app_processes()).map(|number| format!("x{number}")))
            .collect()
    }

    /// Returns how long to wait for a stalled follower to leave the ISR.
    fn lag_limit(&self) -> String {
        print_duration(self.base.broker.replica_lag_time_max.min(OUTAGE * 4) * 2)
    }

    fn wait_for_group(&mut self, within: &str) {
        let owns: Vec<String> =
            self.members().iter().map(|it| format!("owned({it}) >= 1")).collect();
        self.step("the group forms", "0s").when(&owns.join(" or "), within);
    }

    /// Runs the clients until offsets are committed, and binds the leader to `$old`.
    fn warm_up(&mut self) {
        self.step("the producer starts", "2s").act(&["workload on"]);
        self.step("the clients work normally", "6s").bind("old = leader(PARTITION)");
    }

    /// Keeps the leader in the variable `leader` at a risk until it has written a record.
    fn hold_during_write(&mut self, name: &str, leader: &str, risk: Risk) {
        let end = format!("leo(PARTITION, ${leader})");
        self.step(name, "0s").bind(&format!("{leader}_end = {end}"));
        let hold = delay(risk, ProcessSet::Nodes(vec![NodeExpr::Bound(leader.into())]));
        // A transactional producer sends only within its own transactions.
        let count = if self.base.transactions.is_some() { 1 } else { 3 };
        self.act(&[&hold, "send p1 PARTITION", "flush p1"][..count]);
        self.step("the leader writes a record", "0s").when(&format!("{end} > ${leader}_end"), "2s");
    }

    fn unreplicated_write(&mut self) {
        self.hold_during_write("replication is a little late", "old", Risk::UnreplicatedRecords);
    }

    /// Erases the disk of one broker, or of each of `brokers`, if it is down.
    fn replace_pods(&mut self, brokers: &str) {
        let all = (1..=self.base.cluster.brokers).map(|number| format!("b{number}"));
        let brokers = if brokers == "brokers" { all.collect() } else { vec![brokers.to_owned()] };
        for broker in brokers {
            self.step("a new pod has an empty disk", "0s").line("when", format!("down({broker})"));
            self.line("within", "1ms").line("or", "skip").act(&[&format!("wipe {broker}")]);
        }
    }

    /// Models the commit at the first assignment, when the topic is still empty. This is exact only
    /// for a failure that neither adds partitions nor loses data.
    fn commit_on_assignment(&mut self) {
        if self.conditions.commits_on_assignment && !self.base.consumer.enable_auto_commit {
            self.set("consumer", "auto.offset.reset", "earliest");
        }
    }

    /// Ends an outage by starting brokers, which have empty disks if their storage is ephemeral.
    fn restart(&mut self, after: &str, brokers: &str) {
        let action = format!("start {brokers}");
        if !self.conditions.is_ephemeral {
            return self.recover(after, &action);
        }
        self.step("the outage continues", after);
        self.replace_pods(brokers);
        self.recover("0s", &action);
    }

    /// Runs the action that ends an outage, and waits until the replicas have caught up.
    fn recover(&mut self, after: &str, action: &str) {
        self.step("the outage ends", after).act(&[action]);
        self.step("the brokers are back", "1s").when("serving(brokers)", "60s");
        self.step("the replicas catch up", "3s");
    }
}

/// Returns the action with which an aimed sweep extends a risk, as a hold named `late`.
fn delay(risk: Risk, target: ProcessSet) -> String {
    let hold = risk.delay(target).expect("the risk has a delay");
    Action::Hold(MessageHold { name: "late".into(), ..hold }).to_string()
}

fn broker_crash(script: &mut Script<'_>) {
    script.warm_up();
    script.unreplicated_write();
    script.step("the leader crashes", "20ms").act(&["crash $old", "drop late"]);
    script.restart(&print_duration(OUTAGE), "$old");
    if script.conditions.is_ephemeral {
        script.step("a replica has survived", "0s").line("when", "leader(PARTITION) != none");
        script.line("within", "1ms").line("or", "end");
    }
    script.step("another leader is about to crash", "0s").bind("next = leader(PARTITION)");
    script.hold_during_write(
        "a response is a little late",
        "next",
        Risk::UnsentResponse(Api::Produce),
    );
    script.step("it crashes before it responds", "50ms").act(&["crash $next", "drop late"]);
    script.restart("12s", "$next");
}

fn power_loss(script: &mut Script<'_>) {
    script.warm_up();
    script.unreplicated_write();
    script.step("the leader loses power", "20ms").act(&["power $old lost", "drop late"]);
    script.restart("20s", "$old");
}

fn followers_behind(script: &mut Script<'_>, fault: &str) {
    script.warm_up();
    script.step("replication stalls", "0s").act(&["hold late Fetch response $old -> brokers"]);
    let limit = script.lag_limit();
    script.step("the ISR shrinks", "0s").when("isr(PARTITION) == [$old]", &limit);
    script.step("the leader fails", "3s").act(&[fault, "drop late"]);
    script.restart("15s", "$old");
}

fn in_sync_replicas_crash(script: &mut Script<'_>) {
    script.warm_up();
    script.step("one follower stalls", "0s").bind("slow = follower(PARTITION)");
    script.act(&["hold late Fetch response $old -> $slow"]);
    let limit = script.lag_limit();
    script.step("the ISR shrinks", "0s").when("isr(PARTITION) lacks $slow", &limit);
    let others = 2..script.base.topics[0].replication_factor;
    let others: Vec<String> = others.map(|it| format!("crash follower(PARTITION, {it})")).collect();
    let actions = others.iter().map(String::as_str).chain(["crash $old", "drop late"]);
    script.step("the other replicas crash", "3s").act(&actions.collect::<Vec<_>>());
    script.restart("15s", "brokers");
}

fn coordinator_power_loss(script: &mut Script<'_>) {
    // A script cannot name a group whose id has other characters.
    let id = script.base.group.as_ref().map_or_else(|| &script.base.apps[0].group, |it| &it.id);
    let plain = id.replace(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c), "_");
    match script.root.get_mut("app").and_then(|apps| apps.get_mut(0)) {
        Some(app) => app["group"] = plain.as_str().into(),
        None => script.set("group", "id", plain.as_str()),
    }
    script.warm_up();
    script.step("the coordinator loses power", "0s");
    script.bind(&format!("coordinator = group_coordinator({plain})"));
    script.act(&["power $coordinator lost"]);
    script.restart(&print_duration(OUTAGE), "$coordinator");
}

fn zone_outage(script: &mut Script<'_>) {
    script.warm_up();
    script.unreplicated_write();
    // Every third broker is in the same zone. The leader's zone is the one that fails.
    let brokers = script.base.cluster.brokers;
    script.step("the outage is about to begin", "20ms");
    if brokers < 3 {
        // The leader can also be a broker that a fix adds.
        script.act(&["isolate $old", "drop late"]);
        return script.recover(&print_duration(OUTAGE), "heal everything");
    }
    for first in 1..=3 {
        let zone: Vec<String> = (first..=brokers).step_by(3).map(|it| format!("b{it}")).collect();
        let has_leader: Vec<String> = zone.iter().map(|it| format!("{it} == $old")).collect();
        script.step("a zone becomes unreachable", "0s").line("when", has_leader.join(" or "));
        script.line("within", "1ms").line("or", "skip");
        script.act(&[&format!("isolate [{}]", zone.join(", ")), "drop late"]);
    }
    script.recover(&print_duration(OUTAGE), "heal everything");
}

fn rolling_restart(script: &mut Script<'_>) {
    script.set("workload", "every", "80ms..120ms");
    script.warm_up();
    script.step("the other brokers get metadata late", "0s");
    script.act(&["clog c1 -> brokers except $old", "shutdown $old"]);
    script.step("leadership moves", "0s").when("leader(PARTITION) != $old", "10s");
    script.step("requests queue up", "0s");
    script.act(&["hold queued Produce request p1 -> brokers except $old in-order"]);
    script.step("the first is rejected", "3s").act(&["release queued 1"]);
    script.step("the new leader takes over", "10ms").act(&["heal everything"]);
    script.step("the others are accepted", "50ms").act(&["release queued"]);
    script.step("the broker stops", "0s").when("down($old)", "30s");
    script.restart("3s", "$old");
    for number in 1..=script.base.cluster.brokers.min(6) {
        let broker = format!("b{number}");
        script.step("the next broker shuts down", "0s").line("when", format!("{broker} != $old"));
        script.line("within", "1ms").line("or", "skip").act(&[&format!("shutdown {broker}")]);
        script.step("it stops", "0s").when(&format!("down({broker}) or {broker} == $old"), "30s");
        script.restart("1s", &broker);
    }
}

fn slow_network(script: &mut Script<'_>) {
    script.warm_up();
    script.step("responses are delayed", "0s");
    script.act(&["lag brokers <-> brokers by 50ms..200ms", "clog $old -> p1"]);
    let delay = script.base.producer.request_timeout.min(OUTAGE * 4) + Duration::from_secs(3);
    script.recover(&print_duration(delay), "heal everything");
}

fn consumer_crash(script: &mut Script<'_>) {
    script.commit_on_assignment();
    if script.base.group.is_some() {
        script.set("group", "work", "400ms..600ms");
    }
    let members = format!("[{}]", script.members().join(", "));
    let api = match script.base.apps.iter().any(|app| app.is_exactly_once()) {
        true => Api::EndTxn,
        false => Api::OffsetCommit,
    };
    script.warm_up();
    let producer = NodeExpr::Who(ProcessName { role: Role::Producer, number: 1 });
    let consumers = ProcessSet::Except(Box::new(ProcessSet::Clients), vec![producer]);
    for risk in [Risk::AwaitedResponse(api), Risk::UnsentRequest(api)] {
        script.step("a commit is due", "0s").act(&[&delay(risk, consumers.clone())]);
        script.step("the consumers crash", "0s").when("held(late) >= 1", "70s");
        script.act(&[&format!("crash {members}"), "drop late"]);
        script.step("they restart", "2s").act(&[&format!("start {members}"), "workload off"]);
        if script.base.group.is_some() {
            script.wait_for_group("10m");
        } else {
            let session = script.base.consumer.session_timeout + Duration::from_secs(5);
            script.step("the group forms", &print_duration(session));
        }
        script.step("all members have their partitions", "6s").act(&["workload on"]);
        script.step("the clients work normally", "2s");
    }
}

fn deployment(script: &mut Script<'_>) {
    script.commit_on_assignment();
    script.warm_up();
    for client in script.members().into_iter().chain(["p1".into()]) {
        script.step("a client shuts down", "3s").act(&[&format!("shutdown {client}")]);
        // Kubernetes kills a container 30 s after it has asked it to stop.
        script.step("its new version starts", "1s").when(&format!("down({client})"), "30s");
        script.act(&[&format!("restart {client}")]);
    }
    script.step("the clients work normally", "6s");
}

fn slow_consumer(script: &mut Script<'_>) {
    const MAX: u64 = 5_000;
    script.commit_on_assignment();
    let poll = script.base.workload.poll_records.min(MAX);
    let records = u32::try_from(poll + 20).expect("the count is limited");
    if let Some(Value::Table(topic)) = script.root.get_mut("topics").and_then(|it| it.get_mut(0)) {
        match topic.get_mut("assignments").and_then(Value::as_array_mut) {
            Some(assignments) => assignments.truncate(1),
            None => {
                topic.insert("partitions".into(), 1.into());
            }
        }
    }
    script.set("workload", "every", "100us");
    script.set("workload", "records", records);
    script.set("workload", "pending", records);
    script.set("group", "work", "0ms");
    let has_workers = script.base.group.as_ref().is_some_and(|group| group.workers.is_some());
    let key = if has_workers { "work" } else { "work-per-record" };
    script.set("group", key, print_duration(script.conditions.per_record));
    // A consumer that is too slow never catches up.
    script.set("phases", "liveness", "0s");
    let members = format!("[{}]", script.members().join(", "));
    script.step("a backlog builds up", "2s");
    script.act(&[&format!("hold late Fetch response brokers -> {members}"), "workload on"]);
    script.step("the consumer gets it", "2s").act(&["drop late", &format!("reset {members}")]);
    let time = script.conditions.per_record.saturating_mul(records * 2) + Duration::from_secs(15);
    script.step("there was time to process it twice", &print_duration(time));
}

fn partitions_added(script: &mut Script<'_>) {
    script.warm_up();
    let topic = &script.base.topics[0];
    let grow = format!("grow {} to {}", topic.name, topic.partitions + 2);
    script.step("partitions are added", "0s").act(&[&grow]);
    script.step("the producer shuts down", "1s").act(&["shutdown p1"]);
    script.step("it restarts with new metadata", "1s").when("down(p1)", "30s").act(&["restart p1"]);
    script.step("it stops", "8s").act(&["workload off"]);
    let age = script.base.consumer.metadata_max_age.min(OUTAGE * 10);
    script.step("the consumers refresh their metadata", &print_duration(age));
}
