//! Settings of brokers and controllers.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::sync::Arc;

use super::{AuthorizerClass, ExtraSettings, Setting, SuperUsers, known};
use crate::defect::Defects;
use crate::time::Duration;

setting_enum!(
    /// `group.consumer.migration.policy`: the directions in which a non-empty group may change its
    /// protocol.
    MigrationPolicy {
        Disabled = "disabled",
        Upgrade = "upgrade",
        Downgrade = "downgrade",
        Bidirectional = "bidirectional",
    }
);

impl MigrationPolicy {
    /// Returns whether a classic group may become a KIP-848 group.
    #[must_use]
    pub const fn upgrades(self) -> bool {
        matches!(self, MigrationPolicy::Upgrade | MigrationPolicy::Bidirectional)
    }

    /// Returns whether a KIP-848 group may become a classic group.
    #[must_use]
    pub const fn downgrades(self) -> bool {
        matches!(self, MigrationPolicy::Downgrade | MigrationPolicy::Bidirectional)
    }
}

settings! {
    /// Settings of a broker.
    BrokerConfig, others: ExtraSettings = known::of_broker, known::of_brokers {
        default_replication_factor: i16 = 1, "default.replication.factor", 1;
        num_partitions: i32 = 1, "num.partitions", 1;
        auto_create_topics: bool = false, "auto.create.topics.enable";
        broker_heartbeat_interval: Duration = Duration::from_millis(2_000),
            "broker.heartbeat.interval.ms", 1;
        controlled_shutdown: bool = true, "controlled.shutdown.enable";
        log_retention_check_interval: Duration = Duration::from_secs(300),
            "log.retention.check.interval.ms", 1;
        /// How often the high watermark and log start offset checkpoints are written.
        high_watermark_checkpoint_interval: Duration = Duration::from_secs(5),
            "replica.high.watermark.checkpoint.interval.ms", 1;
        replica_lag_time_max: Duration = Duration::from_secs(30), "replica.lag.time.max.ms", 1;
        replica_fetch_wait_max: Duration = Duration::from_millis(500), "replica.fetch.wait.max.ms";
        replica_fetch_backoff: Duration = Duration::from_millis(1_000), "replica.fetch.backoff.ms";
        replica_fetch_max_bytes: u32 = 1 << 20, "replica.fetch.max.bytes";
        replica_fetch_response_max_bytes: u32 = 10 << 20, "replica.fetch.response.max.bytes";
        /// The maximum number of fetch sessions (KIP-227). The server uses Kafka's default of
        /// 1,000. Simulated clusters have few partitions, and run faster without sessions.
        fetch_session_slots: usize = 0, "max.incremental.fetch.session.cache.slots";
        /// See [`BrokerConfig::selects_replica_by_rack`].
        replica_selector_class: Arc<str> = Arc::default(), "replica.selector.class";
        /// The number of samples over which a client's byte rate is measured.
        quota_window_num: u32 = 11, "quota.window.num", 1;
        quota_window_size_seconds: u32 = 1, "quota.window.size.seconds", 1;
        /// seedlog extension. If enabled, a leader commits nothing under an ISR from an
        /// AlterPartition response until the metadata log confirms that ISR. Without this, Kafka
        /// can lose acknowledged records when `min.insync.replicas` was raised and the leader has
        /// not yet seen the change.
        replica_commit_awaits_metadata: bool = false, "replica.commit.awaits.metadata.enable";
        /// seedlog extension. If enabled, a follower that starts in the middle of the leader's log
        /// also fetches the leader's producer state. Without this, Kafka can append a batch twice
        /// after its records were deleted.
        replica_fetch_producer_state: bool = false, "replica.fetch.producer.state.enable";
        request_timeout: Duration = Duration::from_secs(30), "request.timeout.ms", 1;
        producer_id_expiration: Duration = Duration::from_secs(86_400),
            "producer.id.expiration.ms", 1;
        offsets_topic_partitions: i32 = 50, "offsets.topic.num.partitions", 1;
        offsets_topic_replication_factor: i16 = 3, "offsets.topic.replication.factor", 1;
        offsets_topic_segment_bytes: u32 = 100 << 20, "offsets.topic.segment.bytes", 1;
        transaction_log_partitions: i32 = 50, "transaction.state.log.num.partitions", 1;
        transaction_log_replication_factor: i16 = 3, "transaction.state.log.replication.factor", 1;
        transaction_log_segment_bytes: u32 = 100 << 20, "transaction.state.log.segment.bytes", 1;
        transaction_log_min_isr: u32 = 2, "transaction.state.log.min.isr", 1;
        transaction_max_timeout: Duration = Duration::from_secs(900),
            "transaction.max.timeout.ms", 1;
        transaction_timeout_sweep_interval: Duration = Duration::from_secs(10),
            "transaction.abort.timed.out.transaction.cleanup.interval.ms", 1;
        transactional_id_sweep_interval: Duration = Duration::from_secs(3_600),
            "transaction.remove.expired.transaction.cleanup.interval.ms", 1;
        transactional_id_expiration: Duration = Duration::from_secs(7 * 86_400),
            "transactional.id.expiration.ms", 1;
        /// seedlog extension: the maximum producer epoch. Lower it to reach epoch exhaustion in a
        /// short run.
        producer_epoch_max: i16 = i16::MAX, "producer.epoch.max", 3;
        /// seedlog extension: the sequence number at which sequences wrap. Lower it to reach the
        /// wrap in a short run.
        sequence_max: i32 = i32::MAX, "producer.sequence.max", 1;
        group_initial_rebalance_delay: Duration = Duration::from_secs(3),
            "group.initial.rebalance.delay.ms";
        group_min_session_timeout: Duration = Duration::from_secs(6),
            "group.min.session.timeout.ms", 1;
        group_max_session_timeout: Duration = Duration::from_secs(1_800),
            "group.max.session.timeout.ms", 1;
        /// The maximum number of members in a classic group.
        group_max_size: u32 = 2_147_483_647, "group.max.size", 1;
        /// The session timeout of KIP-848 members, which do not specify their own.
        group_consumer_session_timeout: Duration = Duration::from_secs(45),
            "group.consumer.session.timeout.ms", 1;
        group_consumer_heartbeat_interval: Duration = Duration::from_secs(5),
            "group.consumer.heartbeat.interval.ms", 1;
        group_consumer_max_size: u32 = 2_147_483_647, "group.consumer.max.size", 1;
        /// The minimum time between two target assignments (KIP-1263).
        group_consumer_assignment_interval: Duration = Duration::from_millis(1_000),
            "group.consumer.assignment.interval.ms";
        group_consumer_migration_policy: MigrationPolicy = MigrationPolicy::Bidirectional,
            "group.consumer.migration.policy";
        offset_metadata_max_bytes: u32 = 4_096, "offset.metadata.max.bytes";
        /// The maximum number of partitions in a DescribeTopicPartitions page.
        max_described_partitions: usize = 2_000, "max.request.partition.size.limit", 1;
        offsets_commit_timeout: Duration = Duration::from_secs(5), "offsets.commit.timeout.ms", 1;
        offsets_retention_minutes: u32 = 10_080, "offsets.retention.minutes", 1;
        offsets_retention_check_interval: Duration = Duration::from_secs(600),
            "offsets.retention.check.interval.ms", 1;
        authorizer_class: AuthorizerClass = AuthorizerClass::None, "authorizer.class.name";
        super_users: SuperUsers = SuperUsers::default(), "super.users";
        /// Whether all operations are allowed on a resource that has no ACL.
        allow_everyone_if_no_acl: bool = false, "allow.everyone.if.no.acl.found";
    }
}

