//! Computes the default length of the liveness phase.

use seedlog::config::{ConsumerConfig, GroupProtocol, ProducerConfig};
use seedlog::time::Duration;

use super::model::Scenario;

/// Additional time for elections, backoffs and reading to the end of the log.
const CATCH_UP: Duration = Duration::from_secs(60);

/// A client can time out twice: on a request to the dead leader, and on a Metadata request to the
/// same broker.
const REQUESTS: u32 = 2;

impl Scenario {
    /// Returns the sum of the timeouts that may expire in sequence after faults end.
    ///
    /// In the worst case, a dead broker is fenced, requests to it time out, its replicas leave the
    /// ISR, an abandoned transaction is aborted, a dead member loses its partitions, and a member
    /// retries a JoinGroup whose response was lost. A shorter deadline could fail correct clients.
    #[must_use]
    pub fn recovery_time(&self) -> Duration {
        let consumes = self.group.as_ref().map(|_| &self.consumer);
        let consumers = consumes.into_iter().chain(self.apps.iter().map(|app| &app.consumer));
        let transacts = self.transactions.as_ref().map(|_| &self.producer);
        let exact = self.apps.iter().filter(|app| app.is_exactly_once());
        let transactors = transacts.into_iter().chain(exact.map(|app| &app.producer));
        let sessions = consumers.map(|consumer| self.session(consumer.group_protocol, consumer));
        let protocols = self.group.iter().flat_map(|group| &group.protocols);
        let mixed = protocols.map(|protocol| self.session(*protocol, &self.consumer));
        let session = sessions.chain(mixed).max().unwrap_or_default();
        let transaction = transactors.map(|it| self.transaction(it)).max().unwrap_or_default();
        // After a permanent fault, a partition may reject a send until the delivery timeout
        // expires.
        let has_permanent = self.faults.iter().any(|fault| fault.lasts.is_none());
        let rejection = if has_permanent { self.producer.delivery_timeout } else { Duration::ZERO };
        let total = self.controller.broker_session_timeout
            + self.broker.replica_lag_time_max
            + self.producer.request_timeout.max(self.consumer.request_timeout) * REQUESTS
            + transaction
            + session
            + rejection
            + CATCH_UP;
        self.reconfigured.iter().map(Scenario::recovery_time).fold(total, Duration::max)
    }

    /// Returns how long a dead member keeps its partitions, plus how long a rebalance waits for it.
    fn session(&self, protocol: GroupProtocol, consumer: &ConsumerConfig) -> Duration {
        match protocol {
            GroupProtocol::Classic => consumer.session_timeout + consumer.join_timeout(),
            GroupProtocol::Consumer => self.broker.group_consumer_session_timeout,
        }
    }

    /// Returns how long an abandoned transaction stays open.
    fn transaction(&self, producer: &ProducerConfig) -> Duration {
        producer.transaction_timeout + self.broker.transaction_timeout_sweep_interval
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn liveness(text: &str) -> Duration {
        let text = format!("# Nothing is lost.\n{text}");
        Scenario::parse("s.toml", &text, &[]).expect("the scenario is valid").phases.liveness
    }

    #[test]
    fn the_liveness_phase_follows_the_configured_timeouts() {
        let alone = liveness("");
        let table = [
            ("[controller]\nbroker.session.timeout.ms = 19000", 10),
            ("[broker]\nreplica.lag.time.max.ms = 20000", -10),
            ("[producer]\nrequest.timeout.ms = 40000", 20),
            // Without a group, the session timeout does not apply.
            ("[consumer]\nsession.timeout.ms = 90000", 0),
            ("[group]\n[consumer]\nsession.timeout.ms = 90000", 90 + 305),
            ("[group]\n[consumer]\nmax.poll.interval.ms = 60000", 45 + 65),
            ("[group]\n[consumer]\ngroup.protocol = \"consumer\"", 45),
            ("[transactions]\n[producer]\ntransaction.timeout.ms = 5000", 15),
        ];
        for (text, more) in table {
            let seconds = i64::try_from(liveness(text).as_secs()).expect("the duration fits i64");
            let before = i64::try_from(alone.as_secs()).expect("the duration fits i64");
            assert_eq!(seconds - before, more, "{text}");
        }
        assert_eq!(liveness("[phases]\nliveness = \"7s\""), Duration::from_secs(7));
        assert_eq!(liveness("[phases]\nliveness = \"0s\""), Duration::ZERO);
    }
}
