//! Parses references to processes, sets of processes and partitions.

use std::fmt;
use std::sync::Arc;

use seedlog::message::coordinator::CoordinatorKind;

use super::lex::Cursor;

/// How many processes of each kind there are.
#[derive(Clone, Copy, Debug)]
pub struct Names {
    pub brokers: u32,
    pub controllers: u32,
    pub producers: u32,
    pub consumers: u32,
    pub stores: u32,
    pub feeds: u32,
    pub apps: u32,
}

#[cfg(test)]
impl Names {
    /// A small cluster with every role, for parser tests.
    pub const FEW: Names = Names {
        brokers: 3,
        controllers: 3,
        producers: 1,
        consumers: 1,
        stores: 1,
        feeds: 1,
        apps: 2,
    };
}

/// The role of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    Broker,
    Controller,
    Producer,
    Consumer,
    Admin,
    /// An external key-value store for application state.
    Store,
    /// A producer of application input.
    Feed,
    App,
}

/// The name of a process, such as b1, c2, p1, k1, a1, s1, f1 or x1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProcessName {
    pub role: Role,
    /// One-based.
    pub number: u32,
}

impl Role {
    #[must_use]
    pub const fn letter(self) -> char {
        match self {
            Role::Broker => 'b',
            Role::Controller => 'c',
            Role::Producer => 'p',
            Role::Consumer => 'k',
            Role::Admin => 'a',
            Role::Store => 's',
            Role::Feed => 'f',
            Role::App => 'x',
        }
    }
}

impl fmt::Display for ProcessName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.role.letter(), self.number)
    }
}

/// A partition as scripts name it: `orders-0`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Part {
    pub topic: Arc<str>,
    pub partition: i32,
}

impl Part {
    pub(super) fn parse(word: &str) -> Option<Part> {
        let (topic, partition) = word.rsplit_once('-')?;
        Some(Part { topic: topic.into(), partition: partition.parse::<u16>().ok()?.into() })
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// One process, selected by name or by its current role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeExpr {
    Who(ProcessName),
    /// The leader as seen by the most up-to-date controller, or by the given node.
    Leader(Part, Option<Box<NodeExpr>>),
    /// The first replica.
    Preferred(Part),
    /// The nth replica (one-based) that is not the leader.
    Follower(Part, u32),
    /// The active controller.
    Controller,
    /// The nth controller (one-based) that is not active.
    Standby(u32),
    /// The coordinator of a group, a transactional id, or a producer's transactional id.
    Coordinator(CoordinatorKind, Arc<str>),
    /// A variable defined by `bind`.
    Bound(String),
}

/// A set of processes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProcessSet {
    Nodes(Vec<NodeExpr>),
    Brokers,
    Controllers,
    Servers,
    Clients,
    Everybody,
    /// The brokers in a rack.
    Rack(String),
    /// The set without the listed nodes.
    Except(Box<ProcessSet>, Vec<NodeExpr>),
}

impl NodeExpr {
    /// Returns the role of the process, or `None` for a variable.
    fn role(&self) -> Option<Role> {
        match self {
            NodeExpr::Who(process) => Some(process.role),
            NodeExpr::Leader(..)
            | NodeExpr::Preferred(_)
            | NodeExpr::Follower(..)
            | NodeExpr::Coordinator(..) => Some(Role::Broker),
            NodeExpr::Controller | NodeExpr::Standby(_) => Some(Role::Controller),
            NodeExpr::Bound(_) => None,
        }
    }
}

impl ProcessSet {
    /// Returns the roles in the set, with `None` for a variable. All clients count as the admin
    /// client.
    pub(in crate::scenario) fn roles(&self) -> Vec<Option<Role>> {
        match self {
            ProcessSet::Nodes(nodes) => nodes.iter().map(NodeExpr::role).collect(),
            ProcessSet::Brokers | ProcessSet::Rack(_) => vec![Some(Role::Broker)],
            ProcessSet::Controllers => vec![Some(Role::Controller)],
            ProcessSet::Servers => vec![Some(Role::Broker), Some(Role::Controller)],
            ProcessSet::Clients | ProcessSet::Everybody => vec![Some(Role::Admin)],
            ProcessSet::Except(set, _) => set.roles(),
        }
    }
}

impl Names {
    /// Parses a process name such as `b1`. Returns `None` if `word` does not have that form.
    ///
    /// # Errors
    /// If the scenario has no such process.
    pub fn who(&self, word: &str) -> Option<Result<ProcessName, String>> {
        let mut chars = word.chars();
        let (role, count, kind) = match chars.next()? {
            'b' => (Role::Broker, self.brokers, "brokers"),
            'c' => (Role::Controller, self.controllers, "controllers"),
            'p' => (Role::Producer, self.producers, "producers"),
            'k' => (Role::Consumer, self.consumers, "consumers"),
            'a' => (Role::Admin, 1, "admin clients"),
            's' => (Role::Store, self.stores, "stores"),
            'f' => (Role::Feed, self.feeds, "feeds"),
            'x' => (Role::App, self.apps, "applications"),
            _ => return None,
        };
        let number: u32 = chars.as_str().parse().ok()?;
        if (1..=count).contains(&number) {
            return Some(Ok(ProcessName { role, number }));
        }
        Some(Err(format!("there is no {word}: the scenario has {count} {kind}")))
    }

