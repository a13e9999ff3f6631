//! Opens and closes connections, and transmits messages on them.

use seedlog::ids::{ConnId, Endpoint};
use seedlog::machine::{Input, Machine};
use seedlog::time::{Duration, Instant, nanos};

use super::connection::{ConnectionRef, EndState, Message, Side};
use super::corrupt;
use super::event::Event;
use super::fault::Fault;
use super::hold::{ActiveHold, Hold, HoldId};
use super::link::{MessageDraw, NetworkFaults, Queued};
use super::message_faults::MessageFaults;
use super::{Node, ProcessId, World};

/// The waits before each retry of an unanswered connection attempt, as in TCP. With [`LAST_WAIT`]
/// after the last one they total 10 s, the default of Kafka's `socket.connection.setup.timeout.ms`.
const CONNECT_BACKOFFS: [Duration; 3] =
    [Duration::from_secs(1), Duration::from_secs(2), Duration::from_secs(4)];
const LAST_WAIT: Duration = Duration::from_secs(3);

/// The network effects of processes.
impl<N: Node> World<N> {
    pub(super) fn connect(&mut self, process: ProcessId, conn: ConnId, to: &Endpoint) {
        let Some(server) = self.find(&to.host) else {
            let incarnation = self.incarnation(process);
            let input = Box::new(Input::Closed { conn });
            let at = self.time + Duration::from_millis(1);
            self.push(at, Event::Input { process, incarnation, input });
            return;
        };
        let forward = self.links.index(process, server);
        let back = self.links.index(server, process);
        let handle = self.connections.open((process, conn), server, [forward, back]);
        self.processes[process.index()].add_outbound(conn, handle);
        let at = self.time + self.links.latency(forward);
        self.push(at, Event::Dial { connection: handle, attempt: 0 });
    }

    /// Sends a message. It is dropped if the connection is closed, which the process may not have
    /// seen yet.
    #[inline(always)]
    pub(super) fn send(
        &mut self,
        process: ProcessId,
        conn: ConnId,
        message: impl FnOnce() -> Message,
    ) {
        let Some((connection, sender)) = self.find_end(process, conn) else { return };
        if self.holds.is_empty()
            && let Some((at, number)) = self.schedule(connection, sender)
        {
            self.queue.push_with(at.as_nanos(), || Event::Message {
                connection,
                sender,
                is_copy: false,
                number,
                message: message(),
            });
        } else {
            self.transmit(connection, sender, message());
        }
    }

    /// Resolves a process's connection id. Returns `None` if its end is closed.
    #[inline(always)]
    fn find_end(&self, process: ProcessId, conn: ConnId) -> Option<(ConnectionRef, Side)> {
        if conn.space() == 0 {
            self.connections.accepted(process, conn).map(|handle| (handle, Side::Server))
        } else {
            let handle = self.processes[process.index()].outbound(conn);
            handle.map(|handle| (handle, Side::Client))
        }
    }

    pub(super) fn close(&mut self, process: ProcessId, conn: ConnId) {
        let Some((handle, side)) = self.find_end(process, conn) else { return };
        if side == Side::Client {
            self.processes[process.index()].remove_outbound(conn);
        }
        let connection = self.connections.get_mut(handle).expect("an open end has a connection");
        connection.end_mut(side).state = EndState::Closed;
        if connection.end(side.other()).state == EndState::Opening {
            self.connections.free(handle);
            return;
        }
        self.send_fin(handle, side);
        self.connections.free_if_closed(handle);
    }

    /// Sends `Fin` from `side`, unless it was already sent.
    pub(super) fn send_fin(&mut self, handle: ConnectionRef, side: Side) {
        let Some(connection) = self.connections.get_mut(handle) else { return };
        let direction = connection.direction_mut(side);
        if std::mem::replace(&mut direction.finished, true) {
            return;
        }
        let link = direction.link;
        if self.links.may_linger(link) {
            let from = connection.end(side).process;
            let to = connection.end(side.other()).process;
            let drawn = self.links.close_delay(link);
            if let Some(close_delay) = self.chance_log.close_delay(from, to, drawn) {
                connection.direction_mut(side).not_before = self.time + close_delay;
            }
        }
        self.transmit(handle, side, Message::Fin);
    }
}

