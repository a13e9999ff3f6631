//! The names of the settings that the core has no field for, by class.
//!
//! The sources are the `ConfigDef`s of Apache Kafka 4.3.0, and `CONFIGURATION.md` of librdkafka.

use super::Class;

/// The settings of one kind of client. Lists are separated by white space.
pub(super) struct Names {
    /// Each name, with the name under which it is simulated.
    simulated: &'static [(&'static str, &'static str)],
    not_simulated: &'static str,
    irrelevant: &'static str,
}

impl Names {
    pub fn entries(&self) -> impl Iterator<Item = (&'static str, Class)> {
        let all =
            |list: &'static str, class| list.split_whitespace().map(move |name| (name, class));
        let simulated =
            self.simulated.iter().map(|(name, target)| (*name, Class::Simulated(target)));
        simulated
            .chain(all(self.not_simulated, Class::NotSimulated))
            .chain(all(self.irrelevant, Class::Irrelevant))
    }
}

/// Settings of both the Java producer and the Java consumer.
pub(super) const CLIENT: Names = Names {
    simulated: &[],
    not_simulated: "\
        interceptor.classes metadata.recovery.rebootstrap.trigger.ms metadata.recovery.strategy \
        socket.connection.setup.timeout.max.ms socket.connection.setup.timeout.ms",
    irrelevant: "\
        auto.include.jmx.reporter bootstrap.servers client.dns.lookup client.id \
        connections.max.idle.ms enable.metrics.push metric.reporters metrics.num.samples \
        metrics.recording.level metrics.sample.window.ms receive.buffer.bytes sasl.mechanism \
        sasl.oauthbearer.header.urlencode security.protocol security.providers send.buffer.bytes",
};

/// Settings of the Java producer.
pub(super) const PRODUCER: Names = Names {
    simulated: &[
        ("partitioner.class", "partitioner"),
        ("partitioner.ignore.keys", "partitioner"),
        ("transactional.id", "transactional.id"),
    ],
    not_simulated: "\
        transaction.two.phase.commit.enable",
    irrelevant: "\
        compression.gzip.level compression.lz4.level compression.zstd.level key.serializer \
        metadata.max.idle.ms partitioner.adaptive.partitioning.enable \
        partitioner.availability.timeout.ms value.serializer",
};

/// Settings of the Java consumer.
pub(super) const CONSUMER: Names = Names {
    simulated: &[
        ("group.id", "group.id"),
        ("group.instance.id", "group.instance.id"),
        ("max.poll.records", "max.poll.records"),
    ],
    not_simulated: "\
        internal.throw.on.fetch.stable.offset.unsupported share.acknowledgement.mode \
        share.acquire.mode",
    irrelevant: "\
        allow.auto.create.topics exclude.internal.topics key.deserializer value.deserializer",
};

/// Settings of Kafka Streams, except those that it passes on to its clients.
pub(super) const STREAMS: Names = Names {
    simulated: &[
        ("application.id", "application.id"),
        ("commit.interval.ms", "commit.interval.ms"),
        ("processing.guarantee", "processing.guarantee"),
    ],
    not_simulated: "\
        acceptable.recovery.lag default.deserialization.exception.handler \
        default.production.exception.handler deserialization.exception.handler \
        errors.dead.letter.queue.topic.name group.protocol max.task.idle.ms max.warmup.replicas \
        num.standby.replicas num.stream.threads probing.rebalance.interval.ms \
        processing.exception.handler processing.exception.handler.global.enabled \
        production.exception.handler replication.factor task.assignor.class task.timeout.ms",
    irrelevant: "\
        allow.os.group.write.access application.server buffered.records.per.partition \
        built.in.metrics.version cache.max.bytes.buffering default.client.supplier \
        default.dsl.store default.key.serde default.list.key.serde.inner \
        default.list.key.serde.type default.list.value.serde.inner default.list.value.serde.type \
        default.timestamp.extractor default.value.serde dsl.store.format dsl.store.suppliers.class \
        ensure.explicit.internal.resource.naming log.summary.interval.ms poll.ms \
        processor.wrapper.class rack.aware.assignment.non_overlap_cost \
        rack.aware.assignment.strategy rack.aware.assignment.tags \
        rack.aware.assignment.traffic_cost repartition.purge.interval.ms rocksdb.config.setter \
        state.cleanup.delay.ms state.cleanup.dir.max.age.ms state.dir statestore.cache.max.bytes \
        topology.optimization upgrade.from window.size.ms windowed.inner.class.serde \
        windowstore.changelog.additional.retention.ms",
};

