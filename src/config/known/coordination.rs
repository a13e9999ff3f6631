//! Broker settings for groups, transactions and their internal topics.

known! { COORDINATION:
    "add.partitions.to.txn.retry.backoff.max.ms" Int("100") From(0), ReadOnly,
        "The maximum backoff before the broker retries adding partitions to a transaction.";
    "add.partitions.to.txn.retry.backoff.ms" Int("20") From(1), ReadOnly,
        "The backoff before the broker retries adding partitions to a transaction.";
    "group.consumer.assignment.interval.ms" Int("1000") From(0), Dynamic,
        "The minimum time between assignment updates in a consumer group.";
    "group.consumer.assignors" List("uniform,range") Any, ReadOnly,
        "The server-side assignors for consumer groups. The first is the default.";
    "group.consumer.heartbeat.interval.ms" Int("5000") From(1), ReadOnly,
        "The heartbeat interval for members of consumer groups.";
    "group.consumer.max.assignment.interval.ms" Int("15000") From(0), ReadOnly,
        "The maximum `consumer.assignment.interval.ms` that a group can set.";
    "group.consumer.max.heartbeat.interval.ms" Int("15000") From(1), ReadOnly,
        "The maximum `consumer.heartbeat.interval.ms` that a group can set.";
    "group.consumer.max.session.timeout.ms" Int("60000") From(1), ReadOnly,
        "The maximum `consumer.session.timeout.ms` that a group can set.";
    "group.consumer.max.size" Int("2147483647") From(1), ReadOnly,
        "The maximum number of members in a consumer group.";
    "group.consumer.migration.policy" String("bidirectional") Any, ReadOnly,
        "The directions in which groups can convert between the classic and consumer protocols.";
    "group.consumer.min.assignment.interval.ms" Int("0") From(0), ReadOnly,
        "The minimum `consumer.assignment.interval.ms` that a group can set.";
    "group.consumer.min.heartbeat.interval.ms" Int("5000") From(1), ReadOnly,
        "The minimum `consumer.heartbeat.interval.ms` that a group can set.";
    "group.consumer.min.session.timeout.ms" Int("45000") From(1), ReadOnly,
        "The minimum `consumer.session.timeout.ms` that a group can set.";
    "group.consumer.regex.refresh.interval.ms" Int("600000") From(10000), Internal,
        "How often regex subscriptions are matched against the topics again.";
    "group.consumer.session.timeout.ms" Int("45000") From(1), ReadOnly,
        "A member of a consumer group is removed after this long without a heartbeat.";
    "group.coordinator.append.linger.ms" Int("-1") From(-1), ReadOnly,
        "How long a group coordinator collects records before writing; -1 adapts to the load.";
    "group.coordinator.background.threads" Int("2") From(1), ReadOnly,
        "The number of threads for the group coordinator's background tasks.";
    "group.coordinator.cached.buffer.max.bytes" Int("1048588") From(524288), Dynamic,
        "The maximum size of the write buffer that a group coordinator reuses.";
    "group.coordinator.rebalance.protocols" List("classic,consumer,streams")
        OneOf(&["consumer", "classic", "share", "streams"]), ReadOnly,
        "The enabled group protocols.";
    "group.coordinator.threads" Int("4") From(1), ReadOnly,
        "The number of threads in the group coordinator.";
    "group.initial.rebalance.delay.ms" Int("3000") Any, ReadOnly,
        "How long a new classic group waits for more members.";
    "group.max.session.timeout.ms" Int("1800000") Any, ReadOnly,
        "The maximum session timeout that members of classic groups can request.";
    "group.max.size" Int("2147483647") From(1), ReadOnly,
        "The maximum number of members in a classic group.";
    "group.min.session.timeout.ms" Int("6000") Any, ReadOnly,
        "The minimum session timeout that members of classic groups can request.";
    "group.share.assignment.interval.ms" Int("1000") From(0), Dynamic,
        "The minimum time between assignment updates in a share group.";
    "group.share.assignors" List("simple") Any, ReadOnly,
        "The server-side assignors for share groups.";
    "group.share.delivery.count.limit" Int("5") Within(2, 10), ReadOnly,
        "The maximum number of times that a record is delivered to a share group.";
    "group.share.heartbeat.interval.ms" Int("5000") From(1), ReadOnly,
        "The heartbeat interval for members of share groups.";
    "group.share.initialize.retry.interval.ms" Int("30000") From(1), Internal,
        "The backoff before initialization of a share group's state is retried.";
    "group.share.max.assignment.interval.ms" Int("15000") From(0), ReadOnly,
        "The maximum `share.assignment.interval.ms` that a group can set.";
    "group.share.max.delivery.count.limit" Int("10") Within(5, 25), ReadOnly,
        "The maximum `share.delivery.count.limit` that a group can set.";
    "group.share.max.heartbeat.interval.ms" Int("15000") From(1), ReadOnly,
        "The maximum `share.heartbeat.interval.ms` that a group can set.";
    "group.share.max.partition.max.record.locks" Int("4000") Within(2000, 10000), ReadOnly,
        "The maximum `share.partition.max.record.locks` that a group can set.";
    "group.share.max.record.lock.duration.ms" Int("60000") Within(30000, 3600000), ReadOnly,
        "The maximum `share.record.lock.duration.ms` that a group can set.";
    "group.share.max.session.timeout.ms" Int("60000") From(1), ReadOnly,
        "The maximum `share.session.timeout.ms` that a group can set.";
    "group.share.max.share.sessions" Int("2000") From(1), ReadOnly,
        "The maximum number of share sessions per broker.";
    "group.share.max.size" Int("200") Within(1, 1000), ReadOnly,
        "The maximum number of members in a share group.";
    "group.share.min.assignment.interval.ms" Int("0") From(0), ReadOnly,
        "The minimum `share.assignment.interval.ms` that a group can set.";
    "group.share.min.delivery.count.limit" Int("2") Within(2, 5), ReadOnly,
        "The minimum `share.delivery.count.limit` that a group can set.";
    "group.share.min.heartbeat.interval.ms" Int("5000") From(1), ReadOnly,
        "The minimum `share.heartbeat.interval.ms` that a group can set.";
    "group.share.min.partition.max.record.locks" Int("100") Within(100, 2000), ReadOnly,
        "The minimum `share.partition.max.record.locks` that a group can set.";
    "group.share.min.record.lock.duration.ms" Int("15000") Within(1000, 30000), ReadOnly,
        "The minimum `share.record.lock.duration.ms` that a group can set.";
    "group.share.min.session.timeout.ms" Int("45000") From(1), ReadOnly,
        "The minimum `share.session.timeout.ms` that a group can set.";
    "group.share.partition.max.record.locks" Int("2000") Within(100, 10000), ReadOnly,
        "The maximum number of records that a share group can lock per partition.";
    "group.share.persister.class.name"
        String("org.apache.kafka.server.share.persister.DefaultStatePersister")
        Any, Internal,
        "The class that stores share group state.";
    "group.share.record.lock.duration.ms" Int("30000") Within(1000, 3600000), ReadOnly,
        "How long a record stays locked for the share group member that acquired it.";
    "group.share.session.timeout.ms" Int("45000") From(1), ReadOnly,
        "A member of a share group is removed after this long without a heartbeat.";
    "group.streams.assignment.interval.ms" Int("1000") From(0), Dynamic,
        "The minimum time between assignment updates in a streams group.";
    "group.streams.heartbeat.interval.ms" Int("5000") From(1), ReadOnly,
        "The heartbeat interval for members of streams groups.";
    "group.streams.initial.rebalance.delay.ms" Int("3000") From(0), ReadOnly,
        "How long a new streams group waits for more members.";
    "group.streams.max.assignment.interval.ms" Int("15000") From(0), ReadOnly,
        "The maximum `streams.assignment.interval.ms` that a group can set.";
    "group.streams.max.heartbeat.interval.ms" Int("15000") From(1), ReadOnly,
        "The maximum `streams.heartbeat.interval.ms` that a group can set.";
    "group.streams.max.session.timeout.ms" Int("60000") From(1), ReadOnly,
        "The maximum `streams.session.timeout.ms` that a group can set.";
    "group.streams.max.size" Int("2147483647") From(1), ReadOnly,
        "The maximum number of members in a streams group.";
    "group.streams.max.standby.replicas" Int("2") From(0), ReadOnly,
        "The maximum `streams.num.standby.replicas` that a group can set.";
    "group.streams.min.assignment.interval.ms" Int("0") From(0), ReadOnly,
        "The minimum `streams.assignment.interval.ms` that a group can set.";
    "group.streams.min.heartbeat.interval.ms" Int("5000") From(1), ReadOnly,
        "The minimum `streams.heartbeat.interval.ms` that a group can set.";
    "group.streams.min.session.timeout.ms" Int("45000") From(1), ReadOnly,
        "The minimum `streams.session.timeout.ms` that a group can set.";
    "group.streams.num.standby.replicas" Int("0") From(0), ReadOnly,
        "The number of standby replicas for each task in a streams group.";
    "group.streams.session.timeout.ms" Int("45000") From(1), ReadOnly,
        "A member of a streams group is removed after this long without a heartbeat.";
    "offset.metadata.max.bytes" Int("4096") Any, ReadOnly,
        "The maximum size of the metadata in an offset commit.";
    "offsets.commit.timeout.ms" Int("5000") From(1), ReadOnly,
        "How long an offset commit waits for replication.";
    "offsets.load.buffer.size" Int("5242880") From(1), ReadOnly,
        "The read size that a group coordinator uses to load its state.";
    "offsets.retention.check.interval.ms" Long("600000") From(1), ReadOnly,
        "How often the broker checks for expired offsets.";
    "offsets.retention.minutes" Int("10080") From(1), ReadOnly,
        "How long the offsets of an empty group are kept.";
    "offsets.topic.compression.codec" Int("0") Any, ReadOnly,
        "The compression codec of the offsets topic; 0 means none.";
    "offsets.topic.num.partitions" Int("50") From(1), ReadOnly,
        "The initial number of partitions of the offsets topic.";
    "offsets.topic.replication.factor" Short("3") From(1), ReadOnly,
        "The initial replication factor of the offsets topic.";
    "offsets.topic.segment.bytes" Int("104857600") From(1), ReadOnly,
        "The segment size of the offsets topic.";
    "share.coordinator.append.linger.ms" Int("-1") From(-1), ReadOnly,
        "How long a share coordinator collects records before writing; -1 adapts to the load.";
    "share.coordinator.cached.buffer.max.bytes" Int("1048588") From(524288), Dynamic,
        "The maximum size of the write buffer that a share coordinator reuses.";
    "share.coordinator.cold.partition.snapshot.interval.ms" Int("300000") From(1), Internal,
        "How often the state of idle share partitions is snapshotted.";
    "share.coordinator.load.buffer.size" Int("5242880") From(1), ReadOnly,
        "The read size that a share coordinator uses to load its state.";
    "share.coordinator.snapshot.update.records.per.snapshot" Int("500") Within(0, 500), ReadOnly,
        "The number of share group state updates between snapshots.";
    "share.coordinator.state.topic.compression.codec" Int("0") Any, ReadOnly,
        "The compression codec of the share group state topic; 0 means none.";
    "share.coordinator.state.topic.min.isr" Short("2") From(1), ReadOnly,
        "The minimum number of in-sync replicas for writes to the share group state topic.";
    "share.coordinator.state.topic.num.partitions" Int("50") From(1), ReadOnly,
        "The initial number of partitions of the share group state topic.";
    "share.coordinator.state.topic.prune.interval.ms" Int("300000") From(1), Internal,
        "How often the share group state topic is trimmed.";
    "share.coordinator.state.topic.replication.factor" Short("3") From(1), ReadOnly,
        "The initial replication factor of the share group state topic.";
    "share.coordinator.state.topic.segment.bytes" Int("104857600") From(1), ReadOnly,
        "The segment size of the share group state topic.";
    "share.coordinator.threads" Int("1") From(1), ReadOnly,
        "The number of threads in the share coordinator.";
    "share.coordinator.write.timeout.ms" Int("5000") From(1), ReadOnly,
        "How long a share coordinator write waits for replication.";
    "share.fetch.purgatory.purge.interval.requests" Int("1000") Any, ReadOnly,
        "The number of completed share fetches between purges of the purgatory.";
    "transaction.abort.timed.out.transaction.cleanup.interval.ms" Int("10000") From(1), ReadOnly,
        "How often the broker checks for timed-out transactions and aborts them.";
    "transaction.max.timeout.ms" Int("900000") From(1), ReadOnly,
        "The maximum transaction timeout that a producer can request.";
    "transaction.partition.verification.enable" Boolean("true") Any, Dynamic,
        "Whether transactional writes are verified with the transaction coordinator.";
    "transaction.remove.expired.transaction.cleanup.interval.ms" Int("3600000") From(1), ReadOnly,
        "How often the broker removes expired transactional ids.";
    "transaction.state.log.load.buffer.size" Int("5242880") From(1), ReadOnly,
        "The read size that a transaction coordinator uses to load its state.";
    "transaction.state.log.min.isr" Int("2") From(1), ReadOnly,
        "The minimum number of in-sync replicas for writes to the transaction topic.";
    "transaction.state.log.num.partitions" Int("50") From(1), ReadOnly,
        "The initial number of partitions of the transaction topic.";
    "transaction.state.log.replication.factor" Short("3") From(1), ReadOnly,
        "The initial replication factor of the transaction topic.";
    "transaction.state.log.segment.bytes" Int("104857600") From(1), ReadOnly,
        "The segment size of the transaction topic.";
    "transaction.two.phase.commit.enable" Boolean("false") Any, ReadOnly,
        "Whether transactions can take part in an external two-phase commit.";
    "transactional.id.expiration.ms" Int("604800000") From(1), ReadOnly,
        "A transactional id expires after this long without activity.";
}