/// Message transmission.
impl<N: Node> World<N> {
    /// The fast path for almost all messages. Returns the arrival time and sequence number of the
    /// next message, or `None` if a fault could affect it.
    #[inline(always)]
    fn schedule(&mut self, handle: ConnectionRef, sender: Side) -> Option<(Instant, u32)> {
        let direction = self.connections.get_mut(handle)?.direction_mut(sender);
        if direction.gap {
            return None;
        }
        let latency = self.links.fault_free_latency(direction.link)?;
        let number = direction.sent;
        direction.sent = number.wrapping_add(1);
        let at = Instant::from_nanos(self.time.as_nanos() + latency);
        direction.last_arrival = direction.last_arrival.max(at);
        Some((direction.last_arrival, number))
    }

    /// Holds a message if a hold matches it, and routes it otherwise.
    fn transmit(&mut self, handle: ConnectionRef, sender: Side, message: Message) {
        if self.holds.is_empty() {
            self.route(handle, sender, message);
            return;
        }
        let connection = self.connections.get_mut(handle).expect("the sender's connection exists");
        let from = connection.end(sender).process;
        let to = connection.end(sender.other()).process;
        let direction = connection.direction_mut(sender);
        // A delay never shares a connection with another hold, which could reorder its messages.
        let current = direction.hold;
        let is_delayed = self.holds.iter().any(|hold| hold.is_delay && Some(hold.id) == current);
        let captures = message.payload().and_then(|payload| {
            self.holds.iter_mut().position(|hold| {
                let is_second = current.is_some_and(|id| id != hold.id);
                !(is_second && (is_delayed || hold.is_delay)) && hold.captures(from, to, payload)
            })
        });
        let holder = if let Some(hold) = captures.map(|index| &self.holds[index]) {
            self.faults.count(Fault::Hold);
            self.delayed += u64::from(hold.is_delay);
            direction.hold = Some(hold.id);
            direction.in_order = hold.hold.in_order;
            Some(hold.id)
        } else if direction.in_order || matches!(message, Message::Fin) {
            direction.hold
        } else {
            None
        };
        match self.holds.iter_mut().find(|hold| Some(hold.id) == holder) {
            Some(hold) => {
                hold.put(Queued { connection: handle, sender, message }, captures.is_some());
            }
            None => self.route(handle, sender, message),
        }
    }

    /// Sends a message over its link, unless the link is blocked or clogged.
    fn route(&mut self, handle: ConnectionRef, sender: Side, mut message: Message) {
        if !matches!(message, Message::Fin)
            && let Some((at, number)) = self.schedule(handle, sender)
        {
            let connection = handle;
            self.push(at, Event::Message { connection, sender, is_copy: false, number, message });
            return;
        }
        let Some(connection) = self.connections.get_mut(handle) else { return };
        let direction = connection.direction_mut(sender);
        let link = self.links.at(direction.link);
        if link.is_blocked {
            direction.gap = true;
            self.faults.count(Fault::Block);
            return;
        }
        if direction.gap {
            return;
        }
        if link.is_clogged {
            self.links.enqueue(direction.link, Queued { connection: handle, sender, message });
            return;
        }
        let number = direction.sent;
        let mut message_faults = MessageFaults::default();
        let latency = if matches!(message, Message::Fin) {
            nanos(self.links.latency(direction.link))
        } else {
            let link = direction.link;
            let drawn = self.links.draw_message(link);
            direction.sent = number.wrapping_add(1);
            let latency = drawn.latency;
            message_faults = self.decide_faults(handle, sender, drawn, &message);
            if !self.apply_faults(handle, sender, &message_faults, &mut message) {
                return;
            }
            if self.links.lags(link, latency) {
                self.faults.count(Fault::Lag);
            }
            latency
        };
        let mut at = Instant::from_nanos(self.time.as_nanos() + latency + message_faults.late);
        if !message_faults.is_loose {
            let connection =
                self.connections.get_mut(handle).expect("the connection was not reset");
            let direction = connection.direction_mut(sender);
            direction.last_arrival = direction.last_arrival.max(at);
            at = direction.last_arrival;
        }
        let connection = handle;
        if let Some(after) = message_faults.copy_after {
            let message = message.clone();
            let event = Event::Message { connection, sender, is_copy: true, number, message };
            self.push(Instant::from_nanos(at.as_nanos() + after), event);
        }
        self.push(at, Event::Message { connection, sender, is_copy: false, number, message });
    }