/// Settings of both librdkafka's producer and its consumer.
pub(super) const LIBRDKAFKA: Names = Names {
    simulated: &[
        ("socket.timeout.ms", "request.timeout.ms"),
        ("topic.metadata.refresh.interval.ms", "metadata.max.age.ms"),
    ],
    not_simulated: "\
        interceptors plugin.library.paths receive.message.max.bytes socket.max.fails \
        topic.blacklist topic.metadata.propagation.max.ms topic.metadata.refresh.fast.interval.ms",
    irrelevant: "\
        api.version.fallback.ms api.version.request api.version.request.timeout.ms \
        background_event_cb broker.address.family broker.address.ttl broker.version.fallback \
        builtin.features client.rack closesocket_cb connect_cb debug default_topic_conf \
        enable.random.seed enable.sasl.oauthbearer.unsecure.jwt \
        enable.ssl.certificate.verification enabled_events error_cb https.ca.location https.ca.pem \
        internal.termination.signal log.connection.close log.queue log.thread.name log_cb \
        log_level message.copy.max.bytes metadata.broker.list oauthbearer_token_refresh_cb opaque \
        open_cb reconnect.backoff.jitter.ms resolve_cb sasl.kerberos.keytab \
        sasl.kerberos.principal sasl.mechanisms sasl.oauthbearer.assertion.jwt.template.file \
        sasl.oauthbearer.assertion.private.key.pem sasl.oauthbearer.client.id \
        sasl.oauthbearer.client.secret sasl.oauthbearer.config sasl.oauthbearer.extensions \
        sasl.oauthbearer.grant.type sasl.oauthbearer.metadata.authentication.type \
        sasl.oauthbearer.method sasl.password sasl.username socket.blocking.max.ms \
        socket.keepalive.enable socket.nagle.disable socket.receive.buffer.bytes \
        socket.send.buffer.bytes socket_cb ssl.ca.certificate.stores ssl.ca.location ssl.ca.pem \
        ssl.certificate.location ssl.certificate.pem ssl.certificate.verify_cb ssl.crl.location \
        ssl.curves.list ssl.engine.id ssl.engine.location ssl.key.location ssl.key.pem \
        ssl.providers ssl.sigalgs.list ssl_ca ssl_certificate ssl_engine_callback_data ssl_key \
        statistics.interval.ms stats_cb throttle_cb topic.metadata.refresh.fast.cnt \
        topic.metadata.refresh.sparse max.in.flight max.in.flight.requests.per.connection \
        message.max.bytes allow.auto.create.topics",
};

/// Settings of librdkafka's producer.
pub(super) const LIBRDKAFKA_PRODUCER: Names = Names {
    simulated: &[
        ("compression.codec", "compression.type"),
        ("max.in.flight", "max.in.flight.requests.per.connection"),
        ("message.max.bytes", "max.request.size"),
        ("message.send.max.retries", "retries"),
        ("message.timeout.ms", "delivery.timeout.ms"),
        ("queue.buffering.max.kbytes", "buffer.memory"),
        ("queue.buffering.max.ms", "linger.ms"),
        ("request.required.acks", "acks"),
    ],
    not_simulated: "\
        batch.num.messages enable.gapless.guarantee msg_order_cmp partitioner_cb \
        queue.buffering.max.messages queuing.strategy",
    irrelevant: "\
        compression.level delivery.report.only.error dr_cb dr_msg_cb produce.offset.report \
        queue.buffering.backpressure.threshold sticky.partitioning.linger.ms",
};

