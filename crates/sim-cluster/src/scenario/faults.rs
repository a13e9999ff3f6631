//! Reads the sources of faults.

use seedlog::event::TransactionState;
use seedlog::ids::TopicName;
use seedlog::message::Api;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog_sim_world::Fault;
use seedlog_sim_world::value::{Ratio, Span};

use super::cue::Cue;
use super::named::named;
use super::read::{Table, ms, one_of, pace, suggestion};
use super::script::action::api;
use super::script::condition::{STATES, state_of};
use super::text::Error;
use super::topics::Topic;

/// A source of faults of one kind, which happen again and again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultSource {
    pub kind: FaultKind,
    pub target: Target,
    /// Waits until a coordinator notes a transaction in this state, and then hits that coordinator
    /// at once.
    pub when: Option<TransactionState>,
    /// Waits until a server has done this, and then hits that server.
    pub cue: Option<Cue>,
    /// The topics whose partitions it is aimed at; none: those of the scenario.
    pub topics: Vec<TopicName>,
    /// The kinds of messages that it holds or loses; none: all.
    pub apis: Vec<Api>,
    /// Between the end of one and the begin of the next.
    pub every: Span,
    /// How long one lasts; none: for ever.
    pub lasts: Option<Span>,
    /// Whether it exists at all in a run, drawn by seed.
    pub exists: Ratio,
    /// How much, where the kind has a measure: a disk's slowness, a clock's jump, a link's delay.
    pub amount: Span,
    /// How many there are at most; 0: no limit.
    pub count: u64,
}

named!(
    /// What a fault source does.
    FaultKind {
        /// The process dies, its page cache stays; it starts again after `for`.
        Crash,
        /// The machine loses power: what was not flushed is lost, kept or torn.
        Power,
        /// It stands still (a long GC), and comes back as a zombie.
        Pause,
        /// Its disk is replaced by an empty one.
        Wipe,
        /// A controlled shutdown, then a start.
        Shutdown,
        /// Cut off from everybody, both ways.
        Isolate,
        /// It sends, but hears nothing.
        Deafen,
        /// It hears, but nothing it sends arrives.
        Mute,
        /// All processes fall into two groups that do not hear each other.
        Split,
        /// One link, one way.
        Cut,
        /// One link, one way: messages queue, and arrive all at once at the end.
        Clog,
        /// All connections of a process are reset.
        Reset,
        /// One link, one way, takes `amount` longer.
        Lag,
        /// The disk answers `amount` later.
        DiskSlow,
        /// The disk does nothing for a while.
        DiskStall,
        /// The next write fails.
        DiskError,
        /// Every write fails until there is space again.
        DiskFull,
        /// A bit flips in what is stored; it is noticed when the process next reads it.
        DiskRot,
        /// The wall clock jumps by up to `amount`, either way.
        ClockJump,
        /// The wall clock stands still.
        ClockFreeze,
        /// A random partition moves to other replicas.
        Reassign,
        /// Preferred leaders are elected.
        Elect,
        /// A topic beside the workload's is made and removed.
        Churn,
        /// A topic's settings change and change back.
        Configure,
        /// Records at the beginning of a partition are deleted, now and then all there are.
        Trim,
        /// A topic beside the workload's gets more partitions.
        Grow,
        /// All processes one after the other: a rolling restart.
        Roll,
        /// Cut off from the brokers, the controllers or both, while clients still reach it.
        Strand,
        /// A few messages of one kind come late, with what follows them on their connections.
        Hold,
        /// A few messages of one kind are lost.
        Lose,
        /// An operator's tool asks something, rightly or wrongly.
        Tool,
    }
);

named!(
    /// Which processes a fault is aimed at.
    Target {
        Broker,
        Controller,
        /// A broker or a controller.
        Server,
        /// The leader of a random partition.
        Leader,
        /// A broker that follows a random partition.
        Follower,
        ActiveController,
        /// The broker that coordinates some group.
        GroupCoordinator,
        /// The broker that coordinates some transactions.
        TransactionCoordinator,
        Producer,
        Consumer,
        App,
        Feed,
        /// The store of applications. No other target includes it. It keeps everything in memory,
        /// so it cannot crash.
        Store,
        Client,
        Anyone,
    }
);

