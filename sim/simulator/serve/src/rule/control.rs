//! Commands as typed values, for a program that controls a session.

use std::fmt::{self, Display, Formatter};

use seedlog::error::ErrorCode;
use seedlog::message::Api;
use seedlog::time::Duration;
use seedlog_world::value::print_duration;

use super::named::{FAULTS, NamedFault};
use super::{Command, FaultKind, Filter, Job, Rule, RuleEffect};

/// A command for a session. Its text is the same command in the language of `sim do`, which is what
/// a recording stores.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Control {
    AddRule(ClientRule),
    /// Ends the rule with this name, and delivers what it holds.
    Release(String),
    /// Ends the rule with this name, and drops what it holds.
    Drop(String),
    /// Ends a rule, and responds to the requests that it holds with an error.
    Reject {
        rule: String,
        error: ErrorCode,
    },
    CrashBroker(u32),
    StartBroker(u32),
    /// Starts a stopped broker at new ports. Its old ones refuse connections from then on.
    StartBrokerElsewhere(u32),
    /// Cuts the links between a broker and the other brokers.
    CutReplication(u32),
    HealReplication(u32),
    /// Cuts a broker off from the other brokers and the controllers. Clients still reach it.
    StrandBroker(u32),
    ReconnectBroker(u32),
    ElectPreferredLeader {
        topic: String,
        partition: i32,
    },
    /// Removes the members of a client from a group, as the session timeout does.
    ExpireMember {
        group: String,
        client: String,
    },
    /// Aborts the open transaction of a transactional ID, and fences its producer.
    FenceProducer(String),
    /// A controlled shutdown: the broker hands over its partitions, and then stops. A
    /// [`Control::StartBroker`] waits for that.
    ShutDownBroker(u32),
    /// Elects a follower in one partition of a topic, or in each.
    MoveLeader {
        topic: String,
        partition: Option<i32>,
    },
    /// Raises the number of partitions of a topic to `count`.
    AddPartitions {
        topic: String,
        count: u32,
    },
    /// Removes the members of a group, and deletes its committed offsets.
    ExpireOffsets(String),
}

/// A rule for the messages of some clients.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientRule {
    pub name: String,
    /// A client ID, or its beginning followed by `*`.
    pub client: String,
    pub api: Api,
    pub is_response: bool,
    pub topic: Option<String>,
    pub partition: Option<i32>,
    /// How often it fires. `None` means without limit.
    pub times: Option<u64>,
    pub effect: ClientEffect,
    /// Whether it applies to all requests, whatever `api` is.
    is_for_all: bool,
}

/// What a [`ClientRule`] does. The last five are named faults, whose targets come from the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClientEffect {
    Hold,
    Delay(Duration),
    Throttle(Duration),
    Close,
    Error(ErrorCode),
    MoveLeader,
    MoveCoordinator,
    ExpireMember,
    FenceProducer,
    Rebalance,
}

impl ClientRule {
    /// Returns a rule that fires once, at a request for any topic.
    #[must_use]
    pub fn new(name: String, client: String, api: Api, effect: ClientEffect) -> ClientRule {
        ClientRule {
            name,
            client,
            api,
            is_response: false,
            topic: None,
            partition: None,
            times: Some(1),
            effect,
            is_for_all: false,
        }
    }

    /// Returns a rule that holds every request, also the first of a new connection.
    #[must_use]
    pub fn hold_all(name: String, client: String) -> ClientRule {
        let rule = ClientRule::new(name, client, Api::Metadata, ClientEffect::Hold);
        ClientRule { times: None, is_for_all: true, ..rule }
    }

    /// Returns a rule that closes every connection at its next request.
    #[must_use]
    pub fn close_all(name: String, client: String) -> ClientRule {
        ClientRule { effect: ClientEffect::Close, ..ClientRule::hold_all(name, client) }
    }

    fn rule_effect(&self) -> RuleEffect {
        let named = |kind| RuleEffect::Do(Job::Fault(NamedFault::new(kind)));
        match self.effect {
            ClientEffect::Hold => RuleEffect::Hold,
            ClientEffect::Delay(time) => RuleEffect::Delay(time),
            ClientEffect::Throttle(time) => RuleEffect::Throttle(time),
            ClientEffect::Close => RuleEffect::Close,
            ClientEffect::Error(error) => RuleEffect::Error(error),
            ClientEffect::MoveLeader => named(FaultKind::LeaderElection),
            ClientEffect::MoveCoordinator => named(FaultKind::CoordinatorMove),
            ClientEffect::ExpireMember => named(FaultKind::MemberExpired),
            ClientEffect::FenceProducer => named(FaultKind::ProducerFenced),
            // In the text of this fault, the filter is also a parameter.
            ClientEffect::Rebalance => RuleEffect::Do(Job::Fault(NamedFault {
                client: Some(self.client.clone()),
                ..NamedFault::new(FaultKind::RebalanceDuringCommit)
            })),
        }
    }

