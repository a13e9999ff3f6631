//! Parses the actions of a step (`do`). Each line has one verb.

use std::sync::Arc;

use seedlog::config::Pair;
use seedlog::message::Api;
use seedlog::time::Duration;
use seedlog_world::MessageKind;
use seedlog_world::value::{Span, parse_duration};

use super::super::read::suggestion;
use super::condition::{self, Number};
use super::lex::Cursor;
use super::names::{Names, NodeExpr, Part, ProcessName, ProcessSet, Role, number, part};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    Process(ProcessAct, ProcessSet),
    /// Starts or restarts processes with these settings changed.
    Reconfigure(ProcessAct, ProcessSet, Vec<Pair>),
    /// Removes brokers from the cluster permanently (UnregisterBroker).
    Unregister(ProcessSet),
    /// Cuts the power. The second field sets what happens to unflushed writes.
    Power(ProcessSet, Unflushed),
    /// Acts on all links from the first set to the second, in both directions if the flag is set.
    Link(LinkAct, ProcessSet, ProcessSet, bool),
    /// Ends all cuts, clogs and lags.
    HealAll,
    /// Cuts the processes off from all others, in both directions.
    Isolate(ProcessSet),
    Hold(MessageHold),
    /// Releases this many held messages, oldest first. 0 releases all and ends the hold.
    Release(String, u64),
    /// Discards the held messages and ends the hold.
    Drop(String),
    /// Sends records from a producer, to a partition or by key.
    Send(NodeExpr, Arc<str>, Option<i32>, u64),
    Flush(NodeExpr),
    /// A feed sends its next record.
    Feed(NodeExpr),
    /// Runs a transaction operation on a producer.
    Transact(TransactAct, NodeExpr),
    /// A producer commits a consumer's positions with its transaction.
    SendOffsets(NodeExpr, NodeExpr),
    /// Runs a group operation on a consumer.
    Member(MemberAct, NodeExpr),
    /// Turns automatic sending on or off.
    Workload(bool),
    Reassign(Part, Vec<NodeExpr>),
    CancelReassignment(Part),
    /// Runs a preferred election, or an unclean one if the flag is set.
    Elect(Part, bool),
    Create(Arc<str>, u32, Vec<NodeExpr>),
    Delete(Arc<str>),
    Grow(Arc<str>, u32),
    SetConfig(Arc<str>, Arc<str>, Option<Arc<str>>),
    /// Deletes the records below an offset.
    Trim(Part, Number),
    /// Sends a random admin request, with this number as the seed.
    Tool(u64),
    Clock(NodeExpr, ClockAct),
    Disk(ProcessSet, DiskAct),
    /// Ends the script.
    End,
}

/// The category of an action, used to find the cause of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ActionClass {
    /// A fault or an administrative change.
    Fault,
    /// The end of a fault.
    Repair,
    /// A normal client operation.
    Operation,
}

