//! The invariant of the tickets application.

use std::collections::BTreeMap;

use bytes::Bytes;
use seedlog::client::app::tickets::Ticket;
use seedlog::config::Delivery;
use seedlog_invariants::{Invariant, Values, Visible, naming};

/// Every ticket is handled with its content unchanged, and each customer's tickets are handled in
/// order.
///
/// With at-most-once delivery, tickets can be lost and the order is not checked: a member can
/// finish its records after the next owner of the partition has started.
#[derive(Clone)]
pub struct InOrder {
    input: Values<Ticket>,
    output: Values<Ticket>,
    delivery: Delivery,
    /// Whether the application guarantees the order.
    is_ordered: bool,
    tickets: BTreeMap<String, TicketState>,
    /// The most recently handled ticket of each customer.
    newest: BTreeMap<Bytes, (i32, i64, String)>,
    judged: u64,
}

#[derive(Clone)]
struct TicketState {
    /// The key that the handled ticket must have.
    key: Option<Bytes>,
    ticket: Ticket,
    partition: i32,
    offset: i64,
    /// The number of copies of the ticket in the input topic.
    sent: u64,
    /// How often it was handled.
    handled: u64,
}

/// Formats the fields that can differ between tickets with the same id.
fn describe(ticket: &Ticket, key: Option<&Bytes>) -> String {
    let Ticket { order_id, data, fails, handled, .. } = ticket;
    let key = naming::bytes(key);
    format!("key {key}, order {order_id}, data {data:?}, fails {fails}, handled {handled}")
}

impl InOrder {
    #[must_use]
    pub fn new(
        input: Values<Ticket>,
        output: Values<Ticket>,
        delivery: Delivery,
        is_ordered: bool,
    ) -> Self {
        let is_ordered = match delivery {
            Delivery::AtMostOnce => false,
            Delivery::AtLeastOnce => is_ordered,
            // A transaction processes the records of a partition in order.
            Delivery::ExactlyOnce => true,
        };
        InOrder {
            input,
            output,
            delivery,
            is_ordered,
            tickets: BTreeMap::new(),
            newest: BTreeMap::new(),
            judged: 0,
        }
    }

    fn received(&mut self, ticket: Ticket, visible: &Visible<'_>) {
        let record = visible.record;
        let new = || TicketState {
            key: record.key.clone(),
            ticket: Ticket { handled: true, ..ticket.clone() },
            partition: visible.partition,
            offset: record.offset.0,
            sent: 0,
            handled: 0,
        };
        self.tickets.entry(ticket.id.clone()).or_insert_with(new).sent += 1;
    }

    fn handled(&mut self, ticket: &Ticket, key: Option<&Bytes>) -> Result<(), String> {
        self.judged += 1;
        let id = &ticket.id;
        let Some(seen) = self.tickets.get_mut(id) else {
            return Err(format!("ticket {id} was handled, but is not in the input"));
        };
        if (&seen.ticket, seen.key.as_ref()) != (ticket, key) {
            let TicketState { ticket: input, key: from, .. } = &*seen;
            return Err(format!(
                "ticket {id} was handled as ({}), but should be ({})",
                describe(ticket, key),
                describe(input, from.as_ref())
            ));
        }
        seen.handled += 1;
        if self.delivery != Delivery::AtLeastOnce && seen.handled > seen.sent {
            return Err(format!(
                "ticket {id} was sent {}, but was handled {}",
                naming::times(seen.sent),
                naming::times(seen.handled)
            ));
        }
        let Some(key) = key.filter(|_| self.is_ordered && seen.handled == 1) else { return Ok(()) };
        match self.newest.insert(key.clone(), (seen.partition, seen.offset, id.clone())) {
            Some((partition, offset, later))
                if partition == seen.partition && offset > seen.offset =>
            {
                Err(format!(
                    "ticket {id} was sent before {later} but handled after it, although both have \
                     key {}",
                    naming::bytes(Some(key))
                ))
            }
            Some(_) | None => Ok(()),
        }
    }
}

impl Invariant for InOrder {
    common_methods!(InOrder, UserInvariant);

    fn visible(&mut self, visible: &Visible<'_>) -> Result<(), String> {
        // A malformed ticket is a violation, because it cannot be handled.
        if let Some(ticket) = self.input.expect(visible)? {
            self.received(ticket, visible);
            return Ok(());
        }
        match self.output.expect(visible)? {
            Some(ticket) => self.handled(&ticket, visible.record.key.as_ref()),
            None => Ok(()),
        }
    }

