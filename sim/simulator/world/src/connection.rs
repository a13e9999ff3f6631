//! Connection state: two ends, and a FIFO channel in each direction.

use std::sync::Arc;

use seedlog::ids::{ConnId, CorrelationId};
use seedlog::message::{Request, Response};
use seedlog::time::Instant;

use super::ProcessId;
use super::digest::ContentHash;
use super::hold::{HoldId, Payload};

/// An end of a connection. The client opened it and the server accepted it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Client,
    Server,
}

impl Side {
    pub(super) const fn other(self) -> Side {
        match self {
            Side::Client => Side::Server,
            Side::Server => Side::Client,
        }
    }

    const fn index(self) -> usize {
        match self {
            Side::Client => 0,
            Side::Server => 1,
        }
    }
}

/// Identifies a connection. Slots are reused, so the generation distinguishes a connection from
/// earlier ones in the same slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConnectionRef {
    index: u32,
    generation: u32,
}

/// A message on a connection. Requests and responses carry a hash of their content.
#[derive(Clone, Debug)]
pub(super) enum Message {
    Request(CorrelationId, Arc<Request>, ContentHash),
    Response(CorrelationId, Arc<Response>, ContentHash),
    /// The sending end is closed.
    Fin,
}

impl ConnectionRef {
    /// Returns the id that the accepting process uses for the connection.
    fn inbound(self) -> ConnId {
        ConnId::inbound((u64::from(self.generation) << 24) | u64::from(self.index))
    }

    /// The inverse of [`Self::inbound`].
    fn from_inbound(conn: ConnId) -> Option<Self> {
        let index = u32::try_from(conn.0 & 0x00ff_ffff).ok()?;
        Some(ConnectionRef { index, generation: u32::try_from(conn.0 >> 24).ok()? })
    }
}

impl Message {
    pub(super) fn payload(&self) -> Option<Payload<'_>> {
        match self {
            Message::Request(_, request, _) => Some(Payload::Request(request)),
            Message::Response(_, response, _) => Some(Payload::Response(response)),
            Message::Fin => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EndState {
    /// The client is waiting for `Opened`, or the server has not accepted yet.
    Opening,
    Open,
    Closed,
}

#[derive(Clone, Debug)]
pub(super) struct ConnectionEnd {
    pub(super) process: ProcessId,
    pub(super) conn: ConnId,
    pub(super) state: EndState,
}

/// One of the two directions of a connection.
#[derive(Clone, Debug)]
pub(super) struct Direction {
    pub(super) link: u32,
    /// The arrival time of the latest message. Later messages arrive after it.
    pub(super) last_arrival: Instant,
    /// The number of messages sent. `arrived` is the highest number that has arrived, plus one.
    pub(super) sent: u32,
    pub(super) arrived: u32,
    /// No message arrives before this time. The `old-connection` fault uses it to delay messages
    /// that are in flight when the sender closes the connection.
    pub(super) not_before: Instant,
    /// The hold that has a message of this direction. `in_order` makes later messages wait for it.
    pub(super) hold: Option<HoldId>,
    pub(super) in_order: bool,
    /// A message was lost to a blocked link or a break, so TCP would never deliver later ones.
    pub(super) gap: bool,
    /// `Fin` was sent.
    pub(super) finished: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Connection {
    generation: u32,
    ends: [ConnectionEnd; 2],
    directions: [Direction; 2],
}

impl Connection {
    pub(super) fn end(&self, side: Side) -> &ConnectionEnd {
        &self.ends[side.index()]
    }

    pub(super) fn end_mut(&mut self, side: Side) -> &mut ConnectionEnd {
        &mut self.ends[side.index()]
    }

    /// Returns the direction in which `sender` sends.
    pub(super) fn direction(&self, sender: Side) -> &Direction {
        &self.directions[sender.index()]
    }

    pub(super) fn direction_mut(&mut self, sender: Side) -> &mut Direction {
        &mut self.directions[sender.index()]
    }

    pub(super) fn is_closed(&self) -> bool {
        self.ends.iter().all(|end| end.state == EndState::Closed)
    }

    /// Returns the arrival time of the latest message in either direction, or zero if there is
    /// none.
    pub(super) fn last_use(&self) -> Instant {
        let [forward, back] = &self.directions;
        forward.last_arrival.max(back.last_arrival)
    }

    pub(super) fn joins(&self, one: ProcessId, other: ProcessId) -> bool {
        let [client, server] = [self.ends[0].process, self.ends[1].process];
        (client, server) == (one, other) || (client, server) == (other, one)
    }
}

/// All connections of a world, in reusable slots.
#[derive(Clone, Debug, Default)]
pub(super) struct Connections {
    slots: Vec<Slot>,
    free: Vec<u32>,
}

#[derive(Clone, Debug)]
struct Slot {
    generation: u32,
    connection: Option<Connection>,
}

/// Converts a table index to `usize`.
pub fn wide(index: u32) -> usize {
    usize::try_from(index).expect("an index fits")
}

impl Connections {
    /// Creates a connection in the `Opening` state. `links` are client to server, and server to
    /// client.
    pub(super) fn open(
        &mut self,
        client: (ProcessId, ConnId),
        server: ProcessId,
        links: [u32; 2],
    ) -> ConnectionRef {
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Slot { generation: 0, connection: None });
            u32::try_from(self.slots.len() - 1).expect("fewer than 2^32 connections")
        });
        assert!(index < 1 << 24, "inbound ids have 24 bits for the slot");
        let slot = &mut self.slots[wide(index)];
        let name = ConnectionRef { index, generation: slot.generation };
        let ends = [client, (server, name.inbound())].map(|(process, conn)| ConnectionEnd {
            process,
            conn,
            state: EndState::Opening,
        });
        let directions = links.map(|link| Direction {
            link,
            last_arrival: Instant::ZERO,
            sent: 0,
            arrived: 0,
            not_before: Instant::ZERO,
            hold: None,
            in_order: false,
            gap: false,
            finished: false,
        });
        slot.connection = Some(Connection { generation: slot.generation, ends, directions });
        name
    }

