//! The reasons for which a write is unknown, each with the options that resolve it.

use std::fmt::{self, Display, Formatter};
use std::net::SocketAddr;

use seedlog_catalog::stores::STORES;
use seedlog_catalog::text::{counted, shell_word};

use crate::history::Destination;
use crate::scope::Subject;
use crate::undecided::ReasonId;

/// Why a write cannot be judged.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gap {
    /// None of its writes has a token or a known ID.
    NoInput,
    /// The same for some of them.
    SomeWithoutInput,
    /// The same, but only after a fault.
    ExtraWrite,
    /// The same, but only while valid inputs have another format.
    InOtherFormat(ExtraWrites),
    /// An input has a different number of writes in each run without faults.
    Unrepeatable,
    /// Every input gets an equal row without faults, but not in a trial.
    EqualRows,
    /// The calls of different inputs have one idempotency key.
    SharedIdempotencyKey,
    /// Other inputs reach it than without faults.
    Sampled,
    /// The number of competing copies that reach it varies.
    Copies,
    /// The competing copies end with other statuses than in any order without faults.
    Decisions,
    UnreadRetries,
    /// An input lacks an output, and has a record there that is no copy of it.
    OnlyMentioned,
    NoSuccess,
    OnlyAfterFault,
    /// It got no token before the runs without faults ended.
    Late,
    /// Statements were missing or repeated after a fault.
    Statements,
    /// A column ended with another value after a fault.
    Column {
        name: String,
        found: String,
        expected: String,
    },
    /// A row that is deleted without faults has stayed.
    Leftover,
    /// It deletes rows of a table that is too large to be read.
    UnreadRows,
    Foreign,
    NoCheck,
    NoProxy,
    UnreadFile,
    UnknownProtocol,
    NoJudgedOutput,
}

impl Gap {
    pub(super) const fn id(&self) -> ReasonId {
        match self {
            Gap::NoInput | Gap::SomeWithoutInput | Gap::UnreadRows => ReasonId::WriteWithoutInput,
            Gap::ExtraWrite => ReasonId::ExtraWrite,
            Gap::InOtherFormat(_) => ReasonId::WriteForNonRecord,
            Gap::Unrepeatable | Gap::Sampled | Gap::EqualRows => ReasonId::VaryingWrites,
            Gap::SharedIdempotencyKey => ReasonId::SharedIdempotencyKey,
            Gap::Copies | Gap::Decisions => ReasonId::CompetingCopies,
            Gap::UnreadRetries => ReasonId::UnreadRetries,
            Gap::OnlyMentioned => ReasonId::OnlyMentioned,
            Gap::NoSuccess => ReasonId::CallNeverSucceeds,
            Gap::OnlyAfterFault => ReasonId::WriteOnlyAfterFault,
            Gap::Late => ReasonId::LateWrites,
            Gap::Statements | Gap::Column { .. } => ReasonId::TableChanged,
            Gap::Leftover => ReasonId::LeftoverRow,
            Gap::Foreign => ReasonId::ForeignTable,
            Gap::NoCheck => ReasonId::UnreadServer,
            Gap::NoProxy => ReasonId::UnproxiedServer,
            Gap::UnreadFile => ReasonId::UnreadFile,
            Gap::UnknownProtocol => ReasonId::UnknownProtocol,
            Gap::NoJudgedOutput => ReasonId::UnjudgedProcess,
        }
    }

    /// Returns whether it only says that the test cannot tell what is right.
    pub const fn lacks_expectation(&self) -> bool {
        matches!(
            self,
            Gap::NoInput
                | Gap::SomeWithoutInput
                | Gap::Unrepeatable
                | Gap::Sampled
                | Gap::Copies
                | Gap::Decisions
                | Gap::OnlyAfterFault
                | Gap::Late
        )
    }

    /// Returns the option that accepts it.
    pub fn waiver(&self, subject: &Subject) -> String {
        if let Gap::Column { name, .. } = self {
            format!("--ignore-field {}", shell_word(name))
        } else if let (Gap::UnreadRetries | Gap::OnlyMentioned, Subject::Output(topic)) =
            (self, subject)
        {
            format!("--output {topic}")
        } else {
            subject.waiver()
        }
    }

    pub(super) fn describe(&self, subject: &Subject) -> String {
        let may_have_dead_letters = matches!(self, Gap::UnreadRetries | Gap::OnlyMentioned);
        let case = if may_have_dead_letters { "for dead letters" } else { "to leave it unjudged" };
        format!("{}; {case}, pass {}", self.reason(subject), self.waiver(subject))
    }

