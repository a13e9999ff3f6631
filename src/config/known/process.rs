//! Broker settings for the process, connections, the quorum and replication.

known! { PROCESS:
    "advertised.listeners" List() Any, ReadOnly,
        "The listener addresses that the broker advertises to clients and other brokers.";
    "alter.config.policy.class.name" Class() Any, ReadOnly,
        "The class that validates configuration changes.";
    "alter.log.dirs.replication.quota.window.num" Int("11") From(1), ReadOnly,
        "The number of samples kept for the quota on moves between log directories.";
    "alter.log.dirs.replication.quota.window.size.seconds" Int("1") From(1), ReadOnly,
        "The duration of each sample for the quota on moves between log directories.";
    "auto.create.topics.enable" Boolean("true") Any, ReadOnly,
        "Whether a missing topic is created when a client requests its metadata.";
    "auto.leader.rebalance.enable" Boolean("true") Any, ReadOnly,
        "Whether leadership moves back to preferred replicas automatically.";
    "background.threads" Int("10") From(1), Dynamic, "The number of threads for background tasks.";
    "broker.heartbeat.interval.ms" Int("2000") Any, ReadOnly,
        "How often a broker sends a heartbeat to the controller.";
    "broker.id" Int("-1") Any, ReadOnly, "The broker's id; the same as `node.id`.";
    "broker.rack" String() Any, ReadOnly, "The broker's rack. Replicas are spread across racks.";
    "broker.session.timeout.ms" Int("9000") Any, ReadOnly,
        "A broker is fenced after this long without a heartbeat.";
    "client.quota.callback.class" Class() Any, ReadOnly, "The class that determines client quotas.";
    "config.providers" List("") Any, Dynamic,
        "The names of the config providers that setting values can refer to.";
    "controlled.shutdown.enable" Boolean("true") Any, ReadOnly,
        "Whether a broker transfers partition leadership before it shuts down.";
    "controller.listener.names" List() Any, ReadOnly,
        "Names of the listeners that controllers use.";
    "controller.performance.always.log.threshold.ms" Long("2000") From(0), Internal,
        "Controller events that take longer than this are always logged.";
    "controller.performance.sample.period.ms" Long("60000") From(100), Internal,
        "How often controller performance statistics are logged.";
    "controller.quorum.append.linger.ms" Int("25") From(0), ReadOnly,
        "How long the quorum leader collects records before writing.";
    "controller.quorum.auto.join.enable" Boolean("false") Any, ReadOnly,
        "Whether a new controller becomes a voter automatically.";
    "controller.quorum.bootstrap.servers" List("") Any, ReadOnly,
        "The addresses used to discover the controller quorum.";
    "controller.quorum.election.backoff.max.ms" Int("1000") From(0), ReadOnly,
        "The maximum backoff after a failed election.";
    "controller.quorum.election.timeout.ms" Int("1000") From(0), ReadOnly,
        "How long a candidate waits for votes.";
    "controller.quorum.fetch.max.bytes" Int("1048576") From(1), ReadOnly,
        "The maximum bytes in one fetch of the metadata log.";
    "controller.quorum.fetch.snapshot.max.bytes" Int("1048576") From(1), ReadOnly,
        "The maximum bytes in one fetch of a metadata snapshot.";
    "controller.quorum.fetch.timeout.ms" Int("2000") From(0), ReadOnly,
        "A voter starts an election after this long without a response from the leader.";
    "controller.quorum.request.timeout.ms" Int("2000") From(0), ReadOnly,
        "The timeout for requests to the controller quorum.";
    "controller.quorum.retry.backoff.ms" Int("20") From(0), ReadOnly,
        "The backoff before a request to the controller quorum is retried.";
    "controller.quorum.voters" List("") Any, ReadOnly, "The voters of the quorum: id@host:port.";
    "controller.quota.window.num" Int("11") From(1), ReadOnly,
        "The number of samples kept for the quota on controller mutations.";
    "controller.quota.window.size.seconds" Int("1") From(1), ReadOnly,
        "The duration of each sample for the quota on controller mutations.";
    "controller.socket.timeout.ms" Int("30000") Any, ReadOnly,
        "The socket timeout for connections between controller and broker.";
    "create.topic.policy.class.name" Class() Any, ReadOnly, "The class that validates new topics.";
    "default.replication.factor" Int("1") Any, ReadOnly,
        "The replication factor of topics that are created without one.";
    "delete.records.purgatory.purge.interval.requests" Int("1") Any, ReadOnly,
        "The number of completed DeleteRecords requests between purges of the purgatory.";
    "delete.topic.enable" Boolean("true") Any, ReadOnly, "Whether topics can be deleted.";
    "early.start.listeners" List() Any, ReadOnly, "Listeners that open before the broker is ready.";
    "fetch.max.bytes" Int("57671680") From(1024), ReadOnly,
        "The maximum bytes in one fetch response.";
    "fetch.purgatory.purge.interval.requests" Int("1000") Any, ReadOnly,
        "The number of completed fetches between purges of the purgatory.";
    "follower.fetch.last.tiered.offset.enable" Boolean("false") Any, Dynamic,
        "Whether a new follower starts fetching where remote storage ends.";
    "initial.broker.registration.timeout.ms" Int("60000") Any, ReadOnly,
        "How long a new broker may take to register.";
    "inter.broker.listener.name" String() Any, ReadOnly,
        "The listener used for traffic between brokers.";
    "internal.metadata.delete.delay.millis" Long("60000") Any, Internal,
        "How long deleted metadata files stay on disk.";
    "internal.metadata.log.segment.bytes" Int() Any, Internal,
        "The segment size of the metadata log, for Kafka's own tests.";
    "internal.metadata.max.batch.size.in.bytes" Int("8388608") Any, Internal,
        "The maximum batch size in the metadata log.";
    "kafka.metrics.polling.interval.secs" Int("10") From(1), ReadOnly,
        "How often the legacy (Yammer) metrics are polled.";
    "kafka.metrics.reporters" List("") Any, ReadOnly,
        "The classes that report the legacy (Yammer) metrics.";
    "leader.imbalance.check.interval.seconds" Long("300") From(1), ReadOnly,
        "How often the controller checks whether preferred replicas are the leaders.";
    "listener.security.protocol.map"
        String("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT")
        Any, PerBroker,
        "The security protocol of each listener.";
    "listeners" List("PLAINTEXT://:9092") Any, PerBroker,
        "The addresses that the broker listens on.";
    "max.connection.creation.rate" Int("2147483647") From(0), Dynamic,
        "The maximum number of new connections per second.";
    "max.connections" Int("2147483647") From(0), Dynamic, "The maximum number of open connections.";
    "max.connections.per.ip" Int("2147483647") From(0), Dynamic,
        "The maximum number of open connections from one IP address.";
    "max.connections.per.ip.overrides" String("") Any, Dynamic,
        "Connection limits for individual addresses, as address:limit.";
    "max.incremental.fetch.session.cache.slots" Int("1000") From(0), ReadOnly,
        "The maximum number of cached fetch sessions.";
    "max.request.partition.size.limit" Int("2000") From(1), ReadOnly,
        "The maximum number of partitions in one DescribeTopicPartitions response.";
    "metric.reporters" List("org.apache.kafka.common.metrics.JmxReporter") Any, Dynamic,
        "Classes that report metrics.";
    "metrics.num.samples" Int("2") From(1), ReadOnly, "The number of samples per metric.";
    "metrics.recording.level" String("INFO") Any, ReadOnly, "Which metrics are recorded.";
    "metrics.sample.window.ms" Long("30000") From(1), ReadOnly,
        "The duration of each metric sample.";
    "node.id" Int() From(0), ReadOnly, "The id of this node in the cluster.";
    "num.io.threads" Int("8") From(1), Dynamic, "The number of threads that serve requests.";
    "num.network.threads" Int("3") From(1), Dynamic,
        "The number of threads that read requests and write responses.";
    "num.partitions" Int("1") From(1), ReadOnly,
        "The partition count of topics that are created without one.";
    "num.recovery.threads.per.data.dir" Int("2") From(1), Dynamic,
        "The number of threads per log directory that recover logs at startup.";
    "num.replica.alter.log.dirs.threads" Int() Any, ReadOnly,
        "The number of threads that move replicas between directories.";
    "num.replica.fetchers" Int("1") From(1), Dynamic,
        "The number of fetcher threads per source broker.";
    "process.roles" List() OneOf(&["broker", "controller"]), ReadOnly,
        "The roles of this process: broker, controller, or both.";
    "producer.id.expiration.check.interval.ms" Int("600000") From(1), Internal,
        "How often the broker removes expired producer ids.";
    "producer.id.expiration.ms" Int("86400000") From(1), Dynamic,
        "A partition drops a producer's state after this long without a write.";
    "producer.purgatory.purge.interval.requests" Int("1000") Any, ReadOnly,
        "The number of completed produce requests between purges of the purgatory.";
    "queued.max.request.bytes" Long("-1") Any, ReadOnly,
        "The maximum total size of queued requests; -1 means no limit.";
    "queued.max.requests" Int("500") From(1), ReadOnly,
        "The number of queued requests at which the broker stops reading more.";
    "quota.window.num" Int("11") From(1), ReadOnly, "The number of samples kept for client quotas.";
    "quota.window.size.seconds" Int("1") From(1), ReadOnly,
        "The duration of each sample for client quotas.";
    "replica.fetch.backoff.ms" Int("1000") From(0), ReadOnly,
        "How long a follower waits after a failed fetch.";
    "replica.fetch.max.bytes" Int("1048576") From(0), ReadOnly,
        "The maximum bytes per partition in a follower's fetch.";
    "replica.fetch.min.bytes" Int("1") Any, ReadOnly,
        "The minimum bytes that a follower's fetch waits for.";
    "replica.fetch.response.max.bytes" Int("10485760") From(0), ReadOnly,
        "The maximum bytes in one fetch response to a follower.";
    "replica.fetch.wait.max.ms" Int("500") Any, ReadOnly,
        "How long a follower's fetch waits for records.";
    "replica.high.watermark.checkpoint.interval.ms" Long("5000") Any, ReadOnly,
        "How often high watermarks are saved to disk.";
    "replica.lag.time.max.ms" Long("30000") Any, ReadOnly,
        "A follower that has not caught up for this long is removed from the ISR.";
    "replica.selector.class" String() Any, ReadOnly,
        "The class that picks the replica that a consumer reads from.";
    "replica.socket.receive.buffer.bytes" Int("65536") Any, ReadOnly,
        "The socket receive buffer size for replication.";
    "replica.socket.timeout.ms" Int("30000") Any, ReadOnly,
        "The timeout for a follower's requests.";
    "replication.quota.window.num" Int("11") From(1), ReadOnly,
        "The number of samples kept for the quota on replication.";
    "replication.quota.window.size.seconds" Int("1") From(1), ReadOnly,
        "The duration of each sample for the quota on replication.";
    "request.timeout.ms" Int("30000") Any, ReadOnly, "The timeout for requests to other servers.";
    "server.max.startup.time.ms" Long("9223372036854775807") From(0), Internal,
        "The timeout for server startup.";
    "socket.connection.setup.timeout.max.ms" Long("30000") Any, ReadOnly,
        "The upper limit of the connection timeout, which grows after each failure.";
    "socket.connection.setup.timeout.ms" Long("10000") Any, ReadOnly,
        "The initial timeout for establishing a connection.";
    "socket.listen.backlog.size" Int("50") From(1), ReadOnly,
        "The maximum number of connections waiting to be accepted.";
    "socket.receive.buffer.bytes" Int("102400") Any, ReadOnly,
        "The socket receive buffer size; -1 uses the system default.";
    "socket.request.max.bytes" Int("104857600") From(1), ReadOnly, "The maximum size of a request.";
    "socket.send.buffer.bytes" Int("102400") Any, ReadOnly,
        "The socket send buffer size; -1 uses the system default.";
    "telemetry.max.bytes" Int("1048576") From(1), ReadOnly,
        "The maximum size of the metrics that a client can push in one request.";
    "unstable.api.versions.enable" Boolean("false") Any, Internal,
        "Whether unstable API versions are enabled.";
    "unstable.feature.versions.enable" Boolean("false") Any, Internal,
        "Whether unstable feature versions are enabled.";
}

// These can be set only on a running broker, and are listed only if set.
known! { THROTTLES:
    "follower.replication.throttled.rate" Long("9223372036854775807") From(0), Dynamic,
        "The maximum bytes per second that throttled followers fetch.";
    "leader.replication.throttled.rate" Long("9223372036854775807") From(0), Dynamic,
        "The maximum bytes per second that leaders send for throttled replicas.";
    "replica.alter.log.dirs.io.max.bytes.per.second" Long("9223372036854775807") From(0), Dynamic,
        "The maximum bytes per second moved between a broker's log directories.";
}
