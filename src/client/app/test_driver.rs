//! Runs a processor without a cluster, for unit tests.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;

use bytes::Bytes;

use crate::client::app::processor::{Actions, Context, Processor, State};
use crate::event::ApplicationNote;
use crate::ids::{Offset, TopicName};
use crate::message::store::{Fence, StoreRequest, StoreResponse};
use crate::op::{ConsumedRecord, SendRecord};
use crate::rng::Rng;
use crate::time::{Duration, Instant, Now, Timestamp};

/// Runs a processor on a single in-memory partition.
///
/// ```
/// # use seedlog::client::app::copy::Copy;
/// # use seedlog::client::app::test_driver::TestDriver;
/// let mut driver = TestDriver::new(Copy { output: "out".into() });
/// let result = driver.process("in", "key", "value");
/// assert_eq!(result.emitted[0].value.as_deref(), Some(&b"value"[..]));
/// assert!(result.is_acked());
/// ```
#[derive(Clone, Debug)]
pub struct TestDriver<P> {
    pub processor: P,
    /// The partition's state.
    pub state: State,
    pub now: Now,
    /// The fencing token that [`Context::fence`] returns.
    pub fence: Option<Fence>,
    rng: Rng,
    next: Offset,
    /// The unfinished record and the number of times it was delivered.
    open: Option<(ConsumedRecord, u32)>,
    /// The pending request to the external store.
    pending: Option<StoreRequest>,
}

/// The actions that a processor requested for one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessResult {
    pub emitted: Vec<SendRecord>,
    /// The redelivery delay, if the processor called [`Context::nack`].
    pub again_after: Option<Duration>,
    /// The request to the external store.
    pub call: Option<StoreRequest>,
    #[doc(hidden)]
    pub notes: Vec<ApplicationNote>,
}

impl ProcessResult {
    /// Returns whether the record is done.
    #[must_use]
    pub fn is_acked(&self) -> bool {
        self.again_after.is_none() && self.call.is_none()
    }
}

impl<P: Processor> TestDriver<P> {
    /// Creates a driver with an empty state, clocks at zero and a fixed random seed.
    #[must_use]
    pub fn new(processor: P) -> Self {
        TestDriver {
            processor,
            state: State::new(),
            now: Now { mono: Instant::ZERO, wall: Timestamp(0) },
            fence: None,
            rng: Rng::from_number(0),
            next: Offset::ZERO,
            open: None,
            pending: None,
        }
    }