    /// Returns the connection that `process` accepted as `conn`, if its end is still open.
    #[inline]
    pub(super) fn accepted(&self, process: ProcessId, conn: ConnId) -> Option<ConnectionRef> {
        let name = ConnectionRef::from_inbound(conn)?;
        let end = self.slots.get(wide(name.index))?.connection.as_ref()?.end(Side::Server);
        let is_open = end.process == process && end.conn == conn && end.state == EndState::Open;
        is_open.then_some(name)
    }

    /// Returns all open ends of a process.
    pub(super) fn of(&self, process: ProcessId) -> Vec<(ConnectionRef, Side)> {
        let sides = [Side::Client, Side::Server];
        let ends = self.iter().flat_map(|(name, connection)| {
            sides.map(|side| (name, side, connection.end(side).clone()))
        });
        ends.filter(|(_, side, end)| {
            end.process == process
                && match (side, end.state) {
                    (_, EndState::Open) | (Side::Client, EndState::Opening) => true,
                    (_, EndState::Closed) | (Side::Server, EndState::Opening) => false,
                }
        })
        .map(|(name, side, _)| (name, side))
        .collect()
    }

    pub(super) fn get(&self, name: ConnectionRef) -> Option<&Connection> {
        let connection = self.slots[wide(name.index)].connection.as_ref()?;
        (connection.generation == name.generation).then_some(connection)
    }

    #[inline]
    pub(super) fn get_mut(&mut self, name: ConnectionRef) -> Option<&mut Connection> {
        let connection = self.slots[wide(name.index)].connection.as_mut()?;
        (connection.generation == name.generation).then_some(connection)
    }

    /// Removes a connection. Messages that are still in flight on it are dropped.
    pub(super) fn free(&mut self, name: ConnectionRef) {
        let slot = &mut self.slots[wide(name.index)];
        if slot.connection.as_ref().is_some_and(|found| found.generation == name.generation) {
            slot.connection = None;
            slot.generation = slot.generation.wrapping_add(1);
            self.free.push(name.index);
        }
    }

    /// Removes a connection if both ends are closed.
    pub(super) fn free_if_closed(&mut self, name: ConnectionRef) {
        if self.get(name).is_some_and(Connection::is_closed) {
            self.free(name);
        }
    }

    /// Returns all connections in slot order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (ConnectionRef, &Connection)> {
        self.slots.iter().zip(0_u32..).filter_map(|(slot, index)| {
            let connection = slot.connection.as_ref()?;
            Some((ConnectionRef { index, generation: connection.generation }, connection))
        })
    }
}
