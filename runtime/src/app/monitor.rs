//! The readiness and the metrics of a service.

use std::sync::Arc;
use std::time::Duration;

use prometheus_client::metrics::histogram::Histogram;
use seedlog::message::store::StoreRequest;

use super::topics::ServiceTopics;
use crate::http;
use crate::mailbox::{Handle, NodeMessage};
use crate::metrics::Metrics;
use crate::status::Status;
use crate::store::Store;

/// Kafka or the store counts as unreachable if it takes longer than this to respond.
const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub struct Monitor {
    pub members: Arc<[Handle]>,
    pub times: Histogram,
    pub topics: ServiceTopics,
    pub store: Option<Arc<dyn Store>>,
}

impl Monitor {
    /// Responds to a request of the HTTP endpoints.
    pub async fn respond(self, request: NodeMessage) {
        if let NodeMessage::Inspect(reply) = request {
            let _ = reply.send(self.status().await);
        } else if let NodeMessage::GetMetrics(reply) = request {
            let _ = reply.send(self.metrics().await);
        }
    }

    pub async fn status(&self) -> Status {
        let (has_kafka, store) = tokio::join!(self.topics.refresh(TIMEOUT), self.store_error());
        let mut lines = if has_kafka { vec![] } else { vec!["Kafka is unreachable".to_owned()] };
        lines.extend(store.map(|reason| format!("the store is unreachable: {reason}")));
        let mut is_ready = lines.is_empty();
        for member in &*self.members {
            let status = http::query(member, NodeMessage::Inspect).await;
            let status = status.unwrap_or_else(|| Status::not_ready("does not respond"));
            is_ready &= status.is_ready;
            lines.push(status.text);
        }
        Status { is_ready, is_lagging: false, text: lines.join("\n") }
    }

    async fn store_error(&self) -> Option<String> {
        let read = self.store.as_ref()?.ask(StoreRequest::Get { key: "readiness".into() });
        tokio::time::timeout(TIMEOUT, read).await.map_or(Some("timed out".to_owned()), Result::err)
    }

    async fn metrics(&self) -> Metrics {
        self.topics.refresh(TIMEOUT).await;
        let mut all = Metrics::default();
        for member in &*self.members {
            all.merge(http::query(member, NodeMessage::GetMetrics).await.unwrap_or_default());
        }
        let help = "Time from a record's first attempt until it is processed, sampled 1 in 16";
        all.observe("service_record_time_seconds", help, self.times.clone());
        all
    }
}