    /// Processes a record with this key and value at the next offset.
    pub fn process(
        &mut self,
        topic: &str,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> ProcessResult {
        self.take(ConsumedRecord {
            topic: TopicName::from(topic),
            partition: 0,
            offset: self.next,
            timestamp: self.now.wall,
            key: Some(key.into()),
            value: Some(value.into()),
            headers: Vec::new(),
        })
    }

    /// Processes this record.
    pub fn take(&mut self, record: ConsumedRecord) -> ProcessResult {
        self.next = record.offset.next();
        self.open = Some((record, 0));
        self.once(None)
    }

    /// Advances the monotonic clock by `after` and redelivers the last record.
    ///
    /// # Panics
    /// Panics if the last record is already done.
    pub fn again(&mut self, after: Duration) -> ProcessResult {
        self.now.mono += after;
        self.once(None)
    }

    /// Delivers the store's response for the last record.
    ///
    /// # Panics
    /// Panics if the processor has no pending store request.
    pub fn answer(&mut self, response: &StoreResponse) -> ProcessResult {
        let request = self.pending.take().expect("the processor has no pending store request");
        self.once(Some((&request, response)))
    }

    /// Simulates another process taking over the partition. The old processor's fields are lost.
    /// The state is kept, as if restored from a changelog.
    pub fn taken_over_by(&mut self, processor: P) {
        self.processor = processor;
        self.open = None;
        self.pending = None;
    }

    fn once(&mut self, response: Option<(&StoreRequest, &StoreResponse)>) -> ProcessResult {
        let (record, attempts) = self.open.take().expect("there is no unfinished record");
        let client: Arc<str> = "x1".into();
        let group: Arc<str> = "group".into();
        let mut context = Context {
            now: self.now,
            rng: &mut self.rng,
            state: &mut self.state,
            attempt: attempts,
            client: &client,
            group: &group,
            fence: self.fence.clone(),
            actions: Actions::default(),
        };
        let attempts = match response {
            None => {
                self.processor.process(&record, &mut context);
                attempts + 1
            }
            Some((request, response)) => {
                self.processor.answered(&record, request, response, &mut context);
                attempts
            }
        };
        let mut actions = context.conclude();
        self.processor.check();
        self.pending.clone_from(&actions.call);
        let done = ProcessResult {
            emitted: take(&mut actions.emitted),
            again_after: actions.again_after,
            call: actions.call,
            notes: actions.notes,
        };
        if !done.is_acked() {
            self.open = Some((record, attempts));
        }
        done
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::app::processor::LEAST_DELAY;

    /// Counts records per key. The first attempt fails, and the key `ask` calls the store.
    #[derive(Clone)]
    struct Counting;

    impl Processor for Counting {
        fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
            let key = record.key.clone().expect("the record has a key");
            let count = context.get(&key).map_or(0, |value| value.len());
            context.set(key.clone(), Some(alloc::vec![b'+'; count + 1].into()));
            context.emit(SendRecord::new(
                "out".into(),
                Some(key.clone()),
                context.get(&key).cloned(),
            ));
            if &*key == b"ask" {
                context.call(StoreRequest::Get { key: "k".into() });
            } else if context.attempt() == 0 {
                context.nack(Duration::from_millis(5));
            }
        }
    }

    fn value(done: &ProcessResult) -> Option<&[u8]> {
        done.emitted.first().and_then(|record| record.value.as_deref())
    }

    #[test]
    fn driver_returns_the_actions_of_the_processor() {
        let mut driver = TestDriver::new(Counting);
        let first = driver.process("in", "a", "x");
        assert_eq!(first.again_after, Some(Duration::from_millis(5)));
        assert!(
            !first.is_acked() && driver.state.is_empty(),
            "the state change is undone: {first:?}"
        );
        let second = driver.again(Duration::from_millis(5));
        assert!(second.is_acked());
        assert_eq!(value(&second), Some(&b"+"[..]));
        driver.taken_over_by(Counting);
        let _ = driver.process("in", "a", "x");
        assert_eq!(value(&driver.again(Duration::ZERO)), Some(&b"++"[..]), "the state is kept");
    }

    /// Requests immediate redelivery of every record.
    #[derive(Clone)]
    struct AlwaysNack;

    impl Processor for AlwaysNack {
        fn process(&mut self, _: &ConsumedRecord, context: &mut Context<'_>) {
            context.nack(Duration::ZERO);
        }
    }

    #[test]
    fn zero_delay_is_raised_to_the_minimum() {
        let done = TestDriver::new(AlwaysNack).process("in", "k", "v");
        assert_eq!(done.again_after, Some(LEAST_DELAY));
    }

    #[test]
    fn store_request_waits_for_its_response() {
        let mut driver = TestDriver::new(Counting);
        let first = driver.process("in", "ask", "x");
        assert_eq!(first.call, Some(StoreRequest::Get { key: "k".into() }));
        assert!(!first.is_acked() && first.emitted.is_empty());
        let second = driver.answer(&StoreResponse::Value(None));
        assert!(second.is_acked());
    }

    /// Asserts how many state entries it finds.
    #[derive(Clone)]
    struct Listing;

    impl Processor for Listing {
        fn process(&mut self, _: &ConsumedRecord, context: &mut Context<'_>) {
            let all = context.entries().count();
            let some = context.starting_with(b"b").count();
            assert_eq!((all, some), (4, 2));
        }
    }

    #[test]
    fn state_can_be_iterated_in_full_and_by_prefix() {
        let mut driver = TestDriver::new(Listing);
        for key in ["a", "b", "ba", "c"] {
            driver.state.insert(key.into(), Bytes::new());
        }
        assert!(driver.process("in", "k", "v").is_acked());
    }
}
