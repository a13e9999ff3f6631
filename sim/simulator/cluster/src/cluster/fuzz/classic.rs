//! Fuzzed requests of the classic group protocol, in all versions.

use std::sync::Arc;

use bytes::Bytes;
use seedlog::coordinator::group::view::{ClassicGroup, Kind, State};
use seedlog::ids::TopicName;
use seedlog::message::Request;
use seedlog::message::group::{
    HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, LeavingMember, SyncGroupRequest,
};
use seedlog::record::schema::Writer;
use seedlog::time::Duration;

use super::{Fuzzer, Member};

/// The protocol types that the first member of a group picks from.
const PROTOCOL_TYPES: [&str; 6] =
    ["consumer", "consumer", "consumer", "consumer", "consumer", "connect"];

/// Assignors, each with the member's subscription.
type Protocols = Vec<(Arc<str>, Bytes)>;

fn write_partitions(out: &mut Writer, partitions: &[(TopicName, i32)]) {
    out.length(partitions.len());
    for (topic, index) in partitions {
        out.string(topic);
        out.length(1);
        out.i32(*index);
    }
}

impl<'a> Fuzzer<'a> {
    pub(super) fn classic(&mut self, group: Arc<str>) -> Request {
        let mut members = self.members(&group);
        let is_crowded = members.len() > 3;
        let state = self.classic_group(&group).map(|it| it.state);
        if self.rng.chance(3, 4) {
            members.retain(|member| self.is_awaited(&group, &member.id));
        }
        let member = self.member(&members);
        match (self.rng.below(16), state) {
            (0, _) => self.leave(group, member),
            (1, _) if is_crowded => self.leave(group, member),
            (1, _) => self.first_join(group),
            (2..=9, _) if members.is_empty() && !is_crowded => self.first_join(group),
            (2 | 3, _) | (4..=12, Some(State::PreparingRebalance | State::Empty)) => {
                self.join(group, member)
            }
            (4..=6, None) => self.join(group, member),
            (7 | 8 | 13, _) | (4..=12, Some(State::CompletingRebalance)) | (9 | 10, None) => {
                self.sync(group, member)
            }
            _ => {
                let Member { id: member, instance, generation } = member;
                Request::Heartbeat(HeartbeatRequest { group, generation, member, instance })
            }
        }
    }

