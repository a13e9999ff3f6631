//! Enforces `producer_byte_rate` and `consumer_byte_rate` (KIP-13, KIP-219).
//!
//! As in Kafka, a request is counted when its response is sent. If the client's rate then exceeds
//! its quota, the response carries the time after which the rate would be back at the quota, and
//! the connection is muted for that time. A throttled Produce request is still appended. A
//! throttled Fetch request gets an empty response, and is not counted. Only the bytes of record
//! batches count.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::access::Principal;
use crate::broker::component::Component;
use crate::broker::node::Node;
use crate::channel::RequestQueues;
use crate::collections::CollectTree as _;
use crate::config::BrokerConfig;
use crate::coordinator::Requester;
use crate::event::{CoveragePoint, Event};
use crate::ids::{ConnId, CorrelationId};
use crate::machine::{Effect, Effects};
use crate::message::fetch::FetchRequest;
use crate::message::quota::{ByteRate, CLIENT_ID, QuotaEntity, USER};
use crate::message::{Request, Response};
use crate::metadata::Image;
use crate::time::{Duration, Instant};

/// The byte rates of the clients that have a quota.
#[derive(Clone, Debug)]
pub(super) struct Throttles {
    window: Window,
    rates: BTreeMap<QuotaKey, Rate>,
    /// The request in progress on each connection, if a quota applies to it.
    metered: BTreeMap<ConnId, Metered>,
}

/// The clients that share a quota: those with this user and this client id. `None` matches any.
type QuotaKey = (ByteRate, Option<Arc<str>>, Option<Arc<str>>);

#[derive(Clone, Debug)]
struct Metered {
    correlation: CorrelationId,
    client_id: Arc<str>,
    quota_key: QuotaKey,
    /// The quota in bytes per second.
    limit: u64,
    /// The size of the request's records.
    bytes: u64,
}

/// `quota.window.num` and `quota.window.size.seconds`.
#[derive(Clone, Copy, Debug)]
struct Window {
    samples: u32,
    seconds: u32,
}

/// The samples of one rate, oldest first.
#[derive(Clone, Debug, Default)]
struct Rate(VecDeque<Sample>);

#[derive(Clone, Copy, Debug)]
struct Sample {
    start: Instant,
    /// When bytes were last added.
    last: Instant,
    bytes: u64,
}

impl Window {
    fn sample(self) -> Duration {
        Duration::from_secs(self.seconds.into())
    }

    /// Returns the shortest time over which a rate is measured.
    fn shortest(self) -> Duration {
        self.sample().saturating_mul(self.samples - 1)
    }

    fn has_expired(self, sample: &Sample, now: Instant) -> bool {
        now.since(sample.last) >= self.sample().saturating_mul(self.samples)
    }
}

impl Rate {
    /// Returns the throttle time that `bytes` more would cause, in whole milliseconds.
    fn throttle_time(&mut self, now: Instant, window: Window, bytes: u64, limit: u64) -> Duration {
        while self.0.pop_front_if(|oldest| window.has_expired(oldest, now)).is_some() {}
        let elapsed = self.0.front().map_or(0, |oldest| now.since(oldest.start).as_millis());
        // Samples that are missing from the window count as empty.
        let measured =
            elapsed.max(window.shortest().as_millis() + elapsed % window.sample().as_millis());
        let total = bytes + self.0.iter().map(|sample| sample.bytes).sum::<u64>();
        let excess = (u128::from(total) * 1_000 / u128::from(limit)).saturating_sub(measured);
        // The protocol has 31 bits for the throttle time.
        Duration::from_millis(i32::try_from(excess).unwrap_or(i32::MAX).unsigned_abs().into())
    }

    fn record(&mut self, now: Instant, window: Window, bytes: u64) {
        match self.0.back_mut().filter(|newest| now.since(newest.start) < window.sample()) {
            Some(newest) => {
                newest.last = now;
                newest.bytes += bytes;
            }
            None => self.0.push_back(Sample { start: now, last: now, bytes }),
        }
    }
}

