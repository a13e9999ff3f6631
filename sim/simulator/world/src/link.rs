//! Links. A link is one direction between two processes, with its own faults and random stream.

use std::collections::BTreeMap;
use std::sync::Arc;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::time::{Duration, nanos};

use super::ProcessId;
use super::connection::{ConnectionRef, Message, Side, wide};
use super::message_faults::MessageFaults;
use super::seed::{Seed, SmallStream};
use crate::value::{Ratio, Span};

/// The latency and fault probabilities of a link. The default is a fast local network without
/// faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NetworkFaults {
    /// The normal one-way latency.
    pub latency: Span,
    pub loss: Ratio,
    pub duplicate: Ratio,
    pub corrupt: Ratio,
    pub reset: Ratio,
    /// The probability that a message and all later ones on its connection are lost, as when TCP
    /// fails. After `broken_for`, both ends see the connection close.
    pub breaks: Ratio,
    pub broken_for: Span,
    /// The probability that a message takes `delay_by` longer, and later ones overtake it.
    pub reorder: Ratio,
    /// The probability that a message takes `delay_by` longer, and later ones wait for it.
    pub delay: Ratio,
    pub delay_by: Span,
    /// The probability that messages in flight take `delay_by` longer when their sender closes the
    /// connection. By then the sender may already use a new connection.
    pub old_connection: Ratio,
}

impl Default for NetworkFaults {
    fn default() -> Self {
        NetworkFaults {
            latency: Span::new(Duration::from_micros(100), Duration::from_micros(500)),
            loss: Ratio::NEVER,
            duplicate: Ratio::NEVER,
            corrupt: Ratio::NEVER,
            reset: Ratio::NEVER,
            breaks: Ratio::NEVER,
            broken_for: Span::new(Duration::from_millis(100), Duration::from_secs(10)),
            reorder: Ratio::NEVER,
            delay: Ratio::NEVER,
            delay_by: Span::new(Duration::from_millis(1), Duration::from_millis(200)),
            old_connection: Ratio::NEVER,
        }
    }
}

impl NetworkFaults {
    /// Returns whether no per-message fault is enabled.
    fn is_quiet(&self) -> bool {
        let single = [self.loss, self.duplicate, self.corrupt, self.reorder, self.delay];
        let whole = [self.reset, self.breaks];
        single.iter().chain(&whole).all(|ratio| ratio.numerator == 0)
    }
}

/// A message that waits in a clogged link or a hold.
#[derive(Clone, Debug)]
pub(super) struct Queued {
    pub(super) connection: ConnectionRef,
    pub(super) sender: Side,
    pub(super) message: Message,
}

/// One direction between two processes. It is kept small, because a large world has many links and
/// most messages use one that is not in the CPU cache.
#[derive(Clone, Debug)]
pub(super) struct Link {
    stream: SmallStream,
    /// Overrides the world's fault settings.
    overrides: Option<Arc<NetworkFaults>>,
    pub(super) is_blocked: bool,
    pub(super) is_clogged: bool,
}

/// The latency and faults drawn for one message.
pub(super) struct MessageDraw {
    /// The normal latency in nanoseconds.
    pub(super) latency: u64,
    /// Whether a bit flips. The position depends on the message, and is drawn later.
    pub(super) is_corrupt: bool,
    pub(super) message_faults: MessageFaults,
}

/// All links that have been used.
#[derive(Clone, Debug)]
pub(super) struct Links {
    seed: Seed,
    common: Arc<NetworkFaults>,
    common_is_quiet: bool,
    indexes: IndexMap<(ProcessId, ProcessId), u32, FxBuildHasher>,
    links: Vec<Link>,
    /// The messages waiting in clogged links.
    queues: BTreeMap<u32, Vec<Queued>>,
}

impl Links {
    pub(super) fn new(seed: Seed, common: NetworkFaults) -> Self {
        Links {
            seed,
            common_is_quiet: common.is_quiet(),
            common: Arc::new(common),
            indexes: IndexMap::default(),
            links: Vec::new(),
            queues: BTreeMap::new(),
        }
    }

    pub(super) fn set_seed(&mut self, seed: Seed) {
        self.seed = seed;
    }

    /// Reseeds all links, including existing ones.
    pub(super) fn reseed(&mut self, seed: Seed) {
        self.seed = seed;
        self.replace_streams(|a, b| SmallStream::new(seed, "link", a, b));
    }

    /// Reseeds all links from `seed` and the time `moment`.
    pub(super) fn reseed_for_time(&mut self, seed: Seed, moment: u64) {
        self.replace_streams(|a, b| SmallStream::for_instant(seed, a, b, moment));
    }

    fn replace_streams(&mut self, stream: impl Fn(u64, u64) -> SmallStream) {
        for ((from, to), index) in &self.indexes {
            self.links[wide(*index)].stream = stream(from.0.into(), to.0.into());
        }
    }

