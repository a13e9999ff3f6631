//! Holds, which keep selected messages back until they are released.

use seedlog::message::{Api, Request, Response};

use super::ProcessId;
use super::link::Queued;

/// Selects the messages to hold back. A field that is `None` matches everything.
#[derive(Clone, Debug)]
pub struct Hold {
    pub api: Option<Api>,
    pub kind: Option<MessageKind>,
    pub from: Option<ProcessId>,
    pub to: Option<ProcessId>,
    /// A condition on the content.
    pub content: Option<fn(Payload<'_>) -> bool>,
    /// How many matching messages pass before the first one is held.
    pub skip: u64,
    /// The maximum number of messages to hold. Later ones pass.
    pub limit: u64,
    /// Whether later messages on the same connection also wait, as they would with TCP.
    pub in_order: bool,
}

impl Default for Hold {
    /// Holds the first message of any kind, and lets all later ones pass.
    fn default() -> Self {
        Hold {
            api: None,
            kind: None,
            from: None,
            to: None,
            content: None,
            skip: 0,
            limit: 1,
            in_order: false,
        }
    }
}

/// Identifies a hold until it is released.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HoldId(pub(super) u32);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MessageKind {
    Request,
    Response,
}

/// A message's content.
#[derive(Clone, Copy, Debug)]
pub enum Payload<'a> {
    Request(&'a Request),
    Response(&'a Response),
}

impl Payload<'_> {
    #[must_use]
    pub fn api(self) -> Api {
        match self {
            Payload::Request(request) => request.api(),
            Payload::Response(response) => response.api(),
        }
    }

    #[must_use]
    pub fn kind(self) -> MessageKind {
        match self {
            Payload::Request(_) => MessageKind::Request,
            Payload::Response(_) => MessageKind::Response,
        }
    }
}

impl Hold {
    /// Returns whether a message matches the filter, ignoring `skip` and `limit`.
    #[must_use]
    pub fn matches(&self, from: ProcessId, to: ProcessId, payload: Payload<'_>) -> bool {
        self.from.is_none_or(|process| process == from)
            && self.to.is_none_or(|process| process == to)
            && self.kind.is_none_or(|kind| kind == payload.kind())
            && self.api.is_none_or(|api| api == payload.api())
            && self.content.is_none_or(|content| content(payload))
    }
}

/// The state of an installed hold.
#[derive(Clone, Debug)]
pub(super) struct ActiveHold {
    pub(super) id: HoldId,
    pub(super) hold: Hold,
    /// Whether [`World::delay`](super::World::delay) installed it.
    pub(super) is_delay: bool,
    /// The number of matching messages seen so far. `kept` counts those that were held.
    seen: u64,
    kept: u64,
    /// The number of held messages that were released individually.
    released: u64,
    /// Held messages (`true`) and those that wait behind them (`false`), in order.
    queue: Vec<(Queued, bool)>,
}

impl ActiveHold {
    pub(super) fn new(id: HoldId, hold: Hold) -> Self {
        ActiveHold { id, hold, is_delay: false, seen: 0, kept: 0, released: 0, queue: Vec::new() }
    }

    /// Returns whether to hold a message that is being sent, and counts it.
    pub(super) fn captures(
        &mut self,
        from: ProcessId,
        to: ProcessId,
        payload: Payload<'_>,
    ) -> bool {
        if self.kept == self.hold.limit || !self.hold.matches(from, to, payload) {
            return false;
        }
        self.seen += 1;
        if self.seen <= self.hold.skip {
            return false;
        }
        self.kept += 1;
        true
    }

    pub(super) fn kept(&self) -> u64 {
        self.kept - self.released
    }

    /// Appends a message that is held, or that waits behind a held one.
    pub(super) fn put(&mut self, queued: Queued, is_kept: bool) {
        self.queue.push((queued, is_kept));
    }

    /// Removes up to `count` of the oldest held messages, and those that wait behind them. The hold
    /// stays active.
    pub(super) fn release(&mut self, count: u64) -> Vec<Queued> {
        let mut left = count.min(self.kept());
        self.released += left;
        let stays = |(_, is_kept): &(Queued, bool)| {
            let stays = *is_kept && left == 0;
            left -= u64::from(*is_kept && !stays);
            stays
        };
        let end = self.queue.iter().position(stays).unwrap_or(self.queue.len());
        self.queue.drain(..end).map(|(queued, _)| queued).collect()
    }

    /// Drops the messages that `is_lost` selects.
    pub(super) fn lose(&mut self, is_lost: impl Fn(&Queued) -> bool) {
        for (_, is_kept) in self.queue.extract_if(.., |(queued, _)| is_lost(queued)) {
            self.released += u64::from(is_kept);
        }
    }

    /// Returns all remaining messages in order.
    pub(super) fn into_queue(self) -> Vec<Queued> {
        self.queue.into_iter().map(|(queued, _)| queued).collect()
    }
}