    /// Returns the faults of a message: the drawn ones, or the recorded ones in a replay.
    fn decide_faults(
        &mut self,
        handle: ConnectionRef,
        sender: Side,
        drawn: MessageDraw,
        message: &Message,
    ) -> MessageFaults {
        let mut message_faults = drawn.message_faults;
        let connection = self.connections.get(handle).expect("the connection exists");
        let link = connection.direction(sender).link;
        if drawn.is_corrupt && !message_faults.is_lost && !message_faults.resets {
            message_faults.flip = self.links.with(link, |_, rng| corrupt::choose(message, rng));
        }
        if !self.chance_log.is_active() {
            return message_faults;
        }
        let from = connection.end(sender).process;
        let to = connection.end(sender.other()).process;
        let payload = message.payload().expect("`Fin` has no faults");
        self.chance_log.message_faults(from, to, payload, message_faults)
    }

    /// Applies faults to a message. Returns false if the message does not arrive.
    fn apply_faults(
        &mut self,
        handle: ConnectionRef,
        sender: Side,
        message_faults: &MessageFaults,
        message: &mut Message,
    ) -> bool {
        if message_faults.is_lost {
            self.faults.count(Fault::Loss);
            return false;
        }
        if message_faults.resets {
            self.faults.count(Fault::Reset);
            self.reset_connection(handle);
            return false;
        }
        if let Some(after) = message_faults.breaks {
            self.faults.count(Fault::Break);
            let connection =
                self.connections.get_mut(handle).expect("the connection was not reset");
            connection.direction_mut(sender).gap = true;
            let at = Instant::from_nanos(self.time.as_nanos() + after);
            self.push(at, Event::Broken { connection: handle });
            return false;
        }
        if message_faults.flip.is_some_and(|flip| corrupt::apply(message, flip)) {
            self.faults.count(Fault::Corrupt);
        }
        if message_faults.is_delayed {
            self.faults.count(Fault::Delay);
        }
        true
    }

    /// Handles the arrival of a message. Returns the receiving process and its id for the
    /// connection.
    #[inline]
    pub(super) fn arrive(
        &mut self,
        handle: ConnectionRef,
        sender: Side,
        is_copy: bool,
        number: u32,
        message: &Message,
    ) -> Option<(ProcessId, ConnId)> {
        let connection = self.connections.get_mut(handle)?;
        let not_before = connection.direction(sender).not_before;
        if not_before > self.time {
            let message = message.clone();
            let event = Event::Message { connection: handle, sender, is_copy, number, message };
            self.push(not_before, event);
            return None;
        }
        let is_sender_closed = connection.end(sender).state == EndState::Closed;
        let receiver = connection.end(sender.other());
        let process = receiver.process;
        let conn = receiver.conn;
        if receiver.state != EndState::Open {
            self.on_closed_end(handle, sender.other());
            return None;
        }
        if matches!(message, Message::Fin) {
            connection.end_mut(sender.other()).state = EndState::Closed;
            if sender == Side::Server {
                self.processes[process.index()].remove_outbound(conn);
            }
            self.connections.free_if_closed(handle);
            return Some((process, conn));
        }
        let direction = connection.direction_mut(sender);
        if is_copy {
            self.faults.count(Fault::Duplicate);
        } else if number < direction.arrived {
            self.faults.count(Fault::Reorder);
        } else {
            direction.arrived = number + 1;
        }
        if is_sender_closed {
            self.faults.count(Fault::OldConnection);
        }
        Some((process, conn))
    }

    /// Handles a message that arrives at a closed end, which the sender cannot know about after a
    /// power loss. If the machine is running again, its TCP stack responds with a reset.
    fn on_closed_end(&mut self, handle: ConnectionRef, closed: Side) {
        let connection = self.connections.get(handle).expect("the connection exists");
        let host = connection.end(closed).process;
        if connection.end(closed).state == EndState::Closed
            && !self.processes[host.index()].is_powered_off
        {
            self.send_fin(handle, closed);
        }
    }
}

/// Connection setup.
impl<N: Node> World<N> {
    /// Handles a connection attempt, which reaches the server or is lost.
    pub(super) fn dial(&mut self, handle: ConnectionRef, attempt: u32) {
        let Some(connection) = self.connections.get(handle) else { return };
        let forward = connection.direction(Side::Client).link;
        let back = connection.direction(Side::Server).link;
        let server = connection.end(Side::Server).process;
        let is_blocked = self.links.at(forward).is_blocked || self.links.at(back).is_blocked;
        let is_clogged = self.links.at(forward).is_clogged || self.links.at(back).is_clogged;
        if is_blocked {
            self.faults.count(Fault::Block);
        }
        let slot = &mut self.processes[server.index()];
        if is_blocked || is_clogged || slot.is_powered_off {
            self.redial(handle, attempt);
            return;
        }
        let is_up = slot.node.as_ref().is_some_and(Machine::listens);
        let latency = self.links.latency(back);
        let at = self.time + latency;
        if !is_up {
            self.push(at, Event::Refused { connection: handle });
            return;
        }
        let connection = self.connections.get_mut(handle).expect("the connection exists");
        connection.end_mut(Side::Server).state = EndState::Open;
        connection.direction_mut(Side::Server).last_arrival = at;
        self.push(at, Event::Opened { connection: handle });
    }