impl Action {
    #[must_use]
    pub const fn doing(&self) -> ActionClass {
        match self {
            Action::Process(ProcessAct::Start | ProcessAct::Resume, _)
            | Action::Link(LinkAct::Heal, ..)
            | Action::HealAll
            | Action::Release(..)
            | Action::Drop(_)
            | Action::Disk(_, DiskAct::Ok)
            | Action::Clock(_, ClockAct::Thaw)
            | Action::Workload(_)
            | Action::End => ActionClass::Repair,
            Action::Process(..)
            | Action::Reconfigure(..)
            | Action::Unregister(_)
            | Action::Power(..)
            | Action::Link(..)
            | Action::Isolate(_)
            | Action::Hold(_)
            | Action::Reassign(..)
            | Action::CancelReassignment(_)
            | Action::Elect(..)
            | Action::Create(..)
            | Action::Delete(_)
            | Action::Grow(..)
            | Action::SetConfig(..)
            | Action::Trim(..)
            | Action::Tool(_)
            | Action::Clock(..)
            | Action::Disk(..) => ActionClass::Fault,
            Action::Send(..)
            | Action::Flush(_)
            | Action::Feed(_)
            | Action::Transact(..)
            | Action::SendOffsets(..)
            | Action::Member(..) => ActionClass::Operation,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessAct {
    Crash,
    Start,
    Restart,
    Pause,
    Resume,
    Wipe,
    Shutdown,
    /// Resets the connections of the process.
    Reset,
    /// Leaves the process down, paused or isolated for the rest of the run.
    Abandon,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactAct {
    /// Sends InitProducerId.
    Init,
    Begin,
    Commit,
    Abort,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberAct {
    Subscribe,
    Unsubscribe,
    /// Polls once.
    Poll,
    /// Commits all processed records.
    Commit,
}

/// What happens to unflushed writes on power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unflushed {
    /// A prefix drawn from the seed survives. Its last batch may be torn.
    Some,
    Lost,
    Kept,
    /// The last batch is partly written, and all earlier batches survive.
    Torn,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkAct {
    Cut,
    Clog,
    Lag(Span),
    Heal,
}

/// Holds back messages that match an API, a kind and a link: `count` of them (0 means all),
/// starting with the `nth`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageHold {
    pub name: String,
    pub api: Option<Api>,
    pub kind: MessageKind,
    pub from: ProcessSet,
    pub to: ProcessSet,
    pub nth: u64,
    pub count: u64,
    /// Whether later messages on the connection, and its close, also wait. The message can then
    /// arrive after its sender has closed the connection.
    pub in_order: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockAct {
    Forward(Duration),
    Back(Duration),
    Freeze,
    Thaw,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskAct {
    /// The next write fails.
    Error,
    Full,
    /// Restores free space and normal speed.
    Ok,
    Stall(Duration),
    Slow(Span),
    /// Flips a bit in the stored log of a partition, or of any partition if `None`.
    Rot(Option<Part>),
    /// Cuts off the end of a log, and stops the process first if it is running.
    Cut(Option<Part>),
    /// Loses the directory entry of a log, and stops the process first if it is running.
    Unlink(Option<Part>),
}

const VERBS: [&str; 43] = [
    "crash",
    "start",
    "restart",
    "pause",
    "resume",
    "wipe",
    "abandon",
    "shutdown",
    "reset",
    "power",
    "cut",
    "clog",
    "lag",
    "heal",
    "isolate",
    "hold",
    "release",
    "drop",
    "send",
    "flush",
    "feed",
    "workload",
    "reassign",
    "cancel",
    "elect",
    "create",
    "delete",
    "grow",
    "set",
    "trim",
    "tool",
    "clock",
    "disk",
    "end",
    "init",
    "begin",
    "commit",
    "abort",
    "send-offsets",
    "subscribe",
    "unsubscribe",
    "poll",
    "unregister",
];

/// Returns whether a line begins with a word that is not the verb of an action.
#[doc(hidden)]
#[must_use]
pub fn has_unknown_verb(line: &str) -> bool {
    Cursor::new(line).is_ok_and(|mut it| it.word().is_some_and(|verb| !VERBS.contains(&&*verb)))
}

/// Parses one action.
///
/// # Errors
/// Returns a message that describes what was expected.
pub fn action(names: &Names, line: &str) -> Result<Action, String> {
    let mut cursor = Cursor::new(line)?;
    let verb = cursor.expect_word("a verb")?;
    let action = parse(names, &mut cursor, &verb)?;
    cursor.end()?;
    Ok(action)
}

fn parse(names: &Names, cursor: &mut Cursor, verb: &str) -> Result<Action, String> {
    Ok(match verb {
        "crash" => Action::Process(ProcessAct::Crash, names.group(cursor)?),
        "pause" => Action::Process(ProcessAct::Pause, names.group(cursor)?),
        "resume" => Action::Process(ProcessAct::Resume, names.group(cursor)?),
        "wipe" => Action::Process(ProcessAct::Wipe, names.group(cursor)?),
        "shutdown" => Action::Process(ProcessAct::Shutdown, names.group(cursor)?),
        "reset" => Action::Process(ProcessAct::Reset, names.group(cursor)?),
        "abandon" => Action::Process(ProcessAct::Abandon, names.group(cursor)?),
        "start" => start(names, cursor, ProcessAct::Start)?,
        "restart" => start(names, cursor, ProcessAct::Restart)?,
        "unregister" => unregister(names.group(cursor)?)?,
        "power" => power(names, cursor)?,
        "cut" => link(names, cursor, LinkAct::Cut)?,
        "clog" => link(names, cursor, LinkAct::Clog)?,
        "heal" if cursor.keyword("everything") => Action::HealAll,
        "heal" => link(names, cursor, LinkAct::Heal)?,
        "lag" => {
            let Action::Link(_, from, to, both) = link(names, cursor, LinkAct::Cut)? else {
                unreachable!("link() returns Action::Link")
            };
            cursor.keyword("by");
            Action::Link(LinkAct::Lag(span(cursor)?), from, to, both)
        }
        "isolate" => Action::Isolate(names.group(cursor)?),
        "hold" => Action::Hold(hold(names, cursor)?),
        "release" => {
            let name = cursor.expect_word("the name of a hold")?;
            let count = if cursor.at_end() { 0 } else { count(cursor)? };
            Action::Release(name, count)
        }
        "drop" => Action::Drop(cursor.expect_word("the name of a hold")?),
        "send" => send(names, cursor)?,
        "flush" => Action::Flush(names.node(cursor)?),
        "feed" => Action::Feed(names.node(cursor)?),
        "workload" => Action::Workload(on_or_off(cursor)?),
        "reassign" => {
            let part = part(cursor)?;
            cursor.keyword("to");
            Action::Reassign(part, names.list(cursor)?)
        }
        "cancel" => Action::CancelReassignment(part(cursor)?),
        "elect" => Action::Elect(part(cursor)?, cursor.keyword("unclean")),
        "clock" => Action::Clock(names.node(cursor)?, clock(cursor)?),
        "disk" => Action::Disk(names.group(cursor)?, disk(cursor)?),
        "end" => Action::End,
        "init" => Action::Transact(TransactAct::Init, names.node(cursor)?),
        "begin" => Action::Transact(TransactAct::Begin, names.node(cursor)?),
        "abort" => Action::Transact(TransactAct::Abort, names.node(cursor)?),
        "commit" => commit(names.node(cursor)?),
        "send-offsets" => Action::SendOffsets(names.node(cursor)?, names.node(cursor)?),
        "subscribe" => Action::Member(MemberAct::Subscribe, names.node(cursor)?),
        "unsubscribe" => Action::Member(MemberAct::Unsubscribe, names.node(cursor)?),
        "poll" => Action::Member(MemberAct::Poll, names.node(cursor)?),
        _ => return topic_verb(names, cursor, verb),
    })
}

/// Parses the processes to start or restart, and any settings, as in `with acks=1, retries=0`.
fn start(names: &Names, cursor: &mut Cursor, act: ProcessAct) -> Result<Action, String> {
    let set = names.group(cursor)?;
    if !cursor.keyword("with") {
        return Ok(Action::Process(act, set));
    }
    let mut settings: Vec<Pair> = Vec::new();
    while settings.is_empty() || cursor.sign(",") {
        let word = cursor.expect_word("a setting such as log.retention.ms=1000")?;
        if cursor.sign("=") {
            settings.push((word, cursor.word().unwrap_or_default()));
        } else if let Some((_, list)) = settings.last_mut() {
            // The value can be a list, as for log.cleanup.policy.
            list.extend([",", &word]);
        } else {
            return Err(cursor.expected(&format!("{word}=VALUE")));
        }
    }
    Ok(Action::Reconfigure(act, set, settings))
}

fn unregister(set: ProcessSet) -> Result<Action, String> {
    if set.roles().into_iter().flatten().any(|role| role != Role::Broker) {
        return Err("only brokers can be unregistered".into());
    }
    Ok(Action::Unregister(set))
}

/// Commits the offsets of a consumer, or the transaction of any other process.
fn commit(node: NodeExpr) -> Action {
    if matches!(node, NodeExpr::Who(ProcessName { role: Role::Consumer, .. })) {
        Action::Member(MemberAct::Commit, node)
    } else {
        Action::Transact(TransactAct::Commit, node)
    }
}

fn topic_verb(names: &Names, cursor: &mut Cursor, verb: &str) -> Result<Action, String> {
    Ok(match verb {
        "create" => create(names, cursor)?,
        "delete" => Action::Delete(topic(cursor)?),
        "grow" => {
            let topic = topic(cursor)?;
            cursor.keyword("to");
            Action::Grow(topic, partitions(cursor)?)
        }
        "set" => {
            let topic = topic(cursor)?;
            let name = cursor.expect_word("a setting such as min.insync.replicas")?;
            let mut value = cursor.word().filter(|value| value != "default");
            // The value can be a list, as for cleanup.policy.
            while let Some(list) = &mut value
                && cursor.sign(",")
            {
                list.push(',');
                list.push_str(&cursor.expect_word("one more value")?);
            }
            Action::SetConfig(topic, name.into(), value.map(Into::into))
        }
        "tool" => Action::Tool(count(cursor)?),
        "trim" => {
            let part = part(cursor)?;
            cursor.keyword("to");
            Action::Trim(part, condition::number(names, cursor)?)
        }
        _ => return Err(format!("unknown verb {verb:?}; {}", suggestion(verb, &VERBS))),
    })
}

fn topic(cursor: &mut Cursor) -> Result<Arc<str>, String> {
    cursor.keyword("topic");
    Ok(cursor.expect_word("a topic")?.into())
}

fn count(cursor: &mut Cursor) -> Result<u64, String> {
    let number = number(cursor)?;
    let counts = u64::try_from(number).ok().filter(|number| *number <= 1_000_000);
    counts.ok_or_else(|| format!("expected a number from 0 to 1000000, found {number}"))
}

fn partitions(cursor: &mut Cursor) -> Result<u32, String> {
    let count = count(cursor)?;
    let counts = u32::try_from(count).ok().filter(|count| (1..=10_000).contains(count));
    counts.ok_or_else(|| format!("expected 1 to 10000 partitions, found {count}"))
}

fn on_or_off(cursor: &mut Cursor) -> Result<bool, String> {
    match () {
        () if cursor.keyword("on") => Ok(true),
        () if cursor.keyword("off") => Ok(false),
        () => Err(cursor.expected("on or off")),
    }
}

fn span(cursor: &mut Cursor) -> Result<Span, String> {
    cursor.parse_word("a duration or a range", Span::parse)
}

fn duration(cursor: &mut Cursor) -> Result<Duration, String> {
    cursor.parse_word("a duration", parse_duration)
}

fn power(names: &Names, cursor: &mut Cursor) -> Result<Action, String> {
    let group = names.group(cursor)?;
    let loss = match () {
        () if cursor.keyword("lost") => Unflushed::Lost,
        () if cursor.keyword("kept") => Unflushed::Kept,
        () if cursor.keyword("torn") => Unflushed::Torn,
        () if cursor.at_end() || cursor.keyword("some") => Unflushed::Some,
        () => return Err(cursor.expected("lost, kept, torn or some")),
    };
    Ok(Action::Power(group, loss))
}

fn link(names: &Names, cursor: &mut Cursor, act: LinkAct) -> Result<Action, String> {
    let from = names.group(cursor)?;
    let both = match () {
        () if cursor.sign("<->") => true,
        () if cursor.sign("->") => false,
        () => return Err(cursor.expected("-> or <->")),
    };
    Ok(Action::Link(act, from, names.group(cursor)?, both))
}

fn hold(names: &Names, cursor: &mut Cursor) -> Result<MessageHold, String> {
    let name = cursor.expect_word("a name for the hold")?;
    let word = cursor.expect_word("an api such as Fetch, or any")?;
    let api = if word == "any" { None } else { Some(api(&word)?) };
    let kind = match () {
        () if cursor.keyword("request") || cursor.keyword("requests") => MessageKind::Request,
        () if cursor.keyword("response") || cursor.keyword("responses") => MessageKind::Response,
        () => return Err(cursor.expected("request or response")),
    };
    let from = names.group(cursor)?;
    cursor.expect_sign("->")?;
    let to = names.group(cursor)?;
    let mut hold = MessageHold { name, api, kind, from, to, nth: 1, count: 0, in_order: false };
    while !cursor.at_end() {
        match () {
            () if cursor.keyword("nth") => {
                hold.nth = count(cursor)?.max(1);
                hold.count = hold.count.max(1);
            }
            () if cursor.keyword("count") => hold.count = count(cursor)?,
            () if cursor.keyword("in-order") => hold.in_order = true,
            () if cursor.keyword("from") => hold.nth = count(cursor)?.max(1),
            () => return Err(cursor.expected("nth N, from N, count N or in-order")),
        }
    }
    Ok(hold)
}

/// Returns the API with this name.
pub(in crate::scenario) fn api(word: &str) -> Result<Api, String> {
    let known: Vec<&str> = Api::ALL.iter().map(|api| api.name()).collect();
    let found = Api::ALL.iter().copied().find(|api| api.name() == word);
    found.ok_or_else(|| format!("unknown api {word:?}; {}", suggestion(word, &known)))
}

fn send(names: &Names, cursor: &mut Cursor) -> Result<Action, String> {
    let producer = names.node(cursor)?;
    let target = cursor.expect_word("a topic or a partition")?;
    let records = if cursor.at_end() { 1 } else { count(cursor)? };
    Ok(match Part::parse(&target) {
        Some(part) => Action::Send(producer, part.topic, Some(part.partition), records),
        None => Action::Send(producer, target.into(), None, records),
    })
}

fn create(names: &Names, cursor: &mut Cursor) -> Result<Action, String> {
    let topic = topic(cursor)?;
    let mut count = 1;
    let mut replicas = Vec::new();
    while !cursor.at_end() {
        match () {
            () if cursor.keyword("partitions") => count = partitions(cursor)?,
            () if cursor.keyword("on") => replicas = names.list(cursor)?,
            () => return Err(cursor.expected("partitions N or on [b1, b2]")),
        }
    }
    Ok(Action::Create(topic, count, replicas))
}

fn clock(cursor: &mut Cursor) -> Result<ClockAct, String> {
    Ok(match () {
        () if cursor.keyword("freeze") => ClockAct::Freeze,
        () if cursor.keyword("thaw") => ClockAct::Thaw,
        () if cursor.keyword("forward") => ClockAct::Forward(duration(cursor)?),
        () if cursor.keyword("back") => ClockAct::Back(duration(cursor)?),
        () => return Err(cursor.expected("forward 5s, back 5s, freeze or thaw")),
    })
}

fn disk(cursor: &mut Cursor) -> Result<DiskAct, String> {
    let log = |cursor: &mut Cursor| (!cursor.at_end()).then(|| part(cursor)).transpose();
    Ok(match () {
        () if cursor.keyword("error") => DiskAct::Error,
        () if cursor.keyword("full") => DiskAct::Full,
        () if cursor.keyword("ok") => DiskAct::Ok,
        () if cursor.keyword("stall") => DiskAct::Stall(duration(cursor)?),
        () if cursor.keyword("slow") => DiskAct::Slow(span(cursor)?),
        () if cursor.keyword("rot") => DiskAct::Rot(log(cursor)?),
        () if cursor.keyword("cut") => DiskAct::Cut(log(cursor)?),
        () if cursor.keyword("unlink") => DiskAct::Unlink(log(cursor)?),
        () => {
            return Err(
                cursor.expected("error, full, ok, stall 5s, slow 1ms..9ms, rot, cut or unlink")
            );
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn b(number: u32) -> ProcessSet {
        ProcessSet::Nodes(vec![NodeExpr::Who(ProcessName { role: Role::Broker, number })])
    }

    #[test]
    fn actions_parse() {
        let table: [(&str, Action); 6] = [
            ("crash b1", Action::Process(ProcessAct::Crash, b(1))),
            ("power b2 torn", Action::Power(b(2), Unflushed::Torn)),
            ("cut b1 <-> brokers", Action::Link(LinkAct::Cut, b(1), ProcessSet::Brokers, true)),
            ("heal everything", Action::HealAll),
            (
                "hold late Fetch response b1 -> b2 nth 3",
                Action::Hold(MessageHold {
                    name: "late".into(),
                    api: Some(Api::Fetch),
                    kind: MessageKind::Response,
                    from: b(1),
                    to: b(2),
                    nth: 3,
                    count: 1,
                    in_order: false,
                }),
            ),
            ("grow orders to 4", Action::Grow("orders".into(), 4)),
        ];
        for (text, expected) in table {
            assert_eq!(action(&Names::FEW, text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn an_invalid_action_reports_the_expected_syntax() {
        let table = [
            ("crush b1", "unknown verb \"crush\"; did you mean \"crash\"?"),
            ("cut b1 b2", "expected -> or <->, found \"b2\""),
            ("hold h Fitch request b1 -> b2", "unknown api \"Fitch\"; did you mean \"Fetch\"?"),
            ("crash b1 b2", "expected the end of the line, found \"b2\""),
        ];
        for (text, expected) in table {
            assert_eq!(action(&Names::FEW, text), Err(expected.to_string()), "{text}");
        }
    }
}
