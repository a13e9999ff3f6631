//! Reads `[[fault]]`.

use seedlog::event::TransactionState;
use seedlog::ids::TopicName;
use seedlog::message::Api;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog_world::Fault;
use seedlog_world::value::{Ratio, Span};

use super::named::named;
use super::read::{Table, known_topics, ms, one_of, pace, suggestion};
use super::script::action::api;
use super::script::condition::{STATES, state_of};
use super::text::Error;
use super::topics::Topic;
use super::trigger::Trigger;

/// A source that repeatedly injects faults of one kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultSource {
    pub kind: FaultKind,
    pub target: Target,
    /// Waits until a coordinator moves a transaction to this state, then hits that coordinator
    /// immediately.
    pub when: Option<TransactionState>,
    /// Waits for this event on a server, then hits that server.
    pub cue: Option<Trigger>,
    /// The topics whose partitions are targeted. Empty means the scenario's topics.
    pub topics: Vec<TopicName>,
    /// The APIs whose messages are held or lost. Empty means all.
    pub apis: Vec<Api>,
    /// The time from the end of one fault to the start of the next.
    pub every: Span,
    /// The duration of one fault. `None` means permanent.
    pub lasts: Option<Span>,
    /// The probability that the source is active in a run.
    pub exists: Ratio,
    /// The magnitude of the fault: added disk latency, size of a clock jump, or added link delay.
    pub amount: Span,
    /// The maximum number of faults. 0 means no limit.
    pub count: u64,
}

named!(
    /// The kind of fault that a source injects.
    FaultKind {
        /// The process is killed and the page cache survives. The process restarts after `for`.
        Crash,
        /// The machine loses power. Unflushed writes are lost, kept or torn.
        Power,
        /// The process is suspended, as in a long GC pause, and resumes with stale state.
        Pause,
        /// The disk is replaced with an empty one.
        Wipe,
        /// A controlled shutdown, followed by a restart.
        Shutdown,
        /// The process can neither send nor receive.
        Isolate,
        /// The process can send but receives nothing.
        Deafen,
        /// The process can receive, but nothing that it sends arrives.
        Mute,
        /// The network is partitioned into two groups.
        Split,
        /// One link is blocked in one direction.
        Cut,
        /// One link queues messages in one direction, and delivers them all when the fault ends.
        Clog,
        /// All connections of a process are reset.
        Reset,
        /// One link has `amount` more latency in one direction.
        Lag,
        /// Disk operations take `amount` longer.
        DiskSlow,
        /// The disk completes no operations.
        DiskStall,
        /// The next write fails.
        DiskError,
        /// Every write fails until the fault ends.
        DiskFull,
        /// A stored bit flips. The process detects it on the next read.
        DiskRot,
        /// The wall clock jumps forward or backward by up to `amount`.
        ClockJump,
        /// The wall clock stops.
        ClockFreeze,
        /// A random partition is reassigned to other replicas.
        Reassign,
        /// Preferred leaders are elected.
        Elect,
        /// A topic outside the workload is created and deleted.
        Churn,
        /// A topic setting is changed and later restored.
        Configure,
        /// Records are deleted from the start of a partition, sometimes all of them.
        Trim,
        /// A topic outside the workload gets more partitions.
        Grow,
        /// A rolling restart.
        Roll,
        /// The server cannot reach the brokers, the controllers or both, but clients still reach
        /// it.
        Strand,
        /// A few messages of one API are delayed, along with later messages on their connections.
        Hold,
        /// A few messages of one API are lost.
        Lose,
        /// An admin tool sends a random request, which may be invalid.
        Tool,
        /// A broker shuts down, and the end of one of its logs is cut off.
        DiskCut,
        /// A broker shuts down, and loses the directory entry of one of its logs.
        DiskUnlink,
    }
);

named!(
    /// The processes that a fault targets.
    Target {
        Broker,
        Controller,
        /// A broker or a controller.
        Server,
        /// The leader of a random partition.
        Leader,
        /// A follower of a random partition.
        Follower,
        ActiveController,
        /// A broker that is a group coordinator.
        GroupCoordinator,
        /// A broker that is a transaction coordinator.
        TransactionCoordinator,
        Producer,
        Consumer,
        App,
        Feed,
        /// The external store of applications. No other target includes it. It keeps its state in
        /// memory, so it cannot crash.
        Store,
        Client,
        Anyone,
    }
);