    fn redial(&mut self, handle: ConnectionRef, attempt: u32) {
        let index = usize::try_from(attempt).expect("the attempt number fits usize");
        match CONNECT_BACKOFFS.get(index) {
            Some(wait) => {
                let at = self.time + *wait;
                self.push(at, Event::Dial { connection: handle, attempt: attempt + 1 });
            }
            None => self.push(self.time + LAST_WAIT, Event::Refused { connection: handle }),
        }
    }

    pub(super) fn opened(&mut self, handle: ConnectionRef) -> Option<(ProcessId, Input)> {
        let end = self.connections.get_mut(handle)?.end_mut(Side::Client);
        if end.state != EndState::Opening {
            return None;
        }
        end.state = EndState::Open;
        Some((end.process, Input::Opened { conn: end.conn }))
    }

    pub(super) fn refused(&mut self, handle: ConnectionRef) -> Option<(ProcessId, Input)> {
        let end = self.connections.get(handle)?.end(Side::Client);
        let process = end.process;
        let conn = end.conn;
        self.connections.free(handle);
        self.processes[process.index()].remove_outbound(conn);
        Some((process, Input::Closed { conn }))
    }
}

/// Network faults.
impl<N: Node> World<N> {
    /// Sets the default faults of all links.
    pub fn set_network(&mut self, faults: NetworkFaults) {
        self.links.set_common(faults);
    }

    /// Overrides the faults of one directed link. `None` restores the default.
    pub fn set_link(&mut self, from: ProcessId, to: ProcessId, faults: Option<NetworkFaults>) {
        self.links.set_overrides(from, to, faults);
    }

    /// Drops messages from `from` to `to` until the link is unblocked. Messages in flight still
    /// arrive.
    ///
    /// Neither end is notified. Unblocking resets the connections that lost a message, because TCP
    /// never delivers data after a gap.
    pub fn block(&mut self, from: ProcessId, to: ProcessId) {
        let link = self.links.index(from, to);
        self.links.at_mut(link).is_blocked = true;
    }

    pub fn unblock(&mut self, from: ProcessId, to: ProcessId) {
        let link = self.links.index(from, to);
        self.unblock_link(link);
    }

    fn unblock_link(&mut self, link: u32) {
        if !std::mem::replace(&mut self.links.at_mut(link).is_blocked, false) {
            return;
        }
        let is_broken = |side: Side, connection: &super::connection::Connection| {
            connection.direction(side).link == link && connection.direction(side).gap
        };
        let broken: Vec<ConnectionRef> = self
            .connections
            .iter()
            .filter(|(_, one)| is_broken(Side::Client, one) || is_broken(Side::Server, one))
            .map(|(handle, _)| handle)
            .collect();
        broken.into_iter().for_each(|handle| self.reset_connection(handle));
    }

    #[must_use]
    pub fn is_blocked(&self, from: ProcessId, to: ProcessId) -> bool {
        self.links.get(from, to).is_some_and(|link| link.is_blocked)
    }

    /// Queues messages from `from` to `to` until the link is unclogged.
    pub fn clog(&mut self, from: ProcessId, to: ProcessId) {
        let link = self.links.index(from, to);
        self.links.at_mut(link).is_clogged = true;
    }

    pub fn unclog(&mut self, from: ProcessId, to: ProcessId) {
        let link = self.links.index(from, to);
        self.unclog_link(link);
    }

    fn unclog_link(&mut self, link: u32) {
        self.links.at_mut(link).is_clogged = false;
        for queued in self.links.dequeue(link) {
            self.faults.count(Fault::Clog);
            self.route(queued.connection, queued.sender, queued.message);
        }
    }

    /// Unblocks and unclogs every link.
    pub fn heal(&mut self) {
        for link in 0..self.links.len() {
            self.unblock_link(link);
            self.unclog_link(link);
        }
    }