    fn filter(&self) -> Filter {
        if self.is_for_all {
            return Filter::all_requests(Some(self.client.clone()));
        }
        let apis = if self.effect == ClientEffect::Rebalance {
            // The language has this fault only for both kinds of commit together.
            row_of(FaultKind::RebalanceDuringCommit).apis.to_vec()
        } else {
            vec![self.api]
        };
        Filter {
            apis,
            is_response: self.is_response,
            client: Some(self.client.clone()),
            topic: self.topic.clone(),
            partition: self.partition,
            ..Filter::default()
        }
    }

    pub(crate) fn to_rule(&self) -> Rule {
        let rule = Rule::new(self.name.clone(), Some(self.filter()), self.rule_effect());
        Rule { times: self.times, ..rule }
    }
}

fn row_of(kind: FaultKind) -> &'static super::named::FaultRow {
    FAULTS.iter().find(|row| row.kind == kind).expect("every named fault has a row")
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

impl Control {
    pub(crate) fn to_command(&self) -> Command {
        let immediate = |fault: NamedFault| {
            let name = row_of(fault.kind).name.into();
            Rule::new(name, None, RuleEffect::Do(Job::Fault(fault)))
        };
        let rule = match self {
            Control::AddRule(rule) => rule.to_rule(),
            Control::ExpireMember { group, client } => immediate(NamedFault {
                group: Some(group.clone()),
                client: Some(client.clone()),
                ..NamedFault::new(FaultKind::MemberExpired)
            }),
            Control::FenceProducer(id) => immediate(NamedFault {
                transactional_id: Some(id.clone()),
                ..NamedFault::new(FaultKind::ProducerFenced)
            }),
            Control::MoveLeader { topic, partition } => immediate(NamedFault {
                topic: Some(topic.clone()),
                partition: *partition,
                ..NamedFault::new(FaultKind::LeaderElection)
            }),
            Control::ExpireOffsets(group) => immediate(NamedFault {
                group: Some(group.clone()),
                ..NamedFault::new(FaultKind::OffsetsExpired)
            }),
            Control::Release(name) => return Command::Remove(name.clone()),
            Control::Reject { rule, error } => return Command::Reject(rule.clone(), *error),
            Control::Drop(_)
            | Control::CrashBroker(_)
            | Control::StartBroker(_)
            | Control::ShutDownBroker(_)
            | Control::AddPartitions { .. }
            | Control::CutReplication(_)
            | Control::HealReplication(_)
            | Control::StrandBroker(_)
            | Control::ReconnectBroker(_)
            | Control::StartBrokerElsewhere(_)
            | Control::ElectPreferredLeader { .. } => return Command::Action(self.to_string()),
        };
        Command::Rule(Box::new(Rule { text: self.to_string(), ..rule }))
    }
}

impl Display for ClientRule {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let mut filter = format!("client={} name={}", quoted(&self.client), self.name);
        if self.is_for_all {
            let effect = if self.effect == ClientEffect::Hold { "hold" } else { "close" };
            return write!(f, "unreachable {filter} {effect}");
        }
        if let Some(topic) = &self.topic {
            filter += &format!(" topic={}", quoted(topic));
        }
        if let Some(partition) = self.partition {
            filter += &format!(" partition={partition}");
        }
        match self.times {
            Some(1) => {}
            Some(times) => filter += &format!(" times={times}"),
            None => filter += " times=all",
        }
        let effect = match self.rule_effect() {
            RuleEffect::Hold => "hold".into(),
            RuleEffect::Delay(time) => format!("delay {}", print_duration(time)),
            RuleEffect::Throttle(time) => format!("throttle {}", print_duration(time)),
            RuleEffect::Drop => "drop".into(),
            RuleEffect::Close => "close".into(),
            RuleEffect::Error(error) => format!("error {}", error.name()),
            RuleEffect::Do(Job::Action(action)) => format!("do {action}"),
            RuleEffect::Do(Job::Fault(fault)) => match row_of(fault.kind) {
                row if row.targets.is_empty() => return write!(f, "{} {filter}", row.name),
                row => format!("do {}", row.name),
            },
        };
        let side = if self.is_response { "response" } else { "request" };
        write!(f, "on {} {side} {filter} {effect}", self.api.name())
    }
}