/// What others call a fault, and its name here.
const OTHER_WORDS: [(&str, &str); 12] = [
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
    let place = table.place();
    let at = table.place_of("kind");
    let Some(name) = table.string("kind")? else {
        return Err(table.error("kind", place, "a fault without a kind", "add kind = \"crash\""));
    };
    let Some(kind) = FaultKind::parse(&name) else {
        let meant =
            OTHER_WORDS.iter().find(|(word, _)| *word == name).map_or(&*name, |(_, own)| own);
        let cure = suggestion(meant, FaultKind::NAMES);
        return Err(table.error("kind", at, format!("unknown fault {name:?}"), &cure));
    };
    let at = table.place_of("target");
    let target = match table.string("target")? {
        None => default_target(kind),
        Some(name) => Target::parse(&name).ok_or_else(|| {
            let cure = suggestion(&name, Target::NAMES);
            table.error("target", at, format!("unknown target {name:?}"), &cure)
        })?,
    };
    use FaultKind::{Crash, Power, Shutdown, Wipe};
    if target == Target::Store && matches!(kind, Crash | Power | Shutdown | Wipe) {
        let what = format!("{name:?} of the store, which keeps everything in memory");
        return Err(table.error("target", at, what, "pause, isolate or clog it"));
    }
    let (when, cue) = when(&mut table, target)?;
    let fault = FaultSource {
        kind,
        target,
        when,
        cue,
        topics: aimed_topics(&mut table, topics)?,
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

/// Faults that take a process away: only these may last for ever.
const ABSENCES: [FaultKind; 6] = [
    FaultKind::Crash,
    FaultKind::Power,
    FaultKind::Wipe,
    FaultKind::Shutdown,
    FaultKind::Pause,
    FaultKind::Isolate,
];

/// `for = "2s..8s"`, or `for = "ever"`: none.
fn lasts(table: &mut Table<'_>, kind: FaultKind) -> Result<Option<Span>, Error> {
    let at = table.place_of("for");
    if !table.says("for", "ever") {
        let span = table.span("for").map_err(|error| match ABSENCES.contains(&kind) {
            true => Error { cure: "or \"ever\", for who never comes back".into(), ..error },
            false => error,
        })?;
        return Ok(Some(span.unwrap_or(Span::new(ms(500), ms(5_000)))));
    }
    if !ABSENCES.contains(&kind) {
        let what = format!("{:?} takes nobody away, and does not last for ever", kind.name());
        let absences = ABSENCES.map(FaultKind::name).join(", ");
        let cure = format!("say for how long, or take one of these: {absences}");
        return Err(table.error("for", at, what, &cure));
    }
    Ok(None)
}

/// `when = "PrepareCommit"`, or `when = "leads"`.
fn when(
    table: &mut Table<'_>,
    target: Target,
) -> Result<(Option<TransactionState>, Option<Cue>), Error> {
    let at = table.place_of("when");
    let names = [&STATES.map(|(name, _)| name), Cue::NAMES].concat();
    let read =
        |name: &str| Some((state_of(name), Cue::parse(name))).filter(|it| *it != (None, None));
    let (state, cue) = one_of(table, "when", &names, read)?.unwrap_or_default();
    if state.is_some() && target != Target::TransactionCoordinator {
        let what = format!("a transaction's state, aimed at {:?}", target.name());
        let cure = "set target = \"transaction-coordinator\"";
        return Err(table.error("when", at, what, cure));
    }
    if cue.is_some()
        && !matches!(target, Target::Broker | Target::Controller | Target::Server | Target::Anyone)
    {
        let what = format!("strikes the server that has done it, and not {:?}", target.name());
        return Err(table.error("when", at, what, "leave the target out"));
    }
    Ok((state, cue))
}

fn aimed_topics(table: &mut Table<'_>, topics: &[Topic]) -> Result<Vec<TopicName>, Error> {
    let internal =
        [CoordinatorKind::Group, CoordinatorKind::Transaction].map(CoordinatorKind::topic);
    let known: Vec<&str> = topics.iter().map(|topic| &*topic.name).chain(internal).collect();
    let names = table.strings("topics")?.into_iter();
    let read = names.map(|(at, name)| match known.contains(&&*name) {
        true => Ok(name.into()),
        false => Err(table.error(
            "topics",
            at,
            format!("unknown topic {name:?}"),
            &suggestion(&name, &known),
        )),
    });
    read.collect()
}

fn apis(table: &mut Table<'_>, kind: FaultKind) -> Result<Vec<Api>, Error> {
    let names = table.strings("apis")?.into_iter();
    let read = names.map(|(at, name)| match matches!(kind, FaultKind::Hold | FaultKind::Lose) {
        true => api(&name).map_err(|what| table.error("apis", at, what, "")),
        false => {
            let what = format!("{:?} strikes no single messages", kind.name());
            Err(table.error("apis", at, what, "take kind = \"hold\" or \"lose\""))
        }
    });
    read.collect()
}

impl FaultSource {
    /// Whether it waits for a state, once its time has come.
    #[must_use]
    pub fn waits(&self) -> bool {
        self.when.is_some() || self.cue.is_some()
    }
}

impl FaultKind {
    /// What is counted when a fault of this kind has happened.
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
        F::Wipe | F::Shutdown | F::Roll | F::DiskFull | F::DiskRot | F::DiskError => Target::Broker,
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