    fn reason(&self, subject: &Subject) -> String {
        match self {
            Gap::NoInput => format!(
                "gets writes with neither a token nor an ID of an input; {}",
                advice_without_tokens(subject)
            ),
            Gap::SomeWithoutInput => format!(
                "also gets writes that belong to no input; {}",
                advice_without_tokens(subject)
            ),
            Gap::ExtraWrite => "got a write after a fault that belongs to no input; it may be a \
                duplicate with a new ID that was never stored"
                .into(),
            Gap::InOtherFormat(writes) => format!(
                "got {writes}; nothing had failed, so check whether the client delivers something \
                 that is not a record, such as a transaction marker"
            ),
            Gap::Unrepeatable => {
                "gets a different number of writes for the same input, even without faults".into()
            }
            Gap::EqualRows => format!(
                "gets equal rows without faults, one for each input, but after a restart or a \
                 fault the inputs have their other outputs without one; look for a lookup that \
                 misses its own rows; if each input needs such a row, pass --identical-outputs {}",
                shell_word(
                    &subject.destination().map(Destination::option_name).unwrap_or_default()
                )
            ),
            Gap::UnreadRows => {
                "deletes rows that the test has not read, as in a table that starts \
                with over 10,000; start with fewer, or use --check"
                    .into()
            }
            Gap::SharedIdempotencyKey => "gets the same idempotency key for different inputs, so \
                the later calls have no effect; derive the key from the field with the token"
                .into(),
            Gap::Copies => "gets outputs for more of the competing copies at some times than at \
                            others; add an invariant that reads it, or name it in one-of"
                .into(),
            Gap::Decisions => "shows that competing copies have ended differently than without \
                               faults; add a never or never-at-rest \
                               invariant that reads it, and says what is right"
                .into(),
            Gap::Sampled => "gets only some inputs, and not the same ones in every trial".into(),
            Gap::UnreadRetries => "got inputs after a fault, and nothing read them; if the \
                application should, declare it in [[topics]] of a test file so that it exists \
                from the start"
                .into(),
            Gap::OnlyMentioned => format!(
                "got records about inputs that have no output; if it is a log, those inputs are \
                 lost, and {} shows why",
                subject.waiver()
            ),
            Gap::NoSuccess => {
                "never succeeds; set its status in [[test.route]], or add it to your \
                mock"
                    .into()
            }
            Gap::OnlyAfterFault => {
                "is written only in trials with faults, so it has nothing to be compared with"
                    .into()
            }
            Gap::Late => "gets its writes too late to be seen as an output; raise --idle".into(),
            Gap::Statements => "had a missing or repeated statement after a fault; to see whether \
                that changes its rows, pass --claim changed=0"
                .into(),
            Gap::Column { name, found, expected } => format!(
                "had a row whose {name} was {found} instead of {expected} after a fault; to judge \
                 that, pass --claim changed=0"
            ),
            Gap::Leftover => "kept the row of an input after a fault; without faults, the \
                application deletes that row"
                .into(),
            Gap::Foreign => "writes to a foreign server, which the test does not read".into(),
            Gap::NoCheck => "gets writes that nothing reads back; to judge them, pass --check \
                with a command that prints its content"
                .into(),
            Gap::UnreadFile => "has tokens, and is not read as an output; to judge it, pass \
                --output-file for text or SQLite in {dir}, or --check with a command that prints \
                its tokens"
                .into(),
            Gap::NoProxy => format!(
                "gets requests that pass no proxy, and may have kept data from the test; to judge \
                 them, connect through a placeholder of {}, --http or --tcp",
                store_options(subject)
            ),
            Gap::UnknownProtocol => "gets requests without a token, such as a COMMIT, in a \
                protocol that the test does not know, so it cannot test their errors"
                .into(),
            Gap::NoJudgedOutput => format!(
                "affects no judged output; to judge what it writes, pass {}, --http or --check",
                store_options(subject)
            ),
        }
    }
}

/// Lists the options of all stores, or the one whose default port a server has.
fn store_options(subject: &Subject) -> String {
    if let Subject::Store(name) = subject
        && let Ok(address) = name.parse::<SocketAddr>()
        && let Some(product) = STORES.iter().find(|product| product.default_port == address.port())
    {
        return product.usage.into();
    }
    Vec::from_iter(STORES.iter().map(|product| format!("--{}", product.option))).join(", ")
}

fn advice_without_tokens(subject: &Subject) -> String {
    match subject {
        Subject::Output(Destination::Topic(topic)) => format!(
            "to compare totals in an --output, pass --claim changed=0; to decode binary \
             records, pass --schema {topic}=FILE"
        ),
        Subject::Output(Destination::Table(_)) => {
            "to compare its rows, pass --claim changed=0".into()
        }
        Subject::Output(Destination::Route(_) | Destination::Sink)
        | Subject::Store(_)
        | Subject::File(_)
        | Subject::Process(_) => "put {token} in a field that is sent, or in the body of the \
            [[test.route]] that returns its ID; for a lookup, set effect = \"read\" there"
            .into(),
    }
}

/// The writes without an input that one destination got in one trial.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExtraWrites {
    /// The number of batches or calls. It is 0 if only the rows show them.
    pub count: usize,
    /// The faults in the round of the first.
    pub faults: String,
    pub example: Option<String>,
}

impl Display for ExtraWrites {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let writes = match self.count.try_into() {
            Ok(count @ 1..) => counted(count, "write"),
            Ok(0) | Err(_) => "writes".into(),
        };
        write!(f, "{writes} without an input")?;
        if let Some(example) = &self.example {
            write!(f, " (such as {example})")?;
        }
        write!(f, " after {}", self.faults)
    }
}
