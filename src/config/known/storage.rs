//! Broker settings for logs, tiered storage and topic defaults.

known! { STORAGE:
    "compression.gzip.level" Int("-1") Within(-1, 9), Dynamic,
        "The default for the topic setting `compression.gzip.level`.";
    "compression.lz4.level" Int("9") Within(1, 17), Dynamic,
        "The default for the topic setting `compression.lz4.level`.";
    "compression.type" String("producer")
        OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), Dynamic,
        "The default for the topic setting `compression.type`.";
    "compression.zstd.level" Int("3") Within(-131072, 22), Dynamic,
        "The default for the topic setting `compression.zstd.level`.";
    "cordoned.log.dirs" List("") Any, PerBroker,
        "The log directories in which no new replicas are placed.";
    "log.cleaner.backoff.ms" Long("15000") From(0), Dynamic,
        "How long the log cleaner sleeps when there is nothing to compact.";
    "log.cleaner.dedupe.buffer.size" Long("134217728") Any, Dynamic,
        "The memory that the log cleaner uses to deduplicate keys.";
    "log.cleaner.delete.retention.ms" Long("86400000") From(0), Dynamic,
        "The default for the topic setting `delete.retention.ms`.";
    "log.cleaner.enable" Boolean("true") Any, ReadOnly, "Whether logs are compacted at all.";
    "log.cleaner.io.buffer.load.factor" Double("0.9") Any, Dynamic,
        "The maximum load factor of the log cleaner's deduplication buffer.";
    "log.cleaner.io.buffer.size" Int("524288") From(0), Dynamic,
        "The memory for the log cleaner's I/O buffers.";
    "log.cleaner.io.max.bytes.per.second" Double("1.7976931348623157E308") Any, Dynamic,
        "The maximum bytes per second that the log cleaner reads and writes.";
    "log.cleaner.max.compaction.lag.ms" Long("9223372036854775807") From(1), Dynamic,
        "The default for the topic setting `max.compaction.lag.ms`.";
    "log.cleaner.min.cleanable.ratio" Double("0.5") Within(0, 1), Dynamic,
        "The default for the topic setting `min.cleanable.dirty.ratio`.";
    "log.cleaner.min.compaction.lag.ms" Long("0") From(0), Dynamic,
        "The default for the topic setting `min.compaction.lag.ms`.";
    "log.cleaner.threads" Int("1") From(0), Dynamic, "The number of threads that compact logs.";
    "log.cleanup.policy" List("delete") OneOf(&["compact", "delete"]), Dynamic,
        "The default for the topic setting `cleanup.policy`.";
    "log.dir" List("/tmp/kafka-logs") Any, ReadOnly,
        "The directory of the logs, if `log.dirs` is not given.";
    "log.dir.failure.timeout.ms" Long("30000") From(1), ReadOnly,
        "A broker shuts down if it cannot report a failed log directory within this time.";
    "log.dirs" List() Any, ReadOnly, "The directories of the logs.";
    "log.flush.interval.messages" Long("9223372036854775807") From(1), Dynamic,
        "The default for the topic setting `flush.messages`.";
    "log.flush.interval.ms" Long() Any, Dynamic, "The default for the topic setting `flush.ms`.";
    "log.flush.offset.checkpoint.interval.ms" Int("60000") From(0), ReadOnly,
        "How often the last flushed offset of each log is saved to disk.";
    "log.flush.scheduler.interval.ms" Long("9223372036854775807") Any, ReadOnly,
        "How often the broker looks for logs to flush.";
    "log.flush.start.offset.checkpoint.interval.ms" Int("60000") From(0), ReadOnly,
        "How often log start offsets are saved to disk.";
    "log.index.interval.bytes" Int("4096") From(0), Dynamic,
        "The default for the topic setting `index.interval.bytes`.";
    "log.index.size.max.bytes" Int("10485760") From(4), Dynamic,
        "The default for the topic setting `segment.index.bytes`.";
    "log.initial.task.delay.ms" Long("30000") From(0), Internal,
        "The delay after startup before log maintenance tasks first run.";
    "log.local.retention.bytes" Long("-2") From(-2), Dynamic,
        "The default for the topic setting `local.retention.bytes`.";
    "log.local.retention.ms" Long("-2") From(-2), Dynamic,
        "The default for the topic setting `local.retention.ms`.";
    "log.message.timestamp.after.max.ms" Long("3600000") From(0), Dynamic,
        "The default for the topic setting `message.timestamp.after.max.ms`.";
    "log.message.timestamp.before.max.ms" Long("9223372036854775807") From(0), Dynamic,
        "The default for the topic setting `message.timestamp.before.max.ms`.";
    "log.message.timestamp.type" String("CreateTime")
        OneOf(&["CreateTime", "LogAppendTime"]), Dynamic,
        "The default for the topic setting `message.timestamp.type`.";
    "log.preallocate" Boolean("false") Any, Dynamic,
        "The default for the topic setting `preallocate`.";
    "log.retention.bytes" Long("-1") Any, Dynamic,
        "The default for the topic setting `retention.bytes`.";
    "log.retention.check.interval.ms" Long("300000") From(1), ReadOnly,
        "How often the broker looks for segments to delete.";
    "log.retention.hours" Int("168") Any, ReadOnly,
        "The default for the topic setting `retention.ms`, in hours.";
    "log.retention.minutes" Int() Any, ReadOnly,
        "The default for the topic setting `retention.ms`, in minutes.";
    "log.retention.ms" Long() Any, Dynamic, "The default for the topic setting `retention.ms`.";
    "log.roll.hours" Int("168") From(1), ReadOnly,
        "The default for the topic setting `segment.ms`, in hours.";
    "log.roll.jitter.hours" Int("0") From(0), ReadOnly,
        "The default for the topic setting `segment.jitter.ms`, in hours.";
    "log.roll.jitter.ms" Long() Any, Dynamic,
        "The default for the topic setting `segment.jitter.ms`.";
    "log.roll.ms" Long() Any, Dynamic, "The default for the topic setting `segment.ms`.";
    "log.segment.bytes" Int("1073741824") From(14), Dynamic,
        "The default for the topic setting `segment.bytes`.";
    "log.segment.delete.delay.ms" Long("60000") From(0), Dynamic,
        "The default for the topic setting `file.delete.delay.ms`.";
    "message.max.bytes" Int("1048588") From(0), Dynamic,
        "The default for the topic setting `max.message.bytes`.";
    "metadata.log.dir" String() Any, ReadOnly, "The directory of the metadata log.";
    "metadata.log.max.record.bytes.between.snapshots" Long("20971520") From(1), ReadOnly,
        "The maximum bytes of metadata records between snapshots.";
    "metadata.log.max.snapshot.interval.ms" Long("3600000") From(0), ReadOnly,
        "The maximum time between metadata snapshots.";
    "metadata.log.segment.bytes" Int("1073741824") From(8388608), ReadOnly,
        "The segment size of the metadata log.";
    "metadata.log.segment.ms" Long("604800000") Any, ReadOnly,
        "The age at which a new segment of the metadata log begins.";
    "metadata.max.idle.interval.ms" Int("500") From(0), ReadOnly,
        "How often an idle controller writes a no-op record.";
    "metadata.max.retention.bytes" Long("104857600") Any, ReadOnly,
        "How much old metadata is kept.";
    "metadata.max.retention.ms" Long("604800000") Any, ReadOnly, "How long old metadata is kept.";
    "min.insync.replicas" Int("1") From(1), Dynamic,
        "The default for the topic setting `min.insync.replicas`.";
    "remote.fetch.max.wait.ms" Int("500") From(1), Dynamic,
        "How long a fetch from remote storage may take.";
    "remote.list.offsets.request.timeout.ms" Long("30000") From(1), Dynamic,
        "The timeout for offset lookups in remote storage.";
    "remote.log.index.file.cache.total.size.bytes" Long("1073741824") From(1), Dynamic,
        "The size of the cache for indexes fetched from remote storage.";
    "remote.log.index.file.cache.ttl.ms" Long("900000") From(-1), Internal,
        "How long indexes fetched from remote storage are kept.";
    "remote.log.manager.copier.thread.pool.size" Int("10") From(1), Dynamic,
        "The number of threads that copy segments to remote storage.";
    "remote.log.manager.copy.max.bytes.per.second" Long("9223372036854775807") From(1), Dynamic,
        "The maximum bytes per second copied to remote storage.";
    "remote.log.manager.copy.quota.window.num" Int("11") From(1), ReadOnly,
        "The number of samples kept for the quota on copies to remote storage.";
    "remote.log.manager.copy.quota.window.size.seconds" Int("1") From(1), ReadOnly,
        "The duration of each sample for the quota on copies to remote storage.";
    "remote.log.manager.expiration.thread.pool.size" Int("10") From(1), Dynamic,
        "The number of threads that delete expired segments from remote storage.";
    "remote.log.manager.fetch.max.bytes.per.second" Long("9223372036854775807") From(1), Dynamic,
        "The maximum bytes per second fetched from remote storage.";
    "remote.log.manager.fetch.quota.window.num" Int("11") From(1), ReadOnly,
        "The number of samples kept for the quota on fetches from remote storage.";
    "remote.log.manager.fetch.quota.window.size.seconds" Int("1") From(1), ReadOnly,
        "The duration of each sample for the quota on fetches from remote storage.";
    "remote.log.manager.follower.thread.pool.size" Int("2") From(1), Dynamic,
        "The number of threads that run remote storage tasks for followers.";
    "remote.log.manager.task.interval.ms" Long("30000") From(1), ReadOnly,
        "How often segments are copied to remote storage.";
    "remote.log.manager.task.retry.backoff.max.ms" Long("30000") From(1), Internal,
        "The maximum retry backoff after a failed copy to remote storage.";
    "remote.log.manager.task.retry.backoff.ms" Long("500") From(1), Internal,
        "The retry backoff after a failed copy to remote storage.";
    "remote.log.manager.task.retry.jitter" Double("0.2") Any, Internal,
        "The random jitter added to the retry backoff of remote storage tasks.";
    "remote.log.manager.thread.pool.size" Int("2") From(1), ReadOnly,
        "The number of threads that schedule remote storage tasks.";
    "remote.log.metadata.custom.metadata.max.bytes" Int("128") From(0), ReadOnly,
        "The maximum size of the custom metadata that a storage plugin can attach to a segment.";
    "remote.log.metadata.manager.class.name"
        String(
            "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager"
        ) Any, ReadOnly,
        "The class that manages the metadata of remote segments.";
    "remote.log.metadata.manager.class.path" String() Any, ReadOnly,
        "The class path of the remote log metadata manager.";
    "remote.log.metadata.manager.impl.prefix" String("rlmm.config.") Any, ReadOnly,
        "The prefix of the settings that are passed to the remote log metadata manager.";
    "remote.log.metadata.manager.listener.name" String() Any, ReadOnly,
        "The listener that the remote log metadata manager connects to.";
    "remote.log.reader.max.pending.tasks" Int("100") From(1), ReadOnly,
        "The maximum number of queued reads from remote storage.";
    "remote.log.reader.threads" Int("10") From(1), Dynamic,
        "The number of threads that read from remote storage.";
    "remote.log.storage.manager.class.name" String() Any, ReadOnly,
        "The class that stores segments in remote storage.";
    "remote.log.storage.manager.class.path" String() Any, ReadOnly,
        "The class path of the remote storage manager.";
    "remote.log.storage.manager.impl.prefix" String("rsm.config.") Any, ReadOnly,
        "The prefix of the settings that are passed to the remote storage manager.";
    "remote.log.storage.system.enable" Boolean("false") Any, ReadOnly,
        "Whether tiered storage is enabled.";
    "unclean.leader.election.enable" Boolean("false") Any, Dynamic,
        "The default for the topic setting `unclean.leader.election.enable`.";
    "unclean.leader.election.interval.ms" Long("300000") From(1), Internal,
        "How often the controller attempts unclean elections for partitions that allow them.";
}