/// Returns the most specific quota that applies to a client, and the clients that share it.
fn quota_of(
    image: &Image,
    quota: ByteRate,
    user: &Arc<str>,
    client_id: &Arc<str>,
) -> Option<(QuotaKey, u64)> {
    // In order of precedence: the client's own name, the default entity, and no entity of that
    // type.
    let choices = |name: &Arc<str>| [Some(Some(Arc::clone(name))), Some(None), None];
    let pairs =
        choices(user).into_iter().flat_map(|it| choices(client_id).map(|id| (it.clone(), id)));
    pairs.into_iter().find_map(|(of_user, of_id)| {
        let user = of_user.is_some().then(|| Arc::clone(user));
        let client_id = of_id.is_some().then(|| Arc::clone(client_id));
        let parts = [(USER, of_user), (CLIENT_ID, of_id)].into_iter();
        let entity: QuotaEntity =
            parts.filter_map(|(kind, name)| Some((kind.into(), name?))).collect_tree();
        let limit = image.quotas.get(&entity)?.get(quota.name())?.trim().parse().ok();
        Some(((quota, user, client_id), limit.filter(|limit| *limit > 0)?))
    })
}

impl Throttles {
    pub(super) fn new(config: &BrokerConfig) -> Self {
        let samples = config.quota_window_num;
        let seconds = config.quota_window_size_seconds;
        let window = Window { samples: samples.max(1), seconds: seconds.max(1) };
        Throttles { window, rates: BTreeMap::new(), metered: BTreeMap::new() }
    }

    /// Starts metering a request if a quota applies to it. Returns a smaller request to serve
    /// instead, if it is a fetch for more bytes than the quota allows in one window.
    pub(super) fn begin(
        &mut self,
        node: &Node,
        (conn, correlation): Requester,
        principal: Option<&Principal>,
        request: &Request,
    ) -> Option<Arc<Request>> {
        if node.image().quotas.is_empty() {
            return None;
        }
        let (quota, client_id, bytes) = if let Request::Produce(produce) = request {
            let sizes = produce.partitions.iter().map(|it| u64::from(it.records.size()));
            (ByteRate::Producer, produce.client_id.clone()?, sizes.sum())
        } else if let Request::Fetch(FetchRequest { replica: None, client_id, .. }) = request {
            (ByteRate::Consumer, client_id.clone()?, 0)
        } else {
            return None;
        };
        let user = principal.cloned().unwrap_or_else(Principal::anonymous).name;
        let (quota_key, limit) = quota_of(node.image(), quota, &user, &client_id)?;
        self.metered.insert(conn, Metered { correlation, client_id, quota_key, limit, bytes });
        let Request::Fetch(fetch) = request else { return None };
        let max = u32::try_from(limit.saturating_mul(self.window.shortest().as_secs())).ok();
        let max_bytes = max.filter(|max| *max < fetch.max_bytes)?;
        Some(Arc::new(Request::Fetch(FetchRequest { max_bytes, ..fetch.clone() })))
    }

    /// Counts the metered requests that complete in `out` from index `from` on, and throttles those
    /// that exceed their quota.
    pub(super) fn complete(
        &mut self,
        now: Instant,
        queues: &mut RequestQueues,
        out: &mut Effects,
        from: usize,
    ) {
        if self.metered.is_empty() {
            return;
        }
        let mut notes = Vec::new();
        for effect in out.since(from) {
            let (request, response) = if let Effect::Respond { to, correlation, response } = effect
            {
                ((*to, *correlation), Some(response))
            } else if let Effect::Served { to, correlation } = effect {
                ((*to, *correlation), None)
            } else {
                continue;
            };
            let (conn, correlation) = request;
            let found = self.metered.extract_if(conn..=conn, |_, it| it.correlation == correlation);
            let Some((_, metered)) = found.last() else { continue };
            let time = self.count(now, &metered, response);
            if !time.is_zero() {
                queues.mute(conn, now + time);
                let Metered { client_id, quota_key: (quota, ..), .. } = metered;
                notes.push(Event::Throttled { request, client_id, quota, time });
                notes.push(Event::Sometimes(match quota {
                    ByteRate::Producer => CoveragePoint::ProduceThrottled,
                    ByteRate::Consumer => CoveragePoint::FetchThrottled,
                }));
            }
        }
        notes.into_iter().for_each(|note| out.note(note));
    }

