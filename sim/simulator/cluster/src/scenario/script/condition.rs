//! Parses the conditions of a step (`when`, `expect` and `assert`).

use std::fmt;
use std::sync::Arc;

use seedlog::event::TransactionState;
use seedlog::time::millis;
use seedlog_world::value::parse_duration;

use super::super::read::suggestion;
use super::lex::Cursor;
use super::names::{Names, NodeExpr, Part, ProcessSet, part};

/// The transaction states in a coordinator's log, with their names in scenarios.
pub const STATES: [(&str, TransactionState); 6] = [
    ("Empty", TransactionState::Empty),
    ("Ongoing", TransactionState::Ongoing),
    ("PrepareCommit", TransactionState::PrepareCommit),
    ("PrepareAbort", TransactionState::PrepareAbort),
    ("CompleteCommit", TransactionState::CompleteCommit),
    ("CompleteAbort", TransactionState::CompleteAbort),
];

/// Returns the transaction state with this name.
#[must_use]
pub fn state_of(name: &str) -> Option<TransactionState> {
    STATES.iter().find(|(known, _)| *known == name).map(|(_, state)| *state)
}

/// A predicate on the current state. It is false if a value that it needs is unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    Not(Box<Condition>),
    Any(Vec<Condition>),
    Compare(Number, Comparison, Number),
    /// Compares a node with another node or with `none`. The flag selects `==` or `!=`.
    Node(NodeExpr, bool, Option<NodeExpr>),
    Set(SetOf, SetTest, Vec<NodeExpr>),
    Fact(Fact),
    /// Compares the state of a transactional id (or of a producer's). The flag selects `==` or
    /// `!=`.
    Transaction(Arc<str>, bool, TransactionState),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    Equal,
    Unequal,
    AtLeast,
    AtMost,
    Above,
    Below,
}

impl Comparison {
    #[must_use]
    pub fn holds(self, left: i64, right: i64) -> bool {
        match self {
            Comparison::Equal => left == right,
            Comparison::Unequal => left != right,
            Comparison::AtLeast => left >= right,
            Comparison::AtMost => left <= right,
            Comparison::Above => left > right,
            Comparison::Below => left < right,
        }
    }
}

/// A number to compare.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Number {
    Literal(i64),
    Plus(Box<Number>, i64),
    Bound(String),
    /// Simulated milliseconds since the run began.
    Time,
    /// Milliseconds since the step began to wait.
    Waited,
    LogEnd(Part, NodeExpr),
    LogStart(Part, NodeExpr),
    HighWatermark(Part, NodeExpr),
    /// As seen by the most up-to-date controller, or by the given node.
    LeaderEpoch(Part, Option<NodeExpr>),
    PartitionEpoch(Part, Option<NodeExpr>),
    ClientCount(ClientCount, Option<NodeExpr>),
    Held(String),
    QuorumEpoch(NodeExpr),
    QuorumLogEnd(NodeExpr),
    QuorumHighWatermark(NodeExpr),
    /// The epoch of a registered broker, as seen by the most up-to-date controller.
    BrokerEpoch(NodeExpr),
    /// The number of times that a process was started.
    Starts(NodeExpr),
    Partitions(Arc<str>),
    LastStable(Part, NodeExpr),
    /// The committed offset of a group.
    Committed(Arc<str>, Part),
    /// The generation or epoch of a group, from its coordinator's log.
    Generation(Arc<str>),
    Members(Arc<str>),
    /// The number of partitions that a member considers assigned to it.
    Owned(NodeExpr),
    /// The producer epoch of a transactional id, or of a producer's.
    ProducerEpoch(Arc<str>),
    /// The number of rebalances of all groups.
    Rebalances,
}

/// A counter of client operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientCount {
    Sent,
    Acked,
    Failed,
    Unknown,
    Pending,
    Consumed,
    /// This and the next two count transactions, as their application sees them.
    Begun,
    Committed,
    Aborted,
    /// Fenced producers, and requests of members that failed because they had lost their
    /// membership.
    Fenced,
}

/// A set of nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetOf {
    Isr(Part, Option<NodeExpr>),
    Elr(Part),
    Replicas(Part),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetTest {
    Is,
    IsNot,
    Has,
    Lacks,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    Up(ProcessSet),
    Down(ProcessSet),
    Fenced(ProcessSet),
    /// Registered, not fenced and not shutting down.
    Serving(ProcessSet),
    Registered(ProcessSet),
    /// The replica considers itself the leader.
    Leads(NodeExpr, Part),
    Follows(NodeExpr, Part),
    Exists(Arc<str>),
    Reassigning(Part),
    /// Producers that can begin a transaction.
    Idle(ProcessSet),
    /// Producers with an open transaction.
    Open(ProcessSet),
    /// Producers with a fatal error, which need a new client.
    Over(ProcessSet),
}