    fn classic_group(&self, name: &str) -> Option<&'a ClassicGroup> {
        if let Kind::Classic(group) = &self.group(name)?.kind { Some(group) } else { None }
    }

    /// Returns whether a request from this member would advance the state of its group.
    fn is_awaited(&self, name: &str, id: &str) -> bool {
        match self.group(name).map(|group| &group.kind) {
            Some(Kind::Classic(group)) => {
                group.members.get(id).is_none_or(|it| it.joining.or(it.syncing).is_none())
            }
            Some(Kind::Consumer(group)) => {
                group.members.get(id).is_some_and(|it| it.about.classic.is_some())
            }
            None => false,
        }
    }

    fn first_join(&mut self, group: Arc<str>) -> Request {
        let instance = self.instance();
        // A KIP-848 group does not remember the member ids that it has issued.
        let id = self.or_invalid("", &["late"]).into();
        self.join(group, Member { id, instance, generation: -1 })
    }

    fn join(&mut self, group: Arc<str>, member: Member) -> Request {
        let known = self.classic_group(&group);
        let old = known.and_then(|known| known.members.get(&member.id));
        let protocols = match old {
            Some(old) if self.rng.chance(3, 4) => old.protocols.clone(),
            Some(_) | None => self.protocols(member.generation),
        };
        let config = &self.view.scenario.broker;
        let min = config.group_min_session_timeout;
        let max = config.group_max_session_timeout;
        let session = (min + self.millis(&[0, 300, 1_000])).min(max);
        let moment = Duration::from_millis(1);
        let common =
            known.filter(|it| !it.members.is_empty()).and_then(|it| it.protocol_type.clone());
        // The first member sets the protocol type for the lifetime of the group.
        let common = common.unwrap_or_else(|| self.rng.pick(&PROTOCOL_TYPES).into());
        Request::JoinGroup(JoinGroupRequest {
            group,
            member: member.id,
            instance: member.instance,
            client_id: self.rng.pick(&["s1", "s2"]).into(),
            client_host: "here".into(),
            session_timeout: self.or_invalid(session, &[min - moment, max + moment]),
            rebalance_timeout: self.millis(&[100, 250, 600]),
            protocol_type: self.or_invalid(common, &["connect".into(), "".into()]),
            protocols,
            knows_member_id_required: self.rng.chance(1, 2),
        })
    }

    fn protocols(&mut self, generation: i32) -> Protocols {
        let common: [&[&str]; 3] = [&["range"], &["range", "sticky"], &["sticky", "range"]];
        let common = self.rng.pick(&common);
        let names = self.or_invalid(common, &[&["sticky"], &[]]);
        let subscription = self.embedded_subscription(generation);
        names.iter().map(|name| (Arc::from(*name), subscription.clone())).collect()
    }

    /// Returns a ConsumerProtocolSubscription, or occasionally invalid bytes.
    fn embedded_subscription(&mut self, generation: i32) -> Bytes {
        if self.rng.chance(1, 40) {
            return Bytes::from_static(b"?");
        }
        let version = self.rng.pick(&[0, 1, 2, 3]);
        let topics = self.subscription();
        let mut out = Writer::new();
        out.i16(version);
        out.length(topics.len());
        topics.iter().for_each(|topic| out.string(topic));
        out.blob(self.rng.pick(&["", "own"]).as_bytes());
        if version >= 1 {
            let owned: Vec<_> = (0..self.rng.below(3)).map(|_| self.partition()).collect();
            write_partitions(&mut out, &owned);
        }
        if version >= 2 {
            out.i32(generation);
        }
        if version >= 3 {
            out.nullable(self.rng.pick(&[None, Some("east")]));
        }
        out.finish().into()
    }

    fn sync(&mut self, group: Arc<str>, member: Member) -> Request {
        let known = self.classic_group(&group);
        let mut ids: Vec<_> = self.members(&group).into_iter().map(|it| it.id).collect();
        if self.rng.chance(1, 8) {
            ids.pop();
            ids.push("nobody".into());
        }
        let assignments = (0..).zip(ids).map(|(index, id)| {
            let mut out = Writer::new();
            out.i16(0);
            write_partitions(&mut out, &self.topics().map(|topic| (topic, index)));
            out.blob(self.or_invalid("", &["", "own"]).as_bytes());
            (id, out.finish().into())
        });
        let assignments = assignments.collect();
        let protocol = known.and_then(|it| it.protocol.clone());
        let kind = known.map_or_else(|| Some("consumer".into()), |it| it.protocol_type.clone());
        let mut names = [kind, protocol];
        // A group has members of both protocols only briefly, so send more invalid values then.
        if self.rng.chance(if known.is_some() { 2 } else { 6 }, 12) {
            names[self.rng.index(2)] = self.rng.pick(&[None, Some("other".into())]);
        }
        let [protocol_type, protocol] = names;
        Request::SyncGroup(SyncGroupRequest {
            group,
            generation: member.generation,
            member: member.id,
            instance: member.instance,
            protocol_type,
            protocol,
            assignments,
        })
    }

    /// Returns a LeaveGroup request. It may name a static member only by its instance id (KIP-345).
    fn leave(&mut self, group: Arc<str>, member: Member) -> Request {
        let other = self.member(&self.members(&group));
        let mut members = vec![LeavingMember { member: member.id, instance: member.instance }];
        if self.rng.chance(1, 3) {
            let member = self.rng.pick(&["".into(), other.id, "nobody".into()]);
            members.push(LeavingMember { member, instance: other.instance });
        }
        Request::LeaveGroup(LeaveGroupRequest { group, members })
    }
}
