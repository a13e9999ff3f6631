//! How long a healthy core may need until everything goes on.

use seedlog::config::{ConsumerConfig, GroupProtocol, ProducerConfig};
use seedlog::time::Duration;

use super::model::Scenario;

/// What elections, back-offs and reading to the end take besides.
const CATCH_UP: Duration = Duration::from_secs(60);

/// A client first sends to a leader that is gone, and then asks it who leads now.
const REQUESTS: u32 = 2;

impl Scenario {
    /// The timeouts in force that may have to run out one after the other once faults are over: a
    /// dead broker is fenced, requests to it are given up, its replicas leave the ISR, a
    /// transaction that nobody ends is aborted, a member that is gone loses its partitions, and one
    /// that did not get the answer to its JoinGroup asks again. Whoever expects progress sooner
    /// blames correct clients.
    #[must_use]
    pub fn recovery_time(&self) -> Duration {
        let consumes = self.group.as_ref().map(|_| &self.consumer);
        let consumers = consumes.into_iter().chain(self.apps.iter().map(|app| &app.consumer));
        let transacts = self.transactions.as_ref().map(|_| &self.producer);
        let exact = self.apps.iter().filter(|app| app.is_exactly_once());
        let transactors = transacts.into_iter().chain(exact.map(|app| &app.producer));
        let longest = |times: &mut dyn Iterator<Item = Duration>| times.max().unwrap_or_default();
        let session = longest(&mut consumers.map(|consumer| self.session(consumer)));
        let own = self.group.iter().flat_map(|group| &group.protocols);
        let own = own.map(|protocol| self.session_of(*protocol, &self.consumer));
        let session = session.max(longest(&mut own.into_iter()));
        let transaction = longest(&mut transactors.map(|producer| self.transaction(producer)));
        // A partition whose replicas stay away refuses a send until its producer gives it up.
        let refused = self.faults.iter().any(|fault| fault.lasts.is_none());
        let refused = if refused { self.producer.delivery_timeout } else { Duration::ZERO };
        self.controller.broker_session_timeout
            + self.broker.replica_lag_time_max
            + self.producer.request_timeout.max(self.consumer.request_timeout) * REQUESTS
            + transaction
            + session
            + refused
            + CATCH_UP
    }

    /// How long a member that is gone keeps its partitions, and how long others may wait for it.
    fn session(&self, consumer: &ConsumerConfig) -> Duration {
        self.session_of(consumer.group_protocol, consumer)
    }

    fn session_of(&self, protocol: GroupProtocol, consumer: &ConsumerConfig) -> Duration {
        match protocol {
            GroupProtocol::Classic => consumer.session_timeout + consumer.join_timeout(),
            GroupProtocol::Consumer => self.broker.group_consumer_session_timeout,
        }
    }

    /// How long a transaction that nobody ends stays open.
    fn transaction(&self, producer: &ProducerConfig) -> Duration {
        producer.transaction_timeout + self.broker.transaction_timeout_sweep_interval
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn liveness(text: &str) -> Duration {
        let text = format!("# Nothing is lost.\n{text}");
        Scenario::parse("s.toml", &text, &[]).expect("a sound scenario").phases.liveness
    }

    #[test]
    fn the_last_phase_follows_the_timeouts_in_force() {
        let alone = liveness("");
        let table = [
            ("[controller]\nbroker.session.timeout.ms = 19000", 10),
            ("[broker]\nreplica.lag.time.max.ms = 20000", -10),
            ("[producer]\nrequest.timeout.ms = 40000", 20),
            // Nobody is in a group: no session runs out.
            ("[consumer]\nsession.timeout.ms = 90000", 0),
            ("[group]\n[consumer]\nsession.timeout.ms = 90000", 90 + 305),
            ("[group]\n[consumer]\nmax.poll.interval.ms = 60000", 45 + 65),
            ("[group]\n[consumer]\ngroup.protocol = \"consumer\"", 45),
            ("[transactions]\n[producer]\ntransaction.timeout.ms = 5000", 15),
        ];
        for (text, more) in table {
            let seconds = i64::try_from(liveness(text).as_secs()).expect("it is short");
            let before = i64::try_from(alone.as_secs()).expect("it is short");
            assert_eq!(seconds - before, more, "{text}");
        }
        assert_eq!(liveness("[phases]\nliveness = \"7s\""), Duration::from_secs(7));
        assert_eq!(liveness("[phases]\nliveness = \"0s\""), Duration::ZERO);
    }
}
