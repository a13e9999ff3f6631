//! The example `src/lib.rs` from `docs/how-to/test-a-processor.md`.

use std::collections::BTreeSet;

use bytes::Bytes;
use seedlog::client::app::{Context, Processor};
use seedlog::ids::TopicName;
use seedlog::op::{ConsumedRecord, SendRecord};

/// Sells each seat to the first buyer who requests it.
#[derive(Clone)]
pub struct Clerk {
    pub sales: TopicName,
    pub sold: BTreeSet<Bytes>,
}

impl Processor for Clerk {
    fn process(&mut self, request: &ConsumedRecord, context: &mut Context<'_>) {
        let Some(seat) = &request.key else { return };
        let Some(buyer) = &request.value else { return };
        if self.sold.insert(seat.clone()) {
            context.emit(sale(&self.sales, seat, buyer));
        }
    }
}

fn sale(topic: &TopicName, seat: &Bytes, buyer: &Bytes) -> SendRecord {
    SendRecord {
        topic: topic.clone(),
        partition: None,
        key: Some(seat.clone()),
        value: Some(buyer.clone()),
        headers: Vec::new(),
        timestamp: None,
    }
}

#[cfg(test)]
mod tests {
    use seedlog::client::app::test_driver::TestDriver;

    use super::*;

    #[test]
    fn the_second_buyer_gets_nothing() {
        let mut driver = TestDriver::new(Clerk { sales: "sales".into(), sold: BTreeSet::new() });
        assert_eq!(driver.process("requests", "seat 1", "Ann").emitted.len(), 1);
        assert_eq!(driver.process("requests", "seat 1", "Bob").emitted.len(), 0);
    }
}
