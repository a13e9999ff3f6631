//! A consumer fetches committed offsets for all new partitions in one request, and on behalf of its
//! application.

use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, CorrelationId, LeaderEpoch, Offset, TopicRef};
use seedlog::message::Response;
use seedlog::message::commit::{FetchedOffset, OffsetFetchGroup, OffsetFetchRequest};
use seedlog::op::{Outcome, Position};
use seedlog::time::Instant;

use super::fetch_state::{FetchPosition, FetchState, InFlightRequest};
use super::{Consumer, Reply};
use crate::clients::context::{Bound, ClientContext, Partition, Retry, passes};
use crate::clients::links::InFlight;

/// An application call for committed offsets.
#[derive(Clone)]
pub struct Lookup {
    call: CallId,
    partitions: Vec<Partition>,
    pub until: Instant,
    retry: Retry,
    in_flight: Option<CorrelationId>,
}

type Offsets<'a> = Result<&'a [FetchedOffset], ErrorCode>;

fn waits(reading: &FetchState) -> bool {
    reading.position == FetchPosition::Committed && reading.in_flight.is_none()
}

fn is_for(offset: &FetchedOffset, key: &Partition) -> bool {
    let (topic, partition) = key;
    offset.partition == *partition && matches!(&offset.topic, TopicRef::Name(it) if it == topic)
}

/// Returns the offset, or an error if it is missing or was rejected.
fn given(offset: Option<&FetchedOffset>) -> Result<&FetchedOffset, ErrorCode> {
    let offset = offset.ok_or(ErrorCode::NetworkException)?;
    if offset.error.is_ok() { Ok(offset) } else { Err(offset.error) }
}

impl Consumer {
    pub(super) fn looks_up(&mut self, call: CallId, partitions: &[Partition], now: Instant) {
        let partitions = partitions.to_vec();
        let until = now + self.config.api_timeout;
        self.lookups.push(Lookup {
            call,
            partitions,
            until,
            retry: Retry::default(),
            in_flight: None,
        });
    }

    pub(super) fn fails_lookups(&mut self, deadline: Instant, error: ErrorCode) {
        let ended = self.lookups.extract_if(.., |it| it.until <= deadline);
        self.outcomes.extend(ended.map(|it| (it.call, Outcome::Failed(error))));
    }

    fn starts_deadline(&self, bound: Bound) -> Option<Instant> {
        self.readings.values().filter(|it| waits(it)).map(|it| bound.of(it.retry)).max()
    }

    pub(super) fn offsets_deadline(&self, bound: Bound) -> Option<Instant> {
        let lookups = self.lookups.iter().filter(|it| it.in_flight.is_none());
        lookups.map(|it| bound.of(it.retry)).chain(self.starts_deadline(bound)).min()
    }

    /// Records an OffsetFetch, and returns whether new partitions or a call were waiting for
    /// exactly this request.
    pub(super) fn on_offset_fetch(
        &mut self,
        by: &InFlight,
        it: &OffsetFetchRequest,
        now: Instant,
    ) -> bool {
        let identity = self.member.named();
        let correlation = by.correlation;
        let has_epoch = !self.member.is_classic() && self.member.is_member();
        let is_for = |all: &[Partition]| {
            let all = all.iter().map(|(topic, at)| (TopicRef::Name(topic.clone()), *at));
            let member = has_epoch.then(|| (identity.member.clone(), identity.generation));
            let group = identity.group.clone();
            let partitions = Some(all.collect());
            // KIP-447: a transaction of the previous owner may still commit an offset.
            it.require_stable && it.groups == [OffsetFetchGroup { group, member, partitions }]
        };
        let waiting = self.readings.iter().filter(|(_, it)| waits(it));
        let waiting: Vec<Partition> = waiting.map(|(partition, _)| partition.clone()).collect();
        if self.starts_deadline(Bound::Earliest).is_some_and(|at| at <= now) && is_for(&waiting) {
            for (index, it) in self.readings.values_mut().filter(|it| waits(it)).enumerate() {
                it.in_flight =
                    Some(InFlightRequest { correlation, index, epoch: LeaderEpoch::NONE });
            }
            return true;
        }
        let mut unsent = self.lookups.iter_mut().filter(|it| it.in_flight.is_none());
        let lookup = unsent.find(|it| it.retry.earliest <= now && is_for(&it.partitions));
        lookup.map(|it| it.in_flight = Some(correlation)).is_some()
    }

    pub(super) fn offsets_ended(&mut self, reply: Reply<'_>, ctx: &ClientContext<'_, '_>) {
        let Reply { of, response, error } = reply;
        let offsets = match (response, error) {
            (Some(Response::OffsetFetch(response)), ErrorCode::None) => {
                Ok(response.groups.first().map_or(&[][..], |group| &group.partitions))
            }
            (_refused, error) => Err(error),
        };
        self.starts(of, offsets, ctx);
        let Some(index) = self.lookups.iter().position(|it| it.in_flight == Some(of)) else {
            return;
        };
        let lookup = &mut self.lookups[index];
        let position = |key: &Partition| {
            let found = given(offsets?.iter().find(|it| is_for(it, key)))?;
            let is_some = found.offset != Offset::NONE;
            let (topic, partition) = key.clone();
            let leader_epoch = if is_some { found.leader_epoch } else { LeaderEpoch::NONE };
            let metadata = found.metadata.clone().filter(|_| is_some);
            Ok(Position { topic, partition, offset: found.offset, leader_epoch, metadata })
        };
        let outcome = match lookup.partitions.iter().map(position).collect::<Result<Vec<_>, _>>() {
            Ok(positions) => {
                for it in &positions {
                    self.view.observe_epoch(&(it.topic.clone(), it.partition), it.leader_epoch);
                }
                Outcome::Committed(positions.into())
            }
            Err(error) if passes(error) => {
                lookup.in_flight = None;
                return lookup.retry.failed(ctx);
            }
            Err(error) => Outcome::Failed(error),
        };
        self.outcomes.push_back((self.lookups.remove(index).call, outcome));
    }

    fn starts(&mut self, of: CorrelationId, offsets: Offsets<'_>, ctx: &ClientContext<'_, '_>) {
        use ErrorCode as E;
        let is_open =
            offsets.is_ok_and(|all| all.iter().any(|it| it.error == E::UnstableOffsetCommit));
        let offsets = if is_open { Err(E::UnstableOffsetCommit) } else { offsets };
        for (partition, reading) in &mut self.readings {
            let Some(sent) = reading.in_flight.take_if(|it| it.correlation == of) else { continue };
            let fetched = offsets.map(|all| all.get(sent.index).filter(|it| is_for(it, partition)));
            match fetched.and_then(given) {
                Ok(found) => {
                    self.view.observe_epoch(partition, found.leader_epoch);
                    reading.moves(match found.offset == Offset::NONE {
                        true => FetchPosition::reset(&self.config),
                        false => {
                            FetchPosition::at(found.offset, found.leader_epoch, LeaderEpoch::NONE)
                        }
                    });
                }
                // The next heartbeat determines whether the member is fenced.
                Err(
                    E::StaleMemberEpoch
                    | E::UnknownMemberId
                    | E::IllegalGeneration
                    | E::FencedInstanceId,
                ) => reading.retry.failed(ctx),
                Err(error) => reading.is_refused(error, &mut self.view, ctx),
            }
        }
    }
}