    /// Adds a completed request to its rate. Returns the throttle time, and sets it in the
    /// response.
    fn count(
        &mut self,
        now: Instant,
        metered: &Metered,
        response: Option<&mut Arc<Response>>,
    ) -> Duration {
        let window = self.window;
        let response = response.map(Arc::make_mut);
        let bytes = if let Some(Response::Fetch(fetch)) = &response {
            fetch.partitions.iter().map(|it| u64::from(it.records.size())).sum()
        } else {
            metered.bytes
        };
        if bytes == 0 {
            return Duration::ZERO;
        }
        if !self.rates.contains_key(&metered.quota_key) {
            self.rates
                .retain(|_, rate| rate.0.back().is_some_and(|it| !window.has_expired(it, now)));
        }
        let rate = self.rates.entry(metered.quota_key.clone()).or_default();
        let time = rate.throttle_time(now, window, bytes, metered.limit);
        match response {
            Some(Response::Fetch(fetch)) if !time.is_zero() => {
                fetch.partitions = Vec::new();
                fetch.throttle_time = time;
                return time;
            }
            Some(Response::Produce(produce)) => produce.throttle_time = time,
            Some(_) | None => {}
        }
        rate.record(now, window, bytes);
        time
    }
}

impl Component for Throttles {
    fn deadline(&self) -> Option<Instant> {
        None
    }

    fn hang_up(&mut self, conn: ConnId) {
        self.metered.remove(&conn);
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString as _;

    use super::*;

    #[test]
    fn the_throttle_time_brings_the_rate_back_to_the_quota() {
        let window = Window { samples: 11, seconds: 1 };
        let mut rate = Rate::default();
        let mut send = |millis: u64, bytes| {
            let now = Instant::ZERO + Duration::from_millis(millis);
            let time = rate.throttle_time(now, window, bytes, 100);
            rate.record(now, window, bytes);
            time.as_millis()
        };
        assert_eq!(send(0, 1_000), 0, "a burst may use ten samples");
        assert_eq!(send(0, 200), 2_000);
        assert_eq!(send(2_500, 100), 2_500);
        assert_eq!(send(11_000, 800), 0, "the first sample has expired");
    }

    #[test]
    fn the_most_specific_quota_applies() {
        let ann: Arc<str> = "ann".into();
        let app: Arc<str> = "app".into();
        let user = (USER, Some(&ann));
        let id = (CLIENT_ID, Some(&app));
        let any_user = (USER, None);
        let any_id = (CLIENT_ID, None);
        let ascending: [&[_]; 8] = [
            &[any_id],
            &[id],
            &[any_user],
            &[any_user, any_id],
            &[any_user, id],
            &[user],
            &[user, any_id],
            &[user, id],
        ];
        let mut image = Image::default();
        let quota = ByteRate::Producer;
        for (parts, limit) in ascending.into_iter().zip(1_u64..) {
            let entity = parts.iter().map(|(kind, name)| (Arc::from(*kind), name.cloned()));
            let quotas = [(quota.name().into(), limit.to_string().into())];
            image.quotas.insert(entity.collect(), quotas.into());
            let has = |kind| parts.iter().any(|(it, _)| *it == kind);
            let quota_key =
                (quota, has(USER).then(|| ann.clone()), has(CLIENT_ID).then(|| app.clone()));
            assert_eq!(quota_of(&image, quota, &ann, &app), Some((quota_key, limit)));
        }
        assert_eq!(quota_of(&image, ByteRate::Consumer, &ann, &app), None);
    }
}