/// Settings of librdkafka's consumer.
pub(super) const LIBRDKAFKA_CONSUMER: Names = Names {
    simulated: &[
        ("auto.commit.enable", "enable.auto.commit"),
        ("enable.auto.offset.store", "auto.commit.in.background"),
        ("fetch.error.backoff.ms", "retry.backoff.ms"),
        ("fetch.message.max.bytes", "max.partition.fetch.bytes"),
        ("fetch.wait.max.ms", "fetch.max.wait.ms"),
    ],
    not_simulated: "\
        coordinator.query.interval.ms fetch.queue.backoff.ms offset.store.method",
    irrelevant: "\
        consume.callback.max.messages consume_cb enable.partition.eof group.protocol.type \
        offset.store.path offset.store.sync.interval.ms offset_commit_cb \
        queued.max.messages.kbytes queued.min.messages rebalance_cb",
};

/// Broker settings that Kafka 4 has removed, and that older deployments still have.
pub(super) const FORMER_BROKER: Names = Names {
    simulated: &[],
    not_simulated: "\
        inter.broker.protocol.version leader.imbalance.per.broker.percentage \
        log.message.timestamp.difference.max.ms offsets.commit.required.acks",
    irrelevant: "\
        advertised.host.name advertised.port auto.include.jmx.reporter broker.id.generation.enable \
        control.plane.listener.name controlled.shutdown.max.retries \
        controlled.shutdown.retry.backoff.ms host.name log.message.downconversion.enable \
        log.message.format.version port reserved.broker.max.id",
};

/// Prefixes of the settings that serializers, schema registries and language bindings read.
pub(super) const CLIENT_PLUGINS: &str = "\
    auto.register.schemas avro. basic.auth. bearer.auth. config.providers confluent. dotnet. go. \
    json. key.subject.name.strategy latest.compatibility.strict normalize.schemas schema. \
    specific. spring. use.latest.version value.subject.name.strategy";

/// Prefixes of the settings of listeners, plugins and ZooKeeper.
pub(super) const BROKER_PLUGINS: &str = "\
    config.providers. confluent. cruise.control. listener.name. password.encoder. rlmm.config. \
    rsm.config. zookeeper.";

/// Prefixes of topic settings that vendors add, or that Kafka 4 has removed.
pub(super) const TOPIC_PLUGINS: &str = "\
    confluent. message.downconversion.enable message.format.version \
    message.timestamp.difference.max.ms";

/// Server settings that the core has a field for, but that cannot change a run. Simulated
/// connections have no principal, the simulated codecs have no levels, the quorum does not linger,
/// and no simulated client sends DescribeTopicPartitions.
pub(super) const WITHOUT_EFFECT: &str = "\
    allow.everyone.if.no.acl.found authorizer.class.name compression.gzip.level \
    compression.lz4.level compression.zstd.level controller.quorum.append.linger.ms \
    max.request.partition.size.limit super.users";

/// Topic settings that can affect delivery. Their broker defaults are in the same class.
pub(super) const TOPIC_NOT_SIMULATED: &str = "\
    flush.ms follower.replication.throttled.replicas leader.replication.throttled.replicas \
    local.retention.bytes local.retention.ms max.compaction.lag.ms min.cleanable.dirty.ratio \
    min.compaction.lag.ms remote.log.copy.disable remote.log.delete.on.disable \
    remote.storage.enable";

/// Broker settings that can affect delivery.
pub(super) const BROKER_NOT_SIMULATED: &str = "\
    add.partitions.to.txn.retry.backoff.max.ms add.partitions.to.txn.retry.backoff.ms \
    client.quota.callback.class controller.socket.timeout.ms cordoned.log.dirs fetch.max.bytes \
    group.consumer.assignors group.consumer.max.heartbeat.interval.ms \
    group.consumer.max.session.timeout.ms group.consumer.min.heartbeat.interval.ms \
    group.consumer.min.session.timeout.ms group.coordinator.append.linger.ms \
    group.coordinator.rebalance.protocols initial.broker.registration.timeout.ms \
    log.cleaner.backoff.ms log.cleaner.enable log.dir.failure.timeout.ms \
    max.connection.creation.rate max.connections max.connections.per.ip \
    max.connections.per.ip.overrides \
    remote.log.storage.system.enable replica.fetch.min.bytes replica.socket.timeout.ms \
    socket.connection.setup.timeout.max.ms socket.connection.setup.timeout.ms \
    socket.request.max.bytes transaction.partition.verification.enable \
    transaction.two.phase.commit.enable allow.everyone.if.no.acl.found authorizer.class.name \
    super.users follower.replication.throttled.rate leader.replication.throttled.rate";
