//! Extracts the balance changes of a ledger from store updates or from postings.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::client::app::ledger::EXTERNAL;
use seedlog::client::app::ledger::format::{Action, LedgerRequest, Posting};
use seedlog::event::{ApplicationNote, AppliedNote, Event};
use seedlog::ids::{Offset, TopicName};
use seedlog::time::{Instant, millis};
use seedlog_invariants::{Values, Visible};

/// The origin and time of a balance change.
#[derive(Clone, Debug)]
pub struct Origin {
    pub written_in: WrittenIn,
    /// Simulated time.
    pub at: Instant,
}

#[derive(Clone, Debug)]
pub enum WrittenIn {
    /// The application process that sent the store update.
    Store { by: Arc<str> },
    /// The position of the posting.
    Log { topic: TopicName, partition: i32, offset: Offset },
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = millis(self.at.since(Instant::ZERO));
        let seconds = ms / 1_000;
        let rest = ms % 1_000;
        match &self.written_in {
            WrittenIn::Store { by } => write!(f, "by {by} at {seconds}.{rest:03}s"),
            WrittenIn::Log { topic, partition, offset } => write!(
                f,
                "at {topic}-{partition} offset {offset}, visible since {seconds}.{rest:03}s"
            ),
        }
    }
}

/// One change to one account, made for a request.
#[derive(Clone, Debug)]
pub struct Posted {
    pub request: Arc<str>,
    /// The whole request, if it is known.
    pub action: Option<Action>,
    pub account: Arc<str>,
    /// The change that the request intends.
    pub delta: i64,
    /// The actual change of the balance. It differs from `delta` if the request overwrites a
    /// balance that has changed since it was read.
    pub changed: i64,
    /// The resulting balance, if the writer keeps one.
    pub left: Option<i64>,
    pub overwrites: bool,
    /// The funding that a spend draws on, if it names one.
    pub funding: Option<Arc<str>>,
    pub origin: Origin,
}

impl Posted {
    /// Returns the balance that the request read.
    #[must_use]
    pub fn read(&self) -> Option<i64> {
        self.left.map(|left| left - self.delta)
    }

    /// Describes the request.
    #[must_use]
    pub fn describe_request(&self) -> String {
        match &self.action {
            Some(Action::Fund { account, amount }) => format!("deposits {amount} into {account}"),
            Some(Action::Spend { account, amount, funding: None }) => {
                format!("spends {amount} from {account}")
            }
            Some(Action::Spend { account, amount, funding: Some(funding) }) => {
                format!("spends {amount} from {account}, out of funding {funding}")
            }
            Some(Action::Transfer { from, to, amount }) => {
                format!("moves {amount} from {from} to {to}")
            }
            Some(Action::Credit { .. }) | None => {
                format!("changes {} by {:+}", self.account, self.delta)
            }
        }
    }
}

impl fmt::Display for Posted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "request {} ({}; {})", self.request, self.describe_request(), self.origin)
    }
}

/// Reads the topics of a ledger, and the updates of its store.
#[derive(Clone, Debug)]
pub struct LedgerReader {
    requests: Values<LedgerRequest>,
    postings: Values<Posting>,
    actions: IndexMap<Arc<str>, Action, FxBuildHasher>,
    /// The last request that overwrote the balance of each account.
    writers: BTreeMap<Arc<str>, Arc<str>>,
}

/// Returns the change that a request intends for an account.
fn requested_delta(action: &Action, account: &str) -> Option<i64> {
    let sum = |sides: [(&str, i64); 2]| {
        sides.into_iter().find(|(name, _)| *name == account).map(|(_, delta)| delta)
    };
    match action {
        Action::Fund { account: to, amount } => sum([(EXTERNAL, -amount), (to, *amount)]),
        Action::Spend { account: from, amount, .. } => sum([(from, -amount), (EXTERNAL, *amount)]),
        Action::Transfer { from, to, amount } => sum([(from, -amount), (to, *amount)]),
        Action::Credit { .. } => None,
    }
}

impl LedgerReader {
    #[must_use]
    pub fn new(requests: Values<LedgerRequest>, postings: Values<Posting>) -> Self {
        LedgerReader { requests, postings, actions: IndexMap::default(), writers: BTreeMap::new() }
    }

    /// Records a request, or returns the change in a posting. Malformed records are skipped.
    pub fn visible(&mut self, visible: &Visible<'_>) -> Option<Posted> {
        // A credit is the second half of a transfer, whose whole request is already known.
        if let Some(Ok(request)) = self.requests.read(visible)
            && !matches!(request.action, Action::Credit { .. })
        {
            self.actions.insert(request.id.into(), request.action);
        }
        let posting = self.postings.read(visible)?.ok()?;
        Some(self.posted(posting, visible))
    }

    fn posted(&self, posting: Posting, visible: &Visible<'_>) -> Posted {
        let written_in = WrittenIn::Log {
            topic: visible.topic.clone(),
            partition: visible.partition,
            offset: visible.record.offset,
        };
        Posted {
            action: self.actions.get(&*posting.request).cloned(),
            request: posting.request.into(),
            account: posting.account.into(),
            delta: posting.delta,
            changed: posting.delta,
            left: posting.balance,
            overwrites: false,
            funding: posting.funding.map(Into::into),
            origin: Origin { written_in, at: visible.at },
        }
    }

    /// Returns the changes of one atomic store update.
    #[inline]
    pub fn noted(&mut self, event: &Event, at: Instant) -> Vec<Posted> {
        let Event::Application(note) = event else { return Vec::new() };
        let ApplicationNote::Applied(applied) = &**note else { return Vec::new() };
        self.applied(applied, at)
    }

    fn applied(&mut self, applied: &AppliedNote, at: Instant) -> Vec<Posted> {
        let action = self.actions.get(&*applied.id);
        let mut found = Vec::new();
        for change in applied.changes.iter() {
            let Some(account) = change.key.strip_prefix("balance:") else { continue };
            if applied.overwrites {
                let writer = self.writers.insert(account.into(), Arc::clone(&applied.id));
                // A retry after a lost response writes the same balance again, which changes
                // nothing.
                if change.delta == 0 && writer.as_ref() == Some(&applied.id) {
                    continue;
                }
            }
            let delta =
                action.and_then(|action| requested_delta(action, account)).unwrap_or(change.delta);
            let funding = match action {
                Some(Action::Spend { funding, .. }) if delta < 0 => funding.as_deref(),
                Some(_) | None => None,
            };
            found.push(Posted {
                request: Arc::clone(&applied.id),
                action: action.cloned(),
                account: account.into(),
                delta,
                changed: change.delta,
                left: Some(change.balance),
                overwrites: applied.overwrites,
                funding: funding.map(Into::into),
                origin: Origin { written_in: WrittenIn::Store { by: Arc::clone(&applied.by) }, at },
            });
        }
        found
    }
}

/// Implements `Invariant` for a type whose `on_posting` checks each balance change separately.
macro_rules! claim {
    ($name:ident, $check:ident) => {
        common_methods!($name, $check);

        fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
            self.reader.visible(visible).map_or(Ok(()), |posted| self.on_posting(&posted))
        }

        fn noted(&mut self, event: &Event, at: Instant) -> Result<(), String> {
            self.reader.noted(event, at).iter().try_for_each(|posted| self.on_posting(posted))
        }
    };
}
pub(super) use claim;