/// Common synonyms of fault kinds, used to suggest the right name.
const SYNONYMS: [(&str, &str); 12] = [
    ("kill", "crash"),
    ("die", "crash"),
    ("stop", "shutdown"),
    ("restart", "roll"),
    ("freeze", "pause"),
    ("gc", "pause"),
    ("partition", "split"),
    ("disconnect", "isolate"),
    ("delay", "lag"),
    ("latency", "lag"),
    ("slow", "lag"),
    ("delete-records", "trim"),
];

pub(super) fn faults(root: &mut Table<'_>, topics: &[Topic]) -> Result<Vec<FaultSource>, Error> {
    root.tables("fault")?.into_iter().map(|table| fault(table, topics)).collect()
}

fn fault(mut table: Table<'_>, topics: &[Topic]) -> Result<FaultSource, Error> {
    let Some(name) = table.string("kind")? else {
        return Err(table.invalid("kind", "missing key", "add kind = \"crash\""));
    };
    let Some(kind) = FaultKind::parse(&name) else {
        let intended =
            SYNONYMS.iter().find(|(word, _)| *word == name).map_or(&*name, |(_, kind)| kind);
        let fix = suggestion(intended, FaultKind::NAMES);
        return Err(table.invalid("kind", format!("unknown fault {name:?}"), &fix));
    };
    let target = one_of(&mut table, "target", Target::NAMES, Target::parse)?;
    let target = target.unwrap_or(default_target(kind));
    use FaultKind::{Crash, Power, Shutdown, Wipe};
    if target == Target::Store && matches!(kind, Crash | Power | Shutdown | Wipe) {
        let message = format!("{name:?} cannot target the store, which keeps its state in memory");
        return Err(table.invalid("target", message, "use pause, isolate or clog"));
    }
    let (when, cue) = when(&mut table, target)?;
    let fault = FaultSource {
        kind,
        target,
        when,
        cue,
        topics: target_topics(&mut table, topics)?,
        apis: apis(&mut table, kind)?,
        every: pace(&mut table, ms(1))?.unwrap_or(Span::new(ms(2_000), ms(10_000))),
        lasts: lasts(&mut table, kind)?,
        exists: table.ratio("exists")?.unwrap_or(Ratio::new(1, 1)),
        amount: table.span("amount")?.unwrap_or(Span::new(ms(10), ms(500))),
        count: table.number("count", 0, u64::from(u32::MAX))?.unwrap_or(0),
    };
    table.end()?;
    Ok(fault)
}

/// Faults that make a process unavailable. Only these can be permanent.
const OUTAGES: [FaultKind; 6] = [
    FaultKind::Crash,
    FaultKind::Power,
    FaultKind::Wipe,
    FaultKind::Shutdown,
    FaultKind::Pause,
    FaultKind::Isolate,
];

/// Reads `for = "2s..8s"`. Returns `None` for `for = "ever"`.
fn lasts(table: &mut Table<'_>, kind: FaultKind) -> Result<Option<Span>, Error> {
    if !table.says("for", "ever") {
        let span = table.span("for").map_err(|error| match OUTAGES.contains(&kind) {
            true => Error { fix: "or write \"ever\" for a permanent fault".into(), ..error },
            false => error,
        })?;
        return Ok(Some(span.unwrap_or(Span::new(ms(500), ms(5_000)))));
    }
    if !OUTAGES.contains(&kind) {
        let message = format!("a {:?} fault cannot be permanent", kind.name());
        let absences = OUTAGES.map(FaultKind::name).join(", ");
        let fix = format!("give a duration, or use one of these kinds: {absences}");
        return Err(table.invalid("for", message, &fix));
    }
    Ok(None)
}

/// Reads `when`: a transaction state such as `"PrepareCommit"`, or a trigger such as `"leads"`.
fn when(
    table: &mut Table<'_>,
    target: Target,
) -> Result<(Option<TransactionState>, Option<Trigger>), Error> {
    let names = [&STATES.map(|(name, _)| name), Trigger::NAMES].concat();
    let read =
        |name: &str| Some((state_of(name), Trigger::parse(name))).filter(|it| *it != (None, None));
    let (state, cue) = one_of(table, "when", &names, read)?.unwrap_or_default();
    if state.is_some() && target != Target::TransactionCoordinator {
        let message =
            format!("a transaction state cannot be used with the target {:?}", target.name());
        let fix = "set target = \"transaction-coordinator\"";
        return Err(table.invalid("when", message, fix));
    }
    if cue.is_some()
        && !matches!(target, Target::Broker | Target::Controller | Target::Server | Target::Anyone)
    {
        let message = format!(
            "this trigger hits the server that caused it, and cannot be used with the target {:?}",
            target.name()
        );
        return Err(table.invalid("when", message, "remove the target"));
    }
    Ok((state, cue))
}

