//! Shares one consumer per topic among all subscribers that start at the latest offset.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::iter;
use std::sync::{Arc, Mutex, MutexGuard};

use axum::body::Bytes;
use axum::extract::ws::Utf8Bytes;
use seedlog::op::SeekTo;
use seedlog_runtime::{Config, Consumer};
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore, mpsc};

use crate::message::text;

/// The maximum number of bytes queued for one subscriber.
const BUFFER_BYTES: usize = 4 << 20;

/// A queued message, and the buffer capacity that it holds until it is sent.
type Queued = (Utf8Bytes, OwnedSemaphorePermit);

struct Subscriber {
    queue: mpsc::UnboundedSender<Queued>,
    capacity: Arc<Semaphore>,
}

impl Subscriber {
    /// Queues a message. Returns `false` if the subscriber has disconnected or its buffer is full.
    fn try_send(&self, text: &Utf8Bytes) -> bool {
        let size = u32::try_from(text.len().min(BUFFER_BYTES)).expect("4 MiB");
        let capacity = Arc::clone(&self.capacity).try_acquire_many_owned(size);
        capacity.is_ok_and(|capacity| self.queue.send((text.clone(), capacity)).is_ok())
    }
}

#[derive(Default)]
struct Hub {
    /// Set once the consumer has started.
    reader: Arc<OnceCell<()>>,
    /// Subscribers by key filter. `None` matches all messages.
    subscribers: BTreeMap<Option<Bytes>, Vec<Subscriber>>,
}

/// The hubs, by topic.
#[derive(Clone, Default)]
pub struct Hubs(Arc<Mutex<BTreeMap<String, Hub>>>);

impl Hubs {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Hub>> {
        self.0.lock().expect("the lock is not poisoned")
    }

    /// Subscribes to messages that are produced from now on.
    pub async fn join(
        &self,
        config: &Config,
        topic: String,
        key: Option<Bytes>,
    ) -> Result<Subscription, String> {
        let (queue, messages) = mpsc::unbounded_channel();
        let capacity = Arc::new(Semaphore::new(BUFFER_BYTES));
        let reader = {
            let mut hubs = self.lock();
            let hub = hubs.entry(topic.clone()).or_default();
            hub.subscribers.entry(key.clone()).or_default().push(Subscriber { queue, capacity });
            Arc::clone(&hub.reader)
        };
        let subscription = Subscription { hubs: self.clone(), topic, key, messages };
        let start = async || {
            let topic = subscription.topic.clone();
            let consumer = Consumer::of_topic(config, &topic, SeekTo::Latest).await?;
            tokio::spawn(self.clone().read(topic, consumer));
            Ok::<(), String>(())
        };
        reader.get_or_try_init(start).await?;
        Ok(subscription)
    }

    /// Forwards records to the subscribers. Stops when a poll fails, or returns while there are no
    /// subscribers.
    async fn read(self, topic: String, mut consumer: Consumer) {
        loop {
            let records = consumer.poll().await;
            let mut hubs = self.lock();
            let hub = hubs.get_mut(&topic).filter(|hub| !hub.subscribers.is_empty());
            let (Ok(records), Some(hub)) = (records, hub) else {
                hubs.remove(&topic);
                return;
            };
            for record in &*records {
                let text = LazyCell::new(|| text(record));
                for key in iter::once(None).chain(record.key.clone().map(Some)) {
                    if let Some(subscribers) = hub.subscribers.get_mut(&key) {
                        subscribers.retain(|subscriber| subscriber.try_send(&text));
                    }
                }
            }
        }
    }
}

/// The messages for one subscriber. The channel closes if the subscriber is too slow or the
/// consumer fails.
pub struct Subscription {
    hubs: Hubs,
    topic: String,
    key: Option<Bytes>,
    pub messages: mpsc::UnboundedReceiver<Queued>,
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.messages.close();
        let mut hubs = self.hubs.lock();
        let Some(hub) = hubs.get_mut(&self.topic) else { return };
        let Some(subscribers) = hub.subscribers.get_mut(&self.key) else { return };
        subscribers.retain(|subscriber| !subscriber.queue.is_closed());
        if subscribers.is_empty() {
            hub.subscribers.remove(&self.key);
        }
    }
}