const FUNCTIONS: [&str; 47] = [
    "time",
    "waited",
    "leo",
    "start",
    "hw",
    "epoch",
    "partition_epoch",
    "sent",
    "acked",
    "failed",
    "unknown",
    "pending",
    "consumed",
    "held",
    "quorum_epoch",
    "quorum_leo",
    "quorum_hw",
    "broker_epoch",
    "starts",
    "partitions",
    "isr",
    "elr",
    "replicas",
    "up",
    "down",
    "fenced",
    "serving",
    "registered",
    "leads",
    "follows",
    "exists",
    "reassigning",
    "transaction",
    "lso",
    "offset",
    "generation",
    "members",
    "owned",
    "producer_epoch",
    "rebalances",
    "begun",
    "committed",
    "aborted",
    "fencings",
    "idle",
    "open",
    "over",
];

/// Parses a condition such as `A or B or not C`.
///
/// # Errors
/// Returns a message that describes what was expected.
pub fn condition(names: &Names, line: &str) -> Result<Condition, String> {
    let mut cursor = Cursor::new(line)?;
    let mut any = vec![single(names, &mut cursor)?];
    while cursor.keyword("or") {
        any.push(single(names, &mut cursor)?);
    }
    cursor.end()?;
    Ok(if any.len() == 1 { any.remove(0) } else { Condition::Any(any) })
}

fn single(names: &Names, cursor: &mut Cursor) -> Result<Condition, String> {
    // Repeated `not`s cancel out, which avoids unbounded nesting.
    let mut is_not = false;
    while cursor.keyword("not") {
        is_not = !is_not;
    }
    let condition = plain(names, cursor)?;
    Ok(if is_not { Condition::Not(Box::new(condition)) } else { condition })
}

fn plain(names: &Names, cursor: &mut Cursor) -> Result<Condition, String> {
    let word = cursor.expect_word("a condition")?;
    if let Some(fact) = fact(names, cursor, &word)? {
        return Ok(Condition::Fact(fact));
    }
    if word == "transaction" {
        return transaction(cursor);
    }
    if let Some(set) = set(names, cursor, &word)? {
        let test = match () {
            () if cursor.sign("==") => SetTest::Is,
            () if cursor.sign("!=") => SetTest::IsNot,
            () if cursor.keyword("has") => SetTest::Has,
            () if cursor.keyword("lacks") => SetTest::Lacks,
            () => return Err(cursor.expected("==, !=, has or lacks")),
        };
        return Ok(Condition::Set(set, test, names.nodes(cursor)?));
    }
    cursor.back();
    if names.is_node(&word) {
        let node = names.node(cursor)?;
        let equal = equality(cursor)?;
        let other = if cursor.keyword("none") { None } else { Some(names.node(cursor)?) };
        return Ok(Condition::Node(node, equal, other));
    }
    let left = number(names, cursor)?;
    let signs = [
        ("==", Comparison::Equal),
        ("!=", Comparison::Unequal),
        (">=", Comparison::AtLeast),
        ("<=", Comparison::AtMost),
        (">", Comparison::Above),
        ("<", Comparison::Below),
    ];
    let Some((_, comparison)) = signs.into_iter().find(|(sign, _)| cursor.sign(sign)) else {
        return Err(cursor.expected("a comparison (== != >= <= > <)"));
    };
    Ok(Condition::Compare(left, comparison, number(names, cursor)?))
}

/// Parses `==` as true, and `!=` as false.
fn equality(cursor: &mut Cursor) -> Result<bool, String> {
    match () {
        () if cursor.sign("==") => Ok(true),
        () if cursor.sign("!=") => Ok(false),
        () => Err(cursor.expected("== or !=")),
    }
}

/// Parses `(p1) == PrepareCommit`.
fn transaction(cursor: &mut Cursor) -> Result<Condition, String> {
    cursor.expect_sign("(")?;
    let id = closed(cursor.expect_word("a producer or a transactional id")?, cursor)?;
    let equal = equality(cursor)?;
    let word = cursor.expect_word("a state such as PrepareCommit")?;
    let Some(state) = state_of(&word) else {
        let fix = suggestion(&word, &STATES.map(|(name, _)| name));
        return Err(format!("unknown state {word:?}; {fix}"));
    };
    Ok(Condition::Transaction(id.into(), equal, state))
}

