//! Describes faults, their ends, and operator actions.

use std::collections::BTreeMap;

use seedlog::message::Api;
use seedlog::time::{Duration, millis};
use seedlog_cluster::scenario::script::{
    Action, ClockAct, DiskAct, LinkAct, MessageHold, ProcessAct, ProcessSet, Settings,
};

use super::description::list;
use crate::delivery::seconds;
use crate::run::chance::kind_name;

/// Descriptions of held messages, by the name of the hold in the script.
pub type Held = BTreeMap<String, String>;

/// Returns the affected process and a description of an action. `line` is the script line. Returns
/// `None` if the processes' own events describe the action.
pub fn done(action: &Action, line: &str, held: &mut Held) -> Option<(String, String)> {
    let of = |target: &dyn ToString, text: &str| Some((target.to_string(), text.to_owned()));
    let operator = |text: String| of(&"", &format!("an operator {text}"));
    match action {
        Action::Process(act, target) => of(target, process(*act)?),
        Action::Reconfigure(act, target, settings) => {
            of(target, &format!("{}s with {}", act.verb(), Settings(settings)))
        }
        Action::Unregister(target) => operator(format!("unregisters {target}")),
        Action::Power(target, _) => of(target, "loses power"),
        Action::Isolate(target) => of(target, "is isolated from all other processes"),
        Action::Clock(target, act) => of(target, &clock(*act)),
        Action::Disk(target, act) => of(target, &disk(act)),
        Action::Link(act, from, to, both) => of(&"", &link(*act, from, to, *both)),
        Action::HealAll => of(&"", "all network faults are healed"),
        Action::Hold(hold) => {
            let (which, text) = messages(hold);
            held.insert(hold.name.clone(), text.clone());
            of(&"", &format!("the network holds back {which}{text}"))
        }
        Action::Release(name, _) => {
            of(&"", &format!("the network releases the {}", held.get(name)?))
        }
        Action::Drop(name) => of(&"", &format!("the network drops the {}", held.get(name)?)),
        Action::Elect(part, false) => operator(format!("elects the preferred leader of {part}")),
        Action::Elect(part, true) => operator(format!("forces an unclean election of {part}")),
        Action::Reassign(part, to) => operator(format!(
            "reassigns {part} to [{}]",
            list(to.iter().map(ToString::to_string), "")
        )),
        Action::CancelReassignment(part) => operator(format!("cancels the reassignment of {part}")),
        Action::Create(topic, ..) => operator(format!("creates the topic {topic}")),
        Action::Delete(topic) => operator(format!("deletes the topic {topic}")),
        Action::Grow(topic, to) => operator(format!("expands {topic} to {to} partitions")),
        Action::SetConfig(topic, name, value) => {
            let value = value.as_deref().unwrap_or("its default");
            operator(format!("sets {name} of {topic} to {value}"))
        }
        Action::Tool(_) => operator(format!("sends a request: {line}")),
        Action::Trim(..) => operator(format!("deletes records: {line}")),
        Action::Send(..)
        | Action::Flush(_)
        | Action::Feed(_)
        | Action::Transact(..)
        | Action::SendOffsets(..)
        | Action::Member(..)
        | Action::Workload(_)
        | Action::End => None,
    }
}

const fn process(act: ProcessAct) -> Option<&'static str> {
    Some(match act {
        ProcessAct::Crash | ProcessAct::Restart => "crashes",
        ProcessAct::Pause => "is paused",
        ProcessAct::Wipe => "loses its disk",
        ProcessAct::Shutdown => "is shut down",
        ProcessAct::Reset => "loses its connections",
        ProcessAct::Abandon => "stays down permanently",
        ProcessAct::Start | ProcessAct::Resume => return None,
    })
}

fn time(time: Duration) -> String {
    seconds(millis(time).unsigned_abs())
}

fn clock(act: ClockAct) -> String {
    match act {
        ClockAct::Forward(by) => format!("has its clock set forward by {}", time(by)),
        ClockAct::Back(by) => format!("has its clock set back by {}", time(by)),
        ClockAct::Freeze => "has its clock frozen".into(),
        ClockAct::Thaw => "has its clock unfrozen".into(),
    }
}

fn disk(act: &DiskAct) -> String {
    match act {
        DiskAct::Error => "has a disk whose next write fails".into(),
        DiskAct::Full => "has a full disk".into(),
        DiskAct::Ok => "has a healthy disk again".into(),
        DiskAct::Stall(stall) => format!("has a disk that stalls for {}", time(*stall)),
        DiskAct::Slow(_) => "has a slow disk".into(),
        DiskAct::Cut(_) => "has the end of a log cut off".into(),
        DiskAct::Unlink(_) => "loses the directory entry of a log".into(),
        DiskAct::Rot(_) => "has a bit flipped on its disk".into(),
    }
}

fn link(act: LinkAct, from: &ProcessSet, to: &ProcessSet, both: bool) -> String {
    let direction =
        if both { format!("between {from} and {to}") } else { format!("from {from} to {to}") };
    match act {
        LinkAct::Cut => format!("the network is cut {direction}"),
        LinkAct::Clog => format!("the network holds back everything {direction}"),
        LinkAct::Lag(_) => format!("the network is slow {direction}"),
        LinkAct::Heal => format!("the network is healed {direction}"),
    }
}

/// Returns the quantifier (`one `) and the description (`Fetch response from b1 to b2`) of a hold.
fn messages(hold: &MessageHold) -> (&'static str, String) {
    let api = hold.api.map(|api| format!("{} ", Api::name(api))).unwrap_or_default();
    let kind = kind_name(hold.kind);
    let end = |word: &str, target: &ProcessSet| match *target == ProcessSet::Everybody {
        true => String::new(),
        false => format!(" {word} {target}"),
    };
    let (which, plural) = if hold.count == 1 { ("one ", "") } else { ("", "s") };
    let ends = match hold.from == hold.to {
        true => end("between", &hold.from),
        false => end("from", &hold.from) + &end("to", &hold.to),
    };
    (which, format!("{api}{kind}{plural}{ends}"))
}
