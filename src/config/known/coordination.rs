//! Broker settings for groups, transactions and their internal topics.

known! { COORDINATION:
    "add.partitions.to.txn.retry.backoff.max.ms" Int("100") From(0), ReadOnly,
        "The longest rest before the broker asks again to enrol partitions in a transaction.";
    "add.partitions.to.txn.retry.backoff.ms" Int("20") From(1), ReadOnly,
        "The rest before the broker asks again to enrol partitions in a transaction.";
    "group.consumer.assignment.interval.ms" Int("1000") From(0), Dynamic,
        "The least time between two assignments of a consumer group.";
    "group.consumer.assignors" List("uniform,range") Any, ReadOnly,
        "How partitions can be shared out in consumer groups; the first is the default.";
    "group.consumer.heartbeat.interval.ms" Int("5000") From(1), ReadOnly,
        "How often members of consumer groups report.";
    "group.consumer.max.assignment.interval.ms" Int("15000") From(0), ReadOnly,
        "The longest `consumer.assignment.interval.ms` that a group may have.";
    "group.consumer.max.heartbeat.interval.ms" Int("15000") From(1), ReadOnly,
        "The longest `consumer.heartbeat.interval.ms` that a group may have.";
    "group.consumer.max.session.timeout.ms" Int("60000") From(1), ReadOnly,
        "The longest `consumer.session.timeout.ms` that a group may have.";
    "group.consumer.max.size" Int("2147483647") From(1), ReadOnly,
        "The most members that a consumer group takes.";
    "group.consumer.migration.policy" String("bidirectional") Any, ReadOnly,
        "Which way groups may change between the classic and the consumer protocol.";
    "group.consumer.min.assignment.interval.ms" Int("0") From(0), ReadOnly,
        "The shortest `consumer.assignment.interval.ms` that a group may have.";
    "group.consumer.min.heartbeat.interval.ms" Int("5000") From(1), ReadOnly,
        "The shortest `consumer.heartbeat.interval.ms` that a group may have.";
    "group.consumer.min.session.timeout.ms" Int("45000") From(1), ReadOnly,
        "The shortest `consumer.session.timeout.ms` that a group may have.";
    "group.consumer.regex.refresh.interval.ms" Int("600000") From(10000), Internal,
        "How often subscriptions by pattern are matched anew.";
    "group.consumer.session.timeout.ms" Int("45000") From(1), ReadOnly,
        "After that silence a member has left its consumer group.";
    "group.coordinator.append.linger.ms" Int("-1") From(-1), ReadOnly,
        "How long a group coordinator waits for more records before it writes; -1 as long as \
         it takes.";
    "group.coordinator.background.threads" Int("2") From(1), ReadOnly,
        "Threads for the group coordinator's slow work.";
    "group.coordinator.cached.buffer.max.bytes" Int("1048588") From(524288), Dynamic,
        "The largest buffer that a group coordinator keeps for its next write.";
    "group.coordinator.rebalance.protocols" List("classic,consumer,streams")
        OneOf(&["consumer", "classic", "share", "streams"]), ReadOnly,
        "The kinds of groups that are served.";
    "group.coordinator.threads" Int("4") From(1), ReadOnly, "Threads of the group coordinator.";
    "group.initial.rebalance.delay.ms" Int("3000") Any, ReadOnly,
        "How long a new classic group waits for more members.";
    "group.max.session.timeout.ms" Int("1800000") Any, ReadOnly,
        "The longest session that members of classic groups may ask for.";
    "group.max.size" Int("2147483647") From(1), ReadOnly,
        "The most members that a classic group takes.";
    "group.min.session.timeout.ms" Int("6000") Any, ReadOnly,
        "The shortest session that members of classic groups may ask for.";
    "group.share.assignment.interval.ms" Int("1000") From(0), Dynamic,
        "The least time between two assignments of a share group.";
    "group.share.assignors" List("simple") Any, ReadOnly,
        "How partitions can be shared out in share groups.";
    "group.share.delivery.count.limit" Int("5") Within(2, 10), ReadOnly,
        "How often a record is handed to a share group at most.";
    "group.share.heartbeat.interval.ms" Int("5000") From(1), ReadOnly,
        "How often members of share groups report.";
    "group.share.initialize.retry.interval.ms" Int("30000") From(1), Internal,
        "The rest before the state of a share group is set up again.";
    "group.share.max.assignment.interval.ms" Int("15000") From(0), ReadOnly,
        "The longest `share.assignment.interval.ms` that a group may have.";
    "group.share.max.delivery.count.limit" Int("10") Within(5, 25), ReadOnly,
        "The highest `share.delivery.count.limit` that a group may have.";
    "group.share.max.heartbeat.interval.ms" Int("15000") From(1), ReadOnly,
        "The longest `share.heartbeat.interval.ms` that a group may have.";
    "group.share.max.partition.max.record.locks" Int("4000") Within(2000, 10000), ReadOnly,
        "The highest `share.partition.max.record.locks` that a group may have.";
    "group.share.max.record.lock.duration.ms" Int("60000") Within(30000, 3600000), ReadOnly,
        "The longest `share.record.lock.duration.ms` that a group may have.";
    "group.share.max.session.timeout.ms" Int("60000") From(1), ReadOnly,
        "The longest `share.session.timeout.ms` that a group may have.";
    "group.share.max.share.sessions" Int("2000") From(1), ReadOnly,
        "The most sessions of share groups on a broker.";
    "group.share.max.size" Int("200") Within(1, 1000), ReadOnly,
        "The most members that a share group takes.";
    "group.share.min.assignment.interval.ms" Int("0") From(0), ReadOnly,
        "The shortest `share.assignment.interval.ms` that a group may have.";
    "group.share.min.delivery.count.limit" Int("2") Within(2, 5), ReadOnly,
        "The lowest `share.delivery.count.limit` that a group may have.";
    "group.share.min.heartbeat.interval.ms" Int("5000") From(1), ReadOnly,
        "The shortest `share.heartbeat.interval.ms` that a group may have.";
    "group.share.min.partition.max.record.locks" Int("100") Within(100, 2000), ReadOnly,
        "The lowest `share.partition.max.record.locks` that a group may have.";
    "group.share.min.record.lock.duration.ms" Int("15000") Within(1000, 30000), ReadOnly,
        "The shortest `share.record.lock.duration.ms` that a group may have.";
    "group.share.min.session.timeout.ms" Int("45000") From(1), ReadOnly,
        "The shortest `share.session.timeout.ms` that a group may have.";
    "group.share.partition.max.record.locks" Int("2000") Within(100, 10000), ReadOnly,
        "The most records of a partition that a share group holds at a time.";
    "group.share.persister.class.name"
        String("org.apache.kafka.server.share.persister.DefaultStatePersister")
        Any, Internal,
        "The class that keeps the state of share groups.";
    "group.share.record.lock.duration.ms" Int("30000") Within(1000, 3600000), ReadOnly,
        "How long a member of a share group holds a record.";
    "group.share.session.timeout.ms" Int("45000") From(1), ReadOnly,
        "After that silence a member has left its share group.";
    "group.streams.assignment.interval.ms" Int("1000") From(0), Dynamic,
        "The least time between two assignments of a streams group.";
    "group.streams.heartbeat.interval.ms" Int("5000") From(1), ReadOnly,
        "How often members of streams groups report.";
    "group.streams.initial.rebalance.delay.ms" Int("3000") From(0), ReadOnly,
        "How long a new streams group waits for more members.";
    "group.streams.max.assignment.interval.ms" Int("15000") From(0), ReadOnly,
        "The longest `streams.assignment.interval.ms` that a group may have.";
    "group.streams.max.heartbeat.interval.ms" Int("15000") From(1), ReadOnly,
        "The longest `streams.heartbeat.interval.ms` that a group may have.";
    "group.streams.max.session.timeout.ms" Int("60000") From(1), ReadOnly,
        "The longest `streams.session.timeout.ms` that a group may have.";
    "group.streams.max.size" Int("2147483647") From(1), ReadOnly,
        "The most members that a streams group takes.";
    "group.streams.max.standby.replicas" Int("2") From(0), ReadOnly,
        "The highest `streams.num.standby.replicas` that a group may have.";
    "group.streams.min.assignment.interval.ms" Int("0") From(0), ReadOnly,
        "The shortest `streams.assignment.interval.ms` that a group may have.";
    "group.streams.min.heartbeat.interval.ms" Int("5000") From(1), ReadOnly,
        "The shortest `streams.heartbeat.interval.ms` that a group may have.";
    "group.streams.min.session.timeout.ms" Int("45000") From(1), ReadOnly,
        "The shortest `streams.session.timeout.ms` that a group may have.";
    "group.streams.num.standby.replicas" Int("0") From(0), ReadOnly,
        "Spare copies of the state of each task of a streams group.";
    "group.streams.session.timeout.ms" Int("45000") From(1), ReadOnly,
        "After that silence a member has left its streams group.";
    "offset.metadata.max.bytes" Int("4096") Any, ReadOnly,
        "The longest text that can be committed beside an offset.";
    "offsets.commit.timeout.ms" Int("5000") From(1), ReadOnly,
        "How long a commit of offsets waits for replicas.";
    "offsets.load.buffer.size" Int("5242880") From(1), ReadOnly,
        "The size of the reads by which a group coordinator loads its state.";
    "offsets.retention.check.interval.ms" Long("600000") From(1), ReadOnly,
        "How often the broker looks for offsets that have expired.";
    "offsets.retention.minutes" Int("10080") From(1), ReadOnly,
        "How long the offsets of an empty group are kept.";
    "offsets.topic.compression.codec" Int("0") Any, ReadOnly,
        "How the offsets topic is compressed; 0 is not.";
    "offsets.topic.num.partitions" Int("50") From(1), ReadOnly,
        "Partitions of the offsets topic when it is made.";
    "offsets.topic.replication.factor" Short("3") From(1), ReadOnly,
        "Replicas of the offsets topic when it is made.";
    "offsets.topic.segment.bytes" Int("104857600") From(1), ReadOnly,
        "The size of the offsets topic's segments.";
    "share.coordinator.append.linger.ms" Int("-1") From(-1), ReadOnly,
        "How long a share coordinator waits for more records before it writes; -1 as long as \
         it takes.";
    "share.coordinator.cached.buffer.max.bytes" Int("1048588") From(524288), Dynamic,
        "The largest buffer that a share coordinator keeps for its next write.";
    "share.coordinator.cold.partition.snapshot.interval.ms" Int("300000") From(1), Internal,
        "How often quiet partitions of share groups are written down whole.";
    "share.coordinator.load.buffer.size" Int("5242880") From(1), ReadOnly,
        "The size of the reads by which a share coordinator loads its state.";
    "share.coordinator.snapshot.update.records.per.snapshot" Int("500") Within(0, 500), ReadOnly,
        "Changes of a share group's state between two whole records of it.";
    "share.coordinator.state.topic.compression.codec" Int("0") Any, ReadOnly,
        "How the topic of share groups' state is compressed; 0 is not.";
    "share.coordinator.state.topic.min.isr" Short("2") From(1), ReadOnly,
        "Replicas of that topic that must be in sync for a write.";
    "share.coordinator.state.topic.num.partitions" Int("50") From(1), ReadOnly,
        "Partitions of that topic when it is made.";
    "share.coordinator.state.topic.prune.interval.ms" Int("300000") From(1), Internal,
        "How often that topic is trimmed.";
    "share.coordinator.state.topic.replication.factor" Short("3") From(1), ReadOnly,
        "Replicas of that topic when it is made.";
    "share.coordinator.state.topic.segment.bytes" Int("104857600") From(1), ReadOnly,
        "The size of that topic's segments.";
    "share.coordinator.threads" Int("1") From(1), ReadOnly, "Threads of the share coordinator.";
    "share.coordinator.write.timeout.ms" Int("5000") From(1), ReadOnly,
        "How long a write of the share coordinator waits for replicas.";
    "share.fetch.purgatory.purge.interval.requests" Int("1000") Any, ReadOnly,
        "After so many finished fetches of share groups their remains are cleared.";
    "transaction.abort.timed.out.transaction.cleanup.interval.ms" Int("10000") From(1), ReadOnly,
        "How often the broker looks for transactions that took too long.";
    "transaction.max.timeout.ms" Int("900000") From(1), ReadOnly,
        "The longest that producers may ask for a transaction.";
    "transaction.partition.verification.enable" Boolean("true") Any, Dynamic,
        "Whether a write in a transaction is checked with its coordinator.";
    "transaction.remove.expired.transaction.cleanup.interval.ms" Int("3600000") From(1), ReadOnly,
        "How often the broker looks for transactional ids to forget.";
    "transaction.state.log.load.buffer.size" Int("5242880") From(1), ReadOnly,
        "The size of the reads by which a transaction coordinator loads its state.";
    "transaction.state.log.min.isr" Int("2") From(1), ReadOnly,
        "Replicas of the transaction topic that must be in sync for a write.";
    "transaction.state.log.num.partitions" Int("50") From(1), ReadOnly,
        "Partitions of the transaction topic when it is made.";
    "transaction.state.log.replication.factor" Short("3") From(1), ReadOnly,
        "Replicas of the transaction topic when it is made.";
    "transaction.state.log.segment.bytes" Int("104857600") From(1), ReadOnly,
        "The size of the transaction topic's segments.";
    "transaction.two.phase.commit.enable" Boolean("false") Any, ReadOnly,
        "Whether transactions may wait for an outside decision.";
    "transactional.id.expiration.ms" Int("604800000") From(1), ReadOnly,
        "After that silence a transactional id is forgotten.";
}