impl BrokerConfig {
    /// Returns `broker.rack`, if it is set.
    #[must_use]
    pub fn rack(&self) -> Option<Arc<str>> {
        self.others.get(known::RACK).filter(|rack| !rack.is_empty()).cloned()
    }

    /// Returns whether a leader directs a consumer to the replica in its rack (KIP-392). With any
    /// other `replica.selector.class`, consumers read from the leader.
    #[must_use]
    pub fn selects_replica_by_rack(&self) -> bool {
        self.replica_selector_class.ends_with("RackAwareReplicaSelector")
    }

    /// Checks that the replication settings can be satisfied by this number of brokers. Otherwise
    /// clients would wait forever.
    ///
    /// # Errors
    /// Returns a one-line message for the user.
    pub fn check_replicas(&self, brokers: u16) -> Result<(), String> {
        let all = i64::from(brokers);
        let log = i64::from(self.transaction_log_replication_factor);
        let limits = [
            ("default.replication.factor", self.default_replication_factor.into(), all),
            ("offsets.topic.replication.factor", self.offsets_topic_replication_factor.into(), all),
            ("transaction.state.log.replication.factor", log, all),
            ("transaction.state.log.min.isr", i64::from(self.transaction_log_min_isr), log),
        ];
        match limits.iter().find(|(_, value, limit)| value > limit) {
            Some((name, value, limit)) => {
                Err(format!("{name} = {value}: at most {limit} replicas are available"))
            }
            None => Ok(()),
        }
    }
}