    pub(super) fn set_common(&mut self, faults: NetworkFaults) {
        self.common_is_quiet = faults.is_quiet();
        self.common = Arc::new(faults);
    }

    pub(super) fn set_overrides(
        &mut self,
        from: ProcessId,
        to: ProcessId,
        overrides: Option<NetworkFaults>,
    ) {
        let link = self.index(from, to);
        self.at_mut(link).overrides = overrides.map(Arc::new);
    }

    /// Returns the index of a link, and creates the link on first use.
    pub(super) fn index(&mut self, from: ProcessId, to: ProcessId) -> u32 {
        let next = u32::try_from(self.links.len()).expect("fewer than 2^32 links");
        let index = *self.indexes.entry((from, to)).or_insert(next);
        if index == next {
            let a = u64::from(from.0);
            let b = u64::from(to.0);
            self.links.push(Link {
                stream: SmallStream::new(self.seed, "link", a, b),
                overrides: None,
                is_blocked: false,
                is_clogged: false,
            });
        }
        index
    }

    pub(super) fn get(&self, from: ProcessId, to: ProcessId) -> Option<&Link> {
        self.indexes.get(&(from, to)).map(|index| self.at(*index))
    }

    pub(super) fn at(&self, index: u32) -> &Link {
        &self.links[wide(index)]
    }

    pub(super) fn at_mut(&mut self, index: u32) -> &mut Link {
        &mut self.links[wide(index)]
    }

    /// Returns the number of links. Their indexes are `0..len`.
    pub(super) fn len(&self) -> u32 {
        u32::try_from(self.links.len()).expect("fewer than 2^32 links")
    }

    pub(super) fn enqueue(&mut self, index: u32, queued: Queued) {
        self.queues.entry(index).or_default().push(queued);
    }

    /// Removes and returns the messages waiting in a link, in order.
    pub(super) fn dequeue(&mut self, index: u32) -> Vec<Queued> {
        self.queues.remove(&index).unwrap_or_default()
    }

    /// Draws a normal latency, for connection attempts and closes.
    pub(super) fn latency(&mut self, index: u32) -> Duration {
        self.with(index, |faults, rng| faults.latency.draw(rng))
    }

    /// Returns whether closing a connection can delay messages in flight on this link.
    pub(super) fn may_linger(&self, index: u32) -> bool {
        let faults = self.at(index).overrides.as_ref().unwrap_or(&self.common);
        faults.old_connection.numerator > 0
    }

    /// Draws the extra delay for messages in flight on a closed connection, if there is one.
    pub(super) fn close_delay(&mut self, index: u32) -> Option<Duration> {
        self.with(index, |faults, rng| {
            faults.old_connection.draw(rng).then(|| faults.delay_by.draw(rng))
        })
    }

    /// Returns whether the link's own settings made `latency` exceed the normal range.
    pub(super) fn lags(&self, index: u32, latency: u64) -> bool {
        self.at(index).overrides.is_some() && latency > nanos(self.common.latency.high())
    }

    /// Draws a latency in nanoseconds if no fault can affect the link. Otherwise returns `None`.
    #[inline]
    pub(super) fn fault_free_latency(&mut self, index: u32) -> Option<u64> {
        let Link { stream, overrides, is_blocked, is_clogged } = &mut self.links[wide(index)];
        let is_quiet = self.common_is_quiet && overrides.is_none() && !*is_blocked && !*is_clogged;
        is_quiet.then(|| self.common.latency.draw_nanos(stream))
    }

    /// Draws the latency and the faults of a message.
    pub(super) fn draw_message(&mut self, index: u32) -> MessageDraw {
        self.with(index, |faults, rng| {
            let latency = faults.latency.draw_nanos(rng);
            let mut message_faults = MessageFaults {
                is_lost: faults.loss.draw(rng),
                resets: faults.reset.draw(rng),
                ..MessageFaults::default()
            };
            if faults.breaks.draw(rng) {
                message_faults.breaks = Some(faults.broken_for.draw_nanos(rng));
            }
            let is_corrupt = faults.corrupt.draw(rng);
            message_faults.is_delayed = faults.delay.draw(rng);
            message_faults.is_loose = faults.reorder.draw(rng);
            if message_faults.is_delayed || message_faults.is_loose {
                message_faults.late = faults.delay_by.draw_nanos(rng);
            }
            if faults.duplicate.draw(rng) {
                message_faults.copy_after = Some(faults.delay_by.draw_nanos(rng));
            }
            MessageDraw { latency, is_corrupt, message_faults }
        })
    }

    /// Draws from a link's stream.
    pub(super) fn with<T>(
        &mut self,
        index: u32,
        draw: impl FnOnce(&NetworkFaults, &mut SmallStream) -> T,
    ) -> T {
        let Link { stream, overrides, .. } = &mut self.links[wide(index)];
        draw(overrides.as_ref().unwrap_or(&self.common), stream)
    }
}