/// Parses a literal, a duration (as milliseconds), a quantity or `$name`, with an optional `+ N`.
///
/// # Errors
/// Returns a message that describes what was expected.
pub fn number(names: &Names, cursor: &mut Cursor) -> Result<Number, String> {
    let word = cursor.expect_word("a number")?;
    let mut value = quantity(names, cursor, &word)?;
    while cursor.sign("+") {
        value = Number::Plus(Box::new(value), super::names::number(cursor)?);
    }
    Ok(value)
}

fn quantity(names: &Names, cursor: &mut Cursor, word: &str) -> Result<Number, String> {
    if let Ok(literal) = word.parse() {
        return Ok(Number::Literal(literal));
    }
    if let Some(duration) = parse_duration(word) {
        return Ok(Number::Literal(millis(duration)));
    }
    if let Some(name) = word.strip_prefix('$') {
        return Ok(Number::Bound(name.to_string()));
    }
    match word {
        "time" => return Ok(Number::Time),
        "waited" => return Ok(Number::Waited),
        "rebalances" => return Ok(Number::Rebalances),
        _ => {}
    }
    if let Some(count) = client_count(word) {
        let client =
            if cursor.sign("(") { Some(closed(names.node(cursor)?, cursor)?) } else { None };
        return Ok(Number::ClientCount(count, client));
    }
    if !FUNCTIONS.contains(&word) {
        let fix = suggestion(word, &FUNCTIONS);
        return Err(format!("unknown quantity {word:?}; {fix}"));
    }
    cursor.expect_sign("(")?;
    let value = match word {
        "leo" => Number::LogEnd(part(cursor)?, replica(names, cursor)?),
        "start" => Number::LogStart(part(cursor)?, replica(names, cursor)?),
        "hw" => Number::HighWatermark(part(cursor)?, replica(names, cursor)?),
        "epoch" => Number::LeaderEpoch(part(cursor)?, names.viewer(cursor)?),
        "partition_epoch" => Number::PartitionEpoch(part(cursor)?, names.viewer(cursor)?),
        "lso" => Number::LastStable(part(cursor)?, replica(names, cursor)?),
        "offset" => {
            let group = cursor.expect_word("a group")?;
            cursor.expect_sign(",")?;
            Number::Committed(group.into(), part(cursor)?)
        }
        "generation" => Number::Generation(cursor.expect_word("a group")?.into()),
        "members" => Number::Members(cursor.expect_word("a group")?.into()),
        "owned" => Number::Owned(names.node(cursor)?),
        "producer_epoch" => Number::ProducerEpoch(cursor.expect_word("a producer")?.into()),
        "held" => Number::Held(cursor.expect_word("the name of a hold")?),
        "quorum_epoch" => Number::QuorumEpoch(names.node(cursor)?),
        "quorum_leo" => Number::QuorumLogEnd(names.node(cursor)?),
        "quorum_hw" => Number::QuorumHighWatermark(names.node(cursor)?),
        "broker_epoch" => Number::BrokerEpoch(names.node(cursor)?),
        "starts" => Number::Starts(names.node(cursor)?),
        "partitions" => Number::Partitions(cursor.expect_word("a topic")?.into()),
        _ => return Err(format!("{word} is not a number")),
    };
    closed(value, cursor)
}

fn client_count(word: &str) -> Option<ClientCount> {
    Some(match word {
        "sent" => ClientCount::Sent,
        "acked" => ClientCount::Acked,
        "failed" => ClientCount::Failed,
        "unknown" => ClientCount::Unknown,
        "pending" => ClientCount::Pending,
        "consumed" => ClientCount::Consumed,
        "begun" => ClientCount::Begun,
        "committed" => ClientCount::Committed,
        "aborted" => ClientCount::Aborted,
        "fencings" => ClientCount::Fenced,
        _ => return None,
    })
}

fn closed<T>(value: T, cursor: &mut Cursor) -> Result<T, String> {
    cursor.expect_sign(")")?;
    Ok(value)
}

/// Parses the broker that follows a partition, such as `, b1`.
fn replica(names: &Names, cursor: &mut Cursor) -> Result<NodeExpr, String> {
    cursor.expect_sign(",")?;
    names.node(cursor)
}

fn set(names: &Names, cursor: &mut Cursor, word: &str) -> Result<Option<SetOf>, String> {
    if !matches!(word, "isr" | "elr" | "replicas") {
        return Ok(None);
    }
    cursor.expect_sign("(")?;
    let part = part(cursor)?;
    let set = match word {
        "elr" => SetOf::Elr(part),
        "replicas" => SetOf::Replicas(part),
        _ => SetOf::Isr(part, names.viewer(cursor)?),
    };
    closed(Some(set), cursor)
}

