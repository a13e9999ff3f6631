//! One reader for all who want the new messages of a topic.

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

/// Bytes that may wait for a subscriber.
const ROOM: usize = 4 << 20;

/// A message, and the room that it takes until it is sent.
type Waiting = (Utf8Bytes, OwnedSemaphorePermit);

struct Subscriber {
    queue: mpsc::UnboundedSender<Waiting>,
    room: Arc<Semaphore>,
}

impl Subscriber {
    /// False: it has left, or is too slow.
    fn takes(&self, text: &Utf8Bytes) -> bool {
        let size = u32::try_from(text.len().min(ROOM)).expect("4 MiB");
        let room = Arc::clone(&self.room).try_acquire_many_owned(size);
        room.is_ok_and(|room| self.queue.send((text.clone(), room)).is_ok())
    }
}

#[derive(Default)]
struct Hub {
    /// Set once it reads.
    reader: Arc<OnceCell<()>>,
    /// By the key of the messages that they want, or none for all.
    subscribers: BTreeMap<Option<Bytes>, Vec<Subscriber>>,
}

/// By topic.
#[derive(Clone, Default)]
pub struct Hubs(Arc<Mutex<BTreeMap<String, Hub>>>);

impl Hubs {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Hub>> {
        self.0.lock().expect("no panic while held")
    }

    /// Subscribes to what is sent from now on.
    pub async fn join(
        &self,
        config: &Config,
        topic: String,
        key: Option<Bytes>,
    ) -> Result<Subscription, String> {
        let (queue, messages) = mpsc::unbounded_channel();
        let room = Arc::new(Semaphore::new(ROOM));
        let reader = {
            let mut hubs = self.lock();
            let hub = hubs.entry(topic.clone()).or_default();
            hub.subscribers.entry(key.clone()).or_default().push(Subscriber { queue, room });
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

    /// Reads on until there is something new, and nobody who wants any of it.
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
                        subscribers.retain(|subscriber| subscriber.takes(&text));
                    }
                }
            }
        }
    }
}

/// What comes for one subscriber. It ends if he is too slow, or if the topic cannot be read on.
pub struct Subscription {
    hubs: Hubs,
    topic: String,
    key: Option<Bytes>,
    pub messages: mpsc::UnboundedReceiver<Waiting>,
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