    /// Returns whether `word` starts a process expression.
    #[must_use]
    pub fn is_node(&self, word: &str) -> bool {
        let roles = [
            "leader",
            "preferred",
            "follower",
            "controller",
            "standby",
            "group_coordinator",
            "transaction_coordinator",
        ];
        roles.contains(&word) || self.who(word).is_some()
    }

    /// Parses one process.
    ///
    /// # Errors
    /// If the next tokens are not a process.
    pub fn node(&self, cursor: &mut Cursor) -> Result<NodeExpr, String> {
        let expected = "a process (b1, c1, p1, k1, leader(topic-0), controller, $name)";
        let word = cursor.expect_word(expected)?;
        if let Some(name) = word.strip_prefix('$') {
            return Ok(NodeExpr::Bound(name.to_string()));
        }
        if let Some(process) = self.who(&word) {
            return process.map(NodeExpr::Who);
        }
        if word == "controller" {
            return Ok(NodeExpr::Controller);
        }
        if !self.is_node(&word) {
            return Err(format!("expected {expected}, found {word:?}"));
        }
        cursor.expect_sign("(")?;
        let node = match word.as_str() {
            "standby" => {
                let number = u32::try_from(number(cursor)?).ok().filter(|number| *number > 0);
                NodeExpr::Standby(number.ok_or("standby numbers start at 1")?)
            }
            "leader" => NodeExpr::Leader(part(cursor)?, self.viewer(cursor)?.map(Box::new)),
            "preferred" => NodeExpr::Preferred(part(cursor)?),
            "follower" => {
                let part = part(cursor)?;
                let number = if cursor.sign(",") { number(cursor)? } else { 1 };
                NodeExpr::Follower(part, u32::try_from(number).unwrap_or(1))
            }
            "group_coordinator" => coordinator(CoordinatorKind::Group, cursor)?,
            _ => coordinator(CoordinatorKind::Transaction, cursor)?,
        };
        cursor.expect_sign(")")?;
        Ok(node)
    }

    /// Parses an optional last argument such as `, b1`: the process whose metadata is read.
    pub(super) fn viewer(&self, cursor: &mut Cursor) -> Result<Option<NodeExpr>, String> {
        if cursor.sign(",") { self.node(cursor).map(Some) } else { Ok(None) }
    }

    /// Parses a list such as `[b1, b2]`.
    ///
    /// # Errors
    /// If the next tokens are not a list.
    pub fn list(&self, cursor: &mut Cursor) -> Result<Vec<NodeExpr>, String> {
        cursor.expect_sign("[")?;
        let mut nodes = Vec::new();
        while !cursor.sign("]") {
            if !nodes.is_empty() {
                cursor.expect_sign(",")?;
            }
            nodes.push(self.node(cursor)?);
        }
        Ok(nodes)
    }

    /// Parses a process, a list or a named set, optionally followed by `except`.
    ///
    /// # Errors
    /// If the next tokens are none of these.
    pub fn group(&self, cursor: &mut Cursor) -> Result<ProcessSet, String> {
        let named = [
            ("brokers", ProcessSet::Brokers),
            ("controllers", ProcessSet::Controllers),
            ("servers", ProcessSet::Servers),
            ("clients", ProcessSet::Clients),
            ("all", ProcessSet::Everybody),
            ("any", ProcessSet::Everybody),
        ];
        let found = named.into_iter().find(|(word, _)| cursor.keyword(word));
        let group = match found {
            Some((_, group)) => group,
            None if cursor.keyword("rack") => {
                cursor.expect_sign("(")?;
                let rack = cursor.expect_word("the name of a rack")?;
                cursor.expect_sign(")")?;
                ProcessSet::Rack(rack)
            }
            None => ProcessSet::Nodes(self.nodes(cursor)?),
        };
        if cursor.keyword("except") {
            return Ok(ProcessSet::Except(Box::new(group), self.nodes(cursor)?));
        }
        Ok(group)
    }

    /// Parses one process or a list.
    ///
    /// # Errors
    /// If the next tokens are neither.
    pub fn nodes(&self, cursor: &mut Cursor) -> Result<Vec<NodeExpr>, String> {
        if cursor.sign("[") {
            cursor.back();
            return self.list(cursor);
        }
        Ok(vec![self.node(cursor)?])
    }
}

/// Parses the argument of a coordinator expression, such as `p1`.
fn coordinator(kind: CoordinatorKind, cursor: &mut Cursor) -> Result<NodeExpr, String> {
    let key = cursor.expect_word("a group, a producer or a transactional id")?;
    Ok(NodeExpr::Coordinator(kind, key.into()))
}

/// Parses a partition such as `orders-0`.
///
/// # Errors
/// If the next token is not a partition.
pub fn part(cursor: &mut Cursor) -> Result<Part, String> {
    cursor.parse_word("a partition such as orders-0", Part::parse)
}

/// Parses a whole number.
///
/// # Errors
/// If the next token is not one.
pub fn number(cursor: &mut Cursor) -> Result<i64, String> {
    cursor.parse_word("a whole number", |word| word.parse().ok())
}