fn fact(names: &Names, cursor: &mut Cursor, word: &str) -> Result<Option<Fact>, String> {
    let group: Option<fn(ProcessSet) -> Fact> = match word {
        "up" => Some(Fact::Up),
        "down" => Some(Fact::Down),
        "fenced" => Some(Fact::Fenced),
        "serving" => Some(Fact::Serving),
        "registered" => Some(Fact::Registered),
        "idle" => Some(Fact::Idle),
        "open" => Some(Fact::Open),
        "over" => Some(Fact::Over),
        _ => None,
    };
    if let Some(make) = group {
        cursor.expect_sign("(")?;
        let group = names.group(cursor)?;
        return closed(Some(make(group)), cursor);
    }
    if !matches!(word, "leads" | "follows" | "exists" | "reassigning") {
        return Ok(None);
    }
    cursor.expect_sign("(")?;
    let fact = match word {
        "exists" => Fact::Exists(cursor.expect_word("a topic")?.into()),
        "reassigning" => Fact::Reassigning(part(cursor)?),
        _ => {
            let node = names.node(cursor)?;
            cursor.expect_sign(",")?;
            let part = part(cursor)?;
            if word == "leads" { Fact::Leads(node, part) } else { Fact::Follows(node, part) }
        }
    };
    closed(Some(fact), cursor)
}

/// A parsed condition or action, with its source text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Written<T> {
    pub text: String,
    pub what: T,
}

impl<T> fmt::Display for Written<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::script::names::{ProcessName, Role};

    fn b(number: u32) -> NodeExpr {
        NodeExpr::Who(ProcessName { role: Role::Broker, number })
    }

    #[test]
    fn conditions_parse() {
        let part = Part { topic: "orders".into(), partition: 0 };
        let table: [(&str, Condition); 8] = [
            (
                "leader(orders-0) == b1",
                Condition::Node(NodeExpr::Leader(part.clone(), None), true, Some(b(1))),
            ),
            (
                "isr(orders-0) lacks b3",
                Condition::Set(SetOf::Isr(part.clone(), None), SetTest::Lacks, vec![b(3)]),
            ),
            (
                "leo(orders-0, b2) >= hw(orders-0, b1) + 1",
                Condition::Compare(
                    Number::LogEnd(part.clone(), b(2)),
                    Comparison::AtLeast,
                    Number::Plus(Box::new(Number::HighWatermark(part.clone(), b(1))), 1),
                ),
            ),
            (
                "time >= 10s",
                Condition::Compare(Number::Time, Comparison::AtLeast, Number::Literal(10_000)),
            ),
            (
                "not up(b2) or controller == none",
                Condition::Any(vec![
                    Condition::Not(Box::new(Condition::Fact(Fact::Up(ProcessSet::Nodes(vec![
                        b(2),
                    ]))))),
                    Condition::Node(NodeExpr::Controller, true, None),
                ]),
            ),
            (
                "transaction(p1) != PrepareCommit",
                Condition::Transaction("p1".into(), false, TransactionState::PrepareCommit),
            ),
            (
                "offset(g, orders-0) == owned(k1)",
                Condition::Compare(
                    Number::Committed("g".into(), part.clone()),
                    Comparison::Equal,
                    Number::Owned(NodeExpr::Who(ProcessName { role: Role::Consumer, number: 1 })),
                ),
            ),
            (
                "acked > 3",
                Condition::Compare(
                    Number::ClientCount(ClientCount::Acked, None),
                    Comparison::Above,
                    Number::Literal(3),
                ),
            ),
        ];
        for (text, expected) in table {
            assert_eq!(condition(&Names::FEW, text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn an_invalid_condition_reports_the_expected_syntax() {
        let table = [
            ("leader(orders-0) b1", "expected == or !=, found \"b1\""),
            ("up(b7)", "there is no b7: the scenario has 3 brokers"),
            ("ackd >= 3", "unknown quantity \"ackd\"; did you mean \"acked\"?"),
            ("leo(orders, b1) > 0", "expected a partition such as orders-0, found \"orders\""),
            (
                "transaction(p1) == Prepared",
                "unknown state \"Prepared\"; one of: CompleteAbort, \
              CompleteCommit, Empty, Ongoing, PrepareAbort, PrepareCommit",
            ),
            ("", "expected a condition at the end"),
        ];
        for (text, expected) in table {
            assert_eq!(condition(&Names::FEW, text), Err(expected.to_string()), "{text}");
        }
    }
}