    /// Resets all connections between two processes, in both directions. Returns their number.
    pub fn reset(&mut self, one: ProcessId, other: ProcessId) -> usize {
        let between: Vec<ConnectionRef> = self
            .connections
            .iter()
            .filter(|(_, connection)| connection.joins(one, other))
            .map(|(handle, _)| handle)
            .collect();
        for handle in &between {
            self.faults.count(Fault::Reset);
            self.reset_connection(*handle);
        }
        between.len()
    }

    /// Closes both ends of a connection and drops its messages in flight.
    pub(super) fn reset_connection(&mut self, handle: ConnectionRef) {
        let Some(connection) = self.connections.get(handle) else { return };
        let ends = [Side::Client, Side::Server].map(|side| (side, connection.end(side).clone()));
        self.connections.free(handle);
        for (side, end) in ends {
            let slot = &mut self.processes[end.process.index()];
            let is_open = match (side, end.state) {
                (_, EndState::Open) | (Side::Client, EndState::Opening) => true,
                (_, EndState::Closed) | (Side::Server, EndState::Opening) => false,
            };
            if is_open {
                slot.remove_outbound(end.conn);
                let incarnation = slot.incarnation;
                let input = Box::new(Input::Closed { conn: end.conn });
                let event = Event::Input { process: end.process, incarnation, input };
                self.push(self.time, event);
            }
        }
    }

    /// Holds back matching messages that are sent from now on.
    pub fn hold(&mut self, hold: Hold) -> HoldId {
        let id = HoldId(self.next_hold);
        self.next_hold += 1;
        self.holds.push(ActiveHold::new(id, hold));
        id
    }

    /// Like [`World::hold`], but keeps the messages in the buffer of their sender. They stay in
    /// order, and are lost if the sender crashes or loses power.
    pub fn delay(&mut self, hold: Hold) -> HoldId {
        let id = self.hold(Hold { in_order: true, ..hold });
        self.holds.last_mut().expect("the hold was just added").is_delay = true;
        id
    }

    /// Returns how many of the messages that count as [`Fault::Hold`] were held by a delay.
    #[must_use]
    pub fn delayed(&self) -> u64 {
        self.delayed
    }

    /// Drops the delayed messages of a process that has failed, so that nothing waits behind them.
    pub(super) fn lose_delayed(&mut self, process: ProcessId) {
        for hold in self.holds.iter_mut().filter(|hold| hold.is_delay) {
            let ends = self.connections.of(process);
            hold.lose(|it| {
                !matches!(it.message, Message::Fin) && ends.contains(&(it.connection, it.sender))
            });
            for (handle, side) in ends {
                let Some(connection) = self.connections.get_mut(handle) else { continue };
                connection.direction_mut(side).hold.take_if(|id| *id == hold.id);
            }
        }
    }

    /// Returns how many messages a hold currently has.
    #[must_use]
    pub fn held(&self, hold: HoldId) -> u64 {
        self.holds.iter().find(|active| active.id == hold).map_or(0, ActiveHold::kept)
    }

    /// Ends a hold and sends its messages in order.
    pub fn release(&mut self, hold: HoldId) {
        for Queued { connection, sender, message } in self.remove_hold(hold) {
            self.route(connection, sender, message);
        }
    }

    /// Sends up to `count` of the oldest messages of a hold. The hold stays active.
    pub fn release_some(&mut self, hold: HoldId, count: u64) {
        let Some(active) = self.holds.iter_mut().find(|active| active.id == hold) else { return };
        for Queued { connection, sender, message } in active.release(count) {
            self.route(connection, sender, message);
        }
    }

    /// Ends a hold and drops its messages. Connection closes are still delivered.
    pub fn discard(&mut self, hold: HoldId) {
        for Queued { connection, sender, message } in self.remove_hold(hold) {
            if matches!(message, Message::Fin) {
                self.route(connection, sender, message);
            }
        }
    }

    fn remove_hold(&mut self, hold: HoldId) -> Vec<Queued> {
        let Some(index) = self.holds.iter().position(|active| active.id == hold) else {
            return Vec::new();
        };
        let queue = self.holds.remove(index).into_queue();
        for Queued { connection, sender, .. } in &queue {
            if let Some(connection) = self.connections.get_mut(*connection) {
                let direction = connection.direction_mut(*sender);
                if direction.hold == Some(hold) {
                    direction.hold = None;
                    direction.in_order = false;
                }
            }
        }
        queue
    }
}