fn target_topics(table: &mut Table<'_>, topics: &[Topic]) -> Result<Vec<TopicName>, Error> {
    let internal =
        [CoordinatorKind::Group, CoordinatorKind::Transaction].map(CoordinatorKind::topic);
    let known: Vec<&str> = topics.iter().map(|topic| &*topic.name).chain(internal).collect();
    let names = table.strings("topics")?;
    known_topics(table, "topics", names, &known)
}

fn apis(table: &mut Table<'_>, kind: FaultKind) -> Result<Vec<Api>, Error> {
    let names = table.strings("apis")?.into_iter();
    let read = names.map(|(at, name)| match matches!(kind, FaultKind::Hold | FaultKind::Lose) {
        true => api(&name).map_err(|message| table.error("apis", at, message, "")),
        false => {
            let message =
                format!("a {:?} fault does not apply to individual messages", kind.name());
            Err(table.error("apis", at, message, "use kind = \"hold\" or \"lose\""))
        }
    });
    read.collect()
}

impl FaultSource {
    /// Returns whether the source waits for a `when` condition after its interval has elapsed.
    #[must_use]
    pub fn waits(&self) -> bool {
        self.when.is_some() || self.cue.is_some()
    }
}

impl FaultKind {
    /// Returns the counter that a fault of this kind increments.
    #[must_use]
    pub const fn counted_as(self) -> Fault {
        match self {
            FaultKind::Crash => Fault::Crash,
            FaultKind::Power => Fault::PowerLoss,
            FaultKind::Pause => Fault::Pause,
            FaultKind::Wipe => Fault::Wipe,
            FaultKind::Shutdown | FaultKind::Roll => Fault::Shutdown,
            FaultKind::Isolate
            | FaultKind::Deafen
            | FaultKind::Mute
            | FaultKind::Split
            | FaultKind::Strand
            | FaultKind::Cut => Fault::Block,
            FaultKind::Clog => Fault::Clog,
            FaultKind::Reset => Fault::Reset,
            FaultKind::Lag => Fault::Lag,
            FaultKind::DiskSlow => Fault::DiskSlow,
            FaultKind::DiskStall => Fault::DiskStall,
            FaultKind::DiskError => Fault::DiskError,
            FaultKind::DiskFull => Fault::DiskFull,
            FaultKind::DiskRot => Fault::BitRot,
            FaultKind::DiskCut => Fault::CutLog,
            FaultKind::DiskUnlink => Fault::LostLog,
            FaultKind::ClockJump => Fault::ClockJump,
            FaultKind::ClockFreeze => Fault::ClockFreeze,
            FaultKind::Reassign => Fault::Reassign,
            FaultKind::Hold | FaultKind::Lose => Fault::Hold,
            FaultKind::Elect => Fault::Elect,
            FaultKind::Churn => Fault::Churn,
            FaultKind::Configure => Fault::Configure,
            FaultKind::Tool => Fault::Tool,
            FaultKind::Trim => Fault::Trim,
            FaultKind::Grow => Fault::Grow,
        }
    }
}

fn default_target(kind: FaultKind) -> Target {
    use FaultKind as F;
    match kind {
        F::Wipe
        | F::Shutdown
        | F::Roll
        | F::DiskFull
        | F::DiskRot
        | F::DiskCut
        | F::DiskUnlink
        | F::DiskError => Target::Broker,
        F::Crash
        | F::Power
        | F::Pause
        | F::Isolate
        | F::Deafen
        | F::Mute
        | F::Strand
        | F::DiskSlow
        | F::DiskStall
        | F::ClockJump
        | F::ClockFreeze => Target::Server,
        F::Split
        | F::Cut
        | F::Clog
        | F::Reset
        | F::Lag
        | F::Reassign
        | F::Elect
        | F::Churn
        | F::Configure
        | F::Trim
        | F::Hold
        | F::Lose
        | F::Tool
        | F::Grow => Target::Anyone,
    }
}