settings! {
    /// Settings of a controller.
    ControllerConfig, others: ExtraSettings = known::of_broker, known::of_brokers {
        broker_session_timeout: Duration = Duration::from_millis(9_000),
            "broker.session.timeout.ms", 1;
        /// Whether partitions keep eligible leader replicas (KIP-966).
        eligible_leader_replicas: bool = true, "eligible.leader.replicas.enable";
        leader_imbalance_check_interval: Duration = Duration::from_secs(300),
            "leader.imbalance.check.interval.ms", 1;
        auto_leader_rebalance: bool = true, "auto.leader.rebalance.enable";
        /// How often unclean elections are attempted for leaderless partitions that allow them.
        unclean_election_interval: Duration = Duration::from_secs(300),
            "unclean.leader.election.interval.ms", 1;
        /// seedlog extension. If enabled, each leader imbalance check also rebalances replicas
        /// after brokers have joined or were unregistered. Kafka leaves this to tools such as
        /// Cruise Control.
        auto_replica_rebalance: bool = false, "auto.replica.rebalance.enable";
        default_replication_factor: i16 = 1, "default.replication.factor", 1;
        delete_topics: bool = true, "delete.topic.enable";
        num_partitions: i32 = 1, "num.partitions", 1;
        /// The number of producer ids in a block allocated to a broker (KIP-730).
        producer_id_block: i32 = 1_000, "producer.id.block.size", 1;
        no_op_interval: Duration = Duration::from_millis(500), "metadata.max.idle.interval.ms", 1;
        request_timeout: Duration = Duration::from_secs(30), "request.timeout.ms", 1;
        authorizer_class: AuthorizerClass = AuthorizerClass::None, "authorizer.class.name";
        super_users: SuperUsers = SuperUsers::default(), "super.users";
        /// Whether all operations are allowed on a resource that has no ACL.
        allow_everyone_if_no_acl: bool = false, "allow.everyone.if.no.acl.found";
    }
}

/// Passes each broker setting that has no `BrokerConfig` field to `take`. Used when brokers and
/// controllers are configured together.
fn take_over(
    broker: &BrokerConfig,
    mut take: impl FnMut(&'static str, &str) -> Result<(), String>,
) {
    for (name, value) in &broker.others {
        // Broker-only settings are rejected by `take`, and ignored.
        take(name, value).ok();
    }
}

impl ControllerConfig {
    /// Inherits from the broker config each setting that is still at its default.
    pub fn follow(&mut self, broker: &BrokerConfig) {
        let default = ControllerConfig::default();
        let config = self.clone();
        take_over(broker, |name, value| {
            if name == "leader.imbalance.check.interval.seconds" {
                let name = "leader.imbalance.check.interval.ms";
                let untouched = default.get(name) == config.get(name);
                return if untouched { self.set(name, &format!("{value}000")) } else { Ok(()) };
            }
            if default.get(name) == config.get(name) { self.set(name, value) } else { Ok(()) }
        });
    }
}

impl QuorumConfig {
    /// Inherits from the broker config each setting that is still at its default.
    pub fn follow(&mut self, broker: &BrokerConfig) {
        let default = QuorumConfig::default();
        let config = self.clone();
        take_over(broker, |name, value| {
            if default.get(name) == config.get(name) { self.set(name, value) } else { Ok(()) }
        });
    }
}

settings! {
    /// Settings of the metadata quorum, for voters and observers.
    QuorumConfig {
        election_timeout: Duration = Duration::from_millis(1_000),
            "controller.quorum.election.timeout.ms", 1;
        fetch_timeout: Duration = Duration::from_millis(2_000),
            "controller.quorum.fetch.timeout.ms", 1;
        election_backoff_max: Duration = Duration::from_millis(1_000),
            "controller.quorum.election.backoff.max.ms";
        append_linger: Duration = Duration::from_millis(25), "controller.quorum.append.linger.ms";
        request_timeout: Duration = Duration::from_millis(2_000),
            "controller.quorum.request.timeout.ms", 1;
        retry_backoff: Duration = Duration::from_millis(20), "controller.quorum.retry.backoff.ms";
        fetch_max_wait: Duration = Duration::from_millis(500),
            "controller.quorum.fetch.max.wait.ms";
        fetch_max_bytes: u32 = 1 << 20, "controller.quorum.fetch.snapshot.max.bytes";
        /// The bytes of committed metadata between two snapshots (KIP-630). The default is lower
        /// than Kafka's 20 MiB, which a short run would never reach.
        snapshot_bytes: u64 = 8 << 10, "metadata.log.max.record.bytes.between.snapshots", 1;
    }
}

/// The identity of one server, and the configuration that all servers of a cluster share.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ServerConfig {
    pub node: crate::ids::NodeId,
    /// If this is empty, the controllers generate an id and store it in the metadata.
    pub cluster_id: Arc<str>,
    pub endpoint: crate::ids::Endpoint,
    pub listeners: crate::ids::Listeners,
    pub rack: Option<Arc<str>>,
    /// The voting controllers and their endpoints.
    pub voters: Arc<[Voter]>,
    pub quorum: QuorumConfig,
    pub defects: Defects,
}

/// A voter of the metadata quorum, as configured.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Voter {
    pub key: crate::message::raft::ReplicaKey,
    pub endpoint: crate::ids::Endpoint,
}
