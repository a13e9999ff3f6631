//! The changes that a script makes to the cluster: added brokers, and restarts with other settings.

use std::collections::BTreeMap;

use seedlog::config::{
    BrokerConfig, ConsumerConfig, ControllerConfig, OffsetReset, Pair, ProducerConfig,
    QuorumConfig, SequenceRestart, known,
};
use seedlog::metadata::AGREED;

use super::catalog::{Class, Section};
use super::conflict::check_conflicts;
use super::model::Scenario;
use super::read::Table;
use super::script::action::action;
use super::script::lex::Cursor;
use super::script::{Action, Names, NodeExpr, ProcessAct, ProcessName, ProcessSet, Role};
use super::servers::MAX_BROKERS;
use super::settings::setting_hint;
use super::text::{Error, Location, Text};

/// The settings that a restart cannot change, each with the reason.
const FIXED: [(&str, &str); 5] = [
    ("broker.id", "the name of a server determines its id"),
    ("node.id", "the name of a server determines its id"),
    ("eligible.leader.replicas.enable", "it applies to the whole cluster"),
    ("enable.auto.commit", "`commit` in [group] determines it for the whole run"),
    ("max.poll.records", "`poll-records` in [workload] determines it for the whole run"),
];

/// Returns the full key, the location and the text of each action in the script.
fn action_lines(text: &Text) -> Vec<(String, Location, String)> {
    let steps = Table::root(text).tables("step").unwrap_or_default().into_iter();
    let lines = steps.flat_map(|mut step| {
        let lines = step.strings("do").unwrap_or_default().into_iter();
        lines.map(move |(location, line)| (step.name("do"), location, line))
    });
    lines.collect()
}

/// Returns how many brokers the script starts beyond those in `names`.
pub(super) fn added_brokers(text: &Text, names: Names) -> u32 {
    let any = Names { brokers: MAX_BROKERS, ..names };
    let mut highest: u32 = 0;
    for (.., line) in action_lines(text) {
        if let Ok(Action::Process(act, set) | Action::Reconfigure(act, set, _)) =
            action(&any, &line)
            && let (ProcessAct::Start, ProcessSet::Nodes(nodes)) = (act, set)
        {
            for node in nodes {
                if let NodeExpr::Who(ProcessName { role: Role::Broker, number }) = node {
                    highest = highest.max(number);
                }
            }
        }
    }
    highest.saturating_sub(names.brokers)
}

/// Returns the rack names that a script line uses.
fn racks_in(line: &str) -> Vec<String> {
    let arguments = line.split("rack(").skip(1);
    arguments.filter_map(|rest| Cursor::new(rest).ok()?.word()).collect()
}

/// Returns the kind of settings that a role has.
const fn section_of(role: Role) -> Section {
    match role {
        Role::Producer | Role::Feed => Section::Producer,
        Role::Consumer => Section::Consumer,
        Role::Broker | Role::Controller | Role::Admin | Role::Store | Role::App => Section::Broker,
    }
}

/// Rejects unknown racks and invalid settings in the script, and warns about settings that are not
/// applied as given. Returns the scenario as it is after each restart with other settings.
pub(super) fn check_changes(text: &Text, scenario: &mut Scenario) -> Result<Vec<Scenario>, Error> {
    let mut racks = scenario.cluster.racks.clone();
    racks.extend(scenario.broker.rack().map(|rack| rack.to_string()));
    let mut latest = BTreeMap::new();
    let mut all = Vec::new();
    let actions = scenario.steps.iter().flat_map(|step| &step.act);
    for (action, (key, location, line)) in actions.zip(action_lines(text)) {
        let Action::Reconfigure(_, set, settings) = &action.what else { continue };
        let invalid =
            |message: String| text.error(location, &key, format!("in {line:?}: {message}"), "");
        let changed = latest.entry(set.to_string()).or_insert_with(|| scenario.clone());
        for warning in changed.reconfigure_set(set, settings).map_err(invalid)? {
            scenario.notes.warn(&invalid(warning));
        }
        if let Err(error) = check_conflicts(text, changed) {
            return Err(invalid(format!("{}: {}; {}", error.key, error.what, error.fix)));
        }
        racks.extend(changed.cluster.racks.iter().cloned());
        all.push(changed.clone());
    }
    for (index, step) in scenario.steps.iter().enumerate() {
        let conditions = step.when.iter().chain(&step.expect).chain(&step.assert);
        let lines = conditions.map(|it| &it.text).chain(step.act.iter().map(|it| &it.text));
        if let Some(rack) = lines.flat_map(|it| racks_in(it)).find(|it| !racks.contains(it)) {
            let location = Location::Line(step.line);
            let key = format!("step[{index}]");
            let message = format!("no broker is in rack {rack:?}");
            return Err(text.error(location, &key, message, "list it in `racks` under [cluster]"));
        }
    }
    Ok(all)
}

impl Scenario {
    /// Returns the settings with which the script restarts processes.
    pub fn changed_settings(&self) -> impl Iterator<Item = &Pair> {
        let actions = self.steps.iter().flat_map(|step| &step.act);
        let lists = actions.filter_map(|action| {
            if let Action::Reconfigure(.., settings) = &action.what { Some(settings) } else { None }
        });
        lists.flatten()
    }

