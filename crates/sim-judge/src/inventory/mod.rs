//! Lists everything that the application writes, and how each is accounted for.
//!
//! A write is unknown unless a rule in `survey`, `tables` or `totals` recognizes it, or an option
//! in `scope` waives it. Any unknown write keeps a test from holding. The report prints the list.

pub mod bookkeeping;
mod extra;
mod gap;
mod scope;
mod survey;
mod tables;
mod totals;

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::net::SocketAddr;

use self::extra::ExtraWrites;
pub use self::gap::Gap;
pub use self::scope::{Ignored, Scope};
pub use self::survey::{CountedDestinations, find_outputs};
use crate::history::{ConnectionAttempt, Destination, Name};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    Output(Destination),
    /// A server of `--tcp`, or the address of one without a proxy.
    Store(Name),
    Process(String),
}

impl Display for Subject {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Subject::Output(Destination::Topic(topic)) => write!(f, "topic {topic}"),
            Subject::Output(destination) => destination.fmt(f),
            Subject::Store(name) => write!(f, "server {name}"),
            Subject::Process(name) => write!(f, "process {name}"),
        }
    }
}

/// How the claims apply to a write.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Method {
    Tokens,
    /// Its writes repeat this ID.
    Ids(String),
    /// The application reads it again, so it may have duplicates.
    Step,
    /// An outbox or a changelog, whose loss would show in the outputs.
    LaterOutputs,
    /// A routine or a view, whose effects are in the tables.
    Tables,
    /// Each input has its statements, in or next to a transaction with its token.
    Statements,
    /// Judged rows refer to its rows, which never change.
    ForeignKey,
    LastValues,
    Check,
    /// It gets inputs only after a fault.
    Diversion,
    /// After a fault, it also got writes without an input, which no claim forbids.
    DespiteExtraWrites(ExtraWrites),
}

/// Why a write needs no judgment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Exemption {
    Bookkeeping,
    Transient,
    AtStart,
    Lookup,
    Inactive,
}

/// Of two results for one subject, the greater counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    Exempt(Exemption),
    Judged(Method),
    Waived,
    Unknown(Gap),
}

#[derive(Clone, Debug, Default)]
pub struct Inventory {
    pub entries: BTreeMap<Subject, Status>,
    /// What isolated commands have tried to reach. A refused connection may be a write.
    pub connections: Vec<ConnectionAttempt>,
}

impl Inventory {
    fn add(&mut self, subject: Subject, status: Status) {
        if self.entries.get(&subject).is_none_or(|known| *known < status) {
            self.entries.insert(subject, status);
        }
    }

    /// Adds a server that the application uses without a proxy. Any request may be a write.
    pub fn add_unobserved(&mut self, server: SocketAddr, scope: &Scope) {
        let subject = Subject::Store(server.to_string().into());
        let status = if scope.waives(&subject) {
            Status::Waived
        } else if scope.has_check() {
            Status::Judged(Method::Check)
        } else {
            Status::Unknown(Gap::NoProxy)
        };
        self.add(subject, status);
    }

    pub fn merge(&mut self, other: Inventory) {
        other.connections.iter().for_each(|attempt| attempt.add_to(&mut self.connections));
        other.entries.into_iter().for_each(|(subject, status)| self.add(subject, status));
    }

    /// Says of each unknown write why it is unknown, and which options resolve that.
    pub fn unknown(&self) -> impl Iterator<Item = String> {
        let unknown =
            self.entries.iter().filter(|(_, status)| matches!(status, Status::Unknown(_)));
        let writes =
            unknown.map(|(subject, status)| format!("{subject} {}", status.describe(subject)));
        let refused = self.connections.iter().filter(|attempt| attempt.is_obstacle());
        refused.map(describe_refusal).chain(writes)
    }
}

fn describe_refusal(attempt: &ConnectionAttempt) -> String {
    format!(
        "{} tried {attempt}, which --isolate refused; {}; if it gets no output, pass {}",
        attempt.process.as_deref().unwrap_or("--reset, --check or --send-command"),
        attempt.next_step(),
        attempt.waiver()
    )
}

impl Status {
    pub const fn key(&self) -> &'static str {
        match self {
            Status::Exempt(_) => "exempt",
            Status::Judged(_) => "judged",
            Status::Waived => "waived",
            Status::Unknown(_) => "unknown",
        }
    }

    /// Returns the words that follow the name of its subject.
    pub fn describe(&self, subject: &Subject) -> String {
        let text = match self {
            Status::Judged(Method::Tokens) => "by tokens",
            Status::Judged(Method::Ids(id)) => return format!("by the field {id}"),
            Status::Judged(Method::Step) => "for losses, as a step on the way to other outputs",
            Status::Judged(Method::LaterOutputs) => "by the outputs that follow",
            Status::Judged(Method::Tables) => "by the changes in the tables",
            Status::Judged(Method::Statements) => {
                "by the statements for each input; --claim changed=0 also compares the values"
            }
            Status::Judged(Method::LastValues) => {
                "by the last values, in which a lost or duplicated input shows as a change"
            }
            Status::Judged(Method::ForeignKey) => "by the foreign keys of judged rows",
            Status::Judged(Method::Check) => "only as far as --check reads it",
            Status::Judged(Method::Diversion) => "as a place for failed or retried inputs",
            Status::Judged(Method::DespiteExtraWrites(writes)) => {
                return format!("for losses; it also got {writes}");
            }
            Status::Exempt(Exemption::Bookkeeping) => "as bookkeeping",
            Status::Exempt(Exemption::Transient) => "as a marker, a lock or a cache that expires",
            Status::Exempt(Exemption::AtStart) => "as part of the application's start",
            Status::Exempt(Exemption::Lookup) => "as a lookup",
            Status::Exempt(Exemption::Inactive) => "as inactive: no read or write was seen",
            Status::Waived => return format!("by {}", subject.waiver()),
            Status::Unknown(gap) => return gap.describe(subject),
        };
        text.into()
    }
}