    fn ended(&mut self) -> Result<(), String> {
        if self.delivery == Delivery::AtMostOnce {
            return Ok(());
        }
        self.judged += u64::try_from(self.tickets.len()).expect("a length fits u64");
        match self.tickets.iter().find(|(_, seen)| seen.handled == 0) {
            Some((id, seen)) => Err(format!(
                "ticket {id} at {}-{} offset {} is lost",
                self.input.topic, seen.partition, seen.offset
            )),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use seedlog::client::app::format::Format;
    use seedlog::ids::{Offset, TopicName};
    use seedlog::record::Record;
    use seedlog::time::{Instant, Timestamp};

    use super::*;

    /// Topic, key, id, order and data.
    type Event = (&'static str, &'static str, &'static str, i64, &'static str);

    fn judge(delivery: Delivery, is_ordered: bool, history: &[Event]) -> Result<(), String> {
        let values = |topic: &str| Values::new(topic, Format::json());
        let mut claim = InOrder::new(values("in"), values("out"), delivery, is_ordered);
        for (offset, (topic, key, id, order_id, data)) in (0..).zip(history) {
            let id = id.to_string();
            let data = data.to_string();
            let handled = *topic == "out";
            let ticket = Ticket { id, order_id: *order_id, data, fails: 0, handled };
            let record = Record {
                offset: Offset(offset),
                timestamp: Timestamp(1),
                key: Some(Bytes::from_static(key.as_bytes())),
                value: Some(Format::json().encode(&ticket)),
                headers: Vec::new(),
            };
            let topic = TopicName::from(*topic);
            let at = Instant::ZERO;
            claim.visible(&Visible { topic: &topic, partition: 0, record: &record, at })?;
        }
        let received = history.iter().filter(|(topic, ..)| *topic == "in").count();
        assert_eq!(claim.judged, u64::try_from(history.len() - received).unwrap());
        claim.ended()
    }

    const IN: [Event; 3] =
        [("in", "a", "t1", 1, "x"), ("in", "a", "t2", 2, "y"), ("in", "b", "t3", 1, "z")];
    const OUT: [Event; 3] =
        [("out", "b", "t3", 1, "z"), ("out", "a", "t1", 1, "x"), ("out", "a", "t2", 2, "y")];

    fn history(out: &[Event]) -> Vec<Event> {
        [&IN[..], out].concat()
    }

    #[test]
    fn each_delivery_mode_is_checked_for_its_guarantees() {
        use Delivery::{AtLeastOnce, AtMostOnce, ExactlyOnce};
        let [third, first, second] = OUT;
        let held: &[(Delivery, bool, &[Event])] = &[
            (AtMostOnce, true, &OUT),
            (AtLeastOnce, true, &OUT),
            (ExactlyOnce, true, &OUT),
            (AtLeastOnce, true, &[third, first, second, first]),
            (AtLeastOnce, false, &[third, second, first]),
            (AtMostOnce, true, &[second]),
        ];
        for (delivery, is_ordered, out) in held {
            assert_eq!(
                judge(*delivery, *is_ordered, &history(out)),
                Ok(()),
                "{delivery:?} {out:?}"
            );
        }
        let broken: &[(Delivery, bool, &[Event], &str)] = &[
            (AtLeastOnce, true, &[third, second, first], "t1 was sent before t2 but handled after"),
            (ExactlyOnce, false, &[third, second, first], "t1 was sent before t2"),
            (AtLeastOnce, true, &[third, first], "ticket t2 at in-0 offset 1 is lost"),
            (ExactlyOnce, true, &[first, second], "ticket t3 at in-0 offset 2 is lost"),
            (AtMostOnce, true, &[third, third], "t3 was sent once, but was handled twice"),
            (ExactlyOnce, true, &[first, first], "t1 was sent once, but was handled twice"),
            (AtMostOnce, true, &[("out", "a", "t1", -1, "x")], "t1 was handled as"),
            (AtLeastOnce, true, &[("out", "a", "t1", 1, "")], "t1 was handled as"),
            (ExactlyOnce, true, &[("out", "b", "t1", 1, "x")], "t1 was handled as"),
            (
                AtLeastOnce,
                true,
                &[("out", "a", "t9", 1, "x")],
                "t9 was handled, but is not in the input",
            ),
        ];
        for (delivery, is_ordered, out, expected) in broken {
            let found = judge(*delivery, *is_ordered, &history(out)).expect_err(expected);
            assert!(found.contains(expected), "{found}: {expected}");
        }
    }
}
