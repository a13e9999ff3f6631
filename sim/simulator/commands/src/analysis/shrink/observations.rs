//! Observes a failing script: the conditions that became true before each step, and the roles of
//! the servers.

use seedlog::message::coordinator::CoordinatorKind;
use seedlog::time::{Duration, Instant};

use super::draft::rename;
use super::terms::terms;
use crate::analysis::execute;
use crate::run::{Evaluator, Phase, Run};
use crate::scenario::script::{NodeExpr, Part, Role};

/// The maximum number of partitions that are observed. More add little information.
const PARTITIONS: usize = 2;

pub struct Observations {
    /// The finding's partitions, or the first partitions if it has none.
    pub parts: Vec<Part>,
    /// The replicas of each partition in the first partition's topic, at the start of the script.
    pub placed: Vec<Vec<i32>>,
    /// Lists the roles that servers may have.
    pub roles: Vec<(&'static str, NodeExpr)>,
    /// A send action for each of `parts`, except for topics that belong to an application.
    pub sends: Vec<String>,
    /// One entry for each step that was reached.
    pub steps: Vec<StepState>,
}

/// The state when a step ran.
pub struct StepState {
    /// How long the step waited.
    pub waited: Duration,
    /// The conditions that became true during the wait, the latest first.
    pub conditions: Vec<NewCondition>,
    pub roles: Vec<ServerRole>,
}

pub struct NewCondition {
    pub text: String,
    /// How long before the step it became true.
    pub age: Duration,
    pub is_intermittent: bool,
}

/// A server and its role.
pub struct ServerRole {
    /// The server's name in the script: `b1`, `$old`.
    pub word: String,
    /// The name that zoo scenarios use for this role.
    pub name: &'static str,
    pub part: NodeExpr,
}

/// The last change of a term's value.
#[derive(Clone)]
struct Change {
    old: Option<i64>,
    new: Option<i64>,
    at: Instant,
}

pub fn watch(mut run: Run) -> Observations {
    let report = execute::finish(run.clone());
    let finding = report.findings.first();
    let family = finding.map(|finding| finding.property.family());
    let is_named =
        |part: &Part| finding.is_some_and(|it| it.subject.has_partition(&part.to_string()));
    let mut parts = run.view().partitions();
    if parts.iter().any(is_named) {
        parts.retain(is_named);
    }
    parts.truncate(PARTITIONS);
    let terms = terms(&run, family, &parts);
    let candidates = roles(&run, &parts);
    let mut changes = vec![Change { old: None, new: None, at: Instant::ZERO }; terms.len()];
    let mut steps = Vec::new();
    let mut since = None;
    let mut servers = Vec::new();
    let mut placed = Vec::new();
    let _ = execute::advance(&mut run, |run| {
        if !matches!(run.phase(), Phase::Safety { .. }) {
            return matches!(run.phase(), Phase::Boot { .. });
        }
        let time = run.world.now();
        let now = run.evaluator();
        let resolve = || candidates.iter().map(|(_, part)| now.node(part)).collect::<Vec<_>>();
        let since = since.get_or_insert_with(|| {
            servers = resolve();
            placed = placement(run, &parts);
            time
        });
        // The step has already run, so use the state from before this event.
        while steps.len() < now.script.position().1 {
            let changed = terms.iter().zip(&changes).filter(|(_, change)| change.at > *since);
            let conditions = changed.filter_map(|(term, change)| {
                let text = with_bound_names(&now, term.new_condition(change.old, change.new?)?);
                let age = time.since(change.at);
                Some(NewCondition { text, age, is_intermittent: term.is_intermittent() })
            });
            let mut conditions: Vec<_> = conditions.collect();
            conditions.sort_by_key(|condition| condition.age);
            let roles = candidates.iter().zip(&servers).filter_map(|((name, part), server)| {
                let word = with_bound_names(&now, run.cluster.who((*server)?).to_string());
                Some(ServerRole { word, name, part: part.clone() })
            });
            let waited = time.since(*since);
            steps.push(StepState { waited, conditions, roles: roles.collect() });
            *since = time;
        }
        for (term, change) in terms.iter().zip(&mut changes) {
            let value = term.value(&now);
            if value != change.new {
                *change = Change { old: change.new, new: value, at: time };
            }
        }
        servers = resolve();
        true
    });
    let open = parts.iter().filter(|part| run.scenario.workload.topics.contains(&part.topic));
    let sends = open.map(|part| format!("send p1 {part} 1")).collect();
    Observations { parts, placed, roles: candidates, sends, steps }
}

fn placement(run: &Run, parts: &[Part]) -> Vec<Vec<i32>> {
    let view = run.view();
    let topic = parts.first().map(|part| &part.topic);
    let of_topic = view.partitions().into_iter().filter(|part| Some(&part.topic) == topic);
    let states = of_topic.filter_map(|part| view.partition(&part));
    states.map(|state| state.replicas.iter().map(|node| node.0).collect()).collect()
}

/// Replaces server names in a line with the variables that the script has bound to them.
fn with_bound_names(now: &Evaluator<'_>, mut line: String) -> String {
    for (name, _) in now.view.scenario.steps.iter().flat_map(|step| &step.bind) {
        if let Some(process) = now.node(&NodeExpr::Bound(name.clone())) {
            rename(&mut line, &now.view.cluster.who(process).to_string(), &format!("${name}"));
        }
    }
    line
}

/// Lists the roles that servers may have.
fn roles(run: &Run, parts: &[Part]) -> Vec<(&'static str, NodeExpr)> {
    let mut roles = vec![("active", NodeExpr::Controller)];
    roles.extend([1, 2].map(|number| ("standby", NodeExpr::Standby(number))));
    for part in parts {
        roles.push(("old", NodeExpr::Leader(part.clone(), None)));
        let followers = ["heir", "third", "fourth"].into_iter().zip(1..);
        roles.extend(followers.map(|(name, at)| (name, NodeExpr::Follower(part.clone(), at))));
    }
    let scenario = &run.scenario;
    let producers = run.cluster.all(Role::Producer).filter(|_| scenario.transactions.is_some());
    let ids = producers.map(|it| (CoordinatorKind::Transaction, run.cluster.who(it).to_string()));
    let groups = scenario.group.iter().map(|group| &group.id);
    let groups = groups.chain(scenario.apps.iter().map(|app| &app.group));
    let keys = ids.chain(groups.map(|group| (CoordinatorKind::Group, group.to_string())));
    roles.extend(keys.map(|(kind, key)| ("coordinator", NodeExpr::Coordinator(kind, key.into()))));
    roles
}