    /// Applies settings to each role in a set. A variable has the first role that accepts them.
    /// Returns the warnings about the settings.
    fn reconfigure_set(
        &mut self,
        set: &ProcessSet,
        settings: &[Pair],
    ) -> Result<Vec<String>, String> {
        let mut warnings = Vec::new();
        for role in set.roles() {
            let any = [Role::Broker, Role::Controller, Role::Producer, Role::Consumer];
            let fits = |role: &Role| self.clone().reconfigure(*role, settings).is_ok();
            let role = role.or_else(|| any.into_iter().find(fits)).unwrap_or(Role::Broker);
            self.reconfigure(role, settings)?;
            warnings.extend(settings.iter().filter_map(|(name, value)| {
                let warning = section_of(role).resolve(None, name, value)?.warning?;
                Some(format!("{name}: {warning}"))
            }));
        }
        Ok(warnings)
    }

    /// Applies the settings of a restart to the processes with this role.
    ///
    /// # Errors
    /// Returns a one-line message if a setting is invalid or cannot be changed.
    pub fn reconfigure(&mut self, role: Role, settings: &[Pair]) -> Result<(), String> {
        for (name, value) in settings {
            if let Some((_, reason)) = FIXED.iter().find(|(fixed, _)| fixed == name) {
                return Err(format!("a restart cannot change {name}, because {reason}"));
            }
            let section = section_of(role);
            let is_ignored =
                matches!(section.class(None, name), Some(Class::Irrelevant | Class::NotSimulated));
            if is_ignored && section != Section::Broker {
                continue;
            }
            let translated = section.resolve(None, name, value).and_then(|it| it.setting);
            let (name, value): (&str, &str) = match &translated {
                Some((name, value)) => (name, value),
                None => (name, value),
            };
            let is_of_quorum = QuorumConfig::NAMES.contains(&name);
            let (result, names) = match role {
                Role::Broker | Role::Controller if is_of_quorum => {
                    (self.quorum.set(name, value), QuorumConfig::all_names())
                }
                Role::Broker => (self.broker.set(name, value), BrokerConfig::all_names()),
                Role::Controller => {
                    (self.controller.set(name, value), ControllerConfig::all_names())
                }
                Role::Producer | Role::Feed => {
                    (self.producer.set(name, value), ProducerConfig::all_names())
                }
                Role::Consumer => (self.consumer.set(name, value), ConsumerConfig::all_names()),
                Role::Admin | Role::Store | Role::App => {
                    return Err(
                        "`with` applies only to servers, producers, consumers and feeds".into()
                    );
                }
            };
            result.map_err(|message| match setting_hint(name, &names) {
                hint if hint.is_empty() => message,
                hint => format!("{message}; {hint}"),
            })?;
            if role == Role::Broker && name == known::RACK {
                self.cluster.racks = self.broker.rack().iter().map(ToString::to_string).collect();
            }
        }
        self.check_min_isr()
    }

    /// Rejects a broker's `min.insync.replicas` that is below the controller's. Kafka would ignore
    /// it, because the eligible leader replicas depend on the controller's value (KIP-966).
    fn check_min_isr(&self) -> Result<(), String> {
        let [of_broker, of_controller] = [self.broker.get(AGREED), self.controller.get(AGREED)]
            .map(|value| value.and_then(|value| value.parse::<u32>().ok()).unwrap_or(1));
        if of_broker < of_controller && self.controller.eligible_leader_replicas {
            return Err(format!(
                "a restart cannot give brokers a lower {AGREED} than the controllers have, \
                 because Kafka keeps the cluster-wide value (KIP-966); use `set TOPIC {AGREED} N`"
            ));
        }
        Ok(())
    }

    /// Returns the scenario with the least safe value that the script gives to each setting on
    /// which a guarantee depends. A run is judged by these values.
    #[must_use]
    pub fn with_weakest_settings(&self) -> Scenario {
        let mut weakest = self.clone();
        let Scenario { producer, consumer, broker, .. } = &mut weakest;
        for changed in self.reconfigured.iter() {
            let other = &changed.producer;
            producer.acks = producer.acks.min(other.acks);
            producer.enable_idempotence &= other.enable_idempotence;
            producer.retries = producer.retries.min(other.retries);
            producer.max_in_flight = producer.max_in_flight.max(other.max_in_flight);
            producer.transaction_timeout =
                producer.transaction_timeout.max(other.transaction_timeout);
            if other.sequence_restart == SequenceRestart::All {
                producer.sequence_restart = SequenceRestart::All;
            }
            if changed.consumer.auto_offset_reset == OffsetReset::Latest {
                consumer.auto_offset_reset = OffsetReset::Latest;
            }
            consumer.auto_commit_in_background |= changed.consumer.auto_commit_in_background;
            consumer.isolation_level =
                consumer.isolation_level.min(changed.consumer.isolation_level);
            let expiration = changed.broker.producer_id_expiration;
            broker.producer_id_expiration = broker.producer_id_expiration.min(expiration);
        }
        weakest
    }
}
