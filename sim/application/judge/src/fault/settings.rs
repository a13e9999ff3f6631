//! The settings of Kafka 4.3 that differ between ordinary clusters, and that a client can notice.
//!
//! Other faults have the effects of the remaining ones, such as those for compression, compaction,
//! retention and quotas. A setting that rejects requests would fail a correct application.

use super::Action;

/// A setting of the brokers, and its value.
type Setting = (&'static str, &'static str);

impl Action {
    /// Returns the settings with which the cluster of its trial starts.
    #[expect(clippy::wildcard_enum_match_arm, reason = "few actions have any")]
    pub const fn broker_settings(self) -> &'static [Setting] {
        match self {
            Action::RebalanceDelay => &[("group.initial.rebalance.delay.ms", "3000")],
            Action::LogAppendTime => &[("log.message.timestamp.type", "LogAppendTime")],
            // A quiet period outlasts these, and so stands for the default of a week.
            Action::ProducerExpiry => &[
                ("producer.id.expiration.ms", "300000"),
                ("transactional.id.expiration.ms", "300000"),
                ("transaction.remove.expired.transaction.cleanup.interval.ms", "60000"),
            ],
            _ => &[],
        }
    }

    pub const fn is_setting(self) -> bool {
        !self.broker_settings().is_empty()
    }
}