impl Display for Control {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Control::AddRule(rule) => rule.fmt(f),
            Control::Release(name) => write!(f, "remove {name}"),
            Control::Drop(name) => write!(f, "drop {name}"),
            Control::Reject { rule, error } => write!(f, "reject {rule} {}", error.name()),
            Control::CrashBroker(id) => write!(f, "crash b{id}"),
            // The addresses of brokers do not affect a run.
            Control::StartBroker(id) | Control::StartBrokerElsewhere(id) => {
                write!(f, "start b{id}")
            }
            Control::ShutDownBroker(id) => write!(f, "shutdown b{id}"),
            Control::MoveLeader { topic, partition } => {
                write!(f, "leader-election topic={}", quoted(topic))?;
                partition.map_or(Ok(()), |index| write!(f, " partition={index}"))
            }
            Control::AddPartitions { topic, count } => write!(f, "grow topic {topic} to {count}"),
            Control::ExpireOffsets(group) => write!(f, "offsets-expired group={}", quoted(group)),
            Control::CutReplication(id) => write!(f, "cut b{id} <-> brokers except b{id}"),
            Control::HealReplication(id) => write!(f, "heal b{id} <-> brokers except b{id}"),
            Control::StrandBroker(id) => write!(f, "cut b{id} <-> servers except b{id}"),
            Control::ReconnectBroker(id) => write!(f, "heal b{id} <-> servers except b{id}"),
            Control::ElectPreferredLeader { topic, partition } => {
                write!(f, "elect {topic}-{partition}")
            }
            Control::ExpireMember { group, client } => {
                write!(f, "member-expired group={} client={}", quoted(group), quoted(client))
            }
            Control::FenceProducer(id) => {
                write!(f, "producer-fenced transactional-id={}", quoted(id))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A recording stores the text, so its replay must execute the same command.
    #[test]
    fn the_text_of_a_control_is_parsed_to_the_same_command() {
        let rule = |api, effect| ClientRule::new("fault-1".into(), "shop#*".into(), api, effect);
        let topic = Some("invoices".to_owned());
        let rules = [
            ClientRule {
                times: None,
                partition: Some(1),
                ..rule(Api::Produce, ClientEffect::Hold)
            },
            ClientRule { is_response: true, topic, ..rule(Api::Fetch, ClientEffect::Close) },
            ClientRule {
                times: Some(24),
                ..rule(Api::Produce, ClientEffect::Error(ErrorCode::UnknownServerError))
            },
            rule(Api::Heartbeat, ClientEffect::Delay(Duration::from_millis(300))),
            ClientRule {
                is_response: true,
                ..rule(Api::Fetch, ClientEffect::Throttle(Duration::from_millis(300)))
            },
            rule(Api::Produce, ClientEffect::MoveLeader),
            rule(Api::EndTxn, ClientEffect::MoveCoordinator),
            rule(Api::Heartbeat, ClientEffect::ExpireMember),
            rule(Api::EndTxn, ClientEffect::FenceProducer),
            rule(Api::OffsetCommit, ClientEffect::Rebalance),
            ClientRule::hold_all("fault-1".into(), "shop#*".into()),
            ClientRule::close_all("fault-1".into(), "shop#1".into()),
        ];
        let others = [
            Control::Release("fault-1".into()),
            Control::Reject { rule: "fault-1".into(), error: ErrorCode::NotEnoughReplicas },
            Control::CutReplication(2),
            Control::ShutDownBroker(2),
            Control::MoveLeader { topic: "orders".into(), partition: None },
            Control::MoveLeader { topic: "orders".into(), partition: Some(1) },
            Control::AddPartitions { topic: "orders".into(), count: 4 },
            Control::ExpireOffsets("billing".into()),
            Control::ExpireMember { group: "a \"b\" \\".into(), client: "shop#1".into() },
            Control::FenceProducer("it's (1".into()),
        ];
        for control in rules.into_iter().map(Control::AddRule).chain(others) {
            assert_eq!(crate::rule::parse(&control.to_string()), Ok(control.to_command()));
        }
    }
}
