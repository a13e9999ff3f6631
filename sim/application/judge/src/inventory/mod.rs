//! Lists everything that the application writes, and how each is accounted for.
//!
//! A write is unknown unless the `survey` recognizes it, or an option of the `scope` waives it. Any
//! unknown write keeps a test from holding. The report prints the list.

mod gap;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

pub use self::gap::{ExtraWrites, Gap};
use crate::history::{Connection, RefusedWrite, describe_refusals};
use crate::scope::{Scope, Subject};
use crate::undecided::UndecidedReason;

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
    /// Each row must end with its last input.
    LatestRows,
    Check,
    /// It is a file that the test reads.
    Sink,
    /// The invariant with this name reads it, and nothing else judges it.
    Invariant(String),
    /// Copies of a step differ in it. An invariant may judge that.
    Copies(Option<String>),
    /// It belongs to an outcome that `one-of` accepts.
    Alternative,
    /// It gets only the copies that are refused after a conflict.
    Refusals,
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
    Prepared,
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
    pub connections: Vec<Connection>,
    pub refused_writes: BTreeSet<RefusedWrite>,
}

impl Inventory {
    pub(crate) fn add(&mut self, subject: Subject, status: Status) {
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
        self.refused_writes.extend(other.refused_writes);
        other.entries.into_iter().for_each(|(subject, status)| self.add(subject, status));
    }

    /// Says of each unknown write why it is unknown, and which options resolve that.
    pub fn unknown(&self) -> impl Iterator<Item = UndecidedReason> {
        let writes = self.entries.iter().filter_map(|(subject, status)| {
            let Status::Unknown(gap) = status else { return None };
            Some(gap.id().with(format!("{subject} {}", status.describe(subject))))
        });
        describe_refusals(&self.connections, &self.refused_writes).chain(writes)
    }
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
            Status::Judged(Method::LatestRows) => "by the last input for each row",
            Status::Judged(Method::Invariant(name)) => {
                return format!("only as far as the invariant {name:?} reads it");
            }
            Status::Judged(Method::Copies(Some(name))) => {
                return format!(
                    "by tokens, and by the invariant {name:?} where competing copies differ"
                );
            }
            Status::Judged(Method::Copies(None)) => "by tokens, in any order of competing copies",
            Status::Judged(Method::Alternative) => "as a part of an outcome that one-of accepts",
            Status::Judged(Method::Refusals) => {
                "as a place for copies that are refused after a conflict"
            }
            Status::Exempt(Exemption::Prepared) => "as data that only the steps write",
            Status::Judged(Method::ForeignKey) => "by the foreign keys of judged rows",
            Status::Judged(Method::Sink) => "by tokens, as the sink",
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
