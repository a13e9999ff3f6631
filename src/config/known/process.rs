//! Broker settings for the process, connections, the quorum and replication.

known! { PROCESS:
    "advertised.listeners" List() Any, ReadOnly, "Where clients are told that the broker listens.";
    "alter.config.policy.class.name" Class() Any, ReadOnly,
        "A class that judges changes of settings.";
    "alter.log.dirs.replication.quota.window.num" Int("11") From(1), ReadOnly,
        "Samples kept for the quota on moves between directories.";
    "alter.log.dirs.replication.quota.window.size.seconds" Int("1") From(1), ReadOnly,
        "The length of a sample for the quota on moves between directories.";
    "auto.create.topics.enable" Boolean("true") Any, ReadOnly,
        "Whether a topic is made when a client asks about it.";
    "auto.leader.rebalance.enable" Boolean("true") Any, ReadOnly,
        "Whether leadership goes back to preferred replicas by itself.";
    "background.threads" Int("10") From(1), Dynamic, "Threads for the broker's housekeeping.";
    "broker.heartbeat.interval.ms" Int("2000") Any, ReadOnly,
        "How often a broker reports to the controller.";
    "broker.id" Int("-1") Any, ReadOnly, "The broker's number; the same as `node.id`.";
    "broker.rack" String() Any, ReadOnly,
        "Where the broker stands; replicas are spread over racks.";
    "broker.session.timeout.ms" Int("9000") Any, ReadOnly, "After that silence a broker is fenced.";
    "client.quota.callback.class" Class() Any, ReadOnly, "A class that sets the quotas of clients.";
    "config.providers" List("") Any, Dynamic, "Names of the sources that settings may refer to.";
    "controlled.shutdown.enable" Boolean("true") Any, ReadOnly,
        "Whether a broker hands over its partitions before it stops.";
    "controller.listener.names" List() Any, ReadOnly,
        "Names of the listeners that controllers use.";
    "controller.performance.always.log.threshold.ms" Long("2000") From(0), Internal,
        "A controller's event that takes longer is logged.";
    "controller.performance.sample.period.ms" Long("60000") From(100), Internal,
        "How often the controller's speed is logged.";
    "controller.quorum.append.linger.ms" Int("25") From(0), ReadOnly,
        "How long the quorum's leader waits for more records before it writes.";
    "controller.quorum.auto.join.enable" Boolean("false") Any, ReadOnly,
        "Whether a new controller joins the voters by itself.";
    "controller.quorum.bootstrap.servers" List("") Any, ReadOnly,
        "Addresses by which the quorum is found.";
    "controller.quorum.election.backoff.max.ms" Int("1000") From(0), ReadOnly,
        "The longest rest after an election that nobody won.";
    "controller.quorum.election.timeout.ms" Int("1000") From(0), ReadOnly,
        "How long a candidate waits for votes.";
    "controller.quorum.fetch.max.bytes" Int("1048576") From(1), ReadOnly,
        "The most that one fetch of metadata brings.";
    "controller.quorum.fetch.snapshot.max.bytes" Int("1048576") From(1), ReadOnly,
        "The most that one fetch of a snapshot brings.";
    "controller.quorum.fetch.timeout.ms" Int("2000") From(0), ReadOnly,
        "After that silence of the leader a voter becomes a candidate.";
    "controller.quorum.request.timeout.ms" Int("2000") From(0), ReadOnly,
        "How long a request inside the quorum may take.";
    "controller.quorum.retry.backoff.ms" Int("20") From(0), ReadOnly,
        "The rest before a request inside the quorum is sent again.";
    "controller.quorum.voters" List("") Any, ReadOnly, "The voters of the quorum: id@host:port.";
    "controller.quota.window.num" Int("11") From(1), ReadOnly,
        "Samples kept for the quota on changes of metadata.";
    "controller.quota.window.size.seconds" Int("1") From(1), ReadOnly,
        "The length of a sample for the quota on changes of metadata.";
    "controller.socket.timeout.ms" Int("30000") Any, ReadOnly,
        "How long a connection to the controller may be silent.";
    "create.topic.policy.class.name" Class() Any, ReadOnly, "A class that judges new topics.";
    "default.replication.factor" Int("1") Any, ReadOnly,
        "Replicas of topics that do not say how many they want.";
    "delete.records.purgatory.purge.interval.requests" Int("1") Any, ReadOnly,
        "After so many finished deletions of records their remains are cleared.";
    "delete.topic.enable" Boolean("true") Any, ReadOnly, "Whether topics can be deleted.";
    "early.start.listeners" List() Any, ReadOnly, "Listeners that open before the broker is ready.";
    "fetch.max.bytes" Int("57671680") From(1024), ReadOnly,
        "The most that one fetch brings a client.";
    "fetch.purgatory.purge.interval.requests" Int("1000") Any, ReadOnly,
        "After so many finished fetches their remains are cleared.";
    "follower.fetch.last.tiered.offset.enable" Boolean("false") Any, Dynamic,
        "Whether a new follower begins where the remote tier ends.";
    "initial.broker.registration.timeout.ms" Int("60000") Any, ReadOnly,
        "How long a new broker may take to register.";
    "inter.broker.listener.name" String() Any, ReadOnly,
        "The listener that brokers use among themselves.";
    "internal.metadata.delete.delay.millis" Long("60000") Any, Internal,
        "How long deleted files of metadata stay on the disk.";
    "internal.metadata.log.segment.bytes" Int() Any, Internal,
        "The size of the metadata log's segments, for tests of Kafka itself.";
    "internal.metadata.max.batch.size.in.bytes" Int("8388608") Any, Internal,
        "The largest batch of the metadata log.";
    "kafka.metrics.polling.interval.secs" Int("10") From(1), ReadOnly,
        "How often the older kind of metrics is read.";
    "kafka.metrics.reporters" List("") Any, ReadOnly,
        "Classes that report the older kind of metrics.";
    "leader.imbalance.check.interval.seconds" Long("300") From(1), ReadOnly,
        "How often leadership is compared with the preferred replicas.";
    "listener.security.protocol.map"
        String("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT")
        Any, PerBroker,
        "The security protocol of each listener.";
    "listeners" List("PLAINTEXT://:9092") Any, PerBroker, "Where the broker listens.";
    "max.connection.creation.rate" Int("2147483647") From(0), Dynamic,
        "The most new connections in a second.";
    "max.connections" Int("2147483647") From(0), Dynamic, "The most connections.";
    "max.connections.per.ip" Int("2147483647") From(0), Dynamic,
        "The most connections from one address.";
    "max.connections.per.ip.overrides" String("") Any, Dynamic,
        "Limits of connections for single addresses: address:number.";
    "max.incremental.fetch.session.cache.slots" Int("1000") From(0), ReadOnly,
        "Fetch sessions that the broker remembers.";
    "max.request.partition.size.limit" Int("2000") From(1), ReadOnly,
        "The most partitions that one page of DescribeTopicPartitions has.";
    "metric.reporters" List("org.apache.kafka.common.metrics.JmxReporter") Any, Dynamic,
        "Classes that report metrics.";
    "metrics.num.samples" Int("2") From(1), ReadOnly, "Samples that a metric is computed from.";
    "metrics.recording.level" String("INFO") Any, ReadOnly, "Which metrics are recorded.";
    "metrics.sample.window.ms" Long("30000") From(1), ReadOnly, "The length of a metric's sample.";
    "node.id" Int() From(0), ReadOnly, "The number of this process in the cluster.";
    "num.io.threads" Int("8") From(1), Dynamic, "Threads that serve requests.";
    "num.network.threads" Int("3") From(1), Dynamic,
        "Threads that read requests and write answers.";
    "num.partitions" Int("1") From(1), ReadOnly,
        "Partitions of topics that do not say how many they want.";
    "num.recovery.threads.per.data.dir" Int("2") From(1), Dynamic,
        "Threads for each directory that read logs at the start.";
    "num.replica.alter.log.dirs.threads" Int() Any, ReadOnly,
        "Threads that move replicas between directories.";
    "num.replica.fetchers" Int("1") From(1), Dynamic, "Threads that fetch from each other broker.";
    "process.roles" List() OneOf(&["broker", "controller"]), ReadOnly,
        "What this process is: broker, controller, or both.";
    "producer.id.expiration.check.interval.ms" Int("600000") From(1), Internal,
        "How often the broker looks for producers to forget.";
    "producer.id.expiration.ms" Int("86400000") From(1), Dynamic,
        "After that silence a partition forgets a producer.";
    "producer.purgatory.purge.interval.requests" Int("1000") Any, ReadOnly,
        "After so many finished produce requests their remains are cleared.";
    "queued.max.request.bytes" Long("-1") Any, ReadOnly,
        "Bytes of requests that may wait; -1 sets no limit.";
    "queued.max.requests" Int("500") From(1), ReadOnly,
        "Requests that may wait before no more are read.";
    "quota.window.num" Int("11") From(1), ReadOnly, "Samples kept for the quotas of clients.";
    "quota.window.size.seconds" Int("1") From(1), ReadOnly,
        "The length of a sample for the quotas of clients.";
    "replica.fetch.backoff.ms" Int("1000") From(0), ReadOnly,
        "The rest after a failed fetch of a follower.";
    "replica.fetch.max.bytes" Int("1048576") From(0), ReadOnly,
        "The most that a follower fetches of one partition at a time.";
    "replica.fetch.min.bytes" Int("1") Any, ReadOnly,
        "The least that a follower's fetch waits for.";
    "replica.fetch.response.max.bytes" Int("10485760") From(0), ReadOnly,
        "The most that one fetch brings a follower.";
    "replica.fetch.wait.max.ms" Int("500") Any, ReadOnly,
        "How long a follower's fetch waits for records.";
    "replica.high.watermark.checkpoint.interval.ms" Long("5000") Any, ReadOnly,
        "How often high watermarks are written down.";
    "replica.lag.time.max.ms" Long("30000") Any, ReadOnly,
        "A follower that lags for so long is no longer in sync.";
    "replica.selector.class" String() Any, ReadOnly,
        "The class that picks the replica that a consumer reads from.";
    "replica.socket.receive.buffer.bytes" Int("65536") Any, ReadOnly,
        "The receive buffer of followers' connections.";
    "replica.socket.timeout.ms" Int("30000") Any, ReadOnly,
        "How long a follower's request may take.";
    "replication.quota.window.num" Int("11") From(1), ReadOnly,
        "Samples kept for the quota on replication.";
    "replication.quota.window.size.seconds" Int("1") From(1), ReadOnly,
        "The length of a sample for the quota on replication.";
    "request.timeout.ms" Int("30000") Any, ReadOnly,
        "How long a request to another server may take.";
    "server.max.startup.time.ms" Long("9223372036854775807") From(0), Internal,
        "How long the start of a server may take.";
    "socket.connection.setup.timeout.max.ms" Long("30000") Any, ReadOnly,
        "The longest that the setup of a connection may take after failures.";
    "socket.connection.setup.timeout.ms" Long("10000") Any, ReadOnly,
        "How long the setup of a connection may take.";
    "socket.listen.backlog.size" Int("50") From(1), ReadOnly,
        "Connections that may wait to be accepted.";
    "socket.receive.buffer.bytes" Int("102400") Any, ReadOnly,
        "The receive buffer of connections; -1 is the system's.";
    "socket.request.max.bytes" Int("104857600") From(1), ReadOnly,
        "The largest request that is read.";
    "socket.send.buffer.bytes" Int("102400") Any, ReadOnly,
        "The send buffer of connections; -1 is the system's.";
    "telemetry.max.bytes" Int("1048576") From(1), ReadOnly,
        "The most that a client may send of its metrics at a time.";
    "unstable.api.versions.enable" Boolean("false") Any, Internal,
        "Whether versions of requests are served that may still change.";
    "unstable.feature.versions.enable" Boolean("false") Any, Internal,
        "Whether feature levels can be set that may still change.";
}

// These can be set only on a running broker, and are listed only if set.
known! { THROTTLES:
    "follower.replication.throttled.rate" Long("9223372036854775807") From(0), Dynamic,
        "Bytes in a second that throttled replicas fetch while they follow.";
    "leader.replication.throttled.rate" Long("9223372036854775807") From(0), Dynamic,
        "Bytes in a second that throttled replicas are sent by their leaders.";
    "replica.alter.log.dirs.io.max.bytes.per.second" Long("9223372036854775807") From(0), Dynamic,
        "Bytes in a second that are moved between a broker's directories.";
}
