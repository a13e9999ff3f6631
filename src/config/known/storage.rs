//! Broker settings for logs, tiered storage and topic defaults.

known! { STORAGE:
    "compression.gzip.level" Int("-1") Within(-1, 9), Dynamic,
        "`compression.gzip.level` of topics that have none of their own.";
    "compression.lz4.level" Int("9") Within(1, 17), Dynamic,
        "`compression.lz4.level` of topics that have none of their own.";
    "compression.type" String("producer")
        OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), Dynamic,
        "`compression.type` of topics that have none of their own.";
    "compression.zstd.level" Int("3") Within(-131072, 22), Dynamic,
        "`compression.zstd.level` of topics that have none of their own.";
    "cordoned.log.dirs" List("") Any, PerBroker, "Directories that get no new replicas.";
    "log.cleaner.backoff.ms" Long("15000") From(0), Dynamic,
        "How long the cleaner rests when there is nothing to compact.";
    "log.cleaner.dedupe.buffer.size" Long("134217728") Any, Dynamic,
        "Memory for the keys that the cleaner looks at.";
    "log.cleaner.delete.retention.ms" Long("86400000") From(0), Dynamic,
        "`delete.retention.ms` of topics that have none of their own.";
    "log.cleaner.enable" Boolean("true") Any, ReadOnly, "Whether logs are compacted at all.";
    "log.cleaner.io.buffer.load.factor" Double("0.9") Any, Dynamic,
        "How full the cleaner's memory for keys may get.";
    "log.cleaner.io.buffer.size" Int("524288") From(0), Dynamic,
        "Memory for what the cleaner reads and writes.";
    "log.cleaner.io.max.bytes.per.second" Double("1.7976931348623157E308") Any, Dynamic,
        "The most that the cleaner reads and writes in a second.";
    "log.cleaner.max.compaction.lag.ms" Long("9223372036854775807") From(1), Dynamic,
        "`max.compaction.lag.ms` of topics that have none of their own.";
    "log.cleaner.min.cleanable.ratio" Double("0.5") Within(0, 1), Dynamic,
        "`min.cleanable.dirty.ratio` of topics that have none of their own.";
    "log.cleaner.min.compaction.lag.ms" Long("0") From(0), Dynamic,
        "`min.compaction.lag.ms` of topics that have none of their own.";
    "log.cleaner.threads" Int("1") From(0), Dynamic, "Threads that compact logs.";
    "log.cleanup.policy" List("delete") OneOf(&["compact", "delete"]), Dynamic,
        "`cleanup.policy` of topics that have none of their own.";
    "log.dir" List("/tmp/kafka-logs") Any, ReadOnly,
        "The directory of the logs, if `log.dirs` is not given.";
    "log.dir.failure.timeout.ms" Long("30000") From(1), ReadOnly,
        "A broker that cannot report a failed directory for so long stops.";
    "log.dirs" List() Any, ReadOnly, "The directories of the logs.";
    "log.flush.interval.messages" Long("9223372036854775807") From(1), Dynamic,
        "`flush.messages` of topics that have none of their own.";
    "log.flush.interval.ms" Long() Any, Dynamic,
        "`flush.ms` of topics that have none of their own.";
    "log.flush.offset.checkpoint.interval.ms" Int("60000") From(0), ReadOnly,
        "How often it is written down up to where logs are flushed.";
    "log.flush.scheduler.interval.ms" Long("9223372036854775807") Any, ReadOnly,
        "How often the broker looks for logs to flush.";
    "log.flush.start.offset.checkpoint.interval.ms" Int("60000") From(0), ReadOnly,
        "How often it is written down where logs start.";
    "log.index.interval.bytes" Int("4096") From(0), Dynamic,
        "`index.interval.bytes` of topics that have none of their own.";
    "log.index.size.max.bytes" Int("10485760") From(4), Dynamic,
        "`segment.index.bytes` of topics that have none of their own.";
    "log.initial.task.delay.ms" Long("30000") From(0), Internal,
        "The rest after the start before logs are looked after.";
    "log.local.retention.bytes" Long("-2") From(-2), Dynamic,
        "`local.retention.bytes` of topics that have none of their own.";
    "log.local.retention.ms" Long("-2") From(-2), Dynamic,
        "`local.retention.ms` of topics that have none of their own.";
    "log.message.timestamp.after.max.ms" Long("3600000") From(0), Dynamic,
        "`message.timestamp.after.max.ms` of topics that have none of their own.";
    "log.message.timestamp.before.max.ms" Long("9223372036854775807") From(0), Dynamic,
        "`message.timestamp.before.max.ms` of topics that have none of their own.";
    "log.message.timestamp.type" String("CreateTime")
        OneOf(&["CreateTime", "LogAppendTime"]), Dynamic,
        "`message.timestamp.type` of topics that have none of their own.";
    "log.preallocate" Boolean("false") Any, Dynamic,
        "`preallocate` of topics that have none of their own.";
    "log.retention.bytes" Long("-1") Any, Dynamic,
        "`retention.bytes` of topics that have none of their own.";
    "log.retention.check.interval.ms" Long("300000") From(1), ReadOnly,
        "How often the broker looks for segments to delete.";
    "log.retention.hours" Int("168") Any, ReadOnly,
        "`retention.ms` of topics that have none of their own, in hours.";
    "log.retention.minutes" Int() Any, ReadOnly,
        "`retention.ms` of topics that have none of their own, in minutes.";
    "log.retention.ms" Long() Any, Dynamic, "`retention.ms` of topics that have none of their own.";
    "log.roll.hours" Int("168") From(1), ReadOnly,
        "`segment.ms` of topics that have none of their own, in hours.";
    "log.roll.jitter.hours" Int("0") From(0), ReadOnly,
        "`segment.jitter.ms` of topics that have none of their own, in hours.";
    "log.roll.jitter.ms" Long() Any, Dynamic,
        "`segment.jitter.ms` of topics that have none of their own.";
    "log.roll.ms" Long() Any, Dynamic, "`segment.ms` of topics that have none of their own.";
    "log.segment.bytes" Int("1073741824") From(14), Dynamic,
        "`segment.bytes` of topics that have none of their own.";
    "log.segment.delete.delay.ms" Long("60000") From(0), Dynamic,
        "`file.delete.delay.ms` of topics that have none of their own.";
    "message.max.bytes" Int("1048588") From(0), Dynamic,
        "`max.message.bytes` of topics that have none of their own.";
    "metadata.log.dir" String() Any, ReadOnly, "The directory of the metadata log.";
    "metadata.log.max.record.bytes.between.snapshots" Long("20971520") From(1), ReadOnly,
        "After so many bytes of metadata the next snapshot is taken.";
    "metadata.log.max.snapshot.interval.ms" Long("3600000") From(0), ReadOnly,
        "After that time the next snapshot is taken.";
    "metadata.log.segment.bytes" Int("1073741824") From(8388608), ReadOnly,
        "The size of the metadata log's segments.";
    "metadata.log.segment.ms" Long("604800000") Any, ReadOnly,
        "The age at which a new segment of the metadata log begins.";
    "metadata.max.idle.interval.ms" Int("500") From(0), ReadOnly,
        "How often an idle controller writes a record that says nothing.";
    "metadata.max.retention.bytes" Long("104857600") Any, ReadOnly,
        "How much old metadata is kept.";
    "metadata.max.retention.ms" Long("604800000") Any, ReadOnly, "How long old metadata is kept.";
    "min.insync.replicas" Int("1") From(1), Dynamic,
        "`min.insync.replicas` of topics that have none of their own.";
    "remote.fetch.max.wait.ms" Int("500") From(1), Dynamic,
        "How long a fetch from the remote tier may take.";
    "remote.list.offsets.request.timeout.ms" Long("30000") From(1), Dynamic,
        "How long the remote tier may be searched for an offset.";
    "remote.log.index.file.cache.total.size.bytes" Long("1073741824") From(1), Dynamic,
        "Space for indexes fetched from the remote tier.";
    "remote.log.index.file.cache.ttl.ms" Long("900000") From(-1), Internal,
        "How long indexes fetched from the remote tier are kept.";
    "remote.log.manager.copier.thread.pool.size" Int("10") From(1), Dynamic,
        "Threads that copy segments to the remote tier.";
    "remote.log.manager.copy.max.bytes.per.second" Long("9223372036854775807") From(1), Dynamic,
        "The most that is copied to the remote tier in a second.";
    "remote.log.manager.copy.quota.window.num" Int("11") From(1), ReadOnly,
        "Samples kept for the quota on copies to the remote tier.";
    "remote.log.manager.copy.quota.window.size.seconds" Int("1") From(1), ReadOnly,
        "The length of a sample for the quota on copies to the remote tier.";
    "remote.log.manager.expiration.thread.pool.size" Int("10") From(1), Dynamic,
        "Threads that delete old segments of the remote tier.";
    "remote.log.manager.fetch.max.bytes.per.second" Long("9223372036854775807") From(1), Dynamic,
        "The most that is fetched from the remote tier in a second.";
    "remote.log.manager.fetch.quota.window.num" Int("11") From(1), ReadOnly,
        "Samples kept for the quota on fetches from the remote tier.";
    "remote.log.manager.fetch.quota.window.size.seconds" Int("1") From(1), ReadOnly,
        "The length of a sample for the quota on fetches from the remote tier.";
    "remote.log.manager.follower.thread.pool.size" Int("2") From(1), Dynamic,
        "Threads that look after the remote tier for followers.";
    "remote.log.manager.task.interval.ms" Long("30000") From(1), ReadOnly,
        "How often segments are copied to the remote tier.";
    "remote.log.manager.task.retry.backoff.max.ms" Long("30000") From(1), Internal,
        "The longest rest after a failed copy to the remote tier.";
    "remote.log.manager.task.retry.backoff.ms" Long("500") From(1), Internal,
        "The rest after a failed copy to the remote tier.";
    "remote.log.manager.task.retry.jitter" Double("0.2") Any, Internal,
        "How much that rest varies.";
    "remote.log.manager.thread.pool.size" Int("2") From(1), ReadOnly,
        "Threads that plan the work for the remote tier.";
    "remote.log.metadata.custom.metadata.max.bytes" Int("128") From(0), ReadOnly,
        "The most that a storage plugin may note about a segment.";
    "remote.log.metadata.manager.class.name"
        String(
            "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager"
        ) Any, ReadOnly,
        "The class that remembers what the remote tier holds.";
    "remote.log.metadata.manager.class.path" String() Any, ReadOnly, "Where that class is found.";
    "remote.log.metadata.manager.impl.prefix" String("rlmm.config.") Any, ReadOnly,
        "How the names of that class's own settings begin.";
    "remote.log.metadata.manager.listener.name" String() Any, ReadOnly,
        "The listener by which that class reaches the broker.";
    "remote.log.reader.max.pending.tasks" Int("100") From(1), ReadOnly,
        "Reads of the remote tier that may wait.";
    "remote.log.reader.threads" Int("10") From(1), Dynamic,
        "Threads that read from the remote tier.";
    "remote.log.storage.manager.class.name" String() Any, ReadOnly,
        "The class that stores segments in the remote tier.";
    "remote.log.storage.manager.class.path" String() Any, ReadOnly, "Where that class is found.";
    "remote.log.storage.manager.impl.prefix" String("rsm.config.") Any, ReadOnly,
        "How the names of that class's own settings begin.";
    "remote.log.storage.system.enable" Boolean("false") Any, ReadOnly,
        "Whether the broker has a remote tier.";
    "unclean.leader.election.enable" Boolean("false") Any, Dynamic,
        "`unclean.leader.election.enable` of topics that have none of their own.";
    "unclean.leader.election.interval.ms" Long("300000") From(1), Internal,
        "How often partitions without a leader are looked at, where unclean elections are allowed.";
}
